// The procedures of docs/operate/restore.md, with real processes: ours, etcd 3.4 and its etcdctl. With
// QUORATE_ETCD_NEW set to an etcd 3.7.1 that has etcdutl beside it, they run against that instead.
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <random>
#include <set>
#include <sstream>

#include "backup/bolt.h"
#include "support/cluster/cluster.h"
#include "support/process_server/api_client.h"
#include "support/process_server/etcdctl.h"

namespace quorate::test {
namespace {
namespace api = etcdserverpb;
namespace fs = std::filesystem;
using Words = std::vector<std::string>;

constexpr int64_t kCompacted = 10;
constexpr char kNoBump[] = "--bump-revision=0";
constexpr char kQuoratectl[] = QUORATE_BINARY_DIR "/bin/quoratectl";

const ServerKind& etcd() { return etcd_371().binary.empty() ? etcd_34() : etcd_371(); }

// The tool for `snapshot status` and `snapshot restore`.
std::string etcdutl() {
  return etcd_371().binary.empty() ? etcdctl()
                                   : fs::path(etcd_371().binary).replace_filename("etcdutl").string();
}

bool contains(const std::string& text, const std::string& part) { return text.find(part) != text.npos; }

std::string output_of(const Words& command) {
  const Ended ended = run({command, {}, {}}, Millis(600'000));
  EXPECT_EQ(ended.code, 0) << testing::PrintToString(command) << "\n" << ended.err;
  return ended.out;
}

std::string ctl(const Server& server, Words words) {
  words.insert(words.begin(),
               {etcdctl(), "--endpoints", server.endpoint(), "--dial-timeout=30s", "--command-timeout=500s"});
  return output_of(words);
}

template <class Response = api::PutResponse>
Response call(UnaryCaller& caller, const std::string& method, const std::string& request_text) {
  const auto request = caller.request_of(method);
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(request_text, request.get())) << request_text;
  const auto result = caller.call(method, *request);
  EXPECT_TRUE(result.status.ok()) << method << ": " << result.status.error_message();
  const auto* response = dynamic_cast<const Response*>(result.message.get());
  return response != nullptr ? *response : Response();
}

grpc::Status put(UnaryCaller& caller, const std::string& key, const std::string& value) {
  api::PutRequest request;
  request.set_key(key);
  request.set_value(value);
  return caller.call("Put", request).status;
}

// History on both sides of a compaction, leases, and enough bytes for several steps of a save.
void fill(const Server& server) {
  UnaryCaller caller(server.connect());
  for (const char* lease : {"ID: 7 TTL: 7000", "ID: 256 TTL: 8000", "ID: 9 TTL: 9000"})
    call(caller, "LeaseGrant", lease);
  for (int i = 0; i < 40; ++i)
    ASSERT_TRUE(put(caller, "key/" + std::to_string(i % 15), std::string(i * i * 150, 'v')).ok());
  call(caller, "Put", R"(key: "leased" value: "\000\377" lease: 7)");
  call(caller, "Put", R"(key: "revoked" lease: 9)");
  call(caller, "LeaseRevoke", "ID: 9");
  call(caller, "DeleteRange", R"(key: "key/3" range_end: "key/5")");
  call(caller, "Compact", "physical: true revision: " + std::to_string(kCompacted));
}

// Keys, history, leases and HashKV up to a revision (0: the current one).
std::string state_of(const Server& server, int64_t revision = 0) {
  UnaryCaller caller(server.connect());
  if (revision == 0) revision = call<api::RangeResponse>(caller, "Range", "key: 'k'").header().revision();
  std::ostringstream out;
  for (int64_t at : {kCompacted, kCompacted + 20, revision}) {
    auto range = call<api::RangeResponse>(caller, "Range",
                                          R"(key: "\000" range_end: "\000" revision: )" + std::to_string(at));
    for (auto& kv : *range.mutable_kvs()) {
      kv.set_value(std::to_string(std::hash<std::string>()(kv.value())));
      out << at << ": " << kv.ShortDebugString() << "\n";
    }
  }
  const auto hash = call<api::HashKVResponse>(caller, "HashKV", "revision: " + std::to_string(revision));
  out << "hash " << hash.hash() << " compacted " << hash.compact_revision() << "\n";
  std::set<int64_t> ids;
  const auto leases = call<api::LeaseLeasesResponse>(caller, "LeaseLeases", "");
  for (const auto& lease : leases.leases()) ids.insert(lease.id());
  for (int64_t id : ids) {
    auto lease =
        call<api::LeaseTimeToLiveResponse>(caller, "LeaseTimeToLive", "keys: true ID: " + std::to_string(id));
    lease.clear_header();
    lease.clear_ttl();
    out << "lease " << lease.ShortDebugString() << "\n";
  }
  return out.str();
}

// Puts from another thread for as long as it lives, and times each.
class Writer {
 public:
  explicit Writer(const Server& server, Millis pause = Millis(0))
      : caller_(server.connect()), thread_([this, pause] { write(pause); }) {
    wait_until(Millis(30000), [&] { return count_ > 0; });
  }
  ~Writer() { stop(); }

  // The 99th percentile in milliseconds.
  double stop() {
    stopped_ = true;
    if (thread_.joinable()) thread_.join();
    std::sort(times_.begin(), times_.end());
    return times_.empty() ? 0 : times_[times_.size() * 99 / 100];
  }
  int count() const { return count_; }

 private:
  void write(Millis pause) {
    for (; !stopped_; ++count_) {
      const auto began = std::chrono::steady_clock::now();
      ASSERT_TRUE(put(caller_, "load/" + std::to_string(count_ % 50), std::to_string(count_)).ok());
      times_.push_back(
          std::chrono::duration<double, std::milli>(std::chrono::steady_clock::now() - began).count());
      std::this_thread::sleep_for(pause);
    }
  }

  UnaryCaller caller_;
  std::atomic<bool> stopped_ = false;
  std::atomic<int> count_ = 0;
  std::vector<double> times_;
  std::thread thread_;
};

// `snapshot restore` with the member's own flags.
void restore_with_etcd(const std::string& file, const Server& server) {
  Words command = {etcdutl(), "snapshot", "restore", file};
  const Words flags = server.command_line();
  for (size_t i = 0; i + 1 < flags.size(); ++i) {
    if (flags[i] == "--name" || flags[i] == "--data-dir" || flags[i] == "--wal-dir" ||
        flags[i].starts_with("--initial-"))
      command.insert(command.end(), {flags[i], flags[i + 1]});
  }
  output_of(command);
}

// Every file below a directory but Quorate's, with a hash of its contents.
std::string etcd_files(const std::string& directory) {
  return output_of(
      {find_program("sh"), "-c",
       R"(find "$0" -type f ! -path '*/member/quorate/*' ! -name identity ! -name 'not-for-*' -exec cksum {} + | sort)",
       directory});
}

// The commands that an import logs.
std::string way_back_in(const std::string& log) {
  constexpr std::string_view kField = R"("to-go-back":")";
  const size_t begin = log.find(kField) + kField.size();
  return contains(log, std::string(kField)) ? log.substr(begin, log.find('"', begin) - begin) : "false";
}

class Backup : public testing::Test {
 protected:
  void SetUp() override {
    if (etcd().binary.empty() || !etcdctl_is_34()) GTEST_SKIP() << "needs etcd and etcdctl 3.4";
  }

