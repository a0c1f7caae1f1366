#include "server/standby/queries.h"

#include <charconv>

#include "lease/lessor.h"

namespace quorate::server::standby {
namespace {

using api::MethodId;

constexpr std::string_view kFirstKey("\0", 1);

void count(SourceClient& source, std::string_view range_end, int64_t revision, uint64_t timeout_ns,
           SourceClient::Done<api::TxnResponse> done) {
  const api::RangeRequest range{
      .key = kFirstKey, .range_end = range_end, .revision = revision, .count_only = true};
  api::RequestOp op;
  op.set_request_range(&range);
  api::TxnRequest txn;
  txn.success = {&op, 1};
  source.call<api::TxnResponse>(MethodId::kKVTxn, txn, std::move(done), timeout_ns);
}

// The revisions before `low` are compacted, and `end` is not, or is beyond the search.
void bisect(SourceClient& source, int64_t low, int64_t probe, int64_t end, SourceClient::Done<int64_t> done) {
  count(source, {}, probe, SourceClient::kAdaptiveTimeout,
        [&source, low, probe, end, done = std::move(done)](const api::RpcError& error,
                                                           const api::TxnResponse&) mutable {
          if (!error.ok() && error != api::rpc_error(api::Error::kCompacted)) return done(error, 0);
          if (error.ok()) end = probe;
          if (!error.ok()) low = probe + 1;
          if (low == end) return done({}, low);
          bisect(source, low, low + (end - low) / 2, end, std::move(done));
        });
}

// They are among the errors, in protobuf's text form, which omits an id of 0.
std::vector<Alarms::Alarm> alarms_in(const api::StatusResponse& status) {
  constexpr std::string_view kMember = "memberID:";
  std::vector<Alarms::Alarm> alarms;
  for (const std::string_view text : status.errors) {
    Alarms::Alarm alarm;
    if (text.starts_with(kMember))
      std::from_chars(text.data() + kMember.size(), text.data() + text.size(), alarm.member);
    else if (!text.starts_with("alarm:"))
      continue;
    if (text.find("CORRUPT") != text.npos) alarm.type = api::AlarmType::kCorrupt;
    if (text.find("NOSPACE") != text.npos) alarm.type = api::AlarmType::kNoSpace;
    if (alarm.type != api::AlarmType::kNone) alarms.push_back(alarm);
  }
  return alarms;
}

struct LookUp {
  SourceClient& source;
  std::vector<int64_t> ids;
  SourceClient::Done<std::vector<backup::LeaseGrant>> done;
  std::vector<backup::LeaseGrant> found{};
  api::RpcError error{};
  size_t in_flight = 0;
};

void continue_look_up(const std::shared_ptr<LookUp>& state) {
  constexpr size_t kMaxInFlight = 64;
  while (state->error.ok() && !state->ids.empty() && state->in_flight < kMaxInFlight) {
    const int64_t id = state->ids.back();
    state->ids.pop_back();
    ++state->in_flight;
    state->source.call<api::LeaseTimeToLiveResponse>(
        MethodId::kLeaseTimeToLive, api::LeaseTimeToLiveRequest{.ID = id},
        [state, id](const api::RpcError& error, const api::LeaseTimeToLiveResponse& response) {
          --state->in_flight;
          if (!error.ok() && error != api::rpc_error(api::Error::kLeaseNotFound)) state->error = error;
          if (response.grantedTTL > 0)
            state->found.push_back({id, std::min(response.grantedTTL, lease::kMaxTtlSeconds)});
          continue_look_up(state);
        });
  }
  if (state->in_flight == 0) state->done(state->error, state->found);
}

}  // namespace

void read_header(SourceClient& source, SourceClient::Done<api::ResponseHeader> done, uint64_t timeout_ns) {
  count(source, {}, 0, timeout_ns,
        [done = std::move(done)](const api::RpcError& error, const api::TxnResponse& response) mutable {
          done(error, error.ok() ? *response.header : api::ResponseHeader());
        });
}

void check_rights(SourceClient& source, UniqueFunction<void(const api::RpcError&)> done) {
  const auto is_denial = [](const api::RpcError& error) {
    return error == api::rpc_error(api::Error::kPermissionDenied) ||
           error == api::rpc_error(api::Error::kUserNotFound);
  };
  // Where there are no built-in roles, only root may list the roles. Elsewhere the source itself judges.
  source.call<api::AuthRoleListResponse>(
      MethodId::kAuthRoleList, api::AuthRoleListRequest(),
      [&source, is_denial, done = std::move(done)](const api::RpcError& error,
                                                   const api::AuthRoleListResponse&) mutable {
        if (!error.ok()) return done(is_denial(error) ? api::untranslated(kLacksRights) : error);
        source.call<api::StandbyResponse>(
            MethodId::kStandbyStatus, api::StandbyStatusRequest(),
            [is_denial, done = std::move(done)](const api::RpcError& failure,
                                                const api::StandbyResponse& status) mutable {
              if (is_denial(failure) || status.lacks_rights) return done(api::untranslated(kLacksRights));
              // etcd, and a proxy in front of it, refuse the method in their own ways.
              done(failure.grpc_code == api::GrpcCode::kUnavailable ? failure : api::RpcError());
            });
      });
}

void read_state(SourceClient& source, SourceClient::Done<SourceState> done) {
  read_header(source, [&source, done = std::move(done)](const api::RpcError& error,
                                                        const api::ResponseHeader& header) mutable {
    if (!error.ok()) return done(error, {});
    source.call<api::StatusResponse>(
        MethodId::kMaintenanceStatus, api::StatusRequest(),
        [header, done = std::move(done)](const api::RpcError& failure,
                                         const api::StatusResponse& status) mutable {
          if (!failure.ok()) return done(failure, {});
          if (status.header->member_id != header.member_id)
            return done(api::untranslated("two members answered; give --standby-of the members' own URLs"),
                        {});
          done({}, {header.revision, alarms_in(status)});
        });
  });
}

void count_keys(SourceClient& source, int64_t revision, SourceClient::Done<int64_t> done) {
  constexpr uint64_t kTimeoutNs = 60 * kSecond;  // etcd visits every key
  count(source, kFirstKey, revision, kTimeoutNs,
        [done = std::move(done)](const api::RpcError& error, const api::TxnResponse& response) mutable {
          if (!error.ok()) return done(error, 0);
          if (response.responses.size() != 1 || response.responses[0].response_range == nullptr)
            return done(api::untranslated("the response is malformed"), 0);
          done({}, response.responses[0].response_range->count);
        });
}

void find_oldest_revision(SourceClient& source, int64_t low, int64_t high, SourceClient::Done<int64_t> done) {
  bisect(source, low, low, high + 1, std::move(done));
}

void look_up_leases(SourceClient& source, std::vector<int64_t> ids,
                    SourceClient::Done<std::vector<backup::LeaseGrant>> done) {
  continue_look_up(std::make_shared<LookUp>(LookUp{source, std::move(ids), std::move(done)}));
}

void list_fences(SourceClient& source, SourceClient::Done<std::vector<uint64_t>> done) {
  source.call<api::AlarmResponse>(
      MethodId::kMaintenanceAlarm, api::AlarmRequest{.alarm = api::AlarmType::kCorrupt},
      [done = std::move(done)](const api::RpcError& error, const api::AlarmResponse& response) mutable {
        std::vector<uint64_t> fences;
        for (const api::AlarmMember& alarm : response.alarms) {
          if (alarm.alarm == api::AlarmType::kCorrupt) fences.push_back(alarm.memberID);
        }
        done(error, fences);
      });
}

void set_fence(SourceClient& source, uint64_t fence, bool is_raised,
               UniqueFunction<void(const api::RpcError&)> done) {
  using Action = api::AlarmRequest::AlarmAction;
  const api::AlarmRequest request{.action = is_raised ? Action::kActivate : Action::kDeactivate,
                                  .memberID = fence,
                                  .alarm = api::AlarmType::kCorrupt};
  source.call<api::AlarmResponse>(
      MethodId::kMaintenanceAlarm, request,
      [done = std::move(done)](const api::RpcError& error, const api::AlarmResponse&) mutable {
        done(error);
      });
}

}  // namespace quorate::server::standby
