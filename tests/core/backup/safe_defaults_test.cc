// With default flags, a backup, a restore or a forced start loses no write in silence, and gives out no
// revision twice.
#include "core/backup/continuous.h"

namespace quorate::test::continuous {
namespace {

constexpr int64_t kBump = 1'000'000'000;

int64_t put_at(const Server& server, const std::string& key) {
  const auto response = connect({server.endpoint()}).put(key, "v");
  EXPECT_TRUE(response.ok()) << response.status().to_string();
  return response.ok() ? response->revision : 0;
}

void expect_compacted_watch(const Server& server, int64_t from) {
  const Ended watch = ctl_at(server.endpoint(), "watch k --rev=" + to_string(from));
  EXPECT_TRUE(has(watch.err, "compacted")) << watch.err;
}

void expect_refusal(Server& server, const std::string& text) {
  Words check = server.command_line();
  check.emplace_back("--check-config");
  const Ended foretold = run({check}, kWait);
  ASSERT_TRUE(foretold.code == 1 && has(foretold.err, text)) << foretold.err;
  ASSERT_FALSE(server.start()) << server.log();
  EXPECT_TRUE(has(server.log(), text)) << server.log();
}

class SafeDefaults : public testing::Test {
 protected:
  Ended save(const Server& server, const std::string& flags = "") const {
    return ctl_at(server.endpoint(), "snapshot save " + file_ + flags);
  }
  Ended restore(const Server& server, const std::string& flags = "") const {
    fs::remove_all(server.data_dir());
    return ctl_at(server.endpoint(),
                  "snapshot restore " + file_ + " --data-dir=" + server.data_dir() + flags);
  }

