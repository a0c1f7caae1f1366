// What the random test cannot ask for by chance: exact failures, exact costs.
#include <gtest/gtest.h>
#include <malloc.h>

#include <algorithm>
#include <fstream>
#include <random>

#include "support/mvcc/store_rig.h"
#include "support/plugin_host.h"
#include "support/sanitizer.h"

namespace quorate::test {
namespace {

using plugin::Code;

double resident_mib(const std::string& field) {
  std::ifstream status("/proc/self/status");
  std::string word;
  double kib = 0;
  while (status >> word)
    if (word == field) status >> kib;
  return kib / 1024;
}

class StoreTest : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(rig_.open().ok()); }
  void fill(int count, size_t size = 50) {
    for (int i = 0; i < count; ++i) rig_.put("key" + std::to_string(i), std::string(size, 'v'));
  }
  // Everything in the engine and out of memory, with a cache that holds nothing.
  void reopen_cold() {
    rig_.settle();
    ASSERT_TRUE(rig_.store->close().ok());
    rig_.drop();
    rig_.options.cache_bytes = 0;
    rig_.restart();
  }
  // A record behind a right checksum that the store has not written; of version 0 it is a deletion.
  void plant(mvcc::Revision revision, const mvcc::KeyValueView& kv) {
    std::string name = text_of(mvcc::RecordKey(revision, kv.version == 0).view());
    std::string record = text_of(mvcc::encode(kv).view());
    uint8_t sum[mvcc::kChecksumSize];
    mvcc::store_checksum(mvcc::record_checksum(as_bytes(name), as_bytes(record)), sum);
    rig_.disk->live[0][name] = record.append(reinterpret_cast<const char*>(sum), sizeof sum);
  }
  void plant_tombstone(mvcc::Revision revision, const std::string& key) {
    plant(revision, {key, {}, 0, 0, 0, 0});
  }
  static ModelQuery point(const std::string& key) {
    ModelQuery q;
    q.key = key;
    return q;
  }
  static ModelQuery everything() {
    ModelQuery q;
    q.key = q.end = std::string(1, '\0');
    return q;
  }
  StoreRig rig_;
};

TEST_F(StoreTest, StartsLikeAnEmptyEtcd) {
  EXPECT_EQ(rig_.store->revision(), 1);
  EXPECT_EQ(rig_.store->compacted(), -1);
  EXPECT_EQ(rig_.store->applied().value, 0u);
  EXPECT_EQ(rig_.store->keys(), 0u);
  EXPECT_EQ(rig_.hash_kv(0).compacted, -1);
}

TEST_F(StoreTest, AnEntryThatChangesNoKeyKeepsTheRevision) {
  rig_.put("a", "1");
  rig_.remove("nothing");
  rig_.apply({{ModelOp::kMeta, "lease/1", {}, "x", 0}});
  rig_.apply({});
  EXPECT_EQ(rig_.store->revision(), 2);
  EXPECT_EQ(rig_.store->applied().value, 4u);
}

TEST_F(StoreTest, HotReadsAnswerAtOnce) {
  fill(10);
  bool done = false;
  mvcc::RangeQuery query{api::Interval::all()};
  rig_.store->range(query, [&](const mvcc::RangeResult& result) {
    done = true;
    EXPECT_EQ(result.records.size(), 10u);
    EXPECT_EQ(result.current_revision, 11);
  });
  EXPECT_TRUE(done);
  mvcc::Record record;
  EXPECT_TRUE(rig_.store->hot(*rig_.store->get("key3"), &record));
  EXPECT_EQ(text_of(record), rig_.model.at("key3", 11)->record());
}

TEST_F(StoreTest, AnApplySeesWhatItHasPut) {
  rig_.store->apply(Index(1), Term(1), [&](mvcc::Apply& apply) {
    EXPECT_EQ(apply.revision(), 1);
    EXPECT_FALSE(apply.put("a", "value", 7).has_value());
    EXPECT_EQ(apply.revision(), 2);
    auto version = apply.get("a");
    ASSERT_TRUE(version.has_value());
    EXPECT_EQ(version->lease, 7);
    EXPECT_EQ(version->version, 1);
    mvcc::Record record;
    ASSERT_TRUE(rig_.store->hot(*version, &record));
    mvcc::KeyValueView kv;
    ASSERT_TRUE(mvcc::decode(record, &kv));
    EXPECT_EQ(kv.value, "value");
    EXPECT_EQ(apply.count(api::Interval::all()), 1);
    auto replaced = apply.put("a", "again", 0);
    ASSERT_TRUE(replaced.has_value());
    EXPECT_EQ(replaced->mod, (Revision{2, 0}));
    EXPECT_EQ(apply.remove(api::Interval::all(), nullptr), 1);
    EXPECT_EQ(apply.count(api::Interval::all()), 0);
  });
  EXPECT_EQ(rig_.store->revision(), 2);
  int64_t leased = 0;
  rig_.store->for_each_leased([&](std::string_view, int64_t) { ++leased; });
  EXPECT_EQ(leased, 0);
}

