// Data directories and a snapshot that releases wrote open in this build, and give the responses that the
// release gave. With QUORATE_MAKE_DATA (see make-data) each test first writes its directories and records the
// responses.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>

#include "base/crc32c.h"
#include "system/release/archive.h"
#include "system/release/client.h"
#include "system/release/directory.h"
#include "system/release/workload.h"

namespace quorate::test {
namespace {
namespace api = etcdserverpb;

struct Variant {
  std::string release;
  std::string engine;  // "mixed": a different one for each member
  bool killed = false;
  int members = 1;

  bool has_users() const { return release != "0.1.0"; }  // and v2 keys
  // Only this value makes 0.2.0 write a segment of version 2, so its clusters have users in version 1.
  bool has_huge_value() const { return release == "0.2.0" && members == 1; }
  bool has_checkpoints() const { return has_users() && release != "0.2.0"; }  // of leases, and index records
  bool has_quotas() const { return strverscmp(release.c_str(), "0.5.0") >= 0; }  // and leader priorities
  std::string engine_of(int member) const {
    return engine == "mixed" ? std::array{"rocksdb", "leveldb", "lmdb"}.at(member - 1) : engine;
  }

  std::string name() const { return engine + (killed ? "_killed_" : "_stopped_") + std::to_string(members); }
  std::string folder() const { return QUORATE_SOURCE_DIR "/tests/system/release/testdata/" + release + "/"; }
  std::string archive() const { return folder() + name() + ".tar.gz"; }
  std::string snapshot() const { return folder() + "snapshot.tar.gz"; }
  std::string responses_file() const { return folder() + "answers_" + std::to_string(members) + ".txt"; }
};

std::ostream& operator<<(std::ostream& out, const Variant& variant) {
  return out << variant.release << " " << variant.name();
}

void save_snapshot(const Server& server, const std::string& archive) {
  const TempDir folder;
  std::ofstream file(folder / "snapshot.db", std::ios::binary);
  grpc::ClientContext context;
  const auto stub = api::Maintenance::NewStub(server.connect());
  const auto stream = stub->Snapshot(&context, {});
  for (api::SnapshotResponse part; stream->Read(&part);) file << part.blob();
  ASSERT_EQ(stream->Finish().error_message(), "");
  file.close();
  pack(folder, "snapshot.db", archive);
}

// The facts of each member's directory in the archive.
std::vector<DirectoryFacts> inspect(const Variant& variant) {
  const TempDir copy;
  unpack(variant.archive(), copy);
  std::vector<DirectoryFacts> facts;
  for (int i = 1; i <= variant.members; ++i)
    facts.push_back(inspect_directory(copy / ("m" + std::to_string(i)), variant.engine_of(i)));
  return facts;
}

class ReleasedData : public testing::TestWithParam<Variant> {
 protected:
  void TearDown() override { set_default_token(""); }

  // The URLs in the member list are Unix sockets relative to the members' common working directory, so the
  // recorded directories claim no port.
  static ServerSetup setup_of(int i, const TempDir& folder, const std::vector<std::string>& flags = {}) {
    std::string cluster;
    for (int n = 1; n <= GetParam().members; ++n)
      cluster += (n == 1 ? "m" : ",m") + std::to_string(n) + "=unix://peer:" + std::to_string(n);
    const std::string name = "m" + std::to_string(i), peer = "unix://peer:" + std::to_string(i);
    ServerSetup setup{.flags = {"--name", name, "--data-dir", name, "--listen-peer-urls", peer,
                                "--initial-advertise-peer-urls", peer, "--initial-cluster", cluster,
                                "--advertise-client-urls", "unix://client:" + std::to_string(i),
                                "--strict-reconfig-check=false"},
                      .engine = "storage-" + GetParam().engine_of(i),
                      .launcher = {find_program("env"), "-C", folder.path()}};
    if (GetParam().has_users()) setup.flags.insert(setup.flags.end(), {"--enable-v2", "--bcrypt-cost=4"});
    if (GetParam().has_checkpoints())
      setup.flags.insert(setup.flags.end(), {"--feature-gates=LeaseCheckpoint=true", "--index-records=on"});
    if (GetParam().has_quotas()) {
      write_text(folder / (name + ".toml"), "[[quota]]\nprefix = 'txn/'\nsize = '1 MB'\nkeys = 1000\n");
      setup.flags.insert(setup.flags.end(), {"--limits-file=" + name + ".toml",
                                             "--leader-priority=" + std::to_string(12 - 3 * i)});
    }
    setup.flags.insert(setup.flags.end(), flags.begin(), flags.end());
    return setup;
  }

