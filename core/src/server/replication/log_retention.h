// Decides how much of the applied log is kept for other members: in memory for those that lag, and on a
// leader's disk for those that lag further, are away or get a snapshot
// (docs/adr/0016-catching-up-from-disk.md).
//
// [loop], [no-block]
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "quorate/runtime.h"
#include "raft/raft.h"
#include "runtime/scope.h"
#include "wal/wal.h"

namespace quorate::server {

class LogRetention {
 public:
  struct Hooks {
    std::function<uint64_t()> max_bytes;  // of retained segments
    std::function<uint64_t()> store_bytes;
    std::function<bool()> out_of_space;  // the log's disk or the engine's is full
    std::function<void()> on_fed;        // the Raft core has new output
  };

  // `raft`, `wal` and the parts of `runtime` are borrowed.
  LogRetention(const Runtime& runtime, raft::RaftCore& raft, wal::Wal& wal, uint64_t max_memory_bytes,
               Hooks hooks);
  ~LogRetention();
  LogRetention(const LogRetention&) = delete;
  LogRetention& operator=(const LogRetention&) = delete;

  // `member` needs a snapshot. Returns the lowest index that the snapshot may have: the log behind it is
  // kept.
  Index begin(MemberId member);
  // Responds with RaftCore::on_entries_read, later.
  void read(const raft::EntriesWanted& wanted);
  // Follows the members' progress, and frees what none of them needs. Also runs by a timer.
  void update();
  // An outgoing snapshot needs the entries after `index`. Includes update().
  void pin(Index index);
  // Drops from memory the applied entries that no member is likely to need.
  void trim_memory(Index applied);

 private:
  struct Member {
    Index after;                       // it needs the entries behind this index
    Index target = Index(UINT64_MAX);  // the commit index at the last update
    uint64_t progress_ns = 0;
    wal::ReadCursor cursor;
    bool only_lags = false;     // it was sent no snapshot
    bool is_absent = false;     // at the last update
    uint64_t missed_bytes = 0;  // that have left memory since its last progress
  };

  void retain_for_lagging(Index up_to);
  void retain_for_absent();
  void drop_from_memory(Index up_to);
  bool waits_for_absent(MemberId id, const Member& member);
  const char* space_limit(const Member& member) const;
  bool still_needs_log(MemberId id, Member& member);
  void on_read(const raft::EntriesWanted& wanted, const plugin::Status& status, wal::ReadResult result);
  Index oldest() const;
  void publish();
  uint64_t now_ns() const { return runtime_.executor->clock().monotonic_ns(); }

  const Runtime runtime_;
  raft::RaftCore& raft_;
  wal::Wal& wal_;
  const uint64_t max_memory_bytes_;
  const Hooks hooks_;
  Index pinned_ = Index(UINT64_MAX);
  std::map<MemberId, Member> members_;
  std::map<MemberId, Term>
      absent_;  // for which the log was retained in that term, since they last replicated
  TimerId timer_ = 0;
  Scope scope_{runtime_.executor};
};

}  // namespace quorate::server
