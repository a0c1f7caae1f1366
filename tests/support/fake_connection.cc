#include "support/fake_connection.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>

#include "support/manual_executor.h"

namespace quorate::test {

using plugin::CloseMode;
using plugin::Status;

namespace {
constexpr uint64_t kUnlimited = uint64_t{1} << 50;
}

class FakeConnection::Loop final : public Executor {
 public:
  void post(Task task) override { target->post(std::move(task)); }
  void defer(Task task) override { target->defer(std::move(task)); }
  TimerId at(uint64_t monotonic_ns, Task task) override { return target->at(monotonic_ns, std::move(task)); }
  void cancel(TimerId id) override { target->cancel(id); }
  void offload(Lane lane, Task work, Task done) override {
    target->offload(lane, std::move(work), std::move(done));
  }
  Clock& clock() override { return target->clock(); }

  ManualExecutor never_run;
  Executor* target = &never_run;
};

FakeConnection::~FakeConnection() { account_->close(); }

void FakeConnection::open_account(uint64_t budget, uint64_t total_budget) {
  pool_ = std::make_unique<flow::BufferPool>(
      *loop_, flow::Limits{.total_budget = total_budget,
                           .fair_share = std::min<uint64_t>(total_budget / 4, 1u << 20),
                           .unread_budget = kUnlimited});
  flow::AccountOwner* const owner = this;
  account_ = plugin::make<flow::Account>(pool_.get(), flow::terms_of(limits_, true, budget), owner);
}

void FakeConnection::set_budget(int64_t bytes) { open_account(static_cast<uint64_t>(bytes), kUnlimited); }
void FakeConnection::set_total_budget(int64_t bytes) {
  open_account(kUnlimited, static_cast<uint64_t>(bytes));
}
void FakeConnection::run_on(Executor* executor) { loop_->target = executor; }

// The account asks after each charge but the smallest.
uint64_t FakeConnection::open_calls() const {
  peak_charge_ = std::max(peak_charge_, charged());
  return session_ && !closed_ ? session_->open_calls() : open_calls_;
}

FakeConnection::FakeConnection(plugin::TransportLimits limits, uint64_t id)
    : limits_(limits), loop_(std::make_unique<Loop>()) {
  open_account(kUnlimited, kUnlimited);
  if (std::getenv("QUORATE_TRACE") != nullptr) trace_.emplace(0);
  info_.id = id;
  info_.limits = &limits_;
  info_.local_address = {"127.0.0.1:2379", 14};
  info_.remote_address = {"127.0.0.1:50000", 15};
}

void FakeConnection::record(std::string_view action, int64_t number, std::string_view bytes) {
  if (trace_) trace_->add("session", action, std::to_string(number), bytes);
}

void FakeConnection::send(plugin::View<plugin::Buffer> bytes) noexcept {
  ++sends_;
  for (const plugin::Buffer& b : bytes) {
    outgoing_.emplace_back(b.empty() ? "" : b.chars(), b.size());
    record("send", 0, outgoing_.back());
    outgoing_size_ += b.size();
  }
  if (limits_.send_mark != 0 && outgoing_size_ > limits_.send_mark / 2) above_mark_ = true;
}

bool FakeConnection::charge(int64_t bytes) noexcept {
  record("charge", bytes);
  charged_ += bytes;
  EXPECT_GE(charged_, 0) << "more was given back than charged";
  peak_charge_ = std::max(peak_charge_, charged_);
  return account_->charge(bytes);
}

void* FakeConnection::query(const char* id) noexcept {
  if (std::string_view(id) == flow::Account::kId) return account_.get();
  return std::string_view(id) == plugin::Room::kId ? static_cast<plugin::Room*>(account_.get()) : nullptr;
}

void FakeConnection::close(CloseMode mode) noexcept {
  record("close", static_cast<int64_t>(mode));
  close_asked_ = true;
  if (mode == CloseMode::kAbort) aborted_ = true;
}

void FakeConnection::attach(plugin::Session* session) {
  session_ = plugin::Ref<plugin::Session>::adopt(session);
}

bool FakeConnection::check(const Status& status) {
  in_session_ = false;
  if (status.ok()) return true;
  failure_ = status.text();
  record("fail", 0, failure_);
  if (!closed_) lose(status.text());
  return false;
}

bool FakeConnection::feed(std::string_view bytes, uint64_t piece) {
  while (!bytes.empty()) {
    if (closed_ || close_asked_) return false;
    uint64_t size = std::min<uint64_t>(piece, bytes.size());
    // A copy of its own, so that a session that keeps a view is found out.
    std::vector<uint8_t> copy(bytes.begin(), bytes.begin() + static_cast<int64_t>(size));
    bytes.remove_prefix(size);
    if (!check(session_->on_data({copy.data(), copy.size()}))) return false;
  }
  return true;
}

bool FakeConnection::eof() { return !closed_ && check(session_->on_eof()); }

bool FakeConnection::turn() {
  for (int i = 0; flush_requested_ && !closed_; ++i) {
    EXPECT_LT(i, 100'000) << "a session that asks for a flush for ever";
    if (i >= 100'000) return false;
    flush_requested_ = false;
    if (!check(session_->on_flush())) return false;
  }
  return !closed_;
}

std::string FakeConnection::take(uint64_t most) {
  std::string out;
  while (!outgoing_.empty() && out.size() < most) {
    std::string& first = outgoing_.front();
    uint64_t size = std::min<uint64_t>(first.size(), most - out.size());
    out.append(first, 0, size);
    if (size == first.size()) {
      outgoing_.pop_front();
    } else {
      first.erase(0, size);
    }
  }
  outgoing_size_ -= out.size();
  if (above_mark_ && outgoing_size_ <= limits_.send_mark / 2) {
    above_mark_ = false;
    if (!closed_) check(session_->on_writable());
  }
  return out;
}

void FakeConnection::advance(uint64_t ns) {
  const uint64_t until = now_ + ns;
  while (armed_ != 0 && armed_ <= until && !closed_) {
    now_ = std::max(now_, armed_);
    armed_ = 0;
    if (!check(session_->on_timer(now_))) break;
    turn();
  }
  now_ = until;
}

void FakeConnection::lose(const char* why) {
  if (closed_) return;
  closed_ = true;
  session_->on_closed(Status(plugin::Code::kIo, why));
  EXPECT_EQ(charged_, 0) << "memory is still charged after on_closed";
}

void carry(FakeConnection* a, FakeConnection* b, std::mt19937_64* random) {
  auto most = [&] { return random == nullptr ? UINT64_MAX : 1 + (*random)() % 2000; };
  for (int quiet = 0; quiet < 3;) {
    a->turn();
    b->turn();
    a->advance(0);
    b->advance(0);
    std::string from_a = a->take(most());
    std::string from_b = b->take(most());
    quiet = from_a.empty() && from_b.empty() ? quiet + 1 : 0;
    b->feed(from_a, most());
    a->feed(from_b, most());
  }
}

}  // namespace quorate::test
