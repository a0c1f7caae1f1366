// The Watch service: requests of a stream. What watches mean: watch/hub.h.
#include "flow/account.h"
#include "server/services/services.h"
#include "server/services/watch/watch_extras.h"
#include "watch/hub.h"

namespace quorate::server::watches {
namespace {

class WatchCall final : public StreamCall, public watch::StreamSink {
 public:
  WatchCall(const NewCall& call)
      : StreamCall(call),
        account_(plugin::Ref<flow::Account>::share(flow::account_of(call.info.connection))),
        stream_(std::make_unique<watch::Stream>(call.context.hub().stream_parts(), *this)) {}
  // If the call has not ended. The stream calls on_watch_closed(), which needs the other members.
  ~WatchCall() { stream_.reset(); }

  void on_request(plugin::Buffer message) override {
    if (ended()) return;
    if (stream_->is_busy()) {
      extras_.get_or_create().held_request = std::move(message);  // the only one: no more were asked for
      return;
    }
    wire::Arena arena(kMaxDecoded);
    api::WatchRequest request;
    auto error = wire::decode(&request, {message.chars(), message.size()}, arena);
    if (error != wire::DecodeError::kNone)
      return finish(api::undecodable_stream_message(wire::text_of(error)));
    using Case = api::WatchRequest::RequestUnionCase;
    switch (request.request_union_case) {
      case Case::kCreateRequest:
        if (!context().load().may_watch(*this, request.create_request->key)) {
          stream_->refuse(api::to_string(over_limit()));
        } else if (!stream_->create(*request.create_request, context().local_reads().proxied().revision)) {
          return finish(
              {api::GrpcCode::kResourceExhausted, "etcdserver: too many watches on one connection"});
        }
        break;
      case Case::kCancelRequest:
        permissions().end_suspension(request.cancel_request->watch_id);
        stream_->cancel(request.cancel_request->watch_id);
        break;
      case Case::kProgressRequest:
        stream_->request_progress();
        break;
      case Case::kNone:
        break;  // an unknown request is passed over, as in etcd
    }
    ask_for_more();
  }
  // As in etcd, only that watch is refused.
  void on_denied(plugin::Buffer message, const api::RpcError& error) override {
    if (error.grpc_code == api::GrpcCode::kUnavailable && !error.text.starts_with(kUndecidedText))
      return finish(error);
    if (stream_->is_busy()) {
      extras_.get_or_create().held_request = std::move(message);
      return;
    }
    stream_->refuse(api::to_string(error));
    ask_for_more();
  }
  void on_compaction() override {
    if (!ended()) stream_->on_compaction();
  }
  void on_auth_change() override {
    for (std::optional<int64_t> next = INT64_MIN; next && !ended();) next = check_some_watches(*next);
  }
  std::optional<int64_t> check_some_watches(int64_t first) override {
    return permissions().check_some(first);
  }
  void finish_for_resume(const api::RpcError& error) override {
    if (!ended()) stream_->send_last_progress();
    finish(error);
  }
  bool has_suspended_watches() const override {
    return extras_.exists() && extras_->permissions.has_suspended_watches();
  }
  // The client sends no more; its watches go on until it leaves.
  void on_requests_end() override {
    if (ended()) return;
    extras_.get_or_create().is_half_closed = true;
    finish_if_unused();
  }
  void on_writable() noexcept override {
    if (ended()) return;
    if (extras_.exists() && std::exchange(extras_->are_requests_paused, false)) writer().request(1);
    stream_->on_writable();
  }

  void send(plugin::View<plugin::Buffer> message) override { output().send(message); }
  bool may_begin(uint64_t size) override { return output().may_begin(size); }
  void begin(uint64_t size) override { output().begin(size, account_.get()); }
  void piece(const plugin::Buffer& bytes) override { output().piece(bytes); }
  void fail(std::string_view why) override { finish({api::GrpcCode::kUnavailable, std::string(why)}); }
  void on_idle() override {
    if (ended() || !extras_.exists() || !extras_->held_request) return;
    const auto self = plugin::Ref<StreamCall>::share(this);
    const bool is_half_closed = std::exchange(extras_->is_half_closed, false);
    decide(*std::exchange(extras_->held_request, std::nullopt));
    if (is_half_closed) on_half_close();  // which waits for the decision on that request
  }
  uint64_t queued_bytes() override { return ended() ? 0 : writer().queued_bytes(); }
  bool has_room(uint64_t bytes) override { return output().has_room(bytes); }
  void release_grant() override { output().release_grant(); }
  bool takes_only_pieces(uint64_t bytes) override { return output().takes_only_pieces(bytes); }
  bool charge(int64_t bytes) override {
    if (bytes > 0) stay_open();
    return !account_ || account_->adjust(flow::Use::kKept, bytes);
  }
  void on_watch_opened(std::string_view key, bool is_only, uint64_t past_revisions) override {
    owner_ = context().load().open_watch(*this, key, is_only ? nullptr : owner_);
    if (past_revisions != 0) context().load().add(*this, key, {.scanned_keys = past_revisions});
  }
  bool may_replay(uint64_t bytes) override { return context().load().may_replay(*this, bytes); }
  uint64_t max_replay_bytes() override { return context().load().max_replay_bytes(*this); }
  void on_watch_closed(std::string_view key) override {
    context().load().close_watch(key, owner_);
    if (stream_ == nullptr || !is_half_closed()) return;
    // The watch's last response is still to be sent.
    context().runtime().executor->defer(
        context().scope().guard([this, self = plugin::Ref<StreamCall>::share(this)] { finish_if_unused(); }));
  }
  OnClosed on_watches_closed(uint64_t count) override {
    return context().load().close_watches(count, owner_);
  }
  void on_events(std::string_view key, uint64_t count, uint64_t bytes) override {
    context().load().add(*this, key, {.bytes = bytes, .events = count});
  }
  void on_behind(std::string_view key) override { context().load().count_behind(key, owner_); }

 private:
  void on_sent(uint64_t) override {}  // on_events() knows the key
  void ended_now(const api::RpcError&) override {
    stream_.reset();
    output().release_memory();
  }
  WatchOutput output() { return {*this, stream_.get(), extras_}; }
  WatchPermissions permissions() { return {*this, *stream_, extras_}; }
  bool is_half_closed() const { return extras_.exists() && extras_->is_half_closed; }
  // Nothing can be sent on such a stream any more, and it counts against --max-concurrent-streams.
  void finish_if_unused() {
    if (ended() || !is_half_closed() || extras_->held_request) return;
    const bool has_watch = stream_->visit(INT64_MIN, 0, {}).has_value();
    if (!has_watch) finish_ok();
  }
  // Who does not read the answers to its requests is not asked for more of them.
  void ask_for_more() {
    if (ended()) return;
    if (writer().queued_bytes() > kSendMark) {
      extras_.get_or_create().are_requests_paused = true;
    } else {
      writer().request(1);
    }
  }
  static constexpr uint64_t kSendMark = 256u << 10;
  // The stream releases what its watchers take. A Reservation would put the call into the next size class.
  const plugin::Ref<flow::Account> account_;
  ClientLoad::WatchOwner owner_ = nullptr;
  std::unique_ptr<watch::Stream> stream_;
  Lazy<WatchExtras> extras_;
};

}  // namespace

plugin::StreamReader* open(const NewCall& call) { return new WatchCall(call); }

}  // namespace quorate::server::watches
