// What LevelDB reports about its tables. Keys are as they are stored. [thread-safe]
#pragma once

#include <leveldb/db.h>

#include <string>
#include <vector>

#include "quorate/plugin/storage_space_support.h"

namespace quorate::level {

// By level, and within a level by first key.
std::vector<plugin::TableExtent> tables_of(leveldb::DB& db);

size_t count_tables(leveldb::DB& db, int level);

// The keys that end one table and begin the next one of the same level, other than level 0.
// REQUIRES: no background job runs.
std::vector<std::string> split_keys(leveldb::DB& db);

}  // namespace quorate::level
