// How much RocksDB reads for a small record.
#include <random>

#include "plugins/conformance/engine.h"

namespace quorate::check {
namespace {

TEST(RocksDbBlocks, ASmallRecordIsReadWithoutTheLargeOneAfterIt) {
  Engine engine("storage-rocksdb");
  Subject subject(engine.target);
  subject.must_open();
  std::mt19937_64 random(1);
  Batch batch;
  for (int i = 1000; i < 1200; ++i) {
    std::string value(i % 2 == 0 ? 16'000 : 200, 0);
    for (char& c : value) c = static_cast<char>(random());
    batch.push_back({plugin::WriteKind::kPut, kRecords, std::to_string(i), value});
  }
  subject.must_write(batch, 1);
  subject.must_sync(1);

  struct Sizes final : plugin::ReadSink {
    uint32_t entry(uint64_t, uint32_t, plugin::ByteView, plugin::ByteView value) noexcept override {
      bytes += value.size;
      return 1;
    }
    uint64_t bytes = 0;
  } sizes;
  const uint64_t before = subject.disk().files->counters().bytes_read;
  for (int i = 1001; i < 1200; i += 2) {
    const std::string key = std::to_string(i);
    ASSERT_TRUE(subject.view()->get(kRecords, {key.data(), key.size()}, &sizes).ok());
  }
  EXPECT_EQ(sizes.bytes, 20'000u);
  EXPECT_LT(subject.disk().files->counters().bytes_read - before, 2 * sizes.bytes);
}

}  // namespace
}  // namespace quorate::check
