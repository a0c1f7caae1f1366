// The Lease service. etcd-surface §1.5.
#include <list>
#include <optional>

#include "server/rpc/pieces.h"
#include "server/services/services.h"

namespace quorate::server::leases {

void grant(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::LeaseGrantRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (request.TTL > lease::kMaxTtlSeconds) return call->finish(api::rpc_error(api::Error::kLeaseTTLTooLarge));
  if (!context.storage_quota().admit(StorageQuota::kLeaseBytes))
    return call->finish(api::rpc_error(api::Error::kNoSpace));
  // What the proposer decides goes into the log, so that every member does the same with it.
  if (request.ID == 0) {
    // Ids begin with the time of the start, which may not be later than that of an earlier one.
    do {
      request.ID = context.ids().next_lease();
    } while (context.lessor().exists(request.ID));
  }
  request.TTL = context.lessor().effective_ttl(request.TTL);
  context.requests().propose(EntryKind::kLeaseGrant, wire::encode_to_buffer(request), std::move(call),
                             [&context](UnaryCall& c, Outcome& outcome) {
                               const api::ResponseHeader header = context.make_header(outcome.revision);
                               c.reply(wire::encode_to_buffer(api::LeaseGrantResponse{
                                   .header = &header, .ID = outcome.lease_id, .TTL = outcome.lease_ttl}));
                             });
}

void revoke(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::LeaseRevokeRequest request;
  if (!decode_call(*call, arena, &request)) return;
  context.requests().propose(EntryKind::kLeaseRevoke, std::move(call),
                             [&context](UnaryCall& c, Outcome& outcome) {
                               const api::ResponseHeader header = context.make_header(outcome.revision);
                               c.reply(wire::encode_to_buffer(api::LeaseRevokeResponse{.header = &header}));
                             });
}

namespace {

// The last field of its message, encoded, as the last piece of an answer.
plugin::Buffer piece_of(lease::Lessor::Bytes bytes) {
  struct Shared : plugin::BufferControl {
    lease::Lessor::Bytes bytes;
  };
  auto* shared = new Shared;
  shared->bytes = std::move(bytes);
  shared->free = [](plugin::BufferControl* c) noexcept { delete static_cast<Shared*>(c); };
  return {shared, reinterpret_cast<const uint8_t*>(shared->bytes->data()), shared->bytes->size()};
}

std::string encode_keys(const lease::Lessor::Keys& keys) {
  constexpr uint32_t kField = 5;  // LeaseTimeToLiveResponse.keys
  size_t size = 0;
  for (const std::string& key : keys) size += wire::bytes_field_size(kField, key.size());
  wire::Writer out(size);
  for (const std::string& key : keys) out.message_field(kField, key);
  return std::string(out.view());
}

std::string encode_leases(const std::vector<lease::LeaseId>& leases) {
  wire::Arena arena;
  api::LeaseLeasesResponse response;
  for (const lease::LeaseId id : leases) response.leases.push_back(arena, api::LeaseStatus{.ID = id});
  return wire::encode_to_string(response);
}

// Where an answer goes out as a whole, the client reads first what it has asked for before, however long it
// takes.
bool comes_later(UnaryCall& call, uint64_t size, flow::Grant& grant,
                 UniqueFunction<void(flow::Grant)> again) {
  if (size == 0 || call.long_message() != nullptr || call.flow().may_send({size}, grant)) return false;
  call.flow().wait_to_send({size}, {}, std::move(again), flow::give_up(grant));
  return true;
}

void ask_time_to_live(ServiceContext& context, plugin::Ref<UnaryCall> call, flow::Grant grant);

void answer_time_to_live(ServiceContext& context, const plugin::Ref<UnaryCall>& call, int64_t left,
                         flow::Grant grant) {
  if (call->ended()) return;
  wire::Arena arena;
  api::LeaseTimeToLiveRequest request;
  if (!decode_call(*call, arena, &request)) return;
  const api::ResponseHeader header = context.make_header(context.store().revision());
  api::LeaseTimeToLiveResponse response{.header = &header, .ID = request.ID, .TTL = -1};
  plugin::Buffer keys;
  if (left >= 0 && context.lessor().exists(request.ID)) {
    response.TTL = left;
    response.grantedTTL = context.lessor().granted_ttl(request.ID);
    if (request.keys) keys = piece_of(context.lessor().encoded_keys(request.ID, encode_keys));
  }
  // What is left by then is asked anew.
  const auto again = [&context, call](flow::Grant next) { ask_time_to_live(context, call, std::move(next)); };
  if (comes_later(*call, keys.size(), grant, again)) return;
  call->reply(wire::encode_to_buffer(response), std::move(keys));
}

// The lease may have gained keys since the request was admitted.
void authorize_and_answer(ServiceContext& context, const plugin::Ref<UnaryCall>& call, int64_t left,
                          flow::Grant grant) {
  if (!context.auth().enabled()) return answer_time_to_live(context, call, left, std::move(grant));
  context.authorizer().authorize_again(
      call, call->message(),
      [&context, call, left, grant = std::move(grant)](const Authorizer::Denial& denial) mutable {
        denial ? call->finish(*denial) : answer_time_to_live(context, call, left, std::move(grant));
      });
}

// What is left of a lease's time only the leader knows; everything else is the same on every member.
void ask_leader_for_time(ServiceContext& context, const plugin::Ref<UnaryCall>& call, lease::LeaseId id,
                         flow::Grant grant) {
  auto on_response = [&context, call, grant = std::move(grant)](const LeaderAnswer& answer) mutable {
    if (call->ended()) return;
    if (answer.kind == LeaderAnswer::Kind::kFailed) return call->finish(answer.error);
    context.requests().when_applied(
        answer.index, [&context, call, left = answer.number, grant = std::move(grant)]() mutable {
          authorize_and_answer(context, call, left, std::move(grant));
        });
  };
  context.requests().ask_leader(*call, {Question::kLeaseTime, static_cast<uint64_t>(id), {}}, true,
                                std::move(on_response));
}

void ask_time_to_live(ServiceContext& context, plugin::Ref<UnaryCall> call, flow::Grant grant) {
  wire::Arena arena;
  api::LeaseTimeToLiveRequest request;
  if (!decode_call(*call, arena, &request)) return;
  context.router().serve(std::move(call), Need::kLeaseQuery,
                         [&context, id = request.ID, grant = std::move(grant)](UnaryCall& c) mutable {
                           ask_leader_for_time(context, plugin::Ref<UnaryCall>::share(&c), id,
                                               std::move(grant));
                         });
}

void route_list(ServiceContext& context, plugin::Ref<UnaryCall> call, flow::Grant grant);

void answer_list(ServiceContext& context, const plugin::Ref<UnaryCall>& call, flow::Grant grant) {
  if (!context.store().applied()) return call->finish(member_has_no_data());
  plugin::Buffer leases = piece_of(context.lessor().encoded_list(encode_leases));
  const auto again = [&context, call](flow::Grant next) { route_list(context, call, std::move(next)); };
  if (comes_later(*call, leases.size(), grant, again)) return;
  const api::ResponseHeader header = context.make_header(context.store().revision());
  call->reply(wire::encode_to_buffer(api::LeaseLeasesResponse{.header = &header}), std::move(leases));
}

void route_list(ServiceContext& context, plugin::Ref<UnaryCall> call, flow::Grant grant) {
  context.router().serve(std::move(call), Need::kLeaseQuery,
                         [&context, grant = std::move(grant)](UnaryCall& c) mutable {
                           answer_list(context, plugin::Ref<UnaryCall>::share(&c), std::move(grant));
                         });
}

}  // namespace

void time_to_live(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  ask_time_to_live(context, std::move(call), {});
}

void list(ServiceContext& context, plugin::Ref<UnaryCall> call) { route_list(context, std::move(call), {}); }

namespace {

// Keep-alives are answered in order, many of them under way at a time: a client with thousands of leases has
// one stream for all, and the way to the leader and on to a quorum may be long. The leader extends a lease
// after a quorum round that began after the question came: one that was deposed without knowing extends
// nothing.
class KeepAliveCall final : public StreamCall {
 public:
  explicit KeepAliveCall(const NewCall& call) : StreamCall(call) {
    ++*streams_;
    stay_open();
  }
  ~KeepAliveCall() override { --*streams_; }

