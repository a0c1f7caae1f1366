// Delays each wait of a call in turn, and expects the list of slow requests to name it as the longest step.
#include <algorithm>

#include "api/messages_inspect.h"
#include "support/auth/auth_rig.h"
#include "telemetry/metrics.h"

namespace quorate::test::steps {
namespace {

constexpr uint64_t kMs = 1'000'000;

class Steps : public AuthTest {
 protected:
  void SetUp() override {
    for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.warning_unary_ns = 100 * kMs;
    start_secured();
    alice = user_with_role("alice");
    grant("alice", Type::kReadWrite, kNoEnd, kNoEnd);
    member = leader = rig.leader();
    follower = a_follower();
    rig.time.run_for(kSecond);
  }

  api::LoadResponse slow_requests() {
    const size_t called = std::exchange(member, leader);
    EXPECT_EQ(as(root, Id::kInspectLoad, api::LoadRequest{.slow = true}), "");
    member = called;
    return last->reply<api::LoadResponse>(arena);
  }
  // Ends all delays, and returns the one slow request for that key at the member that is called.
  api::SlowRequest slow_request(std::string_view key) {
    heal();
    std::vector<api::SlowRequest> found;
    for (const api::SlowRequest& request : slow_requests().slow_requests) {
      if (request.key == key && request.member_name == rig.member(member).name) found.push_back(request);
    }
    EXPECT_EQ(found.size(), 1u) << rig.logs();
    return found.empty() ? api::SlowRequest() : found[0];
  }
  static std::string_view longest_step(const api::SlowRequest& request) {
    uint64_t sum = 0;
    for (const api::RequestStep& step : request.steps) sum += step.time_ns;
    EXPECT_EQ(sum, request.time_ns);
    const auto longest = std::ranges::max_element(request.steps, {}, &api::RequestStep::time_ns);
    return longest == request.steps.end() ? "" : longest->name;
  }
  std::string_view longest_step(std::string_view key) { return longest_step(slow_request(key)); }