  const TempDir folder_;
  const std::string file_ = folder_ / "backup.db";
};

TEST_F(SafeDefaults, ARestoreRaisesTheRevisionAndEndsResumedWatches) {
  Server server(quorate());
  ASSERT_TRUE(server.start()) << server.log();
  const int64_t saved = put_at(server, "k");
  ASSERT_EQ(save(server).code, 0);
  const int64_t seen = put_at(server, "k");
  const auto expect_bumped = [&] {
    ASSERT_TRUE(server.start()) << server.log();
    ASSERT_EQ(put_at(server, "k"), saved + kBump + 1);
    expect_compacted_watch(server, seen + 1);
    ASSERT_EQ(server.stop(), 0);
  };
  ASSERT_EQ(server.stop(), 0);
  EXPECT_TRUE(has(restore(server).err, "--bump-revision=0"));
  ASSERT_NO_FATAL_FAILURE(expect_bumped());

  fs::remove_all(server.data_dir());
  server.setup().flags = {"--restore-from=" + file_};
  ASSERT_NO_FATAL_FAILURE(expect_bumped());
  EXPECT_TRUE(has(server.log(), "--bump-revision=0")) << server.log();
  ASSERT_TRUE(server.start()) << "the flag may stay\n" << server.log();
  EXPECT_EQ(put_at(server, "k"), saved + kBump + 2);
  ASSERT_EQ(server.stop(), 0);

  server.setup().flags.clear();
  EXPECT_FALSE(has(restore(server, " --bump-revision=0").err, "is raised"));
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(put_at(server, "k"), saved + 1);
}

TEST_F(SafeDefaults, TheStatusOfASnapshotShowsARaisedRevision) {
  Server server(quorate());
  ASSERT_TRUE(server.start()) << server.log();
  const int64_t saved = put_at(server, "k");
  ASSERT_EQ(save(server).code, 0);
  ASSERT_EQ(server.stop(), 0);
  ASSERT_EQ(restore(server).code, 0);
  ASSERT_TRUE(server.start()) << server.log();
  ASSERT_EQ(save(server).code, 0);
  const Ended status = ctl_at(server.endpoint(), "snapshot status -w json " + file_);
  EXPECT_TRUE(has(status.out, "\"revision\":" + to_string(saved + kBump))) << status.out;
}

TEST_F(SafeDefaults, AMemberWithoutALeaderIsSavedOnlyOnRequest) {
  Cluster cluster(quorate(), std::vector<ServerSetup>(2));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  ASSERT_EQ(save(cluster[0]).code, 0);
  fs::remove(file_);
  cluster[1].kill9();
  ASSERT_TRUE(wait_until(kWait, [&] {
    const auto status = cluster.status(0);
    return status && status->leader() == 0;
  }));
  const Ended refused = save(cluster[0], " --command-timeout=2s");
  EXPECT_TRUE(refused.code != 0 && has(refused.err, "--allow-stale")) << refused.err;
  EXPECT_FALSE(fs::exists(file_) || fs::exists(file_ + ".part"));
  EXPECT_EQ(save(cluster[0], " --allow-stale").code, 0);

  Process waiting(
      {{kCtl, "--endpoints=" + cluster[0].endpoint(), "--command-timeout=60s", "snapshot", "save", file_}},
      folder_ / "waiting");
  ASSERT_TRUE(cluster.restart(1)) << cluster.log();
  EXPECT_EQ(waiting.wait(kWait), 0) << waiting.err();
}

// A cluster of several is restored at term 2 and index 1000, which the old log continues.
TEST_F(SafeDefaults, TheOldLogIsNotReplayedOntoARestore) {
  const auto log_of = [&](size_t i) { return folder_ / ("wal" + to_string(i)); };
  Cluster cluster(quorate(), {{.flags = {"--wal-dir=" + log_of(0)}}, {.flags = {"--wal-dir=" + log_of(1)}}});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  ASSERT_EQ(save(cluster[0]).code, 0);
  const client::Client client = connect(cluster.endpoints());
  for (int i = 0; i < 1100; ++i) ASSERT_TRUE(client.put("later", "v").ok());
  const std::string members = " --initial-cluster=" + cluster.name(0) + "=" + cluster[0].peer_url() + "," +
                              cluster.name(1) + "=" + cluster[1].peer_url();
  for (const size_t i : {0, 1}) {
    cluster[i].kill9();
    const Ended restored = restore(cluster[i], members + " --name=" + cluster.name(i) +
                                                   " --initial-advertise-peer-urls=" + cluster[i].peer_url());
    ASSERT_EQ(restored.code, 0) << restored.err;
  }
  const Ended saved = save(cluster[0], " --data-dir=" + cluster[0].data_dir() + " --wal-dir=" + log_of(0));
  EXPECT_TRUE(has(saved.err, "the restore had")) << saved.out << saved.err;
  ASSERT_NO_FATAL_FAILURE(expect_refusal(cluster[0], "the --wal-dir that the restore had"));

  // A member's own log may be moved, even before the first start.
  for (const size_t i : {0, 1}) {
    fs::remove_all(log_of(i));
    fs::rename(cluster[i].data_dir() + "/member/wal", log_of(i));
  }
  ASSERT_TRUE(cluster.start()) << cluster.log();
  EXPECT_EQ(connect(cluster.endpoints()).get("later")->count, 0);
}

TEST_F(SafeDefaults, ANewMemberDoesNotAdoptTheLogOfAnother) {
  const ServerSetup setup{.flags = {"--wal-dir=" + folder_ / "wal"}};
  Server owner(quorate(), setup), newcomer(quorate(), setup);
  ASSERT_TRUE(owner.start()) << owner.log();
  const int64_t revision = put_at(owner, "k");
  ASSERT_EQ(owner.stop(), 0);
  ASSERT_NO_FATAL_FAILURE(expect_refusal(newcomer, "A new member needs an empty --wal-dir"));

  // The error's cure for a member that has lost only its data.
  fs::remove_all(owner.data_dir());
  const std::string engine = owner.data_dir() + "/member/rocksdb-0000000000000001";
  ASSERT_NO_FATAL_FAILURE(expect_refusal(owner, "create the empty directory " + engine));
  fs::create_directories(engine);
  ASSERT_TRUE(owner.start()) << owner.log();
  EXPECT_EQ(put_at(owner, "k"), revision + 1);
}

TEST_F(Continuous, GoesOnBesideAForcedSurvivorWhichRaisesItsRevision) {
  ASSERT_NO_FATAL_FAILURE(start_source(3));
  Cluster& cluster = *source_;
  const auto running = agent();
  const int64_t shared = put("k");
  ASSERT_EQ(cluster.move_leader(1), "");
  ASSERT_TRUE(cluster.caught_up());
  cluster[0].kill9();
  const int64_t lost = put_at(cluster[1], "k");
  ASSERT_TRUE(is_stored(lost));
  for (const size_t i : {1, 2}) cluster[i].kill9();
  cluster[0].setup().flags.emplace_back("--force-new-cluster");
  ASSERT_TRUE(cluster.restart(0)) << cluster.log();
  const int64_t next = put_at(cluster[0], "k");
  ASSERT_EQ(next, shared + kBump + 1);
  expect_compacted_watch(cluster[0], lost + 1);
  EXPECT_TRUE(is_stored(next, 2));
}

}  // namespace
}  // namespace quorate::test::continuous
