// An open LevelDB: all keyspaces in one key space, each key behind one byte for its keyspace, no log
// (host_env.h).
//
// Why that is prefix-durable: LevelDB flushes one memtable at a time, whole batches, in order, and the
// manifest names the table in one synced record. sync() is a flush.
#pragma once

#include <leveldb/cache.h>
#include <leveldb/db.h>
#include <leveldb/write_batch.h>

#include <memory>
#include <mutex>
#include <string>

#include "compactor.h"
#include "host_env.h"
#include "library.h"
#include "quorate/plugin/options.h"
#include "quorate/plugin/storage.h"
#include "quorate/plugin/storage_support.h"

namespace quorate::level {

struct Settings {
  uint64_t memtable = 8 << 20;
  uint64_t block_cache = 8 << 20;
  uint64_t block_size = 8 << 10;
  uint64_t file_size = 8 << 20;
  uint64_t open_files = 512;
  uint64_t compression = 0;  // 0: none, 1: snappy
  plugin::OptionTable table();
  plugin::Status apply(plugin::View<plugin::Option> options);
};

inline constexpr uint32_t kMaxKeyspaces = 255;  // the byte 255 lies behind all of them

struct Database : plugin::SharedDatabase<Library, PointInTime> {
  leveldb::DB& level() { return db->db(); }
  uint32_t keyspaces = 0;
  std::mutex write_mutex;  // held around writes, so that the Compactor can read a key and write it back
  std::mutex range_mutex;
  // One at a time. Each begins with a flush, and LevelDB 1.23 crashes if a flush fails within another's
  // compaction.
  void compact_range(const leveldb::Slice& first, const leveldb::Slice& last) {
    const std::lock_guard lock(range_mutex);
    level().CompactRange(&first, &last);
  }
  void flush_memtable() {
    const std::string behind(1, static_cast<char>(kMaxKeyspaces));
    compact_range(behind, behind);
  }
  uint64_t table_bytes() {
    const std::string behind(1, static_cast<char>(kMaxKeyspaces));
    const leveldb::Range all(leveldb::Slice(), behind);
    uint64_t size = 0;
    level().GetApproximateSizes(&all, 1, &size);
    return size;
  }
  plugin::Status check(uint32_t keyspace) const {
    return keyspace < keyspaces ? plugin::Status() : plugin::no_keyspace(keyspace);
  }
};

class LevelStore final : public plugin::Counted<plugin::Store>,
                         public plugin::SpaceReclaimer,
                         private EnvEvents {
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
    return std::string_view(id) == SpaceReclaimer::kId ? static_cast<SpaceReclaimer*>(this) : nullptr;
  }
  plugin::Status reclaim(uint64_t live_bytes, uint32_t* more) noexcept override;

 private:
  LevelStore(plugin::StorageEvents* events, const Settings& settings)
      : events_(events), settings_(settings), compactor_(database_.get(), settings), poison_(events) {}
  ~LevelStore() override { (void)close(); }

  void write_failed(const plugin::Status& s) override { (void)poison_.set(s); }
  void log_begun(uint64_t number) override { log_.store(number); }
  void log_removed(uint64_t number) override;

  plugin::Status usable() const;  // ok, or why nothing may be written
  plugin::Status flush();
  plugin::Status fill(plugin::View<plugin::WriteOp> batch);
  plugin::Status background_status();

  plugin::StorageEvents* const events_;
  const Settings settings_;
  const std::shared_ptr<Database> database_ = std::make_shared<Database>();
  Compactor compactor_;
  bool read_only_ = false;
  std::string directory_;
  std::unique_ptr<PausedEnv> env_;
  std::unique_ptr<leveldb::Logger> logger_;
  std::unique_ptr<leveldb::Cache> cache_;
  plugin::Marks marks_;
  plugin::Poison poison_;
  std::atomic<uint64_t> log_{0};  // of the memtable that is written now
  std::mutex flush_mutex_;
  leveldb::WriteBatch batch_;  // of write(), kept for its memory
  std::string key_;
};

}  // namespace quorate::level
