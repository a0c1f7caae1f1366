// Store::changes against the model, and what it reads.
#include <gtest/gtest.h>

#include "support/dice.h"
#include "support/mvcc/store_rig.h"

namespace quorate::test::changes {
namespace {

std::string key_of(uint64_t n) { return "k" + std::to_string(100'000 + n); }

struct Found {
  Revision revision;
  std::string record, previous;
  bool operator==(const Found&) const = default;
};

class Changes : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(rig_.open().ok()); }
  void restart_without_cache() {
    rig_.settle();
    ASSERT_TRUE(rig_.store->close().ok());
    rig_.drop();
    rig_.options.cache_bytes = 0;
    rig_.restart();
    ASSERT_EQ(rig_.store->cache_bytes() + rig_.store->retained_bytes(), 0u);
    rig_.disk->scanned = rig_.disk->multi_gets = 0;
  }
  // Asks once, and moves the query on.
  void ask(mvcc::ChangeQuery* query, std::vector<Found>* found) {
    error_.reset();
    rig_.store->changes(*query, [=, this](const mvcc::Changes& result) {
      error_ = result.error;
      EXPECT_TRUE(result.error != ReadError::kNone || result.next > query->from);
      query->from = result.next;
      for (const mvcc::Change& change : result.changes)
        found->push_back({change.revision, text_of(change.record), text_of(change.previous)});
    });
  }
  std::vector<Found> read_all(mvcc::ChangeQuery query) {
    std::vector<Found> found;
    do {
      ask(&query, &found);
      rig_.executor.run_until_idle();
    } while (error_ == ReadError::kNone && query.from.main <= rig_.store->revision() && !HasFailure());
    return found;
  }
  std::vector<Found> expected(const mvcc::ChangeQuery& query) const {
    std::vector<Found> found;
    for (auto at = rig_.model.history.lower_bound(query.from); at != rig_.model.history.end(); ++at) {
      const ModelVersion& v = at->second;
      if (!query.interval.contains(v.key) || !(v.tombstone ? query.deletes : query.puts)) continue;
      const auto previous = query.with_previous ? rig_.model.before(v.key, v.mod, v.tombstone) : std::nullopt;
      found.push_back({v.mod, v.event(), previous ? previous->record() : ""});
    }
    return found;
  }

  StoreRig rig_;
  std::optional<ReadError> error_;
};

// Of the writes, one in ten goes to the 2,000 keys that are asked for, so that a wide range uses the scan and
// the index together.
TEST_F(Changes, AgreeWithTheModel) {
  Dice dice(1);
  for (int round = 0; round < 6; ++round) {
    for (int i = 0; i < 150; ++i) {
      const uint64_t n = dice.below(dice.chance(300'000) ? 20 : 2000);
      ModelEntry entry;
      for (int other = 0; other < 9; ++other)
        entry.push_back({ModelOp::kPut, "z" + std::to_string(other), {}, std::string(300, 'z')});
      const ModelOp op = dice.chance(100'000)
                             ? ModelOp{ModelOp::kRemove, key_of(n), key_of(n + dice.between(1, 30))}
                             : ModelOp{ModelOp::kPut, key_of(n), {}, std::string(dice.heavy(10, 8), 'v')};
      entry.insert(entry.begin() + static_cast<ptrdiff_t>(dice.below(10)), op);
      rig_.apply(entry);
    }
    if (round % 3 == 2) rig_.compact(rig_.store->revision() - 250);
    if (round == 3) restart_without_cache();
    for (int i = 0; i < 20; ++i) {
      const uint64_t first = dice.heavy(2, 8);
      const std::string key = key_of(first);
      const std::string ends[] = {"", key_of(first + 40), "l", "l", std::string(1, '\0')};
      const int64_t oldest = std::max<int64_t>(rig_.store->compacted(), 1);
      const mvcc::ChangeQuery query{
          .interval = api::Interval::of(key, ends[i % 5]),
          .from = {oldest + static_cast<int64_t>(dice.chance(500'000) ? 0 : dice.below(150)), 0},
          .puts = dice.chance(800'000),
          .deletes = dice.chance(800'000),
          .with_previous = dice.chance(500'000),
          .max_bytes = uint64_t{1} << dice.between(9 + 2 * (i % 5), 18)};
      const std::vector<Found> all = expected(query);
      ASSERT_TRUE(read_all(query) == all) << "round " << round << ", query " << i;
      EXPECT_TRUE(all.empty() || rig_.store->estimate_changes(query) != 0);
    }
  }
  EXPECT_TRUE(rig_.damage.empty());
}

// A read holds 20 changes.
TEST_F(Changes, AreCompleteWhenMoreKeysChangedThanOneReadHolds) {
  for (uint64_t n = 0; n < 100; ++n) rig_.put(key_of(n), "v");
  const int64_t from = rig_.store->revision() + 1;
  for (uint64_t n = 100; n-- != 0;) rig_.put(key_of(n), "w");
  rig_.remove(key_of(99));
  const mvcc::ChangeQuery query{
      .interval = api::Interval::of("k", "l"), .from = {from, 0}, .puts = false, .max_bytes = 10'000};
  EXPECT_EQ(read_all(query).size(), 1u);
}

TEST_F(Changes, CostWhatTheyReturnAndNotTheWholeHistory) {
  for (uint64_t i = 0; i < 20'000; ++i) {
    rig_.put("noise", std::string(500, 'n'));
    if (i % 2000 == 0) rig_.put("one", "v");
    if (i % 20 == 0) rig_.put(key_of(i), "v");
  }
  restart_without_cache();
  mvcc::ChangeQuery query{
      .interval = api::Interval::point("one"), .from = {1, 0}, .with_previous = true, .max_bytes = 1u << 20};
  EXPECT_LT(rig_.store->estimate_changes(query), 10'000u);
  EXPECT_EQ(read_all(query).size(), 10u);
  EXPECT_EQ(std::pair(rig_.disk->scanned, rig_.disk->multi_gets), std::pair(0ul, 1ul));

  query.interval = api::Interval::of("k", "l");
  EXPECT_EQ(read_all(query).size(), 1000u);
  EXPECT_LT(rig_.disk->scanned, 1000u);
  EXPECT_GT(rig_.disk->multi_gets, 7u) << "scattered reads come in small batches";

  rig_.disk->multi_gets = 0;
  query.interval = api::Interval::point("noise");
  query.with_previous = false;
  EXPECT_EQ(read_all(query).size(), 20'000u);
  EXPECT_LE(rig_.disk->multi_gets, 1u) << "a key that fills the history is scanned";
}

TEST_F(Changes, SurviveACompactionDuringTheRead) {
  for (int i = 0; i < 20; ++i) rig_.put("k", std::to_string(i));
  rig_.remove("k");
  rig_.put("other", "v");
  restart_without_cache();
  mvcc::ChangeQuery query{
      .interval = api::Interval::point("k"), .from = {5, 0}, .with_previous = true, .max_bytes = 1u << 20};
  const std::vector<Found> all = expected(query);
  std::vector<Found> found;
  rig_.executor.hold(Lane::kRead);
  ask(&query, &found);
  rig_.compact(rig_.store->revision());
  rig_.settle();
  rig_.executor.resume(Lane::kRead);
  rig_.settle();
  EXPECT_TRUE(found == all);
  EXPECT_EQ(rig_.store->parts().pins.count(), 0u);
}

TEST_F(Changes, ReportAMissingRecord) {
  for (int i = 0; i < 5; ++i) rig_.put("k", "v");
  restart_without_cache();
  rig_.disk->live[0].erase(text_of(mvcc::RecordKey({4, 0}, false).view()));
  read_all({.interval = api::Interval::point("k"), .from = {1, 0}});
  EXPECT_EQ(error_, ReadError::kCorrupt);
  EXPECT_EQ(rig_.damage.size(), 1u);
}

}  // namespace
}  // namespace quorate::test::changes
