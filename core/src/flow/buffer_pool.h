// The memory that a group of connections shares. It keeps their totals, lets the connections with waiting
// responses take turns, and closes stalled clients when memory is short (ADR 37). Clients and peers have a
// pool each, so that peers never wait for clients.
//
// [loop] The executor is borrowed. Destroying the pool closes its accounts.
#pragma once

#include <memory>
#include <vector>

#include "flow/account.h"

namespace quorate::flow {

class BufferPool {
 public:
  using Accounts =
      boost::intrusive::list<Account, boost::intrusive::member_hook<Account, PoolHook, &Account::in_all>,
                             boost::intrusive::constant_time_size<false>>;

  BufferPool(Executor& executor, const Limits& limits) : executor_(executor), limits_(limits) {}
  ~BufferPool();
  BufferPool(const BufferPool&) = delete;
  BufferPool& operator=(const BufferPool&) = delete;

  const Limits& limits() const { return limits_; }
  const Totals& totals() const { return totals_; }
  const Accounts& accounts() const { return all_; }
  uint64_t closed_as_stalled() const { return closed_as_stalled_; }
  // No task is on its way to serve waiters.
  bool is_idle() const { return !is_posted_; }

  // ---- For its accounts
  void add(Account& account) { all_.push_back(account); }
  // Each figure may be negative.
  void adjust(const Totals& change) {
    totals_.charged += change.charged;
    totals_.unread += change.unread;
    totals_.granted += change.granted;
    totals_.planned += change.planned;
    if (!refused_.empty() && rules::has_fallen_below(totals_, marks_)) recheck_all();
  }
  void subtract(const Totals& part);
  // A waiter of this account may be able to proceed.
  void recheck(Account& account);
  // A client was refused for the total budget.
  void on_shortage();
  // The client whose allowance was raised last has taken what it waited for.
  void on_allowance_used();

 private:
  using Rotation =
      boost::intrusive::list<Account, boost::intrusive::member_hook<Account, PoolHook, &Account::in_rotation>,
                             boost::intrusive::constant_time_size<false>>;
  Task guarded(void (BufferPool::*method)());
  void recheck_all();
  void serve_soon();
  void serve();
  void review_soon();
  void review();
  void raise_next_allowance();
  void close_stalled(std::vector<plugin::Ref<Account>> stalled, uint64_t target);

  Executor& executor_;
  const Limits limits_;
  Totals totals_;
  Accounts all_;
  // An account with waiters is in one of these.
  Rotation ready_, refused_;
  std::vector<plugin::Ref<Account>> throttled_;  // at the last review; the last one is next
  uint64_t unread_at_review_ = 0;
  Marks marks_;  // the highest of refused_
  bool is_posted_ = false, is_review_due_ = false;
  bool is_short_ = false;
  uint64_t closed_as_stalled_ = 0;
  const std::shared_ptr<BufferPool> self_{this, [](BufferPool*) {}};
};

}  // namespace quorate::flow
