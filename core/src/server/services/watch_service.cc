// The Watch service: requests of a stream, and its way out. What watches mean: watch/hub.h.
#include <algorithm>
#include <map>

#include "flow/account.h"
#include "server/services/services.h"
#include "watch/hub.h"

namespace quorate::server::watches {
namespace {

class WatchCall final : public StreamCall, public watch::StreamSink {
 public:
  WatchCall(const NewCall& call)
      : StreamCall(call),
        account_(plugin::Ref<flow::Account>::share(flow::account_of(call.info.connection))),
        stream_(std::make_unique<watch::Stream>(call.context.hub().stream_parts(), *this)) {}

  void on_request(plugin::Buffer message) override {
    if (ended()) return;
    if (stream_->is_busy()) {
      late().held = std::move(message);  // the only one: no more were asked for
      return;
    }
    wire::Arena arena(kMostDecoded);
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
        end_suspension(request.cancel_request->watch_id);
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
      late().held = std::move(message);
      return;
    }
    stream_->refuse(api::to_string(error));
    ask_for_more();
  }
  void on_auth_change() override {
    for (std::optional<int64_t> next = INT64_MIN; next && !ended();) next = check_some_watches(*next);
  }
  std::optional<int64_t> check_some_watches(int64_t first) override {
    constexpr size_t kWatches = 8;
    if (!context().auth().enabled() && !has_suspended_watches()) return std::nullopt;
    const api::RpcError denied = api::rpc_error(api::Error::kPermissionDenied);
    std::optional<api::RpcError> ending;
    std::vector<int64_t> ids;
    const auto next =
        stream_->visit(first, kWatches, [&](int64_t id, std::string_view key, std::string_view end) {
          if (suspend(id, key, end)) return;
          const auto denial = context().authorizer().check_read(*this, key, end);
          if (denial && (*denial != denied || stream_->is_busy())) ending = denial;
          if (denial) ids.push_back(id);
          if (end_suspension(id) && !denial) stream_->resume(id);
        });
    // A client that has credentials reconnects with them, and resumes its watches.
    if (ending && !ending->text.starts_with(denied.text) && !ending->text.starts_with(kUndecidedText))
      ending = {api::GrpcCode::kUnavailable, "etcdserver: authentication was enabled; watch again"};
    if (ending) finish(*ending);
    for (const int64_t id : ids) {
      if (!ended()) stream_->revoke(id, api::to_string(denied));
    }
    return next;
  }
  bool has_suspended_watches() const override { return late_ != nullptr && !late_->suspended.empty(); }
  // The client sends no more; its watches go on until it leaves.
  void on_requests_end() override {}
  void on_writable() noexcept override {
    if (ended()) return;
    if (late_ != nullptr && std::exchange(late_->paused, false)) writer().request(1);
    stream_->on_writable();
  }

  void send(plugin::View<plugin::Buffer> message) override {
    if (ended()) return;
    uint64_t size = 0;
    for (const plugin::Buffer& piece : message) size += piece.size();
    count_sent(size);
    use_grant(size);
    writer().write(message);
  }
  bool may_begin(uint64_t size) override {
    if (ended() || long_message() != nullptr) return true;
    if (late().waits_for_room) return false;
    const flow::Demand demand{size, size <= kLittle ? size : std::min(size + kLeft, kMaxRoom)};
    if (flow().may_send(demand, grant())) return true;
    wait_for_memory(demand);
    return false;
  }
  void begin(uint64_t size) override {
    if (plugin::LongMessage* message = long_message()) {
      count_sent(size);
      return message->begin(size);
    }
    release_grant();
    late().whole = wire::Writer(size);
    late().left = size;
    late().whole_memory = flow::Reservation(account_.get());
    late().whole_memory.grow(size);
  }
  void piece(const plugin::Buffer& bytes) override {
    if (ended()) return;
    use_grant(bytes.size());
    if (plugin::LongMessage* message = long_message()) return message->piece({&bytes, 1});
    late().whole.append({bytes.chars(), bytes.size()});
    late().left -= bytes.size();
    if (late().left != 0) return;
    late().whole_memory = {};
    Call::send(late().whole.take());
  }
  void fail(std::string_view why) override { finish({api::GrpcCode::kUnavailable, std::string(why)}); }
  void on_idle() override {
    if (ended() || late_ == nullptr || !late_->held) return;
    decide(*std::exchange(late_->held, std::nullopt));
  }
  uint64_t queued_bytes() override { return ended() ? 0 : writer().queued_bytes(); }
  // Large events leave some room to what else the client asks for, and to streams that have little to say.
  bool has_room(uint64_t bytes) override {
    if (ended() || (late_ != nullptr && late_->waits_for_room)) return ended();
    if (late_ != nullptr && late_->left != 0) return true;  // begin() has reserved it
    const bool is_little = bytes <= kLittle && writer().queued_bytes() <= kLittle;
    const uint64_t wanted = is_little ? bytes : room_for(bytes);
    if (flow().may_send({std::min(bytes, wanted), wanted}, grant())) return true;
    wait_for_memory(is_little ? flow::Demand{bytes, bytes} : turn_for(bytes));
    return false;
  }
  void release_grant() override {
    if (late_ != nullptr) late_->grant = {};
  }
  bool takes_only_pieces(uint64_t bytes) override {
    return !ended() && !flow().would_allow(room_for(bytes), grant()) && long_message() != nullptr &&
           flow().would_allow(kRoomForSmall, grant());
  }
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
  void on_watch_closed(std::string_view key) override { context().load().close_watch(key, owner_); }
  OnClosed on_watches_closed(uint64_t count) override {
    return context().load().close_watches(count, owner_);
  }
  void on_events(std::string_view key, uint64_t count, uint64_t bytes) override {
    context().load().add(*this, key, {.bytes = bytes, .events = count});
  }
  void on_behind(std::string_view key) override { context().load().count_behind(key, owner_); }

