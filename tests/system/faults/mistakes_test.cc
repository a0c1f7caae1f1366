// An operator's mistakes with flags and directories lose no data, and correct use raises no alarm.
#include <filesystem>
#include <random>

#include "support/process_server/etcdctl.h"
#include "system/faults/fixture.h"

namespace quorate::test::mistakes {
namespace {

namespace fs = std::filesystem;
using testing::IsNotSubstring;
using testing::IsSubstring;

constexpr char kGone[] = "data directory is gone";

std::string ctl(const std::string& line) {
  std::vector<std::string> argv = shell_words(line);
  argv.insert(argv.begin(), kCtl);
  const Ended ended = run({argv, {}, {}}, kEventually);
  return ended.out + (ended.code == 0 ? "" : "failed: " + ended.err);
}
std::string ctl(const Server& server, const std::string& line) {
  return ctl("--command-timeout=30s --endpoints=" + server.endpoint() + " " + line);
}
std::string http_get(const Server& server, const std::string& path) {
  return run({{find_program("curl"), "-si", "--noproxy", "*", server.client_url() + path}, {}, {}}).out;
}
bool will_log(const Server& server, const std::string& text) {
  return wait_until(Millis(30'000), [&] { return server.log().find(text) != std::string::npos; });
}
std::string ask_restored(const std::string& snapshot, const std::string& line) {
  Server restored(quorate(), {.flags = {"--restore-from=" + snapshot}});
  return restored.start() ? ctl(restored, line) : restored.log();
}
std::map<std::string, size_t> hash_files(const std::string& folder) {
  std::map<std::string, size_t> hashes;
  for (const auto& entry : fs::recursive_directory_iterator(folder))
    hashes[fs::relative(entry.path(), folder)] =
        entry.is_regular_file() ? std::hash<std::string>()(read_text(entry.path())) : 0;
  return hashes;
}
// A running member may create a file meanwhile.
bool delete_tree(const std::string& path) {
  return wait_until(kEventually, [&] {
    std::error_code error;
    fs::remove_all(path, error);
    return !error;
  });
}
bool flip_bit(const std::string& folder, const std::string& extension, const std::string& text) {
  for (const auto& entry : fs::recursive_directory_iterator(folder)) {
    std::string bytes = entry.path().extension() == extension ? read_text(entry.path()) : "";
    const size_t at = bytes.find(text);
    if (at == std::string::npos) continue;
    bytes[at] ^= 1;
    write_text(entry.path(), bytes);
    return true;
  }
  return false;
}
// Lets that much of the server's own time pass.
void await_lease_expiry(const Server& server, int seconds) {
  const std::string lease = shell_words(ctl(server, "lease grant " + std::to_string(seconds))).at(1);
  EXPECT_TRUE(wait_until(kEventually, [&] {
    std::this_thread::sleep_for(Millis(300));
    return ctl(server, "lease list").find(lease) == std::string::npos;
  }));
}

class LostDirectory : public testing::TestWithParam<std::string> {
 protected:
  Server server_{quorate(), {.engine = "storage-" + GetParam()}};
  const std::string member_ = server_.data_dir() + "/member", aside_ = server_.folder() + "/aside",
                    saved_ = server_.folder() + "/saved.db";
};

TEST_P(LostDirectory, BothFoldersStartAfterARestoredOneIsMovedIn) {
  ASSERT_TRUE(server_.start());
  ASSERT_EQ(ctl(server_, "put key saved"), "OK\n");
  ctl(server_, "snapshot save " + saved_);
  const std::string restored = server_.folder() + "/restored";
  ASSERT_PRED_FORMAT2(IsNotSubstring, "failed",
                      ctl("snapshot restore " + saved_ + " --data-dir=" + restored +
                          " --plugins=" + server_.folder() + "/plugins.toml"));
  const auto untouched = hash_files(restored + "/member");
  ASSERT_EQ(ctl(server_, "put key later"), "OK\n");
  fs::rename(member_, aside_);
  fs::rename(restored + "/member", member_);
  const bool was_acknowledged = ctl(server_, "put late v") == "OK\n";
  EXPECT_TRUE(will_log(server_, kGone));
  EXPECT_PRED_FORMAT2(IsSubstring, kGone, ctl(server_, "defrag"));
  EXPECT_EQ(server_.stop(), 0);
  EXPECT_EQ(hash_files(member_), untouched);

  ASSERT_TRUE(server_.start()) << server_.log();
  EXPECT_EQ(ctl(server_, "get key"), "key\nsaved\n");
  server_.stop();
  fs::remove_all(member_);
  fs::rename(aside_, member_);
  ASSERT_TRUE(server_.start()) << server_.log();
  EXPECT_EQ(ctl(server_, "get key"), "key\nlater\n");
  EXPECT_EQ(ctl(server_, "get late"), was_acknowledged ? "late\nv\n" : "");
}

TEST_P(LostDirectory, WritesEndAndADeletedMemberCanStillBeSaved) {
  server_.setup().flags = {"--bcrypt-cost=4"};
  ASSERT_TRUE(server_.start());
  for (const char* line : {"put old 1", "user add root:pw", "auth enable"}) ctl(server_, line);
  server_.stop();
  ASSERT_TRUE(server_.start());
  ASSERT_EQ(ctl(server_, "--user=root:pw put recent 2"), "OK\n");
  ASSERT_TRUE(delete_tree(member_));
  ASSERT_TRUE(will_log(server_, kGone));
  for (const std::string line :
       {"put refused 3", "endpoint status -w json", "member add b --peer-urls=http://127.0.0.1:1"})
    EXPECT_PRED_FORMAT2(IsSubstring, kGone, ctl(server_, "--user=root:pw " + line));
  EXPECT_PRED_FORMAT2(IsSubstring, "HTTP/1.1 503", http_get(server_, "/health"));
  EXPECT_PRED_FORMAT2(IsSubstring, "HTTP/1.1 200", http_get(server_, "/livez"));
  for (const char* sample : {"\nquorate_data_directory_lost 1", "\nquorate_disk_full 0"})
    EXPECT_PRED_FORMAT2(IsSubstring, sample, http_get(server_, "/metrics"));
  // An engine's sync needs new files.
  EXPECT_TRUE(wait_until(kEventually, [&] {
    std::this_thread::sleep_for(Millis(300));
    return GetParam() != "rocksdb" ||
           http_get(server_, "/metrics").find("\nquorate_engine_sync_duration_seconds_count 0") ==
               std::string::npos;
  }));
  const std::string get_all = "--user=root:pw get a z", all = "old\n1\nrecent\n2\n";
  EXPECT_EQ(ctl(server_, get_all), all);
  ASSERT_PRED_FORMAT2(IsNotSubstring, "failed", ctl(server_, "--user=root:pw snapshot save " + saved_))
      << server_.log();
  EXPECT_EQ(ask_restored(saved_, get_all), all);
  EXPECT_EQ(server_.stop(), 0);
  EXPECT_FALSE(fs::exists(member_));
}

INSTANTIATE_TEST_SUITE_P(Mistakes, LostDirectory, testing::Values("rocksdb", "leveldb", "lmdb"),
                         [](const auto& engine) { return engine.param; });

using Mistakes = FaultyCluster;

TEST_F(Mistakes, ALeaderWhoseLogIsMovedGivesWayUntilItIsBack) {
  create();
  start();
  const std::string wal = member(0).folder() + "/wal";
  fs::rename(wal, wal + ".moved");
  ASSERT_TRUE(will_log(member(0), kGone));
  ASSERT_TRUE(wait_until(kEventually, [&] { return cluster_->leader().value_or(0) != 0; }));
  EXPECT_EQ(ctl(member(1), "put key v"), "OK\n");
  fs::rename(wal + ".moved", wal);
  ASSERT_TRUE(will_log(member(0), "the data directory is back"));
  EXPECT_TRUE(cluster_->caught_up());
}

TEST_F(Mistakes, APasswordSavesAClusterWhoseDirectoriesAreAllDeleted) {
  create({"--bcrypt-cost=4"});
  start();
  for (const char* line : {"put key v", "user add root:pw", "auth enable"}) ctl(member(0), line);
  for (size_t i = 3; i-- > 0;) ASSERT_EQ(ctl(member(i), "--user=root:pw get key"), "key\nv\n");
  for (size_t i = 0; i < 3; ++i) ASSERT_TRUE(delete_tree(member(i).folder() + "/wal"));
  for (size_t i = 0; i < 3; ++i) ASSERT_TRUE(will_log(member(i), kGone));
  const std::string saved = member(0).folder() + "/saved.db";
  // First at whichever member leads, and then at one that has no leader.
  for (const size_t running : {3, 1}) {
    for (size_t i = running; i < 3; ++i) member(i).kill9();
    ASSERT_TRUE(running == 3 || wait_until(kEventually, [&] {
                  return http_get(member(0), "/metrics").find("\netcd_server_has_leader 0") !=
                         std::string::npos;
                }));
    std::string output;
    for (size_t i = 0; i < running && !fs::exists(saved); ++i) {
      EXPECT_PRED_FORMAT2(IsSubstring, "failed", ctl(member(i), "--user=root:wrong snapshot save " + saved));
      output += ctl(member(i), "--user=root:pw snapshot save --allow-stale " + saved);
    }
    EXPECT_EQ(ask_restored(saved, "--user=root:pw get key"), "key\nv\n") << output;
    fs::remove(saved);
  }
}

TEST_F(Mistakes, APasswordSavesAFollowerWithoutItsDirectoryAndItsLeader) {
  create({"--bcrypt-cost=4"});
  start();
  for (const char* line : {"put key v", "user add root:pw", "auth enable"}) ctl(member(0), line);
  ASSERT_EQ(ctl(member(2), "--user=root:pw get key"), "key\nv\n");
  ASSERT_TRUE(delete_tree(member(2).folder() + "/wal"));
  ASSERT_TRUE(will_log(member(2), kGone));
  for (const size_t i : {1, 0}) member(i).kill9();
  ASSERT_TRUE(wait_until(kEventually, [&] {
    return http_get(member(2), "/metrics").find("\netcd_server_has_leader 0") != std::string::npos;
  }));
  const std::string saved = member(2).folder() + "/saved.db";
  const std::string output = ctl(member(2), "--user=root:pw snapshot save --allow-stale " + saved);
  EXPECT_EQ(ask_restored(saved, "--user=root:pw get key"), "key\nv\n") << output;
}

TEST(LostSegment, EndsWritesAlthoughTheLockFileStays) {
  Server server(quorate());
  ASSERT_TRUE(server.start());
  // The member's own renaming of segments is no loss.
  const Channel channel = server.connect();
  for (int i = 0; i < 150; ++i) ASSERT_EQ(put(channel, "key", std::string(1 << 20, 'v')), "");
  await_lease_expiry(server, 2);
  ASSERT_PRED_FORMAT2(IsNotSubstring, kGone, server.log());
  fs::path newest;
  for (const auto& entry : fs::directory_iterator(server.data_dir() + "/member/wal"))
    if (entry.path().extension() == ".wal") newest = std::max(newest, entry.path());
  fs::copy_file(newest, server.folder() + "/copy");  // as rsync does
  fs::rename(server.folder() + "/copy", newest);
  EXPECT_TRUE(will_log(server, ".wal was moved, replaced or deleted"));
  EXPECT_PRED_FORMAT2(IsSubstring, kGone, ctl(server, "put refused v"));
}

TEST_F(Mistakes, PausesSnapshotsAndNewMembersAreNoLostDirectory) {
  create({}, 1);
  start();
  ASSERT_EQ(cluster_->add({}, true), "");
  for (const char* folder : {"wal", "data"}) delay_disk(0, folder, kHung);
  std::jthread writer([&] { put(member(0).connect(), "key"); });
  EXPECT_TRUE(logs(0, "the disk of the write-ahead log hangs"));
  for (const char* folder : {"wal", "data"}) delay_disk(0, folder, Millis(0));
  writer.join();
  EXPECT_EQ(ctl(member(0), "put key v"), "OK\n");
  EXPECT_TRUE(logs(1, "a snapshot has arrived"));
  for (size_t i = 0; i < 2; ++i) EXPECT_PRED_FORMAT2(IsNotSubstring, kGone, member(i).log());
}

// `script` runs in the server's folder, and makes "data" from the existing member in "real".
void expect_quiet(const std::string& script, bool mounts) {
  Server server(quorate());
  ASSERT_TRUE(server.start());
  ASSERT_EQ(ctl(server, "put old v"), "OK\n");
  server.stop();
  fs::rename(server.data_dir(), server.folder() + "/real");
  std::vector<std::string>& launcher = server.setup().launcher;
  launcher = {find_program("sh"), "-c", "cd \"$0\" && " + script + " && exec \"$@\"", server.folder()};
  if (mounts) {
    launcher.insert(launcher.begin(), {find_program("unshare"), "--mount"});
    if (const Ended tried = run({launcher, {}, {}}); tried.code != 0)
      GTEST_SKIP() << "cannot mount: " << tried.err;
  }
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_PRED_FORMAT2(IsNotSubstring, "failed", ctl(server, "defrag"));
  await_lease_expiry(server, 2);
  EXPECT_EQ(ctl(server, "put new v"), "OK\n");
  EXPECT_EQ(ctl(server, "get old"), "old\nv\n");
  EXPECT_PRED_FORMAT2(IsNotSubstring, kGone, server.log());
}

TEST(QuietDirectory, Links) {
  expect_quiet("ln -s real data && mv real/member/wal . && ln -s ../../wal real/member/wal", false);
}
TEST(QuietDirectory, BindMount) { expect_quiet("mkdir -p data && mount --bind real data", true); }
TEST(QuietDirectory, Overlay) {
  expect_quiet(
      "mkdir -p data top && mount -t tmpfs none top && mkdir top/upper top/work && "
      "mount -t overlay none -o lowerdir=real,upperdir=top/upper,workdir=top/work data",
      true);
}

TEST_F(Mistakes, AForgottenForceFlagLeavesOneClusterUntilThePeerIsSilent) {
  create({}, 1);
  start();
  member(0).stop();
  member(0).setup().flags.emplace_back("--force-new-cluster");
  ASSERT_TRUE(cluster_->restart(0));
  ASSERT_EQ(cluster_->add({}), "");
  member(0).stop();
  ASSERT_TRUE(cluster_->restart(0));
  ASSERT_EQ(split_lines(ctl(member(0), "member list")).size(), 2u);
  EXPECT_EQ(ctl(member(0), "put key v"), "OK\n");
  EXPECT_EQ(ctl(member(1), "get key"), "key\nv\n");

  member(1).process().signal(SIGSTOP);  // its kernel still accepts connections
  member(0).kill9();
  ASSERT_TRUE(cluster_->restart(0));
  EXPECT_EQ(split_lines(ctl(member(0), "member list")).size(), 1u);
  EXPECT_EQ(ctl(member(0), "get key"), "key\nv\n");
}

TEST_F(Mistakes, QuarantinedFilesAreSalvaged) {
  create();
  start();
  for (const char* line : {"put a first-value", "put b 2", "put c 3"})
    ASSERT_EQ(ctl(member(0), line), "OK\n");
  for (const size_t i : {1, 2}) member(i).kill9();
  member(0).stop();
  ASSERT_TRUE(flip_bit(member(0).folder() + "/wal", ".wal", "first-value"));
  for (int starts = 0; starts < 2; ++starts) {
    member(0).launch();
    ASSERT_TRUE(logs(0, "serving peer traffic"));
    member(0).kill9();
  }
  const auto before = hash_files(member(0).data_dir());
  const std::string file = member(0).folder() + "/saved.db",
                    save = "snapshot save " + file + " --data-dir=" + member(0).data_dir();
  EXPECT_PRED_FORMAT2(IsSubstring, "--salvage", ctl(save));
  ASSERT_PRED_FORMAT2(IsSubstring, "Salvaged up to revision 4", ctl(save + " --salvage"));
  EXPECT_EQ(ask_restored(file, "get a z"), "a\nfirst-value\nb\n2\nc\n3\n");
  EXPECT_EQ(hash_files(member(0).data_dir()), before);
}

TEST_F(Mistakes, ASingleMemberWithABadBlockKeepsServingBesideALearner) {
  create({"--index-records=on"}, 1);
  start();
  std::mt19937 random(1);
  std::vector<std::string> values(9, std::string(100'000, '\0'));
  for (size_t i = 0; i < values.size(); ++i) {
    for (char& byte : values[i]) byte = static_cast<char>(random());
    ASSERT_EQ(put(member(0).connect(), "key" + std::to_string(i), values[i]), "");
  }
  member(0).stop();
  ASSERT_TRUE(flip_bit(member(0).data_dir(), ".sst", values[4].substr(50'000, 16)));
  ASSERT_TRUE(cluster_->restart(0));
  ASSERT_EQ(cluster_->announce({}, true), "");
  member(1).launch();
  ASSERT_TRUE(logs(0, "a snapshot for a member failed"));
  EXPECT_TRUE(logs(0, R"("etcd-msg":"failed to send database snapshot")"));
  ASSERT_EQ(put(member(0).connect(), "later"), "");
  EXPECT_TRUE(ctl(member(0), "get key0") == "key0\n" + values[0] + "\n");
  for (const std::string& line : split_lines(ctl(member(0), "member list"))) {
    if (line.ends_with("true")) ctl(member(0), "member remove " + line.substr(0, line.find(',')));
  }
  EXPECT_EQ(split_lines(ctl(member(0), "member list")).size(), 1u);
  member(0).stop();
  const std::string file = member(0).folder() + "/saved.db";
  ASSERT_PRED_FORMAT2(IsNotSubstring, "failed",
                      ctl("snapshot save --salvage " + file + " --data-dir=" + member(0).data_dir()));
  EXPECT_TRUE(ask_restored(file, "get key4") == "key4\n" + values[4] + "\n");
}

TEST_F(Mistakes, ChangedPeerUrlsAndAWipedFounderGetSafeAdvice) {
  create();
  start();
  ASSERT_TRUE(cluster_->caught_up());
  member(2).stop();
  std::vector<std::string>& flags = member(2).setup().flags;
  const std::vector<std::string> original = flags;
  const std::string url = "https" + member(2).peer_url().substr(4);
  for (std::string& flag : flags) replace_all(&flag, member(2).peer_url(), url);
  flags.insert(flags.end(),
               {"--peer-auto-tls", "--listen-peer-urls=" + url, "--initial-advertise-peer-urls=" + url});
  member(2).launch();
  ASSERT_TRUE(logs(2, "serving peer traffic"));
  EXPECT_PRED_FORMAT2(IsSubstring, "member update", member(2).log());
  EXPECT_PRED_FORMAT2(IsNotSubstring, "empty --data-dir", member(2).log());
  member(2).kill9();

  flags = original;
  for (const char* folder : {"/wal", "/data"}) fs::remove_all(member(2).folder() + folder);
  EXPECT_FALSE(cluster_->restart(2));
  EXPECT_PRED_FORMAT2(IsSubstring, "has already been bootstrapped", member(2).log());
  EXPECT_PRED_FORMAT2(IsNotSubstring, "member update", member(2).log());
}

}  // namespace
}  // namespace quorate::test::mistakes
