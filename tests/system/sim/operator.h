// What a person does when a machine's data is lost: removes the member, adds it anew, starts it with an empty
// disk, and promotes it if it came as a learner. Each step is tried until it has succeeded.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "api/messages.h"
#include "support/cluster_rig.h"

namespace quorate::sim {

class Operator {
 public:
  struct Hooks {
    std::function<void(size_t)> end;    // kills the process, which nobody else starts meanwhile
    std::function<void(size_t)> start;  // gives it back
  };
  // Works on `desk`, a machine that nothing happens to.
  Operator(test::ClusterRig* rig, test::Machine* desk, uint64_t seed, Hooks hooks);

  // After those before it. One that is being replaced already is begun with anew.
  void replace(size_t member);
  bool busy() const { return !queue_.empty(); }
  bool concerns(size_t member) const;
  // Its process is not to be started by anybody else.
  bool works_on(size_t member) const { return owned_ && !queue_.empty() && queue_.front() == member; }
  // To be called after the events of a member that runs, so that its id is known when it is lost.
  void note_id(const test::ClusterRig::Member& member);

  uint64_t replaced = 0;

 private:
  using Step = void (Operator::*)();
  template <typename Request>
  void ask(std::string_view method, const Request& request, const char* also_fine, Step again, Step then);
  void later(Step step, uint64_t ns);
  void begin();
  void remove();
  void add();
  void look();
  void start();
  void promote();
  void done();
  test::ClusterRig::Member& member() { return rig_->member(queue_.front()); }

  test::ClusterRig* const rig_;
  test::Machine* const desk_;
  test::Dice dice_;
  const Hooks hooks_;
  std::deque<size_t> queue_;
  std::vector<uint64_t> ids_;
  bool owned_ = false;
  uint64_t attempt_ = 0;  // steps of earlier ones come to nothing
  bool learner_ = false;
};

}  // namespace quorate::sim