TEST_F(StoreTest, AnEntryInPartsShowsAsAWhole) {
  fill(20);
  auto everything_is_there = [&] {
    EXPECT_EQ(rig_.store->revision(), 21);
    EXPECT_TRUE(rig_.store->get("key0").has_value());
    EXPECT_EQ(rig_.range(everything()), rig_.model.range(everything()));
    const auto view = rig_.store->view();
    EXPECT_EQ(view->revision(), 21);
    EXPECT_EQ(view->count(api::Interval::all()), 20);
    EXPECT_TRUE(view->get("key0").has_value());
    EXPECT_EQ(rig_.hash_kv(0).hash, rig_.model.hash_kv(21));
    EXPECT_EQ(rig_.store->state_hash(), rig_.hashes.back());
    EXPECT_TRUE(rig_.history({22, 0}, 1 << 20, false).events.empty());
    rig_.settle();
    return true;
  };
  int parts = 0;
  rig_.apply_in_parts({{ModelOp::kRemove, "k", "l", {}, 0}, {ModelOp::kPut, "key0", {}, "new", 0}}, 6, [&] {
    EXPECT_TRUE(rig_.store->in_parts());
    ++parts;
    return everything_is_there();
  });
  EXPECT_EQ(parts, 5);
  EXPECT_FALSE(rig_.store->in_parts());
  EXPECT_EQ(rig_.store->revision(), 22);
  EXPECT_EQ(rig_.store->keys(), 1u);
  EXPECT_EQ(rig_.hash_kv(0).hash, rig_.model.hash_kv(22));
}

