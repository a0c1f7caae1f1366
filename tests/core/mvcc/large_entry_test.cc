// An entry that spans several batches: its memory is bounded, and nobody sees a part of it.
#include <gtest/gtest.h>

#include "support/mvcc/store_rig.h"

namespace quorate::test {
namespace {

// The parameter says whether the engine keeps index records.
class SpanningEntry : public testing::TestWithParam<bool> {
 protected:
  static constexpr int kKeys = 600;

  void SetUp() override {
    rig_.options.index_records = GetParam();
    rig_.options.part_bytes = 4096;
    rig_.options.sync_bytes = 8192;
    rig_.options.scrub_interval_ns = 1'000'000'000;
    ASSERT_TRUE(rig_.open().ok());
    for (int i = 0; i < kKeys; ++i) rig_.put("key" + std::to_string(1000 + i), "value");
    rig_.settle();
  }

  // Deletes all keys, ten at a time. After `parts` parts it calls `meanwhile`, which returns whether to go
  // on.
  void remove_all(int parts, const std::function<bool()>& meanwhile) {
    const ModelEntry entry = {{ModelOp::kMeta, "lease", {}, "revoked", 0},
                              {ModelOp::kRemove, "k", "l", {}, 0}};
    rig_.apply_in_parts(entry, 10, [&] {
      rig_.executor.run_until_idle();
      return --parts != 0 || meanwhile();
    });
  }
  size_t records() const { return rig_.disk->live[mvcc::kRecordsKeyspace].size(); }
  std::string state_format() const {
    return rig_.disk->live[mvcc::kMetaKeyspace].at(std::string(mvcc::kStateKey)).substr(0, 4);
  }
  void expect_no_trace() {
    EXPECT_EQ(records(), kKeys);
    EXPECT_EQ(rig_.disk->live[mvcc::kMetaKeyspace].size(), GetParam() ? kKeys + 1 : 1);
    EXPECT_EQ(state_format(), GetParam() ? "QST3" : "QST2");
  }
  // The keys of the last revision's events, each call's preceded by their number.
  std::vector<std::string> read_history(uint64_t max_bytes) {
    std::vector<std::string> read;
    for (Revision at{rig_.store->revision(), 0}; at.main == rig_.store->revision();) {
      const mvcc::Store::History history = rig_.history(at, max_bytes, false);
      EXPECT_EQ(history.error, ReadError::kNone) << history.text;
      if (history.error != ReadError::kNone) break;
      read.push_back(std::to_string(history.events.size()));
      for (const mvcc::Event& event : history.events) read.emplace_back(event.key);
      at = history.next;
    }
    return read;
  }

