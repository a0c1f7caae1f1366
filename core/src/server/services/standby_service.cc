// The Standby service. Checks and promotions run on the leader, and last as long as they need.
#include "server/services/services.h"
#include "server/standby/consent.h"
#include "server/standby/standby.h"

namespace quorate::server::standby_api {
namespace {

using plugin::Ref;

// A promotion reads all of the data on both clusters.
constexpr uint64_t kProxyTimeoutNs = uint64_t{3600} * 1'000'000'000;

// A standby raises the fence, and reads and writes any key for its clients.
bool may_be_standby(ServiceContext& context, const Call& call) {
  constexpr std::string_view kAll("\0", 1);
  const api::AlarmRequest fence{.action = api::AlarmRequest::AlarmAction::kActivate,
                                .alarm = api::AlarmType::kCorrupt};
  const api::DeleteRangeRequest all_keys{.key = kAll, .range_end = kAll, .prev_kv = true};
  const Authorizer& authorizer = context.authorizer();
  return authorizer.has_rights_for(call, api::MethodId::kMaintenanceAlarm, wire::encode_to_buffer(fence)) &&
         authorizer.has_rights_for(call, api::MethodId::kKVDeleteRange, wire::encode_to_buffer(all_keys));
}

void send_status(ServiceContext& context, UnaryCall& call, const std::vector<std::string>& blockers) {
  wire::Arena arena;
  const api::ResponseHeader header = context.make_header(context.store().revision());
  api::StandbyResponse response{.header = &header};
  context.standby().describe(arena, &response);
  response.lacks_rights = !may_be_standby(context, call);
  for (const std::string& blocker : blockers) response.blockers.push_back(arena, blocker);
  call.reply(wire::encode_to_buffer(response));
}

Standby::Checked status_sender(ServiceContext& context, Ref<UnaryCall> call) {
  return [&context, call = std::move(call)](const std::vector<std::string>& blockers) {
    send_status(context, *call, blockers);
  };
}

}  // namespace

void status(ServiceContext& context, Ref<UnaryCall> call) {
  wire::Arena arena;
  api::StandbyStatusRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (!request.check) return send_status(context, *call, {});
  if (!context.admin().leader()) return context.standby().check(status_sender(context, std::move(call)));
  context.router().on_leader(std::move(call), kProxyTimeoutNs, [&context](UnaryCall& c) {
    context.standby().check(status_sender(context, Ref<UnaryCall>::share(&c)));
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
  context.router().on_leader(std::move(call), kProxyTimeoutNs, [&context, request](UnaryCall& c) {
    const auto shared = Ref<UnaryCall>::share(&c);
    context.standby().promote(
        request,
        [&context, shared, request](auto done) {
          standby::ask_consent(context, shared, request, std::move(done));
        },
        status_sender(context, shared));
  });
}

}  // namespace quorate::server::standby_api
