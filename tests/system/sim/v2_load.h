// Clients of the v2 API on a few keys, and the check of their history. Every response carries the store's
// index, which orders it, and every value is written once.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "support/cluster_rig.h"
#include "support/sim/sites.h"
#include "v2/request.h"

namespace quorate::sim {

struct V2Record {
  struct Node {
    std::string value;
    uint64_t modified = 0;
  };
  v2::Request request;
  uint64_t floor = 0;  // the highest index in any response when it began
  // The rest is known if it got a response.
  bool has_response = false;
  bool wrote = false;
  bool compare_failed = false;  // it shows no node
  uint64_t index = 0;
  std::optional<Node> saw;  // before its own change; none: the key was absent
};

// Why no single order explains the history; empty: one does.
std::string check_v2(const std::vector<V2Record>& history);

class V2Load {
 public:
  V2Load(test::ClusterRig* rig, uint64_t seed);
  ~V2Load() { *alive_ = false; }

  // In a third of the runs.
  void start();
  void stop() { stopped_ = true; }
  // After the faults: reads every key at every member.
  void read_all();
  bool has_read_all() const;
  // What check_v2() reports, or that a key has outlived its TTL, which counts by the wall clock.
  std::string verdict(bool clocks_were_right) const;

  std::vector<V2Record> history;
  Happened counts;

 private:
  void act_soon();
  void send(size_t member, const v2::Request& request);
  void on_response(size_t number, const plugin::Buffer& message);

  test::ClusterRig* const rig_;
  test::Dice dice_;
  uint64_t highest_index_ = 0;
  std::string last_value_[3];  // by key: what a response showed last
  size_t first_final_read_ = 0;
  bool stopped_ = false;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace quorate::sim
