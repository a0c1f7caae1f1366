// The filters, order and limit of a Range. Private to mvcc.
#pragma once

#include <vector>

#include "mvcc/index/key_entry.h"
#include "mvcc/store.h"

namespace quorate::mvcc {

// A key that a read found, at the version it sees. The entry lives while the read is pinned; null: not known.
struct FoundKey {
  KeyEntry* entry = nullptr;
  KeyVersion version;
  bool may_evict = true;  // if false, the cache takes its record only into free room
};

// How much of a Range is left to do once the index has been scanned.
struct RangePlan {
  explicit RangePlan(const RangeQuery& query);
  uint64_t scan_limit = 0;  // 0: none
  bool filtered = false;
  bool sorted = false;  // something other than key order is asked for
};
bool passes_filters(const RangeQuery& query, const KeyVersion& version);
int64_t sort_key(SortTarget target, const KeyVersion& version);  // not of keys and values
// Filters; sorts, unless by VALUE; cuts to the limit, unless sorting by VALUE is still to come. Returns
// `more`.
void apply_filters(const RangeQuery& query, std::vector<FoundKey>* found);
void sort_by_index(const RangeQuery& query, std::vector<FoundKey>* found);
bool cut_to_limit(const RangeQuery& query, size_t* size);

}  // namespace quorate::mvcc
