// `quoratectl kubernetes-pod` with real servers. Each pod has a loopback address of its own, and a thread
// plays the Kubernetes API server.
#include <gtest/gtest.h>
#include <signal.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <map>
#include <thread>

#include "support/process.h"
#include "tools/socket.h"

namespace quorate::test {
namespace {

namespace fs = std::filesystem;

const std::string kBin = QUORATE_BINARY_DIR "/bin/";
constexpr Millis kWait(120'000);

class StatefulSet : public testing::Test {
 protected:
  StatefulSet() {
    write_text(folder_ / "token", "secret-token\n");
    write_text(folder_ / "namespace", "shop");
  }
  ~StatefulSet() override {
    replicas_ = 0;
    stop_all();
    if (!HasFailure()) return;
    for (const auto& [ordinal, pod] : pods_) std::cerr << "== pod " << ordinal << "\n" << pod->err();
  }

  static std::string ip(int ordinal) { return "127.0.44.1" + std::to_string(ordinal); }
  std::string volume(int ordinal) const { return folder_ / ("v" + std::to_string(ordinal)); }

  void start(int ordinal) {
    fs::create_directory(volume(ordinal));
    const std::string name = "db-" + std::to_string(ordinal);
    Command command{
        {kBin + "quoratectl", "kubernetes-pod", "--pod=" + name, "--host=127.0.44.1{n}",
         "--listen-ip=" + ip(ordinal), "--client-port=" + client_port_, "--peer-port=" + peer_port_,
         "--health-port=" + health_port_, "--volume=" + volume(ordinal), "--interval=100ms",
         "--api-server=http://127.0.0.1:" + std::to_string(api_port_), "--service-account=" + folder_.path(),
         "--root-password-file=" + password_file_, "--", kBin + "quorate", "--bcrypt-cost=4"}};
    command.argv.insert(command.argv.begin() + 2, agent_flags_.begin(), agent_flags_.end());
    command.argv.insert(command.argv.end(), server_flags_.begin(), server_flags_.end());
    if (has_wal_dir_) command.argv.push_back("--wal-dir=" + volume(ordinal) + "-wal");
    pods_[ordinal] = std::make_unique<Process>(command, folder_ / name);
  }
  void stop(int ordinal) {
    pods_[ordinal]->signal(SIGTERM);
    EXPECT_TRUE(pods_[ordinal]->wait(kWait).has_value());
  }
  void stop_all() {
    for (const auto& [ordinal, pod] : pods_)
      if (pod->running()) pod->signal(SIGTERM);
    for (const auto& [ordinal, pod] : pods_) EXPECT_TRUE(pod->wait(kWait).has_value());
  }
  bool logs(int ordinal, const std::string& text) {
    return wait_until(kWait, [&] { return pods_[ordinal]->err().find(text) != std::string::npos; });
  }

  Ended ctl(int ordinal, const std::vector<std::string>& words, bool as_root = true) const {
    Command command{{kBin + "quoratectl", "--endpoints=" + ip(ordinal) + ":" + client_port_}};
    if (as_root && !password_file_.empty()) command.argv.emplace_back("--user=root:pass word");
    command.argv.insert(command.argv.end(), words.begin(), words.end());
    return run(command);
  }
  // Waits until exactly the first `count` pods are voters, and each of them reports that.
  bool has_voters(int count) const {
    for (int ordinal = 0; ordinal < count; ++ordinal) {
      const auto agrees = [&] {
        const std::vector<std::string> lines = split_lines(ctl(ordinal, {"member", "list"}).out);
        return std::ssize(lines) == count && std::all_of(lines.begin(), lines.end(), [](const auto& line) {
                 return line.ends_with(", false") && line.find(", started, db-") != line.npos;
               });
      };
      if (!wait_until(kWait, agrees)) return false;
    }
    return true;
  }
  void create(int count) {
    replicas_ = count;
    for (int ordinal = 0; ordinal < count; ++ordinal) start(ordinal);
    ASSERT_TRUE(has_voters(count));
    ASSERT_EQ(ctl(0, {"put", "key", "kept"}).code, 0);
  }
  bool has_the_key(int ordinal) const {
    return wait_until(kWait, [&] { return ctl(ordinal, {"get", "key"}).out == "key\nkept\n"; });
  }

  void serve_api(const std::stop_token& stop) const {
    while (!stop.stop_requested()) {
      if (!api_.is_ready(POLLIN, Millis(50))) continue;
      const Socket connection = api_.accept();
      std::string request;
      for (std::string byte; !request.ends_with("\r\n\r\n") && !(byte = connection.receive(1)).empty();)
        request += byte;
      const bool is_allowed =
          request.starts_with("GET /apis/apps/v1/namespaces/shop/statefulsets/db/scale ") &&
          request.find("Authorization: Bearer secret-token\r\n") != request.npos;
      connection.send(
          is_allowed ? "HTTP/1.0 200 OK\r\n\r\n{\"spec\":{\"replicas\":" + std::to_string(replicas_) + "}}"
                     : "HTTP/1.0 403 Forbidden\r\n\r\n");
    }
  }

  TempDir folder_;
  const std::string client_port_ = std::to_string(free_port()), peer_port_ = std::to_string(free_port()),
                    health_port_ = std::to_string(free_port());
  const uint16_t api_port_ = free_port();
  std::string password_file_;
  bool has_wal_dir_ = false;
  std::vector<std::string> agent_flags_, server_flags_;
  std::atomic<int> replicas_ = 0;
  std::map<int, std::unique_ptr<Process>> pods_;
  const Socket api_ = Socket::listen(api_port_);
  std::jthread api_thread_{[this](const std::stop_token& stop) { serve_api(stop); }};
};

TEST_F(StatefulSet, TheFirstPodWithoutItsVolumeWaitsForTheOthersAndRejoins) {
  password_file_ = folder_ / "password";
  write_text(password_file_, "pass word\r\n");
  ASSERT_NO_FATAL_FAILURE(create(3));
  EXPECT_NE(ctl(1, {"get", "key"}, false).code, 0);

  replicas_ = 0;
  stop_all();
  fs::remove_all(volume(0));
  replicas_ = 3;
  start(0);
  ASSERT_TRUE(logs(0, "waiting for pods that may have data: db-1, db-2"));
  EXPECT_FALSE(fs::exists(volume(0) + "/data"));
  start(1);
  start(2);
  ASSERT_TRUE(has_voters(3));
  EXPECT_TRUE(has_the_key(0));
}

TEST_F(StatefulSet, ScalesDownToOnePodAndUpAgainOnTheOldVolumes) {
  ASSERT_NO_FATAL_FAILURE(create(3));
  replicas_ = 1;
  pods_[1]->signal(SIGTERM);
  stop(2);
  ASSERT_TRUE(pods_[1]->wait(kWait).has_value());
  ASSERT_TRUE(has_voters(1));

  replicas_ = 2;
  start(1);
  ASSERT_TRUE(has_voters(2));
  EXPECT_TRUE(logs(1, "deleting its obsolete data"));
  EXPECT_TRUE(has_the_key(1));
}

TEST_F(StatefulSet, ANewClusterStartsFromASnapshotOnTheFirstVolume) {
  ASSERT_NO_FATAL_FAILURE(create(1));
  ASSERT_EQ(ctl(0, {"snapshot", "save", volume(0) + "/restore.db"}).code, 0);
  stop(0);
  fs::remove_all(volume(0) + "/data");
  server_flags_ = {"--bump-revision", "1000", "--mark-compacted", "--skip-hash-check"};
  replicas_ = 2;
  start(0);
  start(1);
  ASSERT_TRUE(has_voters(2));
  EXPECT_NE(ctl(1, {"get", "key", "-wjson"}).out.find("\"revision\":1002"), std::string::npos);
  stop(0);
  start(0);
  EXPECT_TRUE(has_the_key(0));
}

TEST_F(StatefulSet, AnotherEngineMigratesTheOnlyMember) {
  ASSERT_NO_FATAL_FAILURE(create(1));
  stop(0);
  server_flags_ = {"--plugins=" + folder_ / "plugins.toml"};
  write_text(folder_ / "plugins.toml", "[storage]\nplugin = \"storage-missing\"\n");
  start(0);
  EXPECT_EQ(pods_[0]->wait(kWait), 1);
  write_text(folder_ / "plugins.toml", "[storage]\nplugin = \"storage-lmdb\"\n");
  start(0);
  EXPECT_TRUE(has_the_key(0));
}

TEST_F(StatefulSet, APodWithASeparateLogRejoinsAfterScalingAndHasItsPriority) {
  has_wal_dir_ = true;
  agent_flags_ = {"--leader-priorities=9,0"};
  ASSERT_NO_FATAL_FAILURE(create(2));
  replicas_ = 1;
  stop(1);
  ASSERT_TRUE(has_voters(1));
  replicas_ = 2;
  start(1);
  ASSERT_TRUE(has_voters(2));
  EXPECT_TRUE(has_the_key(1));
  const std::string table = ctl(0, {"status"}).out;
  for (const char* cell : {"PRIORITY │\n", " 9 │\n", " 0 │\n"})
    EXPECT_NE(table.find(cell), table.npos) << table;
}

TEST_F(StatefulSet, ASurvivorGoesOnOnlyOnceAndOnlyIfTheMajorityIsEmpty) {
  ASSERT_NO_FATAL_FAILURE(create(3));
  ASSERT_TRUE(has_the_key(1));
  const auto lose_the_others = [&] {
    stop_all();
    for (const int ordinal : {0, 2}) fs::remove_all(volume(ordinal));
  };
  lose_the_others();
  agent_flags_ = {"--survivor=1"};
  start(0);
  start(1);
  ASSERT_TRUE(logs(1, "waiting for the lost pods"));
  start(2);
  ASSERT_TRUE(has_voters(3));
  EXPECT_TRUE(has_the_key(0));

  lose_the_others();
  fs::remove(folder_ / "db-1.err");
  for (const int ordinal : {0, 1, 2}) start(ordinal);
  ASSERT_TRUE(logs(1, "the write-ahead log was read"));
  EXPECT_EQ(pods_[1]->err().find("continuing from this pod"), std::string::npos);
  EXPECT_TRUE(logs(1, "recovery.survivor is used up"));

  for (const bool is_asked : {false, true}) {
    stop(1);
    fs::remove(folder_ / "db-1.err");
    agent_flags_.assign(is_asked ? 1 : 0, "--survivor=1");
    start(1);
    ASSERT_TRUE(logs(1, "the write-ahead log was read"));
  }
  ASSERT_TRUE(has_voters(3));
  EXPECT_TRUE(has_the_key(2));
}

TEST_F(StatefulSet, TheBackupGetsAUserThatOnlyReads) {
  password_file_ = folder_ / "password";
  write_text(password_file_, "pass word");
  agent_flags_ = {"--backup-password-file=" + folder_ / "backup"};
  ASSERT_NO_FATAL_FAILURE(create(2));  // a missing Secret holds up no member
  ASSERT_TRUE(logs(0, "the backup's password in"));
  write_text(folder_ / "backup", "other word\r\n");
  const auto as_backup = [&](std::vector<std::string> words) {
    words.emplace_back("--user=quorate-backup:other word");
    return ctl(0, words, false);
  };
  ASSERT_TRUE(wait_until(kWait, [&] { return as_backup({"get", "key"}).out == "key\nkept\n"; }));
  EXPECT_EQ(as_backup({"snapshot", "save", folder_ / "backup.db"}).code, 0);
  EXPECT_NE(as_backup({"put", "key", "changed"}).err.find("permission denied"), std::string::npos);

  // A change would end all JWTs at each restart.
  const auto auth_status = [&] { return ctl(0, {"auth", "status"}).out; };
  const std::string before = auth_status();
  ASSERT_NE(before.find("AuthRevision"), std::string::npos);
  stop_all();
  ASSERT_NO_FATAL_FAILURE(create(3));
  EXPECT_EQ(auth_status(), before);
}

TEST_F(StatefulSet, AMissingPermissionOrPasswordIsNamed) {
  replicas_ = 1;
  write_text(folder_ / "token", "another-token");
  start(0);
  EXPECT_TRUE(logs(0, "let the service account get statefulsets/scale"));
  stop(0);
  password_file_ = folder_ / "missing";
  start(0);
  EXPECT_EQ(pods_[0]->wait(kWait), 1);
  EXPECT_TRUE(logs(0, "check the Secret"));
  EXPECT_TRUE(fs::is_empty(volume(0)));
}

}  // namespace
}  // namespace quorate::test
