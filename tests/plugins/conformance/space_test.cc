// The disk engines stay within the bounds of their READMEs, at a sixteenth (LevelDB: an eighth) of the
// default sizes.
#include <filesystem>

#include "plugins/conformance/engine.h"
#include "quorate/plugin/storage_space.h"

namespace quorate::check {
namespace {

using plugin::WriteKind;

constexpr uint64_t kKiB = 1 << 10;
constexpr uint64_t kMiB = 1 << 20;

struct Config {
  std::string label;
  std::string plugin;
  Options options;
  uint64_t factor = 0;  // the README's bound is factor * live bytes + slack
  uint64_t slack = 0;
};

std::ostream& operator<<(std::ostream& out, const Config& config) { return out << config.label; }

Options small_files(Options more = {}) {
  more.insert(more.end(), {{"memtable", "1MiB"}, {"file_size", "1MiB"}});
  return more;
}
Config rocksdb() { return {"rocksdb", "storage-rocksdb", small_files(), 2, 16 * kMiB}; }
Config blobs() {
  return {"rocksdb_blobs", "storage-rocksdb", small_files({{"min_blob_size", "4KiB"}}), 2, 16 * kMiB};
}
Config leveldb() { return {"leveldb", "storage-leveldb", small_files(), 2, 32 * kMiB}; }
Config lmdb() { return {"lmdb", "storage-lmdb", {}, 5, 4 * kMiB}; }

// Uses an engine as the core does: ascending keys, later deletions, and a state record in each batch.
class Records {
 public:
  explicit Records(const Config& setup) : engine_(setup.plugin, setup.options) {
    std::mt19937_64 random(42);
    for (char& c : noise_) c = static_cast<char>(random());
    open(new_disk(engine_.target));
  }

  void reopen(const Config& setup) {
    const Disk disk = subject_->disk();
    subject_->must_close();
    subject_.reset();
    engine_.target.options = setup.options;
    open(disk);
  }

  // Adds incompressible values, and returns their keys.
  std::vector<std::string> put(uint64_t count, uint64_t size) {
    std::vector<std::string> keys;
    for (; count > 0; --count) {
      std::string key(8, 0);
      ++revision_;
      for (size_t i = 0; i < key.size(); ++i) key[i] = static_cast<char>(revision_ >> (56 - 8 * i));
      batch_.push_back({WriteKind::kPut, kRecords, key, noise_.substr(revision_ * 9973 % kMiB, size)});
      live_ += key.size() + size;
      keys.push_back(key);
      if ((batch_bytes_ += size) >= 256 * kKiB) write();
    }
    write();
    return keys;
  }

  void remove(const std::vector<std::string>& keys) {
    for (const std::string& key : keys) {
      live_ -= key.size() + model_.keyspace(kRecords).at(key).size();
      batch_.push_back({WriteKind::kDelete, kRecords, key, ""});
    }
    write();
  }

  // What the core does by its timers.
  void sync_and_reclaim() {
    subject_->must_sync(mark_);
    auto* reclaimer = static_cast<plugin::SpaceReclaimer*>(store().query(plugin::SpaceReclaimer::kId));
    for (uint32_t more = 1; reclaimer != nullptr && more != 0;)
      require_ok(reclaimer->reclaim(live_, &more), "reclaim()");
  }

  bool shrinks_to(uint64_t limit) {
    return test::wait_until(test::Millis(60'000), [&] {
      sync_and_reclaim();
      return disk_bytes() <= limit;
    });
  }

  struct Cost {
    uint64_t written = 0;
    uint64_t extra_space = 0;  // at the peak
  };
  Cost measure(const std::function<void()>& work) {
    const uint64_t space_before = disk_bytes();
    const uint64_t written_before = written();
    peak_ = space_before;
    work();
    const Cost cost{written() - written_before, std::max(peak_.load(), disk_bytes()) - space_before};
    std::printf("live %lu KiB, written %lu KiB, extra space %lu KiB\n", live_ / kKiB, cost.written / kKiB,
                cost.extra_space / kKiB);
    return cost;
  }

  // In four ranges.
  Cost defragment() {
    subject_->must_sync(mark_);
    wait_until_idle();
    std::vector<std::string> keys;
    for (const auto& [key, value] : model_.keyspace(kRecords)) keys.push_back(key);
    return measure([&] {
      std::string begin;
      for (size_t i = 1; i <= 4; ++i) {
        const std::string end = i == 4 ? std::string() : keys[keys.size() * i / 4];
        require_ok(store().compact(kRecords, as_bytes(begin), as_bytes(end)), "compact()");
        begin = end;
      }
      require_ok(store().compact(kMeta, {}, {}), "compact()");
    });
  }

