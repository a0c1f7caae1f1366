// Writes one timeline: change files in order, and snapshots between them.
#pragma once

#include <atomic>
#include <unordered_set>

#include "tools/ctl/archive/archive.h"
#include "tools/ctl/archive/source.h"

namespace quorate::ctl::archive {

struct Schedule {
  std::chrono::nanoseconds interval, snapshot_interval;
};

// For the metrics. [thread-safe]
struct Progress {
  std::atomic<int64_t> current_at_ns = 0;  // the backup holds all that the source had then
  std::atomic<int64_t> revision = 0, snapshot_time_ns = 0, queued_bytes = 0, errors = 0;
};

// Where recording begins.
struct Tip {
  Timeline timeline;
  Header last;                     // of its last change file; for a new timeline, only `end` and `cluster_id`
  std::optional<Header> snapshot;  // of its latest
};

// [serial] The arguments of the constructor are borrowed.
class Recorder {
 public:
  enum class End {
    kStopped,
    kBroken,     // the source does not continue this timeline; all that came before is stored
    kOvertaken,  // another agent has written the next change file
  };

  Recorder(const Context& context, const Archive& archive, const Schedule& schedule, AgentLog& log,
           Progress& progress, Tip tip, const std::stop_token& stop);
  ~Recorder() { cancel_.request_stop(); }

  // Waits out failures of the source and of the store. `on_idle` is called between the steps.
  End run(const std::function<void()>& on_idle);

 private:
  using Clock = std::chrono::steady_clock;

  struct Poll {
    int64_t time_ns = 0, revision = 0, compacted = 0;
    pb::AuthStatusResponse auth{};
    std::vector<int64_t> leases{};
  };
  struct Queued {
    std::string name, bytes;
    int64_t revision = 0;
  };
  // A snapshot on its way from the source to the store.
  struct Snapshot {
    bool is_wanted = false;  // otherwise only its users and roles are
    uint64_t sequence = 0;
    Header header{};
    plugin::Ref<File> file{};
    backup::StateRecords auth{};
  };

  void tick();
  std::optional<Poll> poll();
  void check_compaction(const Poll& poll, backup::ChangeBatch& batch);
  void note_leases(const Poll& poll, backup::ChangeBatch& batch);
  void enqueue(backup::ChangeBatch batch);
  bool is_snapshot_due() const;
  // False if another agent was first.
  bool store_queued();
  void update_age();

  void check_snapshot();
  void advance_snapshot();
  Snapshot download(Snapshot snapshot) const;
  Header upload(const Snapshot& snapshot) const;
  bool attempt(const std::string& failure_message, const std::function<void()>& action);

  const Archive& archive_;
  const Schedule& schedule_;
  AgentLog& log_;
  Progress& progress_;
  const std::stop_token stop_;
  std::stop_source cancel_;
  const std::stop_callback<std::function<void()>> on_stop_{stop_, [this] { cancel_.request_stop(); }};
  const Source source_;
  const Timeline timeline_;

  // What was queued.
  uint64_t next_sequence_;
  Header last_;
  std::deque<Queued> queue_;
  int64_t stored_revision_;
  Clock::time_point store_again_at_;
  bool must_write_;  // a change file, even without changes
  std::string broken_;

  // What was polled.
  bool did_poll_fail_ = false, has_listed_leases_ = false;
  int64_t checked_revision_;  // no compaction up to here can have cost an event
  std::unordered_set<int64_t> known_leases_;
  std::deque<std::pair<int64_t, int64_t>> marks_;  // a time, and the source's revision then
  std::optional<backup::StateRecords> new_auth_;

  Follower follower_;

  std::optional<Header> stored_snapshot_;
  Clock::time_point snapshot_began_, snapshot_again_at_, check_again_at_;
  std::optional<Snapshot> downloaded_;
  // Last, because their threads use the members above.
  std::future<Snapshot> download_;
  std::future<Header> upload_;
};

// The largest groups of deletes in a batch, in the order of time.
std::vector<Burst> bursts_of(const backup::ChangeBatch& batch);

}  // namespace quorate::ctl::archive
