#include "host/net/io/io_threads.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <iterator>
#include <system_error>
#include <thread>

#include "host/loop/lanes.h"

namespace quorate::host {
namespace {

class Descriptor {
 public:
  explicit Descriptor(int fd) : fd_(fd) {
    if (fd < 0) throw std::system_error(errno, std::generic_category(), "cannot start an I/O thread");
  }
  ~Descriptor() { close(fd_); }
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;
  int get() const { return fd_; }

 private:
  const int fd_;
};

void move_all(IoThreads::Sockets* from, IoThreads::Sockets* to) {
  to->insert(to->end(), std::make_move_iterator(from->begin()), std::make_move_iterator(from->end()));
  from->clear();
}

}  // namespace

// An epoll event holds a plain pointer. The reference that keeps its socket alive is the owner's, and after
// remove() one in the inbox, which the thread reads only when it has handled the events that it had fetched.
class IoThreads::Thread {
 public:
  explicit Thread(IoThreads* pool)
      : pool_(*pool), epoll_(epoll_create1(EPOLL_CLOEXEC)), wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    if (!watch(wake_.get(), nullptr))
      throw std::system_error(errno, std::generic_category(), "cannot start an I/O thread");
    thread_ = std::thread([this] { run(); });
  }
  ~Thread() {
    is_stopping_.store(true);
    wake();
    thread_.join();
  }
  Thread(const Thread&) = delete;
  Thread& operator=(const Thread&) = delete;

  bool watch(int fd, IoSocket* socket) const {
    epoll_event event{EPOLLIN | EPOLLRDHUP | EPOLLET, {.ptr = socket}};
    return epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, fd, &event) == 0;
  }
  void unwatch(int fd) const { epoll_ctl(epoll_.get(), EPOLL_CTL_DEL, fd, nullptr); }

  void flush() {
    if (scheduled.empty()) return;
    bool was_asleep = false;
    {
      const std::lock_guard lock(mutex_);
      move_all(&scheduled, &inbox_);
      was_asleep = std::exchange(is_asleep_, false);
    }
    if (was_asleep) wake();
  }

  // The loop's.
  Sockets scheduled;
  uint64_t sockets = 0;

 private:
  // The descriptor is edge-triggered, so nobody reads it.
  void wake() const { eventfd_write(wake_.get(), 1); }

  bool may_sleep() {
    const std::lock_guard lock(mutex_);
    return is_asleep_ = inbox_.empty() && work_.empty();
  }

  void run() {
    become_helper_thread("io");
    std::array<epoll_event, 128> events{};
    Sockets serving;
    while (!is_stopping_.load()) {
      const int count = epoll_wait(epoll_.get(), events.data(), events.size(), may_sleep() ? -1 : 0);
      {
        const std::lock_guard lock(mutex_);
        is_asleep_ = false;
      }
      for (int i = 0; i < count; ++i)
        if (auto* socket = static_cast<IoSocket*>(events[i].data.ptr)) serve(socket, events[i].events);
      pool_.report(&reports_);
      serving.swap(work_);
      {
        const std::lock_guard lock(mutex_);
        move_all(&inbox_, &serving);
      }
      for (const std::shared_ptr<IoSocket>& socket : serving) serve(socket.get(), 0);
      serving.clear();
      pool_.report(&reports_);
    }
  }

  void serve(IoSocket* socket, uint32_t events) {
    const IoSocket::Outcome outcome =
        socket->serve(events, pool_.window_.load(std::memory_order_relaxed), &scratch_);
    if (outcome.report) reports_.push_back(socket->shared_from_this());
    if (outcome.again) work_.push_back(socket->shared_from_this());
  }

  IoThreads& pool_;
  const Descriptor epoll_, wake_;
  std::atomic<bool> is_stopping_ = false;
  std::mutex mutex_;  // guards inbox_ and is_asleep_
  Sockets inbox_;
  bool is_asleep_ = false;
  // The thread's own.
  Sockets work_, reports_;
  IoSocket::Scratch scratch_;
  std::thread thread_;
};

IoThreads::IoThreads(uint32_t count, std::function<void()> on_reports) : on_reports_(std::move(on_reports)) {
  threads_.reserve(count);
  for (uint32_t i = 0; i < count; ++i) threads_.push_back(std::make_unique<Thread>(this));
}

IoThreads::~IoThreads() = default;

bool IoThreads::add(const std::shared_ptr<IoSocket>& socket) {
  const auto idlest = std::min_element(threads_.begin(), threads_.end(),
                                       [](const auto& a, const auto& b) { return a->sockets < b->sockets; });
  socket->thread = static_cast<size_t>(idlest - threads_.begin());
  ++(*idlest)->sockets;
  ++sockets_;
  set_window();
  if ((*idlest)->watch(socket->fd(), socket.get())) return true;
  --(*idlest)->sockets;
  --sockets_;
  return false;
}

void IoThreads::remove(const std::shared_ptr<IoSocket>& socket) {
  Thread& thread = *threads_[socket->thread];
  thread.unwatch(socket->fd());
  --thread.sockets;
  --sockets_;
  set_window();
  schedule(socket);
}

// What is read ahead of the loop is shared out, so that it does not grow with the number of connections.
void IoThreads::set_window() {
  constexpr size_t kForAll = 4u << 20, kLeast = 2u << 10, kMost = 256u << 10;
  window_.store(std::clamp(kForAll / std::max<size_t>(sockets_, 1), kLeast, kMost),
                std::memory_order_relaxed);
}

void IoThreads::schedule(const std::shared_ptr<IoSocket>& socket) {
  threads_[socket->thread]->scheduled.push_back(socket);
}

void IoThreads::flush() {
  for (const std::unique_ptr<Thread>& thread : threads_) thread->flush();
}

void IoThreads::report(Sockets* sockets) {
  if (sockets->empty()) return;
  bool is_first = false;
  {
    const std::lock_guard lock(mutex_);
    is_first = reports_.empty();
    move_all(sockets, &reports_);
  }
  if (is_first) on_reports_();
}

void IoThreads::take_reports(Sockets* out) {
  const std::lock_guard lock(mutex_);
  out->swap(reports_);
}

}  // namespace quorate::host
