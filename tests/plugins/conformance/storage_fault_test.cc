// Faults in the files of the LSM engines, by their names. quorate-plugin-check has the faults for any engine.
#include "plugins/conformance/engine.h"

namespace quorate::check {
namespace {

using plugin::Code;
using plugin::Status;
using test::FileFault;
using test::FileOp;
using test::PowerCut;

constexpr uint64_t kSeed = 77;

class StorageFault : public testing::TestWithParam<std::string> {
 protected:
  static const char* table_suffix() { return GetParam() == "storage-rocksdb" ? ".sst" : ".ldb"; }
};
INSTANTIATE_TEST_SUITE_P(, StorageFault, testing::Values("storage-rocksdb", "storage-leveldb"), suite_name);

// These engines report the error once, and show nothing of a batch that they refused.
void expect_clean_refusal(Subject& subject, uint64_t last) {
  EXPECT_EQ(subject.events().errors_after_a_refusal(), 1u);
  check_prefix(&subject, kSeed, last, last, 4);
}

TEST_P(StorageFault, NoSpace) {
  const Engine engine(GetParam(), {{"memtable", "1MiB"}});
  for (uint64_t room : {0, 5, 20, 60, 200}) {  // KiB: at every step of a flush
    SCOPED_TRACE("room " + std::to_string(room) + " KiB");
    FaultScenario scenario{[&](FaultFiles& files) { files.set_quota(files.used() + room * 1024); },
                           Code::kNoSpace};
    scenario.when_refused = expect_clean_refusal;
    EXPECT_TRUE(scenario.run(engine.target));
  }
}

TEST_P(StorageFault, TheDiskFails) {
  const Engine engine(GetParam(), {{"memtable", "1MiB"}});
  const std::vector<FileFault> faults = {
      {FileOp::kWrite, table_suffix()}, {FileOp::kSync, table_suffix()}, {FileOp::kOpen, table_suffix()},
      {FileOp::kWrite, "MANIFEST"},     {FileOp::kSync, "MANIFEST"},     {FileOp::kSyncDir, ""},
  };
  for (const FileFault& fault : faults) {
    SCOPED_TRACE(std::string(file_op_name(fault.op)) + " of " + fault.path_part);
    // Once: a second try would be answered ok, with the data gone.
    FaultScenario scenario{[&](FaultFiles& files) { files.fail(fault); }};
    scenario.when_refused = expect_clean_refusal;
    EXPECT_TRUE(scenario.run(engine.target));
  }
}

// A memtable that is flushed because it is full, with nobody waiting for it.
TEST_P(StorageFault, ABackgroundFlushFails) {
  const Engine engine(GetParam(), {{"memtable", "1MiB"}});
  Subject subject(engine.target);
  ASSERT_TRUE(subject.open().ok());
  subject.disk().files->fail({FileOp::kSync, table_suffix(), 1, true});
  Status s;
  for (uint64_t i = 1; i < 100'000 && s.ok(); ++i) {
    s = subject.write(make_batch(kSeed, i, false, 20), i);
  }
  EXPECT_EQ(s.code(), Code::kIo) << s.text();
  EXPECT_EQ(subject.events().errors_after_a_refusal(), 1u);
  EXPECT_EQ(subject.store()->durable_mark(), 0u);
}

// It says how all the rest is to be read, and not all of it is under a checksum: each bit of the last 53
// bytes, and the highest of those before.
TEST_P(StorageFault, EveryBitAtTheEndOfATable) {
  constexpr uint64_t kBatches = 20, kEnd = 53, kBefore = 300;
  const Engine engine(GetParam(), {{"block_size", "1KiB"}}), plain(GetParam());
  const Disk disk = new_disk(plain.target);
  {
    Subject subject(engine.target, disk);
    ASSERT_TRUE(subject.open().ok());
    for (uint64_t i = 1; i <= kBatches; ++i)
      ASSERT_TRUE(subject.write(make_batch(kSeed, i, subject.delete_range()), i).ok());
    ASSERT_TRUE(subject.store()->sync(kBatches).ok());
    ASSERT_TRUE(subject.store()->compact(kRecords, {}, {}).ok());
    ASSERT_TRUE(subject.close().ok());
  }
  disk.files->power_cut(PowerCut::keep_all());
  uint64_t tables = 0;
  for (const std::string& name : disk.files->names(disk.directory)) {
    if (!name.ends_with(".sst") && !name.ends_with(".ldb")) continue;
    if (++tables > 1) break;
    const std::string path = disk.directory + "/" + name;
    const uint64_t size = disk.files->get(path).size();
    ASSERT_GT(size, kEnd + kBefore);
    for (uint64_t n = 0; n < 8 * kEnd + kBefore && !HasFailure(); ++n) {
      const uint64_t from_end = n < 8 * kEnd ? 1 + n / 8 : 1 + kEnd + n - 8 * kEnd;
      const uint64_t bit = n < 8 * kEnd ? n % 8 : 7;
      SCOPED_TRACE(path + ", bit " + std::to_string(bit) +
                   ", bytes from the end: " + std::to_string(from_end));
      plugin::Ref<FaultFiles> damaged = disk.files->clone();
      damaged->flip_bit(path, size - from_end, static_cast<uint32_t>(bit));
      Subject subject(plain.target, {damaged, disk.directory});
      EXPECT_EQ(unnoticed_damage(&subject, kSeed, kBatches), "");
    }
  }
  EXPECT_NE(tables, 0u);
}

// Of several tables in a row: a scan that cannot enter the next one has not come to the end.
TEST_P(StorageFault, ADamagedTableEndsNoScanWithOk) {
  constexpr size_t kRecordCount = 4000;
  const Engine engine(GetParam(), {{"memtable", "1MiB"}, {"file_size", "1MiB"}, {"compression", "none"}}),
      plain(GetParam());
  const Disk disk = new_disk(plain.target);
  {
    Subject subject(engine.target, disk);
    ASSERT_TRUE(subject.open().ok());
    for (size_t i = 0; i < kRecordCount; ++i) {
      const std::string key = std::to_string(10'000 + i);
      ASSERT_TRUE(
          subject.write({{plugin::WriteKind::kPut, kRecords, key, std::string(1000, 'v')}}, i + 1).ok());
    }
    ASSERT_TRUE(subject.store()->compact(kRecords, {}, {}).ok());
    ASSERT_TRUE(subject.close().ok());
  }
  size_t refused = 0;
  for (const std::string& name : disk.files->names(disk.directory)) {
    if (!name.ends_with(".sst") && !name.ends_with(".ldb")) continue;
    SCOPED_TRACE(name);
    plugin::Ref<FaultFiles> damaged = disk.files->clone();
    damaged->flip_bit(disk.directory + "/" + name, 100, 0);
    Subject subject(plain.target, {damaged, disk.directory});
    if (!subject.open().ok()) continue;
    Answers answers;
    plugin::ScanOptions options;
    options.keyspace = kRecords;
    const Status s = subject.view()->scan(options, &answers);
    if (s.ok())
      EXPECT_EQ(answers.entries.size(), kRecordCount);
    else
      ++refused;
  }
  EXPECT_GE(refused, 2u) << "there were to be several tables";
}

TEST_P(StorageFault, LostFiles) {
  const Engine plain(GetParam());
  const Disk disk = new_disk(plain.target);
  {
    Subject subject(plain.target, disk);
    ASSERT_TRUE(subject.open().ok());
    for (uint64_t i = 1; i <= 41; ++i) {
      subject.must_write(make_batch(kSeed, i, subject.delete_range(), 4), i);
      if (i % 4 == 0) subject.must_sync(i);
    }
    ASSERT_TRUE(subject.close().ok());
  }
  for (const std::string& name : disk.files->names(disk.directory)) {
    if (name.find("MANIFEST") == std::string::npos && name.find('.') == std::string::npos &&
        name != "CURRENT")
      continue;
    if (name.size() > 4 && name.substr(name.size() - 4) == ".log") continue;  // empty, by design
    SCOPED_TRACE(name);
    plugin::Ref<FaultFiles> damaged = disk.files->clone();
    ASSERT_TRUE(damaged->remove((disk.directory + "/" + name).c_str()).ok());
    Subject subject(plain.target, {damaged, disk.directory});
    const Status opened = subject.open();
    EXPECT_EQ(opened.code(), Code::kCorruption) << "opened without " << name << ": " << opened.text();
    for (const std::string& left : damaged->names(disk.directory))
      EXPECT_TRUE(disk.files->exists(disk.directory + "/" + left)) << left;
  }
}

}  // namespace
}  // namespace quorate::check
