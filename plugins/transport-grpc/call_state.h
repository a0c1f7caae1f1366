// Where a call stands with core, and what the next flush must do for it.
//
//   open ── core is told on_end(), or never had the call ──▶ ended ── its memory is freed early ──▶ shed
//
// Usually core is told when the stream closes: as finished once the trailers have left, or as cancelled after
// the peer's reset. A call that has ended earlier ignores core's writes, and stays until its stream closes.
//
// All that a call holds counts towards its connection's memory budget, unread responses included. A write
// that exceeds the budget drops the call's whole queue at once. Core is inside a method of its own then, so
// the call is only marked, and ignores further writes. The next flush sheds it. The session also sheds calls
// whenever it finds itself over the budget: first the one that grew last, then the largest ones. Core gets
// on_end() with Unavailable. A gRPC client gets trailers with that code, which it may retry, or a reset if
// the trailers were submitted before. The connection and its other calls go on, unless so many are shed that
// they count as a flood of resets.
//
// The transport sets no time limit for a peer that does not read. Core may finish the call. The host may
// close a stalled connection when the buffers of all connections are used up, and unanswered keep-alive pings
// close it too. All of its calls then end as lost.
//
// [loop]
#pragma once

#include <cstdint>

#include "common/assertion.h"

namespace quorate::grpc {

class CallState {
 public:
  // Each of these calls into core, and so waits for the flush, when core is not on the stack.
  enum class Task : uint8_t {
    kShed = 1,
    kReportWritable = 2,
    kDeliverHeld = 4,  // the messages for which core has given credit since they arrived
  };

  bool has_ended() const { return stage_ != Stage::kOpen; }
  void end() {
    if (!has_ended()) stage_ = Stage::kEnded;
  }
  // A shed call holds no memory, and counts as none.
  bool is_shed() const { return stage_ == Stage::kShed; }
  void shed() {
    QUORATE_TRANSPORT_ASSERT(has_ended(), "core learns of the end before the call's memory is freed");
    stage_ = Stage::kShed;
  }
  // Whether a write has exceeded the budget, and the call waits for the flush.
  bool is_over_budget() const { return has(Task::kShed); }

  void add(Task task) { tasks_ |= static_cast<uint8_t>(task); }
  // Removes the task, and returns whether the call had it.
  bool take(Task task) {
    const bool had_it = has(task);
    tasks_ &= static_cast<uint8_t>(~static_cast<uint8_t>(task));
    return had_it;
  }

 private:
  enum class Stage : uint8_t { kOpen, kEnded, kShed };

  bool has(Task task) const { return (tasks_ & static_cast<uint8_t>(task)) != 0; }

  Stage stage_ = Stage::kOpen;
  uint8_t tasks_ = 0;
};

}  // namespace quorate::grpc
