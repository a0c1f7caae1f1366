#include "store.h"

#include <rocksdb/cache.h>
#include <rocksdb/convenience.h>
#include <rocksdb/table.h>
#include <rocksdb/version.h>

#include <algorithm>
#include <string>
#include <utility>

#include "block_policy.h"
#include "host_files.h"
#include "memtable.h"
#include "quorate/plugin/storage_options.h"

namespace quorate::rocks {

using plugin::ByteView;
using plugin::Code;
using plugin::Mark;
using plugin::Status;
using rocksdb::Slice;

namespace {

constexpr rocksdb::CompressionType kCompressions[] = {rocksdb::kNoCompression, rocksdb::kLZ4Compression,
                                                      rocksdb::kSnappyCompression, rocksdb::kZSTD};
constexpr const char* kCompressionWords[] = {"none", "lz4", "snappy", "zstd"};

constexpr size_t kMaxKeptBatchBytes = 4u << 20;  // a larger buffer is freed after its write

class Listener final : public rocksdb::EventListener {
 public:
  explicit Listener(RocksStore* store) : store_(store) {}
  void OnFlushCompleted(rocksdb::DB*, const rocksdb::FlushJobInfo& info) override {
    store_->on_tables_changed();
    store_->on_flushed(info.largest_seqno);
  }
  void OnCompactionCompleted(rocksdb::DB*, const rocksdb::CompactionJobInfo&) override {
    store_->on_tables_changed();
  }
  void OnTableFileCreated(const rocksdb::TableFileCreationInfo& info) override {
    if (info.status.ok()) store_->compactor().note_table(info.file_path, info.table_properties);
  }
  void OnTableFileDeleted(const rocksdb::TableFileDeletionInfo& info) override {
    store_->compactor().note_table_deleted(info.file_path);
  }
  void OnBackgroundError(rocksdb::BackgroundErrorReason, rocksdb::Status* s) override {
    store_->on_error(*s);
  }
  // The handle is poisoned: RocksDB must not write again by itself once there is space.
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason, rocksdb::Status, bool* recover) override {
    *recover = false;
  }
  void OnStallConditionsChanged(const rocksdb::WriteStallInfo& info) override {
    store_->on_stall(info.condition.cur);
  }

