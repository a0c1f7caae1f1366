// Ordinary life of a cluster: it serves, grows, shrinks, is restarted member by member, and is made of
// whatever engines and transports its members prefer.
#include <gtest/gtest.h>
#include <signal.h>

#include <filesystem>
#include <fstream>

#include "support/cluster/cluster.h"
#include "support/cluster/load.h"
#include "support/process_server/api_client.h"

namespace quorate::test {
namespace {

const bool kSoak = !env_or("QUORATE_SOAK", "").empty();

TEST(Cluster, ThreeMembersServe) {
  Cluster cluster(quorate(), std::vector<ServerSetup>(3));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  ASSERT_TRUE(cluster.leader()) << cluster.log();
  Load load(cluster.endpoints());
  EXPECT_TRUE(load.progress(500)) << cluster.log();
  load.stop();
  EXPECT_TRUE(load.errors().empty()) << load.errors().begin()->first;
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
  for (size_t i = 0; i < cluster.size(); ++i) EXPECT_EQ(cluster[i].stop(), 0) << cluster[i].log();
}

// What one engine cannot read, another may have written; what one member says over TCP, another says over
// gRPC.
TEST(Cluster, MembersOfDifferentKinds) {
  const std::vector<std::string> both = {"transport-grpc", "transport-tcp"};
  Cluster cluster(quorate(), {{{}, "storage-rocksdb", both, "transport-tcp"},
                              {{}, "storage-leveldb", both, "transport-grpc"},
                              {{}, "storage-memory", both, "transport-tcp"}});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  Load load(cluster.endpoints());
  for (size_t i = 0; i < cluster.size(); ++i) {
    ASSERT_TRUE(load.progress(200)) << cluster.log();
    cluster[i].kill9();
    ASSERT_TRUE(load.progress(200)) << cluster.name(i) << " was killed\n" << cluster.log();
    ASSERT_TRUE(cluster.restart(i)) << cluster.log();
  }
  ASSERT_TRUE(cluster.move_leader(2).empty()) << cluster.log();
  ASSERT_TRUE(load.progress(200)) << cluster.log();
  load.stop();
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

TEST(Cluster, TheThreeDurableEnginesHaveEqualHashes) {
  Cluster cluster(quorate(), {{{}, "storage-rocksdb"}, {{}, "storage-leveldb"}, {{}, "storage-lmdb"}});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  Load load(cluster.endpoints());
  for (size_t i = 0; i < cluster.size(); ++i) {
    ASSERT_TRUE(load.progress(200)) << cluster.log();
    cluster[i].kill9();
    ASSERT_TRUE(load.progress(200)) << cluster.name(i) << " was killed\n" << cluster.log();
    ASSERT_TRUE(cluster.restart(i)) << cluster.log();
  }
  ASSERT_TRUE(cluster.move_leader(2).empty()) << cluster.log();
  ASSERT_TRUE(load.progress(200)) << cluster.log();
  load.stop();
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

// Each member in turn, the leader too. Clients see nothing that does not mean "try again".
TEST(Cluster, RollingRestart) {
  Cluster cluster(quorate(), std::vector<ServerSetup>(3));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  Load load(cluster.endpoints(), {.patience = Millis(10000)});
  for (int round = 0; round < (kSoak ? 10 : 1); ++round) {
    for (size_t i = 0; i < cluster.size(); ++i) {
      ASSERT_TRUE(load.progress(100)) << cluster.log();
      EXPECT_EQ(cluster[i].stop(), 0) << cluster[i].log();
      ASSERT_TRUE(load.progress(100)) << cluster.name(i) << " is stopped\n" << cluster.log();
      ASSERT_TRUE(cluster.restart(i)) << cluster.log();
    }
  }
  load.stop();
  EXPECT_EQ(load.unexpected_errors(), "");
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

TEST(Cluster, GrowsAndShrinksBack) {
  Cluster cluster(quorate(), std::vector<ServerSetup>(1));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  Load load(cluster.endpoints(), {.patience = Millis(10000), .pause = Millis(kSoak ? 10 : 30)});
  ASSERT_TRUE(load.progress()) << cluster.log();
  for (size_t size = 2; size <= (kSoak ? 7 : 5); ++size) {
    // Every other one as is advised: as a learner first.
    ASSERT_EQ(cluster.add({}, size % 2 == 0), "");
    if (size % 2 == 0) {
      ASSERT_EQ(cluster.promote(size - 1), "") << cluster.log();
    }
    load.set_endpoints(cluster.endpoints());
    ASSERT_TRUE(load.progress()) << "with " << size << " members\n" << cluster.log();
  }
  while (cluster.size() > 1) {
    // Now the leader, now another.
    const auto leader = cluster.leader();
    ASSERT_TRUE(leader) << cluster.log();
    const size_t leaving = cluster.size() % 2 == 0 ? *leader : (*leader + 1) % cluster.size();
    std::vector<std::string> staying = cluster.endpoints();
    staying.erase(staying.begin() + static_cast<ptrdiff_t>(leaving));
    load.set_endpoints(staying);
    ASSERT_EQ(cluster.remove(leaving), "");
    ASSERT_TRUE(load.progress()) << "with " << cluster.size() << " members\n" << cluster.log();
  }
  load.stop();
  EXPECT_EQ(load.unexpected_errors(), "");
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

// With a second voter announced, the first has no majority any more, and the second finds nobody who leads.
TEST(Cluster, TheSecondMemberMayTakeItsTime) {
  Cluster cluster(quorate(), std::vector<ServerSetup>(1));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  ASSERT_EQ(cluster.announce({}), "");
  ASSERT_TRUE(wait_until(Millis(20000), [&] {
    const auto status = cluster.status(0);
    return status && status->leader() == 0;
  }));
  ASSERT_TRUE(cluster.restart(1)) << cluster.log();
  Load load(cluster.endpoints());
  EXPECT_TRUE(load.progress()) << cluster.log();
}

// Its URL is wrong, or a gateway stands before it: it can reach the others, and that has to do.
TEST(Cluster, AMemberThatNobodyCanDialServesOn) {
  Cluster cluster(quorate(), std::vector<ServerSetup>(3));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  ASSERT_EQ(cluster.move_leader(0), "");
  etcdserverpb::MemberUpdateRequest update;
  update.set_id(cluster.id(1));
  update.add_peerurls("http://127.0.0.1:1");
  ASSERT_TRUE(UnaryCaller(cluster[0].connect()).call("MemberUpdate", update).status.ok());
  EXPECT_EQ(cluster[2].stop(), 0);
  Load load(cluster.endpoints(), {.patience = Millis(20000)});
  EXPECT_TRUE(load.progress(200)) << cluster.log();
  // It may lead, too: the others call it.
  EXPECT_EQ(cluster.move_leader(1), "");
  EXPECT_TRUE(load.progress(200)) << cluster.log();
  // And after everybody has forgotten everybody.
  cluster[0].kill9();
  ASSERT_TRUE(cluster.restart(0)) << cluster.log();
  EXPECT_TRUE(load.progress(200)) << cluster.log();
  ASSERT_TRUE(cluster.restart(2)) << cluster.log();
  load.stop();
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

// The third member leaves when the backup is made, and so remembers no more than that has. The parameter:
// whether the directory is removed before, or its files are written over.
class Backup : public testing::TestWithParam<bool> {};
INSTANTIATE_TEST_SUITE_P(Removed, Backup, testing::Bool());

TEST_P(Backup, AMemberThatIsRestoredElectsNobodyWhileWhoKnowsMoreIsAway) {
  namespace fs = std::filesystem;
  Cluster cluster(quorate(), std::vector<ServerSetup>(3));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  const std::string data = cluster[1].data_dir(), backup = data + ".backup";
  std::string born;
  std::ifstream(data + "/member/wal/stamp") >> born;
  if (born == "0") GTEST_SKIP() << "the file system of " << data << " knows no time of birth";
  ASSERT_EQ(cluster[1].stop(), 0);
  fs::copy(data, backup, fs::copy_options::recursive);
  ASSERT_EQ(cluster[2].stop(), 0);
  ASSERT_TRUE(cluster.restart(1)) << cluster.log();
  Load load({cluster[0].endpoint()});
  ASSERT_TRUE(load.progress(50)) << cluster.log();
  load.stop();
  for (size_t i : {0, 1}) cluster[i].kill9();

  if (GetParam()) fs::remove_all(data);
  fs::copy(backup, data, fs::copy_options::recursive | fs::copy_options::overwrite_existing);
  for (size_t i : {1, 2}) cluster[i].launch();
  const auto has_noticed = [&] {
    return cluster[1].log().find("the write-ahead log is a copy") != std::string::npos;
  };
  EXPECT_TRUE(wait_until(Millis(30000), has_noticed)) << cluster[1].log();
  EXPECT_FALSE(cluster[2].wait_ready(Millis(3000))) << cluster.log();
  ASSERT_TRUE(cluster.restart(0) && cluster[1].wait_ready() && cluster[2].wait_ready()) << cluster.log();
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

// After a majority is lost for good, one member can go on alone with all that it has.
TEST(Cluster, ForceNewClusterSavesWhatIsLeft) {
  Cluster cluster(quorate(), std::vector<ServerSetup>(3));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  Load load(cluster.endpoints());
  ASSERT_TRUE(load.progress(200)) << cluster.log();
  load.stop();
  ASSERT_TRUE(cluster.caught_up());
  for (size_t i = 0; i < cluster.size(); ++i) cluster[i].kill9();
  std::vector<std::string>& flags = cluster[1].setup().flags;
  flags.insert(flags.end(), {"--bump-revision=0", "--force-new-cluster"});
  ASSERT_TRUE(cluster.restart(1)) << cluster[1].log();
  const auto answer = UnaryCaller(cluster[1].connect()).call("MemberList", etcdserverpb::MemberListRequest());
  EXPECT_EQ(static_cast<etcdserverpb::MemberListResponse&>(*answer.message).members_size(), 1);
  std::vector<LoggedChange> log;
  ASSERT_EQ(read_log(cluster[1].connect(), load.history().back().revision, &log), "");
  EXPECT_EQ(check_history(load.history(), log), "");
  // The flag is for one start: the next one goes on without it.
  flags.pop_back();
  EXPECT_EQ(cluster[1].stop(), 0);
  EXPECT_TRUE(cluster.restart(1)) << cluster[1].log();
}

}  // namespace
}  // namespace quorate::test
