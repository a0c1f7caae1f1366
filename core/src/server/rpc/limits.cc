#include "server/rpc/limits.h"

#include <algorithm>

namespace quorate::server {
namespace {

constexpr uint32_t kMaxLongReads = 8;
constexpr uint32_t kMaxLongWrites = 128;
constexpr uint32_t kMaxParts = 64;
constexpr uint32_t kMaxPages = 64;
constexpr uint32_t kMaxPasswordChecks = 4;
constexpr uint32_t kMaxPasswordHashes = 4;
constexpr uint32_t kMaxExternalLogins = 16;

}  // namespace

Limits::Limits(const MemberEnv& env)
    : long_reads(std::make_shared<Semaphore>(*env.runtime.executor, kMaxLongReads)),
      long_writes(std::make_shared<Semaphore>(*env.runtime.executor, kMaxLongWrites)),
      rewrites(std::make_shared<Semaphore>(*env.runtime.executor, 1)),
      parts(std::make_shared<Semaphore>(*env.runtime.executor, kMaxParts)),
      pages(std::make_shared<Semaphore>(*env.runtime.executor, kMaxPages)),
      password_checks(std::make_shared<Semaphore>(*env.runtime.executor, kMaxPasswordChecks)),
      password_hashes(std::make_shared<Semaphore>(*env.runtime.executor, kMaxPasswordHashes)),
      external_logins(std::make_shared<Semaphore>(*env.runtime.executor, kMaxExternalLogins)),
      logins(env.runtime.executor),
      // The largest record fits beside another, so that it is not read again for each piece.
      kept_records(plugin::make<flow::Budget>(
          *env.runtime.executor,
          std::max<uint64_t>(env.options.budget.slow_clients(), 2 * env.options.max_request_bytes))),
      kept_requests(plugin::make<flow::Budget>(*env.runtime.executor, env.options.budget.slow_clients())),
      rewrite_waiters(plugin::make<flow::RetryQueue>(*env.runtime.executor)) {}

void Limits::drop_waiters() {
  for (Semaphore* semaphore : semaphores()) semaphore->drop_waiters();
  logins.drop_waiters();
}

}  // namespace quorate::server
