// Leases: replicated grants and attachments, and the leader's deadlines.
//
// What is granted and which keys are attached is replicated state, changed by apply alone. When a lease ends
// is the leader's business: deadlines live on its monotonic clock, an expiry becomes a proposed revoke, and
// only the applied revoke removes anything. A lease is never ended early: a new leader gives each its full
// time again, and a stall of the loop is added to every deadline. etcd-surface §1.5.
//
// The exception is a lease that has a checkpoint. No renewal of it is acknowledged before an entry has reset
// that checkpoint, so every member can keep its deadline, and a new leader goes on with its own.
//
// [loop]
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <queue>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "lease/checkpoint.h"

namespace quorate::lease {

inline constexpr int64_t kMaxTtlSeconds = 9'000'000'000;

class Lessor {
 public:
  using Keys = std::set<std::string, std::less<>>;
  // Of an answer about many keys or leases: shared by all that wait to be sent while nothing changes.
  using Bytes = std::shared_ptr<const std::string>;

  // min_ttl: the least time, in seconds, that a grant gets (1.5 election timeouts, rounded up).
  explicit Lessor(int64_t min_ttl_seconds) : min_ttl_(min_ttl_seconds) {}

  // ---- Apply.
  int64_t effective_ttl(int64_t asked_seconds) const {
    return asked_seconds < min_ttl_ ? min_ttl_ : asked_seconds;
  }
  bool exists(LeaseId id) const { return leases_.contains(id); }
  // REQUIRES: !exists(id). `now_ns`: when the time begins, if this member leads.
  void grant(LeaseId id, int64_t ttl_seconds, uint64_t now_ns);
  // For a standby: grants the lease, or changes its TTL. REQUIRES: !leading().
  void copy_grant(LeaseId id, int64_t ttl_seconds);
  // Removes the lease; what is attached to it is of no lease then. REQUIRES: exists(id).
  void revoke(LeaseId id);
  // Forgets every lease: the state comes from elsewhere.
  void clear() {
    leases_.clear();
    due_ = {};
    keys_in_use_.clear();
    list_in_use_.reset();
    checkpoints_used_ = false;
  }
  // A key moves from one lease to another; 0: none. An id that does not exist (any more) is passed over.
  void move_key(std::string_view key, LeaseId from, LeaseId to);

  // ---- Checkpoints.
  // Nothing if the lease has none, or is unknown.
  std::optional<Checkpoint> checkpoint(LeaseId id) const;
  // Applies a checkpoint of the entry at `index`. Returns whether checkpoint() has changed.
  bool apply_checkpoint(const Checkpoint& proposed, uint64_t index, uint64_t now_ns);
  // Sets checkpoint() from a state record. REQUIRES: exists(stored.id).
  void restore_checkpoint(const Checkpoint& stored, uint64_t now_ns);
  // Whether the cluster has ever had one.
  bool checkpoints_used() const { return checkpoints_used_; }
  void set_checkpoints_used() { checkpoints_used_ = true; }
  // The leases that have a checkpoint or a TTL above `short_ttl_seconds`, in no particular order.
  std::vector<LeaseId> to_checkpoint(int64_t short_ttl_seconds) const;
  // What a leader proposes for the lease. Nothing if it is unknown or about to be revoked.
  std::optional<Checkpoint> next_checkpoint(LeaseId id, uint64_t now_ns) const;

  // ---- The leader's clock.
  // From now on this member decides; every lease without a checkpoint gets its full time.
  void lead(uint64_t now_ns);
  void follow();
  bool leading() const { return leading_; }
  // The loop did not run, or the cluster could not answer, for so long: no lease may pay for it.
  void add_stall(uint64_t ns) { stalled_ns_ += ns; }
  // The granted time in seconds, or 0: unknown, or about to be revoked.
  int64_t renew(LeaseId id, uint64_t now_ns);
  // A lease does not expire between these two, which are called once each for every renewal that has to wait.
  void hold(LeaseId id) { ++holds_[id]; }
  void release(LeaseId id);
  // Up to `limit` leases whose time is over and for which no revoke is under way; they count as under way
  // from now on.
  std::vector<LeaseId> take_expired(uint64_t now_ns, size_t limit);
  // The revoke of `id` failed: ask again at the next sweep.
  void revoke_failed(LeaseId id);

  // ---- Questions.
  int64_t granted_ttl(LeaseId id) const;                         // 0: unknown
  int64_t remaining_seconds(LeaseId id, uint64_t now_ns) const;  // floor; the full time on a follower
  const Keys* keys(LeaseId id) const;
  std::vector<LeaseId> ids() const;                // ascending
  std::vector<LeaseId> by_remaining_time() const;  // the shortest first; ties by id
  // What `encode` makes of them. It is always the same function. REQUIRES: exists(id).
  Bytes encoded_keys(LeaseId id, std::string (*encode)(const Keys&));
  Bytes encoded_list(std::string (*encode)(const std::vector<LeaseId>&));
  size_t size() const { return leases_.size(); }

 private:
  struct Lease {
    int64_t ttl_seconds = 0;
    uint64_t deadline_ns = 0;  // on the leader, or with a checkpoint; without stalls that came later
    int64_t checkpoint_seconds = 0;
    uint64_t checkpoint_since = 0;  // 0: it has no checkpoint
    bool revoking = false;
    Keys keys;
  };
  // Deadlines only ever move away, so an entry of the heap is a lower bound: when it comes up, it is looked
  // at again.
  struct Due {
    uint64_t deadline_ns;
    LeaseId id;
    bool operator>(const Due& o) const { return deadline_ns > o.deadline_ns; }
  };
  uint64_t deadline(uint64_t now_ns, int64_t ttl_seconds) const;
  void schedule(LeaseId id, Lease& lease, uint64_t now_ns);
  void keys_change(LeaseId id) {
    if (!keys_in_use_.empty()) keys_in_use_.erase(id);
  }

  const int64_t min_ttl_;
  bool leading_ = false;
  bool checkpoints_used_ = false;
  uint64_t stalled_ns_ = 0;
  std::unordered_map<LeaseId, Lease> leases_;
  std::unordered_map<LeaseId, uint32_t> holds_;
  std::priority_queue<Due, std::vector<Due>, std::greater<>> due_;
  std::unordered_map<LeaseId, std::weak_ptr<const std::string>> keys_in_use_;
  std::weak_ptr<const std::string> list_in_use_;
};

}  // namespace quorate::lease
