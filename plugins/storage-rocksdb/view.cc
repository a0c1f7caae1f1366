#include <algorithm>
#include <string>
#include <vector>

#include "host_files.h"
#include "store.h"

namespace quorate::rocks {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;
using rocksdb::Slice;

class RocksView final : public plugin::Counted<plugin::ReadView> {
 public:
  RocksView(std::shared_ptr<Database> database, const rocksdb::Snapshot* snapshot, plugin::Mark mark)
      : database_(std::move(database)), snapshot_(snapshot), mark_(mark) {}

  plugin::Mark mark() noexcept override { return mark_; }

  Status get(uint32_t keyspace, ByteView key, plugin::ReadSink* sink) noexcept override {
    return plugin::guarded([&] {
      std::shared_lock lock(database_->gate);
      if (Status s = check(keyspace); !s.ok()) return s;
      key_.assign(1, kKeyPrefix).append(key.chars(), key.size);
      rocksdb::PinnableSlice value;
      rocksdb::Status s = database_->db->Get(read_options(), database_->families[keyspace], key_, &value);
      if (s.IsNotFound()) return Status(Code::kNotFound);
      if (!s.ok()) return to_plugin(s, "get");
      sink->entry(0, 1, key, {value.data(), value.size()});
      return Status();
    });
  }

  // Looks all keys up; those that could be read are reported even when others could not.
  Status multi_get(uint32_t keyspace, plugin::View<ByteView> keys, plugin::ReadSink* sink) noexcept override {
    return plugin::guarded([&] {
      std::shared_lock lock(database_->gate);
      if (Status s = check(keyspace); !s.ok()) return s;
      Status first;
      for (uint64_t from = 0; from < keys.size; from += kMultiGet) {
        uint64_t n = std::min<uint64_t>(kMultiGet, keys.size - from);
        Status s = look_up(keyspace, {keys.data + from, n}, from, sink);
        if (!s.ok() && first.ok()) first = s;
      }
      return first;
    });
  }

  Status scan(const plugin::ScanOptions& options, plugin::ReadSink* sink) noexcept override {
    return plugin::guarded([&] {
      std::shared_lock lock(database_->gate);
      if (Status s = check(options.keyspace); !s.ok()) return s;
      std::string begin(1, kKeyPrefix);
      begin.append(options.begin.chars(), options.begin.size);
      std::string end(1, options.end.empty() ? kTie : kKeyPrefix);
      end.append(options.end.chars(), options.end.size);
      if (begin >= end) return Status();
      const Level0Tables::List level0 =
          database_->level0.of(*database_->db, database_->families[options.keyspace]);
      const std::vector<Table>& tables = *level0;
      // Who has it read ahead means to come to the end.
      if (options.reverse != 0 || options.read_ahead != 0)
        return scan_part(options, begin, end, tables, sink).status;
      // From table to table: such a scan mostly stops long before its end, and what begins behind that is not
      // read.
      for (uint64_t position = 0;;) {
        auto next = std::upper_bound(tables.begin(), tables.end(), begin,
                                     [](const std::string& key, const Table& t) { return key < t.begin; });
        const std::string& until = next == tables.end() || end < next->begin ? end : next->begin;
        const Part part = scan_part(options, begin, until, tables, sink, position);
        if (!part.status.ok() || part.stopped || until == end) return part.status;
        position = part.position;
        begin = until;
      }
    });
  }

 private:
  using Table = Level0Tables::Table;
  static constexpr uint64_t kMultiGet = 128;  // keys at once: bounds the memory of pinned blocks

  // The option's type depends on RocksDB's version.
  using TableFilter = std::function<bool(const rocksdb::TableProperties&)>;
  static void set_filter(TableFilter& option, const TableFilter& filter) { option = filter; }
  static void set_filter(const TableFilter*& option, const TableFilter& filter) { option = &filter; }

  ~RocksView() override { database_->drop_snapshot(snapshot_); }

  // REQUIRES: the gate is held.
  Status check(uint32_t keyspace) const {
    Status s = database_->visible();
    return s.ok() ? database_->check(keyspace) : s;
  }