 private:
  void on_sent(uint64_t) override {}  // on_events() knows the key
  void ended_now() override {
    stream_.reset();
    release_grant();
    if (late_ != nullptr) late_->whole_memory = {};
  }
  // Tools edit a role by revoking a permission and then granting another. True: the watch waits for that.
  bool suspend(int64_t id, std::string_view key, std::string_view end) {
    constexpr uint64_t kGraceNs = 5'000'000'000;
    const bool is_suspended = late_ != nullptr && late_->suspended.contains(id);
    if (!context().authorizer().awaits_role_edit(*this, key, end, is_suspended)) return false;
    if (is_suspended) return context().now_ns() < late_->suspended[id];
    if (!stream_->suspend(id)) return false;
    const uint64_t until_ns = context().now_ns() + kGraceNs;
    late().suspended[id] = context().limits().watches_suspended_until_ns = until_ns;
    if (std::exchange(late_->last_check_ns, until_ns) == until_ns) return true;
    context().runtime().executor->at(until_ns, [call = plugin::Ref<StreamCall>::share(this)] {
      if (!call->ended() && call->has_suspended_watches()) call->on_auth_change();
    });
    return true;
  }
  bool end_suspension(int64_t id) { return late_ != nullptr && late_->suspended.erase(id) != 0; }
  // What must be free before events of `bytes` are sent, so that some is left if nobody reads them.
  static uint64_t room_for(uint64_t bytes) {
    if (bytes <= watch::kSmallResponseBytes) return kRoomForSmall;
    return std::clamp(bytes + kRoomForSmall, kRoomForLarge, kMaxRoom);
  }
  // Where events can go out in pieces, they wait only for the first ones. Those too must leave some memory.
  flow::Demand turn_for(uint64_t bytes) {
    const uint64_t most = long_message() != nullptr ? kRoomForSmall : room_for(bytes);
    const uint64_t turn = std::min(flow().bytes_to_wait_for(bytes), most);
    return {turn, std::clamp(turn + kLeft, most, kMaxRoom)};
  }
  void wait_for_memory(flow::Demand demand) {
    late().waits_for_room = true;
    const auto again = [this](flow::Grant granted) {
      late_->waits_for_room = false;
      late_->grant = std::move(granted);
      stream_->on_writable();
    };
    flow().wait_to_send(demand, {}, again, flow::give_up(late_->grant));
  }
  const flow::Grant& grant() const {
    static const flow::Grant none;
    return late_ != nullptr ? late_->grant : none;
  }
  void use_grant(uint64_t bytes) {
    if (late_ != nullptr && late_->grant) late_->grant.use(bytes);
  }
  // Who does not read the answers to its requests is not asked for more of them.
  void ask_for_more() {
    if (ended()) return;
    if (writer().queued_bytes() > kSendMark) {
      late().paused = true;
    } else {
      writer().request(1);
    }
  }
  static constexpr uint64_t kLittle = 4096;
  static constexpr uint64_t kLeft = 384u << 10;  // by events that have waited, for other responses
  static constexpr uint64_t kSendMark = 256u << 10;
  // The first is within what a connection may hold when the budget of all connections is used up.
  static constexpr uint64_t kRoomForSmall = 512u << 10, kRoomForLarge = 2u << 20;
  static constexpr uint64_t kMaxRoom = 4u << 20;  // fits a connection that has all the watches it may have
  // The stream releases what its watchers take. A Reservation would put the call into the next size class.
  const plugin::Ref<flow::Account> account_;
  ClientLoad::WatchOwner owner_ = nullptr;
  std::unique_ptr<watch::Stream> stream_;
  // What only a call needs whose client does not keep up, or is sent something very large.
  struct Late {
    bool paused = false;                 // not asked for more requests
    bool waits_for_room = false;         // the client has other things to read
    flow::Grant grant;                   // after that wait, while the events are read again
    std::optional<plugin::Buffer> held;  // a request that came in the middle of a response
    wire::Writer whole;                  // such a response, where the transport needs all of it
    flow::Reservation whole_memory;
    uint64_t left = 0;                      // bytes that it lacks
    std::map<int64_t, uint64_t> suspended;  // by watch ID: when it is cancelled
    uint64_t last_check_ns = 0;             // of the latest timer for those
  };
  Late& late() {
    if (late_ == nullptr) late_ = std::make_unique<Late>();
    return *late_;
  }
  std::unique_ptr<Late> late_;
};

}  // namespace

plugin::StreamReader* open(const NewCall& call) { return new WatchCall(call); }

}  // namespace quorate::server::watches
