// The ordinary client. Each activity has its own thread and connection, so one that hangs hides no other.
#pragma once

#include <deque>
#include <list>

#include "system/bystander/streams.h"
#include "system/bystander/task.h"
#include "system/bystander/testbed.h"

namespace quorate::test::bystander {

class Bystander {
 public:
  // A step of this activity lasts for a whole TTL, so its duration is no wait.
  static constexpr char kAbandonedLease[] = "abandoned lease";

  // Writes its keys. Call it before Testbed::write_bulk_data().
  explicit Bystander(const Testbed& testbed);

  // Before start(): an activity of a disturbance whose waits are judged like the ordinary ones.
  void add_own(const std::string& name, Schedule schedule, Task::Step step) {
    activities_.emplace_back(name, schedule, std::move(step));
  }
  void start();
  const std::list<Task>& activities() const { return activities_; }

  // The rest is [thread-safe].
  // A compaction up to this revision gives the server no reason to cancel any of its watches.
  int64_t compactable_revision() const;
  int failovers() const { return failovers_; }
  // When the renewed lease was found expired, counted from start(). Negative: it is alive.
  Millis lease_lost_after() const { return lease_lost_after_; }
  // The longest time by which an abandoned lease outlived its TTL.
  Millis expiry_delay() const { return expiry_delay_; }

 private:
  struct WatchState {
    std::string prefix;
    bool prev_kv = false;
    size_t value_bytes = 100;
    std::unique_ptr<Watch> stream;
    std::deque<int64_t> expected;       // revisions of acknowledged puts
    std::atomic<int64_t> received = 0;  // revision of the last event
  };
  using Activity = std::function<void(const Client&, int64_t step)>;

  Client connect(size_t member) const;
  void add(const std::string& name, Schedule schedule, Activity activity);
  void add_watch(const std::string& name, Schedule schedule, WatchState& watch);
  static void put_and_receive(const Client& client, int64_t step, WatchState& watch);
  void resume_watch(const Client& client);
  void lock_and_unlock(const Client& client) const;
  void renew_lease(const Client& client);
  void abandon_lease(const Client& client);

  const Testbed& testbed_;
  std::string token_;
  Clock::time_point started_;
  WatchState plain_{"bystander/plain/"}, cold_{"bystander/cold/", true};
  WatchState large_{"bystander/large/", false, 1'000'000},
      large_cold_{"bystander/large-cold/", true, 1'000'000};
  std::atomic<int64_t> resumed_ = 0, last_put_ = 0;  // revisions
  int64_t lease_ = 0;
  std::unique_ptr<KeepAlive> keep_alive_;
  struct {
    int64_t id = 0;
    Clock::time_point earliest_expiry;
  } abandoned_;
  std::atomic<int> failovers_ = 0;
  std::atomic<Millis> lease_lost_after_{Millis(-1)}, expiry_delay_{Millis(0)};
  std::list<Task> activities_;  // last: its threads use the other members
};

}  // namespace quorate::test::bystander
