// Lines about what operators change, or have to know of: alarms, members, compactions. What etcd 3.7.1 logs
// of them has its messages and fields.
#pragma once

#include "quorate/runtime.h"
#include "raft/message.h"
#include "server/state/applier.h"

namespace quorate::server {

// [loop] After `entry` was applied. Of most entries there is nothing to say, and that costs a look at their
// kind.
void log_change(Log& log, const raft::Entry& entry, const Outcome& outcome, mvcc::Store& store);

}  // namespace quorate::server