  struct Part {
    Status status;
    uint64_t position = 0;  // of the next entry
    bool stopped = false;   // by the sink
  };
  // Leaves out the tables of level 0 that hold nothing before `end`. An iterator would read the first block
  // of each, whatever its bounds, and a block can be one value of a MiB.
  Part scan_part(const plugin::ScanOptions& options, const std::string& begin, const std::string& end,
                 const std::vector<Table>& tables, plugin::ReadSink* sink, uint64_t position = 0) {
    Slice low(begin);
    Slice high(end);
    rocksdb::ReadOptions read = read_options();
    read.iterate_lower_bound = &low;
    read.iterate_upper_bound = &high;
    read.readahead_size = std::min<uint64_t>(options.read_ahead, 16 << 20);
    read.fill_cache = options.fill_cache != 0;
    read.ignore_range_deletions = !database_->has_deleted_ranges;
    const TableFilter filter = [&](const auto& properties) {
      return std::none_of(tables.begin(), tables.end(), [&](const Table& table) {
        return table.number == properties.orig_file_number && table.begin >= end;
      });
    };
    set_filter(read.table_filter, filter);
    // If a table of level 0 does not open, RocksDB 7 and 8 free the previous table's range deletions twice.
    // An iterator that ignores those opens the tables first, and keeps them open.
    std::unique_ptr<rocksdb::Iterator> opener;
    if (!read.ignore_range_deletions) {
      rocksdb::ReadOptions plain = read;
      plain.ignore_range_deletions = true;
      opener.reset(database_->db->NewIterator(plain, database_->families[options.keyspace]));
      opener->SeekToFirst();
      if (!opener->status().ok()) return {to_plugin(opener->status(), "scan"), position, true};
    }
    std::unique_ptr<rocksdb::Iterator> it(
        database_->db->NewIterator(read, database_->families[options.keyspace]));
    options.reverse != 0 ? it->SeekToLast() : it->SeekToFirst();
    for (; it->Valid(); ++position) {
      if (database_->closing()) return {database_->visible(), position, true};
      Slice key = it->key();
      Slice value = it->value();
      if (sink->entry(position, 1, {key.data() + 1, key.size() - 1}, {value.data(), value.size()}) == 0)
        return {to_plugin(it->status(), "scan"), position, true};
      options.reverse != 0 ? it->Prev() : it->Next();
    }
    return {to_plugin(it->status(), "scan"), position, false};
  }

  rocksdb::ReadOptions read_options() const {
    rocksdb::ReadOptions read;
    read.snapshot = snapshot_;
    read.verify_checksums = true;
    return read;
  }

  Status look_up(uint32_t keyspace, plugin::View<ByteView> keys, uint64_t position, plugin::ReadSink* sink) {
    key_.clear();
    for (const ByteView& key : keys) key_.append(1, kKeyPrefix).append(key.chars(), key.size);
    std::vector<Slice> slices(keys.size);
    const char* at = key_.data();
    for (uint64_t i = 0; i < keys.size; ++i) {
      slices[i] = Slice(at, keys[i].size + 1);
      at += keys[i].size + 1;
    }
    std::vector<rocksdb::PinnableSlice> values(keys.size);
    std::vector<rocksdb::Status> statuses(keys.size);
    // A list of large values does not fit into a small cache, and would displace the blocks of other reads.
    constexpr uint64_t kManyKeys = 32, kLargeValue = 2u << 10;
    rocksdb::ReadOptions read = read_options();
    read.fill_cache = keys.size < kManyKeys || !database_->lists_large_values;
    database_->db->MultiGet(read, database_->families[keyspace], keys.size, slices.data(), values.data(),
                            statuses.data());
    if (keys.size >= kManyKeys && database_->has_small_cache)
      database_->lists_large_values = values.back().size() >= kLargeValue;
    Status first;
    for (uint64_t i = 0; i < keys.size; ++i) {
      bool found = statuses[i].ok();
      if (!found && !statuses[i].IsNotFound()) {
        if (first.ok()) first = to_plugin(statuses[i], "multi_get");
        continue;
      }
      sink->entry(position + i, found, keys[i],
                  found ? ByteView(values[i].data(), values[i].size()) : ByteView());
    }
    return first;
  }

  const std::shared_ptr<Database> database_;
  const rocksdb::Snapshot* const snapshot_;
  const plugin::Mark mark_;
  std::string key_;
};

plugin::Status make_view(std::shared_ptr<Database> database, plugin::Mark mark, plugin::ReadView** out) {
  const rocksdb::Snapshot* snapshot = database->take_snapshot();
  *out = plugin::make<RocksView>(std::move(database), snapshot, mark).detach();
  return Status();
}

}  // namespace quorate::rocks
