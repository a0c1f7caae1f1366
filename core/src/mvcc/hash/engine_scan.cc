#include "mvcc/hash/engine_scan.h"

#include <algorithm>

#include "base/assert.h"
#include "base/crc32c.h"
#include "mvcc/engine_views.h"

namespace quorate::mvcc {

void EngineScan::step(plugin::Store* engine) {
  bytes_in_step_ = 0;
  has_more_ = false;
  const bool is_new_view = !view_;
  status_ = is_new_view ? open_view(engine, &view_) : plugin::Status();
  if (status_.ok() && is_new_view) {
    ++views_used_;
    bool is_empty = false;
    status_ = read_state(view_.get(), &view_state_, &is_empty);
  }
  if (status_.ok()) continue_scan();
}

bool EngineScan::scan_keyspace(uint32_t keyspace, std::optional<int64_t> last_revision) {
  std::string begin = last_key_.empty() ? std::string() : last_key_ + '\0';
  if (begin.empty() && keyspace == kMetaKeyspace) begin = kStateKey;  // after the index records
  const RecordKey end({last_revision.value_or(0) + 1, 0}, false);
  plugin::ScanOptions options;
  options.keyspace = keyspace;
  options.begin = as_bytes(begin);
  if (last_revision) options.end = end.view();
  options.read_ahead = kStepBytes / 8;  // the last of it is read in vain
  options.fill_cache = 0;
  const plugin::Status scanned = view_->scan(options, this);
  if (status_.ok()) status_ = scanned;
  if (!status_.ok() || has_more_) return false;
  last_key_.clear();
  return true;
}

void EngineScan::report_damage(const std::string& what) {
  status_ = plugin::Status(plugin::Code::kCorruption, what);
}

uint32_t EngineScan::entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept {
  has_more_ = bytes_in_step_ >= kStepBytes;
  if (has_more_) return 0;
  bytes_in_step_ += key.size + value.size;
  ++entries_read_;
  last_key_.assign(key.chars(), key.size);
  visit(key, value);
  return status_.ok() ? 1 : 0;
}

void FullScan::continue_scan() {
  for (; keyspace_ < kKeyspaces; ++keyspace_) {
    const bool has_partial_entry = keyspace_ == kRecordsKeyspace && view_state().has_partial_entry;
    if (!scan_keyspace(keyspace_, has_partial_entry ? std::optional(view_state().revision) : std::nullopt))
      return;
  }
}

void FullScan::visit(plugin::ByteView key, plugin::ByteView value) {
  hash_ = crc32c(value.data, value.size, crc32c(key.data, key.size, hash_));
}

void RecordScan::continue_scan() {
  const State& state = view_state();
  // Such an engine may still have the records of an entry that an earlier process has left unfinished.
  const bool may_have_leftovers = state.batch == batch_at_full_start_;
  if (!scan_keyspace(kRecordsKeyspace, may_have_leftovers ? std::min(revision_, state.revision) : revision_))
    return;
  // The records of two views do not add up to the tally of either.
  const bool has_read_all = has_used_one_view() && state.revision <= revision_;
  if (has_read_all && state.contents && found_ != state.contents->records)
    report_damage(describe_difference(state.contents->records, found_));
}

void RecordScan::visit(plugin::ByteView key, plugin::ByteView value) {
  Revision revision;
  bool tombstone = false;
  plugin::ByteView record;
  if (!parse_record_key(key, &revision, &tombstone) || !open_record(key, value, &record))
    return report_damage("the record of " + describe(revision) + " fails its checksum");
  last_read_ = revision;
  if (revision.main <= view_state().revision || !view_state().has_partial_entry)
    found_ += tally_of(revision, tombstone);
  digest_.add(revision, tombstone, key, record);
}

bool RecordScan::add_unsynced(const UnsyncedBatches& unsynced) {
  QUORATE_ASSERT(status().ok() && !has_more(), "the engine's records come first");
  const State& state = view_state();
  if (state.revision >= revision_) return true;
  if (unsynced.first_number() > state.batch + 1) return false;
  const Revision from = std::max<Revision>({state.revision + 1, 0}, {last_read_.main, last_read_.sub + 1});
  unsynced.scan(from, [this](const WriteBatch::Kept& kept) {
    if (kept.revision.main > revision_) return false;
    digest_.add(kept.revision, kept.tombstone, RecordKey(kept.revision, kept.tombstone).view(),
                kept.record());
    return true;
  });
  return true;
}

}  // namespace quorate::mvcc
