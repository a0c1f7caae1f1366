// `quoratectl backup` with real processes.
#include "core/backup/continuous.h"

namespace quorate::test::continuous {
namespace {

TEST_F(Continuous, RandomRevisionsAreRestoredInEveryField) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  std::mt19937_64 random(std::stoull(env_or("QUORATE_SEED", "1")));
  // Incompressible, and enough for several parts of an upload.
  for (int i = 0; i < (minio_.empty() ? 2 : 20); ++i) {
    std::string value(1 << 20, 0);
    for (char& byte : value) byte = static_cast<char>(random());
    put("large/" + to_string(i), value);
  }
  const auto running = agent({"--snapshot-interval=2s"});
  ASSERT_TRUE(is_stored(1));
  std::map<int64_t, Keys> recorded;
  for (int round = 0; round < 20; ++round) {
    const client::LeaseId lease = client_->grant(std::chrono::seconds(2))->id;
    for (uint64_t steps = 20 + random() % 20; steps > 0; --steps) {
      const std::string key = "k/" + to_string(random() % 60), value = to_string(random());
      using client::Op;
      const std::vector<Op> kinds[] = {
          {Op::put(key, value)},
          {Op::put(key, "", {.lease = lease})},
          {Op::del(KeyRange::prefix(key))},
          {Op::put(key, value), Op::del("other/" + value.substr(0, 1)), Op::put("other/x" + key, value)}};
      const client::Status status = client_->txn({.then = kinds[random() % 4]}).status();
      ASSERT_TRUE(status.ok() || status.code == client::Code::kNotFound) << status.to_string();
    }
    const client::Response all = *client_->get(KeyRange::prefix(""));
    recorded[all.revision] = keys_of(all);
    if (round % 5 != 4) continue;
    ASSERT_TRUE(is_stored(all.revision));
    ASSERT_TRUE(client_->compact(all.revision - static_cast<int64_t>(random() % 2 * 9)).ok());
    ASSERT_TRUE(wait_until(kWait, [&] {
      return round != 9 || client_->get(KeyRange::prefix(""))->revision > all.revision;
    })) << "no lease has expired";
  }
  const int64_t last = put("last");
  ASSERT_TRUE(is_stored(last));
  for (const auto& [revision, keys] : recorded)
    EXPECT_TRUE(restored({"--revision=" + to_string(revision)}) == keys) << revision;

  const auto& [revision, keys] = *std::next(recorded.begin(), 12);
  ASSERT_EQ(restore({"--revision=" + to_string(revision)}).code, 0);
  Server server(quorate(), {.flags = {"--restore-from=" + output_, "--bump-revision=0"}});
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_TRUE(keys_of(*connect({server.endpoint()}).get(KeyRange::prefix(""), {.revision = revision})) ==
              keys);
  const Ended verified = backup({"verify"});
  EXPECT_EQ(verified.code, 0) << verified.err;
}

TEST_F(Continuous, AMassDeleteIsFoundAndUndoneAfterTheSourceHasDied) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const auto running = agent({"--metrics-addr=" + metrics_});
  ASSERT_TRUE(is_stored(1));
  int64_t before = 0;
  for (int i = 0; i < 50; ++i) before = put("/app/" + to_string(i));
  const Keys keys = current_keys();
  ASSERT_TRUE(is_stored(before));
  const std::string time = wait_until_current();
  EXPECT_EQ(metric("revision"), before);
  ASSERT_EQ(client_->del(KeyRange::prefix("/app/"))->count, 50);
  ASSERT_TRUE(is_stored(put("after")));
  (*source_)[0].kill9();

  const nlohmann::json burst =
      nlohmann::json::parse(backup({"list", "-w", "json"}).out)["periods"][0]["bursts"][0];
  EXPECT_EQ(burst["revision"], before + 1);
  EXPECT_EQ(burst["deletes"], 50);
  EXPECT_EQ(burst["prefix"], "/app/");
  EXPECT_TRUE(has(restore({"--time=" + time}).out, "Restored revision " + to_string(before) + " "));
  EXPECT_EQ(keys_in_file(output_), keys);
  EXPECT_EQ(restored().size(), 1u);
  EXPECT_TRUE(has(restore({"--time=1h ago"}).err, "the backup begins at"));
  EXPECT_TRUE(has(restore({"--revision=999"}).err, "has the revisions 1 to " + to_string(before + 2)));
  running->signal(SIGTERM);
  EXPECT_EQ(running->wait(kWait), 0);
}

