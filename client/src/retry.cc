#include "retry.h"

#include <algorithm>
#include <array>
#include <condition_variable>
#include <mutex>

#include "client/internal/reason.h"

namespace quorate::client {
namespace {

bool is_refusal_by_member(const Status& status) {
  const Reason reason = reason_of(status);
  return reason == Reason::kMemberRefuses || reason == Reason::kLearner;
}

}  // namespace

std::string_view code_name(Code code) {
  constexpr std::array<std::string_view, 17> kNames = {
      "OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
      "NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
      "Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
      "DataLoss", "Unauthenticated"};
  const auto index = static_cast<size_t>(code);
  return index < kNames.size() ? kNames[index] : "Unknown";
}

std::string Status::to_string() const {
  std::string text(code_name(code));
  if (!message.empty()) text.append(": ").append(message);
  if (!endpoint.empty()) text.append(" (endpoint ").append(endpoint).append(")");
  if (outcome_unknown) text += "; outcome unknown: the write may have been applied";
  return text;
}

Deadline deadline_after(Duration timeout) {
  constexpr std::chrono::hours kCentury(24 * 365 * 100);  // more would overflow the clocks
  if (timeout > kCentury) return kNever;
  return Clock::now() + std::max(timeout, Duration::zero());
}

Duration time_until(Deadline deadline) {
  if (deadline == kNever) return kNoTimeout;
  return std::max(std::chrono::ceil<Duration>(deadline - Clock::now()), Duration::zero());
}

void sleep_until(Deadline deadline, const std::stop_token& stop) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_until(lock, stop, deadline, [] { return false; });
}

Status canceled() { return {Code::kCanceled, "context canceled"}; }
Status timed_out() { return {Code::kDeadlineExceeded, "context deadline exceeded"}; }

bool Backoff::wait(Deadline deadline, const std::stop_token& stop) {
  sleep_until(std::min(deadline, Clock::now() + pause_), stop);
  pause_ = std::min(pause_ * 2, Duration(200));
  return !stop.stop_requested() && Clock::now() < deadline;
}

bool is_member_failure(const Status& status) {
  switch (status.code) {
    case Code::kUnavailable:
    case Code::kDeadlineExceeded:
    case Code::kCanceled:  // by a server that is stopping; callers check their own stop token first
      return true;
    case Code::kUnknown:
    case Code::kInternal:
      return reason_of(status) == Reason::kInterrupted;
    default:
      return is_refusal_by_member(status);
  }
}

bool is_token_refusal(const Status& status) {
  return status.code == Code::kUnauthenticated || reason_of(status) == Reason::kTokenRefused;
}

bool is_certainly_not_applied(const Status& status) {
  if (is_refusal_by_member(status) || is_token_refusal(status)) return true;
  switch (status.code) {
    case Code::kInvalidArgument:
    case Code::kNotFound:
    case Code::kAlreadyExists:
    case Code::kPermissionDenied:
    case Code::kFailedPrecondition:
    case Code::kOutOfRange:
    case Code::kUnimplemented:
      return true;
    case Code::kUnavailable:
      return reason_of(status) == Reason::kNotConnected;
    case Code::kResourceExhausted:
      // Not "database space exceeded": etcd applies the write that crosses the quota.
      return reason_of(status) == Reason::kTooLargeToReceive ||
             status.message.starts_with("etcdserver: the quota of the prefix ");
    default:
      return false;
  }
}

}  // namespace quorate::client