  void start(const TempDir& folder, const std::vector<std::string>& flags = {}) {
    servers_.clear();
    set_default_token("");
    for (int i = 1; i <= GetParam().members; ++i) {
      servers_.push_back(std::make_unique<Server>(quorate(), setup_of(i, folder, flags)));
      servers_.back()->launch();
    }
    for (const auto& server : servers_) ASSERT_TRUE(server->wait_ready()) << server->log();
  }

  // A member that cannot read its files logs an error, and may then get the right state from its log or
  // peers.
  void stop() {
    for (const auto& server : servers_)
      EXPECT_EQ(server->log().find(R"("level":"error")"), std::string::npos) << server->log();
    for (const auto& server : servers_) EXPECT_EQ(server->stop(), 0) << server->log();
  }

  void write(int64_t base) {
    if (GetParam().has_users()) {
      write_users(*servers_[0], base);
      write_v2_keys(*servers_[0], base);
    }
    write_round(*servers_[0], base);
  }

  void set_alarm(const std::string& action) {
    call_text(*servers_[0], "Alarm", "action: " + action + " memberID: 7 alarm: NOSPACE");
  }

  static std::string describe(const Server& server) {
    if (!GetParam().has_users()) return describe_store(server);
    log_in_as_root(server);
    std::string text = describe_store(server);
    text += describe_users(server);
    return text + describe_v2_keys(server);
  }

  // It takes writes, and what this build adds to the released data opens again.
  void check_writes_and_restart() {
    set_alarm("DEACTIVATE");
    write(300);
    const std::string written = describe(*servers_[0]);
    EXPECT_NE(written.find("txn/300"), std::string::npos);
    stop();
    ASSERT_NO_FATAL_FAILURE(start(folder_));
    for (const auto& server : servers_) EXPECT_EQ(describe(*server), written);
  }

  // The first round is in the engine's files after the restart. The second may be in the log alone.
  void write_both_rounds(const TempDir& folder) {
    ASSERT_NO_FATAL_FAILURE(start(folder));
    if (GetParam().has_users()) enable_auth(*servers_[0]);
    write(100);
    call_text(*servers_[0], "Compact", "physical: true revision: " + std::to_string(kCompacted));
    api::MemberAddRequest add;
    add.add_peerurls("unix://peer:9");
    add.set_islearner(true);
    api::MemberRemoveRequest remove;
    remove.set_id(call<api::MemberAddResponse>(*servers_[0], "MemberAdd", add).member().id());
    call(*servers_[0], "MemberRemove", remove);
    stop();
    ASSERT_NO_FATAL_FAILURE(start(folder, {"--max-request-bytes=40000000"}));
    if (GetParam().has_users()) log_in_as_root(*servers_[0]);
    if (GetParam().has_huge_value()) write_huge_value(*servers_[0]);
    write(200);
    set_alarm("ACTIVATE");
  }

  void make_archive() {
    const TempDir folder;
    ASSERT_NO_FATAL_FAILURE(write_both_rounds(folder));
    if (!GetParam().killed) {
      // All variants of one size must agree. The first, a single member, also saves the snapshot.
      if (!std::filesystem::exists(GetParam().responses_file()))
        write_text(GetParam().responses_file(), describe(*servers_[0]));
      for (const auto& server : servers_)
        ASSERT_EQ(describe(*server), read_text(GetParam().responses_file()));
      if (GetParam().has_users() && !std::filesystem::exists(GetParam().snapshot()))
        save_snapshot(*servers_[0], GetParam().snapshot());
      stop();
    } else {
      // kill9() waits for each exit, which would give the other engines time to store their entries.
      for (size_t i = servers_.size(); i-- > 0;) servers_[i]->process().signal(SIGKILL);
    }
    for (const auto& server : servers_) server->kill9();
    pack(folder, "m?", GetParam().archive());
  }

