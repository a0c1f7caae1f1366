// Every method against every kind of caller, at every kind of member.
#include <set>

#include "support/auth/auth_rig.h"

namespace quorate::test {
namespace {

enum class Needs { kNothing, kIdentity, kRead, kWrite, kReadAndWrite, kRoot };

struct Row {
  Needs needs;
  plugin::Buffer request;
};

// A request for each method that touches the key "k/1" or its lease 1, and what etcd demands for it. Those
// for root are invalid where they would disturb the other rows.
Row row_of(Id method) {
  using wire::encode_to_buffer;
  const api::LeaderKey leader{.name = "k", .key = "k/1", .rev = 1, .lease = 1};
  switch (method) {
    case Id::kAuthStatus:
    case Id::kAuthenticate:
    case Id::kHealthCheck:
    case Id::kHealthList:
    case Id::kHealthWatch:
      return {Needs::kNothing, {}};
    case Id::kLeaseGrant:
      return {Needs::kIdentity, encode_to_buffer(api::LeaseGrantRequest{.TTL = 36'000})};
    case Id::kClusterMemberList:
    case Id::kMaintenanceAlarm:
    case Id::kMaintenanceStatus:
      return {Needs::kIdentity, {}};
    case Id::kKVRange:
    case Id::kKVRangeStream:
      return {Needs::kRead, encode_to_buffer(api::RangeRequest{.key = "k/1"})};
    case Id::kWatch: {
      const api::WatchCreateRequest create{.key = "k/1"};
      api::WatchRequest request;
      request.set_create_request(&create);
      return {Needs::kRead, encode_to_buffer(request)};
    }
    case Id::kLeaseTimeToLive:
      return {Needs::kRead, encode_to_buffer(api::LeaseTimeToLiveRequest{.ID = 1, .keys = true})};
    case Id::kLeaseLeases:
      return {Needs::kRead, {}};
    case Id::kElectionLeader:
    case Id::kElectionObserve:
      return {Needs::kRead, encode_to_buffer(api::LeaderRequest{.name = "k"})};
    case Id::kKVPut:
      return {Needs::kWrite, encode_to_buffer(api::PutRequest{.key = "k/1"})};
    case Id::kKVDeleteRange:
      return {Needs::kWrite, encode_to_buffer(api::DeleteRangeRequest{.key = "k/1"})};
    case Id::kKVTxn: {
      const api::PutRequest put{.key = "k/1"};
      api::RequestOp op;
      op.set_request_put(&put);
      return {Needs::kWrite, encode_to_buffer(api::TxnRequest{.success = {&op, 1}})};
    }
    case Id::kLeaseRevoke:
      return {Needs::kWrite, encode_to_buffer(api::LeaseRevokeRequest{.ID = 1})};
    case Id::kLeaseKeepAlive:
      return {Needs::kWrite, encode_to_buffer(api::LeaseKeepAliveRequest{.ID = 1})};
    case Id::kLockUnlock:
      return {Needs::kWrite, encode_to_buffer(api::UnlockRequest{.key = "k/1"})};
    case Id::kLock:
      return {Needs::kReadAndWrite, encode_to_buffer(api::LockRequest{.name = "k", .lease = 1})};
    case Id::kElectionCampaign:
      return {Needs::kReadAndWrite, encode_to_buffer(api::CampaignRequest{.name = "k", .lease = 1})};
    case Id::kElectionProclaim:
      return {Needs::kReadAndWrite, encode_to_buffer(api::ProclaimRequest{.leader = &leader})};
    case Id::kElectionResign:
      return {Needs::kReadAndWrite, encode_to_buffer(api::ResignRequest{.leader = &leader})};
    default:
      return {Needs::kRoot, {}};
  }
}

enum class Door { kLeader, kFollower, kLaggingFollower, kFullFollower, kFullSinceBeforeEnabling, kLearner };

struct Who {
  std::string name;  // of a user, unless it has no valid token
  std::set<Needs> has;
  std::string token;
  std::string refusal = kDenied;
};

// At a stale member every user still has the role root, or authentication is still disabled.
class Table : public AuthTest, public testing::WithParamInterface<Door> {
 protected:
  void SetUp() override {
    start_secured();
    if (GetParam() == Door::kLearner) add_member(true);
    leader = member = rig.leader();
    door = GetParam() == Door::kLeader ? leader : GetParam() == Door::kLearner ? 3 : a_follower();
    for (Who& who : users) who.token = user_with_role(who.name);
    grant("read", Type::kRead, "k/", "k0");
    grant("write", Type::kWrite, "k/", "k0");
    grant("both", Type::kReadWrite, "k/", "k0");
    restore_key();
    if (GetParam() == Door::kFullFollower) {
      for (const Who& who : users) set_root_role(who.name, true);
      freeze();
      for (const Who& who : users) set_root_role(who.name, false);
    } else if (GetParam() == Door::kFullSinceBeforeEnabling) {
      ASSERT_EQ(as(root, Id::kAuthDisable, api::AuthDisableRequest()), "");
      freeze();
      enable();
    }
  }
  // A defragmentation or a snapshot would free a segment of the log, and the member would go on.
  void freeze() {
    fill_disk(door);
    rig.member(door).files->fail({.path_part = "/wal/", .repeated = true, .code = plugin::Code::kNoSpace});
  }
  void enable() {
    ASSERT_EQ(as("", Id::kAuthEnable, api::AuthEnableRequest()), "");
    root = login("root");
    for (Who& who : users) who.token = login(who.name);
  }
  void restore_key() {
    member = leader;
    (void)as(root, Id::kLeaseGrant, api::LeaseGrantRequest{.TTL = 36'000, .ID = 1});
    ASSERT_EQ(put(root, "k/1", 1), "");
  }
  bool lags() const { return GetParam() == Door::kLaggingFollower || GetParam() == Door::kLearner; }
  bool is_full() const {
    return GetParam() == Door::kFullFollower || GetParam() == Door::kFullSinceBeforeEnabling;
  }

  // The last change before the call takes the caller's rights away, and the member has not heard of it.
  void make_stale_for(const Who& who) {
    if (who.token.empty()) {
      ASSERT_EQ(as(root, Id::kAuthDisable, api::AuthDisableRequest()), "");
      delay(door);
      enable();
    } else if (who.refusal == kDenied && who.name != "root") {
      set_root_role(who.name, true);
      delay(door);
      set_root_role(who.name, false);
    } else {
      return;
    }
    ASSERT_LT(replica(door).state().store().applied(), replica(leader).state().store().applied());
  }

  // Whatever a call can change.
  auto state() {
    server::Server& r = replica(leader);
    return std::tuple(r.state().store().revision(), r.state().store().compacted(), r.state().lessor.size(),
                      r.state().auth.generation(), r.state().membership.members().size(),
                      r.state().alarms.get(api::AlarmType::kNone).size(), r.env().metrics->renewed_leases);
  }

  // What the member refuses for every caller.
  bool is_unavailable(const api::Method& method, const std::string& error) const {
    if (GetParam() == Door::kLearner && method.on_learner != api::OnLearner::kYes)
      return error == api::info(api::Error::kNotSupportedForLearner).text;
    if (!is_full() || method.kind == api::MethodKind::kUnary || method.id == Id::kLeaseKeepAlive)
      return false;
    return has(error, "this member is behind its cluster");
  }

  void check(const api::Method& method, const Who& who) {
    SCOPED_TRACE(std::string(method.path).append(" as ").append(who.name));
    const Row row = row_of(method.id);
    const bool is_allowed = who.name == "root" || who.has.contains(row.needs);
    restore_key();
    if (lags() && !is_allowed) make_stale_for(who);
    const auto before = state();
    member = door;
    const std::string error = send(who.name == "root" ? root : who.token, method.id, row.request);
    const CallRef call = last;
    if (lags()) rig.time.run_for(kSecond / 2);
    if (is_unavailable(method, error)) {
      EXPECT_EQ(state(), before);
    } else if (is_allowed) {
      for (const char* refusal : {kDenied, kBadToken, "no response"}) EXPECT_NE(error, refusal);
      EXPECT_FALSE(has(error, "timed out") || has(error, "behind")) << error;
      EXPECT_TRUE(error != kAnonymous || method.id == Id::kAuthUserAdd) << "which has no name here";
    } else {
      EXPECT_EQ(state(), before);
      if (!lags() || !error.empty()) {
        EXPECT_EQ(error, who.refusal);
      } else if (method.id == Id::kWatch) {
        EXPECT_TRUE(call->ended || call->reply<api::WatchResponse>(arena, 1).canceled);
      } else {
        // These show the member's own state, which is as old as its permissions.
        const std::set<Id> serializable = {Id::kLeaseLeases, Id::kClusterMemberList, Id::kMaintenanceStatus};
        EXPECT_TRUE(serializable.contains(method.id));
      }
    }
    call->cancel();
  }

  size_t leader = 0, door = 0;
  std::vector<Who> users = {
      {"none", {Needs::kNothing, Needs::kIdentity}},
      {"read", {Needs::kNothing, Needs::kIdentity, Needs::kRead}},
      {"write", {Needs::kNothing, Needs::kIdentity, Needs::kWrite}},
      {"both", {Needs::kNothing, Needs::kIdentity, Needs::kRead, Needs::kWrite, Needs::kReadAndWrite}}};
};

TEST_P(Table, EveryMethodAgainstEveryCaller) {
  for (const api::Method& method : api::etcd_methods()) {
    check(method, {"anonymous", {Needs::kNothing}, "", kAnonymous});
    check(method, {"a wrong token", {Needs::kNothing}, "aaaaaaaaaaaaaaaaaaaaaaaa.1", kBadToken});
    for (const Who& who : users) check(method, who);
    if (method.id != Id::kAuthDisable) check(method, {"root"});
  }
  ASSERT_EQ(rig.leader(), leader);
  ASSERT_EQ(replica(door).replication().member_health->must_proxy(), is_full());
  member = GetParam() == Door::kLearner ? leader : door;
  EXPECT_EQ(as(root, Id::kAuthDisable, api::AuthDisableRequest()), "");
  member = door;
  EXPECT_EQ(as("", Id::kKVRange, api::RangeRequest{.key = "k/1", .serializable = true}), "");
}

std::string name_of(const testing::TestParamInfo<Door>& info) {
  constexpr const char* kNames[] = {
      "Leader", "Follower", "LaggingFollower", "FullFollower", "FullSinceBeforeEnabling", "Learner"};
  return kNames[info.index];
}

INSTANTIATE_TEST_SUITE_P(Auth, Table,
                         testing::Values(Door::kLeader, Door::kFollower, Door::kLaggingFollower,
                                         Door::kFullFollower, Door::kFullSinceBeforeEnabling, Door::kLearner),
                         name_of);

}  // namespace
}  // namespace quorate::test
