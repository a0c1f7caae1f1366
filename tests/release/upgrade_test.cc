// The released binary and its plugin files beside the current ones. scripts/soak.d/30-upgrade builds the
// release and names its build tree in QUORATE_OLD_BUILD.
#include <gtest/gtest.h>

#include <filesystem>

#include "cluster_e2e/cluster.h"
#include "cluster_e2e/load.h"

namespace quorate::test {
namespace {

const std::vector<std::string> kTransports = {"transport-grpc", "transport-tcp"};
// Every engine, and both transports between members.
const std::vector<ServerSetup> kMembers = {{{}, "storage-rocksdb", kTransports, "transport-grpc"},
                                           {{}, "storage-leveldb", kTransports, "transport-tcp"},
                                           {{}, "storage-memory", kTransports, "transport-grpc"}};

class Upgrade : public testing::Test {
 protected:
  void SetUp() override {
    if (old_build_.empty()) GTEST_SKIP() << "needs the built release: run scripts/soak.d/30-upgrade";
  }

  const std::string old_build_ = env_or("QUORATE_OLD_BUILD", "");
};

TEST_F(Upgrade, ThreeMembersOneByOneUnderLoad) {
  ServerKind kind{"quorate", old_build_ + "/bin/quorate", true};  // members read it at each start
  Cluster cluster(kind, kMembers);
  ASSERT_TRUE(cluster.start()) << cluster.log();
  Load load(cluster.endpoints(), {.patience = Millis(10000)});
  ASSERT_TRUE(load.progress(500)) << cluster.log();
  kind.binary = quorate().binary;
  for (size_t i = 0; i < cluster.size(); ++i) {
    SCOPED_TRACE(cluster.name(i));
    if (i == 1)
      cluster[i].kill9();
    else
      EXPECT_EQ(cluster[i].stop(), 0) << cluster[i].log();
    ASSERT_TRUE(load.progress(300)) << cluster.log();
    ASSERT_TRUE(cluster.restart(i)) << cluster.log();
    ASSERT_TRUE(std::filesystem::equivalent("/proc/" + std::to_string(cluster[i].process().pid()) + "/exe",
                                            quorate().binary));
    // Each version leads the other.
    for (size_t leader = 0; leader < cluster.size(); ++leader) {
      ASSERT_TRUE(cluster.caught_up()) << cluster.log();
      ASSERT_EQ(cluster.move_leader(leader), "") << cluster.log();
      ASSERT_TRUE(load.progress(300)) << cluster.log();
    }
  }
  load.stop();
  EXPECT_EQ(load.unexpected_errors(), "");
  // Finds every acknowledged write in the history, and compares HashKV between the members.
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

TEST_F(Upgrade, ReleasedPluginsRunInTheCurrentHost) {
  const auto file_of = [&](const std::string& name) {
    return std::filesystem::canonical(old_build_ + "/lib/quorate/plugins/lib" + name + ".so").string();
  };
  const auto section = [&](const std::string& title, const std::string& name) {
    return title + "\nplugin = \"" + name + "\"\npath = \"" + file_of(name) + "\"\n";
  };
  const TempDir folder;
  std::vector<ServerSetup> setups;
  for (const ServerSetup& member : kMembers) {
    std::string text = section("[storage]", member.engine);
    for (const std::string& name : kTransports) text += section("[[transport]]", name);
    text += "[peer]\ntransport = \"" + member.peer_transport + "\"\n";
    write_text(folder / member.engine, text);
    setups.push_back({.flags = {"--plugins", folder / member.engine}});
  }
  Cluster cluster(quorate(), setups);
  ASSERT_TRUE(cluster.start()) << cluster.log();
  Load load(cluster.endpoints(), {.patience = Millis(10000)});
  for (size_t i = 0; i < cluster.size(); ++i) {
    const std::string maps = read_text("/proc/" + std::to_string(cluster[i].process().pid()) + "/maps");
    for (const std::string& name : {kMembers[i].engine, kTransports[0], kTransports[1]})
      EXPECT_NE(maps.find(file_of(name)), std::string::npos) << name << " is not the released file";
    ASSERT_TRUE(load.progress(300)) << cluster.log();
    cluster[i].kill9();
    ASSERT_TRUE(load.progress(300)) << cluster.log();
    ASSERT_TRUE(cluster.restart(i)) << cluster.log();
  }
  load.stop();
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

}  // namespace
}  // namespace quorate::test