  // An engine may store an entry within 10 ms, so the kill can come too late.
  void make() {
    const auto is_behind = [](const DirectoryFacts& facts) { return facts.unapplied_entries > 0; };
    for (int attempt = 0; attempt < 20 && !HasFailure(); ++attempt) {
      ASSERT_NO_FATAL_FAILURE(make_archive());
      if (!GetParam().killed || std::ranges::all_of(inspect(GetParam()), is_behind)) return;
    }
  }

  const TempDir folder_;
  std::vector<std::unique_ptr<Server>> servers_;
};

void check_archive_has_what_it_is_for(const Variant& variant) {
  const std::vector<DirectoryFacts> all = inspect(variant);
  for (int i = 1; i <= variant.members; ++i) {
    SCOPED_TRACE("m" + std::to_string(i));
    const DirectoryFacts& facts = all[i - 1];
    EXPECT_EQ(facts.last_segment_version, variant.has_checkpoints()  ? 3U
                                          : variant.has_huge_value() ? 2U
                                                                     : 1U);
    EXPECT_EQ(facts.blob_files > 0, variant.release == "0.2.0" && variant.engine_of(i) == "rocksdb");
    if (variant.killed) {
      EXPECT_GT(facts.unapplied_entries, 0);
    }
  }
}

TEST_P(ReleasedData, OpensWhole) {
  if (env_or("QUORATE_MAKE_DATA", "") == GetParam().release) {
    ASSERT_NO_FATAL_FAILURE(make());
  }
  check_archive_has_what_it_is_for(GetParam());
  ASSERT_NO_FATAL_FAILURE(unpack(GetParam().archive(), folder_));
  ASSERT_NO_FATAL_FAILURE(start(folder_));
  for (const auto& server : servers_) EXPECT_EQ(describe(*server), read_text(GetParam().responses_file()));
  EXPECT_PRED_FORMAT2(testing::IsNotSubstring, "index records", servers_[0]->log()) << "they were converted";
  check_writes_and_restart();
}

class ConvertedData : public ReleasedData {};

// Starts with a large quota convert the data and then use the index records, and a small quota converts it
// back.
TEST_P(ConvertedData, OpensWhole) {
  ASSERT_NO_FATAL_FAILURE(unpack(GetParam().archive(), folder_));
  for (const char* logged : {"writing index records", "", "removing the index records"}) {
    const bool is_large = *logged != 'r';
    ASSERT_NO_FATAL_FAILURE(
        start(folder_, {is_large ? "--quota-backend-bytes=8589934593" : "--quota-backend-bytes=8589934592"}));
    const std::string log = servers_[0]->log();
    EXPECT_EQ(log.find(*logged == 0 ? "index records" : logged) != std::string::npos, *logged != 0) << log;
    EXPECT_EQ(describe(*servers_[0]), read_text(GetParam().responses_file()));
    stop();
  }
}

class ReleasedSnapshot : public ReleasedData {};

TEST_P(ReleasedSnapshot, RestoresWhole) {
  ASSERT_NO_FATAL_FAILURE(unpack(GetParam().snapshot(), folder_));
  ASSERT_NO_FATAL_FAILURE(start(folder_, {"--restore-from=snapshot.db", "--bump-revision=0"}));
  EXPECT_EQ(without_ids(describe(*servers_[0])), without_ids(read_text(GetParam().responses_file())));
  check_writes_and_restart();
}

class ReleasedCompactionSamples : public ReleasedData {};

TEST_P(ReleasedCompactionSamples, AreContinued) {
  const std::string archive = GetParam().folder() + "compaction_samples.tar.gz";
  const std::string file = "m1/member/compaction-samples";
  const auto add_sample = [&](const TempDir& folder) {
    const std::string before = read_text(folder / file);
    ASSERT_NO_FATAL_FAILURE(start(folder, {"--auto-compaction-retention=30s"}));
    call_text(*servers_[0], "Put", "key: 'k'");
    ASSERT_TRUE(wait_until(kCallLimit, [&] { return read_text(folder / file) != before; }));
    stop();
  };
  if (env_or("QUORATE_MAKE_DATA", "") == GetParam().release) {
    const TempDir folder;
    ASSERT_NO_FATAL_FAILURE(add_sample(folder));
    pack(folder, "m1", archive);
  }
  ASSERT_NO_FATAL_FAILURE(unpack(archive, folder_));
  const std::string released = read_text(folder_ / file);
  constexpr size_t kCrcBytes = 4;
  ASSERT_GT(released.size(), kCrcBytes);
  ASSERT_NO_FATAL_FAILURE(add_sample(folder_));
  EXPECT_TRUE(read_text(folder_ / file).starts_with(released.substr(0, released.size() - kCrcBytes)));
}

class ReleasedFile : public ReleasedData {
 protected:
  // Unpacks NAME.tar.gz into folder_. For make-data, `write` first fills the folder that is packed.
  void load(const std::string& name, const std::function<void(const TempDir&)>& write) {
    const std::string archive = GetParam().folder() + name + ".tar.gz";
    if (env_or("QUORATE_MAKE_DATA", "") == GetParam().release) {
      const TempDir folder;
      ASSERT_NO_FATAL_FAILURE(write(folder));
      pack(folder, "m?", archive);
    }
    unpack(archive, folder_);
  }
};

class ReleasedPartialEntry : public ReleasedFile {
 protected:
  // Long keys fill several batches, and compress well.
  static constexpr int kTxns = 50, kKeysPerTxn = 100;

