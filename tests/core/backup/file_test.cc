// The snapshot file, restore and import on a simulated disk: formats, damaged input, and crashes.
#include <gtest/gtest.h>
#include <openssl/sha.h>

#include <cstring>
#include <filesystem>

#include "backup/database.h"
#include "backup/etcd_log.h"
#include "backup/save.h"
#include "snapshot/receiver.h"
#include "support/process.h"
#include "support/snapshot/rig.h"
#include "wal/wal.h"
#include "wire/writer.h"

namespace quorate::test {
namespace {

using backup::BoltReader;
using backup::BoltWriter;
using plugin::Code;
using plugin::Status;
using Entries = std::map<std::string, std::string>;

constexpr char kRecorded[] = QUORATE_SOURCE_DIR "/tests/core/backup/testdata/etcd-3.7.1.tar.gz";
constexpr size_t kPage = BoltWriter::kPageBytes;

std::unique_ptr<Sha256> new_sha256() {
  struct Whole final : Sha256 {
    void add(std::string_view more) override { bytes += more; }
    std::string finish() override {
      std::string digest(kBytes, '\0');
      SHA256(reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size(),
             reinterpret_cast<uint8_t*>(digest.data()));
      return digest;
    }
    std::string bytes;
  };
  return std::make_unique<Whole>();
}

testing::AssertionResult is_ok(const Status& status) {
  return status.ok() ? testing::AssertionSuccess() : testing::AssertionFailure() << status.text();
}

testing::AssertionResult fails(const Status& status, std::string_view text) {
  if (!status.ok() && std::string_view(status.text()).find(text) != text.npos)
    return testing::AssertionSuccess();
  return testing::AssertionFailure() << "expected '" << text << "', got '" << status.text() << "'";
}

std::string bolt_file(const std::map<std::string, Entries>& buckets) {
  std::string body;
  BoltWriter writer(&body);
  for (const auto& [name, entries] : buckets) {
    for (const auto& [key, value] : entries) writer.put(key, value);
    writer.end_bucket(name);
  }
  const backup::BoltLayout layout = writer.finish();
  return BoltWriter::header(layout) + body;
}

Status read_bucket(const std::string& bytes, const std::string& bucket, Entries* out) {
  const auto files = plugin::make<FaultFiles>();
  files->put("/db", as_bytes(bytes));
  plugin::Ref<File> file;
  BoltReader reader;
  Status status = files->open("/db", plugin::kOpenRead, file.out());
  if (status.ok()) status = reader.open(file.get(), bytes.size());
  if (!status.ok()) return status;
  return reader.for_each(bucket, [&](std::string_view key, std::string_view value) {
    out->emplace(key, value);
    return Status();
  });
}

template <typename T>
std::string patched(std::string bytes, size_t offset, T value) {
  std::memcpy(bytes.data() + offset, &value, sizeof value);
  return bytes;
}

// Long keys make narrow branches, so these sizes end on every boundary of a tree of up to five levels.
TEST(Bolt, TreesOfEveryShapeAreReadBackAndHaveNoBranchOfOneChild) {
  Entries entries;
  for (int count = 0; count < 40; ++count) {
    const std::string file = bolt_file({{"b", entries}, {"empty", {}}});
    Entries read;
    ASSERT_TRUE(is_ok(read_bucket(file, "b", &read))) << count;
    ASSERT_TRUE(read == entries) << count;
    for (size_t page = 0; page < file.size(); page += kPage) {
      EXPECT_FALSE(file.substr(page + 8, 4) == std::string("\1\0\1\0", 4)) << count;
    }
    entries[std::to_string(100 + count).append(1500, 'k')] = std::string(18900, 'v');
  }
}

TEST(Bolt, NoBucketExceedsItsBound) {
  std::mt19937_64 random(1);
  for (int round = 0; round < 300; ++round) {
    const uint64_t most = uint64_t{1} << (random() % 18), count = random() % (1 + 3'000'000 / (most + 40));
    const std::string key(18, 'k'), value(most, 'v');
    BoltWriter writer(nullptr);
    const uint64_t before = writer.pages();
    uint64_t bytes = 0;
    for (uint64_t i = 0; i < count; ++i) {
      // Equal sizes can waste the same in every leaf.
      const size_t size = round % 2 == 0 ? most - most / 3 * round / 300 : random() % most;
      writer.put(key, std::string_view(value).substr(0, size));
      bytes += key.size() + size;
    }
    writer.end_bucket("key");
    ASSERT_LE(writer.pages() - before, BoltWriter::max_pages(count, bytes)) << "round " << round;
  }
}

TEST(Bolt, DamageIsNamed) {
  // Pages: 2 to 7 and 8 to 12 are leaves, 13 is their branch.
  const std::string good =
      bolt_file({{"b", {{"a", std::string(24500, 'v')}, {"b", std::string(17000, 'v')}}}});
  constexpr size_t kLeaf = 2 * kPage, kBranch = 13 * kPage;
  const std::pair<std::string, const char*> cases[] = {
      {std::string(3 * kPage, 'x'), "not an etcd snapshot"},
      {good.substr(0, good.size() - kPage), "truncated: it has 14 of 15 pages"},
      {patched(patched(good, 40, 'x'), kPage + 40, 'x'), "neither of its two headers"},
      {patched(good, kBranch + 24, uint64_t{13}), "page 13 is used twice"},
      {patched(good, kBranch + 40, uint64_t{2}), "page 2 is used twice"},
      {patched(good, kBranch + 24, uint64_t{99}), "page 99 is referred to and does not exist"},
      {patched(patched(good, kBranch + 24, uint64_t{8}), kBranch + 40, uint64_t{2}), "keys out of order"},
      {patched(good, kLeaf, uint64_t{4}), "wrong header"},
      {patched(good, kLeaf + 8, uint16_t{16}), "neither a branch nor a leaf"},
      {patched(good, kLeaf + 10, uint16_t{0}), "is empty"},
      {patched(good, kLeaf + 10, uint16_t{65535}), "more elements than fit"},
      {patched(good, kLeaf + 12, UINT32_MAX), "extends past the last page"},
      {patched(good, kLeaf + 16, uint32_t{1}), "kind that etcd does not write"},
      {patched(good, kLeaf + 20, uint32_t{0}), "overlap"},
      {patched(good, kLeaf + 28, UINT32_MAX), "extends past its end"}};
  Entries read;
  for (const auto& [bytes, text] : cases) EXPECT_TRUE(fails(read_bucket(bytes, "b", &read), text));
  EXPECT_TRUE(is_ok(read_bucket(patched(good, 40, 'x'), "b", &read))) << "one valid header is enough";
}

TEST(Bolt, LargeNodesAreReadRecordByRecord) {
  const Entries entries = {{"a", std::string(5u << 20, 'v')}, {"b", "small"}};
  Entries read;
  ASSERT_TRUE(is_ok(read_bucket(bolt_file({{"b", entries}}), "b", &read)));
  EXPECT_TRUE(read == entries);
}

// What etcd 3.7.1 wrote (see make-data), unpacked once.
const TempDir& recorded() {
  static const TempDir folder;
  static const Ended unpacked =
      run({{find_program("tar"), "--no-same-owner", "-xzf", kRecorded, "-C", folder.path()}});
  EXPECT_EQ(unpacked.code, 0) << unpacked.err;
  return folder;
}

// The files of a recorded directory by relative path, without most of the zeros that end the log and the
// database.
const Entries& recorded_files(const std::string& name) {
  static std::map<std::string, Entries> all;
  Entries& files = all[name];
  if (!files.empty()) return files;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(recorded() / name)) {
    if (!entry.is_regular_file()) continue;
    std::string bytes = read_text(entry.path());
    bytes.resize(std::min<size_t>(bytes.size(), 256u << 10));
    files[entry.path().lexically_relative(recorded() / name)] = bytes;
  }
  return files;
}

// A machine with one engine, whose member is at /new.
struct Machine {
  explicit Machine(const std::string& engine = "memory") : rig(&executor, engine, 1), files(*rig.files) {
    environment = {rig.runtime,
                   [this] {
                     if (!executor.step()) executor.advance(1'000'000);
                   },
                   {rig.engine, rig.is_volatile ? uint64_t{plugin::kCapVolatile} : 0, {}},
                   new_sha256,
                   {}};
    node.data_directory = "/new";
    node.engine_name = engine;
    node.initial_cluster = {{"default", {"http://localhost:1"}}};
    node.wal_segment_bytes = 64u << 10;
  }
  ~Machine() { close(); }

