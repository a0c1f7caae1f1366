// A load and an oracle for external users. One after another watches all keys, and then loses its token at
// every member's verifier. No event may be of a revision that the watch's member reaches after the deadline.
#pragma once

#include "runtime/scope.h"
#include "support/cluster_rig.h"
#include "support/sim/sites.h"

namespace quorate::sim {

class Revocation {
 public:
  // All are borrowed.
  Revocation(test::ClusterRig* rig, uint64_t seed, std::string* violation, Happened* counts)
      : rig_(rig), dice_(seed ^ 0x746f6b656e), violation_(violation), counts_(counts) {}

  void next_user();
  void stop();

 private:
  void on_response(std::string_view bytes);
  void count_down(int steps);

  test::ClusterRig* const rig_;
  test::Dice dice_;
  std::string* const violation_;
  Happened* const counts_;
  uint64_t users_ = 0;
  size_t member_ = 0;
  plugin::Ref<test::RemoteCall> watch_;
  int64_t last_allowed_ = INT64_MAX;
  Scope scope_{&rig_->client_machine()};
};

}  // namespace quorate::sim
