// A node is destroyed while calls wait in every way that they can. AddressSanitizer finds a callback that
// outlives what it uses, and a call that is never freed.
#include "support/auth/auth_rig.h"

namespace quorate::test::destruction {
namespace {

constexpr uint64_t kMillisecond = kSecond / 1000;

enum class End { kKilled, kClosed };

class Destruction : public AuthTest, public testing::WithParamInterface<End> {
 protected:
  Destruction() {
    for (size_t i = 0; i < rig.size(); ++i) configure(rig.member(i));
  }
  static void configure(ClusterRig::Member& m) {
    m.options.max_request_bytes = 256 << 10;
    m.options.cache_bytes = m.options.min_cache_bytes = 64 << 10;
    m.options.snapshot_entries = 10;
    m.options.apply_slice_keys = 10;
    m.client_limits.send_mark = 64 << 10;
    m.buffers.unread_budget = 1;
    m.limits.quotas = {{.prefix = "quota/", .keys = 1}};
  }
  void SetUp() override {
    start_secured();
    for (int i = 0; i < 8; ++i) put_large("large/" + std::to_string(i));
    lease_with_key(1, "first");
    lease_with_key(2, "second");
    ASSERT_EQ(as(root, Id::kLock, api::LockRequest{.name = "lock", .lease = 1}), "");
  }
  void put_large(const std::string& key) {
    ASSERT_EQ(as(root, Id::kKVPut, api::PutRequest{.key = key, .value = std::string(100'000, 'v')}), "");
  }
  server::ServiceContext& context() {
    return static_cast<server::Server&>(*rig.member(member).node).context();
  }
  uint64_t waiting_for(flow::WaitReason reason) {
    return context().limits().waits.of(reason, context().now_ns()).waiting;
  }

  template <typename Request>
  CallRef begin(VirtualClient& client, Id method, const Request& request) {
    CallRef call = client.open(rig.member(member).client_url, api::method(method).path);
    call->token = root;
    call->send(request);
    if (api::method(method).kind != api::MethodKind::kBidi) call->half_close();
    return calls.emplace_back(call);
  }
  template <typename Request>
  void begin(int count, Id method, const Request& request) {
    for (int i = 0; i < count; ++i) begin(rig.client(), method, request);
  }

  // These calls get as far as they can on a healthy member.
  void wait_for_clients() {
    VirtualClient& client = rig.add_client("slow", ClusterRig::peer_limits(), plugin::ListenerRole::kClient);
    const api::WatchCreateRequest replay{.key = "large/", .range_end = "large0", .start_revision = 1};
    api::WatchRequest watch;
    watch.set_create_request(&replay);
    for (int i = 0; i < 8; ++i) {
      begin(client, Id::kWatch, watch)->stops_reading = true;
      begin(client, Id::kKVRangeStream, list)->stops_reading = true;
    }
    begin(1, Id::kLock, api::LockRequest{.name = "lock", .lease = 2});
    begin(1, Id::kElectionObserve, api::LeaderRequest{.name = "election"});
    rig.time.run_for(200 * kMillisecond);
    ASSERT_NE(waiting_for(flow::WaitReason::kUnread), 0u);
  }

  void wait_for_threads() {
    for (const Lane lane : {Lane::kRead, Lane::kBulk, Lane::kScan}) rig.member(member).machine->hold(lane);
    rig.member(member).auth->delay_ns = 100 * kSecond;
    begin(70, Id::kKVRange, list);
    api::RangeRequest sorted = list;
    sorted.sort_target = api::RangeRequest::SortTarget::kValue;
    begin(2, Id::kKVRange, sorted);
    begin(10, Id::kKVTxn, large_txn(false));
    begin(2, Id::kMaintenanceHashKV, api::HashKVRequest());
    begin(6, Id::kAuthenticate, api::AuthenticateRequest{.name = "root", .password = "wrong"});
    begin(6, Id::kAuthUserAdd, api::AuthUserAddRequest{.name = "new", .password = "password"});
    rig.time.run_for(200 * kMillisecond);
    ASSERT_NE(context().limits().password_hashes->waiters(), 0u);
  }

  void wait_for_the_cluster() {
    for (size_t i = 0; i < rig.size(); ++i) {
      if (i != member) rig.net.block(rig.member(member).name, rig.member(i).name);
    }
    begin(1, Id::kKVRange, api::RangeRequest{.key = "first"});
    begin(1, Id::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = 1});
    begin(1, Id::kLeaseTimeToLive, api::LeaseTimeToLiveRequest{.ID = 1});
    begin(1, Id::kKVCompact, api::CompactionRequest{.revision = 2, .physical = true});
    begin(2, Id::kKVPut, api::PutRequest{.key = "large/0", .ignore_value = true});
    begin(2, Id::kKVPut, api::PutRequest{.key = "quota/key"});
    begin(3, Id::kKVTxn, large_txn(true));
    rig.time.run_for(200 * kMillisecond);
    ASSERT_NE(context().limits().rewrites->waiters(), 0u);
    ASSERT_NE(waiting_for(flow::WaitReason::kQuota), 0u);
  }

  void destroy_with_waiting_calls() {
    ASSERT_NO_FATAL_FAILURE(wait_for_clients());
    ASSERT_NO_FATAL_FAILURE(wait_for_threads());
    ASSERT_NO_FATAL_FAILURE(wait_for_the_cluster());
    destroy();
  }
  void destroy() {
    if (GetParam() == End::kKilled) return rig.kill(member);
    EXPECT_TRUE(rig.close(member));
  }

  api::TxnRequest large_txn(bool writes) {
    api::TxnRequest txn;
    api::RequestOp op;
    op.set_request_range(&list);
    for (int i = 0; i < 20; ++i) txn.success.push_back(arena, op);
    op.set_request_put(arena.make<api::PutRequest>({.key = "key"}));
    if (writes) txn.success.push_back(arena, op);
    return txn;
  }

  const api::RangeRequest list{.key = "large/", .range_end = "large0", .serializable = true};
  std::vector<CallRef> calls;
};

TEST_P(Destruction, OfALeader) {
  member = rig.leader();
  destroy_with_waiting_calls();
}

TEST_P(Destruction, OfAFollower) {
  member = a_follower();
  destroy_with_waiting_calls();
}

TEST_P(Destruction, OfAMemberThatProxies) {
  const size_t full = a_follower();
  ASSERT_NO_FATAL_FAILURE(fill_disk(full));
  rig.member(rig.leader()).machine->hold(Lane::kRead);
  member = full;
  api::RangeRequest linearizable = list;
  linearizable.serializable = false;
  begin(2, Id::kKVRange, linearizable);
  begin(2, Id::kKVRangeStream, linearizable);
  rig.time.run_for(200 * kMillisecond);
  ASSERT_FALSE(context().calls().empty());
  rig.kill(member);  // a close would fail on the full disk
}

TEST_P(Destruction, DuringAJoin) {
  ASSERT_NO_FATAL_FAILURE(start_member(false, 0));
  member = 3;
  for (size_t i = 0; i < 3; ++i) rig.net.block(rig.member(i).name, rig.member(member).name);
  begin(1, Id::kKVRange, list);
  rig.time.run_for(kSecond);
  ASSERT_FALSE(rig.member(member).joined());
  destroy();
}

TEST_P(Destruction, DuringASnapshot) {
  ASSERT_NO_FATAL_FAILURE(start_member(false, 100'000));
  member = 3;
  ASSERT_TRUE(wait([&] { return rig.member(member).joined() && replica(member).snapshots().fetching(); }));
  begin(1, Id::kKVRange, list);
  rig.time.run_for(kSecond);
  ASSERT_EQ(context().metrics().installed_snapshots, 0u);
  destroy();
}

TEST_P(Destruction, AfterASnapshot) {
  ASSERT_NO_FATAL_FAILURE(add_member(false));
  member = 3;
  ASSERT_EQ(context().metrics().installed_snapshots, 1u);
  rig.member(member).node->set_limits(rig.member(0).limits);
  root = login("root");
  begin(1, Id::kLock, api::LockRequest{.name = "lock", .lease = 2});
  ASSERT_NO_FATAL_FAILURE(wait_for_threads());
  ASSERT_NO_FATAL_FAILURE(wait_for_the_cluster());
  destroy();
}

INSTANTIATE_TEST_SUITE_P(Ends, Destruction, testing::Values(End::kKilled, End::kClosed));

}  // namespace
}  // namespace quorate::test::destruction