  void close() {
    if (rig.store) mvcc::Store::retire(std::move(rig.store))();
    executor.kill();
  }
  void put(const std::string& path, const std::string& bytes) {
    files.make_dirs(path.substr(0, std::max<size_t>(path.rfind('/'), 1)));
    files.put(path, as_bytes(bytes));
  }
  void put_all(const std::string& directory, const Entries& all) {
    for (const auto& [name, bytes] : all) put(std::filesystem::path(directory) / name, bytes);
  }
  Status restore(const std::string& bytes, RestoreOptions options = {}) {
    put(options.path = "/backup.db", bytes);
    options.bump_revision = options.bump_revision.value_or(0);
    return quorate::restore(environment, node, options, &restored);
  }
  Status import() { return import_etcd(environment, node, &restored); }

  // As a start does: the log names the engine's directory.
  Status open() {
    server::DataDir directory;
    wal::Recovered log;
    std::unique_ptr<wal::Wal> wal;
    Status status = directory.open(files, node.data_directory, node.wal_directory);
    if (status.ok())
      status =
          wal::Wal::recover(rig.runtime, {directory.wal_directory(), node.wal_segment_bytes}, &log, &wal);
    if (!status.ok()) return status;
    const std::string path = directory.path(log.base.directory);
    if (rig.is_volatile) rig.options.load = snapshot::load_kept(&files, path, true);
    return mvcc::Store::open(rig.runtime, rig.engine.get(), path, {}, rig.options, {}, &rig.store,
                             &recovered);
  }
  // What the host does before it opens the directory.
  Status prepare() {
    Status status = needs_import(files, node) ? import() : check_restored_directory(files, node);
    if (status.ok()) mark_stale_files(files, nullptr, node);
    return status;
  }
  std::string hash() { return std::to_string(rig.hash_kv(*rig.store).hash) + "\n"; }