  static bool has_partial_entry(const TempDir& folder) {
    const TempDir copy;
    std::filesystem::copy(folder / "m1", copy / "m1", std::filesystem::copy_options::recursive);
    return inspect_directory(copy / "m1", GetParam().engine).has_partial_entry;
  }

  void kill_during_delete(const TempDir& folder, Millis delay) {
    std::filesystem::remove_all(folder / "m1");
    ASSERT_NO_FATAL_FAILURE(start(folder, {"--memory-bytes=67108864"}));
    for (int i = 0; i < kTxns; ++i) {
      api::TxnRequest txn;
      for (int k = 0; k < kKeysPerTxn; ++k)
        txn.add_success()->mutable_request_put()->set_key(std::string(4000, 'd') +
                                                          std::to_string(i * kKeysPerTxn + k));
      call(*servers_[0], "Txn", txn);
    }
    call_text(*servers_[0], "Put", "key: 'kept'");
    call_text(*servers_[0], "Defragment", "");
    const std::jthread deleter([&] { try_as("", *servers_[0], "DeleteRange", "key: 'd' range_end: 'e'"); });
    std::this_thread::sleep_for(delay);
    servers_[0]->kill9();
  }

  std::string count_at(int64_t revision) {
    return call_text(*servers_[0], "Range",
                     "key: 'a' range_end: 'z' count_only: true revision: " + std::to_string(revision));
  }
};

// State record QST4.
TEST_P(ReleasedPartialEntry, IsAppliedOnceFromTheLog) {
  ASSERT_NO_FATAL_FAILURE(load("partial_entry_" + GetParam().engine, [&](const TempDir& folder) {
    for (Millis delay(10); delay < Millis(1000) && !HasFailure(); delay += delay / 10) {
      kill_during_delete(folder, delay);
      if (has_partial_entry(folder)) return;
    }
  }));
  ASSERT_TRUE(has_partial_entry(folder_));
  constexpr int64_t kDelete = 1 + kTxns + 2;
  for (int starts = 0; starts < 2; ++starts) {
    ASSERT_NO_FATAL_FAILURE(start(folder_));
    EXPECT_EQ(count_at(kDelete - 1), "count: " + std::to_string(kTxns * kKeysPerTxn + 1));
    EXPECT_EQ(count_at(kDelete), "count: 1");
    EXPECT_EQ(call<api::StatusResponse>(*servers_[0], "Status", api::StatusRequest()).header().revision(),
              kDelete);
    stop();
  }
  EXPECT_FALSE(has_partial_entry(folder_));
}

class ReleasedForceMarker : public ReleasedFile {
 protected:
  // The member was forced, and then got a learner, which never started.
  void SetUp() override {
    load("forced", [&](const TempDir& folder) {
      ASSERT_NO_FATAL_FAILURE(start(folder));
      stop();
      ASSERT_NO_FATAL_FAILURE(start(folder, {"--force-new-cluster"}));
      call_text(*servers_[0], "MemberAdd", "peerURLs: 'unix://peer:9' isLearner: true");
      stop();
    });
  }

