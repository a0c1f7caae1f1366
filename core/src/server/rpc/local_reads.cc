#include "server/rpc/local_reads.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "server/replication/pipeline/read_barriers.h"

namespace quorate::server {

bool LocalReads::are_served() const { return is_allowed_ && parts_.state.store().applied(); }

void LocalReads::wait(ProxyableDone waiter) {
  if (are_served()) return waiter({});
  waiters_.push_back(std::move(waiter));
}

void LocalReads::release(const ProxyableResult& result) {
  QUORATE_ASSERT(result.error || is_allowed_, "no read is released while reads are held back");
  for (ProxyableDone& waiter : std::exchange(waiters_, {})) waiter(result);
}

bool LocalReads::has_applied_proxied(api::MethodId method, int64_t revision) const {
  if (proxied_.empty()) return true;
  if (api::is_v2(method)) return has_applied({.v2_index = proxied_.v2_index});
  return has_applied({.revision = revision > 0 ? std::min(revision, proxied_.revision) : proxied_.revision});
}

bool LocalReads::has_applied(const ProxiedProgress& progress) const {
  return parts_.state.store().revision() >= progress.revision && parts_.state.v2.index() >= progress.v2_index;
}

// After a read barrier the state has all that was committed. What it still lacks then belonged to a history
// that has been replaced.
void LocalReads::check_proxied() {
  if (has_applied(proxied_)) proxied_ = {};
  if (proxied_.empty() || std::exchange(is_checking_proxied_, true)) return;
  parts_.barriers->wait([this, checked = proxied_](const MaybeError& error) {
    is_checking_proxied_ = false;
    if (!error && !has_applied(checked)) proxied_ = {};
  });
}

}  // namespace quorate::server
