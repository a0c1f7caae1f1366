#include "libs/io/bridge/mailbox.h"

#include <algorithm>
#include <iterator>

namespace quorate::host {

void Mailbox::Batch::clear() {
  constexpr size_t kCapacityToKeep = 2048;
  if (std::max(tasks.capacity(), buffers.capacity()) > kCapacityToKeep) *this = {};
  tasks.clear();
  buffers.clear();
}

void Mailbox::push(Task task, uint64_t bytes) {
  constexpr uint64_t kTaskBytes = 512;  // so that backlog() also bounds the receiver's time
  if (filling_.tasks.empty()) {
    sender_->defer([weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->flush();
    });
  }
  filling_.tasks.push_back(std::move(task));
  filling_bytes_ += kTaskBytes + bytes;
}

void Mailbox::attach(plugin::View<plugin::Buffer> buffers) {
  for (const plugin::Buffer& buffer : buffers) filling_.buffers.push_back(buffer);
}

void Mailbox::flush() {
  if (filling_.tasks.empty()) return;
  {
    const std::lock_guard lock(mutex_);
    backlog_.fetch_add(std::exchange(filling_bytes_, 0), std::memory_order_relaxed);
    if (!sent_.tasks.empty()) {  // the receiver was notified already
      std::ranges::move(filling_.tasks, std::back_inserter(sent_.tasks));
      std::ranges::move(filling_.buffers, std::back_inserter(sent_.buffers));
      return filling_.clear();
    }
    std::swap(filling_, sent_);
  }
  receiver_->post([weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->run();
  });
}

plugin::View<plugin::Buffer> Mailbox::take_attached(uint64_t count) {
  return {running_.buffers.data() + std::exchange(next_buffer_, next_buffer_ + count), count};
}

bool Mailbox::run() {
  {
    const std::lock_guard lock(mutex_);
    if (sent_.tasks.empty()) return false;
    std::swap(sent_, running_);
    backlog_.store(0, std::memory_order_relaxed);
  }
  run_tasks();
  return true;
}

void Mailbox::run_in_place() {
  if (backlog() != 0) run();
  std::swap(filling_, running_);
  filling_bytes_ = 0;
  run_tasks();
}

void Mailbox::run_tasks() {
  next_buffer_ = 0;
  for (Task& task : running_.tasks) {
    task();
    task = nullptr;
  }
  running_.clear();
}

}  // namespace quorate::host
