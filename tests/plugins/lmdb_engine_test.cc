// storage-lmdb on a real directory: LMDB's limits, and disks that fail or lose power.
#include <gtest/gtest.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <filesystem>
#include <map>
#include <random>
#include <thread>

#include "quorate/plugin/storage.h"
#include "runtime/posix_files.h"
#include "runtime/system.h"
#include "support/plugin_host.h"
#include "support/process.h"

namespace {
// If set, called before each write or sync of a file. A result other than 0 is the call's errno.
std::function<int(bool is_sync)> disk_hook;
bool disk_is_reported_full = false;

bool refused(bool is_sync) {
  const int error = disk_hook ? disk_hook(is_sync) : 0;
  if (error != 0) errno = error;
  return error != 0;
}
}  // namespace

#pragma GCC visibility push(default)
extern "C" int fdatasync(int fd) { return refused(true) ? -1 : static_cast<int>(syscall(SYS_fdatasync, fd)); }
extern "C" ssize_t pwrite(int fd, const void* data, size_t size, off_t offset) {
  return refused(false) ? -1 : syscall(SYS_pwrite64, fd, data, size, offset);
}
extern "C" ssize_t writev(int fd, const iovec* parts, int count) {
  return refused(false) ? -1 : syscall(SYS_writev, fd, parts, count);
}
extern "C" int statvfs(const char* path, struct statvfs* out) noexcept {
  const int result = statvfs64(path, reinterpret_cast<struct statvfs64*>(out));
  if (disk_is_reported_full) out->f_bavail = 0;
  return result;
}
#pragma GCC visibility pop

namespace quorate::test {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Ref;
using plugin::Status;
using Map = std::map<std::string, std::string>;
using Changes = std::vector<std::pair<std::string, std::optional<std::string>>>;  // no value: a deletion

ByteView bytes(const std::string& s) { return {s.data(), s.size()}; }

struct Entries final : plugin::ReadSink {
  uint32_t entry(uint64_t, uint32_t, ByteView key, ByteView value) noexcept override {
    all.emplace_back(std::string(key.chars(), key.size), std::string(value.chars(), value.size));
    return 1;
  }
  std::vector<std::pair<std::string, std::string>> all;
};

class Lmdb : public testing::Test {
 protected:
  void SetUp() override {
    const auto& descriptor = load_plugin(plugin_path(QUORATE_BINARY_DIR, "storage-lmdb"));
    ASSERT_TRUE(descriptor.create(host_.get(), {}, root_.out()).ok());
    ASSERT_TRUE(open().ok());
  }
  void TearDown() override { disk_hook = nullptr; }

  Status open(const OptionList& options = {}) {
    close();
    plugin::OpenInfo info;
    info.directory = dir_.path().c_str();
    info.keyspaces = 2;
    info.options = options.view();
    return static_cast<plugin::Engine*>(root_->query(plugin::Engine::kId))->open(info, nullptr, store_.out());
  }
  void close() {
    if (store_) (void)store_->close();
    store_.reset();
  }

  Status write(const Changes& changes) {
    std::vector<plugin::WriteOp> batch;
    for (const auto& [key, value] : changes) {
      batch.push_back({value ? plugin::WriteKind::kPut : plugin::WriteKind::kDelete, 0, bytes(key),
                       value ? bytes(*value) : ByteView()});
    }
    Status s = store_->write({batch.data(), batch.size()}, ++mark_);
    if (!s.ok()) return s;
    for (const auto& [key, value] : changes) {
      model_.erase(key);
      if (value) model_[key] = *value;
    }
    return s;
  }

