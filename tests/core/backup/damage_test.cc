// Damages each kind of file of a member that has released part of its log. The server and each offline
// command must give exactly the data, or refuse by name and change no file.
#include "core/backup/continuous.h"
#include "libs/io/base/sha256.h"
#include "quorate/offline.h"
#include "support/dice.h"
#include "support/offline_rig.h"

namespace quorate::test::continuous::damage {
namespace {

using plugin::Status;
using Files = std::map<std::string, std::string>;  // by path
using Values = std::map<std::string, std::string>;

class DamagedMember : public testing::TestWithParam<std::string> {
 protected:
  std::unique_ptr<NodeRig> new_node(const std::string& engine) const {
    auto node = std::make_unique<NodeRig>(engine, 1);
    node->real_files = &host::machine().files;
    node->options.data_directory = data_;
    node->options.max_request_bytes = 16 << 10;
    node->options.wal_segment_bytes = 64 << 10;
    node->options.unsafe_no_fsync = true;
    node->options.index_records = has_index_records_;
    return node;
  }
  Files read_files() const {
    Files files;
    for (const auto& entry : fs::recursive_directory_iterator(data_)) {
      if (entry.is_regular_file() && !upper_case(entry.path().string()).ends_with("LOCK"))
        files[entry.path()] = read_text(entry.path());
    }
    return files;
  }
  void write_files(const Files& files) const {
    fs::remove_all(data_);
    if (keeps_folders_) fs::create_directories(engine_);
    for (const auto& [path, bytes] : files) {
      fs::create_directories(fs::path(path).parent_path());
      write_text(path, bytes);
    }
  }