  StoreRig rig_;
};

TEST_P(SpanningEntry, PausesForASlowEngineWithinItsBudget) {
  rig_.drop();
  rig_.options.unsynced_bytes = 16 << 10;
  rig_.restart();
  rig_.executor.hold(Lane::kEngineSync);
  int pauses = 0, unsynced_parts = 0, most_unsynced_parts = 0;
  rig_.apply_in_parts({{ModelOp::kRemove, "k", "l", {}, 0}}, 10, [&] {
    rig_.executor.run_until_idle();
    most_unsynced_parts = std::max(most_unsynced_parts, ++unsynced_parts);
    if (!rig_.store->must_pause_parts()) return true;
    ++pauses;
    unsynced_parts = 0;
    rig_.executor.resume(Lane::kEngineSync);
    rig_.executor.run_until_idle();
    rig_.executor.hold(Lane::kEngineSync);
    EXPECT_FALSE(rig_.store->must_pause_parts());
    return true;
  });
  EXPECT_GE(pauses, 3);
  EXPECT_LE(most_unsynced_parts, kKeys / 10 / 3);
}

TEST_P(SpanningEntry, DoesNotPauseForAFullDisk) {
  rig_.drop();
  rig_.options.unsynced_bytes = 16 << 10;
  rig_.restart();
  const uint32_t hash_before = rig_.hash_kv(0).hash;
  remove_all(30, [&] {
    rig_.disk->write_error = plugin::Code::kNoSpace;
    rig_.disk->write_errors = UINT32_MAX;
    return true;
  });
  ASSERT_EQ(rig_.store->engine_state(), EngineState::kNoSpace);
  EXPECT_FALSE(rig_.store->must_pause_parts());
  EXPECT_EQ(rig_.hash_kv(kKeys + 1).hash, hash_before);
  EXPECT_EQ(rig_.hash_kv(0).hash, rig_.model.hash_kv(rig_.model.revision));
  rig_.disk->repair();
  rig_.settle();
  EXPECT_EQ(records(), 2 * kKeys);
  EXPECT_EQ(rig_.damage, std::vector<std::string>());
}

TEST_P(SpanningEntry, IsRemovedByTheStartAfterACrash) {
  for (const bool reads_first : {false, true}) {
    remove_all(40, [] { return false; });
    rig_.power_cut(SIZE_MAX);
    ASSERT_GT(records(), kKeys + 300);
    EXPECT_EQ(state_format(), "QST4");
    if (reads_first) rig_.options.accept = [](const mvcc::Recovered&) { return plugin::Status(); };
    ASSERT_NO_FATAL_FAILURE(rig_.restart());
    EXPECT_TRUE(rig_.recovered.meta.empty());
    expect_no_trace();
  }
  remove_all(0, {});
  rig_.settle();
  rig_.power_cut(0);
  ASSERT_NO_FATAL_FAILURE(rig_.restart());
  EXPECT_EQ(rig_.recovered.keys, 0U);
  EXPECT_EQ(rig_.recovered.meta.size(), 1U);
}

TEST_P(SpanningEntry, IsRemovedByALaterStartIfTheFirstFails) {
  remove_all(40, [] { return false; });
  rig_.power_cut(SIZE_MAX);
  rig_.disk->write_error = plugin::Code::kIo;
  rig_.disk->write_errors = 1;
  rig_.disk->failed_write_lands = true;
  EXPECT_EQ(rig_.open().code(), plugin::Code::kIo);
  ASSERT_NO_FATAL_FAILURE(rig_.restart());
  expect_no_trace();
}

// The entry that follows has fewer records than the partial one, at the same revision.
TEST_P(SpanningEntry, StaysHiddenOnAFullDiskAndIsRemovedBeforeTheNextWrite) {
  remove_all(40, [] { return false; });
  rig_.power_cut(SIZE_MAX);
  rig_.disk->write_error = plugin::Code::kNoSpace;
  rig_.disk->write_errors = UINT32_MAX;
  ASSERT_NO_FATAL_FAILURE(rig_.restart());
  rig_.executor.run_until_idle();
  EXPECT_EQ(rig_.store->engine_state(), EngineState::kNoSpace);
  EXPECT_EQ(rig_.recovered.keys, static_cast<uint64_t>(kKeys));
  EXPECT_EQ(rig_.hash_kv(0).hash, rig_.model.hash_kv(rig_.model.revision));
  rig_.put("next", "value");
  EXPECT_EQ(read_history(1 << 20), (std::vector<std::string>{"1", "next"}));
  EXPECT_EQ(rig_.hash_kv(0).hash, rig_.model.hash_kv(rig_.model.revision));

  rig_.disk->repair();
  rig_.settle();
  EXPECT_EQ(rig_.store->engine_state(), EngineState::kHealthy);
  EXPECT_EQ(records(), kKeys + 1);
  rig_.power_cut(0);
  ASSERT_NO_FATAL_FAILURE(rig_.restart());
  EXPECT_EQ(rig_.recovered.keys, kKeys + 1U);
  EXPECT_EQ(rig_.damage, std::vector<std::string>());
}

TEST_P(SpanningEntry, IsRemovedAtTheStartAfterACleanStop) {
  remove_all(40, [] { return false; });
  ASSERT_GT(records(), kKeys);
  ASSERT_TRUE(rig_.store->close().ok());
  rig_.power_cut(0);
  EXPECT_EQ(state_format(), "QST4");
  ASSERT_NO_FATAL_FAILURE(rig_.restart());
  EXPECT_EQ(rig_.recovered.keys, static_cast<uint64_t>(kKeys));
  expect_no_trace();
}

TEST_P(SpanningEntry, ASmallOneStaysInOneBatch) {
  const uint64_t writes = rig_.disk->writes;
  rig_.apply_in_parts({{ModelOp::kRemove, "key1000", "key1010", {}, 0}}, 2, [&] {
    rig_.executor.advance(100'000'000);
    return true;
  });
  EXPECT_EQ(rig_.disk->writes, writes);
}

TEST_P(SpanningEntry, IsHiddenFromSnapshotsHashesAndTheScrub) {
  struct Counter final : plugin::ReadSink {
    uint32_t entry(uint64_t, uint32_t, plugin::ByteView, plugin::ByteView) noexcept override {
      return ++count;
    }
    uint32_t count = 0;
  } seen;
  const uint32_t hash = rig_.hash_kv(0).hash;
  remove_all(40, [&] {
    EXPECT_GT(records(), kKeys);
    EXPECT_EQ(rig_.hash_kv(0).hash, hash);
    rig_.store->freeze([&](const plugin::Status&, const mvcc::Store::Frozen& frozen) {
      EXPECT_FALSE(frozen.state.has_partial_entry);
      EXPECT_TRUE(frozen.view->scan({}, &seen).ok());
    });
    const uint64_t scanned = rig_.disk->scanned;
    rig_.executor.advance(600'000'000'000);
    EXPECT_GT(rig_.disk->scanned, scanned + 2 * uint64_t{kKeys}) << "the scrub has not run";
    return true;
  });
  EXPECT_EQ(seen.count, kKeys);
  rig_.executor.advance(600'000'000'000);
  EXPECT_EQ(rig_.damage, std::vector<std::string>());
}

// A watcher may read a piece again, and expects the same.
TEST_P(SpanningEntry, HasTheSameHistoryWhileOnlyItsEndIsInMemory) {
  remove_all(30, [&] {
    rig_.executor.hold(Lane::kEngine);
    return true;
  });
  const std::vector<std::string> in_pieces = read_history(5000), whole = read_history(UINT32_MAX);
  ASSERT_LT(records(), 2 * kKeys);
  EXPECT_EQ(whole.size(), kKeys + 1);
  rig_.executor.resume(Lane::kEngine);
  rig_.settle();
  EXPECT_EQ(read_history(5000), in_pieces);
  EXPECT_EQ(read_history(UINT32_MAX), whole);
}

INSTANTIATE_TEST_SUITE_P(IndexRecords, SpanningEntry, testing::Bool());

}  // namespace
}  // namespace quorate::test
