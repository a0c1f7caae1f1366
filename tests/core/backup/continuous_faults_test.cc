// `quoratectl backup` when the cluster, the store, the clock or the credentials are replaced or fail.
#include "core/backup/continuous.h"
#include "support/faults/bad_link.h"
#include "support/tls/pki.h"

namespace quorate::test::continuous {
namespace {

constexpr int64_t kDaySeconds = 86400;

// Key i gets a lease of its own, with a TTL of a day and i seconds.
void put_leased(const client::Client& client, int count, int per_second) {
  const auto began = std::chrono::steady_clock::now();
  std::atomic<int> next = 0;
  std::vector<std::jthread> threads;
  while (threads.size() < 16) {
    threads.emplace_back([&] {
      for (int i = next++; i < count; i = next++) {
        std::this_thread::sleep_until(began + Millis(int64_t{1000} * i / per_second));
        EXPECT_TRUE(
            client.put(to_string(i), "v", {.lease = client.grant(std::chrono::seconds(kDaySeconds + i))->id})
                .ok());
      }
    });
  }
}

int count_right_ttls(const std::string& path) {
  backup::Database database;
  backup::StateRecords records;
  EXPECT_TRUE(database.open(host::machine().files, path).ok() &&
              backup::read_state_records(database.bolt(), &records).ok());
  int count = 0;
  for (const auto& [key, fields] : keys_in_file(path))
    count += records[backup::lease_record_name(std::get<4>(fields))] ==
             to_string(kDaySeconds + atoll(key.c_str()));
  return count;
}

TEST_F(Continuous, AWipedClusterDoesNotExpireItsPredecessorEarly) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  put("key");
  const auto running = agent({"--retain=3s"});
  ASSERT_TRUE(is_stored(2));
  const auto recorded_ns = [&] { return archive_.read(archive_.timelines().back().last_name()).recorded_ns; };
  ASSERT_TRUE(wait_until(kWait, [&] { return recorded_ns() > 3 * archive::kSecond; }));
  Server& server = (*source_)[0];
  server.kill9();
  fs::remove_all(server.data_dir());
  ASSERT_TRUE(server.start());
  ASSERT_TRUE(is_stored(1, 2));
  running->signal(SIGSTOP);
  EXPECT_TRUE(has(restore().err, "came back empty"));
  EXPECT_EQ(restored({"--timeline=1"}).size(), 1u);
  running->signal(SIGCONT);
  ASSERT_TRUE(wait_until(kWait, [&] { return archive_.timelines().size() == 1; }));
  EXPECT_GE(recorded_ns(), 3 * archive::kSecond);
}

TEST_F(Continuous, AWipedClusterWithAFewNewKeysIsNotRestoredUnasked) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  for (const char* key : {"a", "b", "c", "d"}) put(key);
  const auto running = agent({"--metrics-addr=" + metrics_});
  ASSERT_TRUE(is_stored(5));
  Server& server = (*source_)[0];
  server.kill9();
  fs::remove_all(server.data_dir());
  ASSERT_TRUE(server.start());
  ASSERT_EQ(ctl_at(server.endpoint(), "put leader me").code, 0);
  ASSERT_TRUE(is_stored(2, 2));
  for (const Words& flags : {Words{}, {"--time=" + wait_until_current()}})
    EXPECT_TRUE(has(restore(flags).err, "with few of its keys"));
  EXPECT_EQ(restored({"--timeline=1"}).size(), 4u);
}

TEST_F(Continuous, ARestoreThatOnlyBringsUsersBackStartsATimeline) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  put("key");
  ASSERT_EQ(ctl_at(endpoints_[0], "user add annabel:pw").code, 0);
  Server& server = (*source_)[0];
  server.stop();
  fs::copy(server.data_dir(), folder_ / "earlier", fs::copy_options::recursive);
  ASSERT_TRUE(server.start());
  ASSERT_EQ(ctl_at(endpoints_[0], "user delete annabel").code, 0);
  const auto running = agent();
  ASSERT_TRUE(is_stored(2));
  server.kill9();
  fs::remove_all(server.data_dir());
  fs::copy(folder_ / "earlier", server.data_dir(), fs::copy_options::recursive);
  ASSERT_TRUE(server.start());
  ASSERT_TRUE(is_stored(2, 2));
  EXPECT_TRUE(restore().code == 0 && has(read_text(output_), "annabel"));
}