 private:
  RocksStore* const store_;
};

rocksdb::DBOptions database_options(const Settings& settings, rocksdb::Env* env, plugin::Log* log,
                                    RocksStore* store) {
  rocksdb::DBOptions o;
  o.env = env;
  o.info_log = make_host_logger(log);
  o.listeners.push_back(std::make_shared<Listener>(store));
  o.create_if_missing = true;
  o.create_missing_column_families = true;
  o.atomic_flush = true;
  o.use_direct_io_for_flush_and_compaction = settings.direct_writes;
  o.writable_file_max_buffer_size = 256 << 10;  // each table gets a new one, page fault by page fault
  o.paranoid_checks = true;
#if ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR < 1002
  o.fail_if_options_file_error = false;  // nothing reads that file; the default of RocksDB 7, but not of 9
#endif
#if ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR >= 807
  o.compaction_readahead_size = 256 << 10;  // for each input; the default has grown to 2 MiB
#endif
  o.max_bgerror_resume_count = 0;
  o.avoid_flush_during_shutdown = true;  // close() decides
  o.max_open_files = static_cast<int>(settings.open_files);
  // One flush and two compactions. With one, level 0 fills up behind a long merge, and writes stall.
  o.max_background_jobs = 3;
  o.max_file_opening_threads = 1;
  o.db_write_buffer_size = settings.memtable;  // of all families together
  o.allow_concurrent_memtable_write = false;   // one writer: the plain insert is fastest for ascending keys
  o.enable_write_thread_adaptive_yield = false;
  o.stats_dump_period_sec = 0;  // no threads and no allocations for statistics nobody asked for
  o.stats_persist_period_sec = 0;
  o.max_manifest_file_size = 4 << 20;
  o.delete_obsolete_files_period_micros = 0;
  // When a view closes, RocksDB rewrites all new tables of the last level, only to clear their sequence
  // numbers. Compactor rewrites those that have tombstones. In RocksDB 7, with leveled compaction, this
  // option does nothing but turn the clearing off; later versions have one for the family.
  o.allow_ingest_behind = ROCKSDB_MAJOR == 7;
  return o;
}

rocksdb::ColumnFamilyOptions family_options(const Settings& settings, uint32_t keyspace,
                                            std::shared_ptr<rocksdb::Cache> cache) {
  rocksdb::ColumnFamilyOptions o;
  o.enable_blob_files = keyspace == 0 && settings.min_blob_size != 0;
  o.min_blob_size = settings.min_blob_size;
  o.blob_compression_type = kCompressions[settings.compression];
  o.write_buffer_size = settings.memtable;
  o.memtable_factory = make_memtable_factory();
  o.arena_block_size = 256 << 10;
  o.compression = kCompressions[settings.compression];
  o.bottommost_compression = rocksdb::kDisableCompressionOption;
  o.level_compaction_dynamic_level_bytes = true;
  o.max_bytes_for_level_base = settings.compaction_bytes();
  o.max_compaction_bytes = settings.compaction_bytes();
  // Every flush of the meta keyspace overlaps its last table, which holds the state record and the newest
  // index records. So that table is rewritten by each compaction, and must be small.
  constexpr uint64_t kMetaFileSize = 1 << 20;
  o.target_file_size_base = keyspace == 0 ? settings.file_size : kMetaFileSize;
  o.target_file_size_multiplier = 2;
  // Full tables move on by their size. With a lower count, RocksDB merges those that wait among themselves.
  o.level0_file_num_compaction_trigger = 8;
  if (keyspace != 0) {
    // Each flush overlaps the next level, so each merge rewrites much of that. Index records are only read
    // by scans, which many tables hardly slow down. But a merge opens all of them at once, and a member that
    // is short of descriptors still has the default `open_files`.
    const int spare_files = static_cast<int>(settings.open_files) - static_cast<int>(Settings().open_files);
    const int more_tables = std::clamp(spare_files / 16, 0, 24);
    o.level0_file_num_compaction_trigger += more_tables;
    o.level0_slowdown_writes_trigger += more_tables;
    o.level0_stop_writes_trigger += more_tables;
  }
  o.disable_auto_compactions = true;  // until the first write
#if ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR >= 809
  if (keyspace == 0) o.bottommost_file_compaction_delay = INT32_MAX;  // seconds; see allow_ingest_behind
#endif
  rocksdb::BlockBasedTableOptions t;
  t.block_cache = std::move(cache);
  t.block_size = settings.block_size;
  t.flush_block_policy_factory = std::make_shared<BlockPolicyFactory>();
  // The index of an open table stays in memory, which takes less than the core's own index of the same keys.
  t.index_type = rocksdb::BlockBasedTableOptions::kBinarySearch;
  t.cache_index_and_filter_blocks = false;
  t.format_version = kTableFormat;
  t.checksum = kTableChecksum;
  o.table_factory.reset(rocksdb::NewBlockBasedTableFactory(t));
  return o;
}

std::string family_name(uint32_t keyspace) {
  return keyspace == 0 ? rocksdb::kDefaultColumnFamilyName : "keyspace" + std::to_string(keyspace);
}

Status check_compression(const Settings& settings) {
  auto supported = rocksdb::GetSupportedCompressions();
  auto wanted = kCompressions[settings.compression];
  if (std::find(supported.begin(), supported.end(), wanted) != supported.end()) return Status();
  return Status(Code::kInvalid, "option compression: this RocksDB was built without " +
                                    std::string(kCompressionWords[settings.compression]));
}

// Of a directory that has a CURRENT file: it names the manifest, which names the tables.
Status opened(const rocksdb::Status& s) {
  // RocksDB concludes that when a file opens at the second attempt. The host's Files never refuse direct I/O.
  if (s.IsInvalidArgument() && s.ToString().find("Direct I/O is not supported") != std::string::npos)
    return Status(Code::kRetryable,
                  "rocksdb: open: the file CURRENT could not be opened at the first attempt");
  if (!s.IsPathNotFound()) return to_plugin(s, "open");
  return Status(Code::kCorruption,
                "rocksdb: open: a file is missing, or the one that names it is damaged: " + s.ToString());
}

// What RocksDB would accept and should not: tables without the file that names the manifest, which it would
// delete as leftovers, and fewer keyspaces than there are.
Status check_directory(const plugin::OpenInfo& info, const rocksdb::DBOptions& options) {
  const std::string directory = info.directory;
  auto files = options.env->GetFileSystem();
  rocksdb::IOStatus current = files->FileExists(directory + "/CURRENT", {}, nullptr);
  if (current.IsNotFound()) {
    std::vector<std::string> names;
    rocksdb::IOStatus s = files->GetChildren(directory, {}, &names, nullptr);
    if (!s.ok()) return to_plugin(s, "open");
    for (const std::string& name : names) {
      if (name.size() < 4 || name.compare(name.size() - 4, 4, ".sst") != 0) continue;
      return Status(Code::kCorruption,
                    "rocksdb: " + directory + " holds tables, but its CURRENT file is missing");
    }
    return Status();
  }
  if (!current.ok()) return to_plugin(current, "open");
  std::vector<std::string> families;
  rocksdb::Status s = rocksdb::DB::ListColumnFamilies(options, directory, &families);
  if (!s.ok()) return opened(s);
  if (info.read_only != 0 && families.size() < info.keyspaces)
    return Status(Code::kCorruption, "rocksdb: the manifest in " + directory + " lacks a keyspace");
  if (families.size() <= info.keyspaces) return Status();
  return Status(Code::kIncompatible, "rocksdb: " + directory + " has " + std::to_string(families.size()) +
                                         " keyspaces, " + std::to_string(info.keyspaces) + " were asked for");
}

Status find_tombstones(Database* database, Compactor* compactor) {
  for (rocksdb::ColumnFamilyHandle* family : database->families) {
    rocksdb::TablePropertiesCollection tables;
    rocksdb::Status s = database->db->GetPropertiesOfAllTables(family, &tables);
    if (!s.ok()) return to_plugin(s, "open");
    for (const auto& [path, properties] : tables) {
      if (properties->num_range_deletions != 0) database->has_deleted_ranges = true;
      compactor->note_table(path, *properties);
    }
  }
  return Status();
}

// RocksDB looks for its tables when it opens, but for a blob file only when a value is read.
Status check_blob_files(const Database& database, rocksdb::FileSystem* files) {
  rocksdb::ColumnFamilyMetaData family;
  database.db->GetColumnFamilyMetaData(database.families[0], &family);
  for (const rocksdb::BlobMetaData& file : family.blob_files) {
    const std::string path = file.blob_file_path + "/" + file.blob_file_name;
    uint64_t size = 0;
    if (const rocksdb::IOStatus s = files->GetFileSize(path, {}, &size, nullptr); !s.ok()) return opened(s);
    if (size != file.blob_file_size)
      return Status(Code::kCorruption, "rocksdb: " + path + " has " + std::to_string(size) +
                                           " bytes instead of " + std::to_string(file.blob_file_size));
  }
  return Status();
}

// Not counting those that still take writes.
bool has_unflushed_memtables(const Database& database) {
  return std::any_of(database.families.begin(), database.families.end(), [&](auto* family) {
    uint64_t count = 0;
    return database.db->GetIntProperty(family, rocksdb::DB::Properties::kNumImmutableMemTable, &count) &&
           count != 0;
  });
}

}  // namespace

