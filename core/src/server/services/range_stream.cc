// KV.RangeStream (3.7): a Range in chunks, at the revision of the first one. etcd-surface §1.3 "RangeStream".
#include <memory>

#include "server/rpc/pieces.h"
#include "server/services/range_stream/chunk_sender.h"
#include "server/services/services.h"
#include "server/state/txn.h"

namespace quorate::server::kv {
namespace {

class RangeStreamCall final : public ServerStreamCall {
 public:
  using ServerStreamCall::ServerStreamCall;

  // The client has read enough of what is queued.
  void on_writable() noexcept override { sender_.on_writable(); }

  void on_auth_change() override {
    if (source_.key().empty()) return;  // its request has not been admitted yet
    if (source_.is_proxied()) return;   // each page is authorized, and not by this member's stale state
    if (const auto denial = context().authorizer().check_read(*this, source_.key(), source_.range_end()))
      finish(*denial);
  }

  void count_request(const CallUsage& usage) override {
    if (usage_) return ServerStreamCall::count_request(usage);
    prefix_ = load::prefix_of(usage.key);
    usage_.emplace(usage).key = prefix_;
  }

 private:
  void on_sent(uint64_t bytes) override {
    if (usage_) usage_->response_bytes += bytes;
  }
  void ended_now(const api::RpcError&) override {
    source_.close();
    if (!usage_) return;
    usage_->scanned_keys = static_cast<uint64_t>(source_.sent());
    context().load().on_request_end(*this, *usage_, 0);
  }

  void begin(const plugin::Buffer& message) override {
    wire::Arena arena(kMaxDecoded);
    api::RangeRequest request;
    auto error = wire::decode(&request, {message.chars(), message.size()}, arena);
    if (error != wire::DecodeError::kNone)
      return finish(api::undecodable_stream_message(wire::text_of(error)));
    if (auto refused = check(request)) return finish(*refused);
    source_.open(request);
    // The Dispatcher has left the authorization to the leader.
    if (stage() == Stage::kProxied) return begin_proxied();
    auto begin = [this, keep = plugin::Ref<Call>::share(this), message](const ProxyableResult& result) {
      if (result.is_for_leader) return begin_proxied();
      if (result.error) return finish(*result.error);
      context().authorizer().check_after_wait(
          *this, message, [this](const Authorizer::Denial& denial) { denial ? finish(*denial) : next(); });
    };
    context().router().wait_to_read(*this, request.serializable ? Need::kSerializableRead : Need::kKeyRead,
                                    request.revision, std::move(begin));
  }

  void begin_proxied() {
    source_.begin_proxied();
    next();
  }

  bool lasts() const override { return false; }
  uint64_t request_size() const override { return source_.key().size() + source_.range_end().size(); }
  static std::optional<api::RpcError> check(const api::RangeRequest& r) {
    if (auto error = check_range(r)) return api::rpc_error(*error);
    using Order = api::RangeRequest::SortOrder;
    const bool natural =
        r.sort_order == Order::kNone ||
        (r.sort_order == Order::kAscend && r.sort_target == api::RangeRequest::SortTarget::kKey);
    if (!natural) return api::unimplemented("RangeStream does not support custom sort orders");
    if (r.min_mod_revision != 0 || r.max_mod_revision != 0 || r.min_create_revision != 0 ||
        r.max_create_revision != 0) {
      return api::unimplemented("RangeStream does not support revision filters");
    }
    return std::nullopt;
  }

  void next(flow::Grant grant = {}) {
    if (ended() || !flow().keep_request([this, keep = plugin::Ref<Call>::share(this)] { next(); })) return;
    if (const plugin::Buffer kept = sender_.kept_record(); !kept.empty())
      return give_large({kept.data(), kept.size()}, grant);
    Semaphore& parts = source_.choose(sender_.is_in_pieces());
    if (std::optional<Permit> permit = parts.try_acquire(1))
      return read(std::move(*permit), std::move(grant));
    parts.acquire(1, [this, keep = plugin::Ref<Call>::share(this), grant = std::move(grant)](
                         Permit permit) mutable { read(std::move(permit), std::move(grant)); });
  }

  // `permit`: thousands may look for their first chunk at the same time.
  void read(Permit permit, flow::Grant grant) {
    if (ended()) return;
    auto done = [this, keep = plugin::Ref<Call>::share(this), permit = std::move(permit),
                 grant = std::move(grant)](const RangeChunk& result) mutable {
      chunk(result, std::move(grant));
    };
    source_.read(sender_.is_in_pieces(), std::move(done));
  }

  void read_fewer() {
    source_.ask_for_fewer();
    next_soon();
  }

  void chunk(const RangeChunk& result, flow::Grant grant) {
    if (ended()) return;
    if (!result.error.ok()) return finish(result.error);
    if (result.must_retry) return read_fewer();
    if (sender_.is_in_pieces()) return give_large(result.records.front(), grant);
    const uint64_t size = encoded_size(result.records);
    const bool is_large = sender_.needs_pieces(result, size), done = source_.is_last(result);
    if (size > ChunkSize::kMaxBytes && result.records.size() > 1 && !flow().may_send({size}, grant)) {
      size_.reset();
      return read_fewer();
    }
    // Where more follows, a little is as good as much: thousands of clients that read nothing each had some.
    if (!sender_.has_memory(is_large || !done ? kPartBytes : size, grant) || !within_limits(size))
      return size_.reset();
    if (!source_.accept(result, size)) return next_soon();
    std::optional<ChunkSender::Totals> totals;
    if (done) totals = {source_.header_revision(), source_.count()};
    if (is_large) {
      sender_.begin_pieces(result, totals);
      source_.ask_for_one();
      return give_large(result.records.front(), grant);
    }
    sender_.send(result, totals);
    if (ended()) return;
    go_on_behind(result.records.back(), size);
    if (sender_.waits_for_client() && !result.encoded.empty() && size_.has_grown()) read_ahead();
  }

  // In a task of its own, since the cursor is still delivering the last chunk.
  void read_ahead() {
    context().runtime().executor->defer([this, keep = plugin::Ref<Call>::share(this)] {
      if (!ended() && sender_.waits_for_client() && !sender_.is_in_pieces()) source_.read_ahead();
    });
  }

  // False: next() follows when the caller's limits allow so many more bytes.
  bool within_limits(uint64_t bytes) {
    if (!usage_) return true;
    const uint64_t total = usage_->response_bytes + bytes;
    if (context().load().may_respond(*this, &*usage_, total)) return true;
    release_slot();
    context().load().hold_response(plugin::Ref<Call>::share(this), &*usage_, total, [this] { next(); });
    return false;
  }

  void give_large(const mvcc::Record& record, flow::Grant& grant) {
    if (sender_.send_pieces(record, grant)) go_on_behind(record, record.size);
  }

  void go_on_behind(const mvcc::Record& last, uint64_t size) {
    source_.advance(last, size);
    if (sender_.is_writable()) next_soon();
  }

  // Not from within the last chunk's callback: a long range must not become a deep stack.
  void next_soon() {
    context().runtime().executor->post([this, keep = plugin::Ref<Call>::share(this)] { next(); });
  }

  std::string prefix_;
  std::optional<CallUsage> usage_;
  ChunkSize size_{context().limits().piecewise_responses,
                  context().options().budget.long_responses(context().options().worker_threads)};
  ChunkSource source_{*this, size_};
  ChunkSender sender_{*this, [this](flow::Grant grant) { next(std::move(grant)); }};
};

}  // namespace

plugin::StreamReader* range_stream(const NewCall& call) { return new RangeStreamCall(call); }

}  // namespace quorate::server::kv
