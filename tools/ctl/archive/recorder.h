// Writes one timeline: change files in order, and snapshots between them.
#pragma once

#include "tools/ctl/archive/audit.h"
#include "tools/ctl/archive/lease_tracker.h"
#include "tools/ctl/archive/snapshot_transfer.h"

namespace quorate::ctl::archive {

// Where recording begins.
struct Tip {
  Timeline timeline;
  Header last;                     // of its last change file; for a new timeline, its time, end and cluster
  std::optional<Header> snapshot;  // of its latest, if the change files after it are there
};

// [serial] The environment is borrowed.
class Recorder {
 public:
  enum class End {
    kStopped,
    kBroken,     // the timeline cannot go on; all that came before is stored
    kRejected,   // the source did not continue this timeline even at the start
    kOvertaken,  // another agent has written the next change file
  };

  Recorder(Environment& environment, Tip tip);
  ~Recorder() { cancel_.request_stop(); }

  // Does what is due. Failures of the source and of the store are logged, and retried by later steps.
  std::optional<End> step();
  // Whether the source has been seen to continue the timeline.
  bool has_matched() const { return has_matched_; }

 private:
  // The source's state at a time.
  struct Poll {
    int64_t time_ns = 0, revision = 0, compacted = 0;
    backup::AuthVersion auth{};
  };
  struct Queued {
    std::string name, bytes;
    int64_t revision = 0, current_ns = 0;
  };

  void tick();
  std::optional<Poll> poll();
  // False if the batch is incomplete.
  bool check_compaction(const Poll& poll, backup::ChangeBatch& batch);
  void match_polls(backup::ChangeBatch& batch, bool has_all_ttls);
  void enqueue(backup::ChangeBatch batch);
  // Both are false if another agent was first. Unless `waits`, a slow store goes on in the background.
  bool store_queued(bool waits);
  bool store(const Queued& queued) const;  // [thread-safe]

  bool is_snapshot_due() const;
  void start_download(bool is_wanted, const Poll& poll);
  void advance_snapshot();
  void end_transfer(bool succeeded);
  void advance_audit();

  int64_t steady_ns() const { return env_.clock.steady_ns(); }
  // The longest time between two polls of an agent that keeps up.
  int64_t max_poll_gap_ns() const { return 2 * env_.schedule.interval_ns + 2 * kSecond; }

  Environment& env_;
  std::stop_source cancel_;
  const std::stop_callback<std::function<void()>> on_stop_{env_.stop, [this] { cancel_.request_stop(); }};
  const std::unique_ptr<Source> source_ = env_.open_source(cancel_.get_token());
  const Timeline timeline_;

  // What was queued. Times without _ns are on the steady clock.
  uint64_t next_sequence_;
  Header last_;
  std::deque<Queued> queue_;
  Restorable stored_;
  int64_t tick_at_ = 0, heartbeat_at_ = 0, store_at_ = 0;
  bool must_write_;  // a change file, even without changes
  std::string broken_;

  // What was polled.
  bool did_poll_fail_ = false, was_verified_ = false, has_matched_ = false;
  int64_t checked_revision_;        // no compaction up to here can have cost an event
  std::deque<Poll> polls_;          // whose revisions the watch has not reached
  int64_t reached_ns_;              // the time of the last one that it has
  std::optional<Poll> incomplete_;  // the oldest of those whose users or leases are missing
  std::optional<int64_t> was_current_at_;
  std::optional<backup::StateRecords> new_auth_;
  std::vector<backup::Member> members_, queued_members_;  // empty: not known

  const std::unique_ptr<Follower> follower_;
  LeaseTracker leases_{env_, *source_};

  std::optional<Audit> chain_;  // from the latest snapshot; none: the timeline's end cannot be restored
  int64_t snapshot_began_ = 0, download_time_ = 0, snapshot_at_ = 0, audit_at_ = 0;
  int snapshot_failures_ = 0;
  std::optional<SnapshotTransfer> transfer_;
  // Last, because their threads use the members above.
  std::future<bool> storing_;  // the first of queue_
  std::future<void> download_;
  std::future<Header> upload_;
  std::future<Audit::Findings> audit_;
};

}  // namespace quorate::ctl::archive