plugin::OptionTable Settings::table() {
  return plugin::OptionTable()
      .size("memtable", &memtable, 1 << 20, 1 << 30)
      .size("block_cache", &block_cache, 0, uint64_t{1} << 40)
      .size("block_size", &block_size, 1 << 10, 1 << 20)
      .size("file_size", &file_size, 1 << 20, 1 << 30)
      .size("min_blob_size", &min_blob_size, 0, 1 << 30)
      .boolean("direct_writes", &direct_writes)
      .integer("open_files", &open_files, 16, 1 << 20)
      .choice("compression", &compression,
              {kCompressionWords[0], kCompressionWords[1], kCompressionWords[2], kCompressionWords[3]});
}

Status Settings::apply(plugin::View<plugin::Option> options) {
  Status s = table().apply(options);
  return s.ok() ? check_compression(*this) : s;
}

// ---- Open and close
// --------------------------------------------------------------------------------------------

Status RocksStore::open(const plugin::OpenInfo& info, const Settings& settings, plugin::Files* files,
                        plugin::Log* log, plugin::StorageEvents* events, plugin::Store** out) {
  auto store = plugin::Ref<RocksStore>::adopt(new RocksStore(events, info.read_only != 0, settings));
  store->env_ = rocksdb::NewCompositeEnv(make_host_file_system(files));
  store->inflows_ = std::vector<Inflow>(info.keyspaces);
  rocksdb::DBOptions options = database_options(settings, store->env_.get(), log, store.get());
  if (Status s = check_directory(info, options); !s.ok()) return s;
  auto cache = rocksdb::NewLRUCache(settings.block_cache, 2);
  std::vector<rocksdb::ColumnFamilyDescriptor> families;
  for (uint32_t i = 0; i < info.keyspaces; ++i)
    families.emplace_back(family_name(i), family_options(settings, i, cache));
  Database& database = *store->database_;
  database.has_small_cache = settings.block_cache <= Settings().block_cache;
#if ROCKSDB_MAJOR >= 10
  std::unique_ptr<rocksdb::DB> db;
#else
  rocksdb::DB* db = nullptr;
#endif
  rocksdb::Status s =
      info.read_only != 0
          ? rocksdb::DB::OpenForReadOnly(options, info.directory, families, &database.families, &db)
          : rocksdb::DB::Open(options, info.directory, families, &database.families, &db);
  if (!s.ok()) return opened(s);
  database.db = std::unique_ptr<rocksdb::DB>(std::move(db));  // NOLINT(performance-move-const-arg)
  if (Status found = find_tombstones(&database, &store->compactor_); !found.ok()) return found;
  if (Status whole = check_blob_files(database, store->env_->GetFileSystem().get()); !whole.ok())
    return whole;
  *out = store.detach();
  return Status();
}

