// Learns the TTLs of the source's leases, which a watch does not show. A key's lease is looked up as soon as
// its event arrives, because the lease or the source may be gone by the next poll.
#pragma once

#include <unordered_map>
#include <unordered_set>

#include "tools/ctl/archive/environment.h"

namespace quorate::ctl::archive {

// [serial] The arguments of the constructor are borrowed.
class LeaseTracker {
 public:
  LeaseTracker(Environment& environment, const Source& source) : env_(environment), source_(source) {}

  void note_uses(const std::vector<Follower::LeaseUse>& uses);
  // `ids`: all that the source has.
  void note_list(std::vector<int64_t> ids);
  // Collects a round of lookups and starts the next. Does not wait.
  void advance();
  // Waits for the lookups, for a few seconds at most.
  void drain();
  // Moves what was learned into the batch. True if no key's lease remains to be looked up.
  bool take(backup::ChangeBatch& batch);

 private:
  using Ids = std::unordered_set<int64_t>;
  void collect();

  Environment& env_;
  const Source& source_;
  std::unordered_map<int64_t, int64_t> ttls_;
  Ids used_, listed_;  // to look up, in this order
  bool has_list_ = false;
  // An earlier agent may have stored keys without their TTLs, so all of the first list is needed.
  bool knows_first_list_ = false;

  std::vector<backup::LeaseGrant> granted_;
  Ids ended_;
  std::optional<std::vector<int64_t>> all_;

  int64_t retry_at_ = 0;
  std::vector<int64_t> asked_;
  bool asked_for_used_ = false;
  std::future<std::vector<int64_t>> lookup_;  // last: its thread reads asked_
};

}  // namespace quorate::ctl::archive