  void on_request(plugin::Buffer message) override {
    if (ended()) return;
    wire::Arena arena(kMaxDecoded);
    api::LeaseKeepAliveRequest request;
    auto error = wire::decode(&request, {message.chars(), message.size()}, arena);
    if (error != wire::DecodeError::kNone)
      return finish(api::undecodable_stream_message(wire::text_of(error)));
    if (std::exchange(is_new_, false)) writer().request(at_once() - 1);
    // The header comes from before the renewal: who sees a lease renewed at revision r must not have missed
    // its revoke at r (etcd-surface §3.2).
    renew(asked_.insert(asked_.end(), {request.ID, context().store().revision(), {}}));
  }
  void on_requests_end() override {
    half_closed_ = true;
    if (asked_.empty()) finish_ok();
  }
  void on_writable() noexcept override {
    if (const uint64_t held = std::exchange(held_back_, 0); held != 0) writer().request(held);
  }

 private:
  struct Asked {
    lease::LeaseId id;
    int64_t revision;
    std::optional<int64_t> ttl;  // once the leader has answered
  };

  void renew(std::list<Asked>::iterator asked) {
    const auto keep = plugin::Ref<Call>::share(this);
    if (CallRouter& router = context().router(); router.route(*this, Need::kRenewal) == Route::kSource) {
      return router.renew_at_source(
          asked->id, [this, asked, keep](const api::RpcError& error, std::optional<int64_t> ttl) {
            if (ended()) return;
            if (!error.ok()) return finish(error);
            asked->ttl = ttl;
            ttl ? answer_in_order() : renew(asked);
          });
    }
    context().requests().ask_leader(*this, {Question::kRenewLease, static_cast<uint64_t>(asked->id), {}},
                                    true, [this, asked, keep](const LeaderAnswer& answer) {
                                      if (ended()) return;
                                      if (answer.kind == LeaderAnswer::Kind::kFailed)
                                        return finish(answer.error);
                                      asked->ttl = answer.number;
                                      answer_in_order();
                                    });
  }
  void answer_in_order() {
    while (!ended() && !asked_.empty() && asked_.front().ttl) {
      const Asked& first = asked_.front();
      const api::ResponseHeader header = context().make_header(first.revision);
      send(wire::encode_to_buffer(
          api::LeaseKeepAliveResponse{.header = &header, .ID = first.id, .TTL = *first.ttl}));
      asked_.pop_front();
      ask_for_more();
    }
    if (half_closed_ && asked_.empty()) finish_ok();
  }
  // A client that does not read its answers is not asked for more. What else it has to read does not matter:
  // its leases must live.
  void ask_for_more() {
    constexpr uint64_t kLittle = 2048;  // bytes; some fifty answers
    const bool is_full = flow().has_much_queued();
    const bool is_read = writer().queued_bytes() <= kLittle || (!is_full && flow().would_allow(kPartBytes));
    if (is_read && held_back_ == 0) return writer().request(1);
    if (held_back_++ != 0 || is_full) return;
    // Renewals never wait behind lists.
    flow().wait_to_send(
        {.headroom = kPartBytes}, {}, [this](flow::Grant) { on_writable(); }, flow::Place::kFront);
  }
  // Of a crowd each has fewer under way.
  uint64_t at_once() const {
    constexpr uint64_t kForAll = 8192, kLeast = 8, kMost = 256;
    return std::clamp(kForAll / *streams_, kLeast, kMost);
  }
  const Limits::Counter streams_ = context().limits().keep_alive_streams;
  std::list<Asked> asked_;
  uint64_t held_back_ = 0;  // messages that may come once the client has read
  bool is_new_ = true;
  bool half_closed_ = false;
};

}  // namespace

plugin::StreamReader* keep_alive(const NewCall& call) { return new KeepAliveCall(call); }

}  // namespace quorate::server::leases
