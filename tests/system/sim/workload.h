// Clients of a cluster: what they ask is drawn from a seed, what they see goes into a History. They behave as
// client libraries do: reads, and writes that no server has seen, are tried again at another member; a watch
// that ends is resumed behind what it delivered; leases are kept alive for a while.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "api/messages.h"
#include "history.h"
#include "support/cluster_rig.h"
#include "support/dice.h"
#include "watcher.h"

namespace quorate::sim {

enum class Act : uint32_t {
  kPut,
  kTxn,
  kRange,
  kStaleRange,  // serializable
  kOldRange,    // at an earlier revision
  kDelete,
  kCompact,
  kGrant,
  kRevoke,
  kWatch,
  kUnwatch,
  kAlarm,  // of space, for a moment: nobody may write
  kHash,
};
constexpr uint32_t kActs = 13;
const char* name_of(Act act);

class Workload {
 public:
  Workload(test::ClusterRig* rig, uint64_t seed);
  ~Workload();

  // One act now; its details come from `dice`, and from what the clients know.
  void act(Act act, uint64_t dice);
  // Watches over everything, from which the history of revisions is made; from the start to the end.
  void start_monitors(size_t count);
  // No new requests and no renewals from now on; watches go on.
  void rest() { resting_ = true; }
  size_t in_flight() const { return in_flight_; }
  // Up to here every revision is known.
  int64_t known() const { return known_; }
  // Whether each watch has delivered everything up to that revision that it has to.
  bool watches_reached(int64_t revision) const;
  void use_members(std::vector<size_t> members) { members_ = std::move(members); }

  History history;
  std::string violation;  // found at once

 private:
  using Call = plugin::Ref<test::RemoteCall>;

  uint64_t now() const { return rig_->time.now(); }
  uint64_t next_order() { return ++history.order; }
  std::string key(test::Dice& dice) const { return "k" + std::to_string(10 + dice.below(16)); }
  std::pair<std::string, std::string> range(test::Dice& dice) const;
  // One of the last `n` revisions, and not before.
  uint64_t recent(uint64_t n) const {
    return static_cast<uint64_t>(std::max<int64_t>(known_ - static_cast<int64_t>(n), 2));
  }
  size_t any_member() { return members_[dice_.below(members_.size())]; }
  void later(uint64_t ns, Task task);

  Op random_op(test::Dice& dice, std::vector<std::string>* used);
  void fill_put(test::Dice& dice, Op* op);
  Request random_txn(test::Dice& dice);
  void request(Request request, int tries);
  void send(size_t record, int tries);
  void finish(size_t record, int tries, test::RemoteCall& call);
  void compact(test::Dice& dice);
  void grant(test::Dice& dice);
  void keep_alive(int64_t id, uint64_t renewals);
  void kept_alive(int64_t id, uint64_t sent_ns, std::string_view message);
  void revoke(test::Dice& dice);
  void raise_alarm(test::Dice& dice);
  void end_alarm();
  void hash(test::Dice& dice);
  void hash_of(size_t member, int64_t revision);
  void learn(const std::vector<Event>& events, size_t member);

  test::ClusterRig* const rig_;
  test::Dice dice_;
  std::vector<size_t> members_;
  std::vector<std::shared_ptr<Watcher>> watchers_;  // the monitors first
  size_t monitors_ = 0;
  std::vector<int64_t> leases_;  // that may be alive
  int64_t next_lease_ = 1000;
  uint64_t alarmed_ = 0;  // the member whose alarm may be active; 0: none
  uint64_t alarmed_until_ns_ = 0;
  std::map<std::pair<int64_t, int64_t>, std::pair<uint32_t, size_t>>
      hashes_;  // by revision and compacted one
  int64_t known_ = 1;
  size_t in_flight_ = 0;
  bool resting_ = false;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace quorate::sim
