#include "lease/checkpoint.h"

#include <gtest/gtest.h>

#include "lease/lessor.h"

namespace quorate::lease {
namespace {

using namespace std::string_literals;

constexpr uint64_t kSecond = 1'000'000'000;

TEST(Checkpoint, HasTheBytesOfTheFormat) {
  const std::vector<Checkpoint> checkpoints = {{.id = 7, .remaining_seconds = 300, .since = 9}, {.id = 8}};
  const std::string entry = "\x0a\x07\x08\x07\x10\xac\x02\x18\x09\x0a\x02\x08\x08"s;
  EXPECT_EQ(encode_checkpoints(checkpoints), entry);
  std::vector<Checkpoint> decoded;
  ASSERT_TRUE(decode_checkpoints(entry, &decoded));
  EXPECT_EQ(decoded, checkpoints);

  const Checkpoint stored{.id = -2, .remaining_seconds = 300, .since = 9};
  const std::string name = "lease_checkpoint/fffffffffffffffe", record = "\x10\xac\x02\x18\x09"s;
  EXPECT_EQ(checkpoint_record_name(stored.id), name);
  EXPECT_EQ(encode_checkpoint_record(stored), record);
  Checkpoint read;
  ASSERT_TRUE(decode_checkpoint_record(name, record, &read));
  EXPECT_EQ(read, stored);
}

TEST(Checkpoint, RefusesWhatIsMalformed) {
  const std::vector<Checkpoint> negative = {{.id = 7, .remaining_seconds = -1}};
  const std::vector<Checkpoint> many(kMaxCheckpointsPerEntry + 1, {.id = 7});
  for (const std::string& entry : {"\x0a\x07\x08"s, encode_checkpoints(negative), encode_checkpoints(many)}) {
    std::vector<Checkpoint> decoded;
    EXPECT_FALSE(decode_checkpoints(entry, &decoded));
  }
  Checkpoint read;
  EXPECT_FALSE(decode_checkpoint_record("lease_checkpoint/7", "\x10\x01", &read));
  EXPECT_FALSE(decode_checkpoint_record("lease_checkpoint/7x", "\x10\x01\x18\x01", &read));
}

TEST(Checkpoint, AFollowerCountsDownAndGoesOnAsLeader) {
  Lessor lessor(2);
  lessor.grant(7, 100, 0);
  ASSERT_TRUE(lessor.apply_checkpoint({7, 90, 0}, 5, 10 * kSecond));
  EXPECT_EQ(lessor.checkpoint(7), (Checkpoint{7, 100, 5}));
  ASSERT_TRUE(lessor.apply_checkpoint({7, 80, 5}, 6, 20 * kSecond));
  // From a leader that has restarted, and so has counted less.
  ASSERT_TRUE(lessor.apply_checkpoint({7, 79, 5}, 7, 40 * kSecond));
  lessor.lead(50 * kSecond);
  EXPECT_EQ(lessor.next_checkpoint(7, 50 * kSecond + 1), (Checkpoint{7, 50, 5}));
  EXPECT_TRUE(lessor.take_expired(100 * kSecond - 1, 10).empty());
  EXPECT_EQ(lessor.take_expired(100 * kSecond, 10), std::vector<LeaseId>{7});
}

}  // namespace
}  // namespace quorate::lease
