// A store over the fault engine, and the log that it is fed from.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "mvcc/store_impl.h"
#include "support/manual_executor.h"
#include "support/mvcc/fault_engine.h"
#include "support/mvcc/model.h"

namespace quorate::test {

using mvcc::EngineState;
using mvcc::ReadError;

inline std::string text_of(plugin::ByteView v) { return {v.chars(), v.size}; }

class StoreRig {
 public:
  explicit StoreRig(uint64_t seed = 0) : executor(seed) {
    options.cache_bytes = 1u << 20;
    options.write_bytes = 4096;
    options.compaction_batch = 7;
    options.part_bytes = 1;
  }
  ~StoreRig() { drop(); }

  plugin::Status open() {
    runtime.executor = &executor;
    if (!engine) {
      disk = std::make_shared<FaultDisk>();
      engine = plugin::make<FaultEngine>(disk);
    }
    mvcc::Store::Events events;
    events.on_synced = [this](Index index) { synced = index; };
    events.on_engine = [this](EngineState state, const std::string& why) {
      states.push_back(state);
      last_why = why;
    };
    events.on_damage = [this](const std::string& what) { damage.push_back(what); };
    std::unique_ptr<mvcc::Store> out;
    recovered = {};
    plugin::Status status = mvcc::Store::open(runtime, engine.get(), "/nowhere", {}, options,
                                              std::move(events), &out, &recovered);
    store.reset(static_cast<mvcc::StoreImpl*>(out.release()));
    return status;
  }
  void drop() {
    executor.kill();
    store.reset();
  }
  // Everything the engine was not given time to sync is gone, but for `keep` batches.
  void power_cut(size_t keep) {
    executor.kill();
    disk->power_cut(keep);
    store.reset();
  }

  // Applies the next entry to store and model, compares their events.
  void apply(const ModelEntry& entry) {
    log.push_back(entry);
    std::span<const mvcc::Event> events = feed(log.size());
    applied(entry, events);
  }
  // The same in parts that look at `keys` keys each. `between` runs after each of them; it answers false if
  // the store is another by now, which knows nothing of the entry.
  void apply_in_parts(const ModelEntry& entry, uint64_t keys, const std::function<bool()>& between) {
    std::vector<mvcc::Event> events;
    for (const ModelOp& op : entry) {
      mvcc::Walk walk;
      do {
        walk.left = keys;
        auto part = store->apply_part([&](mvcc::Apply& apply) { run(apply, op, &walk); });
        events.insert(events.end(), part.begin(), part.end());
        if (!between()) return;
      } while (walk.rest);
    }
    log.push_back(entry);
    EXPECT_TRUE(store->apply(Index(log.size()), term_of(log.size()), [](mvcc::Apply&) {}).empty());
    applied(entry, events);
  }
  void applied(const ModelEntry& entry, std::span<const mvcc::Event> events) {
    std::vector<ModelVersion> expected = model.apply(entry);
    hashes.push_back(store->state_hash());
    ASSERT_EQ(events.size(), expected.size());
    for (size_t i = 0; i < events.size(); ++i) {
      EXPECT_EQ(events[i].revision, expected[i].mod);
      EXPECT_EQ(events[i].is_delete, expected[i].tombstone);
      EXPECT_EQ(events[i].key, expected[i].key);
      EXPECT_EQ(text_of(events[i].record.view()), expected[i].event());
    }
    EXPECT_EQ(store->revision(), model.revision);
    EXPECT_EQ(store->compacted(), model.compacted);
  }
  // Entry number `index` (from 1), as the log has it.
  std::span<const mvcc::Event> feed(size_t index) {
    const ModelEntry& entry = log[index - 1];
    return store->apply(Index(index), term_of(index), [&](mvcc::Apply& apply) {
      for (const ModelOp& op : entry) run(apply, op, nullptr);
    });
  }
  static Term term_of(size_t index) { return Term(1 + index / 100); }
  void run(mvcc::Apply& apply, const ModelOp& op, mvcc::Walk* walk) {
    if (op.kind == ModelOp::kPut) apply.put(op.key, op.value, op.number);
    if (op.kind == ModelOp::kMeta) apply.set_meta(op.key, op.value);
    if (op.kind == ModelOp::kCompact) store->compact(apply, op.number);
    if (op.kind != ModelOp::kRemove) return;
    api::Interval interval = api::Interval::of(op.key, op.end);
    std::optional<std::string> from;
    if (walk != nullptr) from = std::exchange(walk->rest, std::nullopt);
    if (from) interval = interval.rest(*from);
    apply.remove(interval, nullptr, walk);
  }
  // Reopens, and feeds what the engine lacks.
  void restart() {
    ASSERT_TRUE(open().ok());
    ASSERT_LE(recovered.applied.value, log.size());
    EXPECT_GE(recovered.applied, synced) << "the log was cut above what the engine has";
    if (recovered.applied) {
      EXPECT_EQ(store->state_hash(), hashes[recovered.applied.value - 1]);
    }
    for (size_t i = recovered.applied.value + 1; i <= log.size(); ++i) {
      feed(i);
      ASSERT_EQ(store->state_hash(), hashes[i - 1]) << "entry " << i;
    }
    EXPECT_EQ(store->revision(), model.revision);
    EXPECT_EQ(store->compacted(), model.compacted);
    EXPECT_EQ(store->keys(), static_cast<uint64_t>(model.keys()));
    EXPECT_EQ(store->parts().index.verify(), "");
  }