TEST_F(Continuous, WhatWasReceivedIsStoredWhenTheSourceIsKilled) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const auto running = agent({"--interval=3s"});
  ASSERT_TRUE(is_stored(1));
  // The agent's watch is older than this one, so it is served first.
  client::Watch watch = std::move(*client_->watch("key"));
  const int64_t revision = put("key");
  ASSERT_TRUE(watch.next().ok());
  put("flush");
  (*source_)[0].kill9();
  EXPECT_TRUE(is_stored(revision));
}

TEST_F(Continuous, SurvivesKillsASecondAgentAnElectionAndAnOutage) {
  ASSERT_NO_FATAL_FAILURE(start_source(3));
  std::unique_ptr<Process> first = agent({"--snapshot-interval=3s"});
  ASSERT_TRUE(is_stored(1));
  std::atomic<int64_t> revision = 0;
  std::jthread load([&](const std::stop_token& stop) {
    for (int i = 0; !stop.stop_requested(); ++i, std::this_thread::sleep_for(Millis(5)))
      if (const auto reply = client_->put("k" + to_string(i % 100), to_string(i)); reply.ok())
        revision = reply->revision;
  });
  std::mt19937 random(1);
  for (int kills = 0; kills < (kIsSoak ? 50 : 8); ++kills) {
    std::this_thread::sleep_for(Millis(random() % 500));
    first.reset();
    first = agent({"--snapshot-interval=3s"});
  }
  const auto second = agent();
  EXPECT_TRUE(wait_until(kWait, [&] { return has(second->err(), "another agent writes this backup"); }));
  (*source_)[source_->leader().value()].kill9();
  ASSERT_TRUE(is_stored(revision + 20));
  set_store_up(false);
  EXPECT_TRUE(wait_until(kWait, [&] { return has(second->err(), "cannot store the changes"); }));
  std::this_thread::sleep_for(Millis(kIsSoak ? 60'000 : 500));
  set_store_up(true);
  first.reset();
  load = {};
  ASSERT_TRUE(is_stored(put("last")));
  const Ended verified = backup({"verify"});
  EXPECT_EQ(verified.code, 0) << verified.err;
  EXPECT_EQ(restored(), current_keys());
}

TEST_F(Continuous, ABadObjectOrKeyIsNamedAndNothingIsWritten) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const auto running = agent();
  ASSERT_TRUE(is_stored(1));
  ASSERT_TRUE(is_stored(put("a")));
  const archive::Timeline timeline = archive_.timelines().at(0);
  const std::string changes = timeline.changes_name(timeline.end());
  const std::string snapshot = timeline.snapshot_name(timeline.snapshots.begin()->first);
  for (const char* key : {"b", "c"}) ASSERT_TRUE(is_stored(put(key)));
  running->kill();

  const auto expect_failure = [&](const Words& flags, const std::string& name, const std::string& cause) {
    const Ended ended = restore(flags);
    EXPECT_TRUE(ended.code == 1 && has(ended.err, name + ": ") && has(ended.err, cause))
        << cause << ": " << ended.err;
    EXPECT_FALSE(fs::exists(output_) || fs::exists(output_ + ".part"));
  };
  for (const std::string& name : {changes, snapshot}) {
    const std::string good = get_object(name);
    std::string altered = good, foreign;
    altered[good.size() - 40] ^= 1;
    archive::Header header = archive_.read(name);
    header.previous = "of another backup";
    archive::ObjectWriter writer(archive_.key, header, [&](std::string_view bytes) { foreign += bytes; });
    archive_.read(name, [&](std::string_view bytes) { writer.append(bytes); });
    writer.finish();
    const std::pair<std::optional<std::string>, const char*> faults[] = {
        {std::nullopt, "missing"}, {good.substr(0, good.size() - 29), "truncated"},   {"", "truncated"},
        {altered, "altered"},      {get_object(timeline.changes_name(0)), "foreign"}, {foreign, "foreign"}};
    for (const auto& [bytes, cause] : faults) {
      set_object(name, bytes);
      // A snapshot of another backup shows at the change file after it.
      expect_failure({}, name == snapshot && bytes == foreign ? timeline.changes_name(1) : name, cause);
      EXPECT_EQ(backup({"verify"}).code, 1) << cause;
    }
    set_object(name, good);
  }
  write_text(folder_ / "other", std::string(32, 'x'));
  expect_failure({"--key-file=" + folder_ / "other"}, snapshot, "another key");
  EXPECT_TRUE(has(backup({"run", "--key-file=" + folder_ / "other"}).err, "another key"));
  set_object(changes, std::nullopt);
  expect_failure({}, changes, "the last revision that can be reached is 2");
  EXPECT_EQ(restored({"--revision=2"}).size(), 1u);
}

TEST_F(Continuous, ExpiryKeepsTheRetainedTimeAndForeignObjects) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const Words foreign = {"timeline-000001/changes/notes.txt", "timeline-000001/full/0000000000-1",
                         "timeline-old/full/x"};
  std::unique_ptr<Process> running = agent({"--snapshot-interval=500ms", "--retain=0"});
  ASSERT_TRUE(is_stored(1));
  std::vector<int64_t> times;
  while (times.size() < 12 || archive_.timelines()[0].snapshots.size() < 5) {
    ASSERT_TRUE(is_stored(put("k" + to_string(times.size()))));
    times.push_back(archive::now_ns());
    std::this_thread::sleep_for(Millis(2));  // times are printed in milliseconds
  }
  running.reset();
  for (const std::string& name : foreign) set_object(name, "foreign");
  const size_t objects = archive_.store->list().size(), cutoff = times.size() - 5;
  const int64_t end_ns = archive_.read(archive_.timelines()[0].last_name()).time_ns;
  const uint64_t deleted = archive::expire(archive_, 1, end_ns - times[cutoff], {}).objects;
  EXPECT_GT(deleted, 2u);
  EXPECT_EQ(archive_.store->list().size(), objects - deleted);
  for (size_t i = cutoff; i < times.size(); ++i)
    EXPECT_EQ(restored({"--time=" + archive::format_time(times[i])}).size(), i + 1);

  const uint64_t end = archive_.timelines()[0].end();
  running = agent({"--snapshot-interval=200ms", "--retain=400ms"});
  EXPECT_TRUE(wait_until(kWait, [&] { return *archive_.timelines()[0].changes.begin() >= end; }));
  running.reset();
  for (const std::string& name : foreign) EXPECT_EQ(get_object(name), "foreign");
  EXPECT_EQ(restored(), current_keys());
}

