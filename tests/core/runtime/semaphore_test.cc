#include "runtime/semaphore.h"

#include <gtest/gtest.h>

#include "support/manual_executor.h"

namespace quorate::test {
namespace {

class SemaphoreTest : public testing::Test {
 protected:
  void acquire(uint32_t count) {
    semaphore->acquire(count, [this](Permit permit) { held.push_back(std::move(permit)); });
  }

  ManualExecutor executor;
  std::shared_ptr<Semaphore> semaphore = std::make_shared<Semaphore>(executor, 3);
  std::vector<Permit> held;
};

TEST_F(SemaphoreTest, GrantsLaterAndInOrder) {
  acquire(2);
  acquire(2);
  acquire(1);
  EXPECT_TRUE(held.empty());
  executor.run_until_idle();
  ASSERT_EQ(held.size(), 1u) << "the last would fit, but must not overtake";
  EXPECT_FALSE(semaphore->try_acquire(1));
  held[0].release();
  executor.run_until_idle();
  ASSERT_EQ(held.size(), 3u);
  EXPECT_EQ(held[1].count(), 2u);
  held.clear();
  EXPECT_TRUE(semaphore->is_idle());
}

TEST_F(SemaphoreTest, APermitIsReleasedByShrinkingAndByAssignment) {
  Permit permit = *semaphore->try_acquire(3);
  permit.shrink(4);
  EXPECT_FALSE(semaphore->try_acquire(1));
  permit.shrink(1);
  permit = *semaphore->try_acquire(2);
  EXPECT_TRUE(semaphore->try_acquire(1));
  EXPECT_FALSE(semaphore->try_acquire(2));
  permit = Permit();
  EXPECT_TRUE(semaphore->is_idle());
}

TEST_F(SemaphoreTest, ADroppedTaskWakesNobody) {
  acquire(3);
  acquire(3);
  executor.kill();
  EXPECT_EQ(semaphore->waiters(), 1u);
}

TEST_F(SemaphoreTest, APermitMayOutliveTheOwner) {
  Permit permit = *semaphore->try_acquire(3);
  acquire(1);
  semaphore->drop_waiters();
  const std::weak_ptr<Semaphore> weak = std::exchange(semaphore, nullptr);
  EXPECT_FALSE(weak.expired());
  permit.release();
  EXPECT_TRUE(weak.expired());
  EXPECT_FALSE(executor.step());
}

}  // namespace
}  // namespace quorate::test
