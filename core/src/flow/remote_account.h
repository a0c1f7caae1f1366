// An I/O thread's view of a connection's account: the transport's own charges, and the last figures from the
// event loop. It decides only whether a charge is within the budgets.
#pragma once

#include <atomic>
#include <utility>

#include "flow/transport_account.h"

namespace quorate::flow {

// One I/O thread's part of a BufferPool.
class RemotePool {
 public:
  explicit RemotePool(const Limits& limits) : limits_(limits) {}
  const Limits& limits() const { return limits_; }

  // [io] `bytes` may be negative.
  void add(uint64_t bytes) { charged_ += bytes; }
  uint64_t total() const { return charged_ + elsewhere_.load(std::memory_order_relaxed); }

  // [loop] The pool counts so many more bytes that this thread counts too, or soon will.
  void add_known(uint64_t bytes) { known_ += bytes; }
  void publish(const Totals& totals) {
    constexpr uint64_t kGrain = 64u << 10;  // spares the thread a cache miss in each iteration
    const uint64_t elsewhere = rules::minus(totals.charged, known_) / kGrain * kGrain;
    if (std::exchange(published_, elsewhere) != elsewhere)
      elsewhere_.store(elsewhere, std::memory_order_relaxed);
  }

 private:
  const Limits limits_;
  uint64_t charged_ = 0;
  std::atomic<uint64_t> elsewhere_ = 0;
  alignas(64) uint64_t known_ = 0;
  uint64_t published_ = 0;
};

// [io]
class RemoteAccount final : public TransportAccount {
 public:
  class Link {
   public:
    // The figures differ by `bytes` from the last report. From rules::kUnreportedBytes on, the next one is
    // urgent.
    virtual void on_transport_usage(uint64_t bytes) = 0;

   protected:
    ~Link() = default;
  };

  // The pool and the link are borrowed until close().
  RemoteAccount(RemotePool* pool, const Terms& terms, Link* link) : pool_(pool), terms_(terms), link_(link) {}
  // Before the first charge.
  void set_owner(AccountOwner* owner) { owner_ = owner; }

  TransportReport take_report();
  const TransportReport& last_report() const { return reported_; }
  void on_report(const CoreReport& report);

  bool charge(int64_t bytes) override;
  void on_sent(uint64_t bytes) override;
  void on_blocked(uint64_t bytes) override;
  void on_closing() override {}
  void close() override;

  // A transport needs only most_calls(). Core keeps and plans memory on the loop.
  bool has_room(uint64_t bytes) noexcept override;
  void keep(int64_t) noexcept override {}
  bool remember(uint64_t) noexcept override { return true; }
  void forget(uint64_t) noexcept override {}
  void keep_calls(int64_t) noexcept override {}
  uint64_t most_calls() const noexcept override { return rules::max_calls(terms_, usage()); }

 private:
  Usage usage() const;
  void notify();

  RemotePool* pool_;  // null: closed
  const Terms terms_;
  Link* const link_;
  AccountOwner* owner_ = nullptr;
  TransportReport own_, reported_;
  CoreReport core_;
};

}  // namespace quorate::flow
