#include "support/cluster/rounds.h"
#include "support/dice.h"
#include "support/faults/slow_disk.h"
#include "system/bystander/pairs.h"

namespace quorate::test::bystander {
namespace {

// `what` is a folder of set_disk_delay().
BadCondition slow(const std::string& name, const std::string& description, const std::string& what,
                  Millis delay) {
  const auto prepare = [what, delay](Scenario& s) {
    if (what.ends_with(".read")) s.connect().call(&Maintenance::Defragment);  // empties the write buffer
    s.once(BadCondition::kTask,
           [&s, what, delay](int64_t) { set_disk_delay(s.testbed.cluster()[0], what, delay); });
  };
  return {{.name = name, .description = description, .prepare = prepare, .set_up = [](Testbed& testbed) {
             use_slow_disk(testbed.cluster()[0]);
           }}};
}

BadCondition nearly_full_disk() {
  const auto prepare = [](Scenario& s) {
    s.once(BadCondition::kTask,
           [&s](int64_t) { require(s.testbed.small_disk().shrink(8 << 20), "cannot shrink the disk"); });
  };
  return {{.name = "full_disk",
           .description = "8 MiB of free space",
           .prepare = prepare,
           .set_up = &Testbed::mount_small_disk},
          /*may_fail_operation=*/true,
          /*needs_root=*/true};
}

// The seed chooses the moment within the operation.
BadCondition interruption(const std::string& name, const std::string& description,
                          void (Testbed::*end_member)(size_t)) {
  const auto prepare = [end_member](Scenario& s) {
    s.once(BadCondition::kTask, [&s, end_member](int64_t) {
      std::this_thread::sleep_for(Millis(50 + Dice(seed()).below(400)));
      (s.testbed.*end_member)(0);
      s.testbed.start_member(0);
    });
  };
  return {{name, description, prepare}, /*may_fail_operation=*/true};
}

}  // namespace

std::vector<BadCondition> bad_conditions() {
  return {
      slow("slow_engine", "The engine's syncs take 1 s", "data", Millis(1000)),
      slow("slow_log", "The log's syncs take 1.3 s", "wal", Millis(1300)),
      slow("slow_reads", "The engine's reads take 1 ms", "data.read", Millis(1)),
      nearly_full_disk(),
      interruption("stop", "SIGTERM and a start", &Testbed::stop_member),
      interruption("kill", "SIGKILL and a start", &Testbed::kill_member),
  };
}

}  // namespace quorate::test::bystander
