#include "host/net/io/thread_link.h"

#include <cerrno>

#include "host/net/io/io_threads.h"

namespace quorate::host {
namespace {

plugin::Status watch_error() { return socket_error("cannot register the socket with epoll", errno); }

}  // namespace

using plugin::Ref;

bool ThreadLink::hand_over(SocketConnection* connection, plugin::Transport* transport, plugin::ByteView first,
                           plugin::ByteView rest) {
  IoThreads* const threads = connection->hub_->io_threads();
  if (threads == nullptr || !connection->is_client()) return false;
  if (connection->secure_ && !connection->secure_->can_hand_off()) return false;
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
      thread_(*thread) {
  ++thread_.connections;
  remote_account().set_owner(io_half_.get());
  io_half_->account_ = &remote_account();
  io_half_->input_ = loop_half_.input_.hand_off();
  if (loop_half_.secure_)
    io_half_->secure_ = std::make_unique<SecureLayer>(io_half_->output_, loop_half_.secure_->hand_off());
}

void ThreadLink::start(plugin::Transport* instance, plugin::ByteView first) {
  const Ref<SocketConnection> half = io_half_;
  half->to_loop_ = Ref<ThreadLink>::share(this);
  half->output_.count_in(&half->hub_->queued);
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

void ThreadLink::on_output(uint64_t bytes) { loop_half_.hub_->io_threads()->count_output(this, bytes); }

void ThreadLink::on_received(uint64_t bytes) {
  thread_.received += bytes;
  if (thread_.is_running()) AsioExecutor::count_input(bytes);  // otherwise this thread has read them
}

// ---- The end

void ThreadLink::hand_back(bool is_graceful) {
  close();
  bridge().to_loop().push(
      [self = Ref<ThreadLink>::share(this), is_graceful, has_eof = io_half_->input_.has_ended()] {
        self->take_back(is_graceful, has_eof);
      });
  io_half_.reset();
}

void ThreadLink::take_back(bool is_graceful, bool has_eof) {
  loop_half_.to_thread_.reset();
  --thread_.connections;
  if (has_eof) loop_half_.input_.end();
  if (is_watched_by_loop_)
    loop_half_.hub_->executor->unwatch(loop_half_.fd_, &loop_half_);  // for the events that it dropped
  if (is_graceful && loop_half_.is_live() && loop_half_.hub_->executor->watch(loop_half_.fd_, &loop_half_))
    return loop_half_.close(plugin::CloseMode::kGraceful);
  loop_half_.finish_now({});
}

}  // namespace quorate::host
