// How long this member's disks keep it waiting, and how that compares with the other members
// (docs/adr/0026-sick-members.md). It does no I/O and has no timer. [loop]
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "base/types.h"
#include "quorate/plugin/host.h"

namespace quorate::server {

class DiskHealth {
 public:
  struct Waits {
    uint64_t wait_ns = 0;   // of the operation in flight
    uint64_t delay_ns = 0;  // the longest wait of the last few seconds
    uint64_t window_max_ns = 0, window_ends_ns = 0;
  };
  struct Disk : Waits {
    const char* label;  // for metrics
    std::string name;   // for messages
    bool is_logged = false;
  };
  // Times are the loop's. One in the future means that no such operation is in flight.
  struct Sample {
    uint64_t now_ns = 0;
    uint64_t log_since_ns = UINT64_MAX, read_since_ns = UINT64_MAX, engine_write_since_ns = UINT64_MAX;
    bool writes_wait_for_engine = false, is_defragmenting = false;
    uint64_t slow_log_syncs = 0, last_slow_log_sync_ns = 0;     // no sample sees a sync that blocks the loop
    uint64_t stuck_read_ns = 0;                                 // a duration; includes background reads
    bool is_in_large_entry = false, large_entry_waits = false;  // for the engine
  };
  // Travels with heartbeats and their responses.
  struct Report {
    uint64_t delay_ms = 0;
    uint64_t engine_write_ms = 0;  // also of writes and syncs that nobody waits for
  };

  // Borrows `log`.
  DiskHealth(plugin::Log* log, uint64_t election_ns, const std::string& wal_directory,
             const std::string& data_directory);

  // At least twice a second. Logs when a disk becomes slow, and when it has recovered.
  void update(const Sample& sample);
  void on_report(MemberId member, Report report, uint64_t now_ns);
  void forget(MemberId member) { peers_.erase(member); }

  // ---- This member
  const Disk& wal() const { return wal_; }
  const Disk& engine() const { return engine_; }
  const Disk& slowest() const { return wal_.wait_ns >= engine_.wait_ns ? wal_ : engine_; }
  uint64_t delay_ns() const { return std::max(wal_.delay_ns, engine_.delay_ns); }
  Report report() const;
  // One text for each slow disk.
  std::vector<std::string> errors() const;

  // An operation takes so long that this is a bad moment to become the leader.
  bool is_blocked() const { return slowest().wait_ns > blocked_ns_; }
  bool is_waiting_long() const;  // for more than a second
  // Such syncs have taken most of the last ten seconds or more.
  bool is_persistently_slow() const { return is_persistently_slow_; }
  // More than a hiccup: the wait has lasted an election timeout, or is one of many.
  bool is_sick() const { return is_sick_; }
  // It is sick and slow, or just was, so calls are better served by a healthier leader.
  bool is_lagging() const { return now_ns_ < lagging_until_ns_; }
  // An operation takes so long that clients should move to another member.
  bool is_stalled() const { return slowest().wait_ns > stalled_ns_; }
  // The engine's writes and syncs have lately taken long, even if nobody has waited for them.
  bool has_slow_engine() const { return engine_writes_.delay_ns > blocked_ns_; }
  uint64_t blocked_ns() const { return blocked_ns_; }
  uint64_t stalled_ns() const { return stalled_ns_; }

  // ---- The others
  uint64_t reported_delay_ns(MemberId member) const;
  // With its silence since then. Very large if it has never reported.
  uint64_t delay_ns(MemberId member) const;
  // Whether that member is several times faster at the work that this one waits for.
  bool is_healthier(MemberId member) const;
  bool has_faster_engine(MemberId member) const;  // several times
  // Some member's wait is growing, and it would take this one for healthier.
  bool is_compared() const;
  // 0: never.
  uint64_t reported_at_ns(MemberId member) const;

 private:
  struct Peer {
    uint64_t delay_ns = 0, engine_write_ns = 0, at_ns = 0, grew_at_ns = 0;
  };
  struct SlowSync {
    uint64_t ended_ns, took_ns;
  };
  uint64_t waited_since(uint64_t ns) const;
  void observe(Waits& waits, uint64_t wait_ns, uint64_t finished_ns = 0) const;
  void observe_log(const Sample& sample);
  void observe_large_entry(const Sample& sample, uint64_t previous_ns);
  void observe_engine(const Sample& sample);
  void log_change(Disk& disk) const;

  plugin::Log* const log_;
  const uint64_t election_ns_, blocked_ns_, stalled_ns_;
  Disk wal_, engine_;
  Waits reads_, engine_writes_;
  uint64_t now_ns_ = 0;
  uint64_t resumed_ns_ = 0;  // when the loop last ran again after a pause
  uint64_t writes_wait_since_ns_ = UINT64_MAX;
  // How long the entry that is being applied has paused for the engine, and what counts of that.
  uint64_t entry_paused_ns_ = 0, entry_wait_ns_ = 0;
  uint64_t log_syncs_ = 0;
  std::deque<SlowSync> slow_syncs_;
  bool is_persistently_slow_ = false, is_sick_ = false;
  uint64_t lagging_until_ns_ = 0;
  std::map<MemberId, Peer> peers_;
};

}  // namespace quorate::server
