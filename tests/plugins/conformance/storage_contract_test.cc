// What the LSM engines promise beyond the contract that quorate-plugin-check proves.
#include "plugins/conformance/engine.h"

namespace quorate::check {
namespace {

using plugin::Code;
using plugin::Status;
using test::OptionList;

class LsmEngine : public testing::TestWithParam<std::string> {};
INSTANTIATE_TEST_SUITE_P(, LsmEngine, testing::Values("storage-rocksdb", "storage-leveldb"), suite_name);

TEST_P(LsmEngine, OptionsAreChecked) {
  const plugin::Descriptor& descriptor = *Engine(GetParam()).target.descriptor();
  OptionList good(
      {{"memtable", "4MiB"}, {"block_cache", "0"}, {"compression", "\"snappy\""}, {"open_files", "100"}});
  EXPECT_TRUE(descriptor.check_options(good.view()).ok());
  OptionList misspelt({{"memtabel", "4MiB"}});
  EXPECT_NE(std::string(descriptor.check_options(misspelt.view()).text()).find("'memtable'"),
            std::string::npos);
  for (const char* value :
       {"", "4TiB", "1", "-1", "99999999999999999999999", "4 Mi", "x", "17179869184GiB"}) {
    OptionList wrong({{"memtable", value}});
    const Status s = descriptor.check_options(wrong.view());
    EXPECT_EQ(s.code(), Code::kInvalid) << value;
    EXPECT_NE(std::string(s.text()).find("memtable"), std::string::npos) << s.text();
  }
  OptionList word({{"compression", "best"}});
  EXPECT_EQ(descriptor.check_options(word.view()).code(), Code::kInvalid);
}

// As a snapshot is read, chunk by chunk: what lies in files behind the place where a scan stops is left
// alone, though the scan has no end.
TEST(RocksDb, AScanThatStopsEarlyReadsLittle) {
  const Engine engine("storage-rocksdb");
  Subject subject(engine.target);
  ASSERT_TRUE(subject.open().ok());
  constexpr uint64_t kSize = 1 << 20;
  const std::string keys = "123";  // a file each: too few to be merged
  for (uint64_t i = 0; i < keys.size(); ++i) {
    const std::string value(kSize, static_cast<char>('a' + i));
    ASSERT_TRUE(subject.write({{plugin::WriteKind::kPut, kRecords, keys.substr(i, 1), value}}, i + 1).ok());
    ASSERT_TRUE(subject.store()->sync(i + 1).ok());
  }
  auto view = subject.view();
  plugin::ScanOptions scan;
  scan.keyspace = kRecords;
  scan.fill_cache = 0;
  const uint64_t before = subject.disk().files->counters().bytes_read;
  Answers first;
  first.limit = 1;
  ASSERT_TRUE(view->scan(scan, &first).ok());
  ASSERT_EQ(first.entries.size(), 1u);
  EXPECT_LT(subject.disk().files->counters().bytes_read - before, 2 * kSize);
}

uint64_t count_tables(Subject& subject) {
  struct Tables final : plugin::NameSink {
    void name(plugin::ByteView n) noexcept override {
      count += std::string_view(n.chars(), n.size).ends_with(".sst");
    }
    uint64_t count = 0;
  } tables;
  EXPECT_TRUE(subject.disk().files->list(subject.disk().directory.c_str(), &tables).ok());
  return tables.count;
}

TEST(RocksDb, TheSecondKeyspaceIsMergedRarelyIfManyFilesMayBeOpen) {
  for (const auto& [open_files, trigger] : {std::pair("1024", 32U), std::pair("512", 8U)}) {
    const Engine engine("storage-rocksdb", {{"open_files", open_files}, {"direct_writes", "false"}});
    Subject subject(engine.target);
    ASSERT_TRUE(subject.open().ok());
    for (plugin::Mark mark = 1; mark <= trigger; ++mark) {
      ASSERT_EQ(count_tables(subject), mark - 1);
      ASSERT_TRUE(subject.write({{plugin::WriteKind::kPut, 1, "state", "v"}}, mark).ok());
      ASSERT_TRUE(subject.store()->sync(mark).ok());
    }
    EXPECT_TRUE(eventually([&] { return count_tables(subject) == 1; })) << count_tables(subject);
  }
}

// Ascending keys, as core writes them: first few between two syncs, then many.
TEST(RocksDb, ATrickleLeavesFewTablesAndAFloodIsNotMerged) {
  const Engine engine("storage-rocksdb", {{"memtable", "2MiB"}, {"direct_writes", "false"}});
  Subject subject(engine.target);
  ASSERT_TRUE(subject.open().ok());
  plugin::Mark mark = 1000;
  const auto write_and_sync = [&](uint64_t times, uint64_t size) {
    for (uint64_t i = 0; i < times; ++i) {
      const std::string key = std::to_string(++mark);
      ASSERT_TRUE(
          subject.write({{plugin::WriteKind::kPut, kRecords, key, std::string(size, 'v')}}, mark).ok());
      ASSERT_TRUE(subject.store()->sync(mark).ok());
    }
  };
  write_and_sync(100, 100);
  // The two tables from before the trickle was noticed, the merged one, and up to seven that wait for an
  // eighth. How many wait by now depends on when the merges ran, so this goes through every number.
  constexpr uint64_t kMaxTables = 10;
  for (int i = 0; i < 16; ++i) {
    write_and_sync(1, 100);
    ASSERT_TRUE(eventually([&] { return count_tables(subject) <= kMaxTables; })) << count_tables(subject);
  }

  constexpr uint64_t kSyncs = 100, kSize = 600'000;
  const uint64_t before = subject.disk().files->counters().bytes_written;
  write_and_sync(kSyncs, kSize);
  EXPECT_LT(subject.disk().files->counters().bytes_written - before, kSyncs * kSize * 3 / 2);
}

}  // namespace
}  // namespace quorate::check
