// How long this member's disks keep it waiting, and how that compares with the other members
// (docs/adr/0026-sick-members.md). It does no I/O and has no timer. [loop]
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/types.h"
#include "quorate/plugin/host.h"

namespace quorate::server {

class DiskHealth {
 public:
  struct Disk {
    const char* label;      // for metrics
    std::string name;       // for messages
    uint64_t wait_ns = 0;   // of the operation in flight
    uint64_t delay_ns = 0;  // the longest wait of the last few seconds
    uint64_t window_max_ns = 0, window_ends_ns = 0;
    bool is_logged = false;
  };
  // Times are the loop's. One in the future means that nothing waits.
  struct Sample {
    uint64_t now_ns = 0;
    uint64_t log_blocked_since_ns = UINT64_MAX, engine_blocked_since_ns = UINT64_MAX;
    uint64_t slow_log_syncs = 0, last_slow_log_sync_ns = 0;  // no sample sees a sync that blocks the loop
  };

  // Borrows `log`.
  DiskHealth(plugin::Log* log, uint64_t election_ns, const std::string& wal_directory,
             const std::string& data_directory);

  // At least twice a second. Logs when a disk becomes slow, and when it has recovered.
  void update(const Sample& sample);
  // What a heartbeat or its response has said. Members before 0.4.0 say 0.
  void on_report(MemberId member, uint64_t delay_ms, uint64_t now_ns);
  void forget(MemberId member) { reports_.erase(member); }

  const Disk& wal() const { return wal_; }
  const Disk& engine() const { return engine_; }
  const Disk& slowest() const { return wal_.wait_ns >= engine_.wait_ns ? wal_ : engine_; }
  uint64_t delay_ms() const;
  // One text for each slow disk.
  std::vector<std::string> errors() const;

  // An operation has taken so long that a healthier member should lead.
  bool is_blocked() const { return slowest().wait_ns > blocked_ns_; }
  bool is_waiting_long() const;  // for more than a second
  // That is so, or just was, so calls are better served by a healthier leader.
  bool is_lagging() const { return now_ns_ < lagging_until_ns_; }
  // One takes so long that clients should move to another member.
  bool is_stalled() const { return slowest().wait_ns > stalled_ns_; }
  uint64_t stalled_ns() const { return stalled_ns_; }
  // Whether that member's disks are several times faster. Its silence counts as delay.
  bool is_healthier(MemberId member) const;
  // 0: never.
  uint64_t reported_at_ns(MemberId member) const;

 private:
  struct Report {
    uint64_t delay_ns = 0, at_ns = 0;
  };
  void observe(Disk& disk, uint64_t blocked_since_ns, uint64_t finished_ns);

  plugin::Log* const log_;
  const uint64_t blocked_ns_, stalled_ns_;
  Disk wal_, engine_;
  uint64_t now_ns_ = 0;
  uint64_t resumed_ns_ = 0;  // when the loop last ran again after a pause
  uint64_t log_syncs_ = 0;
  uint64_t lagging_until_ns_ = 0;
  std::map<MemberId, Report> reports_;
};

}  // namespace quorate::server
