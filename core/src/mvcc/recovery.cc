// Rebuilding memory from the engine: the records are read in revision order and go into the index as if they
// had just been written, but in runs that are sorted by key. A few runs are read beside each other while
// those before them are loaded; so a start needs little memory beside what stays. What comes out does not
// depend on the size of the runs. An engine with index records is read through those instead.
#include <algorithm>
#include <cstring>

#include "base/strings.h"
#include "mvcc/index/index_records.h"
#include "mvcc/store_parts.h"

namespace quorate::mvcc {
namespace {

constexpr size_t kChunk = 64u << 10;
constexpr uint64_t kReadAhead = 1u << 20;
constexpr size_t kRunsAtOnce = 4;
constexpr uint64_t kRuns = 32;  // at least, in a large store: what is read but not loaded is a part of all
constexpr uint64_t kSmallRun = 4096;  // not worth a thread if it were smaller

// How many bytes both begin with, at most `most`.
size_t shared_prefix(std::string_view a, std::string_view b, size_t most) {
  size_t same = std::min({most, a.size(), b.size()});
  while (std::memcmp(a.data(), b.data(), same) != 0) --same;
  return same;
}

uint64_t load_head(std::string_view key, size_t skip) {
  uint64_t head = 0;
  if (skip < key.size()) std::memcpy(&head, key.data() + skip, std::min<size_t>(8, key.size() - skip));
  return __builtin_bswap64(head);
}

plugin::Status corrupt(const std::string& text) { return plugin::Status(plugin::Code::kCorruption, text); }

std::string printable(plugin::ByteView bytes) { return hex_bytes(as_text(bytes).substr(0, 32)); }

}  // namespace

// Records that follow on each other in the engine: read, checked, and sorted by key. Touches nothing that
// others touch.
class RecoveryRun final : public plugin::ReadSink {
 public:
  // One record, to be sorted. Equal keys sort by place, which is by revision.
  struct Item {
    uint64_t head = 0;  // the 16 bytes of the key behind what all keys begin with: most comparisons end here
    uint64_t head2 = 0;
    const char* key = nullptr;
    uint32_t key_size = 0;
    uint32_t place = 0;
    std::string_view view() const { return {key, key_size}; }
    bool before(const Item& o) const {
      if (head != o.head) return head < o.head;
      if (head2 != o.head2) return head2 < o.head2;
      const int order = view().compare(o.view());
      return order != 0 ? order < 0 : place < o.place;
    }
  };
  // Where a run begins: at a revision, or behind a record.
  struct Begin {
    std::string key;  // of the engine; empty: at the first
    int64_t main = 0;
    Revision behind{INT64_MIN, 0};
  };

  // At most `most` records of the revisions below `to`; 0: open.
  RecoveryRun(const State& state, Begin begin, int64_t to, uint64_t most, uint64_t cache_bytes)
      : cache(cache_bytes), state_(state), begin_(std::move(begin)), to_(to), most_(most) {}

  void read(plugin::ReadView* view);
  uint32_t entry(uint64_t position, uint32_t found, plugin::ByteView key,
                 plugin::ByteView value) noexcept override;
  bool is_full() const { return versions.size() >= most_; }  // there may be more before `to`
  bool is_last() const { return to_ == 0 && !is_full(); }
  Begin next() const;

  plugin::Status status;
  RecordCache cache;
  std::vector<Item> items;
  std::vector<KeyVersion> versions;
  uint64_t logical_size = 0, digest = 0;

 private:
  plugin::Status take(plugin::ByteView key, plugin::ByteView value);
  bool reads_index_records() const { return state_.index_records == IndexRecords::kComplete; }
  const char* copy(std::string_view key);
  void sort();

  const State& state_;
  const Begin begin_;
  const int64_t to_;
  const uint64_t most_;
  size_t common_prefix_ = SIZE_MAX;
  std::vector<std::unique_ptr<char[]>> chunks_;
  char* chunk_at_ = nullptr;
  size_t chunk_left_ = 0;
};

class Recovery {
 public:
  explicit Recovery(StoreParts* store) : store_(*store) {}
  plugin::Status run(bool rebuild_index_records, Recovered* out, bool* bad_index_records);