TEST_F(Continuous, ATruncatedSnapshotIsReplaced) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  std::mt19937 random(1);
  std::string value(200'000, 0);  // more than a read of the header takes
  for (char& c : value) c = static_cast<char>(random());
  put("key", value);
  const auto running = agent();
  ASSERT_TRUE(is_stored(2));
  const archive::Timeline timeline = archive_.timelines().at(0);
  const std::string name = timeline.snapshot_name(timeline.snapshots.begin()->first);
  const std::string bytes = get_object(name);
  if (minio_.empty())
    fs::resize_file(place_ + "/" + name, bytes.size() - 1);
  else
    set_object(name, bytes.substr(0, bytes.size() - 1));
  ASSERT_TRUE(wait_until(kWait, [&] { return restore().code == 0; }));
  EXPECT_TRUE(has(running->err(), name));
}

TEST_F(Continuous, AnOutageOfTheStoreCostsNoTtlAndIsNamedAtAStop) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const auto running = agent({"--metrics-addr=" + metrics_});
  ASSERT_TRUE(is_stored(1));
  set_store_up(false);
  const auto wait_for_a_file = [&] {
    const double before = metric("queued_bytes");
    return wait_until(Millis(20'000), [&] { return metric("queued_bytes") > before; });
  };
  ASSERT_TRUE(wait_for_a_file());
  const client::LeaseId lease = client_->grant(std::chrono::seconds(kDaySeconds))->id;
  ASSERT_TRUE(client_->put("0", "v", {.lease = lease}).ok());
  ASSERT_TRUE(wait_for_a_file() && wait_for_a_file());
  ASSERT_TRUE(client_->revoke(lease).ok());
  set_store_up(true);
  ASSERT_TRUE(is_stored(3));
  ASSERT_EQ(restore({"--revision=2"}).code, 0);
  EXPECT_EQ(count_right_ttls(output_), 1);

  set_store_up(false);
  put("unsaved");
  ASSERT_TRUE(wait_for_a_file() && wait_for_a_file());
  running->signal(SIGTERM);
  EXPECT_EQ(running->wait(kWait), 1);
  EXPECT_TRUE(has(running->err(), "the revisions 4 to 4 could not be stored"));
}

TEST_F(Continuous, EachOfManyNewLeasesKeepsItsTtl) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const auto running = agent({"--interval=1s", "--metrics-addr=" + metrics_});
  ASSERT_TRUE(is_stored(1));
  put_leased(*client_, 3000, 100'000);
  const int64_t revision = put("last");
  wait_until_current();
  ASSERT_EQ(restore({"--revision=" + to_string(revision)}).code, 0);
  EXPECT_EQ(count_right_ttls(output_), 3000);
}

TEST_F(Continuous, WhatHappenedWhileTheAgentWasDownIsNotGuessed) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  auto running = agent();
  ASSERT_TRUE(is_stored(1));
  running.reset();
  const client::LeaseId lease = client_->grant(std::chrono::seconds(500))->id;
  ASSERT_TRUE(client_->put("0", "v", {.lease = lease}).ok());
  const std::string time = archive::format_time(archive::now_ns());
  ASSERT_TRUE(client_->revoke(lease).ok());
  ASSERT_TRUE(wait_until(kWait, [&] { return has(restore({"--time=1s ago"}).err, "has a gap there"); }));
  running = agent();
  ASSERT_TRUE(is_stored(3));
  EXPECT_TRUE(has(restore({"--time=" + time}).err, "one of the revisions 1 to 3"));
  EXPECT_TRUE(has(restore({"--revision=2"}).err, "--unknown-lease-ttl"));
  EXPECT_EQ(restore({"--revision=2", "--unknown-lease-ttl=1d"}).code, 0);
  EXPECT_EQ(count_right_ttls(output_), 1);
}

