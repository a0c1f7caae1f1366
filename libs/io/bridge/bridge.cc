#include "libs/io/bridge/bridge.h"

#include <algorithm>

#include "libs/io/bridge/bridged_call.h"

namespace quorate::host {

using plugin::Ref;

Bridge::Bridge(Executor* loop, Executor* io, const flow::BufferPool* pool)
    : loop_(loop),
      io_(io),
      to_loop_(std::make_shared<Mailbox>(io, loop)),
      to_io_(std::make_shared<Mailbox>(loop, io)),
      pool_(*pool),
      remote_pool_(pool->limits()) {}

Bridge::~Bridge() = default;

Task Bridge::guarded(void (Bridge::*method)()) {
  return [weak = weak_from_this(), method] {
    if (const auto self = weak.lock()) (*self.*method)();
  };
}

void Bridge::send_urgent_reports() {
  io_->cancel(std::exchange(urgent_timer_, 0));
  for (const auto& connection : urgent_) {
    connection->is_urgent_ = false;
    connection->report(false);
  }
  urgent_.clear();
}

uint32_t Bridge::count_call() {
  concurrency_ = std::max(concurrency_, ++recent_calls_);
  return period_;
}

void Bridge::uncount_call(uint32_t period) {
  if (period == period_) --recent_calls_;
}

void Bridge::send_all_reports() {
  ++period_;
  recent_calls_ = concurrency_ = 0;
  for (const auto& connection : std::exchange(changed_, {})) {
    connection->has_changed_ = false;
    connection->report(true);
  }
}

void Bridge::resume_later(BridgedCall* call) {
  if (to_resume_.empty()) loop_->defer(guarded(&Bridge::resume_calls));
  to_resume_.push_back(Ref<BridgedCall>::share(call));
}

void Bridge::resume_calls() {
  for (size_t next = 0; next < to_resume_.size();) to_resume_[next++]->resume();  // it may grow meanwhile
  to_resume_.clear();
}

void Bridge::drain() {
  do {
    resume_calls();
    to_loop_->flush();
    to_io_->flush();
  } while (to_loop_->run() || to_io_->run());
}

BridgedConnection::BridgedConnection(Bridge* bridge, plugin::Connection* connection,
                                     plugin::CallHandler* calls, plugin::HttpHandler* requests)
    : bridge_(bridge),
      connection_(Ref<plugin::Connection>::share(connection)),
      calls_(calls),
      requests_(requests),
      account_(*flow::account_of(connection)),
      remote_account_(&bridge->remote_pool_, account_.terms(), this) {
  account_.attach(&bridge->remote_pool_, this);
}

BridgedConnection::~BridgedConnection() = default;

void BridgedConnection::on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
                                plugin::StreamReader** out) noexcept {
  *out = plugin::make<BridgedCall>(this, info, writer).detach();
}

void BridgedConnection::on_request(const plugin::HttpRequest& request, plugin::HttpWriter* writer,
                                   plugin::HttpReader** out) noexcept {
  *out = plugin::make<BridgedCall>(this, request, writer).detach();
}

void BridgedConnection::on_change(uint64_t bytes) {
  constexpr uint64_t kReportDelayNs = 50'000'000;
  if (is_closed_) return;
  Executor& io = *bridge_->io_;
  if (!std::exchange(has_changed_, true)) {
    if (bridge_->changed_.empty())
      io.at(io.clock().monotonic_ns() + kReportDelayNs, bridge_->guarded(&Bridge::send_all_reports));
    bridge_->changed_.push_back(Ref<BridgedConnection>::share(this));
  }
  if (bytes + delivered_ < kSlackBytes || std::exchange(is_urgent_, true)) return;
  if (bridge_->urgent_.empty())
    bridge_->urgent_timer_ = io.at(io.clock().monotonic_ns(), bridge_->guarded(&Bridge::send_urgent_reports));
  bridge_->urgent_.push_back(Ref<BridgedConnection>::share(this));
}

// The connection's figures go first, so that a call that becomes writable finds the space.
void BridgedConnection::report(bool has_all_calls) {
  if (is_closed_) return;
  const uint64_t before = remote_account_.last_report().charged;
  const flow::TransportReport usage = remote_account_.take_report();
  // Only close()'s task, which comes later, can release the last reference.
  bridge_->to_loop().push(
      [this, usage, delivered = std::exchange(delivered_, 0), received = std::exchange(received_, 0)] {
        on_received(received);
        account_.on_report(usage, delivered);
      },
      flow::rules::minus(usage.charged, before));
  for (auto& call : changed_calls_) {
    call->has_changed = false;
    if (call->report() && !std::exchange(call->has_queue, true)) queued_calls_.push_back(std::move(call));
  }
  changed_calls_.clear();
  if (!has_all_calls) return;
  for (const auto& call : queued_calls_) call->has_queue = call->report();
  std::erase_if(queued_calls_, [](const auto& call) { return !call->has_queue; });
  changed_calls_.shrink_to_fit();
  if (queued_calls_.empty()) queued_calls_.shrink_to_fit();
}

void BridgedConnection::close() {
  if (std::exchange(is_closed_, true)) return;
  remote_account_.close();
  changed_calls_.clear();
  queued_calls_.clear();
  bridge_->to_loop().push([self = Ref<BridgedConnection>::share(this)] { self->account_.detach(); });
}

void BridgedConnection::on_core_usage(const flow::CoreReport& report) {
  bridge_->to_io().push(
      [self = Ref<BridgedConnection>::share(this), report] { self->remote_account_.on_report(report); });
}

}  // namespace quorate::host