 private:
  using Runs = std::vector<std::unique_ptr<RecoveryRun>>;

  plugin::Status load_records();
  plugin::Status scan_meta(plugin::ReadView* view, Recovered* out);
  plugin::Status check_contents() const;
  plugin::Status check_last_record(plugin::ReadView* view) const;
  void set_width(int64_t revisions, uint64_t records);
  Runs next_runs() const;
  plugin::Status accept(Runs* runs);
  void load(RecoveryRun* run);
  void account(const RecoveryRun& run);
  void load(KeyIndex::Ascent& ascent, std::string_view key, const KeyVersion& v);
  bool drop_compacted(KeyIndex::Ascent& ascent, KeyEntry* entry);

  StoreParts& store_;
  State read_as_;  // without index records if the values are to be read
  uint64_t digest_ = 0;
  RecoveryRun::Begin next_;  // of what is not read yet
  bool all_read_ = false;
  uint64_t most_ = 0;  // records of a run
  int64_t width_ = 0;  // revisions of a run, so that it has about half as many
  size_t at_once_ = kRunsAtOnce;
  int64_t last_ = 0;  // main revision that was loaded
  int64_t gap_ = 0;   // the first one that is missing; 0: none
  std::optional<KeyVersion> newest_;
  plugin::Status status_;  // of the load
};

plugin::Status Recovery::run(bool rebuild_index_records, Recovered* out, bool* bad_index_records) {
  plugin::Status status = store_.engine.open(&store_.state, rebuild_index_records);
  if (!status.ok()) return status;
  read_as_ = store_.state;
  if (store_.options.checks_values) read_as_.index_records = IndexRecords::kNone;
  plugin::Ref<plugin::ReadView> view;
  status = open_view(store_.engine.store().get(), &view);
  if (status.ok()) status = load_records();
  const State& state = store_.state;
  const bool is_damaged =
      status.ok() ? !status_.ok() || (state.contents &&
                                      state.contents->records != store_.writer.ledger().contents().records)
                  : status.code() == plugin::Code::kCorruption;
  *bad_index_records = is_damaged && read_as_.index_records == IndexRecords::kComplete;
  if (status.ok()) status = scan_meta(view.get(), out);
  if (status.ok()) status = status_.ok() ? check_contents() : status_;
  if (status.ok()) status = check_last_record(view.get());
  if (!status.ok()) return status;
  out->applied = state.applied;
  out->applied_term = state.applied_term;
  out->revision = state.revision;
  out->compacted = state.compacted;
  out->keys = store_.index.live();
  out->digest = digest_;
  view.reset();
  if (store_.options.accept) status = store_.options.accept(*out);
  if (status.ok()) status = store_.engine.make_writable(&store_.state, rebuild_index_records);
  if (!status.ok()) return status;
  store_.writer.start(state);
  // In a turn of the loop, which may be going on already.
  // Such a start has checked no value, so a scrub that always began at the oldest might never reach the rest.
  const uint64_t scrub_offset = state.index_records == IndexRecords::kComplete ? state.state_hash : 0;
  store_.runtime.executor->post(store_.reads.scope().guard([store = &store_, scrub_offset] {
    store->compaction.resume();
    store->scrub.start(scrub_offset);
    store->reclaim_timer.start();
  }));
  return {};
}

plugin::Status Recovery::load_records() {
  const State& state = store_.state;
  const uint64_t records =
      state.contents ? state.contents->records.count : static_cast<uint64_t>(state.revision);
  const uint64_t limit = store_.options.load_run;
  most_ = std::clamp(records / kRuns, std::min(kSmallRun, limit), limit);
  width_ = state.revision;
  set_width(state.revision, records);
  last_ = std::max<int64_t>(state.compacted, 1);
  plugin::Status status;
  Runs read;
  telemetry::Progress progress(store_.runtime, "loading the index of keys", "records");
  do {
    progress.report(store_.writer.ledger().contents().records.count, state.contents ? records : 0);
    if (store_.options.on_open_step) store_.options.on_open_step();
    Runs next = next_runs();
    std::vector<Task> tasks;
    if (!read.empty())
      tasks.emplace_back([this, &read] {
        for (auto& run : read) load(std::exchange(run, nullptr).get());
      });
    for (auto& run : next)
      tasks.emplace_back([this, &run = *run] {
        plugin::Ref<plugin::ReadView> view;  // nobody writes yet: all views are of the same moment
        run.status = open_view(store_.engine.store().get(), &view);
        if (run.status.ok()) run.read(view.get());
      });
    store_.runtime.executor->run_all(tasks);
    status = accept(&next);
    read = std::move(next);
  } while (status.ok() && !read.empty());
  return status;
}

// So many revisions had so many records; those that follow probably have, too.
void Recovery::set_width(int64_t revisions, uint64_t records) {
  const double per_record =
      static_cast<double>(revisions) / static_cast<double>(std::max<uint64_t>(records, 1));
  const double most = std::min(4.0 * static_cast<double>(width_), static_cast<double>(store_.state.revision));
  width_ =
      std::max<int64_t>(1, static_cast<int64_t>(std::min(per_record * static_cast<double>(most_) / 2, most)));
}

// The newest records fill the cache if they can; those before get what these will leave.
Recovery::Runs Recovery::next_runs() const {
  Runs runs;
  const int64_t revision = store_.state.revision;
  const uint64_t budget = store_.cache.budget();
  const double bytes_per_revision =
      static_cast<double>(store_.engine.disk_size()) / static_cast<double>(revision);
  RecoveryRun::Begin begin = next_;
  while (!all_read_ && runs.size() < at_once_) {
    const int64_t to = revision - begin.main < width_ ? 0 : begin.main + width_;
    const double newer = to == 0 ? 0 : bytes_per_revision * static_cast<double>(revision - to);
    const uint64_t cache = newer < static_cast<double>(budget) ? budget - static_cast<uint64_t>(newer) : 0;
    runs.push_back(std::make_unique<RecoveryRun>(read_as_, std::move(begin), to, most_, cache));
    if (to == 0) break;
    begin = runs.back()->next();
  }
  return runs;
}

// Leaves the runs that follow on what was read before. Behind one that was full before its end something is
// missing: the others are read once more.
plugin::Status Recovery::accept(Runs* runs) {
  if (runs->empty()) return {};
  const int64_t from = next_.main;
  uint64_t records = 0;
  size_t good = 0;
  for (bool full = false; good < runs->size() && !full; ++good) {
    const RecoveryRun& run = *(*runs)[good];
    if (!run.status.ok()) return run.status;
    records += run.versions.size();
    next_ = run.next();
    full = run.is_full();
    all_read_ = run.is_last();
  }
  runs->resize(good);
  at_once_ = std::min(kRunsAtOnce, good + 1);
  set_width(std::max<int64_t>(next_.main - from, 1), records);
  return {};
}

// Everything that is there is right by now; this is about what is not.
plugin::Status Recovery::check_contents() const {
  if (!store_.state.contents) return {};
  const Contents& expected = *store_.state.contents;
  const Contents& found = store_.writer.ledger().contents();
  std::string wrong = describe_difference(expected, found);
  if (wrong.empty()) return {};
  const int64_t gap = gap_ == 0 && last_ < store_.state.revision ? last_ + 1 : gap_;
  if (gap != 0 && expected.records.count > found.records.count + 1)
    wrong += "; the first that is missing is of revision " + std::to_string(gap);
  return corrupt(wrong);
}

// Index records do not prove that their records exist. An engine that has torn a batch between the keyspaces
// lacks the newest record. Other damage is left to reads and the scrub, so that the rest is still served.
plugin::Status Recovery::check_last_record(plugin::ReadView* view) const {
  struct Ignore final : plugin::ReadSink {
    uint32_t entry(uint64_t, uint32_t, plugin::ByteView, plugin::ByteView) noexcept override { return 1; }
  } ignore;
  if (read_as_.index_records != IndexRecords::kComplete || !newest_) return {};
  const RecordKey key(newest_->mod, newest_->tombstone);
  if (view->get(kRecordsKeyspace, key.view(), &ignore).code() != plugin::Code::kNotFound) return {};
  return corrupt("the engine has no record of " + describe(newest_->mod));
}

void RecoveryRun::read(plugin::ReadView* view) {
  items.reserve(most_);  // what a vector leaves behind while it grows would be as much again
  versions.reserve(most_);
  std::string begin = begin_.key;
  // An engine that is open for reading only still has the records of a partial entry.
  const int64_t to = to_ == 0 && state_.has_partial_entry ? state_.revision + 1 : to_;
  std::string end(to == 0 ? std::string_view() : as_text(RecordKey({to, 0}, false).view()));
  if (reads_index_records()) {
    begin.insert(0, kIndexPrefix);
    end.insert(0, to == 0 ? kIndexEnd : kIndexPrefix);
  }
  plugin::ScanOptions options;
  options.keyspace = reads_index_records() ? kMetaKeyspace : kRecordsKeyspace;
  // A run of index records is smaller than what would be read ahead.
  options.read_ahead = reads_index_records() ? 0 : kReadAhead;
  options.fill_cache = 0;
  options.begin = as_bytes(begin);
  options.end = as_bytes(end);
  plugin::Status scanned = view->scan(options, this);
  if (status.ok()) status = scanned;
  if (status.ok()) sort();
}

RecoveryRun::Begin RecoveryRun::next() const {
  if (!is_full()) return {std::string(as_text(RecordKey({to_, 0}, false).view())), to_, {INT64_MIN, 0}};
  const KeyVersion& last = versions.back();
  std::string behind(as_text(RecordKey(last.mod, last.tombstone).view()));
  return {behind + '\0', last.mod.main, last.mod};
}

uint32_t RecoveryRun::entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept {
  status = take(reads_index_records() ? as_bytes(as_text(key).substr(kIndexPrefix.size())) : key, value);
  return status.ok() && !is_full() ? 1 : 0;
}

plugin::Status RecoveryRun::take(plugin::ByteView key, plugin::ByteView value) {
  KeyVersion v;
  if (!parse_record_key(key, &v.mod, &v.tombstone))
    return corrupt("a record under the key " + printable(key));
  // The engine's order is that of revisions; one has a single record, with or without the tombstone's mark.
  if (v.mod <= (versions.empty() ? begin_.behind : versions.back().mod))
    return corrupt("a second record of " + describe(v.mod) + ", or one out of order");
  plugin::ByteView record;
  KeyValueView kv;
  if (reads_index_records()) {
    if (!open_index_record(key, value, &kv, &v.record_size))
      return corrupt("the index record of " + describe(v.mod) + " fails its checksum");
  } else {
    if (!open_record(key, value, &record))
      return corrupt("the record of " + describe(v.mod) + " fails its checksum");
    if (!decode(record, &kv) || kv.key.empty() || (!v.tombstone && kv.mod != v.mod.main) ||
        record.size > UINT32_MAX)
      return corrupt("the record of " + describe(v.mod) + " is not a key-value of that revision");
    v.record_size = static_cast<uint32_t>(record.size);
    digest += digest_of(tally_of(v.mod, v.tombstone), value);
  }
  if (v.mod.main > state_.revision)
    return corrupt("the record of " + describe(v.mod) + " is above the current revision " +
                   std::to_string(state_.revision));
  v.create_main = kv.create;
  v.version = kv.version;
  v.lease = kv.lease;
  if (!v.tombstone && !reads_index_records()) v.ref = cache.add(record);
  logical_size += logical_record_size(v);

  std::string_view name{copy(kv.key), kv.key.size()};
  common_prefix_ = shared_prefix(items.empty() ? name : items.front().view(), name, common_prefix_);
  items.push_back(
      {0, 0, name.data(), static_cast<uint32_t>(name.size()), static_cast<uint32_t>(versions.size())});
  versions.push_back(v);
  return {};
}

const char* RecoveryRun::copy(std::string_view key) {
  if (key.size() > chunk_left_) {
    chunk_left_ = std::max(key.size(), kChunk);
    chunks_.push_back(std::make_unique_for_overwrite<char[]>(chunk_left_));
    chunk_at_ = chunks_.back().get();
  }
  char* to = chunk_at_;
  std::memcpy(to, key.data(), key.size());
  chunk_at_ += key.size();
  chunk_left_ -= key.size();
  return to;
}

void RecoveryRun::sort() {
  for (Item& item : items) {
    item.head = load_head(item.view(), common_prefix_);
    item.head2 = load_head(item.view(), common_prefix_ + 8);
  }
  auto before = [](const Item& a, const Item& b) { return a.before(b); };
  if (!std::is_sorted(items.begin(), items.end(), before)) std::sort(items.begin(), items.end(), before);
}

void Recovery::load(RecoveryRun* run) {
  account(*run);
  const RecordCache::Moved moved = store_.cache.take_over(run->cache);
  store_.compaction.load([&] {
    KeyIndex::Ascent ascent(&store_.index);
    for (const RecoveryRun::Item& item : run->items) {
      KeyVersion v = run->versions[item.place];
      v.ref = moved(v.ref);
      load(ascent, item.view(), v);
    }
  });
}

// Behind the compacted revision each has a record at least.
void Recovery::account(const RecoveryRun& run) {
  Ledger& ledger = store_.writer.ledger();
  store_.compaction.added(run.logical_size);
  digest_ += run.digest;
  if (!run.versions.empty()) newest_ = run.versions.back();
  for (const KeyVersion& v : run.versions) {
    ledger.load(v.mod, v.tombstone);
    if (v.mod.main > last_ + 1 && gap_ == 0) gap_ = last_ + 1;
    last_ = std::max(last_, v.mod.main);
  }
}

// What is above the compacted revision joins the queues as if it had just been written.
void Recovery::load(KeyIndex::Ascent& ascent, std::string_view key, const KeyVersion& v) {
  KeyEntry* entry = ascent.put(key, v);
  if (v.mod.main <= store_.state.compacted) {
    if ((entry->has_older() || v.tombstone) && drop_compacted(ascent, entry)) return;
  } else if (entry->has_older()) {
    const bool deleted = entry->older->at(entry->older->end - 1)->tombstone != 0;
    // Only the first finds something to delete; compaction relies on it.
    if (deleted && v.tombstone)
      status_ = corrupt("the record of " + describe(v.mod) + " deletes a key that was already deleted");
    if (!deleted) store_.compaction.superseded(entry, v.mod.main);
  }
  if (v.tombstone) store_.compaction.buried(entry, v.mod.main + 1);
}

// What the compacted revision supersedes does not come back: it is removed from the engine. True: the entry
// is gone.
bool Recovery::drop_compacted(KeyIndex::Ascent& ascent, KeyEntry* entry) {
  const int64_t compacted = store_.state.compacted;
  const bool gone = store_.index.trim(entry, compacted,
                                      [this](const KeyVersion& v) { store_.compaction.found_compacted(v); });
  if (gone) ascent.start_over();
  return gone;
}

plugin::Status Recovery::scan_meta(plugin::ReadView* view, Recovered* out) {
  class MetaSink final : public plugin::ReadSink {
   public:
    MetaSink(Ledger* ledger, Recovered* out) : ledger_(ledger), out_(out) {}
    uint32_t entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept override {
      plugin::ByteView record;
      std::string_view name = as_text(key).substr(1);
      if (!open_record(key, value, &record)) {
        status = corrupt("the meta record '" + std::string(name) + "' fails its checksum");
        return 0;
      }
      ledger_->load_meta(key, value);
      out_->meta.emplace_back(name, as_text(record));
      return 1;
    }
    plugin::Status status;

   private:
    Ledger* ledger_;
    Recovered* out_;
  };
  static constexpr char kBegin = kNodeMetaPrefix;
  static constexpr char kEnd = kNodeMetaPrefix + 1;
  plugin::ScanOptions options;
  options.keyspace = kMetaKeyspace;
  options.begin = {&kBegin, 1};
  options.end = {&kEnd, 1};
  MetaSink sink(&store_.writer.ledger(), out);
  plugin::Status status = view->scan(options, &sink);
  return sink.status.ok() ? status : sink.status;
}

plugin::Status recover(StoreParts& store, bool rebuild_index_records, Recovered* out,
                       bool* bad_index_records) {
  Recovery recovery(&store);
  return recovery.run(rebuild_index_records, out, bad_index_records);
}

}  // namespace quorate::mvcc
