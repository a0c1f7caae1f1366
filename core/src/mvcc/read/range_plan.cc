#include "mvcc/read/range_plan.h"

#include <algorithm>

namespace quorate::mvcc {
namespace {

bool in_bounds(int64_t v, int64_t min, int64_t max) {
  return (min == 0 || v >= min) && (max == 0 || v <= max);
}

}  // namespace

int64_t sort_key(SortTarget target, const KeyVersion& v) {
  switch (target) {
    case SortTarget::kVersion:
      return v.version;
    case SortTarget::kCreate:
      return v.create_main;
    case SortTarget::kMod:
      return v.mod.main;
    case SortTarget::kKey:
    case SortTarget::kValue:
      break;
  }
  return 0;
}

bool passes_filters(const RangeQuery& q, const KeyVersion& v) {
  return in_bounds(v.mod.main, q.min_mod, q.max_mod) && in_bounds(v.create_main, q.min_create, q.max_create);
}

// etcd pushes the limit down (one more, to know whether there is more) unless something is filtered or an
// order is asked for; target without order therefore sorts only what the limit left
// (server/etcdserver/txn/range.go).
RangePlan::RangePlan(const RangeQuery& q) {
  filtered = q.has_bounds();
  sorted = q.target != SortTarget::kKey || q.order == SortOrder::kDescend;
  bool default_order =
      q.order == SortOrder::kNone || (q.target == SortTarget::kKey && q.order == SortOrder::kAscend);
  if (default_order && !filtered && q.limit > 0 && q.limit < INT64_MAX)
    scan_limit = static_cast<uint64_t>(q.limit) + 1;
}

void apply_filters(const RangeQuery& q, std::vector<FoundKey>* found) {
  if (!RangePlan(q).filtered) return;
  std::erase_if(*found, [&](const FoundKey& item) { return !passes_filters(q, item.version); });
}

void sort_by_index(const RangeQuery& q, std::vector<FoundKey>* found) {
  const bool descend = q.order == SortOrder::kDescend;
  if (q.target == SortTarget::kValue) return;
  if (q.target == SortTarget::kKey) {
    if (descend) std::reverse(found->begin(), found->end());
    return;
  }
  std::stable_sort(found->begin(), found->end(), [&](const FoundKey& a, const FoundKey& b) {
    const int64_t x = sort_key(q.target, a.version), y = sort_key(q.target, b.version);
    return descend ? y < x : x < y;
  });
}

bool cut_to_limit(const RangeQuery& q, size_t* size) {
  if (q.limit <= 0 || *size <= static_cast<uint64_t>(q.limit)) return false;
  *size = static_cast<size_t>(q.limit);
  return true;
}

}  // namespace quorate::mvcc
