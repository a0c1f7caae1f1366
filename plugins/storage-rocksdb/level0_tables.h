// Where the tables of level 0 begin, for scans.
#pragma once

#include <rocksdb/db.h>

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

namespace quorate::rocks {

// RocksDB can only list the tables of all levels, which costs as much as a short scan per few hundred tables.
// So the list is kept until a flush or a compaction ends. An outdated one is harmless: a table's first key
// never changes, and a scan that does not know a table merely reads a block of it. [thread-safe]
class Level0Tables {
 public:
  struct Table {
    std::string begin;  // its first key
    uint64_t number = 0;
  };
  using List = std::shared_ptr<const std::vector<Table>>;  // by their first keys

  List of(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family);
  void forget();
  uint64_t listings() const;  // how often RocksDB was asked

 private:
  mutable std::mutex mutex_;
  std::map<uint32_t, List> lists_;  // by the family's id
  uint64_t generation_ = 0, listings_ = 0;
};

}  // namespace quorate::rocks