  void slow_disk(size_t i) {
    rig.member(i).disk.faulty = ClusterRig::Disk::Part::kLog;
    rig.member(i).disk.slow_sync_ns = 200 * kMs;
  }
  void slow_link(size_t from, size_t to, uint64_t delay_ns = 200 * kMs) {
    rig.net.direction(rig.member(from).name, rig.member(to).name).more_delay_ns = delay_ns;
  }
  void slow_links_to_leader() {
    for (size_t i = 0; i < rig.size(); ++i) slow_link(i, leader);
  }
  void heal() {
    for (size_t i = 0; i < rig.size(); ++i) {
      rig.member(i).disk.slow_sync_ns = 0;
      for (size_t j = 0; j < rig.size(); ++j) slow_link(i, j, 0);
    }
    rig.net.unblock_all();
    rig.time.run_for(kSecond);
  }
  // Writes more than the cache holds.
  void fill() {
    const std::string value(30'000, 'v');
    for (int n = 0; n < 100; ++n)
      ASSERT_EQ(as(root, Id::kKVPut, api::PutRequest{.key = "/big/" + std::to_string(n), .value = value}),
                "");
    rig.time.run_for(11 * kSecond);
  }
  CallRef begin_put(std::string_view key) {
    CallRef call = open(alice, Id::kKVPut);
    call->send(api::PutRequest{.key = key});
    call->half_close();
    return call;
  }
  CallRef list_over_a_narrow_link() {
    VirtualClient& client = rig.add_client("far", ClusterRig::peer_limits(), plugin::ListenerRole::kClient);
    rig.net.direction(rig.member(member).name, "far").read_bytes_per_second = 500'000;
    CallRef call = client.open(rig.member(member).client_url, api::method(Id::kKVRange).path);
    call->token = alice;
    call->send(api::RangeRequest{.key = "/big/", .range_end = "/big0"});
    call->half_close();
    return call;
  }
  double step_seconds(const std::string& label) {
    telemetry::MetricsWriter page;
    rig.member(member).node->monitor().write_metrics(&page);
    const std::string name = "quorate_call_step_seconds_total{step=\"" + label + "\"} ";
    return std::stod(page.text().substr(page.text().find(name)).substr(name.size()));
  }

  size_t leader = 0, follower = 0;
  std::string alice;
};

TEST_F(Steps, ASlowDiskIsLogSync) {
  slow_disk(leader);
  ASSERT_EQ(put(alice, "k"), "");
  const api::SlowRequest request = slow_request("k");
  EXPECT_EQ(longest_step(request), "log sync");
  EXPECT_EQ(std::tuple(request.method, request.caller, request.is_address, request.error, request.member_ID),
            std::tuple("/etcdserverpb.KV/Put", "alice", false, "", rig.member(leader).node->member_id()));
  EXPECT_LT(request.loop_busy_ns, request.time_ns / 10);
  EXPECT_NEAR(request.age_ns, kSecond, 10 * kMs);
  EXPECT_NEAR(step_seconds("log_sync"), 0.2, 0.02);
  EXPECT_LT(step_seconds("replication"), 0.02);
  EXPECT_TRUE(has(rig.logs(), R"("log sync: 200.)")) << rig.logs();
}

TEST_F(Steps, AFollowersSlowDiskIsLogSyncThere) {
  slow_disk(member = follower);
  ASSERT_EQ(put(alice, "k"), "");
  EXPECT_EQ(longest_step("k"), "log sync");
}

TEST_F(Steps, TheWaitForANewTokensEntryIsNotAuth) {
  slow_disk(follower);
  const std::string fresh = login("alice");
  member = follower;
  ASSERT_EQ(get(fresh, "k"), "");
  EXPECT_EQ(longest_step("k"), "apply wait");
}

TEST_F(Steps, TheOtherMembersDisksAreReplication) {
  for (const size_t other : {follower, 3 - leader - follower}) slow_disk(other);
  ASSERT_EQ(put(alice, "k"), "");
  EXPECT_EQ(longest_step("k"), "replication");
}

TEST_F(Steps, SlowLinksAreReplicationAndReadIndex) {
  slow_links_to_leader();
  ASSERT_EQ(put(alice, "written"), "");
  ASSERT_EQ(get(alice, "read"), "");
  EXPECT_EQ(longest_step("written"), "replication");
  EXPECT_EQ(longest_step("read"), "read index");
}

TEST_F(Steps, AFollowersSlowLinkIsPropose) {
  slow_link(member = follower, leader);
  ASSERT_EQ(put(alice, "k"), "");
  EXPECT_EQ(longest_step("k"), "propose");
}

TEST_F(Steps, AReadBehindEarlierWritesIsApplyWait) {
  slow_disk(follower);
  ASSERT_EQ(put(alice, "written"), "");
  member = follower;
  ASSERT_EQ(get(alice, "read"), "");
  EXPECT_EQ(longest_step("read"), "apply wait");
}

TEST_F(Steps, AWriteThatItsClientGivesUpIsRaft) {
  slow_disk(leader);
  const CallRef call = begin_put("k");
  rig.time.run_for(150 * kMs);
  call->cancel();
  const api::SlowRequest request = slow_request("k");
  EXPECT_EQ(longest_step(request), "raft");
  EXPECT_EQ(request.error, "Canceled");
}

TEST_F(Steps, AWaitForAQuotaIsAdmission) {
  rig.member(member).node->set_limits({.quotas = {{.prefix = "/q/", .keys = 1}}});
  rig.time.run_for(kSecond);
  slow_disk(leader);
  const CallRef first = begin_put("/q/first");
  const std::string error = put(alice, "/q/second");
  const api::SlowRequest request = slow_request("/q/second");
  EXPECT_EQ(longest_step(request), "admission");
  EXPECT_TRUE(has(error, "quota")) << error;
  EXPECT_EQ(request.error, error);
}

TEST_F(Steps, ASlowVerifierIsAuth) {
  FakeAuth& auth = *rig.member(member).auth;
  auth.tokens["signed"] = {.name = "eve", .external = true, .groups = {"root"}};
  auth.delay_ns = 200 * kMs;
  ASSERT_EQ(get("signed", "k"), "");
  EXPECT_EQ(longest_step("k"), "auth");
  login("alice");
  EXPECT_EQ(longest_step(""), "auth");
}

TEST_F(Steps, ALimitIsListedButIsNotLoggedAndDisplacesNoOtherRequest) {
  slow_disk(leader);
  ASSERT_EQ(put(root, "slow"), "");
  heal();
  rig.member(member).node->set_limits({.limits = {{.name = "alice", .reads = 4}}});
  for (size_t n = 0; n < server::CallTiming::kMaxSlow + 10; ++n) ASSERT_EQ(get(alice, "earlier"), "");
  ASSERT_EQ(get(alice, "limited"), "");
  EXPECT_EQ(longest_step("limited"), "limit");
  EXPECT_EQ(longest_step("slow"), "log sync");
  EXPECT_EQ(slow_requests().slow_requests.size(), server::CallTiming::kMaxLimited + 1);
  EXPECT_FALSE(has(rig.logs(), "limited"));
}

TEST_F(Steps, AMemberThatCannotFollowTheLogShowsProxyAndItsLeaderTheCause) {
  fill_disk(follower);
  slow_disk(leader);
  member = follower;
  ASSERT_EQ(put(alice, "k"), "");
  EXPECT_EQ(longest_step("k"), "proxy");
  member = leader;
  const api::SlowRequest request = slow_request("k");
  EXPECT_EQ(longest_step(request), "log sync");
  EXPECT_EQ(request.caller, "alice");
}

TEST_F(Steps, ALongScanIsStore) {
  fill();
  rig.member(member).machine->read_ns = 30 * kMs;
  ASSERT_EQ(get(alice, "/big/", "/big0"), "");
  EXPECT_EQ(longest_step("/big/"), "store");
}

TEST_F(Steps, AClientThatReadsSlowlyIsSend) {
  fill();
  const CallRef call = list_over_a_narrow_link();
  ASSERT_TRUE(wait([&] { return call->ended; }, 20 * kSecond));
  EXPECT_TRUE(call->ok()) << call->text;
  EXPECT_EQ(longest_step("/big/"), "send");
}

TEST_F(Steps, ALongResponseIsCountedOnceAndAsItLeaves) {
  fill();
  const auto bytes = [this] {
    EXPECT_EQ(as(root, Id::kInspectLoad, api::LoadRequest{.totals = true}), "");
    for (const api::LoadEntry& entry : last->reply<api::LoadResponse>(arena).callers) {
      if (entry.caller == "alice") return entry.bytes;
    }
    return uint64_t{0};
  };
  const CallRef call = list_over_a_narrow_link();
  rig.time.run_for(2 * kSecond);
  ASSERT_FALSE(call->ended);
  EXPECT_NEAR(bytes(), 1'300'000, 700'000);
  ASSERT_TRUE(wait([&] { return call->ended; }, 20 * kSecond));
  EXPECT_NEAR(bytes(), call->messages.at(0).size(), 100);
}

TEST_F(Steps, ABusyLoopIsReportedBesideTheSteps) {
  Machine& machine = *rig.member(member).machine;
  const uint64_t usual_ns = std::exchange(machine.turn_ns, 60 * kMs);
  ASSERT_EQ(put(alice, "k"), "");
  machine.turn_ns = usual_ns;
  const api::SlowRequest request = slow_request("k");
  EXPECT_GT(request.loop_busy_ns, request.time_ns / 10 * 9);
  EXPECT_LE(request.loop_busy_ns, request.time_ns);
}

TEST_F(Steps, AMemberKeepsItsLatestRequestsWithShortKeysAndNoLocks) {
  lease_with_key(7, "held");
  slow_disk(leader);
  const std::string padding(1000, 'k');
  for (int n = 100; n < 205; ++n) ASSERT_EQ(put(alice, std::to_string(n) + padding), "");
  ASSERT_EQ(as(root, Id::kLock, api::LockRequest{.name = "lock", .lease = 7}), "");
  heal();
  const api::LoadResponse response = slow_requests();
  ASSERT_EQ(response.slow_requests.size(), server::CallTiming::kMaxSlow);
  for (const api::SlowRequest& request : response.slow_requests) {
    EXPECT_TRUE(request.method.starts_with("/etcdserverpb.KV/")) << request.method;
    EXPECT_GE(request.key, "105");
    EXPECT_LE(request.key.size(), 256u);
  }
}

TEST_F(Steps, TheListNeedsThePermissionOfTopAndNamesMissingMembers) {
  EXPECT_EQ(as(alice, Id::kInspectLoad, api::LoadRequest{.slow = true}), kDenied);
  rig.member(follower).machine->pause();
  for (int n = 0; n < 2; ++n) {
    const api::LoadResponse response = slow_requests();
    EXPECT_TRUE(response.slow);
    EXPECT_TRUE(response.slow_requests.empty()) << "the list does not list itself";
    ASSERT_EQ(response.missing.size(), 1u);
    EXPECT_EQ(response.missing[0].name, rig.member(follower).name);
  }
}

}  // namespace
}  // namespace quorate::test::steps
