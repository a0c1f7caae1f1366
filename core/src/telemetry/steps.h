// Divides the time of a unary call into steps. docs/operate/slow-requests.md says what each step means.
//
// [serial] Times are nanoseconds on a member's monotonic clock. Nothing here reads a clock or allocates.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace quorate::telemetry {

enum class Step : uint8_t {
  kAdmission,
  kAuth,
  kLimit,
  kProxy,
  kPropose,
  kLogSync,
  kReplication,
  kReadIndex,
  kApplyWait,
  kRaft,  // the wait for the five before it, until its result divides it
  kStore,
  kSend,
  kOther,
};

struct StepName {
  std::string_view text;   // in the log and in `quoratectl top --slow`
  std::string_view label;  // in metrics and spans
};
// In the order of Step.
inline constexpr auto kStepNames = std::to_array<StepName>({{"admission", "admission"},
                                                            {"auth", "auth"},
                                                            {"limit", "limit"},
                                                            {"proxy", "proxy"},
                                                            {"propose", "propose"},
                                                            {"log sync", "log_sync"},
                                                            {"replication", "replication"},
                                                            {"read index", "read_index"},
                                                            {"apply wait", "apply_wait"},
                                                            {"raft", "raft"},
                                                            {"store", "store"},
                                                            {"send", "send"},
                                                            {"other", "other"}});
static_assert(kStepNames.size() == static_cast<size_t>(Step::kOther) + 1);

// The time of each step, in the order of Step.
using StepTimes = std::array<uint64_t, kStepNames.size()>;

// When a log entry passed each stage at this member. A time that is not known is 0.
struct EntryTimes {
  uint64_t appended_ns = 0;   // it was given to the WAL
  uint64_t durable_ns = 0;    // the WAL had synced it
  uint64_t committed_ns = 0;  // it was queued to be applied
  uint64_t applying_ns = 0;   // its apply began
};

// A step may recur. The steps always add up to total_ns(), because a time before the last one counts nothing.
class Steps {
 public:
  void begin(Step first, uint64_t now_ns) {
    current_ = first;
    began_ns_ = counted_until_ns_ = now_ns;
  }
  // Counts the time that has not been counted yet, up to `until_ns`, for `step`.
  void count(Step step, uint64_t until_ns) {
    if (until_ns <= counted_until_ns_) return;
    times_[static_cast<size_t>(step)] += until_ns - counted_until_ns_;
    counted_until_ns_ = until_ns;
  }
  // Ends the current step, and begins the next.
  void enter(Step next, uint64_t now_ns) {
    count(current_, now_ns);
    current_ = next;
  }
  void end(uint64_t now_ns) { count(current_, now_ns); }

  // These two divide the current step, which has been a wait for Raft, and begin kStore.
  void end_write_wait(const EntryTimes& entry) {
    count(Step::kPropose, entry.appended_ns);
    count(Step::kLogSync, entry.durable_ns);
    count(Step::kReplication, entry.committed_ns);
    count(Step::kApplyWait, entry.applying_ns);
    current_ = Step::kStore;
  }
  // `confirmed_ns` is when the leader's commit index arrived, or 0 if the read has not asked for it.
  void end_read_wait(uint64_t confirmed_ns, uint64_t now_ns) {
    count(Step::kReadIndex, confirmed_ns);
    count(Step::kApplyWait, now_ns);
    current_ = Step::kStore;
  }

  Step current() const { return current_; }
  const StepTimes& times() const { return times_; }
  uint64_t of(Step step) const { return times_[static_cast<size_t>(step)]; }
  uint64_t total_ns() const { return counted_until_ns_ - began_ns_; }

 private:
  StepTimes times_{};
  uint64_t began_ns_ = 0, counted_until_ns_ = 0;
  Step current_ = Step::kOther;
};

}  // namespace quorate::telemetry
