// What a disturbance works with. Its function writes the data that it needs and registers tasks, which start
// once the bystander runs. Each step checks that it had its effect, and throws otherwise.
#pragma once

#include "system/bystander/bystander.h"

namespace quorate::test::bystander {

class Scenario {
 public:
  explicit Scenario(Testbed& bed) : testbed(bed), bystander(bed) {}
  ~Scenario() { testbed.cancel_calls(); }

  int size(int short_form, int full) const { return testbed.size(short_form, full); }
  Millis pause(int short_form_ms, int full_ms) const { return Millis(size(short_form_ms, full_ms)); }
  Client connect(size_t member = 0) const { return testbed.connect(member); }

  void repeat(const std::string& name, Schedule schedule, Task::Step step) {
    tasks.emplace_back(name, schedule, std::move(step));
  }
  void once(const std::string& name, Task::Step step) { repeat(name, {.once = true}, std::move(step)); }

  // Gives up before the step counts as hung, so that the report has the more precise message.
  void await(const std::function<bool()>& condition, const std::string& failure) const {
    const auto check = [&] {
      require(!testbed.stop_token().stop_requested(), "the run has ended");
      return condition();
    };
    require(wait_until(testbed.settings().timeout * 3 / 4, check), failure);
  }

  // Waits until the bystander has passed the revision, and compacts there.
  void compact(const Client& client, int64_t revision) const {
    await([&] { return bystander.compactable_revision() >= revision; }, "the bystander's watches are stuck");
    client.call(&Kv::Compact, field("revision", revision) + "physical: true");
    try {
      client.call(&Kv::Range, field("key", kFirstKey) + field("revision", revision - 1));
    } catch (const CallError& error) {
      if (std::string(error.what()).find("has been compacted") != std::string::npos) return;
      throw;
    }
    throw std::runtime_error("a compacted revision is still readable");
  }

  Testbed& testbed;
  Bystander bystander;
  std::list<Task> tasks;
};

}  // namespace quorate::test::bystander
