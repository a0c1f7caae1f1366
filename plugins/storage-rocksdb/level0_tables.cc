#include "level0_tables.h"

#include <algorithm>

namespace quorate::rocks {

Level0Tables::List Level0Tables::of(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family) {
  std::unique_lock lock(mutex_);
  if (const auto known = lists_.find(family->GetID()); known != lists_.end()) return known->second;
  const uint64_t generation = generation_;
  ++listings_;
  lock.unlock();  // RocksDB may call forget() with its own mutex held

  rocksdb::ColumnFamilyMetaData metadata;
  db.GetColumnFamilyMetaData(family, &metadata);
  auto tables = std::make_shared<std::vector<Table>>();
  for (const rocksdb::SstFileMetaData& table : metadata.levels.front().files)
    tables->push_back({table.smallestkey, table.file_number});
  std::ranges::sort(*tables, {}, &Table::begin);

  lock.lock();
  if (generation == generation_) lists_[family->GetID()] = tables;
  return tables;
}

void Level0Tables::forget() {
  const std::lock_guard lock(mutex_);
  lists_.clear();
  ++generation_;
}

uint64_t Level0Tables::listings() const {
  const std::lock_guard lock(mutex_);
  return listings_;
}

}  // namespace quorate::rocks
