// The Standby service. Checks and promotions run on the leader, and last as long as they need.
#include "server/rpc/relay.h"
#include "server/services/services.h"
#include "server/standby/consent.h"
#include "server/standby/standby.h"

namespace quorate::server::standby_api {
namespace {

using plugin::Ref;

// A promotion reads all of the data on both clusters.
constexpr uint64_t kProxyTimeoutNs = uint64_t{3600} * 1'000'000'000;

void answer(ServiceContext& context, UnaryCall& call, const std::vector<std::string>& blockers) {
  wire::Arena arena;
  const api::ResponseHeader header = context.make_header(context.store().revision());
  api::StandbyResponse response{.header = &header};
  context.standby().describe(arena, &response);
  for (const std::string& blocker : blockers) response.blockers.push_back(arena, blocker);
  call.reply(wire::encode_to_buffer(response));
}

Standby::Checked answering(ServiceContext& context, Ref<UnaryCall> call) {
  return [&context, call = std::move(call)](const std::vector<std::string>& blockers) {
    answer(context, *call, blockers);
  };
}

// Runs `work` on the leader, once that has applied its log and has checked the caller against it.
void on_leader(ServiceContext& context, Ref<UnaryCall> call, Requests::Read work) {
  context.requests().read_barrier(std::move(call), [&context, work = std::move(work)](UnaryCall& c) mutable {
    c.take_long({});
    c.writer().request(0);
    if (context.admin().is_leader()) return work(c);
    if (c.caller().is_forwarded()) return c.finish(api::rpc_error(api::Error::kLeaderChanged));
    relay(Ref<UnaryCall>::share(&c), kProxyTimeoutNs);
  });
}

}  // namespace

void status(ServiceContext& context, Ref<UnaryCall> call) {
  wire::Arena arena;
  api::StandbyStatusRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (!request.check) return answer(context, *call, {});
  if (!context.admin().leader()) return context.standby().check(answering(context, std::move(call)));
  on_leader(context, std::move(call), [&context](UnaryCall& c) {
    context.standby().check(answering(context, Ref<UnaryCall>::share(&c)));
  });
}

void promote(ServiceContext& context, Ref<UnaryCall> call) {
  wire::Arena arena;
  api::StandbyPromoteRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (request.bump_revision != 0 && !request.force)
    return call->finish({api::GrpcCode::kInvalidArgument, "etcdserver: bump_revision requires force"});
  if (request.bump_revision < 0 || request.bump_revision > mvcc::State::kMaxRevision / 4)
    return call->finish({api::GrpcCode::kInvalidArgument, "etcdserver: bump_revision is out of range"});
  on_leader(context, std::move(call), [&context, request](UnaryCall& c) {
    const auto shared = Ref<UnaryCall>::share(&c);
    context.standby().promote(
        request,
        [&context, shared, request](auto done) {
          standby::ask_consent(context, shared, request, std::move(done));
        },
        answering(context, shared));
  });
}

}  // namespace quorate::server::standby_api
