// Store::usage(): feeds a UsageTree from the index, in slices.
#include <algorithm>

#include "mvcc/store_impl.h"
#include "mvcc/usage/tree.h"
#include "runtime/semaphore.h"

namespace quorate::mvcc {

class UsageScan final : public std::enable_shared_from_this<UsageScan> {
 public:
  UsageScan(ReadContext* store, UsageQuery query, UniqueFunction<void(const Usage&)> done,
            UniqueFunction<bool()> wanted)
      : store_(*store),
        query_(std::move(query)),
        end_(api::prefix_end(query_.prefix)),
        next_key_(query_.prefix),
        done_(std::move(done)),
        wanted_(std::move(wanted)) {}

  void start() {
    store_.usage_permit().acquire(1, store_.scope().guard([self = shared_from_this()](Permit permit) {
      self->permit_ = std::move(permit);
      self->revision_ = self->store_.state.revision;
      self->slice();
    }));
  }

 private:
  // A version in a chain is next to the previous one in memory, and a key is a cache miss.
  static constexpr int64_t kSliceCost = 32'000, kKeyCost = 16;

  void slice() {
    if (!wanted_()) return permit_.release();
    budget_ = kSliceCost;
    std::optional<std::string> rest;
    store_.index.scan(api::Interval::of(next_key_, end_), [&](const KeyEntry& entry) {
      if (!add(entry)) rest = entry.key();
      return !rest;
    });
    if (rest) {
      next_key_ = std::move(*rest);
      return store_.post_slice([self = shared_from_this()] { self->slice(); });
    }
    permit_.release();
    Usage usage = std::move(tree_).finish();
    usage.revision = revision_;
    done_(usage);
  }

  // False: the slice has ended before or within this key, whose history may have millions of versions.
  bool add(const KeyEntry& entry) {
    // A compaction may have removed the key that the last slice ended in.
    if (counted_ && entry.key() != next_key_) forget_key();
    budget_ -= kKeyCost;
    if (budget_ < 0) return false;
    if (const OldVersions* older = entry.older) {
      const OldVersion* version = older->at(older->begin);
      const OldVersion* const end = older->at(older->end);
      if (counted_) {
        version = std::partition_point(version, end, [this](const OldVersion& v) {
          return Revision{v.main, v.sub} <= *counted_;
        });
      }
      for (; version != end; ++version) {
        count(version_of(*version), false);
        if (--budget_ > 0) continue;
        counted_ = Revision{version->main, version->sub};
        return false;
      }
    }
    count(entry.newest(), entry.live());
    tree_.add(entry.key(), sums_);
    forget_key();
    return true;
  }

  void count(const KeyVersion& version, bool is_current) {
    (is_current ? sums_.current_bytes : sums_.history_bytes) += logical_record_size(version);
    sums_.keys += is_current ? 1 : 0;
    sums_.writes += query_.since_revision != 0 && version.mod.main > query_.since_revision ? 1 : 0;
  }

  void forget_key() {
    sums_ = {};
    counted_.reset();
  }

  ReadContext& store_;
  const UsageQuery query_;
  const std::string end_;
  std::string next_key_;
  UniqueFunction<void(const Usage&)> done_;
  UniqueFunction<bool()> wanted_;
  Permit permit_;
  UsageTree tree_{query_};
  int64_t revision_ = 0;
  int64_t budget_ = 0;
  UsageSums sums_;                   // of the key that is being counted
  std::optional<Revision> counted_;  // set if a slice ended within that key: its last version in sums_
};

void StoreImpl::usage(const UsageQuery& query, UniqueFunction<void(const Usage&)> done,
                      UniqueFunction<bool()> wanted) {
  std::make_shared<UsageScan>(&parts_.reads, query, std::move(done), std::move(wanted))->start();
}

}  // namespace quorate::mvcc
