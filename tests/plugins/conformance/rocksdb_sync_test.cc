// What storage-rocksdb guarantees while RocksDB is flushing by itself.
#include <future>
#include <random>
#include <thread>

#include "plugins/conformance/engine.h"

namespace quorate::check {
namespace {

// The small batch finds the memtables full. It starts their flush, and is then alone in a new one.
TEST(RocksDbSync, CoversABatchForOneKeyspaceBehindAFlushOfSeveral) {
  const Engine engine("storage-rocksdb", {{"memtable", "2MiB"}});
  std::mt19937_64 random(1);
  std::string value(3u << 20, '\0');
  for (char& c : value) c = static_cast<char>(random());
  for (int round = 0; round < 10; ++round) {
    const uint32_t last = round % 2 == 0 ? kMeta : kRecords;
    const Batch large = {{plugin::WriteKind::kPut, kRecords, "large", value},
                         {plugin::WriteKind::kPut, kMeta, "beside it", "v"}};
    const Batch small = {{plugin::WriteKind::kPut, last, "last", "v"}};
    Model expected;
    expected.apply(large);
    expected.apply(small);
    Subject subject(engine.target);
    subject.must_open();
    subject.must_write(large, 1);
    subject.must_write(small, 2);
    subject.must_sync(2);
    subject.must_close();
    subject.must_open();
    Model found;
    ASSERT_TRUE(read_all(subject.view().get(), &found).ok());
    EXPECT_TRUE(found == expected) << "round " << round;
  }
}

// A compaction flushes the memtables. It meets the batch when only one keyspace has any of it.
TEST(RocksDbSync, ACompactionDuringAWriteFlushesAllOfTheBatch) {
  const Engine engine("storage-rocksdb");
  Batch batch;
  for (int i = 0; i < 50'000; ++i)
    batch.push_back({plugin::WriteKind::kPut, kRecords, std::to_string(i), ""});
  batch.push_back({plugin::WriteKind::kPut, kMeta, "applied", "1"});
  Model expected;
  expected.apply(batch);
  for (int round = 0; round < 3; ++round) {
    Subject subject(engine.target);
    subject.must_open();
    std::jthread compactions([&](const std::stop_token& stop) {
      while (!stop.stop_requested()) EXPECT_TRUE(subject.store()->compact(kRecords, {}, {}).ok());
    });
    subject.must_write(batch, 1);
    compactions = {};
    ASSERT_TRUE(subject.store()->compact(kRecords, {}, {}).ok());
    Subject recovered(engine.target, {subject.disk().files->clone(), subject.disk().directory});
    recovered.disk().files->power_cut(test::PowerCut::keep_none());
    recovered.must_open();
    Model found;
    ASSERT_TRUE(read_all(recovered.view().get(), &found).ok());
    EXPECT_TRUE(found == expected) << "round " << round;
  }
}

TEST(RocksDbSync, WritesGoOnWhileACompactionWaitsForTheDisk) {
  const Engine engine("storage-rocksdb");
  const Batch batch = {{plugin::WriteKind::kPut, kRecords, "key", "v"}};
  Subject subject(engine.target);
  subject.must_open();
  subject.must_write(batch, 1);
  std::once_flag once;
  std::future<void> write;
  subject.disk().files->set_hook([&](test::FileOp op, const std::string& path) {
    if (op != test::FileOp::kSync || !path.ends_with(".sst")) return;
    std::call_once(once, [&] {
      write = std::async(std::launch::async, [&] { subject.must_write(batch, 2); });
      EXPECT_EQ(write.wait_for(std::chrono::seconds(60)), std::future_status::ready);
    });
  });
  EXPECT_TRUE(subject.store()->compact(kRecords, {}, {}).ok());
  subject.disk().files->set_hook(nullptr);
  ASSERT_TRUE(write.valid());
}

}  // namespace
}  // namespace quorate::check
