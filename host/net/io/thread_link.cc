#include "host/net/io/thread_link.h"

#include <cerrno>

#include "host/net/io/io_threads.h"
#include "host/net/secure_layer.h"

namespace quorate::host {
namespace {

uint64_t distance(uint64_t a, uint64_t b) { return std::max(a, b) - std::min(a, b); }

plugin::Status watch_error() { return socket_error("cannot register the socket with epoll", errno); }

}  // namespace

using plugin::Ref;

bool ThreadLink::hand_over(SocketConnection* connection, plugin::Transport* transport, plugin::ByteView first,
                           plugin::ByteView rest) {
  IoThreads* const threads = connection->hub_->io_threads();
  if (threads == nullptr || !connection->is_client()) return false;
  if (const auto& secure = connection->secure_;
      secure && (secure->movable == nullptr || !secure->movable->can_move()))
    return false;
  IoThread* const thread = threads->least_used();
  plugin::Transport* const instance = thread->instance_of(transport);
  if (instance == nullptr) return false;
  std::vector<uint8_t> bytes(first.data, first.data + first.size);
  bytes.insert(bytes.end(), rest.data, rest.data + rest.size);
  connection->to_thread_ = Ref<ThreadLink>::adopt(new ThreadLink(connection, thread));
  thread->bridge()->to_io().push([link = connection->to_thread_, instance, bytes = std::move(bytes)] {
    link->start(instance, {bytes.data(), bytes.size()});
  });
  return true;
}

ThreadLink::ThreadLink(SocketConnection* connection, IoThread* thread)
    : BridgedConnection(thread->bridge(), connection, connection->hub_->handler, connection->options_->http),
      io_half_(plugin::make<SocketConnection>(thread->hub(), *connection)),
      loop_half_(*connection),
      thread_(*thread),
      told_calls_(connection->most_calls()) {
  ++thread_.connections;
  io_half_->readable_ = std::exchange(loop_half_.readable_, false);
  io_half_->end_expected_ = loop_half_.end_expected_;
  loop_half_.blocked_ = false;
  loop_half_.add_queued(-loop_half_.queued_);
  io_half_->out_ = std::exchange(loop_half_.out_, {});
  if (!loop_half_.secure_) return;
  io_half_->secure_ = std::make_unique<SocketConnection::SecureLayer>(io_half_.get());
  io_half_->secure_->filter = loop_half_.secure_->filter;
  io_half_->secure_->end = std::exchange(loop_half_.secure_->end, nullptr);
  io_half_->secure_->is_secured = true;
}

void ThreadLink::start(plugin::Transport* instance, plugin::ByteView first) {
  const Ref<SocketConnection> half = io_half_;
  half->to_loop_ = Ref<ThreadLink>::share(this);
  half->add_queued(half->out_.bytes());
  half->hub_->add(half.get());
  half->hub_->mark_dirty(half.get());
  half->start_session(instance, this, this, first, {});
  if (half->secure_) half->check_filter_end();
  half->read();
}

void ThreadLink::on_ready(uint32_t events) {
  if (!thread_.is_running()) {
    if (io_half_) thread_.on_ready(io_half_.get(), events);
    return;
  }
  // Epoll reports the socket's state anew to whoever begins to watch it.
  is_watched_by_loop_ = false;
  loop_half_.hub_->executor->unwatch(loop_half_.fd_, &loop_half_);
  forward([](SocketConnection& half) {
    if (!half.hub_->executor->watch(half.fd_, &half)) half.accept_status(watch_error());
  });
}

void ThreadLink::watch_on_loop(SocketConnection* io_half) {
  ThreadLink& link = *io_half->to_loop_;
  if (std::exchange(link.is_watched_by_loop_, true)) return;
  io_half->hub_->executor->unwatch(io_half->fd_, io_half);
  if (!link.loop_half_.hub_->executor->watch(io_half->fd_, &link.loop_half_))
    io_half->accept_status(watch_error());
}

void ThreadLink::forward(UniqueFunction<void(SocketConnection&)> action) {
  bridge().to_io().push([self = Ref<ThreadLink>::share(this), action = std::move(action)]() mutable {
    if (self->io_half_) action(*self->io_half_);
  });
}

// ---- Budgets

// `bytes` may be negative.
bool ThreadLink::charge_for_thread(uint64_t bytes) {
  thread_.charged += bytes;
  return loop_half_.charge(static_cast<int64_t>(bytes));
}

// The transport has the exact figures, so it decides, unless much would pile up before it can.
bool ThreadLink::charge_output(uint64_t bytes) {
  constexpr uint64_t kMaxUnchecked = 1u << 20;
  loop_half_.hub_->io_threads()->count_output(this, bytes);
  in_flight_ += bytes;
  return charge_for_thread(bytes) || bytes < kSlackBytes || in_flight_ - bytes < kMaxUnchecked;
}

uint64_t ThreadLink::free_output_window() const {
  constexpr uint64_t kCallBytes = 1024;  // what a transport charges for an idle call
  const uint64_t used =
      in_flight_ + known_.charged - std::min(known_.charged, kCallBytes * known_.open_calls);
  return std::max(loop_half_.output_window(), used) - used;
}

void ThreadLink::on_core_usage() {
  constexpr uint64_t kGrain = 16u << 10;
  const uint64_t charged = loop_half_.charged_ - known_.charged - in_flight_;
  if (distance(charged, told_charged_) < kGrain && loop_half_.most_calls() == told_calls_) return;
  told_charged_ = charged;
  told_calls_ = loop_half_.most_calls();
  forward([charged, kept = loop_half_.kept_, calls = loop_half_.kept_calls_](SocketConnection& half) {
    half.charged_by_core_ = charged;
    half.kept_ = kept;
    half.kept_calls_ = calls;
  });
}

void ThreadLink::on_transport_usage() {
  if (!io_half_) return;
  const SocketConnection& half = *io_half_;
  const bool has_flipped = half.blocked_ != (reported_.blocked_bytes != 0);
  on_change(has_flipped ? kSlackBytes : distance(half.charged_, reported_.charged));
}

void ThreadLink::send_report(uint64_t delivered) {
  const SocketConnection& half = *io_half_;
  const uint64_t growth = half.charged_ - std::min(half.charged_, reported_.charged);
  reported_ = {half.charged_, half.open_calls(), half.blocked_ ? half.queued_ : 0, half.reader_.sent,
               half.received_};
  // The loop's half keeps this alive until take_back(), which comes later.
  bridge().to_loop().push([this, usage = reported_, delivered] { on_report(usage, delivered); }, growth);
}

void ThreadLink::on_report(const Usage& usage, uint64_t delivered) {
  const Usage before = std::exchange(known_, usage);
  in_flight_ -= delivered;
  thread_.received += usage.received - before.received;
  loop_half_.add_queued(usage.blocked_bytes - before.blocked_bytes);
  loop_half_.blocked_ = usage.blocked_bytes != 0;
  loop_half_.reader_.sent = usage.sent;
  charge_for_thread(usage.charged - before.charged - delivered);
}

// ---- The end

void ThreadLink::hand_back(bool is_graceful) {
  close();
  bridge().to_loop().push([self = Ref<ThreadLink>::share(this), is_graceful, has_eof = io_half_->eof_] {
    self->take_back(is_graceful, has_eof);
  });
  io_half_.reset();
}

void ThreadLink::take_back(bool is_graceful, bool has_eof) {
  loop_half_.to_thread_.reset();
  --thread_.connections;
  on_report({.received = known_.received}, in_flight_);
  loop_half_.eof_ = has_eof;
  if (is_watched_by_loop_)
    loop_half_.hub_->executor->unwatch(loop_half_.fd_, &loop_half_);  // for the events that it dropped
  if (is_graceful && loop_half_.is_live() && loop_half_.hub_->executor->watch(loop_half_.fd_, &loop_half_))
    return loop_half_.close(plugin::CloseMode::kGraceful);
  loop_half_.finish_now({});
}

}  // namespace quorate::host
