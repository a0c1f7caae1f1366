// An open RocksDB: one column family per keyspace, no write-ahead log, all families flushed as one.
//
// Why that is prefix-durable: without a log what survives is what was flushed; a flush takes every family's
// memtables at one point between two batches and enters them in the manifest as one atomic group.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/listener.h>

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "compactor.h"
#include "level0_tables.h"
#include "quorate/plugin/options.h"
#include "quorate/plugin/storage.h"
#include "quorate/plugin/storage_load.h"
#include "quorate/plugin/storage_support.h"
#include "table_loader.h"

namespace quorate::rocks {

struct Settings {
  uint64_t memtable = 16 << 20;
  uint64_t block_cache = 8 << 20;
  uint64_t block_size = 8 << 10;
  uint64_t compression = 1;  // a place in kCompressionWords
  uint64_t open_files = 512;
  uint64_t file_size = 16 << 20;
  uint64_t min_blob_size = 0;  // 0: all values stay in the tables
  bool direct_writes = true;
  plugin::OptionTable table();
  plugin::Status apply(plugin::View<plugin::Option> options);
  // The size of the first level and of one compaction's input, which bounds the space that it needs.
  uint64_t compaction_bytes() const { return 4 * memtable; }
};

// The database as the store and its views share it.
struct Database : plugin::SharedDatabase<rocksdb::DB, rocksdb::Snapshot> {
  std::vector<rocksdb::ColumnFamilyHandle*> families;
  // Whether anything may lie under a deleted range. Where nothing does, scans are told so: an iterator that
  // looks for such ranges ends with "ok" at a table whose first block cannot be read (RocksDB 7.8).
  std::atomic<bool> has_deleted_ranges{false};
  bool has_small_cache = false;
  std::atomic<bool> lists_large_values = false;  // in the last look-up of many keys
  Level0Tables level0;
  std::mutex write_mutex;  // held while a batch is written; see compact_range.cc
  rocksdb::Status flush() {
    rocksdb::FlushOptions options;
    options.allow_write_stall = true;
    return db->Flush(options, families);
  }
  plugin::Status check(uint32_t keyspace) const {
    return keyspace < families.size() ? plugin::Status() : plugin::no_keyspace(keyspace);
  }
};

class RocksStore final : public plugin::Counted<plugin::Store>,
                         public plugin::SpaceReclaimer,
                         public plugin::BulkLoader {
 public:
  static plugin::Status open(const plugin::OpenInfo& info, const Settings& settings, plugin::Files* files,
                             plugin::Log* log, plugin::StorageEvents* events, plugin::Store** out);

  plugin::Status write(plugin::View<plugin::WriteOp> batch, plugin::Mark mark) noexcept override;
  plugin::Status sync(plugin::Mark mark) noexcept override;
  plugin::Mark durable_mark() noexcept override { return marks_.durable(); }
  plugin::Status new_read_view(plugin::ReadView** out) noexcept override;
  plugin::Status compact(uint32_t keyspace, plugin::ByteView begin, plugin::ByteView end) noexcept override;
  uint64_t approximate_size() noexcept override;
  void statistics(plugin::StatisticsSink* sink) noexcept override;
  plugin::Status close() noexcept override;
  void* query(const char* id) noexcept override {
    if (std::string_view(id) == BulkLoader::kId) return static_cast<BulkLoader*>(this);
    return std::string_view(id) == SpaceReclaimer::kId ? static_cast<SpaceReclaimer*>(this) : nullptr;
  }
  plugin::Status reclaim(uint64_t live_bytes, uint32_t* more) noexcept override;
  plugin::Status load(plugin::View<plugin::WriteOp> puts) noexcept override;
  plugin::Status finish_load() noexcept override;

  // From RocksDB's threads.
  void on_flushed(uint64_t sequence);
  void on_tables_changed() { database_->level0.forget(); }
  Compactor& compactor() { return compactor_; }
  void on_error(const rocksdb::Status& s);
  void on_stall(rocksdb::WriteStallCondition condition);

 private:
  RocksStore(plugin::StorageEvents* events, bool read_only, const Settings& settings)
      : events_(events), read_only_(read_only), settings_(settings), poison_(events) {}
  ~RocksStore() override { (void)close(); }

  plugin::Status flush();
  plugin::Status usable() const;  // ok, or why nothing may be written
  plugin::Status fill(plugin::View<plugin::WriteOp> batch);
  void tie_small_flushes();
  void start_compactions();

  plugin::StorageEvents* const events_;
  const bool read_only_;
  const std::shared_ptr<Database> database_ = std::make_shared<Database>();
  std::unique_ptr<rocksdb::Env> env_;
  const Settings settings_;
  Compactor compactor_{database_.get(), settings_};
  plugin::Marks marks_;
  plugin::Poison poison_;
  std::mutex flush_mutex_;
  struct Inflow {
    std::atomic<uint64_t> bytes{0};  // written since the last flush()
    uint64_t small_flushes = 0;      // in a row; under flush_mutex_
  };
  std::vector<Inflow> inflows_;       // of each keyspace
  bool compactions_started_ = false;  // of write()
  rocksdb::WriteBatch batch_;         // of write(), kept for its memory
  std::vector<TableLoader> loaders_;  // of each keyspace, during a bulk load
};

// A key as it is stored: kKeyPrefix in front. kTie, one byte above it, is the greatest key of every family.
inline constexpr char kKeyPrefix = 0;
inline constexpr char kTie = 1;

plugin::Status make_view(std::shared_ptr<Database> database, plugin::Mark mark, plugin::ReadView** out);

}  // namespace quorate::rocks
