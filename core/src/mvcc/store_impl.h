// How the parts of the store work together. Private to this folder; the contract is store.h.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "mvcc/apply.h"
#include "mvcc/store_parts.h"

namespace quorate::mvcc {

class StoreImpl final : public Store {
 public:
  StoreImpl(Runtime runtime, const EngineLocation& location, const StoreOptions& options, Events events)
      : parts_(runtime, location, options, std::move(events)) {}
  StoreParts& parts() { return parts_; }

  std::span<const Event> apply(Index index, Term term, const std::function<void(Apply&)>& body) override {
    return apply_.apply(index, term, body);
  }
  std::span<const Event> apply_part(const std::function<void(Apply&)>& body) override {
    return apply_.apply_part(body);
  }
  bool in_parts() const override { return apply_.in_parts(); }
  bool must_pause_parts() const override { return parts_.writer.must_pause_parts(); }
  void collect_events(bool collect) override { apply_.collect_events(collect); }
  const State& state() const override { return parts_.state; }
  std::shared_ptr<Apply> view() override;
  void range(const RangeQuery& query, RangeDone done, UniqueFunction<bool()> wanted = {}) override;
  std::shared_ptr<RangeCursor> cursor(const RangeQuery& query) override;
  std::optional<KeyVersion> get(std::string_view key) const override;
  void scan(const api::Interval& interval,
            const std::function<bool(std::string_view key, const KeyVersion&)>& visit,
            Walk* walk = nullptr) const override;
  bool hot(const KeyVersion& version, Record* record) override;
  void fetch(std::vector<KeyVersion> versions, UniqueFunction<void(const Fetched&)> done,
             int64_t live_at = 0) override {
    parts_.reads.fetch(versions, std::move(done), live_at, /*is_urgent=*/true);
  }
  void history(Revision from, uint64_t max_bytes, bool with_previous,
               UniqueFunction<void(History)> done) override {
    parts_.reads.history(from, max_bytes, with_previous, std::move(done));
  }
  void changes(const ChangeQuery& query, UniqueFunction<void(const Changes&)> done) override;
  uint64_t estimate_changes(const ChangeQuery& query) const override;
  void compact(Apply& apply, int64_t revision) override { static_cast<ApplyImpl&>(apply).compact(revision); }
  void when_scrubbed(Task done) override { parts_.compaction.when_scrubbed(std::move(done)); }
  bool is_compacting() const override { return parts_.compaction.is_removing(parts_.state.compacted); }
  void hash_kv_bumped(int64_t revision, int64_t bump, UniqueFunction<void(const Hash&)> done,
                      UniqueFunction<bool()> wanted) override;
  void hash_all(UniqueFunction<void(const Hash&)> done, UniqueFunction<bool()> wanted) override;
  void freeze(UniqueFunction<void(const plugin::Status&, Frozen)> frozen) override;
  void report_damage(const std::string& what) override { parts_.engine.report_damage(what); }
  std::optional<Proof> proof(int64_t from, int64_t to) const override {
    return parts_.writer.ledger().proof(from, to);
  }
  uint64_t disk_size() const override { return parts_.engine.disk_size(); }
  uint64_t logical_size() const override { return parts_.compaction.size_in_use(); }
  uint64_t keys() const override { return parts_.index.live(); }
  void usage(const UsageQuery& query, UniqueFunction<void(const Usage&)> done,
             UniqueFunction<bool()> wanted) override;
  const PrefixCounters& count_prefixes(const std::shared_ptr<const PrefixSet>& prefixes) override {
    parts_.prefix_counters.count(parts_.reads, prefixes);
    return parts_.prefix_counters;
  }
  uint64_t cache_bytes() const override { return parts_.cache.bytes(); }
  Index synced_index() const override { return parts_.writer.synced_index(); }
  uint64_t retained_bytes() const override { return parts_.writer.kept().bytes_beside_largest_entry(); }
  bool has_running_reads() const override { return parts_.pins.count() != 0; }
  uint64_t reading_since_ns() const override { return parts_.reads.reading_since_ns(); }
  uint64_t writing_since_ns() const override { return parts_.writer.writing_since_ns(); }
  EngineState engine_state() const override { return parts_.engine.state(); }
  const EngineStatistics& engine_statistics() const override { return parts_.engine.statistics(); }
  void refresh_engine_statistics() override { parts_.engine.refresh_statistics(); }
  void compact_engine(UniqueFunction<bool()> wanted, UniqueFunction<void(plugin::Status)> done) override {
    parts_.defragmenter.add(std::move(wanted), std::move(done));
  }
  bool is_compacting_engine() const override { return parts_.defragmenter.is_running(); }
  plugin::Status close() override;

 private:
  StoreParts parts_;
  ApplyImpl apply_{&parts_};
};

}  // namespace quorate::mvcc
