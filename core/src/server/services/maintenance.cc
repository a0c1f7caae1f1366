// The Maintenance and Health services. etcd-surface §1.7.
#include <algorithm>

#include "server/services/services.h"
#include "server/standby/standby.h"

namespace quorate::server {

namespace maintenance {
namespace {

std::string_view name_of(api::AlarmType type) {
  std::string_view name = wire::kEnumTable<api::AlarmType>->name_of(static_cast<int32_t>(type));
  return name.empty() ? "NONE" : name;
}

// As etcd prints an alarm in Status: protobuf's text form.
std::string describe(const Alarms::Alarm& alarm) {
  return "memberID:" + std::to_string(alarm.member) + " alarm:" + std::string(name_of(alarm.type)) +
         (alarm == Alarms::kSeal ? " (sealed: a standby has replaced this cluster)" : " ");
}

// Those of the cluster; and that this member's state is not to be trusted, which concerns nobody else.
std::vector<Alarms::Alarm> own_alarms(ServiceContext& context) {
  std::vector<Alarms::Alarm> alarms = context.alarms().get(api::AlarmType::kNone);
  const Alarms::Alarm corrupt{context.membership().self, api::AlarmType::kCorrupt};
  if (!context.admin().state_is_good() && !context.alarms().has(corrupt)) alarms.push_back(corrupt);
  return alarms;
}

// A list of all alarms leaves the seal out, so that `etcdctl alarm disarm` cannot lift it.
std::vector<Alarms::Alarm> listed(std::vector<Alarms::Alarm> alarms, api::AlarmType type) {
  std::erase_if(alarms, [type](const Alarms::Alarm& alarm) {
    return type == api::AlarmType::kNone ? alarm == Alarms::kSeal : alarm.type != type;
  });
  return alarms;
}

void answer_alarms(ServiceContext& context, UnaryCall& call, int64_t revision,
                   const std::vector<Alarms::Alarm>& alarms) {
  wire::Arena arena;
  const api::ResponseHeader header = context.make_header(revision);
  api::AlarmResponse response{.header = &header};
  for (const Alarms::Alarm& a : alarms) {
    response.alarms.push_back(arena, api::AlarmMember{.memberID = a.member, .alarm = a.type});
  }
  call.reply(wire::encode_to_buffer(response));
}

template <typename Make>
void answer_hash(ServiceContext& context, plugin::Ref<UnaryCall> call, const mvcc::Store::Hash& hash,
                 Make make) {
  if (hash.error != mvcc::ReadError::kNone) return call->finish(context.to_error(hash.error, hash.text));
  const api::ResponseHeader header = context.make_header(hash.current_revision);
  call->reply(make(header));
}

}  // namespace

void alarm(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::AlarmRequest request;
  if (!decode_call(*call, arena, &request)) return;
  const bool lists = request.action == api::AlarmRequest::AlarmAction::kGet;
  if (!context.admin().state_is_good()) {
    if (!lists) return call->finish(member_is_repairing());
    return answer_alarms(context, *call, context.store().revision(),
                         listed(own_alarms(context), request.alarm));
  }
  // Needs no entry in the log, for which a full disk has no room.
  if (lists) {
    return context.router().serve(
        std::move(call), Need::kOtherRead, [&context, type = request.alarm](UnaryCall& c) {
          std::vector<Alarms::Alarm> alarms = context.alarms().get(type);
          std::ranges::copy(context.standby().source_alarms(), std::back_inserter(alarms));
          answer_alarms(context, c, context.store().revision(), listed(std::move(alarms), type));
        });
  }
  if (std::ranges::count(context.standby().source_alarms(), Alarms::Alarm{request.memberID, request.alarm}) !=
      0)
    return call->finish({api::GrpcCode::kFailedPrecondition,
                         "etcdserver: this alarm is the source's; see `quoratectl standby status`"});
  context.requests().propose(EntryKind::kAlarm, std::move(call), [&context](UnaryCall& c, Outcome& outcome) {
    answer_alarms(context, c, outcome.revision, outcome.alarms);
  });
}

void status(ServiceContext& context, plugin::Ref<UnaryCall> call) { call->reply(encoded_status(context)); }

plugin::Buffer encoded_status(ServiceContext& context) {
  wire::Arena arena;
  const api::ResponseHeader header = context.make_header(context.store().revision());
  const api::DowngradeInfo downgrade;
  api::StatusResponse response{.header = &header};
  response.version = kEtcdVersion;
  response.dbSize = static_cast<int64_t>(context.admin().disk_size());
  // Beside the records, the node's own small state: a page, about.
  response.dbSizeInUse = static_cast<int64_t>(context.store().logical_size() + 4096);
  response.dbSize = std::max(response.dbSize, response.dbSizeInUse);
  response.dbSizeQuota = context.storage_quota().limit();
  response.leader = context.admin().leader().value;
  response.raftIndex = context.admin().commit_index().value;
  response.raftTerm = context.term();
  response.raftAppliedIndex = context.store().applied().value;
  response.storageVersion = kEtcdMinorVersion;
  response.downgradeInfo = &downgrade;
  const MemberInfo* self = context.membership().find(context.membership().self);
  response.isLearner = self != nullptr && self->is_learner;
  if (response.leader == 0) response.errors.push_back(arena, api::info(api::Error::kNoLeader).text);
  for (const Alarms::Alarm& a : own_alarms(context)) {
    response.errors.push_back(arena, arena.copy(describe(a)));
  }
  for (const std::string& error : context.admin().disk_errors())
    response.errors.push_back(arena, arena.copy(error));
  if (const auto error = context.admin().standby_error())
    response.errors.push_back(arena, arena.copy(error->text));
  for (const std::string& problem : context.standby().problems())
    response.errors.push_back(arena, arena.copy(problem));
  return wire::encode_to_buffer(response);
}

void defragment(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  if (const auto error = context.admin().directory_error()) return call->finish(*error);
  // A client whose time is over asks again, and would have the whole done several times.
  auto wanted = [call] { return !call->ended(); };
  context.store().compact_engine(std::move(wanted), [call = std::move(call)](plugin::Status status) {
    if (!status.ok()) return call->finish(api::untranslated(std::string("etcdserver: ") + status.text()));
    call->reply(wire::encode_to_buffer(api::DefragmentResponse()));
  });
}

void hash(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  auto wanted = [call] { return !call->ended(); };
  auto answer = [&context, call = std::move(call)](const mvcc::Store::Hash& h) {
    answer_hash(context, call, h, [&](const api::ResponseHeader& header) {
      return wire::encode_to_buffer(api::HashResponse{.header = &header, .hash = h.hash});
    });
  };
  context.store().hash_all(std::move(answer), std::move(wanted));
}

void hash_kv(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::HashKVRequest request;
  if (!decode_call(*call, arena, &request)) return;
  const int64_t revision = request.revision;
  auto wanted = [call] { return !call->ended(); };
  auto answer = [&context, call = std::move(call)](const mvcc::Store::Hash& h) {
    answer_hash(context, call, h, [&](const api::ResponseHeader& header) {
      return wire::encode_to_buffer(api::HashKVResponse{
          .header = &header, .hash = h.hash, .compact_revision = h.compacted, .hash_revision = h.revision});
    });
  };
  context.store().hash_kv(revision, std::move(answer), std::move(wanted));
}

void move_leader(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::MoveLeaderRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (!context.admin().is_leader()) return call->finish(api::rpc_error(api::Error::kNotLeader));
  const MemberInfo* target = context.membership().find(request.targetID);
  if (target == nullptr || target->is_learner)
    return call->finish(api::rpc_error(api::Error::kBadLeaderTransferee));
  if (request.targetID == context.membership().self)
    return call->reply(wire::encode_to_buffer(api::MoveLeaderResponse()));

  const bool began = context.admin().transfer_leadership(MemberId(request.targetID), [call](bool moved) {
    if (!moved) return call->finish(api::untranslated(api::kLeaderTransferTooLong));
    call->reply(wire::encode_to_buffer(api::MoveLeaderResponse()));
  });
  if (!began) call->finish(api::rpc_error(api::Error::kBadLeaderTransferee));
}

}  // namespace maintenance

namespace health {
namespace {

using Serving = api::HealthCheckResponse::ServingStatus;
const api::RpcError kUnknownService{api::GrpcCode::kNotFound, "unknown service"};

// Only the server as a whole has a status; it serves until it stops.
Serving status_of(ServiceContext& context) {
  const Admin& admin = context.admin();
  return admin.stopping() || !admin.state_is_good() || admin.standby_error() ? Serving::kNotServing
                                                                             : Serving::kServing;
}

class WatchCall final : public ServerStreamCall {
 public:
  using ServerStreamCall::ServerStreamCall;
  void on_health() override {
    if (last_ != Serving::kUnknown && last_ != Serving::kServiceUnknown && last_ != status_of(context()))
      tell(status_of(context()));
  }

