// What a sync of storage-rocksdb promises while RocksDB is flushing by itself.
#include <random>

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

}  // namespace
}  // namespace quorate::check