  Changes random_changes(int count = 20) {
    Changes changes;
    for (; count > 0; --count) {
      changes.emplace_back(std::to_string(random_() % 500), std::nullopt);
      const size_t size = random_() % (random_() % 16 == 0 ? 20'000 : 300);
      if (random_() % 4 != 0) changes.back().second = std::string(size, static_cast<char>(random_()));
    }
    return changes;
  }
  void fill(int batches) {
    for (; batches > 0; --batches) ASSERT_TRUE(write(random_changes()).ok());
  }

  Ref<plugin::ReadView> view() {
    Ref<plugin::ReadView> out;
    EXPECT_TRUE(store_->new_read_view(out.out()).ok());
    return out;
  }
  static Map contents(const Ref<plugin::ReadView>& view) {
    Entries entries;
    const Status s = view->scan({}, &entries);
    EXPECT_TRUE(s.ok()) << s.text();
    return {entries.all.begin(), entries.all.end()};
  }

  TempDir dir_;
  const std::string file_ = dir_ / "data.mdb";
  std::mt19937_64 random_{7};
  Ref<SystemClock> clock_ = plugin::make<SystemClock>();
  Ref<plugin::Files> files_ = plugin::make<PosixFiles>(clock_.get());
  Ref<PluginHost> host_ = plugin::make<PluginHost>(files_.get());
  Ref<plugin::Object> root_;
  Ref<plugin::Store> store_;
  plugin::Mark mark_ = 0;
  Map model_;
};

TEST_F(Lmdb, KeysOfAnySizeKeepTheirOrder) {
  const auto random_key = [&] {
    constexpr size_t kSizes[] = {0, 507, 508, 509, 510, 5000};
    std::string key(kSizes[random_() % 6], 'k');
    for (uint64_t n = random_() % 4; n > 0; --n) key += "\0k\xff"[random_() % 3];
    return key;
  };
  for (int round = 0; round < 400; ++round) {
    ASSERT_TRUE(write({{random_key(), std::to_string(round)}, {random_key(), {}}, {random_key(), ""}}).ok());
    const std::string begin = random_key(), end = random_key();
    Entries found, one;
    const plugin::ScanOptions scan{.reverse = round % 2 == 0, .begin = bytes(begin), .end = bytes(end)};
    ASSERT_TRUE(view()->scan(scan, &found).ok());
    decltype(found.all) expected;
    for (const auto& entry : model_)
      if (entry.first >= begin && (end.empty() || entry.first < end)) expected.emplace_back(entry);
    if (scan.reverse != 0) std::reverse(expected.begin(), expected.end());
    ASSERT_TRUE(found.all == expected) << "round " << round;
    ASSERT_EQ(view()->get(0, bytes(begin), &one).code(),
              model_.contains(begin) ? Code::kOk : Code::kNotFound);
    ASSERT_TRUE(one.all.empty() || one.all[0].second == model_[begin]);
  }
  ASSERT_TRUE(open().ok());
  EXPECT_TRUE(contents(view()) == model_);
}

TEST_F(Lmdb, AFullMapGrowsWhenReopened) {
  const OptionList small({{"map_headroom", "1MiB"}});
  ASSERT_TRUE(open(small).ok());
  int reopened = 0;
  for (int i = 0; i < 50; ++i) {
    const Changes changes = {{std::to_string(i), std::string(100'000, 'v')}};
    const Ref<plugin::ReadView> reader = view();
    const Status s = write(changes);
    if (s.ok()) continue;
    ASSERT_EQ(s.code(), Code::kNoSpace) << s.text();
    EXPECT_TRUE(contents(reader) == model_);
    ASSERT_TRUE(open(small).ok());
    ASSERT_TRUE(write(changes).ok());
    ++reopened;
  }
  EXPECT_GE(reopened, 4);
  EXPECT_EQ(contents(view()).size(), 50u);
}

TEST_F(Lmdb, ViewsChangeThreadsAndTheirLimitIsRetryable) {
  fill(3);
  std::vector<Ref<plugin::ReadView>> views;
  Status s;
  while (s.ok()) s = store_->new_read_view(views.emplace_back().out());
  EXPECT_GT(views.size(), 4096u);
  EXPECT_EQ(s.code(), Code::kRetryable);
  EXPECT_NE(std::string(s.text()).find("max_readers"), std::string::npos) << s.text();
  const Map before = model_;
  fill(20);
  std::thread([&] {
    EXPECT_TRUE(contents(views[0]) == before);
    views.clear();
  }).join();
  EXPECT_TRUE(contents(view()) == model_);
}

TEST_F(Lmdb, DefragmentationShrinksTheFileUnderAnOpenView) {
  Changes puts, deletions;
  for (int i = 10'000; i < 50'000; ++i) {
    puts.emplace_back(std::to_string(i), std::string(300, 'v'));
    if (i % 4 != 0) deletions.emplace_back(std::to_string(i), std::nullopt);
  }
  ASSERT_TRUE(write(puts).ok());
  const Ref<plugin::ReadView> old = view();
  ASSERT_TRUE(write(deletions).ok());
  ASSERT_TRUE(store_->compact(0, {}, {}).ok());
  EXPECT_EQ(store_->approximate_size(), std::filesystem::file_size(file_));
  EXPECT_LT(store_->approximate_size(), 10'000u * 350);
  EXPECT_EQ(contents(old).size(), puts.size());
  disk_hook = [](bool) { return EIO; };
  EXPECT_TRUE(store_->compact(1, {}, {}).ok()) << "the file was rewritten twice";
  disk_hook = nullptr;
  fill(5);
  ASSERT_TRUE(open().ok());
  EXPECT_TRUE(contents(view()) == model_);
}

TEST_F(Lmdb, DefragmentationDoesNotCopyADenseFile) {
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(write({{std::to_string(i), std::string(1 << 20, 'v')}}).ok());
  ASSERT_TRUE(open().ok());
  disk_hook = [](bool) { return EIO; };
  EXPECT_TRUE(store_->compact(0, {}, {}).ok());
}

TEST_F(Lmdb, DefragmentationWithoutSpaceForTheCopyWritesNothing) {
  fill(20);
  disk_hook = [](bool) { return EIO; };
  disk_is_reported_full = true;
  const Status s = store_->compact(0, {}, {});
  disk_is_reported_full = false;
  disk_hook = nullptr;
  EXPECT_EQ(s.code(), Code::kNoSpace);
  EXPECT_NE(std::string(s.text()).find("MiB of free disk space"), std::string::npos) << s.text();
  fill(1);
}

TEST_F(Lmdb, AFailedDefragmentationChangesNothing) {
  fill(20);
  ASSERT_TRUE(open().ok());
  for (int allowed = 0;; ++allowed) {
    disk_hook = [calls = allowed](bool) mutable { return calls-- > 0 ? 0 : ENOSPC; };
    const Status s = store_->compact(0, {}, {});
    disk_hook = nullptr;
    EXPECT_FALSE(std::filesystem::exists(dir_ / "new.mdb"));
    fill(1);
    ASSERT_TRUE(contents(view()) == model_);
    if (s.ok() && allowed > 3) break;
    ASSERT_EQ(s.code(), Code::kNoSpace) << s.text();
  }
}

TEST_F(Lmdb, AFailedWriteOrSyncStopsWritesAndLosesNothing) {
  fill(20);
  for (int round = 0; round < 60; ++round) {
    const int error = round % 2 == 0 ? EIO : ENOSPC;
    const Code code = error == EIO ? Code::kIo : Code::kNoSpace;
    // Once only: Linux reports a failed writeback once.
    disk_hook = [error, calls = round, syncs_only = round % 3 == 0](bool is_sync) mutable {
      return (is_sync || !syncs_only) && calls-- == 0 ? error : 0;
    };
    Status s;
    for (int i = 0; i < 100 && s.ok(); ++i) s = write(random_changes());
    ASSERT_EQ(s.code(), code) << s.text();
    EXPECT_EQ(write(random_changes()).code(), code);
    EXPECT_EQ(store_->sync(mark_).code(), code);
    if (Ref<plugin::ReadView> after; (s = store_->new_read_view(after.out())).ok()) {
      ASSERT_TRUE(contents(after) == model_);
    } else {  // LMDB begins no read once the write of a meta page has failed
      ASSERT_NE(std::string(s.text()).find("meta page"), std::string::npos) << s.text();
      ASSERT_EQ(s.code(), Code::kIo);
    }
    s = open();
    ASSERT_TRUE(s.ok()) << s.text();
    ASSERT_TRUE(contents(view()) == model_);
  }
}

// Until a sync returns, the disk may hold any subset of the sectors written since the one before.
TEST_F(Lmdb, APowerCutLeavesTheLastCommit) {
  std::vector<std::pair<std::string, Map>> cuts;
  for (int round = 0; round < 60; ++round) {
    const std::string durable = read_text(file_);
    disk_hook = [&](bool is_sync) {
      if (!is_sync) return 0;
      std::string image = read_text(file_);
      for (size_t at = 0; at < image.size(); at += 512) {
        if (random_() % 2 == 0) continue;
        image.replace(at, 512, at < durable.size() ? durable.substr(at, 512) : std::string(512, 0));
      }
      cuts.emplace_back(std::move(image), model_);
      return 0;
    };
    fill(1);
    disk_hook = nullptr;
  }
  ASSERT_EQ(cuts.size(), 60u) << "a commit was not synced";
  for (const auto& [image, expected] : cuts) {
    close();
    write_text(file_, image);
    const Status s = open();
    ASSERT_TRUE(s.ok()) << s.text();
    ASSERT_TRUE(contents(view()) == expected);
    ASSERT_TRUE(write(random_changes()).ok());
  }
}

TEST_F(Lmdb, ATruncatedFileIsRefused) {
  fill(30);
  close();
  const std::string whole = read_text(file_);
  for (const size_t size : {size_t{0}, size_t{100}, size_t{8192}, whole.size() / 2}) {
    write_text(file_, whole.substr(0, size));
    const Status s = open();
    EXPECT_EQ(s.code(), Code::kCorruption) << size;
    EXPECT_NE(std::string(s.text()).find(file_), std::string::npos) << s.text();
  }
}

// Changed keys and values are left to the core's checksums.
TEST_F(Lmdb, AFlippedBitIsRefusedOrDoesNotCrash) {
  fill(10);
  ASSERT_TRUE(open().ok());
  ASSERT_TRUE(store_->compact(0, {}, {}).ok());
  fill(3);
  close();
  const std::string whole = read_text(file_);
  int refusals = 0;
  for (int round = 0; round < 1000; ++round) {
    // Headers are at the start of a page, and the first nodes at its end.
    const size_t within = round % 2 == 0 ? random_() % 48 : 4095 - random_() % 128;
    const size_t at = round % 8 == 0 ? random_() % 2 * 4096 + random_() % 152
                                     : random_() % (whole.size() / 4096) * 4096 + within;
    std::string damaged = whole;
    damaged[at] = static_cast<char>(damaged[at] ^ 1 << random_() % 8);
    close();
    write_text(file_, damaged);
    if (const Status s = open(); !s.ok()) {
      ASSERT_EQ(s.code(), Code::kCorruption) << at << ": " << s.text();
      ++refusals;
      continue;
    }
    Entries entries;
    const Status read = view()->scan({}, &entries);
    ASSERT_TRUE(read.ok() || read.code() == Code::kCorruption) << at << ": " << read.text();
    ASSERT_TRUE(write(random_changes(100)).ok()) << at;
  }
  EXPECT_GT(refusals, 100);
}

// A false alarm would keep a healthy member from starting.
TEST_F(Lmdb, TheCheckAcceptsWhatLmdbWrites) {
  std::vector<Ref<plugin::ReadView>> readers;
  for (int round = 0; round < 300; ++round) {
    Changes changes = random_changes(static_cast<int>(random_() % 200));
    const uint64_t first = random_() % 20'000;
    for (uint64_t i = first, n = random_() % 3000; n > 0; --n, ++i) {
      changes.emplace_back(std::to_string(i) + std::string(i % 5 * 100, 'k'), std::nullopt);
      if (round / 30 % 2 == 0) changes.back().second = "v";
    }
    ASSERT_TRUE(write(changes).ok());
    if (random_() % 4 == 0) readers.push_back(view());
    if (random_() % 6 != 0) continue;
    const Status s = open();
    ASSERT_TRUE(s.ok()) << s.text();
  }
  EXPECT_TRUE(contents(view()) == model_);
}

}  // namespace
}  // namespace quorate::test
