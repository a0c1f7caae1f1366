// A host's end of a connection for tests of transports: bytes in and out, virtual time, one flush per turn,
// and the contract of plugin/transport.h checked on the way.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include "flow/buffer_pool.h"
#include "quorate/plugin/transport.h"
#include "support/trace.h"

namespace quorate::test {

// [loop] Not thread-safe. Hands nothing to its session before the session's own call has returned.
class FakeConnection final : public plugin::Counted<plugin::Connection>, private flow::AccountOwner {
 public:
  explicit FakeConnection(plugin::TransportLimits limits = {}, uint64_t id = 1);
  ~FakeConnection() override;

  // ---- plugin::Connection --------------------
  const plugin::ConnectionInfo& info() noexcept override { return info_; }
  uint64_t now_ns() noexcept override { return now_; }
  void send(plugin::View<plugin::Buffer> bytes) noexcept override;
  uint64_t queued_bytes() noexcept override { return outgoing_size_; }
  void request_flush() noexcept override {
    record("request_flush");
    flush_requested_ = true;
  }
  void pause_read() noexcept override {
    record("pause_read");
    paused_ = true;
  }
  void resume_read() noexcept override {
    record("resume_read");
    paused_ = false;
  }
  bool is_paused() const { return paused_; }
  void arm(uint64_t at_ns) noexcept override {
    record("arm", static_cast<int64_t>(at_ns));
    armed_ = at_ns;
  }
  bool charge(int64_t bytes) noexcept override;
  void* query(const char* id) noexcept override;
  void close(plugin::CloseMode mode) noexcept override;

  // ---- The test's side
  // ----------------------------------------------------------------------------------------- Takes over one
  // reference to the session.
  void attach(plugin::Session* session);
  plugin::Session* session() { return session_.get(); }
  void set_role(plugin::ListenerRole role) { info_.role = role; }
  // Gives the session bytes, in pieces of at most `piece` bytes. False: it is closed or failed.
  bool feed(std::string_view bytes, uint64_t piece = UINT64_MAX);
  bool eof();
  // The end of a turn of the loop: flushes until nobody asks any more.
  bool turn();
  // Takes what was sent, up to `most` bytes; tells the session when its queue has fallen to half of the mark.
  std::string take(uint64_t most = UINT64_MAX);
  // Moves time on, firing the timer whenever it is due.
  void advance(uint64_t ns);
  void set_now(uint64_t now_ns) { now_ = now_ns; }
  // Ends the connection: on_closed, once.
  void lose(const char* why = "connection reset by peer");

  bool closed() const { return closed_; }  // on_closed was called
  bool close_asked() const { return close_asked_; }
  bool aborted() const { return aborted_; }
  bool failed() const { return !failure_.empty(); }
  const std::string& failure() const { return failure_; }
  uint64_t armed() const { return armed_; }
  uint64_t sends() const { return sends_; }
  // It has the real account, in a pool of its own. At first nothing is limited.
  flow::Account& account() { return *account_; }
  const flow::BufferPool& pool() const { return *pool_; }
  int64_t charged() const { return static_cast<int64_t>(account_->usage().charged); }
  int64_t peak_charge() const { return peak_charge_; }
  int64_t kept() const { return static_cast<int64_t>(account_->usage().kept); }
  int64_t kept_calls() const { return static_cast<int64_t>(account_->usage().long_lived_calls); }
  // Both replace the account with an empty one.
  void set_budget(int64_t bytes);
  void set_total_budget(int64_t bytes);
  void set_open_calls(uint64_t calls) { open_calls_ = calls; }  // if it has no session
  // Where responses that wait are served. NodeRig::open() sets it.
  void run_on(Executor* executor);
  plugin::ConnectionInfo& mutable_info() { return info_; }
  const plugin::TransportLimits& limits() const { return limits_; }

 private:
  class Loop;
  void record(std::string_view action, int64_t number = 0, std::string_view bytes = {});
  bool check(const plugin::Status& status);
  void open_account(uint64_t budget, uint64_t total_budget);
  uint64_t open_calls() const override;
  void close_as_stalled(uint64_t) override { close(plugin::CloseMode::kAbort); }

  std::optional<Trace> trace_;  // of what the session asks for; only for scripts/sim-compare
  plugin::TransportLimits limits_;
  plugin::ConnectionInfo info_;
  plugin::Ref<plugin::Session> session_;
  uint64_t now_ = 1'000'000'000;
  std::deque<std::string> outgoing_;
  uint64_t outgoing_size_ = 0;
  bool above_mark_ = false;
  bool flush_requested_ = false;
  bool paused_ = false;
  bool in_session_ = false;
  bool closed_ = false;
  bool close_asked_ = false;
  bool aborted_ = false;
  std::string failure_;
  uint64_t armed_ = 0;
  uint64_t sends_ = 0;
  int64_t charged_ = 0;  // by charge()
  uint64_t open_calls_ = 0;
  mutable int64_t peak_charge_ = 0;
  std::unique_ptr<Loop> loop_;
  std::unique_ptr<flow::BufferPool> pool_;
  plugin::Ref<flow::Account> account_;
};

// Carries bytes between two connections until both are quiet, in random pieces when `random` is given.
void carry(FakeConnection* a, FakeConnection* b, std::mt19937_64* random = nullptr);

}  // namespace quorate::test