  // Returns the file's revision, by `snapshot status`, which also checks every page.
  int64_t save(const Server& server) {
    ctl(server, {"snapshot", "save", file_});
    const std::string status = output_of({etcdutl(), "snapshot", "status", file_});
    return std::atoll(status.c_str() + status.find(',') + 1);
  }

  // Starts it and expects a refusal, which a dry run has foretold.
  static void expect_refusal(Server& server, const Words& texts) {
    const Ended foretold = dry_run(server);
    EXPECT_EQ(foretold.code, 1);
    EXPECT_TRUE(contains(foretold.err, texts[0])) << texts[0] << "\n" << foretold.err;
    ASSERT_FALSE(server.start()) << server.log();
    EXPECT_EQ(server.process().wait(Millis(30000)), 1);
    for (const std::string& text : texts)
      EXPECT_TRUE(contains(server.log(), text)) << text << "\n" << server.log();
  }

  // --check-config with the server's flags, which must leave its files and the temporary directory as they
  // are.
  static Ended dry_run(const Server& server) {
    const TempDir temporary;
    const Words list = {find_program("sh"), "-c", R"(find "$0" -printf '%p %s %T@\n' 2>&1 | sort)",
                        server.data_dir()};
    const std::string before = output_of(list);
    Words command = server.command_line();
    command.push_back("--check-config");
    Ended ended = run({command, {"TMPDIR=" + temporary.path()}, {}}, Millis(120'000));
    EXPECT_EQ(output_of(list), before);
    EXPECT_TRUE(fs::is_empty(temporary.path()));
    return ended;
  }

  const TempDir folder_;
  const std::string file_ = folder_ / "backup.db";
  ServerKind program_ = etcd();  // a server reads it at each start, so assigning to it swaps the program
};

class BackupOfEngine : public Backup, public testing::WithParamInterface<const char*> {};

TEST_P(BackupOfEngine, MovesFromEtcdAndBackUnderLoad) {
  Server first(etcd());
  ASSERT_TRUE(first.start()) << first.log();
  fill(first);
  ctl(first, {"role", "add", "reader"});
  ctl(first, {"role", "grant-permission", "reader", "read", "key/", "--prefix"});
  ctl(first, {"user", "add", "alice:secret"});
  ctl(first, {"user", "grant-role", "alice", "reader"});
  const auto users_of = [](const Server& server) {
    return ctl(server, {"user", "list"}) + ctl(server, {"user", "get", "alice", "--detail"});
  };
  std::optional<Writer> writer(first);
  int64_t revision = save(first);
  writer.reset();

  Server ours(quorate(),
              {.flags = {"--restore-from", file_, kNoBump}, .engine = std::string("storage-") + GetParam()});
  ASSERT_TRUE(ours.start()) << ours.log();
  EXPECT_TRUE(contains(ours.log(), R"("phase":"loading")")) << ours.log();
  EXPECT_EQ(state_of(ours), state_of(first, revision));
  EXPECT_EQ(users_of(ours), users_of(first));
  ctl(ours, {"user", "add", "bob:other"});
  EXPECT_EQ(ours.stop(), 0);
  ASSERT_TRUE(ours.start()) << ours.log();
  EXPECT_TRUE(contains(ours.log(), "not restoring: the data came from this file")) << ours.log();
  writer.emplace(ours);
  revision = save(ours);
  writer.reset();
  EXPECT_EQ(ours.stop(), 0);
  expect_refusal(ours, {"already has data", "start without --restore-from"});  // another file by now
  ours.setup().flags.clear();
  ASSERT_TRUE(ours.start()) << ours.log();

  Server last(etcd());
  restore_with_etcd(file_, last);
  ASSERT_TRUE(last.start()) << last.log();
  EXPECT_EQ(state_of(last), state_of(ours, revision));
  EXPECT_EQ(users_of(last), users_of(ours));
  // etcd can also change the tree that we wrote.
  ctl(last, {"del", "--prefix", "key/1"});
  ctl(last, {"compaction", "--physical", std::to_string(revision + 1)});
  save(last);
}

INSTANTIATE_TEST_SUITE_P(All, BackupOfEngine, testing::Values("rocksdb", "leveldb", "memory"),
                         [](const auto& test) { return test.param; });

TEST_F(Backup, AuthenticationStaysOnInBothDirections) {
  const auto expect_enforced = [&](const Server& server, const std::string& reader) {
    const auto code_of = [&](Words words) {
      words.insert(words.begin(), {etcdctl(), "--endpoints", server.endpoint(), "--dial-timeout=30s"});
      return run({words, {}, {}}).code;
    };
    EXPECT_EQ(ctl(server, {reader, "get", "open"}), "open\n1\n");
    EXPECT_NE(code_of({reader, "get", "closed"}), 0);
    EXPECT_NE(code_of({reader, "snapshot", "save", folder_ / "refused.db"}), 0);
    EXPECT_NE(code_of({"snapshot", "save", folder_ / "refused.db"}), 0);
  };
  Server server(program_, {.flags = {"--bcrypt-cost=4"}});
  ASSERT_TRUE(server.start()) << server.log();
  for (const char* line :
       {"put open 1", "role add reader", "role grant-permission reader read open", "user add alice:a",
        "user grant-role alice reader", "user add root:r", "auth enable"})
    ctl(server, shell_words(line));
  expect_enforced(server, "--user=alice:a");
  server.stop();
  program_ = quorate();
  ASSERT_TRUE(server.start()) << server.log();
  expect_enforced(server, "--user=alice:a");
  ctl(server, {"--user=root:r", "user", "add", "bob:b"});
  ctl(server, {"--user=root:r", "user", "grant-role", "bob", "reader"});
  ctl(server, {"--user=root:r", "snapshot", "save", file_});

  Server theirs(etcd());
  restore_with_etcd(file_, theirs);
  ASSERT_TRUE(theirs.start()) << theirs.log();
  expect_enforced(theirs, "--user=bob:b");
}

TEST_F(Backup, ThreeMembersAreSavedDestroyedAndRestoredInBothWays) {
  Cluster cluster(
      quorate(),
      {{.engine = "storage-rocksdb"}, {.engine = "storage-leveldb"}, {.engine = "storage-memory"}});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  fill(cluster[0]);
  const std::string members = ctl(cluster[0], {"member", "list"});
  const auto cluster_id = [&] {
    const std::string fields = ctl(cluster[0], {"endpoint", "status", "-w", "fields"});
    return fields.substr(0, fields.find('\n'));
  };
  const std::string id_of_empty_members = cluster_id();
  for (bool with_etcd : {false, true}) {
    SCOPED_TRACE(with_etcd ? "snapshot restore" : "--restore-from");
    const std::string state = state_of(cluster[1]);
    cluster[0].kill9();
    cluster[2].kill9();
    save(cluster[1]);  // needs no quorum
    for (size_t i = 0; i < cluster.size(); ++i) {
      cluster[i].kill9();
      fs::remove_all(cluster[i].data_dir());
      if (with_etcd)
        restore_with_etcd(file_, cluster[i]);
      else
        cluster[i].setup().flags.insert(cluster[i].setup().flags.end(), {"--restore-from=" + file_, kNoBump});
    }
    ASSERT_TRUE(cluster.start()) << cluster.log();
    for (size_t i = 0; i < cluster.size(); ++i) {
      EXPECT_EQ(state_of(cluster[i]), state);
      if (!with_etcd) cluster[i].setup().flags.resize(cluster[i].setup().flags.size() - 2);
    }
    EXPECT_EQ(ctl(cluster[2], {"member", "list"}), members);
    EXPECT_EQ(cluster_id() == id_of_empty_members, with_etcd)
        << "a member that was not restored must be refused";
    // A member that has lost its engine's files gets the restored data from the others.
    ctl(cluster[2], {"put", "after", with_etcd ? "etcd" : "ours"});
    if (!with_etcd) continue;
    cluster[0].kill9();
    fs::remove_all(cluster[0].data_dir() + "/member/quorate/rocksdb-0000000000000001");
    ASSERT_TRUE(cluster.restart(0)) << cluster.log();
    EXPECT_EQ(state_of(cluster[0]), state_of(cluster[1]));
  }
}

TEST_F(Backup, AStoppedEtcdIsServedInPlaceAndStartsAgain) {
  Server server(program_, {.flags = {"--snapshot-count=20"}});
  ASSERT_TRUE(server.start()) << server.log();
  fill(server);
  // etcd 3.4's database does not record that it has applied these.
  UnaryCaller caller(server.connect());
  call(caller, "LeaseGrant", "ID: 11 TTL: 1000");
  call(caller, "LeaseRevoke", "ID: 256");
  call(caller, "DeleteRange", "key: 'none' range_end: 'nonf'");
  call(caller, "Txn",
       "compare { key: 'leased' target: VALUE value: 'other' } success { request_put { key: 'x' } }");
  call(caller, "Txn",
       "compare { key: 'key/' range_end: 'key0' target: VERSION result: GREATER version: 0 } "
       "failure { request_put { key: 'x' } }");
  ctl(server, {"alarm", "list"});
  const std::string state = state_of(server), members = ctl(server, {"member", "list"});
  const Identity identity = identity_of(server.connect());

  Server second(quorate(), {.flags = {"--data-dir", server.data_dir()}});
  expect_refusal(second, {"etcd is running"});
  server.stop();
  const std::string files = etcd_files(server.data_dir());
  program_ = quorate();
  EXPECT_TRUE(contains(dry_run(server).err, "the dry run succeeded"));
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_TRUE(contains(server.log(), "To go back")) << server.log();
  const std::string way_back = way_back_in(server.log());
  EXPECT_EQ(state_of(server), state);
  EXPECT_EQ(ctl(server, {"member", "list"}), members);
  EXPECT_EQ(identity_of(server.connect()).cluster, identity.cluster);
  ctl(server, {"put", "ours", "1"});
  server.kill9();
  output_of({quorate().binary, "migrate", "--to=leveldb", "--data-dir", server.data_dir()});
  server.setup().engine = "storage-leveldb";
  const std::string database = server.data_dir() + "/member/snap/db";
  EXPECT_FALSE(fs::exists(database)) << "a job would copy it as a backup";

  // An etcd that starts by mistake serves nothing, and the empty database that it leaves goes too.
  program_ = etcd();
  EXPECT_FALSE(server.start()) << server.log();
  program_ = quorate();
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(ctl(server, {"get", "ours"}), "ours\n1\n");
  EXPECT_FALSE(fs::exists(database));
  EXPECT_EQ(server.stop(), 0);

  // After the way back, neither side's data may be dropped in silence.
  output_of({find_program("sh"), "-ec", way_back});
  EXPECT_EQ(etcd_files(server.data_dir()), files);
  program_ = etcd();
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(state_of(server), state);
  ctl(server, {"put", "theirs", "1"});
  server.stop();
  program_ = quorate();
  expect_refusal(server, {"has changed since Quorate imported it"});
  fs::remove_all(server.data_dir() + "/member/snap");
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(ctl(server, {"get", "ours"}), "ours\n1\n");
}

TEST_F(Backup, AFailedStartLeavesEtcdsFilesAndEtcdNeverErasesOurLog) {
  Server server(program_, {.flags = {"--wal-dir", folder_ / "wal"}});
  ASSERT_TRUE(server.start()) << server.log();
  ctl(server, {"put", "k", "imported"});
  server.stop();
  Server other(quorate());
  ASSERT_TRUE(other.start()) << other.log();
  program_ = quorate();
  server.setup().flags.push_back("--listen-peer-urls=" + other.peer_url());
  EXPECT_FALSE(server.start()) << "the address is in use";
  server.setup().flags.pop_back();
  program_ = etcd();
  ASSERT_TRUE(server.start()) << server.log();
  server.stop();

  program_ = quorate();
  ASSERT_TRUE(server.start()) << server.log();
  ctl(server, {"put", "k", "ours"});
  EXPECT_EQ(server.stop(), 0);
  output_of({find_program("sh"), "-c", R"(rm -rf "$0"/member/snap "$1"/before-import "$1"/0*.wal)",
             server.data_dir(), folder_ / "wal"});
  program_ = etcd();
  EXPECT_FALSE(server.start()) << server.log();
  program_ = quorate();
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(ctl(server, {"get", "k"}), "k\nours\n");
  EXPECT_EQ(server.stop(), 0);
  fs::remove_all(server.data_dir() + "/member");
  expect_refusal(server, {"the log of an imported member"});
}

TEST_F(Backup, EmptyFoundersGetTheDataOfOneThatEtcdutlHasRestored) {
  Server source(quorate());
  ASSERT_TRUE(source.start()) << source.log();
  ctl(source, {"put", "restored", "1"});
  save(source);
  Cluster cluster(quorate(), std::vector<ServerSetup>(3));
  restore_with_etcd(file_, cluster[0]);
  for (const size_t i : {1, 2}) cluster[i].launch();
  ASSERT_TRUE(wait_until(Millis(60000), [&] {
    return contains(cluster[1].log(), "missing-founders") || contains(cluster[1].log(), "ready to serve");
  }));
  ASSERT_TRUE(contains(cluster[1].log(), cluster.name(0) + "=" + cluster[0].peer_url() + "\"]"))
      << cluster.log();
  ASSERT_TRUE(cluster.restart(0)) << cluster.log();
  ctl(cluster[1], {"put", "later", "2"});
  for (size_t i = 0; i < 3; ++i)
    EXPECT_EQ(ctl(cluster[i], {"get", "", "--prefix"}), "later\n2\nrestored\n1\n");
}

TEST_F(Backup, ARestoreThatIsCopiedOverTheDataIsRefused) {
  program_ = quorate();
  Server server(program_);
  const auto copy_from = [&](const std::string& directory) {
    output_of({find_program("cp"), "-a", "--sparse=always", directory + "/member", server.data_dir()});
  };
  const auto expect_backup_then_write = [&] {
    ASSERT_TRUE(server.start()) << server.log();
    EXPECT_EQ(ctl(server, {"get", "", "--prefix"}), "good\n1\n");
    EXPECT_FALSE(fs::exists(server.data_dir() + "/member/snap/db"));
    ctl(server, {"put", "mistake", "1"});
    EXPECT_EQ(server.stop(), 0);
  };
  ASSERT_TRUE(server.start()) << server.log();
  ctl(server, {"put", "good", "1"});
  save(server);
  ctl(server, {"put", "mistake", "1"});
  EXPECT_EQ(server.stop(), 0);
  output_of({etcdutl(), "snapshot", "restore", file_, "--data-dir", folder_ / "theirs"});
  output_of({kQuoratectl, "snapshot", "restore", file_, "--data-dir", folder_ / "ours"});
  copy_from(folder_ / "theirs");
  expect_refusal(server, {"a restore was copied over it"});
  copy_from(folder_ / "ours");
  expect_refusal(server, {"the files of two members"});

  fs::remove_all(server.data_dir() + "/member");
  copy_from(folder_ / "theirs");
  expect_backup_then_write();
  copy_from(folder_ / "theirs");
  expect_refusal(server, {"it was restored again"});
  fs::remove_all(server.data_dir() + "/member/quorate");
  expect_backup_then_write();

  // An etcd that is started by mistake serves nothing stale, and does not keep Quorate from starting.
  program_ = etcd();
  EXPECT_FALSE(server.start()) << server.log();
  program_ = quorate();
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(server.stop(), 0);
  copy_from(folder_ / "ours");
  expect_refusal(server, {"the files of two members"});
}

TEST_F(Backup, AMemberThatOnceJoinedRestoresWithItsUsualFlags) {
  Server first(quorate()),
      server(quorate(), {.flags = {"--initial-cluster-state=existing", "--restore-from", file_}});
  ASSERT_TRUE(first.start()) << first.log();
  ctl(first, {"put", "k", "v"});
  save(first);
  const Ended checked = dry_run(server);
  EXPECT_EQ(checked.code, 0);
  EXPECT_TRUE(contains(checked.err, R"("revision":"1000000002","keys":"1")")) << checked.err;
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(ctl(server, {"get", "k"}), "k\nv\n");
  EXPECT_EQ(server.stop(), 0);  // a running member changes its own files
  EXPECT_EQ(dry_run(server).code, 0);
}

// The files are sparse. In each, the first leaf claims the rest of 800 MB.
TEST_F(Backup, AFileThatClaimsMoreThanTheMemoryLimitIsRefusedInWords) {
  constexpr uint32_t kPages = 200'000;
  const std::pair<uint32_t, const char*> cases[] = {{1, "claims far more pages than its records fill"},
                                                    {799'000'000, "claims a record of over 256 MiB"},
                                                    {250'000'000, "there is not enough memory to read it"}};
  for (const auto& [value_bytes, text] : cases) {
    Server server(quorate(),
                  {.flags = {"--restore-from", file_, "--skip-hash-check"}, .engine = "storage-memory"});
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
    if (value_bytes == 250'000'000) continue;  // a sanitizer cannot run under such a limit
#else
    server.setup().launcher = {find_program("prlimit"), "--data=200000000"};
#endif
    std::string body;
    backup::BoltWriter writer(&body);
    writer.put("k", "v");
    writer.end_bucket("meta");
    writer.end_bucket("key");
    const uint64_t root = writer.finish().root;
    const uint32_t overflow = kPages - 3;
    std::memcpy(body.data() + 12, &overflow, sizeof overflow);
    std::memcpy(body.data() + 28, &value_bytes, sizeof value_bytes);
    write_text(file_, backup::BoltWriter::header({root, kPages}) + body);
    fs::resize_file(file_, kPages * backup::BoltWriter::kPageBytes);
    expect_refusal(server, {text});
    EXPECT_FALSE(fs::exists(server.data_dir()));
  }
}

TEST_F(Backup, ARestoreThatWasAskedForWronglyServesNoEmptyStore) {
  Server empty_flag(quorate(), {.flags = {"--restore-from="}});
  expect_refusal(empty_flag, {"--restore-from is empty"});

  std::ofstream(folder_ / "config.yaml") << "data-dir: " << folder_ / "data"
                                         << "\n";
  const auto check_with = [&](const std::string& variable) {
    const std::string command = variable + "=" + file_ +
                                " '" QUORATE_BINARY_DIR "/bin/quorate' --check-config " +
                                (variable.starts_with("ETCD") ? "--data-dir=" + folder_ / "data"
                                                              : "--config-file=" + folder_ / "config.yaml") +
                                " >" + folder_ / "out" + " 2>&1";
    EXPECT_NE(std::system(command.c_str()), 0) << command;
    std::stringstream output;
    output << std::ifstream(folder_ / "out").rdbuf();
    return output.str();
  };
  EXPECT_TRUE(contains(check_with("ETCD_RESTORE_FROM"), "use QUORATE_RESTORE_FROM"));
  EXPECT_TRUE(contains(check_with("QUORATE_RESTORE_FROM"), "cannot restore from"))
      << "the file does not exist";
}

// An older database beside the log is what a crash leaves.
TEST_F(Backup, AnEtcdWhoseLogIsAheadIsRefused) {
  const std::pair<const char*, const char*> writes[] = {
      {"Put", "key: 'k'"},
      {"DeleteRange", "key: 'leased'"},
      {"Txn",
       "compare { key: 'none' target: CREATE create_revision: 0 } success { request_put { key: 'x' } }"},
      {"LeaseGrant", "ID: 12 TTL: 1000"},
      {"LeaseRevoke", "ID: 256"},
      {"RoleAdd", "name: 'r'"}};
  Server server(program_, {.flags = {"--heartbeat-interval=10", "--election-timeout=100", "--wal-dir",
                                     folder_ / "wal"}});
  ASSERT_TRUE(server.start()) << server.log();
  fill(server);
  const std::string database = server.data_dir() + "/member/snap/db";
  for (const auto& [method, request] : writes) {
    SCOPED_TRACE(method);
    ctl(server, {"snapshot", "save", file_});
    UnaryCaller caller(server.connect());
    call(caller, method, request);
    server.stop();
    fs::rename(database, folder_ / "current");
    fs::copy_file(file_, database);
    program_ = quorate();
    expect_refusal(server,
                   {"log holds writes that its database lacks", "etcdctl snapshot save", "--restore-from"});
    EXPECT_FALSE(fs::exists(server.data_dir() + "/member/quorate.tmp") ||
                 fs::exists(folder_ / "wal/quorate"));
    fs::rename(folder_ / "current", database);
    program_ = etcd();
    ASSERT_TRUE(server.start()) << server.log();
  }
  const std::string state = state_of(server);
  ctl(server, {"snapshot", "save", file_});
  server.stop();
  program_ = quorate();
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(state_of(server), state);
}

TEST_F(Backup, AMemberOfAnEtcdClusterIsRefusedAndItsDirectoryCanBeRestored) {
  Cluster cluster(program_, std::vector<ServerSetup>(2));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  fill(cluster[0]);
  const std::string state = state_of(cluster[0]), database = cluster[0].data_dir() + "/member/snap/db";
  save(cluster[0]);
  ctl(cluster[0], {"put", "late", "1"});
  Server ours(quorate(), {.flags = {kNoBump, "--restore-from", cluster[0].data_dir()}});
  expect_refusal(ours, {"etcd is running"});
  cluster[1].kill9();
  cluster[0].kill9();
  const std::string files = etcd_files(cluster[0].data_dir());
  program_ = quorate();
  expect_refusal(cluster[0], {"one member of a cluster of 2", "etcdctl snapshot save", "--restore-from"});
  EXPECT_EQ(etcd_files(cluster[0].data_dir()), files);

  fs::copy_file(file_, database, fs::copy_options::overwrite_existing);
  expect_refusal(ours, {"log holds writes that its database lacks", "accept the loss"});
  EXPECT_FALSE(fs::exists(ours.data_dir()));
  ours.setup().flags.back() = database;
  ASSERT_TRUE(ours.start()) << ours.log();
  EXPECT_EQ(state_of(ours), state);
}

TEST_F(Backup, AnEtcdWithV2KeysIsRefused) {
  program_ = etcd_34();
  Server server(program_, {.flags = {"--enable-v2"}});
  ASSERT_TRUE(server.start()) << server.log();
  const Ended set =
      run({{etcdctl(), "--endpoints", server.client_url(), "set", "k", "v"}, {"ETCDCTL_API=2"}, {}});
  ASSERT_EQ(set.code, 0) << set.err;
  server.stop();
  program_ = quorate();
  server.setup().flags.clear();
  expect_refusal(server, {"keys of the v2 API"});
}

TEST_F(Backup, TheStreamIsEtcdsAndAnEmptyStoreRestores) {
  Server ours(quorate());
  ASSERT_TRUE(ours.start()) << ours.log();
  UnaryCaller caller(ours.connect());
  call(caller, "Alarm", "action: ACTIVATE memberID: 5 alarm: NOSPACE");
  const auto stub = api::Maintenance::NewStub(ours.connect());
  grpc::ClientContext context;
  const auto stream = stub->Snapshot(&context, {});
  std::vector<api::SnapshotResponse> messages;
  for (api::SnapshotResponse message; stream->Read(&message);) messages.push_back(message);
  ASSERT_TRUE(stream->Finish().ok());
  ASSERT_GT(messages.size(), 2u);
  EXPECT_EQ(messages.back().blob().size(), 32u);
  messages.pop_back();
  uint64_t remaining = 0;
  for (auto message = messages.rbegin(); message != messages.rend(); ++message) {
    EXPECT_EQ(message->remaining_bytes(), remaining);
    EXPECT_EQ(message->version(), "3.7.0");
    remaining += message->blob().size();
  }

  save(ours);
  Server theirs(etcd());
  restore_with_etcd(file_, theirs);
  ASSERT_TRUE(theirs.start()) << theirs.log();
  EXPECT_TRUE(contains(ctl(theirs, {"alarm", "list"}), "memberID:5 alarm:NOSPACE"));
  Server bumped(quorate(), {.flags = {"--restore-from", file_, "--bump-revision=500", "--mark-compacted"}});
  ASSERT_TRUE(bumped.start()) << bumped.log();
  EXPECT_TRUE(contains(ctl(bumped, {"get", "k", "-w", "json"}), R"("revision":501)"));
}

TEST_F(Backup, ClientsThatStallOrLeaveHoldNothingUp) {
  Server ours(quorate());
  ASSERT_TRUE(ours.start()) << ours.log();
  UnaryCaller caller(ours.connect());
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(put(caller, "k", std::string(1u << 20, 'v')).ok());
  const auto stub = api::Maintenance::NewStub(ours.connect()),
             other = api::Maintenance::NewStub(ours.connect());
  grpc::ClientContext stalled, leaving;
  api::SnapshotResponse message;
  const auto first = stub->Snapshot(&stalled, {}), second = other->Snapshot(&leaving, {});
  ASSERT_TRUE(first->Read(&message) && second->Read(&message));
  leaving.TryCancel();
  call(caller, "Compact", "physical: true revision: 31");
  EXPECT_EQ(save(ours), 31);
  EXPECT_LT(fs::file_size(file_), 2u << 20);
  EXPECT_EQ(ours.stop(), 0) << ours.log();
}

// The responses are those of etcd 3.7.1, for which 3.4 is no valid target either.
TEST(Downgrade, EveryTargetIsUnsupported) {
  Server server(etcd_371().binary.empty() ? quorate() : etcd_371());
  ASSERT_TRUE(server.start()) << server.log();
  UnaryCaller caller(server.connect());
  const auto error_of = [&](int action, const char* version) {
    api::DowngradeRequest request;
    request.set_action(static_cast<api::DowngradeRequest::DowngradeAction>(action));
    request.set_version(version);
    const grpc::Status status = caller.call("Downgrade", request).status;
    return std::to_string(status.error_code()) + " " + status.error_message();
  };
  // etcd serves clients before it has decided the cluster's version.
  ASSERT_TRUE(wait_until(Millis(30000), [&] { return !error_of(0, "3.4").starts_with("9 "); }));
  for (int action : {0, 1}) {
    for (const char* version : {"3.4", "3.4.1", "3.8.0-rc.1"})
      EXPECT_EQ(error_of(action, version), "3 etcdserver: invalid downgrade target version") << version;
    for (const char* version : {"", "3", "v3.6", "3..6", "3.6.0.1", "3.6-rc"})
      EXPECT_EQ(error_of(action, version), "3 etcdserver: wrong downgrade target version format") << version;
  }
  EXPECT_EQ(error_of(9, ""), "2 etcdserver: unknown method");
  EXPECT_EQ(call<api::DowngradeResponse>(caller, "Downgrade", "action: CANCEL").version(), "3.7");
}

double cpu_seconds(pid_t pid) {
  clockid_t clock = 0;
  timespec time{};
  EXPECT_TRUE(clock_getcpuclockid(pid, &clock) == 0 && clock_gettime(clock, &time) == 0);
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
}

// QUORATE_BACKUP_MIB of incompressible 4 KiB values are saved beside a writer, then restored. Prints figures.
TEST_F(Backup, Benchmark) {
  const uint64_t mib = std::stoull(env_or("QUORATE_BACKUP_MIB", "0"));
  if (mib == 0) GTEST_SKIP() << "set QUORATE_BACKUP_MIB, or run scripts/soak.d/40-backup";
  using Clock = std::chrono::steady_clock;
  const auto seconds_since = [](Clock::time_point then) {
    return std::chrono::duration<double>(Clock::now() - then).count();
  };
  ServerSetup setup{.flags = {"--quota-backend-bytes=-1"},
                    .engine = env_or("QUORATE_BACKUP_ENGINE", "storage-rocksdb")};
  Server server(quorate(), setup);
  ASSERT_TRUE(server.start()) << server.log();
  UnaryCaller caller(server.connect());
  std::mt19937_64 random(1);
  std::vector<uint64_t> value(512);
  for (uint64_t key = 0; key < mib * 256;) {
    api::TxnRequest txn;
    while (txn.success_size() < 128) {
      std::generate(value.begin(), value.end(), std::ref(random));
      api::PutRequest* request = txn.add_success()->mutable_request_put();
      request->set_key("/bench/" + std::to_string(key++));
      request->set_value(value.data(), value.size() * sizeof value[0]);
    }
    ASSERT_TRUE(caller.call("Txn", txn).status.ok());
  }
  // A restart ends the engine's background work, and frees what the load has left in memory.
  ASSERT_EQ(server.stop(), 0);
  output_of({find_program("sync")});
  ASSERT_TRUE(server.start()) << server.log();

  Writer before(server, Millis(1));
  ASSERT_TRUE(wait_until(Millis(60000), [&] { return before.count() > 3000; }));
  const double p99_before = before.stop();
  const uint64_t resident = resident_bytes(server.process().pid());
  uint64_t peak = resident;
  Writer during(server, Millis(1));
  double save_cpu = -cpu_seconds(server.process().pid());
  auto began = Clock::now();
  Process saving({{etcdctl(), "--endpoints", server.endpoint(), "snapshot", "save", file_}, {}, {}},
                 folder_ / "save");
  while (!saving.wait(Millis(20))) peak = std::max(peak, resident_bytes(server.process().pid()));
  const double save_seconds = seconds_since(began), p99_during = during.stop();
  save_cpu += cpu_seconds(server.process().pid());
  ASSERT_EQ(saving.wait(Millis(0)), 0) << saving.err();
  ASSERT_EQ(server.stop(), 0);
  fs::remove_all(server.data_dir());

  server.setup().flags.push_back("--restore-from=" + file_);
  began = Clock::now();
  server.launch();
  ASSERT_TRUE(server.wait_ready(Millis(3'600'000))) << server.log();
  const double restore_seconds = seconds_since(began),
               megabytes = static_cast<double>(fs::file_size(file_)) / 1e6;
  EXPECT_TRUE(contains(ctl(server, {"get", "/bench/", "--prefix", "--limit=1", "--keys-only", "-w", "json"}),
                       "\"count\":" + std::to_string(mib * 256)));
  EXPECT_LE(peak - resident, 128u << 20);
  std::cout << "file: " << megabytes << " MB\nsave: " << megabytes / save_seconds << " MB/s, "
            << ((peak - resident) >> 20) << " MiB of extra memory\nput p99: " << p99_before << " ms before, "
            << p99_during << " ms during the save (" << during.count()
            << " puts)\nrestore, until it serves: " << megabytes / restore_seconds
            << " MB/s\nserver CPU time: " << save_cpu << " s to save, " << cpu_seconds(server.process().pid())
            << " s to restore\n";
}

}  // namespace
}  // namespace quorate::test
