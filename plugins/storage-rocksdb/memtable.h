// RocksDB's skip list, with keys that are compared directly.
//
// Where the library is built with assertions, as Debian's is, an insertion compares some thirty keys, and
// each time counts that in a thread-local variable by way of two virtual calls: a quarter of what a put costs
// here.
#pragma once

#include <rocksdb/memtablerep.h>

#include <memory>

namespace quorate::rocks {

// REQUIRES: the column family has the bytewise comparator. [thread-safe]
std::shared_ptr<rocksdb::MemTableRepFactory> make_memtable_factory();

}  // namespace quorate::rocks
