// Clusters that are founded with a root password.
#include "support/auth/auth_rig.h"
#include "telemetry/metrics.h"
#include "telemetry/monitor.h"

namespace quorate::test {
namespace {

class RootSetup : public AuthTest {
 protected:
  static constexpr char kWaits[] = "has not enabled authentication yet";
  static constexpr char kOpen[] = "authentication is off although ETCD_ROOT_PASSWORD is set";

  void give_password(size_t i) {
    FakeAuth hasher(&rig.client_machine());
    std::string& hash = rig.member(i).options.root_password_hash;
    hasher.hash_password(password_of("root"), [&](const plugin::Status&, std::string made) { hash = made; });
    ASSERT_TRUE(wait([&] { return !hash.empty(); }));
  }
  void give_password_to_all() {
    for (size_t i = 0; i < 3; ++i) give_password(i);
  }
  void restart(size_t i) {
    rig.kill(i);
    ASSERT_TRUE(rig.start(i).ok());
    ASSERT_TRUE(rig.run_until_ready(30 * kSecond)) << rig.logs();
  }
  bool reports_unused_password(size_t i) {
    telemetry::MetricsWriter page;
    rig.member(i).node->monitor().write_metrics(&page);
    return has(std::string(page.text()), "\nquorate_root_password_unused 1");
  }
  void expect_closed() {
    for (member = 0; member < 3; ++member) {
      EXPECT_EQ(get("", "key"), kAnonymous);
      EXPECT_EQ(put(login("root"), "key"), "");
      EXPECT_FALSE(reports_unused_password(member));
    }
    EXPECT_FALSE(has(rig.logs(), kOpen));
  }
};

TEST_F(RootSetup, NoMemberServesBeforeAuthenticationIsEnabled) {
  give_password_to_all();
  ASSERT_TRUE(rig.start(0).ok());
  rig.time.run_for(20 * kSecond);
  EXPECT_PRED2(has, as("", Id::kKVRange, api::RangeRequest{.key = "key", .serializable = true}), kWaits);
  EXPECT_PRED2(has, as("", Id::kAuthUserAdd, api::AuthUserAddRequest{.name = "root"}), kWaits);
  EXPECT_PRED2(has, watch("", "key"), kWaits);

  for (const size_t i : {1, 2}) ASSERT_TRUE(rig.start(i).ok());
  while (!rig.member(0).ready) ASSERT_NE(put("", "key"), "");
  ASSERT_TRUE(rig.run_until_ready());
  expect_closed();
}

// Also without the password at the next start, and with different members ahead.
TEST_F(RootSetup, SurvivesAPowerCutAfterEachStep) {
  give_password_to_all();
  for (uint64_t revision = 1; revision <= 4; ++revision) {
    rig.start_all();
    ASSERT_TRUE(
        wait([&] { return replica(revision % 3).state().auth.revision() >= revision; }, 30 * kSecond));
    for (size_t i = 0; i < 3; ++i) {
      ASSERT_FALSE(rig.member(i).ready);
      rig.power_cut(i, PowerCut::keep_none());
      rig.member(i).options.root_password_hash.clear();
    }
  }
  start();
  expect_closed();
}

TEST_F(RootSetup, OneFounderWithThePasswordIsEnough) {
  give_password(2);
  start();
  rig.time.run_for(kSecond);
  expect_closed();
}

TEST_F(RootSetup, AnExistingClusterStaysOpenAndLogsIt) {
  start();
  EXPECT_FALSE(reports_unused_password(1));
  give_password(1);
  restart(1);
  member = 1;
  EXPECT_EQ(put("", "key"), "");
  EXPECT_TRUE(reports_unused_password(1));
  EXPECT_PRED2(has, rig.logs(), kOpen);
  EXPECT_EQ(replica(1).state().auth.revision(), 1u);
}

TEST_F(RootSetup, ALateFounderDoesNotChangeAClusterWithData) {
  for (const size_t i : {0, 1}) rig.member(i).options.found_with_majority = true;
  for (const size_t i : {0, 1}) ASSERT_TRUE(rig.start(i).ok());
  ASSERT_TRUE(rig.run_until_ready());
  ASSERT_EQ(put("", "key"), "");
  give_password(2);
  ASSERT_TRUE(rig.start(2).ok());
  ASSERT_TRUE(rig.run_until_ready());
  member = 2;
  EXPECT_EQ(get("", "key"), "");
  EXPECT_EQ(replica(2).state().auth.revision(), 1u);
  EXPECT_TRUE(reports_unused_password(2));
}

TEST_F(RootSetup, ALateFounderDoesNotUndoAuthDisable) {
  give_password_to_all();
  for (const size_t i : {0, 1}) rig.member(i).options.found_with_majority = true;
  for (const size_t i : {0, 1}) ASSERT_TRUE(rig.start(i).ok());
  ASSERT_TRUE(rig.run_until_ready());
  ASSERT_EQ(as(login("root"), Id::kAuthDisable, api::AuthDisableRequest()), "");
  ASSERT_TRUE(rig.start(2).ok());
  ASSERT_TRUE(rig.run_until_ready());
  member = 2;
  EXPECT_EQ(get("", "key"), "");
  EXPECT_TRUE(reports_unused_password(2));
}

TEST_F(RootSetup, AlsoHoldsForFoundersThatFirstStartedAsExisting) {
  give_password_to_all();
  for (const size_t i : {1, 2}) rig.member(i).options.join_existing = true;
  rig.start_all();
  ASSERT_TRUE(wait([&] { return rig.member(1).joined() && rig.member(2).joined(); }, 30 * kSecond));
  rig.kill(0);
  for (const size_t i : {1, 2}) {
    rig.kill(i);
    rig.member(i).options.join_existing = false;
    rig.member(i).options.found_with_majority = true;
    ASSERT_TRUE(rig.start(i).ok());
  }
  ASSERT_TRUE(rig.run_until_ready(30 * kSecond)) << rig.logs();
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  expect_closed();
}

TEST_F(RootSetup, AJoiningMemberChangesNothing) {
  start();
  rig.time.run_for(6 * kSecond);
  ClusterRig::Member& fresh = rig.add_machine();
  std::string_view url = fresh.peer_url;
  ASSERT_EQ(as("", Id::kClusterMemberAdd, api::MemberAddRequest{.peerURLs = {&url, 1}}), "");
  fresh.options.join_existing = true;
  fresh.options.initial_cluster = rig.member(0).options.initial_cluster;
  fresh.options.initial_cluster.push_back({fresh.name, {fresh.peer_url}});
  give_password(3);
  ASSERT_TRUE(rig.start(3).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(replica(3).state().auth.revision(), 1u);
  EXPECT_TRUE(reports_unused_password(3));
}

}  // namespace
}  // namespace quorate::test
