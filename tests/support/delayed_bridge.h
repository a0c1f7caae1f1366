// The host's bridge to an I/O thread, with both sides on one simulated loop. Each crossing takes a seeded
// time.
#pragma once

#include "libs/io/bridge/bridge.h"
#include "support/dice.h"

namespace quorate::test {

class DelayedBridge final : private Executor {
 public:
  DelayedBridge(Executor* loop, const flow::BufferPool* pool, uint64_t seed)
      : loop_(*loop), dice_(seed), bridge_(std::make_shared<host::Bridge>(executor(), executor(), pool)) {}
  host::Bridge* get() { return bridge_.get(); }

 private:
  Executor* executor() { return this; }
  void post(Task task) override {
    bridge_->publish_totals();
    const uint64_t delay_ns = dice_.below(dice_.chance(20'000) ? 10'000'000 : 100'000);
    loop_.at(clock().monotonic_ns() + delay_ns, std::move(task));
  }
  void defer(Task task) override { loop_.defer(std::move(task)); }
  TimerId at(uint64_t monotonic_ns, Task task) override { return loop_.at(monotonic_ns, std::move(task)); }
  void cancel(TimerId id) override { loop_.cancel(id); }
  void offload(Lane lane, Task work, Task done) override {
    loop_.offload(lane, std::move(work), std::move(done));
  }
  Clock& clock() override { return loop_.clock(); }

  Executor& loop_;
  Dice dice_;
  const std::shared_ptr<host::Bridge> bridge_;
};

}  // namespace quorate::test
