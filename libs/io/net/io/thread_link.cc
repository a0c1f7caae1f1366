#include "libs/io/net/io/thread_link.h"

#include "libs/io/net/io/io_threads.h"

namespace quorate::host {

using plugin::Ref;

ThreadLink::ThreadLink(SocketConnection* loop_half, IoThread* thread, SocketHandoff handoff)
    : BridgedConnection(thread->bridge(), loop_half, thread->main_hub().handler, handoff.options->http),
      io_half_(plugin::make<SocketConnection>(thread->hub(), std::move(handoff), &remote_account())),
      loop_half_(*loop_half),
      thread_(*thread) {
  ++thread_.connections;
  remote_account().set_owner(io_half_.get());
}

void ThreadLink::start(plugin::Transport* instance, plugin::ByteView first, plugin::ByteView rest) {
  std::vector<uint8_t> bytes(first.data, first.data + first.size);
  bytes.insert(bytes.end(), rest.data, rest.data + rest.size);
  bridge().to_io().push([self = Ref<ThreadLink>::share(this), instance, bytes = std::move(bytes)] {
    const Ref<SocketConnection> half = self->io_half_;  // it may be handed back within the call
    half->start_on_thread(self.get(), instance, {bytes.data(), bytes.size()});
  });
}

void ThreadLink::on_ready(uint32_t events) {
  if (!thread_.is_running()) {
    if (io_half_) thread_.on_ready(io_half_.get(), events);
    return;
  }
  // Epoll reports the socket's state anew to whoever begins to watch it.
  is_watched_by_loop_ = false;
  loop_half_.unwatch();
  forward([](SocketConnection& half) { half.accept_status(half.watch()); });
}

void ThreadLink::watch_on_loop() {
  if (std::exchange(is_watched_by_loop_, true)) return;
  io_half_->unwatch();
  io_half_->accept_status(loop_half_.watch());
}

void ThreadLink::forward(UniqueFunction<void(SocketConnection&)> action) {
  bridge().to_io().push([self = Ref<ThreadLink>::share(this), action = std::move(action)]() mutable {
    if (self->io_half_) action(*self->io_half_);
  });
}

void ThreadLink::on_output(uint64_t bytes) { thread_.main_hub().io_threads()->count_output(this, bytes); }

void ThreadLink::on_received(uint64_t bytes) {
  thread_.received += bytes;
  if (thread_.is_running()) AsioExecutor::count_input(bytes);  // otherwise this thread has read them
}

// ---- The end

void ThreadLink::hand_back(bool is_graceful, bool has_eof) {
  close();
  bridge().to_loop().push(
      [self = Ref<ThreadLink>::share(this), is_graceful, has_eof] { self->take_back(is_graceful, has_eof); });
  io_half_.reset();
}

void ThreadLink::take_back(bool is_graceful, bool has_eof) {
  --thread_.connections;
  if (is_watched_by_loop_) loop_half_.unwatch();  // for the events that it dropped
  loop_half_.return_from_thread(is_graceful, has_eof);
}

}  // namespace quorate::host
