// One LMDB file, with a named database for each keyspace.
//
// LMDB's keys have 1 to 511 bytes, and ours any size. A stored key is a zero byte and the first 510 bytes of
// the key. Keys of 510 bytes or more that begin alike share one entry, a *bucket*, whose value lists their
// remainders and values in order.
#pragma once

#include <lmdb.h>

#include <memory>
#include <string>
#include <vector>

#include "quorate/plugin/options.h"
#include "quorate/plugin/storage.h"

namespace quorate::lmdb {

struct Settings {
  uint64_t map_headroom = uint64_t{64} << 30;
  uint64_t max_readers = 4096;
  bool read_ahead = true;
  bool verify = true;

  plugin::OptionTable table();
  plugin::Status apply(plugin::View<plugin::Option> options);
};

struct AbortTransaction {
  void operator()(MDB_txn* txn) const { mdb_txn_abort(txn); }
};
// Must end before its Database. A read transaction is [serial] and may change threads.
using Transaction = std::unique_ptr<MDB_txn, AbortTransaction>;

struct Usage {
  uint64_t file_bytes = 0;
  uint64_t tree_bytes = 0;      // in the pages of the keyspaces
  uint64_t overflow_bytes = 0;  // those of them that hold large values, which no copy packs more tightly
  uint64_t entries = 0;
  uint64_t depth = 0;
  uint64_t transactions = 0;
  uint64_t reader_slots = 0;
};

// [thread-safe], except that write() and copy_from() are [serial]. A `keyspace` must be below keyspaces().
class Database {
 public:
  enum class Mode { kCreate, kWrite, kRead };
  static constexpr const char* kLockSuffix = "-lock";  // LMDB's table of readers

  Database(plugin::Files* files, std::string directory) : files_(files), directory_(std::move(directory)) {}
  Database(const Database&) = delete;
  Database& operator=(const Database&) = delete;
  ~Database();

  // Call once, first. Unless the mode is kRead, the file's contents are durable afterwards.
  plugin::Status open(const std::string& path, uint32_t keyspaces, Mode mode, const Settings& settings);
  uint32_t keyspaces() const { return static_cast<uint32_t>(trees_.size()); }

  // One durable transaction of puts and deletes.
  plugin::Status write(plugin::View<plugin::WriteOp> batch);
  // Fills this empty database with full pages, durably.
  plugin::Status copy_from(const Database& source);

  plugin::Status begin_read(Transaction* out) const;
  // not_found if the key is absent. *value lives as long as the transaction.
  plugin::Status get(MDB_txn* txn, uint32_t keyspace, plugin::ByteView key, plugin::ByteView* value) const;
  plugin::Status scan(MDB_txn* txn, const plugin::ScanOptions& options, plugin::ReadSink* sink) const;
  uint64_t file_bytes() const;
  plugin::Status usage(Usage* out) const;

 private:
  int open_trees(uint32_t keyspaces, Mode mode);
  int begin(unsigned flags, Transaction* out) const;
  int copy_tree(MDB_txn* from, MDB_dbi source, MDB_dbi target);
  plugin::Status status_of(int code, const char* action) const;

  plugin::Files* const files_;
  const std::string directory_;
  MDB_env* env_ = nullptr;
  std::vector<MDB_dbi> trees_;
};

}  // namespace quorate::lmdb
