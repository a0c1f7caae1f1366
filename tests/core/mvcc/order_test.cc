// Ranges in another order than that of the keys: a few large ones at a time, and who asks for little waits
// for none of them.
#include <gtest/gtest.h>

#include <numeric>

#include "support/mvcc/store_rig.h"
#include "wire/primitive.h"

namespace quorate::test {
namespace {

// More keys than are put in order beside others.
class ManyKeys : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(rig_.open().ok());
    rig_.store->apply(Index(1), Term(1), [](mvcc::Apply& apply) {
      for (int i = 0; i < 70'000; ++i) apply.put("k" + std::to_string(i), "v", 0);
      apply.put("lock/1", "", 0);
      apply.put("lock/2", "", 0);
    });
  }
  static mvcc::RangeQuery oldest_first(api::Interval interval) {
    mvcc::RangeQuery query{interval};
    query.target = mvcc::SortTarget::kCreate;
    query.order = mvcc::SortOrder::kAscend;
    return query;
  }
  StoreRig rig_;
};

TEST_F(ManyKeys, AnOrderOfFewWaitsForNobody) {
  auto reader = rig_.store->cursor(oldest_first(api::Interval::all()));
  bool measured = false;
  reader->measure([&](const mvcc::RangeTotals& totals) { measured = totals.records == 70'002; });
  rig_.executor.run_until_idle();
  ASSERT_TRUE(measured);  // and from here on the client takes its time
  bool next_measured = false;
  const auto next = rig_.store->cursor(oldest_first(api::Interval::all()));
  next->measure([&](const mvcc::RangeTotals&) { next_measured = true; });
  int64_t found = 0;
  rig_.store->range(oldest_first(api::Interval::of("lock/", "lock0")),
                    [&](const mvcc::RangeResult& result) { found = result.count; });
  rig_.executor.run_until_idle();
  EXPECT_EQ(found, 2);
  EXPECT_FALSE(next_measured) << "two large ones are in memory";
  reader = nullptr;
  rig_.executor.run_until_idle();
  EXPECT_TRUE(next_measured);
}

TEST_F(ManyKeys, WhoWantsTheFirstFewWaitsForNobody) {
  const auto reader = rig_.store->cursor(oldest_first(api::Interval::all()));
  reader->measure([](const mvcc::RangeTotals&) {});
  rig_.executor.run_until_idle();  // and has an order of all from here on
  for (const auto order : {mvcc::SortOrder::kAscend, mvcc::SortOrder::kDescend}) {
    mvcc::RangeQuery query = oldest_first(api::Interval::all());
    query.order = order;
    query.limit = 2;
    std::string found;
    rig_.store->range(query, [&](const mvcc::RangeResult& result) {
      for (const mvcc::Record& record : result.records) found.append(mvcc::key_of(record)).append(", ");
      found += std::to_string(result.count) + (result.more ? " and more" : "");
    });
    rig_.executor.run_until_idle();
    // All are of one revision, and equal ones are in the order of the keys.
    EXPECT_EQ(found, "k0, k1, 70002 and more");
  }
}

TEST_F(ManyKeys, WhatNobodyWaitsForIsGivenUp) {
  bool wanted = true, answered = false;
  mvcc::RangeQuery query = oldest_first(api::Interval::all());
  query.limit = 1;
  for (const auto target : {mvcc::SortTarget::kCreate, mvcc::SortTarget::kValue}) {
    query.target = target;
    wanted = true;
    rig_.store->range(
        query, [&](const mvcc::RangeResult&) { answered = true; }, [&] { return wanted; });
    ASSERT_TRUE(rig_.executor.step());
    wanted = false;
    int steps = 0;
    while (rig_.executor.step()) ++steps;
    EXPECT_LE(steps, 2);
    EXPECT_FALSE(answered);
    EXPECT_EQ(rig_.store->parts().pins.count(), 0u);
  }
}

// However many long reads there are, what comes between them waits for a few slices.
TEST_F(ManyKeys, ATurnOfTheLoopHasLittleOfManyReads) {
  mvcc::RangeQuery query{api::Interval::all()};
  query.min_mod = 1;
  query.keys_only = true;
  int answered = 0;
  for (int i = 0; i < 50; ++i) rig_.store->range(query, [&](const mvcc::RangeResult&) { ++answered; });
  int turns = 0;
  while (answered < 50 && rig_.executor.step()) ++turns;
  EXPECT_EQ(answered, 50);
  // Each read looks at 70,002 keys three times (to find them, to gather them, to write them), 4,096 at a
  // time.
  EXPECT_GE(turns, 50 * 3 * (70'002 / 4096) / 4);
}

// 5,000 keys, of which a list has room for some hundreds; many are equal in each order.
class Stretches : public testing::TestWithParam<mvcc::SortTarget> {
 protected:
  static constexpr int kKeys = 5000, kRevisions = 7;
  static std::string key(int i) { return std::to_string(10'000 + i); }
  static std::string value(int i) { return std::string(i % 3 * 20, 'v') + std::to_string(i * 7919 % 400); }
  void SetUp() override {
    rig_.options.order_bytes = 1;
    ASSERT_TRUE(rig_.open().ok());
    for (int revision = 0; revision < kRevisions; ++revision) {
      rig_.store->apply(Index(revision + 1), Term(1), [&](mvcc::Apply& apply) {
        for (int i = revision; i < kKeys; i += kRevisions) apply.put(key(i), value(i), 0);
      });
    }
  }
  static std::vector<std::string> expected(const mvcc::RangeQuery& query) {
    const auto by = [&](int i) {
      if (query.target == mvcc::SortTarget::kMod) return std::to_string(i % kRevisions);
      return query.target == mvcc::SortTarget::kValue ? value(i) : key(i);
    };
    std::vector<int> all(kKeys);
    std::iota(all.begin(), all.end(), 0);
    std::stable_sort(all.begin(), all.end(), [&](int a, int b) {
      return query.order == mvcc::SortOrder::kDescend ? by(b) < by(a) : by(a) < by(b);
    });
    std::vector<std::string> keys;
    for (int i = 0; i < (query.limit == 0 ? kKeys : query.limit); ++i) keys.push_back(key(all[i]));
    return keys;
  }
  // Each part twice, and between them the client rests until its list is given back.
  std::vector<std::string> read(const mvcc::RangeQuery& query) {
    const auto cursor = rig_.store->cursor(query);
    mvcc::RangeTotals totals;
    cursor->measure([&](const mvcc::RangeTotals& measured) { totals = measured; });
    rig_.executor.run_until_idle();
    EXPECT_EQ(totals.count, kKeys);
    EXPECT_EQ(totals.more, query.limit != 0 && query.limit < kKeys);
    std::vector<std::string> keys;
    for (int part = 0; part < kKeys && std::ssize(keys) < totals.records; ++part) {
      cursor->next(20'000, [](const mvcc::Fetched&) {});
      rig_.executor.run_until_idle();
      cursor->rest(true);
      rig_.executor.advance(part % 2 * 2'000'000'000ull);
      cursor->again([&](const mvcc::Fetched& fetched) {
        for (const mvcc::Record& record : fetched.records) {
          keys.emplace_back(mvcc::key_of(record));
          totals.bytes -= wire::bytes_field_size(2, record.size);
        }
      });
      rig_.executor.run_until_idle();
    }
    EXPECT_EQ(totals.bytes, 0u);
    return keys;
  }
  StoreRig rig_;
};

TEST_P(Stretches, MakeOneOrder) {
  for (const auto order : {mvcc::SortOrder::kAscend, mvcc::SortOrder::kDescend}) {
    for (const int limit : {0, 1, 64, 65, 900, 3000, kKeys - 1, kKeys}) {
      mvcc::RangeQuery query{api::Interval::all()};
      query.target = GetParam();
      query.order = order;
      query.limit = limit;
      EXPECT_EQ(read(query), expected(query)) << "limit " << limit << ", order " << static_cast<int>(order);
    }
  }
}
INSTANTIATE_TEST_SUITE_P(By, Stretches,
                         testing::Values(mvcc::SortTarget::kKey, mvcc::SortTarget::kMod,
                                         mvcc::SortTarget::kValue));

}  // namespace
}  // namespace quorate::test