TEST_F(Continuous, ASecondClusterDoesNotTakeThePlace) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  Server other(source_kind());
  ASSERT_TRUE(other.start());
  ASSERT_EQ(ctl_at(other.endpoint(), "put foreign v").code, 0);
  EXPECT_TRUE(has(backup({"run", "--endpoints=" + other.endpoint()}).err, "members of two clusters"));
  const auto first = agent({"--interval=300ms"});
  ASSERT_TRUE(is_stored(put("own")));
  endpoints_ = {other.endpoint()};
  auto second = agent({"--metrics-addr=" + metrics_});
  ASSERT_TRUE(wait_until(kWait, [&] { return has(second->err(), "not backing up"); }));
  EXPECT_TRUE(has(page("/readyz"), "nothing can be restored"));
  EXPECT_EQ(restored(), current_keys());

  first->signal(SIGSTOP);
  const std::string time = wait_until_current();
  second.reset();
  first->signal(SIGCONT);
  for (const Words& flags : {Words{}, {"--time=now"}, {"--revision=2"}})
    EXPECT_TRUE(has(restore(flags).err, "--timeline")) << time;
  ASSERT_TRUE(is_stored(2, 3));
  EXPECT_EQ(restored({"--timeline=3"}), current_keys());
  EXPECT_EQ(archive::expire(archive_, 3, 0, {}).foreign_timelines, std::vector<uint64_t>{2});
}

TEST_F(Continuous, ARenewedCertificateAuthorityAndPasswordAreRead) {
  const auto renew = [&](const std::string& name) {
    const Credential authority = Credential::authority(name);
    authority.write(folder_ / "ca");
    authority.issue({.common_name = "nobody"}).write(folder_ / "leaf");
  };
  renew("first");
  const std::string url = "https://127.0.0.1:" + to_string(free_port()), ca = folder_ / "ca.crt",
                    leaf = folder_ / "leaf";
  Server server(source_kind());
  server.setup().flags = {"--listen-client-urls=" + server.client_url() + "," + url,
                          "--trusted-ca-file=" + ca, "--cert-file=" + leaf + ".crt",
                          "--key-file=" + leaf + ".key"};
  ASSERT_TRUE(server.start()) << server.log();
  for (const char* line : {"user add root:old", "auth enable"})
    ASSERT_EQ(ctl_at(server.endpoint(), line).code, 0);
  write_text(folder_ / "password", "old\r\n");
  endpoints_ = {url};
  const auto running = agent({"--cacert=" + ca, "--cert=" + leaf + ".crt", "--key=" + leaf + ".key",
                              "--user=root", "--password-file=" + folder_ / "password"});
  ASSERT_TRUE(is_stored(1));
  ASSERT_EQ(run({{kCtl, "--endpoints=" + server.endpoint(), "--user=root:old", "user", "passwd", "root",
                  "--interactive=false"},
                 {},
                 "new\n"})
                .code,
            0);
  write_text(folder_ / "password", "new\n");
  server.stop();
  renew("second");
  server.launch();
  ASSERT_TRUE(
      wait_until(kWait, [&] { return ctl_at(server.endpoint(), "--user=root:new put key v").code == 0; }));
  EXPECT_TRUE(is_stored(2));
}

TEST_F(Continuous, TheAgeGrowsWhileUsersCannotBeSavedAlsoAcrossARestart) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  fs::create_directory(folder_ / "spool");
  const Words flags = {"--metrics-addr=" + metrics_, "--spool-dir=" + folder_ / "spool"};
  auto running = agent(flags);
  wait_until_current();
  EXPECT_EQ(page("/readyz"), "ok\n");
  fs::remove(folder_ / "spool");
  ASSERT_EQ(ctl_at(endpoints_[0], "user add annabel:pw").code, 0);
  ASSERT_TRUE(wait_until(kWait, [&] { return has(page("/readyz"), "s old"); }));
  EXPECT_GT(metric("errors_total"), 0);
  EXPECT_LT(metric("errors_total"), 15) << "of 50 intervals";
  EXPECT_TRUE(has(restore().err, "--accept-old-users"));
  EXPECT_EQ(restore({"--accept-old-users"}).code, 0);

  running.reset();
  fs::create_directory(folder_ / "spool");
  Command limited = command({"run", flags[0]});
  limited.argv.insert(limited.argv.begin(), {find_program("prlimit"), "--fsize=64"});
  running = std::make_unique<Process>(limited, folder_ / "limited");
  ASSERT_TRUE(wait_until(kWait, [&] { return metric("errors_total") > 0; }));
  EXPECT_GT(metric("age_seconds"), 5);
  EXPECT_LT(metric("age_seconds"), 600);
  running.reset();
  running = agent(flags);
  wait_until_current();
  EXPECT_TRUE(restore().code == 0 && has(read_text(output_), "annabel"));
}

