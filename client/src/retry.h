// Deadlines, and the rules that decide what may be retried.
#pragma once

#include <chrono>
#include <stop_token>

#include "client/internal/reason.h"
#include "quorate/client/options.h"
#include "quorate/client/status.h"

namespace quorate::client {

using Clock = std::chrono::steady_clock;
using Deadline = Clock::time_point;

inline constexpr Deadline kNever = Deadline::max();

Deadline deadline_after(Duration timeout);
// Never negative. kNoTimeout for kNever.
Duration time_until(Deadline deadline);
// Returns early on a stop request.
void sleep_until(Deadline deadline, const std::stop_token& stop);

Status canceled();
Status timed_out();

// Growing pauses between attempts.
class Backoff {
 public:
  // False if the deadline has passed or a stop was requested.
  bool wait(Deadline deadline, const std::stop_token& stop);

 private:
  Duration pause_{2};
};

// A new login may help.
bool is_token_refusal(const Status& status);
// The request never left the client, or the server refused it before applying anything.
bool is_certainly_not_applied(const Status& status);

}  // namespace quorate::client
