// Standbys and continuous backups that releases wrote give the responses that their source gave. With
// QUORATE_MAKE_DATA (see make-data) each test writes its archive instead.
#include <gtest/gtest.h>
#include <signal.h>

#include <filesystem>
#include "system/release/archive.h"
#include "system/release/client.h"
#include "system/release/workload.h"

namespace quorate::test {
namespace {

struct CopyFixture {
  std::string release, name;
};

std::ostream& operator<<(std::ostream& out, const CopyFixture& fixture) { return out << fixture.name; }

class ReleasedCopy : public testing::TestWithParam<CopyFixture> {
 protected:
  void TearDown() override { set_default_token(""); }

  static bool is_recording() { return env_or("QUORATE_MAKE_DATA", "") == GetParam().release; }
  static std::string archive() {
    return QUORATE_SOURCE_DIR "/tests/system/release/testdata/" + GetParam().release + "/" + GetParam().name +
           ".tar.gz";
  }

  // Paths and Unix sockets are relative to the folder, so that the data names no port.
  std::unique_ptr<Server> start(const std::string& name, std::vector<std::string> flags = {}) const {
    const std::string peer = "unix://" + name + ":1", client = "unix://" + name + ":2";
    auto server = std::make_unique<Server>(
        quorate(), ServerSetup{.launcher = {find_program("env"), "-C", folder_.path()}});
    flags.insert(flags.end(),
                 {"--name=" + name, "--data-dir=" + name, "--listen-peer-urls=" + peer,
                  "--initial-advertise-peer-urls=" + peer, "--initial-cluster=" + name + "=" + peer,
                  "--listen-client-urls=" + server->client_url() + "," + client,
                  "--advertise-client-urls=" + client, "--bcrypt-cost=4"});
    server->setup().flags = flags;
    if (!server->start()) throw std::runtime_error(server->log());
    return server;
  }

