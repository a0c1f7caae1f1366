// Raft's state machine, and the write-ahead log from which it was restored. Bootstrap fills all of it before
// any component of Replication is built. It may be empty while the member is joining its cluster.
//
// Most classes only read `raft`, and name just that. A class that feeds Raft must then call
// Scheduler::schedule(), so that Raft's output is taken.
//
// [loop]
#pragma once

#include "api/ids.h"
#include "base/late.h"
#include "raft/raft.h"
#include "wal/wal.h"

namespace quorate::server {

struct RaftStorage {
  Late<api::IdGenerator> ids;  // for leases; they begin with this member's ID
  Late<wal::Wal> wal;
  wal::Metadata metadata;  // as it was last given to the log
  Late<raft::RaftCore> raft;
};

}  // namespace quorate::server
