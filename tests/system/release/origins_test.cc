// Members that one version has founded, imported, restored, forced or sealed work with the other.
// scripts/soak.d/30-upgrade names the release in QUORATE_OLD_BUILD.
#include <gtest/gtest.h>

#include <cstring>
#include <filesystem>

#include "support/cluster/cluster.h"
#include "system/release/client.h"

namespace quorate::test {
namespace {

class OriginUpgrade : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NE(env_or("QUORATE_OLD_BUILD", ""), "") << "run scripts/soak.d/30-upgrade";
    if (strverscmp(split_lines(run({{old_.binary, "--version"}}).out).at(0).c_str(), "quorate 0.10.0") < 0)
      GTEST_SKIP() << "only from 0.10.0 on";
  }
  static int64_t put(const Server& server) {
    etcdserverpb::PutRequest request;
    request.set_key("k");
    return call(server, "Put", request).header().revision();
  }
  static std::string ctl(const Server& server, std::vector<std::string> words) {
    words.insert(words.begin(), {QUORATE_BINARY_DIR "/bin/quoratectl", "--endpoints=" + server.endpoint()});
    const Ended ended = run({words}, Millis(120'000));
    return ended.out + ended.err;
  }
  void save(const Server& server) const {
    EXPECT_PRED_FORMAT2(testing::IsSubstring, "Snapshot saved", ctl(server, {"snapshot", "save", file_}));
  }
  // Runs the member with each program in turn. Each must continue the revisions of the one before.
  void alternate(Server& server, const std::vector<ServerKind>& kinds) {
    int64_t revision = 0;
    for (const ServerKind& kind : kinds) {
      kind_ = kind;
      ASSERT_TRUE(server.start()) << server.log();
      const int64_t before = std::exchange(revision, put(server));
      EXPECT_TRUE(before == 0 || revision == before + 1) << revision;
      server.stop();
    }
  }

  const ServerKind old_{"quorate", env_or("QUORATE_OLD_BUILD", "") + "/bin/quorate", true};
  ServerKind kind_ = quorate();  // members read it at each start
  const TempDir folder_;
  const std::string file_ = folder_ / "backup.db";
};

TEST_F(OriginUpgrade, AFounderMayRunTheRelease) {
  Cluster cluster(kind_, std::vector<ServerSetup>(3));
  for (const size_t i : {0, 1}) cluster[i].launch();
  ASSERT_TRUE(wait_until(Millis(60'000),
                         [&] { return cluster[0].log().find("missing-founders") != std::string::npos; }));
  kind_ = old_;
  cluster[2].launch();
  for (size_t i = 0; i < 3; ++i) {
    ASSERT_TRUE(cluster[i].wait_ready()) << cluster.log();
    EXPECT_EQ(put(cluster[i]), static_cast<int64_t>(i) + 2);
  }
}

TEST_F(OriginUpgrade, AnImportedMemberGoesForwardsAndBack) {
  for (const ServerKind& importer : {old_, quorate()}) {
    const TempDir log;
    Server server(kind_, {.flags = {"--wal-dir=" + log / "wal"}});
    ASSERT_NO_FATAL_FAILURE(alternate(server, {etcd_34(), importer, quorate(), old_, quorate()}));
    EXPECT_FALSE(std::filesystem::exists(server.data_dir() + "/member/snap/db"));
    kind_ = etcd_34();
    EXPECT_FALSE(server.start());
    ASSERT_NO_FATAL_FAILURE(alternate(server, {old_, quorate()}));
  }
}

TEST_F(OriginUpgrade, ALeftoverRestoreFlagStopsNeitherVersion) {
  Server source(old_);
  ASSERT_TRUE(source.start()) << source.log();
  save(source);
  for (const ServerKind& restorer : {old_, quorate()}) {
    Server server(kind_, {.flags = {"--restore-from=" + file_}});
    ASSERT_NO_FATAL_FAILURE(alternate(server, {restorer, quorate(), old_, quorate()}));
  }
}

TEST_F(OriginUpgrade, TheReleaseKeepsTheBumpOfAForcedMember) {
  for (const char* engine : {"storage-rocksdb", "storage-lmdb"}) {
    kind_ = quorate();
    Cluster cluster(kind_, std::vector<ServerSetup>(3, {.engine = engine}));
    ASSERT_TRUE(cluster.start()) << cluster.log();
    for (size_t i = 0; i < 3; ++i) cluster[i].kill9();
    cluster[0].setup().flags.emplace_back("--force-new-cluster");
    ASSERT_TRUE(cluster.restart(0)) << cluster.log();
    cluster[0].kill9();
    cluster[0].setup().flags.pop_back();
    kind_ = old_;
    ASSERT_TRUE(cluster.restart(0)) << cluster.log();
    EXPECT_EQ(put(cluster[0]), 1'000'000'002) << engine;
  }
}

TEST_F(OriginUpgrade, TheReleaseJoinsAForcedMember) {
  Cluster cluster(kind_, std::vector<ServerSetup>(3));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  for (size_t i = 0; i < 3; ++i) cluster[i].kill9();
  cluster[0].setup().flags.emplace_back("--force-new-cluster");
  ASSERT_TRUE(cluster.restart(0)) << cluster.log();
  Server joiner(old_);
  call_text(cluster[0], "MemberAdd", "peerURLs: '" + joiner.peer_url() + "'");
  joiner.setup().flags = {
      "--name=joiner", "--initial-cluster-state=existing",
      "--initial-cluster=first=" + cluster[0].peer_url() + ",joiner=" + joiner.peer_url()};
  ASSERT_TRUE(joiner.start()) << joiner.log();
  EXPECT_EQ(put(joiner), 1'000'000'002);
  EXPECT_EQ(call_text(joiner, "HashKV", ""), call_text(cluster[0], "HashKV", ""));
}

TEST_F(OriginUpgrade, ASecondStandbyOfTheReleaseDoesNotTakeASealedSourceForLost) {
  Server source(quorate());
  ASSERT_TRUE(source.start()) << source.log();
  save(source);
  const ServerSetup setup{.flags = {"--restore-from=" + file_, "--standby-of=" + source.client_url()}};
  Server first(quorate(), setup), second(old_, setup);
  for (Server* standby : {&first, &second}) {
    ASSERT_TRUE(standby->start()) << standby->log();
    ASSERT_TRUE(wait_until(Millis(60'000), [&] {
      return ctl(*standby, {"standby", "status"}).find("equal at revision") != std::string::npos;
    }));
  }
  ASSERT_EQ(second.stop(), 0);
  ASSERT_PRED_FORMAT2(testing::IsSubstring, "took over",
                      ctl(first, {"standby", "promote", "--ignore-clients"}));
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "is sealed", try_as("", source, "Range", "key: 'k'"));
  ASSERT_TRUE(second.start()) << second.log();
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "the source answers",
                      ctl(second, {"standby", "promote", "--force", "--ignore-fence", "--bump-revision=0"}));
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "another standby was promoted", ctl(second, {"get", "k"}));
}

}  // namespace
}  // namespace quorate::test