  Command ctl_command(const std::string& words, const Server* server) const {
    Command command{{find_program("sh"), "-c", R"(cd "$0" && exec "$1" )" + words, folder_.path(),
                     quorate().binary + "ctl"}};
    if (server != nullptr)
      command.env = {"ETCDCTL_ENDPOINTS=" + server->endpoint(), "ETCDCTL_USER=root:" + password_of("root")};
    return command;
  }
  std::string ctl(const std::string& words, const Server* server = nullptr) const {
    const Ended ended = run(ctl_command(words, server), Millis(120'000));
    EXPECT_EQ(ended.code, 0) << words << ": " << ended.out << ended.err;
    return ended.out;
  }

  std::unique_ptr<Server> start_new_source() const {
    auto source = start("source");
    enable_auth(*source);
    write_more(*source, 100);
    call_text(*source, "Compact", "physical: true revision: " + std::to_string(kCompacted));
    return source;
  }
  static void write_more(const Server& server, int64_t base) {
    log_in_as_root(server);
    write_users(server, base);
    write_round(server, base);
  }
  static std::string contents(const Server& server) {
    log_in_as_root(server);
    const std::string store = without_ids(describe_store(server));
    return store + describe_users(server);
  }
  std::string recorded_contents() const { return read_text(folder_ / "answers.txt"); }

  const TempDir folder_;
};

class ReleasedStandby : public ReleasedCopy {
 protected:
  static bool is_promoted() { return GetParam().name == "standby_promoted"; }

  std::unique_ptr<Server> start_standby(std::vector<std::string> flags = {}) const {
    write_text(folder_ / "password", password_of("root"));
    flags.insert(flags.end(),
                 {"--standby-of=unix://source:2", "--standby-user=root", "--standby-password-file=password"});
    return start("standby", flags);
  }
  // Users and leases without keys arrive by a poll.
  static void expect_equal_soon(const Server& standby, const Server& source) {
    const auto polled = [](const Server& server) {
      log_in_as_root(server);
      const auto leases =
          call<etcdserverpb::LeaseLeasesResponse>(server, "LeaseLeases", etcdserverpb::LeaseLeasesRequest());
      return std::pair(call_text(server, "AuthStatus", ""), leases.leases_size());
    };
    EXPECT_TRUE(wait_until(Millis(60'000), [&] { return polled(standby) == polled(source); }))
        << standby.log();
    EXPECT_EQ(contents(standby), contents(source));
  }

  void record() const {
    const auto source = start_new_source();
    ctl("snapshot save seed.db", source.get());
    const auto standby = start_standby({"--restore-from=seed.db"});
    write_more(*source, 200);
    expect_equal_soon(*standby, *source);
    if (is_promoted()) {
      ctl("standby promote --ignore-clients", standby.get());
      write_more(*standby, 300);
    }
    write_text(folder_ / "answers.txt", contents(*standby));
    standby->kill9();
    ASSERT_EQ(source->stop(), 0);
    pack(folder_, "source standby answers.txt", archive());
  }
};

TEST_P(ReleasedStandby, OpensWholeAndKeepsItsRole) {
  if (is_recording()) return record();
  ASSERT_NO_FATAL_FAILURE(unpack(archive(), folder_));
  const auto source = start("source"), standby = start_standby();
  EXPECT_EQ(contents(*standby), recorded_contents());
  EXPECT_PRED_FORMAT2(testing::IsSubstring, is_promoted() ? "primary" : "following",
                      ctl("standby status", standby.get()));
  if (!is_promoted()) {
    write_more(*source, 300);
    expect_equal_soon(*standby, *source);
    ctl("standby promote --ignore-clients", standby.get());
  }
  write_more(*standby, 400);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "CORRUPT", ctl("alarm list", source.get()));
}

class ReleasedBackup : public ReleasedCopy {
 protected:
  static std::string place() {
    return GetParam().name == "backup_encrypted" ? "backup --key-file=key" : "backup";
  }

  // Empty: the backup cannot be restored.
  std::string restored_contents() {
    const std::string name = "restored" + std::to_string(++restores_);
    if (run(ctl_command("backup restore --output=" + name + ".db --from=" + place(), nullptr)).code != 0)
      return "";
    return contents(*start(name, {"--restore-from=" + name + ".db", "--bump-revision=0"}));
  }

  void back_up_a_round(const Server& source, int64_t base) {
    Process agent(
        ctl_command("backup run --interval=100ms --retain=36500d --snapshot-interval=36500d --to=" + place(),
                    &source),
        folder_ / "agent");
    const auto is_current = [&] { return restored_contents() == contents(source); };
    ASSERT_TRUE(wait_until(Millis(60'000), is_current)) << agent.err();
    write_more(source, base);
    ASSERT_TRUE(wait_until(Millis(60'000), is_current)) << agent.err();
    agent.signal(SIGTERM);
    EXPECT_EQ(agent.wait(Millis(60'000)), 0) << agent.err();
  }

  void record() {
    write_text(folder_ / "key", std::string(64, 'a') + "\n");
    const auto source = start_new_source();
    ASSERT_NO_FATAL_FAILURE(back_up_a_round(*source, 200));
    write_text(folder_ / "answers.txt", contents(*source));
    ASSERT_EQ(source->stop(), 0);
    pack(folder_, "source backup key answers.txt", archive());
  }

  int restores_ = 0;
};

TEST_P(ReleasedBackup, RestoresWholeAndIsContinued) {
  if (is_recording()) return record();
  ASSERT_NO_FATAL_FAILURE(unpack(archive(), folder_));
  ctl("backup verify --from=" + place());
  EXPECT_EQ(restored_contents(), recorded_contents());
  back_up_a_round(*start("source"), 300);
  ctl("backup verify --from=" + place());
  EXPECT_TRUE(std::filesystem::exists(folder_ / "backup/timeline-000001"));
  EXPECT_FALSE(std::filesystem::exists(folder_ / "backup/timeline-000002"));
}

std::vector<CopyFixture> standbys(const std::string& release) {
  return {{release, "standby_following"}, {release, "standby_promoted"}};
}
std::vector<CopyFixture> backups(const std::string& release) {
  return {{release, "backup_plain"}, {release, "backup_encrypted"}};
}

INSTANTIATE_TEST_SUITE_P(Release_0_3_0, ReleasedStandby, testing::ValuesIn(standbys("0.3.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_3_0, ReleasedBackup, testing::ValuesIn(backups("0.3.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_4_0, ReleasedStandby, testing::ValuesIn(standbys("0.4.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_4_0, ReleasedBackup, testing::ValuesIn(backups("0.4.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_5_0, ReleasedStandby, testing::ValuesIn(standbys("0.5.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_5_0, ReleasedBackup, testing::ValuesIn(backups("0.5.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_6_0, ReleasedStandby, testing::ValuesIn(standbys("0.6.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_6_0, ReleasedBackup, testing::ValuesIn(backups("0.6.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_7_0, ReleasedStandby, testing::ValuesIn(standbys("0.7.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_7_0, ReleasedBackup, testing::ValuesIn(backups("0.7.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_8_0, ReleasedStandby, testing::ValuesIn(standbys("0.8.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_8_0, ReleasedBackup, testing::ValuesIn(backups("0.8.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_9_0, ReleasedStandby, testing::ValuesIn(standbys("0.9.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_9_0, ReleasedBackup, testing::ValuesIn(backups("0.9.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_10_0, ReleasedStandby, testing::ValuesIn(standbys("0.10.0")),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Release_0_10_0, ReleasedBackup, testing::ValuesIn(backups("0.10.0")),
                         testing::PrintToStringParamName());

}  // namespace
}  // namespace quorate::test