Status RocksStore::close() noexcept {
  return plugin::guarded([&] {
    auto lock = database_->begin_close();
    if (database_->db == nullptr) return Status();
    Status result = usable().ok() ? flush() : Status();
    loaders_.clear();
    database_->release_snapshots();
    for (auto* family : database_->families) (void)database_->db->DestroyColumnFamilyHandle(family);
    database_->families.clear();
    (void)database_->db->Close();  // what it could say is about files that hold nothing acknowledged
    database_->db.reset();
    return result;
  });
}

// ---- Writes
// ----------------------------------------------------------------------------------------------------

Status RocksStore::usable() const {
  if (Status s = database_->open(); !s.ok()) return s;
  return read_only_ ? Status(Code::kInvalid, "the store is read-only") : poison_.get();
}

Status RocksStore::write(plugin::View<plugin::WriteOp> batch, Mark mark) noexcept {
  return plugin::guarded([&] {
    std::shared_lock lock(database_->gate);
    if (Status s = usable(); !s.ok()) return s;
    if (mark < marks_.last_written())
      return Status(Code::kInvalid, "the mark is lower than that of an earlier write");
    batch_.Clear();
    if (Status s = fill(batch); !s.ok()) return s;
    rocksdb::WriteOptions options;
    options.disableWAL = true;
    std::unique_lock writing(database_->write_mutex);
    rocksdb::Status s = database_->db->Write(options, &batch_);
    writing.unlock();
    if (batch_.GetDataSize() > kMaxKeptBatchBytes) batch_ = rocksdb::WriteBatch();
    if (!s.ok()) return poison_.set(to_plugin(s, "write"));
    marks_.written(database_->db->GetLatestSequenceNumber(), mark);
    if (std::any_of(batch.begin(), batch.end(),
                    [](const plugin::WriteOp& op) { return op.kind != plugin::WriteKind::kPut; }))
      compactor_.note_deletions();
    start_compactions();
    return Status();
  });
}