  uint64_t disk_bytes() {
    const Disk& disk = subject_->disk();
    if (!disk.files) return std::filesystem::file_size(disk.directory + "/data.mdb");
    // FaultFiles counts a removed file until its directory is synced.
    require_ok(disk.files->sync_dir(disk.directory.c_str()), "sync_dir()");
    return disk.files->used();
  }
  uint64_t blob_files() {
    const auto names = files().names(subject_->disk().directory);
    return std::count_if(names.begin(), names.end(), [](const auto& n) { return n.ends_with(".blob"); });
  }
  uint64_t written() { return files().counters().bytes_written; }
  uint64_t live() const { return live_; }
  FaultFiles& files() { return *subject_->disk().files; }
  plugin::Store& store() { return *subject_->store(); }
  plugin::Ref<plugin::ReadView> view() { return subject_->view(); }
  void check_contents() { require_contents(view().get(), model_, "at the end"); }

 private:
  void open(const Disk& disk) {
    if (disk.files) {
      disk.files->set_hook(
          [this, files = disk.files.get(), directory = disk.directory](test::FileOp op, auto&) {
            if (op != test::FileOp::kRemove || !files->sync_dir(directory.c_str()).ok()) return;
            peak_ = std::max(peak_.load(), files->used());
          });
    }
    subject_.emplace(engine_.target, disk);
    subject_->must_open();
    mark_ = 0;
  }

  void write() {
    batch_.push_back({WriteKind::kPut, kMeta, "state", std::to_string(revision_)});
    subject_->must_write(batch_, ++mark_);
    model_.apply(std::exchange(batch_, {}));
    batch_bytes_ = 0;
    (void)view();  // as the host does; by default, RocksDB would now rewrite tables
  }

  // So that the engine's own compactions of earlier writes are not counted. Neither engine can be asked.
  void wait_until_idle() {
    for (uint64_t before = 0; std::exchange(before, written()) != written();)
      test::wait_until(test::Millis(300), [&] { return written() != before; });
  }