TEST_F(StoreTest, TheLargestEntryInPartsDoesNotCountAsRetained) {
  auto go_on = [] { return true; };
  fill(1000);
  rig_.settle();
  const uint64_t before = rig_.store->retained_bytes();
  rig_.executor.hold(Lane::kEngine);
  rig_.apply_in_parts({{ModelOp::kRemove, "key1", "key4", {}, 0}}, 50, go_on);
  EXPECT_LT(rig_.store->retained_bytes(), before + 1000);
  rig_.apply_in_parts({{ModelOp::kRemove, "k", "l", {}, 0}}, 50, go_on);
  EXPECT_GT(rig_.store->retained_bytes(), before + 10'000) << "but of two the smaller one does";
  rig_.executor.resume(Lane::kEngine);
  rig_.settle();
  EXPECT_EQ(rig_.store->retained_bytes(), before);
}

TEST_F(StoreTest, AStoreThatIsClosedWithinAnEntryHasNothingOfIt) {
  fill(20);
  rig_.apply_in_parts({{ModelOp::kRemove, "k", "l", {}, 0}}, 6, [&] { return false; });
  ASSERT_TRUE(rig_.store->close().ok());
  rig_.drop();
  rig_.restart();
  EXPECT_EQ(rig_.recovered.applied.value, 20u);
  EXPECT_EQ(rig_.store->keys(), 20u);
}

TEST_F(StoreTest, MissesOfOneTickAreAFewMultiGets) {
  fill(100);
  reopen_cold();
  uint64_t before = rig_.disk->multi_gets;
  int answered = 0;
  for (int i = 0; i < 50; ++i) {
    std::string key = "key" + std::to_string(i);
    mvcc::RangeQuery query{api::Interval::point(key)};
    rig_.store->range(query, [&](const mvcc::RangeResult& result) {
      ++answered;
      EXPECT_EQ(result.error, ReadError::kNone);
      EXPECT_EQ(result.records.size(), 1u);
    });
  }
  EXPECT_EQ(answered, 0);
  rig_.executor.run_until_idle();
  EXPECT_EQ(answered, 50);
  EXPECT_EQ(rig_.disk->multi_gets - before, 4u) << "of 16 records each";
}

TEST_F(StoreTest, WhatWasReadColdIsHotAfterwards) {
  fill(100);
  rig_.settle();
  ASSERT_TRUE(rig_.store->close().ok());
  rig_.drop();
  rig_.options.cache_bytes = 8u << 10;  // of about 10 KiB
  rig_.restart();
  EXPECT_EQ(rig_.range(point("key1")), rig_.model.range(point("key1")));
  uint64_t before = rig_.disk->multi_gets;
  EXPECT_EQ(rig_.range(point("key1")), rig_.model.range(point("key1")));
  EXPECT_EQ(rig_.disk->multi_gets, before);
}

TEST_F(StoreTest, TheCacheKeepsToItsBudget) {
  rig_.drop();
  rig_.options.cache_bytes = 64u << 10;
  rig_.restart();
  for (int i = 0; i < 2000; ++i) {
    rig_.put("key" + std::to_string(i % 50), std::string(static_cast<size_t>(i % 700), 'v'));
    ASSERT_LE(rig_.store->cache_bytes(), 64u << 10);
    (void)rig_.range(point("key7"));
  }
  mvcc::Record record;
  EXPECT_TRUE(rig_.store->hot(*rig_.store->get("key7"), &record)) << "what is read all the time stays";
}

TEST_F(StoreTest, ADamagedRecordIsNamedAndTheOthersGoOn) {
  fill(20);
  reopen_cold();
  mvcc::RecordKey bad({6, 0}, false);  // key4
  rig_.disk->live[0][text_of(bad.view())][3] ^= 1;
  EXPECT_EQ(rig_.range(point("key4")).error, ReadError::kCorrupt);
  EXPECT_NE(rig_.last_text.find("revision 6/0"), std::string::npos) << rig_.last_text;
  EXPECT_EQ(rig_.range(point("key5")), rig_.model.range(point("key5")));
  EXPECT_EQ(rig_.range(everything()).error, ReadError::kCorrupt);
  EXPECT_EQ(rig_.hash_kv(0).error, ReadError::kCorrupt);
  EXPECT_EQ(rig_.history({2, 0}, 1 << 20, false).error, ReadError::kCorrupt);
  rig_.disk->live[0].erase(text_of(bad.view()));
  EXPECT_EQ(rig_.range(point("key4")).error, ReadError::kCorrupt)
      << "a record that has vanished is damage, too";
  EXPECT_EQ(rig_.damage.size(), 5u);
  EXPECT_EQ(rig_.history({2, 0}, 1 << 20, false).error, ReadError::kCorrupt) << "watchers must not miss it";
  EXPECT_EQ(rig_.history({6, 0}, 1 << 20, false).error, ReadError::kCorrupt);
  EXPECT_EQ(rig_.history({7, 0}, 1 << 20, false).events.size(), 15u);
}

// The first record behind it says that one is missing, but for the last of a revision, and for all of the
// compacted one.
TEST_F(StoreTest, HistoryHasEveryRecordOfARevision) {
  auto put_three = [&](const std::string& value) {
    rig_.apply({{ModelOp::kPut, "a", {}, value, 0},
                {ModelOp::kPut, "b", {}, value, 0},
                {ModelOp::kPut, "c", {}, value, 0}});
  };
  put_three("1");  // 2
  put_three("2");  // 3
  put_three("3");  // 4
  rig_.compact(3);
  reopen_cold();
  rig_.put("d", "4");
  const FaultDisk::Contents good = rig_.disk->live;
  auto history_without = [&](int64_t main, int64_t sub, mvcc::Revision from) {
    rig_.disk->live = good;
    EXPECT_EQ(rig_.disk->live[0].erase(text_of(mvcc::RecordKey({main, sub}, false).view())), 1u);
    return rig_.history(from, 1 << 20, false).error;
  };
  EXPECT_EQ(rig_.history({3, 0}, 1 << 20, false).events.size(), 6u);
  for (int64_t sub = 0; sub < 3; ++sub) {
    EXPECT_EQ(history_without(3, sub, {3, 0}), ReadError::kCorrupt) << sub;
    EXPECT_EQ(history_without(4, sub, {3, 0}), ReadError::kCorrupt) << sub;
  }
  EXPECT_EQ(history_without(4, 2, {4, 2}), ReadError::kCorrupt) << "nothing is left of it";
  EXPECT_EQ(history_without(3, 2, {4, 0}), ReadError::kNone) << "nobody asked";
}

class StartInRuns : public StoreTest, public testing::WithParamInterface<uint64_t> {
 protected:
  StartInRuns() { rig_.options.load_run = GetParam(); }
};
INSTANTIATE_TEST_SUITE_P(OfRecords, StartInRuns, testing::Values(1, 2, 7, 1000));

TEST_P(StartInRuns, DamageNamesThePlace) {
  fill(20);
  rig_.settle();
  ASSERT_TRUE(rig_.store->close().ok());
  rig_.drop();
  FaultDisk::Contents good = rig_.disk->live;
  rig_.disk->live[0][text_of(mvcc::RecordKey({9, 0}, false).view())].back() ^= 1;
  plugin::Status status = rig_.open();
  EXPECT_EQ(status.code(), Code::kCorruption);
  EXPECT_NE(std::string(status.text()).find("revision 9/0"), std::string::npos) << status.text();

  rig_.disk->live = good;
  rig_.disk->live[1][std::string(mvcc::kStateKey)][10] ^= 1;
  EXPECT_EQ(rig_.open().code(), Code::kCorruption);
  rig_.disk->live = good;
  rig_.disk->live[1].erase(std::string(mvcc::kStateKey));
  EXPECT_EQ(rig_.open().code(), Code::kCorruption) << "records without a state are not an empty engine";
  rig_.disk->live = good;
  // Found by the fuzzer: one revision as a put and as a deletion, and a key that is deleted twice.
  plant_tombstone({9, 0}, "key7");
  status = rig_.open();
  EXPECT_EQ(status.code(), Code::kCorruption);
  EXPECT_NE(std::string(status.text()).find("second record of revision 9/0"), std::string::npos)
      << status.text();
  rig_.disk->live = good;
  plant_tombstone({21, 1}, "key9");
  plant_tombstone({21, 2}, "key9");
  status = rig_.open();
  EXPECT_EQ(status.code(), Code::kCorruption);
  EXPECT_NE(std::string(status.text()).find("revision 21/2 deletes"), std::string::npos) << status.text();
  rig_.disk->live = good;
  rig_.disk->live[0]["strange key"] = "x";
  EXPECT_EQ(rig_.open().code(), Code::kCorruption);
  rig_.disk->live = good;
  rig_.restart();
}

// A node that ran well within a limit must come back within it.
TEST_F(StoreTest, AStartNeedsLittleMemoryBesideWhatStays) {
  if (kSanitized) GTEST_SKIP() << "a sanitizer has memory of its own";
  constexpr int64_t kKeys = 400'000;
  rig_.drop();
  for (int64_t i = 0; i < kKeys; ++i) {
    const std::string key = "key" + std::to_string(i * 7919 % kKeys);
    plant({i + 2, 0}, {key, "v", i + 2, i + 2, 1, 0});
  }
  mvcc::State state;
  state.revision = kKeys + 1;
  rig_.disk->live[1][std::string(mvcc::kStateKey)] = state.encode();
  rig_.options.cache_bytes = 0;

  malloc_trim(0);
  std::ofstream("/proc/self/clear_refs") << 5;  // the peak begins anew
  const double before = resident_mib("VmRSS:");
  if (resident_mib("VmHWM:") > before + 1) GTEST_SKIP() << "this system does not forget the peak";
  ASSERT_TRUE(rig_.open().ok());
  EXPECT_EQ(rig_.store->keys(), static_cast<uint64_t>(kKeys));
  const double stays = static_cast<double>(rig_.store->parts().index.bytes()) / (1 << 20);
  const double peak = resident_mib("VmHWM:") - before;
  std::printf("%.0f MiB stay, at most there were %.0f\n", stays, peak);
  EXPECT_LT(peak, stays * 1.4);
}

// ---- Engine failures
// ------------------------------------------------------------------------------------------

// What all keys of one run begin with need not be what those of another begin with, and a key may have
// versions in each.
TEST_P(StartInRuns, MergesThoseWhoseKeysBeginDifferently) {
  for (const std::string prefix :
       {"long/common/beginning/", "b/", "long/common/", "long/common/beginning/and/more/"})
    for (int i = 39; i >= 0; --i) rig_.put(prefix + std::to_string(i), prefix);
  for (int i = 0; i < 100; ++i) rig_.put(std::string("b/") + static_cast<char>('w' + i % 4), "again");
  reopen_cold();
  EXPECT_EQ(rig_.store->parts().index.verify(), "");
  ModelQuery all = everything();
  EXPECT_EQ(rig_.range(all), rig_.model.range(all));
  all.query.revision = 90;
  EXPECT_EQ(rig_.range(all), rig_.model.range(all));
}

TEST_F(StoreTest, AnEngineThatForgotMoreThanIsKeptIsFinal) {
  fill(10);
  rig_.settle();
  rig_.put("a", "b");
  rig_.disk->write_error = Code::kIo;
  rig_.disk->write_errors = 1;
  rig_.executor.hold(Lane::kEngine);
  rig_.executor.advance(20'000'000);
  rig_.disk->durable = rig_.disk->live = {};  // the synced part is gone
  rig_.executor.resume(Lane::kEngine);
  rig_.executor.advance(5'000'000'000);
  EXPECT_EQ(rig_.store->engine_state(), EngineState::kFailed);
  EXPECT_NE(rig_.last_why.find("rebuilt from the log"), std::string::npos) << rig_.last_why;
  uint64_t writes = rig_.disk->writes;
  rig_.put("c", "d");
  rig_.executor.advance(5'000'000'000);
  EXPECT_EQ(rig_.disk->writes, writes) << "nothing may be written over it";
}

TEST_F(StoreTest, WhatIsNotSyncedIsKept) {
  rig_.options.sync_bytes = 1u << 30;
  rig_.drop();
  rig_.restart();
  fill(100, 1000);
  rig_.executor.advance(100'000'000);
  EXPECT_EQ(rig_.store->synced_index().value, 0u);
  EXPECT_GT(rig_.store->retained_bytes(), 100'000u);
  rig_.executor.advance(rig_.options.sync_interval_ns);
  EXPECT_EQ(rig_.store->synced_index().value, 100u);
  EXPECT_LT(rig_.store->retained_bytes(), 10'000u);
}

// A few writes a second make a batch each, and hundreds of those are kept: what they hold counts, not how
// many.
TEST_F(StoreTest, SmallBatchesTakeLittleMemory) {
  for (int i = 0; i < 200; ++i) {
    rig_.put("key", "value");
    rig_.executor.advance(20'000'000);
  }
  EXPECT_EQ(rig_.store->synced_index().value, 0u);
  EXPECT_LT(rig_.store->retained_bytes(), 200u * 4096);
}

TEST_F(StoreTest, AVolatileEngineNeedsNoSyncAndCutsNoLog) {
  rig_.options.is_volatile = true;
  rig_.drop();
  rig_.restart();
  fill(100, 1000);
  rig_.executor.advance(100'000'000);
  EXPECT_LT(rig_.store->retained_bytes(), 10'000u);
  EXPECT_EQ(rig_.store->synced_index().value, 0u);
  EXPECT_EQ(rig_.synced.value, 0u);
}

// ---- Compaction
// -----------------------------------------------------------------------------------------------

TEST_F(StoreTest, CompactionKeepsATombstoneAtItsRevisionForWatchers) {
  rig_.put("a", "1");  // 2
  rig_.remove("a");    // 3
  rig_.put("b", "1");  // 4
  rig_.compact(3);
  rig_.settle();
  mvcc::Store::History history = rig_.history({3, 0}, 1 << 20, true);
  ASSERT_EQ(history.events.size(), 2u);
  EXPECT_TRUE(history.events[0].is_delete);
  EXPECT_EQ(history.events[0].key, "a");
  EXPECT_FALSE(history.events[0].previous.has_value()) << "compacted";
  EXPECT_EQ(rig_.history({2, 0}, 1 << 20, true).error, ReadError::kCompacted);
  rig_.compact(4);
  rig_.settle();
  EXPECT_EQ(rig_.disk->live[0].size(), 1u);
}

TEST_F(StoreTest, CompactionCostsWhatItDrops) {
  fill(2000);
  rig_.settle();
  for (int i = 0; i < 10; ++i) rig_.put("key5", std::to_string(i));
  rig_.settle();
  uint64_t gets = rig_.disk->gets + rig_.disk->multi_gets;
  size_t records = rig_.disk->live[0].size();
  rig_.compact(rig_.model.revision);
  bool scrubbed = false;
  rig_.store->when_scrubbed([&] { scrubbed = true; });
  rig_.executor.advance(100'000'000);
  EXPECT_TRUE(scrubbed);
  EXPECT_EQ(rig_.disk->live[0].size(), records - 10);
  EXPECT_EQ(rig_.disk->gets + rig_.disk->multi_gets, gets);
}

TEST_F(StoreTest, ARunningReadHoldsPhysicalRemovalBack) {
  rig_.put("a", "old");
  rig_.put("a", "new");
  reopen_cold();
  rig_.executor.hold(Lane::kRead);
  ModelQuery q = point("a");
  q.query.revision = 2;
  q.query.interval = api::Interval::point(q.key);
  ModelAnswer expected = rig_.model.range(q);
  bool done = false;
  rig_.store->range(q.query, [&](const mvcc::RangeResult& result) {
    done = true;
    EXPECT_EQ(StoreRig::answer_of(result), expected);
  });
  rig_.compact(3);
  bool scrubbed = false;
  rig_.store->when_scrubbed([&] { scrubbed = true; });
  rig_.executor.advance(1'000'000'000);
  EXPECT_FALSE(done);
  EXPECT_FALSE(scrubbed);
  rig_.executor.resume(Lane::kRead);
  rig_.executor.advance(1'000'000'000);
  EXPECT_TRUE(done);
  EXPECT_TRUE(scrubbed);
  EXPECT_EQ(rig_.disk->live[0].size(), 1u);
}

// A client that lists and then watches from the revision behind the answer's must miss nothing.
TEST_F(StoreTest, AnAnswerIsOfTheRevisionThatItNames) {
  fill(10);
  reopen_cold();
  rig_.executor.hold(Lane::kRead);
  const int64_t asked_at = rig_.store->revision();
  int answers = 0;
  rig_.store->range({api::Interval::all()}, [&](const mvcc::RangeResult& result) {
    ++answers;
    EXPECT_EQ(result.records.size(), 10u);
    EXPECT_EQ(result.current_revision, asked_at);
  });
  rig_.store->hash_kv(0,
                      [&](const mvcc::Store::Hash& hash) {
                        ++answers;
                        EXPECT_EQ(hash.revision, asked_at);
                        EXPECT_EQ(hash.current_revision, asked_at);
                      },
                      {});
  rig_.put("later", "1");
  EXPECT_EQ(answers, 0);
  rig_.executor.resume(Lane::kRead);
  rig_.executor.advance(1'000'000'000);
  EXPECT_EQ(answers, 2);
}

// The log's next bytes are prepared on the same lane: who asks for a thousand hashes and leaves must not
// keep it busy for minutes.
TEST_F(StoreTest, HashesTakeTurnsAndNobodysAreLeftOut) {
  fill(10);
  rig_.executor.hold(Lane::kBulk);
  int answers = 0;
  bool wanted = true;
  const auto answer = [&](const mvcc::Store::Hash& hash) {
    EXPECT_EQ(hash.error, ReadError::kNone);
    ++answers;
  };
  for (int i = 0; i < 3; ++i) rig_.store->hash_kv(0, answer, [&] { return wanted; });
  rig_.store->hash_all(answer, {});
  rig_.executor.run_until_idle();
  EXPECT_EQ(rig_.executor.offloaded(Lane::kBulk), 1u);
  wanted = false;
  rig_.executor.resume(Lane::kBulk);
  rig_.executor.advance(1'000'000'000);
  EXPECT_EQ(answers, 1);
}

TEST_F(StoreTest, LargeRangesLeaveTheLoopToOthers) {
  ModelEntry entry;
  for (int i = 0; i < 10'000; ++i) entry.push_back({ModelOp::kPut, "key" + std::to_string(i), {}, "v", 0});
  rig_.apply(entry);
  for (auto target : {mvcc::SortTarget::kKey, mvcc::SortTarget::kVersion, mvcc::SortTarget::kValue}) {
    ModelQuery q = everything();
    q.query.interval = api::Interval::all();
    q.query.target = target;
    q.query.order = mvcc::SortOrder::kDescend;
    bool done = false;
    rig_.store->range(q.query, [&](const mvcc::RangeResult& result) {
      done = true;
      EXPECT_EQ(StoreRig::answer_of(result), rig_.model.range(q));
    });
    EXPECT_FALSE(done);
    int steps = 0;
    while (rig_.executor.step()) ++steps;
    EXPECT_TRUE(done);
    EXPECT_GE(steps, 5);
  }
}

// Everything there is, in the order of values, a small part at a time.
std::vector<std::string> keys_by_value(StoreRig& rig, mvcc::RangeQuery query) {
  std::vector<std::string> keys;
  query.target = mvcc::SortTarget::kValue;
  query.max_bytes = 1;
  std::shared_ptr<mvcc::RangeCursor> cursor;
  rig.store->range(query, [&](const mvcc::RangeResult& result) { cursor = result.cursor; });
  rig.executor.run_until_idle();
  for (bool more = cursor != nullptr; more;) {
    more = false;
    cursor->next(1, [&](const mvcc::Fetched& f) {
      EXPECT_EQ(f.error, ReadError::kNone) << f.text;
      for (const mvcc::Record& record : f.records) keys.emplace_back(mvcc::key_of(record));
      more = !f.records.empty();
    });
    rig.executor.run_until_idle();
  }
  return keys;
}

TEST_F(StoreTest, ValuesThatBeginAlikeAreOrderedByWhatFollows) {
  std::mt19937 random(11);
  const std::string alike(150'000, 'x');  // more than is compared at a time
  std::vector<std::pair<std::string, std::string>> expected;
  for (int i = 10; i < 50; ++i) {
    const std::string value = alike.substr(0, 1 + random() % 3 * 75'000 - random() % 2) +
                              std::string(random() % 3, static_cast<char>('w' + random() % 3));
    rig_.put("key" + std::to_string(i), value);
    expected.emplace_back(value, "key" + std::to_string(i));
  }
  reopen_cold();
  for (bool descend : {false, true}) {
    std::stable_sort(expected.begin(), expected.end(), [&](const auto& a, const auto& b) {
      return a.first != b.first ? (a.first < b.first) != descend : a.second < b.second;
    });
    for (size_t limit : {0, 1, 13}) {
      mvcc::RangeQuery query{api::Interval::all()};
      query.order = descend ? mvcc::SortOrder::kDescend : mvcc::SortOrder::kAscend;
      query.limit = static_cast<int64_t>(limit);
      std::vector<std::string> keys;
      for (const auto& [value, key] : expected) keys.push_back(key);
      if (limit != 0) keys.resize(limit);
      EXPECT_EQ(keys_by_value(rig_, query), keys) << "limit " << limit << (descend ? ", descending" : "");
    }
  }
}

// What a range within an entry has postponed is read when the entry is long applied.
TEST_F(StoreTest, APlaceWithinAnEntryCanBeReadLater) {
  for (const char* key : {"a", "b", "c", "d"}) rig_.put(key, "old");
  std::vector<std::pair<mvcc::Revision, std::string>> seen;
  rig_.store->apply(Index(rig_.log.size() + 1), Term(9), [&](mvcc::Apply& apply) {
    auto look = [&] {
      std::string keys;
      apply.scan(api::Interval::all(), [&](std::string_view key, const mvcc::KeyVersion& v) {
        keys.append(key).append(std::to_string(v.version));
        return true;
      });
      seen.emplace_back(apply.position(), keys);
    };
    look();
    apply.put("b", "new", 0);
    look();
    apply.remove(api::Interval::of("c", "e"), nullptr);
    look();
    apply.put("e", "new", 0);
    look();
  });
  std::vector<std::shared_ptr<mvcc::RangeCursor>> cursors;
  for (const auto& [position, keys] : seen) {
    mvcc::RangeQuery query{api::Interval::all()};
    query.before = position;
    cursors.push_back(rig_.store->cursor(query));
  }
  rig_.store->apply(Index(rig_.log.size() + 2), Term(9), [&](mvcc::Apply& apply) {
    apply.remove(api::Interval::all(), nullptr);
    rig_.store->compact(apply, apply.revision());
  });
  rig_.settle();
  for (size_t i = 0; i < seen.size(); ++i) {
    std::string keys;
    int64_t count = 0;
    cursors[i]->measure([&](const mvcc::RangeTotals& totals) { count = totals.count; });
    cursors[i]->next(UINT64_MAX, [&](const mvcc::Fetched& f) {
      EXPECT_EQ(f.error, ReadError::kNone) << f.text;
      for (const mvcc::Record& record : f.records) {
        mvcc::KeyValueView kv;
        ASSERT_TRUE(mvcc::decode(record, &kv));
        keys.append(kv.key).append(std::to_string(kv.version));
      }
    });
    rig_.executor.run_until_idle();
    EXPECT_EQ(keys, seen[i].second) << i;
    EXPECT_EQ(count, static_cast<int64_t>(keys.size() / 2));
  }
  EXPECT_EQ(seen[3].second, "a1b2e1");
}

TEST_F(StoreTest, AClientThatDoesNotReadHoldsCompactionBackForAWhileOnly) {
  rig_.put("a", std::string(100, '1'));
  rig_.put("b", std::string(100, '2'));
  std::shared_ptr<mvcc::RangeCursor> cursor;
  mvcc::RangeQuery query{api::Interval::all()};
  query.max_bytes = 1;
  rig_.store->range(query, [&](const mvcc::RangeResult& result) { cursor = result.cursor; });
  ASSERT_NE(cursor, nullptr);
  cursor->next(1, [](const mvcc::Fetched& f) { EXPECT_EQ(f.records.size(), 1u); });
  cursor->rest(true);
  rig_.put("b", "new");
  rig_.compact(4);
  bool scrubbed = false;
  rig_.store->when_scrubbed([&] { scrubbed = true; });
  rig_.executor.advance(20'000'000'000);
  EXPECT_FALSE(scrubbed);
  rig_.executor.advance(20'000'000'000);
  EXPECT_TRUE(scrubbed);
  cursor->next(1, [](const mvcc::Fetched& f) { EXPECT_EQ(f.error, ReadError::kCompacted); });
}

TEST_F(StoreTest, HistoryComesInWholeRevisionsUnlessOneIsTooMuch) {
  for (int i = 0; i < 10; ++i)
    rig_.apply({{ModelOp::kPut, "a", {}, std::string(100, 'x'), 0},
                {ModelOp::kPut, "b", {}, std::string(100, 'x'), 0}});
  for (bool cold : {false, true}) {
    if (cold) reopen_cold();
    for (uint64_t max_bytes : {400u, 1u}) {
      Revision from{2, 0};
      size_t events = 0;
      while (from.main <= rig_.model.revision) {
        mvcc::Store::History h = rig_.history(from, max_bytes, true);
        ASSERT_EQ(h.error, ReadError::kNone);
        ASSERT_EQ(h.events.size(), max_bytes == 1 ? 1u : 2u);
        EXPECT_EQ(h.events[0].revision, from);
        events += h.events.size();
        from = h.next;
        if (max_bytes != 1) {
          EXPECT_EQ(from.sub, 0);
        }
      }
      EXPECT_EQ(events, 20u);
      mvcc::Store::History none = rig_.history(from, 1, true);
      EXPECT_TRUE(none.events.empty());
      EXPECT_EQ(none.next, from);
    }
  }
}

// ---- A real plugin
// --------------------------------------------------------------------------------------------

TEST(StoreOverPlugin, MemoryEngine) {
  auto host = plugin::make<PluginHost>(nullptr);
  StoreRig rig;
  rig.options.is_volatile = true;
  rig.options.cache_bytes = 16u << 10;
  rig.options.metrics = std::make_shared<telemetry::StoreMetrics>();
  const plugin::Descriptor& descriptor = load_plugin(plugin_path(QUORATE_BINARY_DIR, "storage-memory"));
  plugin::Object* object = nullptr;
  ASSERT_TRUE(descriptor.create(host.get(), {}, &object).ok());
  auto* engine = static_cast<plugin::Engine*>(object->query(plugin::Engine::kId));
  ASSERT_NE(engine, nullptr);
  rig.engine = plugin::Ref<plugin::Engine>::share(engine);
  object->release();
  ASSERT_TRUE(rig.open().ok());
  for (int i = 0; i < 2000; ++i)
    rig.put("key" + std::to_string(i % 300), std::string(static_cast<size_t>(i % 90), 'v'));
  rig.remove("key1", "key2");
  rig.compact(1500);
  rig.executor.advance(5'000'000'000);
  for (int64_t revision : {1500, 1800, 2001, 2002}) {
    ModelQuery q;
    q.key = q.end = std::string(1, '\0');
    q.query.revision = revision;
    EXPECT_EQ(rig.range(q), rig.model.range(q)) << revision;
    EXPECT_EQ(rig.hash_kv(revision).hash, rig.model.hash_kv(revision)) << revision;
  }
  EXPECT_GT(rig.options.metrics->cache_misses, 0u);
  EXPECT_EQ(rig.store->engine_state(), EngineState::kHealthy);
  EXPECT_TRUE(rig.store->close().ok());
}

}  // namespace
}  // namespace quorate::test