TEST_F(Continuous, ARestoredSourceAndACompactedGapEachStartATimeline) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  std::unique_ptr<Process> running = agent();
  ASSERT_TRUE(is_stored(1));
  put("key", "common");
  Server& server = (*source_)[0];
  server.stop();
  fs::copy(server.data_dir(), folder_ / "copy", fs::copy_options::recursive);
  ASSERT_TRUE(server.start());
  put("key", "first");
  ASSERT_TRUE(is_stored(put("ready")));
  running.reset();

  // The same cluster ID, number of keys and last revision: only an earlier one differs.
  server.stop();
  fs::remove_all(server.data_dir());
  fs::rename(folder_ / "copy", server.data_dir());
  ASSERT_TRUE(server.start()) << server.log();
  put("key", "second");
  ASSERT_EQ(put("ready"), 4);
  running = agent();
  ASSERT_TRUE(is_stored(4, 2));
  EXPECT_TRUE(has(running->err(), "other events in revision 3"));
  EXPECT_TRUE(has(restore({"--revision=4"}).err, "choose one with --timeline"));
  EXPECT_EQ(std::get<0>(restored({"--revision=4", "--timeline=1"})["key"]), "first");
  EXPECT_EQ(std::get<0>(restored()["key"]), "second");
  running.reset();

  put("lost");
  const std::string in_gap = archive::format_time(archive::now_ns());
  ASSERT_TRUE(client_->compact(put("kept")).ok());
  running = agent();
  ASSERT_TRUE(is_stored(6, 3));
  EXPECT_TRUE(has(restore({"--time=" + in_gap}).err, "the last revision that can be reached is 4"));
  EXPECT_EQ(restore({"--revision=5"}).code, 1);
  EXPECT_EQ(backup({"verify"}).code, 0);
  running.reset();
  archive::expire(archive_, 3, 0, {});
  EXPECT_EQ(archive_.timelines().size(), 1u);
  EXPECT_EQ(restored(), current_keys());
}

TEST_F(Continuous, AnEmptiedStoreGetsANewSnapshot) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const auto running = agent();
  ASSERT_TRUE(is_stored(put("key")));
  for (const std::string& name : archive_.store->list()) archive_.store->remove(name);
  EXPECT_TRUE(wait_until(kWait, [&] { return restore().code == 0; }));
  EXPECT_EQ(keys_in_file(output_), current_keys());
}