  std::atomic<uint64_t> peak_{0};  // of the disk's bytes, taken before each file is removed
  Engine engine_;
  std::optional<Subject> subject_;
  std::string noise_ = std::string(2 * kMiB, 0);
  Model model_;
  Batch batch_;
  uint64_t batch_bytes_ = 0;
  uint64_t revision_ = 0;
  uint64_t mark_ = 0;
  uint64_t live_ = 0;
};

// Writes `count` values of 64 KiB, and returns the keys of all but every `keep`-th.
std::vector<std::string> put_and_choose(Records& records, uint64_t count, uint64_t keep) {
  std::vector<std::string> chosen;
  uint64_t i = 0;
  for (const std::string& key : records.put(count, 64 * kKiB))
    if (++i % keep != 0) chosen.push_back(key);
  return chosen;
}

std::string label(const testing::TestParamInfo<Config>& info) { return info.param.label; }

class Space : public testing::TestWithParam<Config> {};
INSTANTIATE_TEST_SUITE_P(, Space, testing::Values(rocksdb(), blobs(), leveldb(), lmdb()), label);

// Static data comes first, and every later file has a few values that stay.
TEST_P(Space, OverwritesBesideStaticDataStayWithinTheBound) {
  Records records(GetParam());
  records.put(360, 8 * kKiB);
  std::vector<std::string> previous;
  uint64_t peak = 0;
  for (int round = 0; round < 200; ++round) {
    const std::vector<std::string> current = records.put(16, 32 * kKiB);
    records.put(32, 900);  // enough to fill tables that no later compaction touches
    records.put(1, 5000);
    records.remove(std::exchange(previous, current));
    const uint64_t bound = GetParam().factor * records.live() + GetParam().slack;
    ASSERT_TRUE(records.shrinks_to(bound)) << records.disk_bytes() << " bytes in round " << round;
    peak = std::max(peak, records.disk_bytes());
  }
  std::printf("live %lu KiB, peak on disk %lu KiB\n", records.live() / kKiB, peak / kKiB);
  records.check_contents();
}

class LsmSpace : public testing::TestWithParam<Config> {};
INSTANTIATE_TEST_SUITE_P(, LsmSpace, testing::Values(rocksdb(), blobs(), leveldb()), label);

// The tombstones are too small to cause a compaction, and nothing is written after them.
TEST_P(LsmSpace, AnIdleStoreShrinksAfterALargeDeletion) {
  Records records(GetParam());
  const std::vector<std::string> keys = put_and_choose(records, 800, 16);
  records.put(20'000, 20);  // RocksDB estimates deleted bytes from the average value
  records.remove(keys);
  EXPECT_TRUE(records.shrinks_to(2 * records.live() + GetParam().slack / 4)) << records.disk_bytes();
  records.check_contents();
}

TEST_P(LsmSpace, WhatAViewKeptIsFreedAfterIt) {
  Records records(GetParam());
  const std::vector<std::string> keys = put_and_choose(records, 500, 16);
  auto view = records.view();
  records.remove(keys);
  records.defragment();  // puts the tombstones into the same tables as the values
  records.sync_and_reclaim();
  Answers answers;
  ASSERT_TRUE(view->get(kRecords, as_bytes(keys.front()), &answers).ok());
  view.reset();
  EXPECT_TRUE(records.shrinks_to(2 * records.live() + GetParam().slack / 4)) << records.disk_bytes();
  records.check_contents();
}

TEST_P(LsmSpace, DefragmentationWritesTheDataOnceAndNeedsLittleSpace) {
  Records records(GetParam());
  std::vector<std::string> keys;
  for (int i = 0; i < 200; ++i) {
    records.put(7, 64 * kKiB);
    keys.push_back(records.put(1, 64 * kKiB).front());
  }
  records.remove(keys);
  const Records::Cost cost = records.defragment();
  EXPECT_LT(cost.written, records.live() + GetParam().slack) << "the slack is for the upper levels";
  EXPECT_LT(cost.extra_space, GetParam().slack);
  EXPECT_LT(records.disk_bytes(), records.live() + records.live() / 16);
  EXPECT_LT(records.defragment().written, records.live() / 8) << "without garbage, nothing is rewritten";
  records.check_contents();
}

TEST(LevelDbSpace, OverwritesBesideASlowBackupStayWithinTheBound) {
  Records records(leveldb());
  records.put(500, 8 * kKiB);
  const auto backup = records.view();
  std::vector<std::string> previous;
  for (int round = 0; round < 120; ++round) {
    records.remove(std::exchange(previous, records.put(16, 32 * kKiB)));
    ASSERT_TRUE(records.shrinks_to(2 * records.live() + leveldb().slack)) << round;
  }
  records.check_contents();
}

TEST(LevelDbSpace, AnIdleStoreWritesNothing) {
  Records records(leveldb());
  records.put(10, kKiB);
  records.defragment();
  EXPECT_EQ(records.measure([&] { records.sync_and_reclaim(); }).written, 0u);
}

TEST(RocksDbSpace, ValuesThatStayAreWrittenOnce) {
  Records records(rocksdb());
  const Records::Cost cost = records.measure([&] {
    records.put(800, 64 * kKiB);
    records.sync_and_reclaim();
    records.defragment();
  });
  EXPECT_LT(cost.written, records.live() + records.live() / 4);
}

TEST(RocksDbSpace, WhatAViewKeptIsFreedAfterARestart) {
  Records records(rocksdb());
  const std::vector<std::string> keys = put_and_choose(records, 500, 16);
  const auto view = records.view();
  records.remove(keys);
  records.defragment();
  records.reopen(rocksdb());
  ASSERT_GT(records.disk_bytes(), 10 * records.live());
  EXPECT_TRUE(records.shrinks_to(records.live() + records.live() / 4)) << records.disk_bytes();
  records.check_contents();
}

// Release 0.2.0 used blob files by default.
TEST(RocksDbSpace, BlobFilesAreShedInStepsOnceTheyAreTurnedOff) {
  Records records(blobs());
  records.remove(put_and_choose(records, 200, 2));
  records.put(800, 64 * kKiB);
  records.reopen(rocksdb());
  ASSERT_GT(records.blob_files(), 20u);
  const Records::Cost cost = records.measure([&] { records.sync_and_reclaim(); });
  EXPECT_LT(cost.written, records.live() + rocksdb().slack);
  EXPECT_LT(cost.extra_space, rocksdb().slack);
  EXPECT_TRUE(eventually([&] { return records.blob_files() == 0; }));
  records.check_contents();
}

}  // namespace
}  // namespace quorate::check