  // Unpacking has made a copy. This puts the new birth time into the file, and keeps its other fields.
  void undo_copy() const {
    const std::string path = folder_ / "m1/member/forced";
    struct statx stat {};
    ASSERT_EQ(statx(AT_FDCWD, path.c_str(), 0, STATX_BTIME, &stat), 0);
    const int64_t born_ns = (stat.stx_mask & STATX_BTIME) == 0
                                ? 0
                                : stat.stx_btime.tv_sec * 1'000'000'000 + stat.stx_btime.tv_nsec;
    const std::string released = read_text(path);
    const std::string text =
        " " + std::to_string(born_ns) + released.substr(released.find(' ', released.find(' ') + 1));
    std::ofstream(path) << crc32c(text.data(), text.size()) << text;
  }

  static constexpr char kAwaitsSilence[] = "it is obeyed only if they are silent";
};

TEST_P(ReleasedForceMarker, LetsACopyBeForced) {
  ASSERT_TRUE(std::filesystem::exists(folder_ / "m1/member/forced"));
  ASSERT_NO_FATAL_FAILURE(start(folder_, {"--force-new-cluster"}));
  EXPECT_PRED_FORMAT2(testing::IsNotSubstring, "peer:9", call_text(*servers_[0], "MemberList", ""));
  EXPECT_PRED_FORMAT2(testing::IsNotSubstring, kAwaitsSilence, servers_[0]->log());
}

TEST_P(ReleasedForceMarker, ShowsThatAMemberWasAddedSince) {
  if (env_or("QUORATE_MAKE_DATA", "") == GetParam().release)
    GTEST_SKIP() << "only this build waits for silence";
  ASSERT_NO_FATAL_FAILURE(undo_copy());
  Server server(quorate(), setup_of(1, folder_, {"--force-new-cluster"}));
  server.launch();
  EXPECT_TRUE(wait_until(kCallLimit, [&] { return server.log().find(kAwaitsSilence) != std::string::npos; }))
      << server.log();
  EXPECT_EQ(server.stop(), 0) << server.log();
}

class ReleasedRootSetup : public ReleasedFile {};

// Each founder was started alone with ETCD_ROOT_PASSWORD, and killed. They now start without the variable.
TEST_P(ReleasedRootSetup, IsCompleted) {
  ASSERT_NO_FATAL_FAILURE(load("root_setup", [&](const TempDir& folder) {
    for (int i = 1; i <= GetParam().members; ++i) {
      ServerSetup setup = setup_of(i, folder);
      setup.launcher.push_back("ETCD_ROOT_PASSWORD=" + password_of("root"));
      Server server(quorate(), setup);
      server.launch();
      ASSERT_TRUE(
          wait_until(kCallLimit, [&] { return server.log().find("serving peer") != std::string::npos; }));
      server.kill9();
    }
  }));
  ASSERT_TRUE(std::filesystem::exists(folder_ / "m1/member/root-setup"));
  ASSERT_NO_FATAL_FAILURE(start(folder_));
  for (const auto& server : servers_) {
    EXPECT_EQ(try_as("", *server, "Put", "key: 'k'"), "etcdserver: user name is empty");
    EXPECT_EQ(try_as(log_in(*server, "root", password_of("root")), *server, "Put", "key: 'k'"), "ok");
  }
}

class ReleasedCopyMarker : public ReleasedFile {
 protected:
  static ServerSetup setup_of_clone(const TempDir& folder) {
    return setup_of(3, folder, {"--data-dir=m4", "--listen-peer-urls=unix://peer:4"});
  }
};

// m4 is a clone of m3, and has run beside it.
TEST_P(ReleasedCopyMarker, KeepsTheCloneOutWhileTheOriginalIsDown) {
  ASSERT_NO_FATAL_FAILURE(load("copy", [&](const TempDir& folder) {
    ASSERT_NO_FATAL_FAILURE(start(folder));
    stop();
    std::filesystem::copy(folder / "m3", folder / "m4", std::filesystem::copy_options::recursive);
    ASSERT_NO_FATAL_FAILURE(start(folder));
    Server clone(quorate(), setup_of_clone(folder));
    clone.launch();
    ASSERT_TRUE(wait_until(kCallLimit, [&] { return std::filesystem::exists(folder / "m4/member/copy"); }));
    EXPECT_EQ(clone.stop(), 0);
    stop();
  }));
  Server first(quorate(), setup_of(1, folder_)), clone(quorate(), setup_of_clone(folder_));
  first.launch();
  clone.launch();
  EXPECT_TRUE(wait_until(kCallLimit, [&] {
    return first.log().find("this process is a copy") != std::string::npos;
  })) << first.log();
}

// WAL version 3. A member with the gate LeaseCheckpoint was killed 40 s after the grant of lease 7.
TEST(LeaseCheckpointData, KeepsTheRemainingTime) {
  const TempDir folder;
  ASSERT_NO_FATAL_FAILURE(
      unpack(QUORATE_SOURCE_DIR "/tests/system/release/testdata/lease-checkpoints.tar.gz", folder));
  Server server(quorate(), {.flags = {"--data-dir", folder / "data"}, .engine = "storage-leveldb"});
  ASSERT_TRUE(server.start()) << server.log();
  api::LeaseTimeToLiveRequest request;
  request.set_id(7);
  const auto lease = call<api::LeaseTimeToLiveResponse>(server, "LeaseTimeToLive", request);
  EXPECT_EQ(lease.grantedttl(), 10'000);
  EXPECT_LT(lease.ttl(), 9'980);
  EXPECT_GT(lease.ttl(), 9'800);
  ASSERT_EQ(server.stop(), 0);
  EXPECT_EQ(inspect_directory(folder / "data", "leveldb").last_segment_version, 3u);
}

// WAL version 4. A standby was killed after it had followed the put of "after", with lease 7.
TEST(StandbyData, KeepsItsRoleAndCanBePromoted) {
  const TempDir folder;
  ASSERT_NO_FATAL_FAILURE(unpack(QUORATE_SOURCE_DIR "/tests/system/release/testdata/standby.tar.gz", folder));
  const std::string lost_source = "--standby-of=unix://" + folder / "nobody";
  Server server(quorate(),
                {.flags = {"--data-dir", folder / "data", lost_source}, .engine = "storage-leveldb"});
  ASSERT_TRUE(server.start()) << server.log();
  const std::string ctl = QUORATE_BINARY_DIR "/bin/quoratectl";
  const Ended promotion =
      run({{ctl, "--endpoints", server.endpoint(), "standby", "promote", "--force", "--bump-revision=0"}});
  EXPECT_NE(promotion.out.find("history up to revision 3"), std::string::npos) << promotion.err;
  api::LeaseTimeToLiveRequest request;
  request.set_id(7);
  request.set_keys(true);
  const auto lease = call<api::LeaseTimeToLiveResponse>(server, "LeaseTimeToLive", request);
  EXPECT_EQ(lease.grantedttl(), 10'000);
  EXPECT_EQ(lease.keys_size(), 1);
  ASSERT_EQ(server.stop(), 0);
  EXPECT_EQ(inspect_directory(folder / "data", "leveldb").last_segment_version, 4u);
}

// State record QST3. The member put "a" and "b" (with lease 7), overwrote "a", deleted "c", and was stopped.
TEST(IndexRecordsData, OpensWithoutAConversion) {
  const TempDir folder;
  ASSERT_NO_FATAL_FAILURE(
      unpack(QUORATE_SOURCE_DIR "/tests/system/release/testdata/index-records.tar.gz", folder));
  Server server(quorate(), {.flags = {"--data-dir", folder / "data", "--index-records=on"},
                            .engine = "storage-leveldb"});
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(server.log().find("index records"), std::string::npos) << server.log();
  api::RangeRequest request;
  request.set_key("a");
  request.set_range_end("z");
  const auto range = call<api::RangeResponse>(server, "Range", request);
  ASSERT_EQ(range.kvs_size(), 2);
  EXPECT_EQ(range.kvs(0).value(), "second");
  api::LeaseTimeToLiveRequest lease;
  lease.set_id(7);
  lease.set_keys(true);
  EXPECT_EQ(call<api::LeaseTimeToLiveResponse>(server, "LeaseTimeToLive", lease).keys_size(), 1);
}

// The stopped ones come first: they record the responses.
std::vector<Variant> variants(const std::string& release, const std::vector<std::string>& single_members,
                              const std::vector<std::string>& clusters) {
  std::vector<Variant> all;
  for (const bool killed : {false, true}) {
    for (const std::string& engine : single_members) all.push_back({release, engine, killed, 1});
    for (const std::string& engine : clusters) all.push_back({release, engine, killed, 3});
  }
  return all;
}

INSTANTIATE_TEST_SUITE_P(Release_0_1_0, ReleasedData,
                         testing::ValuesIn(variants("0.1.0", {"rocksdb", "leveldb"}, {"rocksdb", "leveldb"})),
                         [](const auto& test) { return test.param.name(); });
INSTANTIATE_TEST_SUITE_P(Release_0_2_0, ReleasedData,
                         testing::ValuesIn(variants("0.2.0", {"rocksdb", "leveldb", "lmdb"}, {"mixed"})),
                         [](const auto& test) { return test.param.name(); });
INSTANTIATE_TEST_SUITE_P(Release_0_3_0, ReleasedData,
                         testing::ValuesIn(variants("0.3.0", {"rocksdb"}, {"mixed"})),
                         [](const auto& test) { return test.param.name(); });
INSTANTIATE_TEST_SUITE_P(Release_0_3_0, ReleasedSnapshot, testing::Values(Variant{"0.3.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_4_0, ReleasedData,
                         testing::ValuesIn(variants("0.4.0", {"rocksdb"}, {"mixed"})),
                         [](const auto& test) { return test.param.name(); });
INSTANTIATE_TEST_SUITE_P(Release_0_4_0, ReleasedSnapshot, testing::Values(Variant{"0.4.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_5_0, ReleasedData,
                         testing::ValuesIn(variants("0.5.0", {"rocksdb"}, {"mixed"})),
                         [](const auto& test) { return test.param.name(); });
INSTANTIATE_TEST_SUITE_P(Release_0_5_0, ReleasedSnapshot, testing::Values(Variant{"0.5.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_5_0, ReleasedCompactionSamples,
                         testing::Values(Variant{"0.5.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_6_0, ReleasedData,
                         testing::ValuesIn(variants("0.6.0", {"rocksdb"}, {"mixed"})),
                         [](const auto& test) { return test.param.name(); });
INSTANTIATE_TEST_SUITE_P(Release_0_6_0, ReleasedSnapshot, testing::Values(Variant{"0.6.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_6_0, ReleasedCompactionSamples,
                         testing::Values(Variant{"0.6.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_6_0, ReleasedPartialEntry, testing::Values(Variant{"0.6.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_6_0, ReleasedForceMarker, testing::Values(Variant{"0.6.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_6_0, ReleasedRootSetup,
                         testing::Values(Variant{"0.6.0", "mixed", true, 3}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_7_0, ReleasedData,
                         testing::ValuesIn(variants("0.7.0", {"rocksdb"}, {"mixed"})),
                         [](const auto& test) { return test.param.name(); });
INSTANTIATE_TEST_SUITE_P(Release_0_7_0, ReleasedSnapshot, testing::Values(Variant{"0.7.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_7_0, ReleasedCompactionSamples,
                         testing::Values(Variant{"0.7.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_7_0, ReleasedPartialEntry, testing::Values(Variant{"0.7.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_7_0, ReleasedForceMarker, testing::Values(Variant{"0.7.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_7_0, ReleasedRootSetup,
                         testing::Values(Variant{"0.7.0", "mixed", true, 3}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_7_0, ReleasedCopyMarker,
                         testing::Values(Variant{"0.7.0", "mixed", false, 3}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_8_0, ReleasedData,
                         testing::ValuesIn(variants("0.8.0", {"rocksdb"}, {"mixed"})),
                         [](const auto& test) { return test.param.name(); });
INSTANTIATE_TEST_SUITE_P(Release_0_8_0, ReleasedSnapshot, testing::Values(Variant{"0.8.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_8_0, ReleasedCompactionSamples,
                         testing::Values(Variant{"0.8.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_8_0, ReleasedPartialEntry, testing::Values(Variant{"0.8.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_8_0, ReleasedForceMarker, testing::Values(Variant{"0.8.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_8_0, ReleasedRootSetup,
                         testing::Values(Variant{"0.8.0", "mixed", true, 3}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_8_0, ReleasedCopyMarker,
                         testing::Values(Variant{"0.8.0", "mixed", false, 3}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_9_0, ReleasedData,
                         testing::ValuesIn(variants("0.9.0", {"rocksdb"}, {"mixed"})),
                         [](const auto& test) { return test.param.name(); });
INSTANTIATE_TEST_SUITE_P(Release_0_9_0, ReleasedSnapshot, testing::Values(Variant{"0.9.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_9_0, ReleasedCompactionSamples,
                         testing::Values(Variant{"0.9.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_9_0, ReleasedPartialEntry, testing::Values(Variant{"0.9.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_9_0, ReleasedForceMarker, testing::Values(Variant{"0.9.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_9_0, ReleasedRootSetup,
                         testing::Values(Variant{"0.9.0", "mixed", true, 3}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_9_0, ReleasedCopyMarker,
                         testing::Values(Variant{"0.9.0", "mixed", false, 3}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_10_0, ReleasedData,
                         testing::ValuesIn(variants("0.10.0", {"rocksdb"}, {"mixed"})),
                         [](const auto& test) { return test.param.name(); });
INSTANTIATE_TEST_SUITE_P(Release_0_10_0, ReleasedSnapshot, testing::Values(Variant{"0.10.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_10_0, ReleasedCompactionSamples,
                         testing::Values(Variant{"0.10.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_10_0, ReleasedPartialEntry, testing::Values(Variant{"0.10.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_10_0, ReleasedForceMarker, testing::Values(Variant{"0.10.0", "rocksdb"}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_10_0, ReleasedRootSetup,
                         testing::Values(Variant{"0.10.0", "mixed", true, 3}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Release_0_10_0, ReleasedCopyMarker,
                         testing::Values(Variant{"0.10.0", "mixed", false, 3}),
                         [](const auto& test) { return test.param.engine; });
INSTANTIATE_TEST_SUITE_P(Releases, ConvertedData,
                         testing::Values(Variant{"0.1.0", "rocksdb", true}, Variant{"0.1.0", "leveldb"},
                                         Variant{"0.2.0", "lmdb", true}),
                         [](const auto& test) { return test.param.name(); });
INSTANTIATE_TEST_SUITE_P(Release_0_2_0, ReleasedSnapshot,
                         testing::Values(Variant{"0.2.0", "rocksdb"}, Variant{"0.2.0", "leveldb"},
                                         Variant{"0.2.0", "lmdb"}, Variant{"0.2.0", "memory"}),
                         [](const auto& test) { return test.param.engine; });

}  // namespace
}  // namespace quorate::test
