// Large values, which storage-rocksdb keeps in blob files.
#include "../../plugins/storage-rocksdb/blob_cleaner.h"
#include "conformance/engine.h"

namespace quorate::check {
namespace {

using plugin::Code;
using plugin::WriteKind;
using test::FileFault;
using test::FileOp;

constexpr uint64_t kSeed = 78;
constexpr uint64_t kMiB = 1 << 20;

// The harness's values are small, so most of them become blobs only with this limit.
Engine engine_with_blobs() {
  return Engine("storage-rocksdb", {{"memtable", "1MiB"}, {"min_blob_size", "100"}});
}

std::vector<std::string> blob_files(const Disk& disk) {
  std::vector<std::string> paths;
  for (const std::string& name : disk.files->names(disk.directory))
    if (name.ends_with(".blob")) paths.push_back(disk.directory + "/" + name);
  return paths;
}

Disk disk_with_blobs(const Engine& engine, uint64_t batches) {
  Disk disk = new_disk(engine.target);
  Subject subject(engine.target, disk);
  subject.must_open();
  for (uint64_t i = 1; i <= batches; ++i) subject.must_write(make_batch(kSeed, i, true), i);
  subject.must_close();
  return disk;
}

TEST(RocksDbBlobs, OldFilesAreCleanedOnlyWhenGarbageOutweighsLiveValues) {
  using Files = std::vector<rocks::BlobFileUsage>;
  EXPECT_EQ(rocks::blob_files_to_clean(Files{}, 10), 0u);
  EXPECT_EQ(rocks::blob_files_to_clean(Files{{100, 0}, {100, 99}}, 10), 0u);
  EXPECT_EQ(rocks::blob_files_to_clean(Files{{100, 99}, {100, 99}}, 200), 0u);
  EXPECT_EQ(rocks::blob_files_to_clean(Files{{100, 99}, {100, 99}, {100, 90}, {100, 0}}, 200), 2u);
}

TEST(RocksDbBlobs, AFailedFlushLosesNothing) {
  const Engine engine = engine_with_blobs();

  for (FileOp op : {FileOp::kOpen, FileOp::kWrite, FileOp::kSync}) {
    SCOPED_TRACE(file_op_name(op));
    const FaultScenario scenario{[op](FaultFiles& files) { files.fail(FileFault{op, ".blob"}); }};
    EXPECT_TRUE(scenario.run(engine.target));
  }
}

TEST(RocksDbBlobs, AFlippedBitIsNeverReadAsData) {
  const Engine engine = engine_with_blobs();
  const Disk disk = disk_with_blobs(engine, 3);
  const std::string path = blob_files(disk).at(0);
  const uint64_t size = disk.files->get(path).size();
  // Every byte of the header, the first record's header and the footer; samples of the rest.
  for (uint64_t at = 0; at < size; at += at < 80 || at + 80 > size ? 1 : 37) {
    const plugin::Ref<FaultFiles> damaged = disk.files->clone();
    damaged->flip_bit(path, at, at % 8);
    Subject subject(engine.target, {damaged, disk.directory});
    EXPECT_EQ(unnoticed_damage(&subject, kSeed, 3), "") << "byte " << at;
  }
}

TEST(RocksDbBlobs, AMissingOrShortFileIsCorruption) {
  const Engine engine = engine_with_blobs();
  const Disk disk = disk_with_blobs(engine, 3);
  const std::string path = blob_files(disk).at(0);
  disk.files->put(path, bytes(disk.files->get(path).substr(0, 200)));
  EXPECT_EQ(Subject(engine.target, disk).open().code(), Code::kCorruption);
  ASSERT_TRUE(disk.files->remove(path.c_str()).ok());
  EXPECT_EQ(Subject(engine.target, disk).open().code(), Code::kCorruption);
}

// One value in a hundred is never deleted, so that no blob file ever becomes empty by itself.
TEST(RocksDbBlobs, LongLivedValuesDoNotKeepTheSpaceOfDeletedOnes) {
  constexpr uint64_t kValues = 10'000, kValueBytes = 10'000, kFirst = 1'000'000, kAge = 200;
  const Engine engine("storage-rocksdb", {{"memtable", "1MiB"}, {"compression", "none"}});
  Subject subject(engine.target);
  subject.must_open();
  Model model;
  for (uint64_t i = 1; i <= kValues; ++i) {
    Batch batch = {{WriteKind::kPut, kRecords, std::to_string(kFirst + i),
                    std::string(kValueBytes, static_cast<char>(i))}};
    if (i > kAge && i % 100 != 0)
      batch.push_back({WriteKind::kDelete, kRecords, std::to_string(kFirst + i - kAge), ""});
    model.apply(batch);
    subject.must_write(batch, i);
    if (i % 100 == 0) subject.must_sync(i);
  }
  EXPECT_TRUE(test::wait_until(test::Millis(20'000), [&] {
    return subject.store()->approximate_size() < 40 * kMiB;
  })) << subject.store()->approximate_size();
  EXPECT_LT(subject.disk().files->counters().bytes_written, kValues * kValueBytes * 5 / 4);

  ASSERT_TRUE(subject.store()->compact(kRecords, {}, {}).ok());
  EXPECT_LT(subject.store()->approximate_size(), 4 * kMiB);
  EXPECT_GT(subject.store()->approximate_size(), 2 * kMiB);
  require_contents(subject.view().get(), model, "after cleaning");
}

}  // namespace
}  // namespace quorate::check
