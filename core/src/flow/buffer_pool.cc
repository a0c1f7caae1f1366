#include "flow/buffer_pool.h"

namespace quorate::flow {

BufferPool::~BufferPool() {
  refused_.clear();
  while (!all_.empty()) all_.front().close();
}

void BufferPool::subtract(const Totals& part) {
  QUORATE_ASSERT(part.charged <= totals_.charged && part.unread <= totals_.unread &&
                     part.granted <= totals_.granted && part.planned <= totals_.planned,
                 "the totals include each account");
  adjust({-part.charged, -part.unread, -part.granted, -part.planned});
  QUORATE_ASSERT(!all_.empty() || totals_ == Totals(), "the totals are the sums of the accounts");
}

Task BufferPool::guarded(void (BufferPool::*method)()) {
  return [weak = std::weak_ptr<BufferPool>(self_), method] {
    if (const auto self = weak.lock()) (*self.*method)();
  };
}

// ---- The rotation

void BufferPool::recheck(Account& account) {
  if (account.is_ready) return;
  account.is_ready = true;
  account.in_rotation.unlink();
  ready_.push_back(account);
  serve_soon();
}

// Those that were refused have waited longer than those whose own usage has just changed.
void BufferPool::recheck_all() {
  marks_ = {};
  for (Account& account : refused_) account.is_ready = true;
  ready_.splice(ready_.begin(), refused_);
  serve_soon();
}

// Not in this iteration: transports release memory inside their own callbacks, and a client that reads
// quickly could keep the iteration from ending.
void BufferPool::serve_soon() {
  if (!std::exchange(is_posted_, true)) executor_.post(guarded(&BufferPool::serve));
}

void BufferPool::serve() {
  constexpr int kMaxPerIteration = 64;
  for (int served = 0; served < kMaxPerIteration && !ready_.empty();) {
    const auto account = plugin::Ref<Account>::share(&ready_.front());
    // It stays in the list while its waiter runs, which may close it.
    ready_.splice(ready_.end(), ready_, ready_.begin());
    const std::optional<Marks> marks = account->serve_one();
    if (!marks) {
      ++served;
      continue;
    }
    account->is_ready = false;
    account->in_rotation.unlink();
    if (!account->has_waiters()) continue;
    marks_ = refused_.empty() ? *marks : rules::highest(marks_, *marks);
    refused_.push_back(*account);
    if (account->terms().is_client && marks->charged != 0) on_shortage();
    if (account->terms().is_client && account->has_large_waiters()) review_soon();
  }
  is_posted_ = false;
  if (!ready_.empty()) serve_soon();
}

// ---- The review

void BufferPool::on_shortage() {
  is_short_ = true;
  review_soon();
}

void BufferPool::review_soon() {
  if (std::exchange(is_review_due_, true)) return;
  executor_.at(executor_.clock().monotonic_ns() + limits_.review_ns, guarded(&BufferPool::review));
}

void BufferPool::review() {
  is_review_due_ = false;
  std::vector<plugin::Ref<Account>> stalled;
  throttled_.clear();
  bool has_large_waiters = false, needs_total = false;
  uint64_t target = rules::shortage_target(limits_, 0);
  for (Account& account : all_) {
    if (!account.terms().is_client) continue;
    const auto [reader, mark] = account.review();
    needs_total = needs_total || mark != 0;
    target = std::min(target, rules::shortage_target(limits_, mark));
    if (reader.stalled_reviews >= rules::kStalledReviews)
      stalled.push_back(plugin::Ref<Account>::share(&account));
    has_large_waiters = has_large_waiters || account.has_large_waiters();
    if (account.is_throttled()) throttled_.push_back(plugin::Ref<Account>::share(&account));
  }
  std::ranges::stable_sort(throttled_, {}, [](const auto& account) { return account->rank(); });
  std::ranges::reverse(throttled_);
  unread_at_review_ = totals_.unread;
  raise_next_allowance();

  is_short_ = needs_total || (is_short_ && totals_.charged > target);
  if (is_short_) close_stalled(std::move(stalled), target);
  if (is_short_ || has_large_waiters) review_soon();
}

// A client may have paused one stream and wait for another. One at a time, because it may not read either.
void BufferPool::raise_next_allowance() {
  while (!throttled_.empty()) {
    const plugin::Ref<Account> account = std::move(throttled_.back());
    throttled_.pop_back();
    if (account->is_throttled()) return account->raise_allowance();
  }
}

// Its paused streams may have taken some of the allowance too, so that must not add up.
void BufferPool::on_allowance_used() {
  if (totals_.unread <= unread_at_review_ + limits_.unread_budget / 2)
    executor_.post(guarded(&BufferPool::raise_next_allowance));
}

void BufferPool::close_stalled(std::vector<plugin::Ref<Account>> stalled, uint64_t target) {
  const auto size_of = [](const auto& account) {
    return std::pair(account->unread(), account->usage().charged);
  };
  std::ranges::stable_sort(stalled, std::greater(), size_of);
  uint64_t left = totals_.charged;
  for (const plugin::Ref<Account>& account : stalled) {
    if (!rules::must_close(limits_, left, target, account->unread())) return;
    left -= account->usage().charged;
    ++closed_as_stalled_;
    account->close_as_stalled();
  }
}

}  // namespace quorate::flow