// Not when it is opened: who opens it reads everything first, and what an earlier life left to be compacted
// would take the processor and the disk from that.
void RocksStore::start_compactions() {
  if (std::exchange(compactions_started_, true)) return;
  rocksdb::Status s = database_->db->EnableAutoCompaction(database_->families);
  // Nothing reads the options file, but from RocksDB 10.2 on, no setting ignores a failure to write it.
  if (s.ok() || s.ToString().find("Unable to persist options") != std::string::npos) return;
  (void)poison_.set(to_plugin(s, "start compactions"));
}

Status RocksStore::fill(plugin::View<plugin::WriteOp> batch) {
  constexpr char kPrefix[] = {kKeyPrefix};
  std::string begin;
  std::string end;
  for (const plugin::WriteOp& op : batch) {
    if (Status s = database_->check(op.keyspace); !s.ok()) return s;
    auto* family = database_->families[op.keyspace];
    Slice key[2] = {Slice(kPrefix, 1), Slice(op.key.chars(), op.key.size)};
    Slice value(op.value.chars(), op.value.size);
    rocksdb::Status s;
    switch (op.kind) {
      case plugin::WriteKind::kPut:
        s = batch_.Put(family, {key, 2}, {&value, 1});
        break;
      case plugin::WriteKind::kDelete:
        s = batch_.Delete(family, {key, 2});
        break;
      case plugin::WriteKind::kDeleteRange:
        begin.assign(1, kKeyPrefix).append(op.key.chars(), op.key.size);
        end.assign(1, kKeyPrefix).append(op.value.chars(), op.value.size);
        if (begin >= end) break;
        database_->has_deleted_ranges = true;
        s = batch_.DeleteRange(family, begin, end);
        break;
      default:
        return plugin::unknown_write(op.kind);
    }
    if (!s.ok()) return to_plugin(s, "write");  // nothing was written yet: the handle stays good
    inflows_[op.keyspace].bytes.fetch_add(1 + op.key.size + op.value.size, std::memory_order_relaxed);
  }
  return Status();
}

Status RocksStore::load(plugin::View<plugin::WriteOp> puts) noexcept {
  return plugin::guarded([&] {
    const std::shared_lock lock(database_->gate);
    if (Status s = usable(); !s.ok()) return s;
    // The tables are as large as compactions make them in the last level of a large store.
    for (size_t i = loaders_.size(); i < database_->families.size(); ++i)
      loaders_.emplace_back(database_->db.get(), database_->families[i],
                            settings_.file_size * (i == 0 ? 4 : 1));
    std::string key;
    for (const plugin::WriteOp& op : puts) {
      if (Status s = database_->check(op.keyspace); !s.ok()) return s;
      TableLoader& loader = loaders_[op.keyspace];
      key.assign(1, kKeyPrefix).append(op.key.chars(), op.key.size);
      if (op.kind != plugin::WriteKind::kPut || !loader.accepts(key))
        return Status(Code::kInvalid, "a bulk load takes only puts, with ascending keys");
      if (const rocksdb::Status s = loader.put(key, {op.value.chars(), op.value.size}); !s.ok())
        return poison_.set(to_plugin(s, "load"));
    }
    return Status();
  });
}

