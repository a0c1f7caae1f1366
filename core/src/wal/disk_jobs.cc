#include "wal/disk_jobs.h"

#include "base/assert.h"
#include "base/durations.h"
#include "telemetry/log.h"

namespace quorate::wal {

void DiskJobs::run(Lane lane, Work work, Done done) {
  QUORATE_ASSERT(work && done, "a job has work and a callback");
  auto status = std::make_shared<Status>();
  runtime_.executor->offload(
      lane, [status, work = std::move(work)]() mutable { *status = work(); },
      [this, owner = share_owner_(), status, done = std::move(done)]() mutable {
        if (!is_closed_) done(*status);
      });
}

void DiskJobs::run_retrying(Lane lane, Work work, Done done) {
  constexpr uint64_t kPauseNs = 50 * kMillisecond;
  auto shared = std::make_shared<Work>(std::move(work));
  auto attempt = [shared] { return (*shared)(); };
  run(lane, attempt, [this, lane, shared, done = std::move(done)](const Status& status) mutable {
    if (status.code() != plugin::Code::kBusy) return done(status);
    warn_of_descriptors(status);
    // Nothing is done to the directory during the pause, so the owner may go.
    Executor& executor = *runtime_.executor;
    executor.at(executor.clock().monotonic_ns() + kPauseNs, [this, weak = std::weak_ptr<void>(share_owner_()),
                                                             lane, shared, done = std::move(done)]() mutable {
      const auto owner = weak.lock();
      if (owner && !is_closed_) run_retrying(lane, std::move(*shared), std::move(done));
    });
  });
}

void DiskJobs::warn_of_descriptors(const Status& why) {
  if (runtime_.log == nullptr || clock_.monotonic_ns() < next_warning_ns_) return;
  next_warning_ns_ = clock_.monotonic_ns() + 10 * kSecond;
  log_warn(runtime_.log, std::string("the write-ahead log is waiting for a free file descriptor: ") +
                             why.text() + "; raise the limit on open files");
}

}  // namespace quorate::wal