TEST_F(Continuous, TheMetricsShowAnOverdueSnapshotWhileChangesAreStored) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  fs::create_directory(folder_ / "spool");
  const auto running =
      agent({"--metrics-addr=" + metrics_, "--spool-dir=" + folder_ / "spool", "--snapshot-interval=1s"});
  wait_until_current();
  ASSERT_EQ(metric("snapshot_interval_seconds"), 1);
  const auto overdue_seconds = [&] {
    return static_cast<double>(archive::now_ns()) / archive::kSecond - metric("snapshot_timestamp_seconds") -
           1;
  };
  fs::rename(folder_ / "spool", folder_ / "away");
  ASSERT_TRUE(wait_until(kWait, [&] { return has(running->err(), "cannot take a snapshot"); }));
  EXPECT_TRUE(is_stored(put("key")));
  EXPECT_GT(overdue_seconds(), 0);
  fs::rename(folder_ / "away", folder_ / "spool");
  EXPECT_TRUE(wait_until(kWait, [&] { return overdue_seconds() < 0; }));
}

TEST_F(Continuous, ALostOrDamagedChangeFileIsRepairedByASnapshot) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const auto running = agent({"--metrics-addr=" + metrics_});
  for (const bool is_lost : {true, false}) {
    for (const char* key : {"a", "b", "c"}) ASSERT_TRUE(is_stored(put(key)));
    const archive::Timeline timeline = archive_.timelines().at(0);
    const std::string name = timeline.changes_name(timeline.end() - 2);
    set_object(name, is_lost ? std::nullopt : std::optional(get_object(name) + "x"));
    ASSERT_TRUE(wait_until(kWait, [&] { return restore().code == 0; }));
    EXPECT_EQ(keys_in_file(output_), current_keys());
    EXPECT_TRUE(has(running->err(), name));
  }
  EXPECT_GE(metric("errors_total"), 2);
}

TEST_F(Continuous, ARevisionHasItsLastUsersAndATimeItsOwn) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  ASSERT_EQ(ctl_at(endpoints_[0], "user add annabel:pw").code, 0);
  const auto running = agent({"--metrics-addr=" + metrics_});
  ASSERT_TRUE(is_stored(put("key")));
  const std::string time = wait_until_current();
  ASSERT_EQ(ctl_at(endpoints_[0], "user delete annabel").code, 0);
  wait_until_current();
  EXPECT_TRUE(has(restore({"--revision=2"}).err, "for earlier ones, use --time"));
  EXPECT_FALSE(has(read_text(output_), "annabel"));
  EXPECT_TRUE(restore({"--time=" + time}).code == 0 && has(read_text(output_), "annabel"));
}

TEST_F(Continuous, AFencedSourceIsNotTakenForCurrent) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const auto running = agent({"--metrics-addr=" + metrics_});
  wait_until_current();
  etcdserverpb::AlarmRequest fence;
  etcdserverpb::AlarmResponse response;
  fence.set_action(etcdserverpb::AlarmRequest::ACTIVATE);
  fence.set_alarm(etcdserverpb::CORRUPT);
  ASSERT_TRUE(client_->connection()->call("/etcdserverpb.Maintenance/Alarm", fence, response).ok());
  EXPECT_TRUE(
      wait_until(kWait, [&] { return metric("age_seconds") > 1 && has(running->err(), "has taken over"); }));
}

// Prints the agent's memory and age with 1,000 new leases a second, across a round trip of 6 ms.
TEST_F(Continuous, BenchmarkOfLeases) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const uint16_t port = free_port();
  BadLink link(port, (*source_)[0].port());
  link.delay_ms = 3;
  endpoints_ = {"127.0.0.1:" + to_string(port)};
  const auto running = agent({"--interval=10s", "--metrics-addr=" + metrics_});
  ASSERT_TRUE(is_stored(1));
  const int count = 1000 * std::stoi(env_or("QUORATE_BACKUP_SECONDS", "60"));
  const int64_t began = archive::now_ns();
  put_leased(*client_, count, 1000);
  std::cout << count << " leases in " << (archive::now_ns() - began) / 1'000'000 << " ms; age "
            << metric("age_seconds") << " s\n";
  ASSERT_TRUE(is_stored(put("last")));
  const std::string status = read_text("/proc/" + to_string(running->pid()) + "/status");
  running->kill();
  ASSERT_EQ(restore().code, 0);
  EXPECT_EQ(count_right_ttls(output_), count);
  std::cout << "agent " << status.substr(status.find("VmHWM"), 19) << "\n";
}

}  // namespace
}  // namespace quorate::test::continuous
