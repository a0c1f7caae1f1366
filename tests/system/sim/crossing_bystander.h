// An ordinary client with one endpoint. It writes, reads, lists, watches and renews, and fails the run if a
// call fails, takes longer than docs/reference/failures.md allows, or goes back in time.
#pragma once

#include "system/sim/crossing.h"

namespace quorate::sim::crossing {

class Bystander {
 public:
  // Writes its keys. `has_large_entry`: as in Operation.
  Bystander(Scene& scene, size_t member, bool has_large_entry);

  void start();
  // No more calls begin.
  void stop() { is_stopped_ = true; }
  bool is_idle() const { return open_calls_ == 0; }
  uint64_t rounds() const { return rounds_; }
  test::VirtualClient& client() { return client_; }
  int64_t lease() const { return static_cast<int64_t>(member_) + 1; }

 private:
  using Step = void (Bystander::*)();
  using Check = UniqueFunction<void(test::RemoteCall&)>;

  // `check` gets a call that succeeded. `next` follows any outcome, after `pause_ns`.
  template <typename Request>
  void call(const std::string& method, const Request& request, Check check, Step next, uint64_t pause_ns = 0);
  void go_on(Step next, uint64_t pause_ns);
  void judge(const std::string& method, const test::RemoteCall& call, uint64_t began_ns);
  void expect_current(const std::string& what, int64_t revision);

  void put();
  void get_serializably();
  void get_at_revision();
  void watch_from_now();
  void list();
  void stream();
  void renew();
  void poll();

  Scene& s_;
  const size_t member_;
  const bool has_large_entry_;
  const std::string prefix_, prefix_end_, key_;
  test::VirtualClient& client_;
  int64_t revision_ = 0;  // of the last put that this process of the member has acknowledged
  uint64_t revision_starts_ = 0;
  uint64_t open_calls_ = 0, rounds_ = 0;
  bool is_stopped_ = false, was_refused_space_ = false, was_ended_by_snapshot_ = false;
};

}  // namespace quorate::sim::crossing