TEST_F(Continuous, FollowsUsersAndNeedsRoot) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const auto ctl = [&](const std::string& endpoint, const std::string& line) {
    return ctl_at(endpoint, line).code;
  };
  for (const char* line : {"user add root:pw", "user add ann:old", "auth enable"})
    ASSERT_EQ(ctl(endpoints_[0], line), 0);
  EXPECT_TRUE(has(backup({"run", "--user=ann:old"}).err, "needs a user with the role root"));
  write_text(folder_ / "password", "pw\n");
  const auto running = agent({"--user=root", "--password-file=" + folder_ / "password"});
  ASSERT_TRUE(is_stored(1));
  const std::string before = archive::format_time(archive::now_ns());
  ASSERT_EQ(ctl(endpoints_[0], "--user=root:pw user add bob:new"), 0);
  const auto has_bob = [&](const Words& flags) {
    return restore(flags).code == 0 && has(read_text(output_), "bob");
  };
  EXPECT_FALSE(has_bob({"--time=" + before}));
  ASSERT_TRUE(wait_until(kWait, [&] { return has_bob({}); }));
  EXPECT_EQ(archive_.timelines()[0].snapshots.size(), 1u);
  Server server(quorate(), {.flags = {"--restore-from=" + output_}});
  server.launch();
  EXPECT_TRUE(wait_until(kWait, [&] { return ctl(server.endpoint(), "--user=bob:new user get bob") == 0; }));
  EXPECT_NE(ctl(server.endpoint(), "get key"), 0);
}

TEST_F(Continuous, MistakesAreNamed) {
  endpoints_ = {"127.0.0.1:" + to_string(free_port())};
  write_text(folder_ / "short", "password\n");
  const std::pair<Words, const char*> cases[] = {
      {{"run", "--command-timeout=200ms"}, "cannot connect to"},
      {{"run", "--retain=week"}, "such as 12h or 7d"},
      {{"run", "--retain=3m"}, "write 30d for a month, or 3m0s"},
      {{"run", "--retain=1.5m"}, "would mean minutes"},
      {{"run", "--retain=+3m"}, "would mean minutes"},
      {{"run", "--retain=3m0s", "--command-timeout=200ms"}, "cannot connect to"},
      {{"run", "--to=https://example.org/bucket"}, "s3://BUCKET/PREFIX"},
      {{"run", "--key-file=" + folder_ / "short"}, "at least 32 bytes"},
      {{"run", "--key-file="}, "must not be empty"},
      {{"list"}, "there is nothing to restore"},
      {{"verify"}, "there is nothing to restore"},
      {{"restore"}, "--output is required"},
      {{"restore", "--time=yesterday"}, "is not a time"},
      {{"restore", "--time=2199-01-01 00:00"}, "in the future"}};
  for (const auto& [words, cause] : cases) {
    const Ended ended = backup(words);
    EXPECT_TRUE(ended.code != 0 && has(ended.err, cause)) << cause << ": " << ended.err;
  }
}

// Prints whether the agent keeps up with a load, its memory, and the speed of a restore.
TEST_F(Continuous, Benchmark) {
  ASSERT_NO_FATAL_FAILURE(start_source());
  const auto running = agent({"--interval=10s"});
  ASSERT_TRUE(is_stored(1));
  const Ended load = run({{kBench, "put", "--endpoints=" + endpoints_[0], "--rate=10000",
                           "--duration=" + env_or("QUORATE_BACKUP_SECONDS", "60") + "s", "--clients=100"}},
                         Millis(3'600'000));
  ASSERT_EQ(load.code, 0) << load.err;
  const int64_t ended = archive::now_ns();
  ASSERT_TRUE(is_stored(put("last")));
  const int64_t stored = archive::now_ns();
  const std::string status = read_text("/proc/" + to_string(running->pid()) + "/status");
  running->kill();
  // From the first snapshot, so that all changes are applied.
  const archive::Timeline timeline = archive_.timelines().at(0);
  for (auto later = std::next(timeline.snapshots.begin()); later != timeline.snapshots.end(); ++later)
    archive_.store->remove(timeline.snapshot_name(later->first));
  const int64_t began = archive::now_ns();
  const int64_t changes = nlohmann::json::parse(restore({"-w", "json"}).out)["changes"];
  std::cout << load.out << "the last put was stored " << (stored - ended) / 1'000'000
            << " ms after the load\nagent " << status.substr(status.find("VmHWM"), 19) << "\nrestored "
            << changes << " changes, " << changes * archive::kSecond / (archive::now_ns() - began)
            << " a second\n";
}

}  // namespace
}  // namespace quorate::test::continuous
