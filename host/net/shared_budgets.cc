// The budgets that all connections share, and the review that keeps anybody from waiting for them for ever
// (ADR 30).
#include <algorithm>

#include "host/net/connection.h"

namespace quorate::host {
namespace {

constexpr uint64_t kThrottledResponseBytes = 8u << 10;  // smaller ones ignore the budget of unread responses
constexpr uint64_t kProvenReaderAllowance = 2u << 20, kAllowanceStep = 256u << 10;
constexpr uint32_t kThrottledReviews = 2, kStalledReviews = 20;

}  // namespace

bool SocketConnection::shared_budgets_allow(uint64_t bytes) {
  const NetOptions& options = hub_->options;
  const uint64_t all = charged_by_all() + bytes;
  const bool is_over_total = all > options.total_budget && charged_ + bytes > options.fair_share;
  const bool is_throttled = bytes >= kThrottledResponseBytes && hub_->unread > options.unread_budget;
  if (!is_client_) return !is_over_total && !(is_throttled && blocked_);

  // Large responses leave the last quarter to requests, new watches and small responses.
  const bool is_short = all > options.total_budget / 4 * 3;
  if (is_over_total || (is_short && much_unread() + bytes > options.fair_share)) {
    reader_.was_starved = reader_.was_starved || (is_over_total && bytes <= options.fair_share);
    hub_->review_budgets_soon(true);
    return false;
  }
  if (!is_throttled) return true;
  if (blocked_) return false;
  const uint64_t allowance = std::max(reader_.allowance, reader_.is_proven() ? kProvenReaderAllowance : 0);
  if (much_unread() <= (is_short ? 0 : allowance)) return true;
  reader_.was_throttled = true;
  hub_->review_budgets_soon(is_short);
  return false;
}

// How far core may write ahead of an I/O thread. If the client stops reading, all of that stays in memory.
uint64_t SocketConnection::output_window() const {
  constexpr uint64_t kMaxBytes = 512u << 10;  // what a hub can send to one client in an iteration
  const NetOptions& options = hub_->options;
  if (blocked_ || hub_->charged > options.total_budget / 2) return 0;
  if (hub_->unread > options.unread_budget && !reader_.is_proven()) return 0;
  return reader_.sent >= kMaxBytes ? kMaxBytes : 0;
}

SocketConnection::Review SocketConnection::review() {
  const bool has_progressed = std::exchange(reader_.has_progressed, false);
  const bool was_throttled = std::exchange(reader_.was_throttled, false);
  // Its own watches can keep a client above its fair share, with nothing to read.
  const bool is_starved = std::exchange(reader_.was_starved, false) && charged_ > hub_->options.fair_share;
  const uint64_t unread = much_unread();
  const bool is_stalled = state_ == State::kOpen && (unread != 0 ? !has_progressed : is_starved);
  reader_.stalled_reviews = is_stalled ? reader_.stalled_reviews + 1 : 0;
  reader_.throttled_reviews = was_throttled ? reader_.throttled_reviews + 1 : 0;
  return {this, unread, charged_, reader_.stalled_reviews, reader_.throttled_reviews};
}

void SocketConnection::raise_allowance() {
  reader_.allowance = std::max(reader_.allowance, much_unread()) + kAllowanceStep;
  reader_.throttled_reviews = 0;
}

void SocketConnection::close_as_stalled() {
  const std::string why = "the buffers of all connections are used up, and this one holds " +
                          std::to_string(charged_) +
                          " bytes without progress; make the client read, or raise --memory-bytes";
  hub_->log.write(CauseLog::Cause::kStalled, now_ns(), "closed a stalled connection", remote_, why);
  ++hub_->closed_as_stalled;
  abort(plugin::Status(plugin::Code::kBusy, why));
}

void Hub::review_budgets_soon(bool is_short) {
  is_short_of_memory_ = is_short_of_memory_ || is_short;
  if (is_main && budget_timer_ == 0)
    budget_timer_ = executor->at(now_ns() + options.budget_review_ns, [this] { review_budgets(); });
}

void Hub::review_budgets() {
  using Review = SocketConnection::Review;
  budget_timer_ = 0;
  std::vector<Review> stalled;
  Review longest_throttled;
  for (SocketConnection* connection : all) {
    if (!connection->is_client()) continue;
    const Review review = connection->review();
    if (review.stalled_reviews >= kStalledReviews) stalled.push_back(review);
    if (review.throttled_reviews > longest_throttled.throttled_reviews) longest_throttled = review;
  }
  // A client may have paused one stream and wait for another. One at a time, because it may not read either.
  if (longest_throttled.throttled_reviews >= kThrottledReviews)
    longest_throttled.connection->raise_allowance();

  const uint64_t target = options.total_budget / 2;
  is_short_of_memory_ = is_short_of_memory_ && charged > target;
  if (!is_short_of_memory_) return;
  std::sort(stalled.begin(), stalled.end(), [](const Review& a, const Review& b) {
    return std::pair(a.unread, a.charged) > std::pair(b.unread, b.charged);
  });
  uint64_t left = charged;
  for (const Review& review : stalled) {
    // One that has nothing to read is served again as soon as there is any space.
    if (left <= (review.unread != 0 ? target : options.total_budget - options.fair_share)) break;
    review.connection->close_as_stalled();
    left -= review.charged;
  }
  review_budgets_soon(false);
}

}  // namespace quorate::host
