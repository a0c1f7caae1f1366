// The parts of wal::Writer, each without a writer.
#include "base/durations.h"
#include "support/wal/machine.h"
#include "wal/disk_jobs.h"
#include "wal/retained_segments.h"
#include "wal/segments.h"
#include "wal/spare_pool.h"
#include "wal/zero_filler.h"

namespace quorate::wal {
namespace {

// A log's directory with its first segment and spares, but without a writer.
class WriterParts : public testing::Test {
 protected:
  WriterParts() {
    EXPECT_TRUE(m.create().ok());
    m.kill();
  }

  Machine m;
  const SegmentDirectory directory{m.files.get(), &m.random, m.options};
  std::shared_ptr<int> owner = std::make_shared<int>();
  DiskJobs jobs{m.runtime, m.executor.clock(), [this] { return owner; }};
};

TEST_F(WriterParts, AJobIsRepeatedUntilItFindsADescriptor) {
  int attempts = 0;
  std::optional<Code> result;
  jobs.run_retrying(
      Lane::kBulk, [&] { return Status(++attempts < 3 ? Code::kBusy : Code::kIo); },
      [&](const Status& status) { result = status.code(); });
  m.executor.run_until_idle();
  EXPECT_FALSE(result);
  m.executor.advance(kSecond);
  EXPECT_EQ(attempts, 3);
  EXPECT_EQ(result, Code::kIo);
}

TEST_F(WriterParts, AJobKeepsItsOwnerAliveButIsSilentAfterClose) {
  const std::weak_ptr<int> weak = owner;
  bool had_owner = false;
  jobs.run(
      Lane::kBulk,
      [&] {
        had_owner = !weak.expired();
        return Status();
      },
      [](const Status&) { ADD_FAILURE(); });
  jobs.close();
  owner.reset();
  m.executor.run_until_idle();
  EXPECT_TRUE(had_owner);
  EXPECT_TRUE(weak.expired());
}

TEST_F(WriterParts, RetainedSegmentsGoOldestFirstAndAllAtAGap) {
  RetainedSegments retained(m.runtime, directory, jobs, 100);
  EXPECT_EQ(retained.space_to_keep({1, 100, Index(10)}), 0u);
  retained.retain(Index(10), 250);
  EXPECT_EQ(retained.space_to_keep({1, 100, Index(10)}), 0u);
  EXPECT_GT(retained.space_to_keep({2, 100, Index(20)}), 100u);
  for (uint64_t sequence = 2; sequence <= 4; ++sequence)
    retained.on_released({sequence, 100, Index(10 * sequence)}, true);
  EXPECT_EQ(retained.bytes(), 200u);
  EXPECT_EQ(retained.discarded(), Index(20));
  EXPECT_EQ(retained.find(Index(31)), 4u);

  retained.on_released({5, 100, Index(50)}, false);
  EXPECT_EQ(retained.find(Index(31)), std::nullopt);
  EXPECT_EQ(retained.discarded(), Index(50));
}

TEST_F(WriterParts, SparesAreCreatedOneAtATimeAndRecycledOnesAreUsedFirst) {
  SparePool pool(directory, jobs, m.executor.clock(), m.options.segment_bytes, {}, 100);
  for (size_t expected : {1, 2, 2}) {
    pool.create_ahead();
    pool.create_ahead();
    m.executor.run_until_idle();
    EXPECT_EQ(pool.size(), expected);
  }
  const std::vector<std::string> names = m.files->names(m.options.directory);
  EXPECT_EQ(std::ranges::count(names, spare_name(101)), 1);
  pool.add_recycled(pool.new_number());
  const SparePool::Spare first = pool.take();
  EXPECT_EQ(first.number, 102u);
  EXPECT_TRUE(first.is_written);
  EXPECT_EQ(pool.take().number, 100u);
}

TEST_F(WriterParts, AFillThatHasNotBegunIsCalledOffWhenTheWriterReachesIt) {
  int done = 0;
  ZeroFiller filler(directory, jobs, 4 * kZeroGap, [&] { ++done; });
  filler.begin_segment(1, 16 * kZeroGap, 1000);
  filler.fill_ahead(1000);
  ASSERT_TRUE(filler.is_active());
  EXPECT_EQ(filler.start(), 1000 + kZeroGap);
  EXPECT_TRUE(filler.make_way(filler.start()));
  EXPECT_TRUE(filler.is_active());
  EXPECT_TRUE(filler.make_way(filler.start() + 1));
  EXPECT_FALSE(filler.is_active());
  m.executor.run_until_idle();
  EXPECT_EQ(done, 0);

  filler.fill_ahead(2000);
  m.executor.run_until_idle();
  EXPECT_EQ(done, 1);
  filler.fill_ahead(3000);
  EXPECT_FALSE(filler.is_active()) << "too little is left to fill";
}

TEST_F(WriterParts, NothingIsZeroedAheadOfLargeBatches) {
  ZeroFiller filler(directory, jobs, 4 * kZeroGap, [] {});
  filler.begin_segment(1, 16 * kZeroGap, 0);
  filler.on_batch(1 << 20);
  filler.fill_ahead(0);
  EXPECT_FALSE(filler.is_active());
}

}  // namespace
}  // namespace quorate::wal
