// Large values, which storage-rocksdb keeps in blob files if min_blob_size is set.
#include "plugins/conformance/engine.h"

namespace quorate::check {
namespace {

using plugin::Code;
using test::FileFault;
using test::FileOp;

constexpr uint64_t kSeed = 78;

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
  disk.files->put(path, as_bytes(disk.files->get(path).substr(0, 200)));
  EXPECT_EQ(Subject(engine.target, disk).open().code(), Code::kCorruption);
  ASSERT_TRUE(disk.files->remove(path.c_str()).ok());
  EXPECT_EQ(Subject(engine.target, disk).open().code(), Code::kCorruption);
}

}  // namespace
}  // namespace quorate::check