  void put(const std::string& key, const std::string& value, int64_t lease = 0) {
    apply({{ModelOp::kPut, key, {}, value, lease}});
  }
  void remove(const std::string& key, const std::string& end = {}) {
    apply({{ModelOp::kRemove, key, end, {}, 0}});
  }
  void compact(int64_t revision) { apply({{ModelOp::kCompact, {}, {}, {}, revision}}); }
  // Until the engine has everything and compaction has come to its end.
  void settle() {
    for (int i = 0; i < 1000 && store->engine_state() != EngineState::kHealthy; ++i)
      executor.advance(100'000'000);
    for (int i = 0; i < 400; ++i) executor.advance(20'000'000);
  }

  static ModelAnswer answer_of(const mvcc::RangeResult& result) {
    ModelAnswer answer{result.error, result.count, result.more, {}};
    for (const mvcc::Record& record : result.records) answer.records.push_back(text_of(record));
    return answer;
  }
  // Asks, and runs the loop until the answer is there.
  ModelAnswer range(ModelQuery q) {
    q.query.interval = api::Interval::of(q.key, q.end);
    ModelAnswer answer;
    bool done = false;
    store->range(q.query, [&](const mvcc::RangeResult& result) {
      answer = answer_of(result);
      last_text = result.text;
      done = true;
    });
    while (!done && executor.step()) {
    }
    for (int i = 0; i < 1000 && !done; ++i) executor.advance(10'000'000);
    EXPECT_TRUE(done);
    return answer;
  }
  mvcc::Store::Hash hash_kv(int64_t revision) {
    mvcc::Store::Hash out;
    bool done = false;
    store->hash_kv(revision,
                   [&](const mvcc::Store::Hash& hash) {
                     out = hash;
                     done = true;
                   },
                   {});
    for (int i = 0; i < 1000 && !done; ++i) executor.advance(10'000'000);
    EXPECT_TRUE(done);
    return out;
  }
  mvcc::Store::History history(Revision from, uint64_t max_bytes, bool with_previous) {
    mvcc::Store::History out;
    bool done = false;
    store->history(from, max_bytes, with_previous, [&](mvcc::Store::History history) {
      out = std::move(history);
      done = true;
    });
    for (int i = 0; i < 1000 && !done; ++i) executor.advance(10'000'000);
    EXPECT_TRUE(done);
    return out;
  }

  ManualExecutor executor;
  std::shared_ptr<FaultDisk> disk;
  plugin::Ref<plugin::Engine> engine;  // the fault engine, unless the test brings another
  Runtime runtime;
  mvcc::StoreOptions options;
  mvcc::Recovered recovered;
  std::unique_ptr<mvcc::StoreImpl> store;
  Model model;
  std::vector<ModelEntry> log;
  std::vector<uint64_t> hashes;  // of the state, after each entry
  Index synced;
  std::vector<EngineState> states;
  std::vector<std::string> damage;  // that reads have found
  std::string last_why;
  std::string last_text;
};

}  // namespace quorate::test
