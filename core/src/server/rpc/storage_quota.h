// The limit on the size of the data (--quota-backend-bytes), and the NOSPACE alarm that enforces it.
//
// A member checks a write against its own quota before it proposes the write. If the write does not fit, the
// member refuses it and proposes the alarm. Once the alarm is applied, every member refuses whatever adds
// data, until an operator disarms it. The apply thus depends on the log alone, and never on a member's flags.
//
// Writes that are in flight are not counted, so the data may exceed the quota by those.
//
// [loop] Borrows its parts.
#pragma once

#include <cstdint>

#include "raft/message.h"
#include "server/member/member_env.h"
#include "server/member/raft_storage.h"
#include "server/member/replication.h"
#include "server/state/replicated_state.h"

namespace quorate::server {

class StorageQuota {
 public:
  struct Parts {
    const MemberEnv& env;
    const ReplicatedState& state;
    const Late<wal::Wal>& wal;
    Late<Proposals>& proposals;
  };
  // What one lease counts for.
  static constexpr uint64_t kLeaseBytes = 64;

  explicit StorageQuota(const Parts& parts) : parts_(parts) {}

  // Returns the quota in bytes, or a negative number if there is none.
  int64_t limit() const;
  uint64_t used() const;
  bool is_used_up() const { return !fits(0); }

  // Returns whether a write that adds `bytes` fits. If it does not, this proposes the alarm.
  bool admit(uint64_t bytes);
  // Proposes the alarm if the entry has filled this member's quota. A member with a larger quota may have
  // admitted it, and as in etcd the smallest quota holds for all.
  void on_applied(const raft::Entry& entry);

 private:
  bool fits(uint64_t bytes) const { return limit() < 0 || static_cast<int64_t>(used() + bytes) < limit(); }
  void propose_alarm();

  const Parts parts_;
  bool is_alarm_in_flight_ = false;
};

}  // namespace quorate::server
