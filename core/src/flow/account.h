// One connection's memory: what it holds, how its client reads, and the responses that wait (ADR 37).
//
// Each kind of waiter has a queue, and is granted in order. Small responses and the outlines of transactions
// never wait behind large responses. Those take turns with watch events, which also need headroom.
//
// [loop] Create it with plugin::make. After close() it is inert, and its last reference may go on any thread.
#pragma once

#include <array>

#include "flow/remote_account.h"
#include "flow/wait_stats.h"

namespace quorate::flow {

class BufferPool;

using PoolHook =
    boost::intrusive::list_member_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;

class Account final : public Resource, public TransportAccount {
 public:
  // For plugin::Connection::query. It is not part of the SDK.
  static constexpr char kId[] = "quorate.core.account";

  // The pool and the owner are borrowed until close(), which the owner must call.
  Account(BufferPool* pool, const Terms& terms, AccountOwner* owner);

  const Terms& terms() const { return terms_; }
  const Usage& usage() const { return usage_; }
  uint64_t unread() const { return unread_; }
  bool has_waiters() const;
  bool has_large_waiters() const { return !queues_[kLarge].empty() || !queues_[kEvents].empty(); }

  // ---- For core
  // Whether a response may be produced now, without overtaking another. `grant`: what it has waited for.
  bool may_send(const Demand& demand, const Grant& grant);
  // The same by the rules alone, for choosing between sizes and for what produces no response.
  bool would_allow(uint64_t bytes, const Grant& grant);
  std::optional<Reservation> try_plan(uint64_t bytes);
  // The waiter gets a reservation of Use::kGranted or Use::kPlanned. On a closing connection, it never does.
  void push_response(Waiter& waiter, Place place);
  void push_plan(Waiter& waiter);
  WaitReason reason_to_wait(const Demand& demand) const;

  // ---- For the host
  bool charge(int64_t bytes) override;
  void on_sent(uint64_t bytes) override;
  void on_blocked(uint64_t bytes) override;
  void on_closing() override { is_closing_ = true; }
  void close() override;

  // ---- For a connection whose transport is on an I/O thread
  class Link {
   public:
    // Core's figures have changed enough to be passed to the RemoteAccount.
    virtual void on_core_usage(const CoreReport& report) = 0;

   protected:
    ~Link() = default;
  };
  // Both are borrowed until detach().
  void attach(RemotePool* pool, Link* link);
  void detach();
  // Output is charged here until a report confirms that the transport has it. False: its call must fail.
  bool charge_output(uint64_t bytes);
  void on_report(const TransportReport& report, uint64_t delivered);
  // So much more output may be on its way without counting as queued.
  uint64_t free_output_window() const;

  // ---- For the pool
  // Ends the wait of the first waiter that can proceed, and returns nothing. Otherwise the marks at which one
  // could.
  std::optional<Marks> serve_one();
  bool could_serve() const;
  struct Review {
    Reader reader;
    uint64_t mark = 0;  // a response waits until the total is below this
  };
  Review review();
  bool is_throttled() const {
    return is_serving() && has_large_waiters() && reader_.throttled_reviews >= rules::kThrottledReviews;
  }
  rules::Rank rank() const { return rules::rank_for_allowance(usage_, reader_); }
  void raise_allowance();
  void close_as_stalled();
  PoolHook in_all, in_rotation;
  bool is_ready = false;  // in_rotation is in the list of those to be served

  // ---- plugin::Room and Resource
  bool has_room(uint64_t bytes) noexcept override;
  void keep(int64_t bytes) noexcept override;
  bool remember(uint64_t bytes) noexcept override;
  void forget(uint64_t bytes) noexcept override;
  void keep_calls(int64_t calls) noexcept override;
  uint64_t most_calls() const noexcept override { return rules::max_calls(terms_, usage_); }
  bool adjust(Use use, int64_t bytes) override;
  void on_waiter_left() override { on_change(); }

 private:
  enum Kind : uint8_t { kSmall, kPlan, kLarge, kEvents, kKinds };
  ~Account() override;
  static Kind kind_of(const Demand& demand) {
    return demand.required() < rules::kLargeResponse ? kSmall : demand.headroom == 0 ? kLarge : kEvents;
  }
  static Kind rival_of(Kind kind) { return kind == kLarge ? kEvents : kLarge; }
  std::array<Kind, kKinds> service_order() const { return {kSmall, kPlan, turn_, rival_of(turn_)}; }
  bool may_be_served(Kind kind) const;
  bool is_serving() const { return pool_ != nullptr && !is_closing_; }
  Verdict judge(uint64_t bytes, uint64_t own_grant = 0) const;
  Verdict judge_front(Kind kind) const;
  bool add_charge(uint64_t bytes);
  void add_planned(uint64_t bytes);
  void on_change();
  void report_to_thread();

  BufferPool* pool_;  // null: closed
  AccountOwner* const owner_;
  const Terms terms_;
  Usage usage_;
  uint64_t unread_ = 0;  // as the pool counts it
  uint64_t reserved_ = 0;
  // What plugins have added to usage_. Their releases take away no more than this.
  uint64_t charged_directly_ = 0, kept_directly_ = 0, planned_directly_ = 0;
  Reader reader_;
  std::array<WaitQueue, kKinds> queues_;
  Kind turn_ = kLarge;
  // Paused streams hold the memory that the queue whose turn it is needs, so the other need not wait for it.
  bool is_stuck_ = false;
  Refusal last_refusal_ = Refusal::kConnection;
  bool is_closing_ = false;
  std::optional<uint64_t> sent_at_raise_;  // until the client has used it, or the next review

  RemotePool* remote_pool_ = nullptr;
  Link* link_ = nullptr;
  uint64_t charged_remotely_ = 0, in_flight_ = 0;
  CoreReport reported_;
};

// Null for a call without a connection. Such a call is granted everything at once.
inline Account* account_of(plugin::Connection* connection) {
  return connection == nullptr ? nullptr : static_cast<Account*>(connection->query(Account::kId));
}

}  // namespace quorate::flow
