// Limits password guessing, and the CPU time that one address can take, without locking out other clients
// behind that address. Local to a member.
//
//   - An address may try kBurst wrong passwords for one name, and one more every kIntervalNs.
//   - A wrong password that is tried again is no guess but a client with an old configuration. It has a
//   budget
//     and a queue of its own, so it neither locks out nor delays the right password.
//   - An address has a few passwords checked at a time. Once it has used up a budget of failures for all
//   names
//     together, each further failure delays its next check.
//
// [loop]
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/runtime.h"
#include "runtime/semaphore.h"

namespace quorate::auth {

class LoginLimiter {
 public:
  static constexpr uint64_t kBurst = 30;
  static constexpr uint64_t kIntervalNs = 500'000'000;
  static constexpr uint64_t kDelayNs = 200'000'000;
  static constexpr size_t kMaxWaiters = 4096;  // in one queue_of()

  // What is remembered of a login: digests, but for the address.
  struct Attempt {
    // `remote`: "10.0.0.1:4711"; the port is ignored.
    Attempt(std::string_view remote, std::string_view name, std::string_view password);
    std::string address;
    std::string of_name;      // with the address
    std::string of_password;  // with the address and the name
  };

  struct Queue : Semaphore {
    using Semaphore::Semaphore;
    uint64_t last_success_ns = 0;  // when a password that had waited here was right
  };
  uint64_t last_plugin_verdict_ns = 0;  // when a plugin last found a password right or wrong

  explicit LoginLimiter(Executor* executor) : executor_(executor) {}

  bool allows(const Attempt& attempt) const;
  // The semaphore of which the attempt must hold a permit while its password is checked. `external`: by a
  // plugin, which may hang without holding up the cluster's own users.
  std::shared_ptr<Queue> queue_of(const Attempt& attempt, bool external);
  // The password was wrong. `permit` is that of queue_of(), if the attempt holds one.
  void on_failure(const Attempt& attempt, Permit permit);
  void on_success(const Attempt& attempt) { passwords_.forget(attempt.of_password); }
  // Drops whatever waits for a permit.
  void drop_waiters();

 private:
  // A token bucket for each key that has failed lately.
  class Budgets {
   public:
    bool is_used_up(const std::string& key, uint64_t now_ns) const;
    bool has_failed(const std::string& key, uint64_t now_ns) const;
    void charge(const std::string& key, uint64_t now_ns);
    void forget(const std::string& key) { full_at_ns_.erase(key); }

   private:
    std::map<std::string, uint64_t> full_at_ns_;  // when the key has its whole burst again
    size_t sweep_at_ = 0;
  };
  uint64_t now_ns() const { return executor_->clock().monotonic_ns(); }

  Executor* const executor_;
  Budgets addresses_, names_, passwords_;
  std::map<std::string, std::weak_ptr<Queue>> queues_;
  size_t sweep_queues_at_ = 0;
};

}  // namespace quorate::auth