Status RocksStore::finish_load() noexcept {
  return plugin::guarded([&] {
    const std::shared_lock lock(database_->gate);
    if (Status s = usable(); !s.ok()) return s;
    for (TableLoader& loader : std::exchange(loaders_, {})) {
      if (const rocksdb::Status s = loader.finish_table(); !s.ok()) return poison_.set(to_plugin(s, "load"));
    }
    return Status();
  });
}

Status RocksStore::sync(Mark mark) noexcept {
  return plugin::guarded([&] {
    std::shared_lock lock(database_->gate);
    if (database_->db != nullptr && marks_.durable() >= mark) return Status();
    if (Status s = usable(); !s.ok()) return s;
    return flush();
  });
}

// REQUIRES: the gate is held, shared or alone, and writes are not poisoned.
Status RocksStore::flush() {
  std::lock_guard lock(flush_mutex_);
  const Mark mark = marks_.last_written();
  if (marks_.durable() >= mark) return Status();
  tie_small_flushes();
  // An atomic flush of RocksDB 9 can return before the last memtable of a family is written, if another
  // family had only an older one to write. So the flush counts once the listener has confirmed it, or none is
  // left.
  do {
    rocksdb::Status s = database_->flush();
    if (!s.ok()) return poison_.set(to_plugin(s, "flush"));
    if (Status poisoned = usable(); !poisoned.ok()) return poisoned;
  } while (marks_.durable() < mark && has_unflushed_memtables(*database_));
  if (marks_.raise(mark) && events_ != nullptr) events_->on_durable(mark);
  return Status();
}

// Keys ascend, so the table of one flush lies behind all others, and RocksDB moves such tables down as they
// are. For full memtables that is ideal. Of a trickle it would leave thousands of tiny tables; an entry above
// all keys makes them overlap, so that they are merged into the last table. It goes when the trickle ends, or
// every large table would be merged, too.
void RocksStore::tie_small_flushes() {
  constexpr uint32_t kTrickle = 3;  // small flushes in a row
  const Slice key(&kTie, 1);
  rocksdb::WriteBatch tie;
  for (size_t i = 0; i < inflows_.size(); ++i) {
    Inflow& inflow = inflows_[i];
    auto* family = database_->families[i];
    const uint64_t bytes = inflow.bytes.exchange(0, std::memory_order_relaxed);
    if (bytes >= settings_.memtable / 4) {
      inflow.small_flushes = 0;
      std::string nothing;
      if (database_->db->Get({}, family, key, &nothing).ok()) (void)tie.Delete(family, key);
    } else if (bytes != 0 && ++inflow.small_flushes >= kTrickle) {
      (void)tie.Put(family, key, Slice());
    }
  }
  if (tie.Count() == 0) return;
  rocksdb::WriteOptions options;
  options.disableWAL = true;
  (void)database_->db->Write(options, &tie);  // an error shows in the flush that follows
}

Status RocksStore::compact(uint32_t keyspace, ByteView begin, ByteView end) noexcept {
  return plugin::guarded([&] {
    std::shared_lock lock(database_->gate);
    if (Status s = usable(); !s.ok()) return s;
    if (Status s = database_->check(keyspace); !s.ok()) return s;
    std::string low(1, kKeyPrefix);
    low.append(begin.chars(), begin.size);
    std::string high(1, end.empty() ? kTie : kKeyPrefix);
    high.append(end.chars(), end.size);
    rocksdb::Status s = compactor_.compact_tables(keyspace, low, high);
    // Blob files are ordered by age and not by key, so they are cleaned with a defragmentation's last range.
    if (s.ok() && keyspace == 0 && end.empty()) s = compactor_.clean_blob_files();
    if (!s.ok()) return poison_.set(to_plugin(s, "compact"));
    return Status();
  });
}

