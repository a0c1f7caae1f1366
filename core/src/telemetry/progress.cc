#include "telemetry/progress.h"

#include <algorithm>
#include <string>

#include "telemetry/log.h"

namespace quorate::telemetry {

Progress::Progress(const Runtime& runtime, std::string_view message, std::string_view unit)
    : log_(runtime.log),
      clock_(&runtime.executor->clock()),
      on_progress_(runtime.on_progress),
      message_(message),
      unit_(unit),
      began_ns_(clock_->monotonic_ns()),
      logged_ns_(began_ns_) {}

void Progress::report(uint64_t done, uint64_t total) {
  const uint64_t now = clock_->monotonic_ns();
  if (now < logged_ns_ + kIntervalNs) return;
  logged_ns_ = now;
  if (on_progress_ != nullptr) on_progress_();
  const std::string share = total == 0 ? "" : std::to_string(std::min(done, total) * 100 / total) + "%";
  log_info(
      log_, message_,
      {{unit_, done}, LogField::if_present("done", share), {"seconds", (now - began_ns_) / 1'000'000'000}});
}

}  // namespace quorate::telemetry