  void write(NodeRig& node, int count) {
    for (int i = 0; i < count; ++i) {
      std::string value(dice_.chance(200'000) ? 12'000 : dice_.below(500), 0);
      for (char& byte : value) byte = static_cast<char>(dice_.next());
      const std::string key = "key" + to_string(dice_.below(60));
      model_.push_back(model_.back());
      model_.back()[key] = value;
      ASSERT_EQ(node.put(key, value), std::ssize(model_) - 1);
    }
  }
  // Its last writes are only in the log, as after a kill.
  void make_member() {
    fs::remove_all(data_);
    model_.assign(2, {});
    for (Files* files : {&older_, &intact_}) {
      const auto node = new_node(GetParam());
      ASSERT_TRUE(node->start().ok());
      write(*node, 70);
      node->executor.advance(10'000'000'000);
      ASSERT_TRUE(node->stop().ok());
      *files = read_files();
    }
    engine_revision_ = model_.size() - 1;
    const auto node = new_node(GetParam());
    ASSERT_TRUE(node->start().ok());
    write(*node, 30);
    intact_ = with_copy_of(wal_, read_files());
    ASSERT_TRUE(node->stop().ok());
    ASSERT_FALSE(intact_.contains(wal_ + "0000000000000001.wal"));
  }
  Files with_copy_of(const std::string& prefix, const Files& source) const {
    Files files = intact_;
    std::erase_if(files, [&](const auto& file) { return file.first.starts_with(prefix); });
    std::ranges::copy_if(source, std::inserter(files, files.end()),
                         [&](const auto& file) { return file.first.starts_with(prefix); });
    return files;
  }

  // ---- The commands. After a success, `found_` has the data.
  Status serve(const std::string& engine) {
    const auto node = new_node(engine);
    if (Status s = node->start(); !s.ok()) return s;
    const auto call =
        node->call("/etcdserverpb.KV/Range", api::RangeRequest{.key = "key", .range_end = "kez"});
    // With index records a start reads no value. A read then fails, and returns nothing wrong.
    found_.reset();
    if (call->text.empty() || !has_index_records_) {
      found_.emplace();
      for (const auto& kv : node->reply<api::RangeResponse>(*call).kvs) found_->emplace(kv.key, kv.value);
    }
    (void)node->stop();
    return {};
  }
  Status save(bool is_salvage) {
    std::string bytes;
    Status status = save_copied_member(
        OfflineRig(&host::machine().files).environment, options_, is_salvage ? Salvage::kYes : Salvage::kNo,
        host::new_sha256, [&](std::string_view part) { bytes += part; }, &saved_);
    if (!status.ok()) return status;
    write_text(folder_ / "saved.db", bytes);
    found_.emplace();
    for (const auto& [key, fields] : keys_in_file(folder_ / "saved.db"))
      found_->emplace(key, std::get<0>(fields));
    return status;
  }
  Status run_command(const std::string& command) {
    if (command == "serve") return serve(GetParam());
    if (command == "save") return save(false);
    const std::string engine = command == "defrag" ? GetParam() : GetParam() == "lmdb" ? "leveldb" : "lmdb";
    auto rig = std::make_unique<OfflineRig>(&host::machine().files);
    Migrated migrated;
    Status status = command == "defrag" ? defragment_member(rig->environment, options_)
                                        : migrate(rig->environment, options_, engine, &migrated);
    rig.reset();
    EXPECT_TRUE(!status.ok() || (serve(engine).ok() && found_));
    return status;
  }

  // `may_shorten_log`: the rest may be a whole log, which nothing tells from one that ended there.
  void check(const std::string& what, const Files& files, bool may_shorten_log = false) {
    SCOPED_TRACE(what);
    const auto is_right = [&] {
      const auto first =
          model_.begin() + static_cast<ptrdiff_t>(may_shorten_log ? engine_revision_ : model_.size() - 1);
      return !found_ || std::find(first, model_.end(), *found_) != model_.end();
    };
    for (const std::string command : {"serve", "save", "migrate", "defrag"}) {
      write_files(files);
      const Status status = run_command(command);
      ++(status.ok() ? successes_ : refusals_);
      EXPECT_TRUE(status.ok() ? is_right() : has(status.text(), data_) && read_files() == files)
          << command << ": " << status.text();
    }
    write_files(files);
    const Status status = save(true);
    const bool engine_is_intact = with_copy_of(engine_, files) == intact_;
    if (!status.ok()) return [&] { EXPECT_FALSE(engine_is_intact) << status.text(); }();
    if (saved_.loss.has_holes()) return [&] { EXPECT_FALSE(engine_is_intact); }();  // see salvage_test.cc
    EXPECT_TRUE(found_ == model_.at(saved_.revision));
    EXPECT_TRUE(!saved_.damage.empty() || is_right());
    EXPECT_GE(saved_.revision, engine_is_intact ? static_cast<int64_t>(engine_revision_) : 2);
  }

  void damage_file(const std::string& path, bool is_end_of_log) {
    const std::string& bytes = intact_.at(path);
    const size_t used = bytes.find_last_not_of('\0') + 1;
    const auto with = [&](const std::string& other) { return with_copy_of(path, {{path, other}}); };
    check(path + " removed", with_copy_of(path, {}), is_end_of_log);
    if (used == 0) return;
    check(path + " emptied", with(""));
    check(path + " cut", with(bytes.substr(0, dice_.below(used))));
    std::string flipped = bytes;
    char& byte = flipped[dice_.below(used)];
    byte = static_cast<char>(byte ^ (1 << dice_.below(8)));
    check(path + " flipped", with(flipped));
    const auto older =
        std::ranges::find(older_, kind_of(path), [](const auto& file) { return kind_of(file.first); });
    if (older != older_.end()) check(path + " older", with(older->second), is_end_of_log);
  }
  static std::string kind_of(const fs::path& path) {
    std::string name = path.filename();
    if (const size_t number = name.find_first_of("0123456789"); number != name.npos)
      name.erase(number, name.find_first_not_of("0123456789abcdef", number) - number);
    return name;
  }

  const TempDir folder_;
  const std::string data_ = folder_ / "data", wal_ = data_ + "/member/wal/",
                    engine_ = data_ + "/member/" + GetParam() + "-0000000000000001/";
  bool has_index_records_ = false, keeps_folders_ = true;
  const NodeOptions options_ = new_node(GetParam())->options;
  Dice dice_{1};
  std::vector<Values> model_;  // by revision
  size_t engine_revision_ = 0;
  Files older_, intact_;
  std::optional<Values> found_;
  SavedMember saved_;
  int successes_ = 0, refusals_ = 0;
};

TEST_P(DamagedMember, GivesItsDataOrIsRefusedUnchanged) {
  const uint64_t first = std::stoull(env_or("QUORATE_SEED", "1"));
  for (uint64_t seed = first; seed < first + (kIsSoak ? 20 : 1) && !HasFailure(); ++seed) {
    SCOPED_TRACE("QUORATE_SEED=" + to_string(seed));
    dice_ = Dice(seed);
    has_index_records_ = seed % 2 == 0;
    ASSERT_NO_FATAL_FAILURE(make_member());
    successes_ = refusals_ = 0;
    check("intact", intact_);
    ASSERT_EQ(successes_, 4);
    std::map<std::string, std::vector<std::string>> kinds;
    for (const auto& [path, bytes] : intact_) kinds[kind_of(path)].push_back(path);
    for (const auto& [kind, paths] : kinds) {
      if (kind == ".wal") damage_file(paths.back(), true);
      const std::string& path = paths[dice_.below(paths.size())];
      damage_file(path, kind == ".wal" && path == paths.back());
    }
    check("the engine emptied", with_copy_of(engine_, {}));
    keeps_folders_ = false;
    for (const std::string& folder : {engine_, wal_}) {
      check(folder + " removed", with_copy_of(folder, {}));
      check(folder + " older", with_copy_of(folder, older_));
    }
    keeps_folders_ = true;
    EXPECT_GT(refusals_, 20);
  }
}

TEST_P(DamagedMember, ALogFromBeforeAMigrationDeletesNoEngine) {
  ASSERT_NO_FATAL_FAILURE(make_member());
  ASSERT_TRUE(run_command("migrate").ok());
  intact_ = read_files();
  keeps_folders_ = false;
  check("an older log", with_copy_of(wal_, older_));
  EXPECT_EQ(refusals_, 4);
}

TEST_P(DamagedMember, ASalvageTakesTheLogUpToTheDamage) {
  ASSERT_NO_FATAL_FAILURE(make_member());
  // The last write of a value that can be found in the log.
  for (size_t revision = model_.size() - 1; revision > engine_revision_; --revision) {
    const std::string& value = std::ranges::mismatch(model_[revision], model_[revision - 1]).in1->second;
    const auto file = std::ranges::find_if(intact_, [&](const auto& one) { return has(one.second, value); });
    if (value.size() < 20) continue;
    file->second.resize(file->second.find(value));
    write_files(intact_);
    ASSERT_TRUE(save(true).ok());
    EXPECT_EQ(saved_.revision, static_cast<int64_t>(revision) - 1);
    break;
  }
  EXPECT_TRUE(has(saved_.damage, "truncated")) << saved_.damage;
}

INSTANTIATE_TEST_SUITE_P(, DamagedMember, testing::Values("rocksdb", "leveldb", "lmdb"),
                         [](const auto& engine) { return engine.param; });

}  // namespace
}  // namespace quorate::test::continuous::damage