 private:
  void begin(const plugin::Buffer& message) override {
    wire::Arena arena(kMaxDecoded);
    api::HealthCheckRequest request;
    auto error = wire::decode(&request, {message.chars(), message.size()}, arena);
    if (error != wire::DecodeError::kNone)
      return finish(api::undecodable_stream_message(wire::text_of(error)));
    stay_open();
    tell(request.service.empty() ? status_of(context()) : Serving::kServiceUnknown);
  }
  void tell(Serving status) {
    last_ = status;
    send(wire::encode_to_buffer(api::HealthCheckResponse{.status = status}));
  }
  Serving last_ = Serving::kUnknown;  // said last; unknown: nothing yet
};

}  // namespace

void check(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::HealthCheckRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (!request.service.empty()) return call->finish(kUnknownService);
  call->reply(wire::encode_to_buffer(api::HealthCheckResponse{.status = status_of(context)}));
}

void list(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  const api::HealthCheckResponse whole{.status = status_of(context)};
  api::HealthListResponse response;
  response.statuses.push_back(arena, api::HealthListEntry{.key = "", .value = &whole});
  call->reply(wire::encode_to_buffer(response));
}

plugin::StreamReader* watch(const NewCall& call) { return new WatchCall(call); }

}  // namespace health
}  // namespace quorate::server
