// `snapshot save --salvage` on a damaged engine whose log has lost its beginning, compared with a model.
#include "core/backup/continuous.h"
#include "mvcc/engine_views.h"
#include "server/disk/salvage/writer.h"
#include "support/dice.h"
#include "support/offline_rig.h"
#include "tools/ctl/text.h"

namespace quorate::test::continuous::salvage {
namespace {

using server::salvage::with_checksum;
using Files = std::map<std::string, std::string>;  // by path

constexpr int kWithHoles = 7;

std::string record_key(int64_t main, bool is_tombstone = false) {
  return std::string(as_text(mvcc::RecordKey({main, 0}, is_tombstone).view()));
}

class Salvage : public testing::Test {
 protected:
  void start() {
    node_ = std::make_unique<NodeRig>(engine_, 1);
    node_->real_files = &host::machine().files;
    node_->options.data_directory = data_;
    node_->options.max_request_bytes = 16 << 10;
    node_->options.wal_segment_bytes = 64 << 10;
    node_->options.unsafe_no_fsync = true;
    node_->options.index_records = has_index_records_;
    ASSERT_TRUE(node_->start().ok());
  }
  void stop() {
    node_->executor.advance(10'000'000'000);
    ASSERT_TRUE(node_->stop().ok());
    ASSERT_FALSE(fs::exists(data_ + "/member/wal/0000000000000001.wal"));
  }
  // Leaves the writes in the log alone, as a kill does.
  void only_in_log(const std::function<void()>& write) {
    Files files = read_files(engine_directory());
    start();
    write();
    Files rest = read_files(data_);
    std::erase_if(rest, [&](const auto& file) { return file.first.starts_with(engine_directory()); });
    files.merge(rest);
    ASSERT_TRUE(node_->stop().ok());
    fs::remove_all(data_);
    for (const auto& [path, bytes] : files) {
      fs::create_directories(fs::path(path).parent_path());
      write_text(path, bytes);
    }
  }

  template <typename Request>
  void call(const std::string& method, const Request& request) {
    const auto call = node_->call("/etcdserverpb." + method, request);
    ASSERT_TRUE(call->ok()) << method << ": " << call->text;
  }
  std::string new_value() {
    std::string value(1000, 0);
    for (char& byte : value) byte = static_cast<char>(dice_.next());
    return value;
  }
  int64_t put(const std::string& key, int64_t lease = 0) {
    return node_->put(key, model_[key] = new_value(), lease);
  }
  void remove(const std::string& key) {
    call("KV/DeleteRange", api::DeleteRangeRequest{.key = key});
    model_.erase(key);
  }
  void put_if_exists(const std::string& condition, const Words& keys) {
    const api::Compare exists{.result = api::Compare::CompareResult::kGreater, .key = condition};
    const std::string value = new_value();
    std::deque<api::PutRequest> puts;
    std::vector<api::RequestOp> ops;
    const bool succeeds = model_.contains(condition);
    for (const std::string& key : keys) {
      ops.emplace_back().set_request_put(&puts.emplace_back(api::PutRequest{.key = key, .value = value}));
      if (succeeds) model_[key] = value;
    }
    call("KV/Txn", api::TxnRequest{.compare = {&exists, 1}, .success = {ops.data(), ops.size()}});
  }
  void compact() { call("KV/Compact", api::CompactionRequest{.revision = put("compacted")}); }
  void write_randomly(int count) {
    const auto key = [&] { return "key" + to_string(dice_.below(200)); };
    for (int i = 0; i < count; ++i) {
      const std::string first = key();
      if (i % 7 == 0)
        remove(first);
      else if (i % 7 == 1)
        put_if_exists(key(), {first, first + "a", first + "b"});
      else
        put(first);
    }
  }
  void start_with_history() {
    start();
    write_randomly(400);
  }

  std::string engine_directory() const { return data_ + "/member/" + engine_ + "-0000000000000001"; }
  static Files read_files(const std::string& folder) {
    Files files;
    for (const auto& entry : fs::recursive_directory_iterator(folder))
      if (entry.is_regular_file()) files[entry.path()] = read_text(entry.path());
    return files;
  }
  // Changes one entry of the stopped member's engine. An empty value deletes it.
  void tamper(uint32_t keyspace, std::string_view key, const std::string& value = "") {
    OfflineRig rig(&host::machine().files);
    EngineChoice engine;
    ASSERT_TRUE(rig.environment.load(engine_, &engine).ok());
    const std::string directory = engine_directory();
    plugin::Ref<plugin::Store> store;
    ASSERT_TRUE(
        engine.engine->open({.directory = directory.c_str(), .keyspaces = 2}, nullptr, store.out()).ok());
    const plugin::WriteOp op{value.empty() ? plugin::WriteKind::kDelete : plugin::WriteKind::kPut, keyspace,
                             as_bytes(key), as_bytes(value)};
    ASSERT_TRUE(store->write({&op, 1}, 1).ok() && store->sync(1).ok() && store->close().ok());
  }
  void damage_record(int64_t main, bool is_tombstone = false) {
    tamper(0, record_key(main, is_tombstone), "damaged");
  }
  void damage_meta(const std::string& name) { tamper(1, "\1" + name, "damaged"); }
  // A stopped member in which compacted values have come back: of `deleted` deleted keys, and of two live
  // ones.
  void make_member_with_surplus(int deleted) {
    start_with_history();
    std::map<std::string, int64_t> old;
    for (int i = -2; i < deleted; ++i) {
      const std::string key = "old" + to_string(i);
      old[key] = put(key);
      i < 0 ? (void)put(key) : remove(key);
    }
    compact();
    stop();
    for (const auto& [key, main] : old) {
      const plugin::Buffer record = mvcc::encode({key, "old", main, main, 1, 0});
      tamper(0, record_key(main), with_checksum(record_key(main), as_text(record.view())));
    }
  }

  // Returns the exit code. The report must cover each key that differs from the model.
  int salvage(const std::string& flag = "--salvage") {
    fs::remove(file_);
    const Files before = read_files(data_);
    const Ended ended =
        run({{kCtl, "snapshot", "save", file_, "--data-dir=" + data_, "--salvage", flag}}, kWait);
    EXPECT_TRUE(read_files(data_) == before);
    report_ = ended.out + ended.err;
    EXPECT_EQ(fs::exists(file_), ended.code == 0 || ended.code == kWithHoles) << report_;
    EXPECT_EQ(has(report_, "--bump-revision"), ended.code == kWithHoles) << report_;
    if (fs::exists(file_)) compare_with_model();
    return ended.code;
  }
  int64_t reported(const std::string& label) const {
    return has(report_, label) ? std::stoll(report_.substr(report_.find(label) + label.size())) : 0;
  }
  void compare_with_model() {
    saved_ = keys_in_file(file_);
    std::map<std::string, int64_t> wrong;  // with the revision in the snapshot
    for (const auto& [key, value] : model_)
      if (!saved_.contains(key)) wrong[key] = 1;
    for (const auto& [key, fields] : saved_)
      if (!model_.contains(key) || model_[key] != std::get<0>(fields)) wrong[key] = std::get<2>(fields);
    for (const auto& [key, revision] : wrong)
      EXPECT_TRUE(revision <= reported("mod_revision up to ") ||
                  has(report_, "  " + ctl::go_quote(key) + "\n"))
          << key << "\n"
          << report_;
    wrong_keys_ = wrong.size();
  }
  void expect_restores() {
    Server restored(quorate(), {.flags = {"--restore-from=" + file_}});
    ASSERT_TRUE(restored.start()) << restored.log();
    EXPECT_TRUE(keys_of(*connect({restored.endpoint()}).get(KeyRange::prefix(""))) == saved_);
  }
  int64_t compacted_in_file() const {
    backup::Database database;
    EXPECT_TRUE(database.open(host::machine().files, file_).ok());
    return database.summary().compacted;
  }

  const TempDir folder_;
  const std::string data_ = folder_ / "data", file_ = folder_ / "saved.db";
  std::string engine_ = "leveldb";
  bool has_index_records_ = false;
  Dice dice_{1};
  std::unique_ptr<NodeRig> node_;
  std::map<std::string, std::string> model_;
  std::string report_;
  Keys saved_;
  size_t wrong_keys_ = 0;
};

class SalvageOfEngine : public Salvage, public testing::WithParamInterface<std::string> {
 protected:
  void make_member(uint64_t seed) {
    engine_ = GetParam();
    dice_ = Dice(seed);
    has_index_records_ = seed % 2 == 0;
    model_.clear();
    fs::remove_all(data_);
    for (int table = 0; table < 3; ++table) {
      start_with_history();
      if (table == 0 && seed % 4 >= 2) compact();
      stop();
    }
    stored_ = model_;
    only_in_log([&] { write_randomly(10); });
  }
  int salvage_with_flip(const Files::value_type& file, size_t offset) {
    std::string bytes = file.second;
    bytes[offset] = static_cast<char>(bytes[offset] ^ (1 << dice_.below(8)));
    write_text(file.first, bytes);
    const int code = salvage("--accept-auth-loss");
    write_text(file.first, file.second);
    return code;
  }
  // Returns whether it has lost something. LMDB also has copies of values in free pages.
  bool flip_in_value(const Files& tables) {
    const std::string part = std::next(stored_.begin(), static_cast<ptrdiff_t>(dice_.below(stored_.size())))
                                 ->second.substr(500, 16);
    const auto file = std::ranges::find_if(tables, [&](const auto& one) { return has(one.second, part); });
    if (file == tables.end()) return false;
    const int code = salvage_with_flip(*file, file->second.find(part));
    EXPECT_TRUE(code == 0 || code == kWithHoles) << report_;
    constexpr size_t kPerBlock = 14, kInLog = 14;
    EXPECT_LE(static_cast<size_t>(reported("Lost records: ")), kPerBlock) << report_;
    EXPECT_LE(wrong_keys_, kPerBlock + kInLog) << report_;
    return code == kWithHoles;
  }
  std::map<std::string, std::string> stored_;
};

TEST_P(SalvageOfEngine, AFlippedBitCostsOneBlockAndIsReported) {
  const uint64_t first = std::stoull(env_or("QUORATE_SEED", "1"));
  int losses = 0;
  for (uint64_t seed = first; seed < first + (kIsSoak ? 24 : 2) && !HasFailure(); ++seed) {
    SCOPED_TRACE("QUORATE_SEED=" + to_string(seed));
    ASSERT_NO_FATAL_FAILURE(make_member(seed));
    Files tables = read_files(engine_directory());
    std::erase_if(tables, [](const auto& file) {
      return !std::set<fs::path>{".sst", ".ldb", ".mdb"}.contains(fs::path(file.first).extension());
    });
    for (int round = 0; round < 3; ++round) {
      const auto& file = *std::next(tables.begin(), static_cast<ptrdiff_t>(dice_.below(tables.size())));
      // A table begins with the block that seeks for all lower keys read, and ends with meta records and its
      // index.
      const size_t size = file.second.size(), near = dice_.below(std::min<size_t>(size, 4000));
      const int code = salvage_with_flip(file, round == 0   ? near
                                               : round == 1 ? size - 1 - near
                                                            : dice_.below(size));
      EXPECT_TRUE(code == 0 || code == kWithHoles || has(report_, "no state can be salvaged")) << report_;
      losses += flip_in_value(tables) ? 1 : 0;
    }
    expect_restores();
  }
  EXPECT_GT(losses, 0);
}

INSTANTIATE_TEST_SUITE_P(, SalvageOfEngine, testing::Values("rocksdb", "leveldb", "lmdb"),
                         [](const auto& engine) { return engine.param; });

TEST_F(Salvage, AnIntactMemberGetsNoReport) {
  start_with_history();
  stop();
  EXPECT_EQ(salvage(), 0);
  EXPECT_FALSE(has(report_, "damaged")) << report_;
  EXPECT_EQ(compacted_in_file(), -1);
  EXPECT_TRUE(has(run({{kCtl, "snapshot", "save", file_, "--data-dir=" + data_, "--accept-auth-loss"}}).err,
                  "needs --salvage"));
}

TEST_F(Salvage, IndexRecordsNameTheKeysAndRestoreDeletions) {
  has_index_records_ = true;
  start_with_history();
  put("older");
  put("twice deleted");
  remove("twice deleted");
  const std::vector<int64_t> lost = {put("older"), put("line\n\x1b[2J"), put("rewritten"),
                                     put("twice deleted")};
  const int64_t deletion = put("deleted") + 1;
  remove("deleted");
  remove("twice deleted");
  stop();
  only_in_log([&] {
    put("rewritten");
    put_if_exists("line\n\x1b[2J", {"dependent"});
  });
  damage_record(deletion, true);
  EXPECT_EQ(salvage(), 0) << report_;
  for (const int64_t main : lost) damage_record(main);
  ASSERT_EQ(salvage(), kWithHoles) << report_;
  EXPECT_TRUE(has(report_,
                  "are missing:\n  \"line\\n\\x1b[2J\"\nThese keys have an older value than their last "
                  "one:\n  \"older\"\n"))
      << report_;
  EXPECT_FALSE(has(report_, "unknown") || has(report_, "rewritten") || has(report_, "deleted")) << report_;
  EXPECT_EQ(wrong_keys_, 3u);
  EXPECT_EQ(compacted_in_file(), lost.back() + 1);
  expect_restores();
}

TEST_F(Salvage, ATornEndIsCompactedAwayAlsoWithoutALog) {
  start_with_history();
  put("a");
  const int64_t last = put("b");
  stop();
  for (const int64_t main : {last - 1, last}) tamper(0, record_key(main));
  fs::remove_all(data_ + "/member/wal");
  ASSERT_EQ(salvage(), kWithHoles) << report_;
  EXPECT_EQ(reported("Lost records: "), 2);
  EXPECT_EQ(compacted_in_file(), last + 1);
  expect_restores();
}

TEST_F(Salvage, TheTalliesIdentifyRecordsThatCameBack) {
  make_member_with_surplus(3);
  EXPECT_EQ(salvage(), 0) << report_;
  EXPECT_TRUE(has(report_, "All of its records were recovered")) << report_;
  tamper(1, "\1lease/7", with_checksum("\1lease/7", "60"));
  EXPECT_EQ(salvage(), 0) << report_;
}

TEST_F(Salvage, TooManyRecordsThatCameBackAreReported) {
  make_member_with_surplus(17);
  EXPECT_EQ(salvage(), kWithHoles) << report_;
  EXPECT_EQ(reported("came back: "), 19);
}

TEST_F(Salvage, IndexRecordsIdentifyAnyNumberOfThem) {
  has_index_records_ = true;
  make_member_with_surplus(17);
  EXPECT_EQ(salvage(), 0) << report_;
}

TEST_F(Salvage, DoubtAboutUsersNeedsAFlagAndALostLeaseDoesNot) {
  start_with_history();
  for (const int64_t id : {1, 2}) call("Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 900, .ID = id});
  put("leased", 2);
  const api::UserAddOptions options{.no_password = true};
  call("Auth/UserAdd", api::AuthUserAddRequest{.name = "root", .options = &options});
  call("Auth/UserGrantRole", api::AuthUserGrantRoleRequest{.user = "root", .role = "root"});
  call("Auth/AuthEnable", api::AuthEnableRequest{});
  stop();
  damage_meta("lease/2");
  EXPECT_EQ(salvage(), kWithHoles) << report_;
  EXPECT_TRUE(has(report_, "3600 s:\n  \"leased\"") && !has(report_, "Users")) << report_;
  damage_meta("auth/enabled");
  EXPECT_EQ(salvage(), 1);
  EXPECT_TRUE(has(report_, "--accept-auth-loss")) << report_;
  EXPECT_EQ(salvage("--accept-auth-loss"), kWithHoles);
  EXPECT_TRUE(has(report_, "Authentication is OFF")) << report_;
  expect_restores();
  tamper(1, "\1auth/enabled");
  tamper(1, "\1lease/2");
  EXPECT_EQ(salvage(), 1) << "a record that is gone without a read error may be any";
}

TEST_F(Salvage, ALostStateRecordCostsOnlyTheLog) {
  start_with_history();
  stop();
  only_in_log([&] { put("late"); });
  tamper(1, mvcc::kStateKey);
  ASSERT_EQ(salvage("--accept-auth-loss"), kWithHoles) << report_;
  EXPECT_TRUE(has(report_, "Any later change")) << report_;
  EXPECT_EQ(wrong_keys_, 1u);
  expect_restores();
}

TEST_F(Salvage, V2KeysOutliveTheirIndexButNotTheirDirectory) {
  start_with_history();
  stop();
  for (const std::string key : {"\1v2/node/kept", "\1v2/node/lost/orphan"})
    tamper(1, key, with_checksum(key, "\x08\x09\x10\x09"));  // created and modified at index 9
  for (const char* name : {"v2/index", "v2/node/lost", "cluster_version"}) damage_meta(name);
  ASSERT_EQ(salvage(), kWithHoles) << report_;
  EXPECT_TRUE(has(read_text(file_), "v2/node/kept") && !has(read_text(file_), "orphan"));
  expect_restores();
}

}  // namespace
}  // namespace quorate::test::continuous::salvage
