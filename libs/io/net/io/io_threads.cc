#include "libs/io/net/io/io_threads.h"

#include <algorithm>

namespace quorate::host {

IoThreads::IoThreads(Hub* main) : main_(*main), threads_(main->options.io_threads) {
  for (auto& thread : threads_) thread = std::make_unique<IoThread>(main);
  if (main_.options.eager_io_threads) start();
}

IoThreads::~IoThreads() { main_.executor->cancel(review_timer_); }

IoThread* IoThreads::least_used() {
  return std::ranges::min_element(threads_, {}, [](const auto& thread) { return thread->connections; })
      ->get();
}

// A thread adds two wake-ups to a request. That pays only if the loop is busy, and its iterations carry much
// for several clients.
void IoThreads::on_turn_end() {
  constexpr uint64_t kManyConnections = 16, kManyBytes = 16u << 10;
  Traffic iteration = std::exchange(iteration_, {});
  for (const auto& thread : threads_) {
    thread->on_main_iteration_end();
    iteration.bytes += std::exchange(thread->received, 0);
  }
  since_review_.writes += iteration.writes;
  since_review_.bytes += iteration.bytes;
  since_review_.connections += iteration.connections;
  const bool is_worth = iteration.connections >= kManyConnections ||
                        (iteration.connections >= 2 && iteration.bytes >= kManyBytes);
  if (is_worth && review_timer_ == 0 && main_.executor->is_busy()) start();
}

void IoThreads::start() {
  constexpr uint64_t kReviewNs = 1'000'000'000;
  for (const auto& thread : threads_) thread->start();
  since_review_ = {};
  if (!main_.options.eager_io_threads)
    review_timer_ = main_.executor->at(main_.now_ns() + kReviewNs, [this] { review(); });
}

void IoThreads::review() {
  constexpr uint64_t kMinWrites = 2500, kBytesPerWrite = 8192, kMinConnections = 50;
  review_timer_ = 0;
  if (since_review_.connections >= kMinConnections &&
      since_review_.writes + since_review_.bytes / kBytesPerWrite >= kMinWrites)
    return start();
  for (const auto& thread : threads_) thread->stop();
}

void IoThreads::close_all() {
  for (const auto& thread : threads_) thread->close_all();
}

uint64_t IoThreads::connections_on_threads() const {
  uint64_t count = 0;
  for (const auto& thread : threads_) count += thread->is_running() ? thread->connections : 0;
  return count;
}

}  // namespace quorate::host
