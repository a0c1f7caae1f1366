// What bounds a node's clients: the semaphores, budgets and counters that limit memory and CPU time.
//
// [loop] Semaphores and counters are shared pointers, since a call that holds one may outlive the node.
#pragma once

#include <array>
#include <cstdint>
#include <memory>

#include "auth/login_limiter.h"
#include "flow/budget.h"
#include "flow/retry_queue.h"
#include "flow/wait_stats.h"
#include "runtime/semaphore.h"
#include "server/member/member_env.h"

namespace quorate::server {

class Limits {
 public:
  using Counter = std::shared_ptr<uint64_t>;

  explicit Limits(const MemberEnv& env);

  // Drops whatever waits for a semaphore.
  void drop_waiters();
  // Nothing may wait for one while it holds a permit of the same, also not through an internal call.
  auto semaphores() const {
    return std::array{long_reads.get(), long_writes.get(),     rewrites.get(),        parts.get(),
                      pages.get(),      password_checks.get(), password_hashes.get(), external_logins.get()};
  }

  const std::shared_ptr<Semaphore> long_reads;  // read-only transactions that take long
  const std::shared_ptr<Semaphore>
      long_writes;  // transactions that write and find much, until their response begins
  const std::shared_ptr<Semaphore> rewrites;  // small requests that write large values again
  const std::shared_ptr<Semaphore> parts;     // parts of large responses that are being read
  // Pages of proxied streams. Each is a call that may be served here after all, and then needs `parts`.
  const std::shared_ptr<Semaphore> pages;

  const std::shared_ptr<Semaphore> password_checks;  // logins whose password is being checked
  // New passwords that are being hashed. They have a time limit, so they must not queue behind logins, which
  // have none.
  const std::shared_ptr<Semaphore> password_hashes;
  const std::shared_ptr<Semaphore> external_logins;  // passwords that a plugin is verifying
  auth::LoginLimiter logins;

  const Counter piecewise_responses = std::make_shared<uint64_t>();  // see InPieces
  const Counter keep_alive_streams = std::make_shared<uint64_t>();

  // Records that were read for a client which has not taken them yet. Others are dropped, and read again.
  const plugin::Ref<flow::Budget> kept_records;
  // Large requests whose calls last as long as clients like.
  const plugin::Ref<flow::Budget> kept_requests;
  // A rewrite that waits until the engine has synced.
  const plugin::Ref<flow::RetryQueue> rewrite_waiters;
  flow::WaitStats waits;
  // No watch waits for a permission beyond this time.
  uint64_t watches_suspended_until_ns = 0;
};

}  // namespace quorate::server