Status RocksStore::reclaim(uint64_t live_bytes, uint32_t* more) noexcept {
  return plugin::guarded([&] {
    std::shared_lock lock(database_->gate);
    if (Status s = usable(); !s.ok()) return s;
    bool has_more = false;
    const rocksdb::Status s = compactor_.reclaim(live_bytes, &has_more);
    *more = has_more ? 1 : 0;
    return s.ok() ? Status() : poison_.set(to_plugin(s, "compact"));
  });
}

// ---- What it tells
// ---------------------------------------------------------------------------------------------

Status RocksStore::new_read_view(plugin::ReadView** out) noexcept {
  return plugin::guarded([&] {
    std::shared_lock lock(database_->gate);
    if (Status s = database_->open(); !s.ok()) return s;
    const Mark mark = marks_.last_written();  // before the snapshot: a lower bound
    return make_view(database_, mark, out);
  });
}

uint64_t RocksStore::approximate_size() noexcept {
  std::shared_lock lock(database_->gate);
  if (database_->db == nullptr) return 0;
  uint64_t sum = 0;
  for (auto* family : database_->families) {
    uint64_t size = 0;
    if (database_->db->GetIntProperty(family, rocksdb::DB::Properties::kTotalSstFilesSize, &size))
      sum += size;
    if (database_->db->GetIntProperty(family, rocksdb::DB::Properties::kTotalBlobFileSize, &size))
      sum += size;
  }
  return sum;
}

void RocksStore::statistics(plugin::StatisticsSink* sink) noexcept {
  constexpr const char* kNames[] = {"total-sst-files-size",
                                    "total-blob-file-size",
                                    "estimate-num-keys",
                                    "cur-size-all-mem-tables",
                                    "estimate-table-readers-mem",
                                    "num-snapshots",
                                    "estimate-pending-compaction-bytes",
                                    "background-errors",
                                    "num-running-flushes",
                                    "num-running-compactions",
                                    "is-write-stopped",
                                    "actual-delayed-write-rate",
                                    "block-cache-usage"};
  (void)plugin::guarded([&] {
    std::shared_lock lock(database_->gate);
    if (database_->db == nullptr) return Status();
    const std::string label = "rocksdb.library_version",
                      version = std::to_string(ROCKSDB_MAJOR * 10000 + ROCKSDB_MINOR * 100 + ROCKSDB_PATCH);
    sink->statistic({label.data(), label.size()}, {version.data(), version.size()});
    plugin::report_options("rocksdb", Settings(settings_).table(), sink);
    const std::string listings_label = "rocksdb.table_listings",
                      listings = std::to_string(database_->level0.listings());
    sink->statistic({listings_label.data(), listings_label.size()}, {listings.data(), listings.size()});
    for (uint32_t i = 0; i < database_->families.size(); ++i) {
      for (const char* name : kNames) {
        std::string value;
        if (!database_->db->GetProperty(database_->families[i], std::string("rocksdb.") + name, &value))
          continue;
        std::string full = "rocksdb." + std::to_string(i) + "." + name;
        sink->statistic({full.data(), full.size()}, {value.data(), value.size()});
      }
    }
    return Status();
  });
}

void RocksStore::on_flushed(uint64_t sequence) {
  const Mark mark = marks_.flushed(sequence);
  if (mark != 0 && events_ != nullptr) events_->on_durable(mark);
}

void RocksStore::on_error(const rocksdb::Status& s) { (void)poison_.set(to_plugin(s, "background work")); }

void RocksStore::on_stall(rocksdb::WriteStallCondition condition) {
  if (events_ == nullptr) return;
  events_->on_pressure(condition == rocksdb::WriteStallCondition::kStopped   ? 2
                       : condition == rocksdb::WriteStallCondition::kDelayed ? 1
                                                                             : 0);
}

}  // namespace quorate::rocks