  Status save(std::string* file, const std::function<void()>& meanwhile = {}) {
    std::optional<backup::Saver> saver;
    rig.store->freeze([&](const Status&, mvcc::Store::Frozen frozen) {
      saver.emplace(std::move(frozen),
                    std::vector<backup::Member>{{7, "a \"name\"\n", {"http://p:1"}, {}, true}}, new_sha256());
    });
    while (!saver) environment.turn();
    for (std::string_view bytes; !saver->done(); *file += bytes) {
      if (Status s = saver->step(&bytes); !s.ok()) return s;
      if (meanwhile) meanwhile();
    }
    EXPECT_EQ(file->size(), saver->size());
    *file += saver->digest();
    return {};
  }

  ManualExecutor executor;
  MemberRig rig;
  FaultFiles& files;
  RestoreEnvironment environment;
  NodeOptions node;
  Restored restored;
  mvcc::Recovered recovered;
};

TEST(Snapshot, CarriesEverythingOfOneMomentFromAnyEngineToAnyOther) {
  const Entries records = {{"alarm/ab/1", "1"},
                           {"auth/enabled", "1"},
                           {"auth/revision", "9"},
                           {"auth/role/r", "\x0a\x01r"},
                           {"auth/user/a/b",
                            "\x0a\x03"
                            "a/b"},
                           {"lease/ffffffffffffff01", "60"},
                           {"unknown/" + std::string(40000, 'n'), std::string(2u << 20, 'v')},
                           {"unknown/short", "v"}};
  for (size_t i = 0; i < kEngines.size(); ++i) {
    SCOPED_TRACE(kEngines[i]);
    Machine from(kEngines[i]), to(kEngines[(i + 1) % kEngines.size()]);
    from.rig.create();
    from.rig.write(1000, 3000);
    from.rig.store->apply(Index(++from.rig.index), Term(9), [&](mvcc::Apply& apply) {
      apply.put("longer than a chunk", std::string(3u << 20, 'v'), 0);
      apply.set_meta("lease/0", "");  // the rig makes one, and no client can
      for (const auto& [name, value] : records) apply.set_meta(name, value);
      for (const char* name : {"member/7", "removed/8", "cluster_version"}) apply.set_meta(name, "old");
    });
    const std::string contents = from.rig.contents(*from.rig.store), hash = from.hash();
    const int64_t revision = from.rig.store->revision(), compacted = from.rig.store->compacted();
    std::string file;
    ASSERT_TRUE(is_ok(from.save(&file, [&] {
      from.rig.write(30);
      from.executor.advance(100'000'000);
    })));
    ASSERT_GT(from.rig.store->compacted(), compacted);

    Entries members;
    backup::Member member;
    ASSERT_TRUE(is_ok(read_bucket(file, "members", &members)));
    ASSERT_TRUE(backup::parse_member(members["7"], &member)) << members["7"];
    EXPECT_TRUE(member.name == "a \"name\"\n" && member.is_learner && member.peer_urls.size() == 1);

    ASSERT_TRUE(is_ok(to.restore(file)));
    ASSERT_TRUE(is_ok(to.open()));
    EXPECT_TRUE(to.rig.contents(*to.rig.store) == contents);
    EXPECT_EQ(to.hash(), hash);
    EXPECT_EQ(to.recovered.revision, revision);
    EXPECT_EQ(to.recovered.compacted, compacted);
    Entries kept(to.recovered.meta.begin(), to.recovered.meta.end());
    EXPECT_GT(std::erase_if(
                  kept, [](const auto& r) { return r.first.starts_with("lease/") && r.first.size() < 9; }),
              5u);
    EXPECT_TRUE(kept == records);
  }
}

TEST(Snapshot, IsNotMadeFromAnEngineThatLostARecord) {
  Machine machine;
  plugin::Store* engine = nullptr;
  machine.rig.options.load = [&](plugin::Store* opened) {
    engine = opened;
    return Status();
  };
  machine.rig.create();
  machine.rig.store->apply(Index(1), Term(1), [](mvcc::Apply& apply) { apply.put("k", "v", 0); });
  machine.executor.advance(1'000'000'000);
  const mvcc::RecordKey key({2, 0}, false);
  const plugin::WriteOp removal{plugin::WriteKind::kDelete, mvcc::kRecordsKeyspace, key.view(), {}};
  ASSERT_TRUE(is_ok(engine->write({&removal, 1}, 1)));
  std::string file;
  EXPECT_TRUE(fails(machine.save(&file), "no record of revision 2"));
  Entries read;
  EXPECT_TRUE(fails(read_bucket(file, "key", &read), "truncated"));
}

TEST(Snapshot, BeginsBeforeTheKeysAreReadAndIsPaddedLittle) {
  Machine machine;
  machine.rig.create();
  machine.rig.store->apply(Index(1), Term(1), [](mvcc::Apply& apply) {
    for (int i = 0; i < 2000; ++i) apply.put("key" + std::to_string(i), std::string(4100, 'v'), 0);
  });
  std::string file;
  std::vector<size_t> sizes;  // before each step's bytes are added
  ASSERT_TRUE(is_ok(machine.save(&file, [&] { sizes.push_back(file.size()); })));
  ASSERT_GT(sizes.size(), 8u);
  EXPECT_EQ(sizes[1], 2 * kPage);
  EXPECT_LT(file.size(), machine.rig.store->logical_size() * 104 / 100);
}

TEST(Etcd37, StatusAndHashAreEtcds) {
  Machine machine;
  ASSERT_TRUE(is_ok(machine.restore(read_text(recorded() / "snapshot.db"))));
  ASSERT_TRUE(is_ok(machine.open()));
  EXPECT_EQ(machine.hash(), read_text(recorded() / "hash"));
  EXPECT_EQ(machine.recovered.compacted, 20);
  const Entries records(machine.recovered.meta.begin(), machine.recovered.meta.end());
  EXPECT_TRUE(records.contains("auth/user/alice") && records.contains("auth/role/reader"));
  EXPECT_EQ(records.rbegin()->second, "86400") << records.rbegin()->first;

  SnapshotStatus status;
  ASSERT_TRUE(is_ok(snapshot_status(machine.files, new_sha256, "/backup.db", &status)));
  std::ostringstream line;
  line << std::hex << status.hash << std::dec << ", " << status.revision << ", " << status.total_keys << ", "
       << (status.total_size + 500) / 1000 << " kB, " << status.version << "\n";
  EXPECT_EQ(line.str(), read_text(recorded() / "status"));
}

TEST(Etcd37, ABumpedRevisionIsKeptOrMade) {
  Machine imported, restored;
  imported.put_all("/new", recorded_files("bumped"));
  ASSERT_TRUE(is_ok(imported.import()));
  ASSERT_TRUE(is_ok(restored.restore(read_text(recorded() / "snapshot.db"), {"", 1000, true})));
  for (Machine* machine : {&imported, &restored}) {
    ASSERT_TRUE(is_ok(machine->open()));
    EXPECT_EQ(machine->recovered.revision, 1044);
    EXPECT_EQ(machine->recovered.compacted, 1044);
    EXPECT_EQ(machine->recovered.keys, 26u);
  }
  EXPECT_EQ(imported.hash(), restored.hash());
}

TEST(Restore, RefusesBadInputAndLeavesNothing) {
  const std::string good = read_text(recorded() / "snapshot.db");
  const std::string bare = good.substr(0, good.size() - Sha256::kBytes);
  const std::string flipped = patched(good, good.size() - 1, static_cast<char>(~good.back()));
  const auto record = [](int64_t revision, bool tombstone) {
    const mvcc::KeyValueView kv =
        tombstone ? mvcc::KeyValueView{.key = "k"} : mvcc::KeyValueView{"k", "v", 2, revision, 1, 0};
    return Entries::value_type(as_text(mvcc::RecordKey({revision, 0}, tombstone).view()),
                               as_text(mvcc::encode(kv).view()));
  };
  const auto with_keys = [](const Entries& keys, const Entries& roles = {}) {
    const std::string file = bolt_file({{"authRoles", roles}, {"key", keys}, {"meta", {}}});
    const auto sha256 = new_sha256();
    sha256->add(file);
    return file + sha256->finish();
  };
  const std::string gap = with_keys({record(2, false), record(4, false)});
  const std::tuple<std::string, RestoreOptions, const char*> cases[] = {
      {"", {}, "it is empty"},
      {"{\"keys\": []}\n", {}, "not an etcd snapshot"},
      {bolt_file({{"other", {}}}), {}, "not etcd's"},
      {good.substr(0, good.size() / 2), {}, "truncated"},
      {good.substr(0, good.size() / 2), {.skip_hash_check = true}, "truncated"},
      {bare, {}, "does not end with a SHA-256"},
      {flipped, {}, "SHA-256 does not match"},
      {with_keys({}, {{"r", "\x0a\x01r\x12\x01\xff"}}), {}, "'authRoles' has a malformed entry"},
      {bolt_file({{"authUsers", {{"u", "\x0a\x01u\x1a\x01\xff"}}}, {"key", {}}, {"meta", {}}}),
       {.skip_hash_check = true},
       "user 'u' has a role whose name is not UTF-8"},
      {gap, {}, "revision 3 is missing"},
      {with_keys({{record(2, false).first, "\xff"}}), {}, "is malformed"},
      {with_keys({record(2, false), record(3, true), record(4, true)}), {}, "revision 4/0 deletes a key"},
      {good, {.bump_revision = 1}, "requires --mark-compacted"},
      {good, {.mark_compacted = true}, "requires --bump-revision"},
      {good, {"", UINT64_MAX, true}, "too large"}};
  for (const auto& [bytes, options, text] : cases) {
    Machine machine;
    machine.node.wal_directory = "/wal";
    EXPECT_TRUE(fails(machine.restore(bytes, options), text));
    EXPECT_FALSE(machine.files.exists("/new") || machine.files.exists("/wal")) << text;
  }
  for (const std::string& bytes : {bare, flipped, gap})
    EXPECT_TRUE(is_ok(Machine().restore(bytes, {.skip_hash_check = true})));

  Machine full("leveldb");
  full.put("/backup.db", good);
  full.files.set_quota(full.files.used() + (100u << 10));
  EXPECT_EQ(full.restore(good).code(), Code::kNoSpace);
  EXPECT_FALSE(full.files.exists("/new"));
}

// etcd was saved in the middle of a compaction, and has removed revision 3 already.
TEST(Restore, FinishesAScheduledCompaction) {
  const auto key_of = [](int64_t revision) {
    return std::string(as_text(mvcc::RecordKey({revision, 0}, false).view()));
  };
  Entries keys;
  for (const int64_t revision : {4, 5}) {
    const mvcc::KeyValueView kv{"k", "v", 2, revision, revision - 1, 0};
    keys[key_of(revision)] = as_text(mvcc::encode(kv).view());
  }
  const Entries meta = {{"finishedCompactRev", key_of(2)}, {"scheduledCompactRev", key_of(4)}};
  Machine machine;
  ASSERT_TRUE(is_ok(machine.restore(bolt_file({{"key", keys}, {"meta", meta}}), {.skip_hash_check = true})));
  ASSERT_TRUE(is_ok(machine.open()));
  EXPECT_EQ(machine.recovered.compacted, 4);
  EXPECT_EQ(machine.recovered.revision, 5);
}

TEST(Restore, RefusesDirectoriesWithDataAndKeepsThem) {
  const std::string good = read_text(recorded() / "snapshot.db");
  Machine machine;
  machine.node.wal_directory = "/wal";
  machine.put("/new/plugins.toml", "#");
  machine.put("/new/member/lock", "");  // of a start that made no member
  ASSERT_TRUE(is_ok(machine.restore(good)));
  EXPECT_TRUE(fails(machine.restore(good), "/new/member already has data"));
  machine.node.data_directory = "/other";
  EXPECT_TRUE(fails(machine.restore(good), "/wal already has data"));
  machine.node.data_directory = "/new";
  EXPECT_TRUE(is_ok(check_restored_directory(machine.files, machine.node)));
  EXPECT_TRUE(is_ok(machine.open()));
}

TEST(Restore, FindsTheDatabaseInADirectory) {
  for (const char* path :
       {"/etcd", "/etcd/member", "/etcd/member/snap", "/etcd/member/snap/db", "/backups"}) {
    Machine machine;
    machine.put_all("/etcd", recorded_files("stopped"));
    machine.put("/backups/monday.db", read_text(recorded() / "snapshot.db"));
    ASSERT_TRUE(is_ok(restore(machine.environment, machine.node, {path, 0}, &machine.restored))) << path;
    EXPECT_EQ(machine.restored.revision, 44) << path;
  }
}

TEST(Restore, RefusesADirectoryOfQuoratesWithADatabaseThatEtcdLeft) {
  Machine machine;
  ASSERT_TRUE(is_ok(machine.restore(read_text(recorded() / "snapshot.db"))));
  machine.put("/new/member/snap/db", bolt_file({{"key", {}}, {"meta", {}}}));
  machine.node.data_directory = "/other";
  EXPECT_TRUE(fails(restore(machine.environment, machine.node, {"/new"}, &machine.restored), "is Quorate's"));
  machine.node.data_directory = "/new";
  EXPECT_TRUE(is_ok(machine.prepare()));
  EXPECT_FALSE(machine.files.exists("/new/member/snap/db") ||
               machine.files.exists("/new/member/wal/not-for-etcd.wal"));
}

TEST(Restore, RecognizesItsSourceByContents) {
  const std::string good = read_text(recorded() / "snapshot.db");
  Machine machine;
  const auto is_source = [&](const std::string& bytes, RestoreOptions options = {}) {
    machine.put(options.path = "/elsewhere/same.db", bytes);
    return was_restored_from(machine.environment, machine.node, options);
  };
  EXPECT_FALSE(is_source(good));
  ASSERT_TRUE(is_ok(machine.restore(good)));
  EXPECT_TRUE(is_source(good));
  EXPECT_TRUE(is_source(good.substr(0, good.size() - Sha256::kBytes), {.skip_hash_check = true}));
  EXPECT_FALSE(is_source(good, {"", 5, true}));
  EXPECT_FALSE(is_source(recorded_files("bumped").at("member/snap/db")));
  EXPECT_FALSE(is_source(patched(good, 3000, 'x'), {.skip_hash_check = true}));
  EXPECT_FALSE(is_source(""));
  ASSERT_TRUE(is_ok(server::remove_tree(machine.files, "/new/member/wal")));
  EXPECT_FALSE(is_source(good));
  ASSERT_TRUE(is_ok(server::remove_tree(machine.files, "/new/member/memory-0000000000000001")));
  EXPECT_TRUE(fails(machine.prepare(), "the restored data in /new/member is missing"));
}

TEST(Restore, AnImportLeavesAnIdentityThatOutlastsItsData) {
  Machine imported;
  imported.put_all("/new", recorded_files("stopped"));
  ASSERT_TRUE(is_ok(imported.prepare()));
  EXPECT_TRUE(imported.files.exists("/new/member/identity"));
}

TEST(Start, RefusesEtcdsFilesThatWereCopiedOverAnyKindOfDirectory) {
  const std::string snapshot = read_text(recorded() / "snapshot.db");
  const Entries copies[] = {recorded_files("bumped"),
                            {{"member/snap/db", snapshot}},
                            {{"member/snap/db", snapshot.substr(0, 5 * kPage)}},
                            {{"member/memory-0000000000000001/snapshot", ""}, {"member/snap/db", snapshot}}};
  for (const std::string origin : {"restored", "bumped", "stopped"}) {
    for (const Entries& copy : copies) {
      SCOPED_TRACE(origin + " " + std::to_string(&copy - copies));
      Machine machine;
      if (origin == "restored") {
        ASSERT_TRUE(is_ok(machine.restore(snapshot)));
      } else {
        machine.put_all("/new", recorded_files(origin));
      }
      ASSERT_TRUE(is_ok(machine.prepare()));
      ASSERT_TRUE(is_ok(machine.prepare()));
      machine.put_all("/new", copy);
      EXPECT_TRUE(fails(machine.prepare(), " away"));
    }
  }
}

TEST(Import, MovesEtcdsFilesAsideWholeAfterACrashAtAnyPoint) {
  for (const char* origin : {"bumped", "stopped"}) {
    bool crashed = true;
    for (uint64_t nth = 1; crashed; ++nth) {
      SCOPED_TRACE(std::string(origin) + ", operation " + std::to_string(nth));
      Machine machine;
      machine.put_all("/new", recorded_files(origin));
      ASSERT_TRUE(is_ok(machine.import()));
      machine.files.fail_power_at(nth);
      mark_stale_files(machine.files, nullptr, machine.node);
      crashed = machine.files.power_failed();
      machine.files.power_cut(PowerCut::random(nth));
      machine.files.fail_power_at(0);
      const std::vector<std::string> names = machine.files.names("/new/member/wal");
      ASSERT_TRUE(std::ranges::any_of(names, [](const std::string& name) { return name.ends_with(".wal"); }))
          << "etcd would erase the directory";
      ASSERT_TRUE(is_ok(machine.prepare()));
      for (const auto& [name, bytes] : recorded_files(origin)) {
        const bool is_log = name.ends_with(".wal");
        if (!is_log && name != "member/snap/db") continue;
        ASSERT_FALSE(machine.files.exists("/new/" + name));
        const std::string aside =
            is_log ? "member/wal/before-import" + name.substr(name.rfind('/')) : name + ".imported";
        ASSERT_TRUE(machine.files.get("/new/" + aside) == bytes) << aside;
      }
      ASSERT_TRUE(machine.files.exists("/new/member/wal/not-for-etcd.wal"));
      ASSERT_TRUE(is_ok(machine.open()));
    }
  }
}

TEST(Import, RefusesADamagedOrMissingLog) {
  const Entries& files = recorded_files("stopped");
  const auto& [segment, bytes] = *files.rbegin();
  const std::pair<std::string, const char*> cases[] = {
      {patched(bytes, 3000, static_cast<char>(~bytes[3000])), "etcd's log is damaged"},
      {patched(bytes, 0, UINT64_MAX), "etcd's log is damaged"},
      {bytes.substr(0, 2048) + std::string(1u << 16, '\0'), "do not belong together"},
      {"", "does not name its member"}};
  for (const auto& [damaged, text] : cases) {
    Machine machine;
    machine.put_all("/new", files);
    machine.put("/new/" + segment, damaged);
    EXPECT_TRUE(fails(machine.import(), text));
    EXPECT_EQ(machine.files.names("/new/member"), (std::vector<std::string>{"snap", "wal"}));
  }
  Machine machine;
  machine.put("/new/member/snap/db", files.at("member/snap/db"));
  EXPECT_TRUE(fails(machine.import(), "--restore-from '/new/member/snap/db'"));
}

TEST(Import, TheLogIsAheadIfTheDatabaseLacksTheLastChangeOfALease) {
  constexpr uint32_t kGrant = 8, kRevoke = 9;  // fields of etcd's InternalRaftRequest
  constexpr int64_t kLease = 7;
  const auto is_ahead = [&](std::initializer_list<uint32_t> kinds, bool has_lease) {
    backup::EtcdLog log;
    for (const uint32_t kind : kinds) {
      wire::Writer lease, request;
      if (kind == kGrant) lease.varint_field(1, 60);
      lease.varint_field(kind == kGrant ? 2 : 1, kLease);
      request.message_field(kind, lease.view());
      log.unapplied.emplace_back(request.view());
    }
    backup::StateRecords records;
    if (has_lease) records[backup::lease_record_name(kLease)] = "60";
    return backup::is_ahead(log, records, {});
  };
  for (const bool has_lease : {false, true}) {
    EXPECT_EQ(is_ahead({kGrant}, has_lease), !has_lease);
    EXPECT_EQ(is_ahead({kRevoke}, has_lease), has_lease);
    EXPECT_EQ(is_ahead({kGrant, kRevoke}, has_lease), has_lease);
    EXPECT_EQ(is_ahead({kRevoke, kGrant}, has_lease), !has_lease);
  }
}

// The power fails at each operation in turn. Afterwards the member is whole, or the same command makes it so.
void crash_everywhere(const std::string& engine, bool import, const std::string& wal) {
  const std::string snapshot = read_text(recorded() / "snapshot.db"), hash = read_text(recorded() / "hash");
  Entries etcd;
  for (const auto& [name, bytes] : import ? recorded_files("stopped") : Entries()) {
    const bool elsewhere = !wal.empty() && name.ends_with(".wal");
    etcd[elsewhere ? wal + name.substr(name.rfind('/')) : "/new/" + name] = bytes;
  }
  for (uint64_t nth = 1;; ++nth) {
    SCOPED_TRACE("operation " + std::to_string(nth));
    Machine machine(engine);
    machine.node.wal_directory = wal;
    machine.put_all("/", etcd);
    machine.put("/backup.db", snapshot);
    const auto attempt = [&] {
      return import ? machine.import()
                    : restore(machine.environment, machine.node, {"/backup.db", 0}, &machine.restored);
    };
    machine.files.fail_power_at(nth);
    const bool succeeded = attempt().ok(), crashed = machine.files.power_failed();
    ASSERT_TRUE(succeeded || crashed);
    machine.close();
    machine.files.power_cut(PowerCut::random(nth));
    machine.files.fail_power_at(0);
    if (import ? needs_import(machine.files, machine.node) : !machine.files.exists("/new/member")) {
      ASSERT_FALSE(succeeded);
      EXPECT_EQ(check_restored_directory(machine.files, machine.node).ok(),
                !machine.files.exists("/new/member.tmp"));
      ASSERT_TRUE(is_ok(attempt()));
    }
    ASSERT_TRUE(is_ok(check_restored_directory(machine.files, machine.node)));
    ASSERT_TRUE(is_ok(machine.open()));
    ASSERT_EQ(machine.hash(), hash);
    for (const auto& [path, bytes] : etcd) ASSERT_TRUE(machine.files.get(path) == bytes) << path;
    if (crashed) continue;
    EXPECT_GT(nth, 20u);
    return;
  }
}

TEST(Import, IsSafeToRepeatAfterACrashAtAnyPoint) {
  crash_everywhere("leveldb", true, "");
  crash_everywhere("memory", true, "/wal");
}

TEST(Restore, IsSafeToRepeatAfterACrashAtAnyPoint) {
  crash_everywhere("leveldb", false, "/wal");
  crash_everywhere("memory", false, "");
  if (!env_or("QUORATE_SOAK", "").empty()) crash_everywhere("rocksdb", false, "/wal");  // takes 20 s
}

}  // namespace
}  // namespace quorate::test
