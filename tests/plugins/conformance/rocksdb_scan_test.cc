// What a short scan of RocksDB costs beside its records, and how it fails.
#include "plugins/conformance/engine.h"

namespace quorate::check {
namespace {

TEST(RocksDbScans, TheTablesAreListedOncePerFlush) {
  struct Sink final : plugin::ReadSink, plugin::StatisticsSink {
    uint32_t entry(uint64_t, uint32_t, plugin::ByteView, plugin::ByteView) noexcept override {
      return ++entries;
    }
    void statistic(plugin::ByteView name, plugin::ByteView value) noexcept override {
      if (std::string_view(name.chars(), name.size) == "rocksdb.table_listings")
        listings.assign(value.chars(), value.size);
    }
    uint32_t entries = 0;
    std::string listings;
  };
  Engine engine("storage-rocksdb");
  Subject subject(engine.target);
  subject.must_open();
  for (uint32_t flushes = 1; flushes <= 3; ++flushes) {
    subject.must_write({{plugin::WriteKind::kPut, kRecords, std::to_string(flushes), "value"}}, flushes);
    subject.must_sync(flushes);
    Sink sink;
    for (int i = 0; i < 100; ++i) ASSERT_TRUE(subject.view()->scan({}, &sink).ok());
    EXPECT_EQ(sink.entries, 100 * flushes);
    subject.store()->statistics(&sink);
    // RocksDB may report a flush after the sync has returned.
    EXPECT_LE(std::stoul(sink.listings), flushes + 1);
  }
}

TEST(RocksDbScan, ReportsATableThatDoesNotOpenBesideRangeDeletions) {
  Engine engine{"storage-rocksdb", {{"open_files", "16"}}};
  Subject subject(engine.target);
  subject.must_open();
  for (plugin::Mark mark = 1; mark <= 3; ++mark) {
    subject.must_write({{plugin::WriteKind::kDeleteRange, kRecords, "a", "z"},
                        {plugin::WriteKind::kPut, kRecords, "k", "v"}},
                       mark);
    subject.must_sync(mark);
  }
  subject.must_close();
  subject.must_open();
  subject.disk().files->fail(
      {.op = test::FileOp::kOpen, .path_part = ".sst", .repeated = true, .code = plugin::Code::kBusy});
  Model found;
  EXPECT_EQ(read_all(subject.view().get(), &found).code(), plugin::Code::kBusy);
  subject.disk().files->clear_faults();
  require_ok(read_all(subject.view().get(), &found), "scan()");
  EXPECT_EQ(found.keyspace(kRecords).size(), 1u);
}

TEST(RocksDbLookups, OnlyListsOfLargeValuesBypassTheBlockCache) {
  const auto reads_again = [](size_t value_size, size_t keys_per_call, const char* cache = "8MiB") {
    Engine engine{"storage-rocksdb", {{"block_cache", cache}}};
    Subject subject(engine.target);
    subject.must_open();
    Batch batch;
    for (int i = 0; i < 128; ++i)
      batch.push_back(
          {plugin::WriteKind::kPut, kRecords, std::to_string(1000 + i), std::string(value_size, 'v')});
    subject.must_write(batch, 1);
    subject.must_sync(1);
    subject.must_close();
    subject.must_open();
    std::vector<plugin::ByteView> keys;
    for (const Change& change : batch) keys.push_back(as_bytes(change.key));
    const auto view = subject.view();
    const auto read_keys = [&] {
      Answers answers;
      for (size_t i = 0; i < keys.size(); i += keys_per_call)
        EXPECT_TRUE(view->multi_get(kRecords, {&keys[i], keys_per_call}, &answers).ok());
      return subject.disk().files->counters().of(test::FileOp::kRead);
    };
    const uint64_t after_first = read_keys();
    return read_keys() > after_first;
  };
  EXPECT_TRUE(reads_again(4000, 32));
  EXPECT_FALSE(reads_again(4000, 16));
  EXPECT_FALSE(reads_again(4000, 32, "64MiB"));
  EXPECT_FALSE(reads_again(500, 32));
}

}  // namespace
}  // namespace quorate::check
