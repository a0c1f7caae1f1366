#include "mvcc/reclaim_timer.h"

#include <memory>
#include <string>
#include <utility>

#include "quorate/plugin/storage_space.h"
#include "telemetry/log.h"

namespace quorate::mvcc {
namespace {

plugin::SpaceReclaimer* reclaimer_of(plugin::Store* store) {
  return static_cast<plugin::SpaceReclaimer*>(store->query(plugin::SpaceReclaimer::kId));
}

}  // namespace

void ReclaimTimer::start() {
  engine_.with_engine([this](EngineSession::Handle handle) {
    if (handle.get() != nullptr && reclaimer_of(handle.get()) != nullptr) schedule(kIntervalNs);
  });
}

void ReclaimTimer::end_callbacks() {
  if (timer_ != 0) runtime_.executor->cancel(std::exchange(timer_, 0));
  scope_.close();
}

void ReclaimTimer::schedule(uint64_t delay_ns) {
  timer_ = runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + delay_ns, [this] {
    timer_ = 0;
    // A handle would keep a failed engine from being reopened.
    if (engine_.state() != EngineState::kHealthy) return schedule(kIntervalNs);
    engine_.with_engine(scope_.guard([this](EngineSession::Handle handle) { step(std::move(handle)); }));
  });
}

void ReclaimTimer::step(EngineSession::Handle handle) {
  plugin::SpaceReclaimer* reclaimer = handle.get() != nullptr ? reclaimer_of(handle.get()) : nullptr;
  if (reclaimer == nullptr) return schedule(kIntervalNs);
  struct Job {
    EngineSession::Handle handle;
    plugin::Status status;
    uint32_t more = 0;
  };
  auto job = std::make_shared<Job>(Job{std::move(handle), {}});
  // Not Lane::kBulk: steps follow each other for seconds, and the log recycles its segments there.
  runtime_.executor->offload(
      Lane::kRead,
      [job, reclaimer, live = live_bytes_] { job->status = reclaimer->reclaim(live, &job->more); },
      [job, done = scope_.guard([this, job] { on_step_done(job->status, job->more != 0); })]() mutable {
        job->handle = EngineSession::Handle();  // on the loop, also if the timer is gone
        done();
      });
}

void ReclaimTimer::on_step_done(const plugin::Status& status, bool has_more) {
  if (!status.ok()) {
    log_warn(runtime_.log, std::string("cannot reclaim disk space; retrying later: ") + status.text());
    return schedule(kRetryNs);
  }
  // Also when idle: the engine's own compactions change its size without a write.
  engine_.refresh_disk_size(scope_.guard([this, has_more] { schedule(has_more ? 0 : kIntervalNs); }));
}

}  // namespace quorate::mvcc
