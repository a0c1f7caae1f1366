#include "mvcc/hash/hash_job.h"

#include <algorithm>

#include "base/assert.h"

namespace quorate::mvcc {

plugin::Status engine_not_open(const EngineSession& engine) {
  return plugin::Status(plugin::Code::kIo, "the engine is not open: " + engine.why());
}

HashJob::HashJob(ReadContext& store, EngineWriter& writer, Caller caller)
    : store_(store),
      writer_(writer),
      caller_(std::move(caller)),
      pin_(store.pins.pin(std::max<int64_t>(store.state.compacted, 0))) {
  result_.compacted = store.state.compacted;
  result_.current_revision = store.state.revision;
}

void HashJob::start(int64_t revision) {
  result_.revision = revision;
  store_.hash_permit().acquire(1, store_.scope().guard([self = keep_alive()](Permit permit) {
    self->permit_ = std::move(permit);
    self->wait_for_engine();
  }));
}

void HashJob::wait_for_engine() {
  if (!is_wanted()) return give_up();
  expired_views_ = 0;
  writer_.flush();
  writer_.when_written_or_full([self = keep_alive()](bool written) { self->hash_engine(written); });
}

void HashJob::run(EngineScan& scan) {
  QUORATE_ASSERT(pin_.held() && engine_.get() == nullptr, "a job runs one scan at a time, until its end");
  store_.engine.with_engine([self = keep_alive(), this, &scan](EngineSession::Handle engine) {
    engine_ = std::move(engine);
    engine_.get() != nullptr ? run_step(scan) : finish(engine_not_open(store_.engine));
  });
}

void HashJob::run_step(EngineScan& scan) {
  store_.runtime.executor->offload(
      Lane::kBulk, [self = keep_alive(), &scan, engine = engine_.get()] { scan.step(engine); },
      store_.scope().guard([self = keep_alive(), &scan] { self->on_step(scan); }));
}

void HashJob::on_step(EngineScan& scan) {
  const bool wanted = is_wanted();
  if (scan.has_more()) report_progress(scan.entries_read());
  if (scan.has_more() && wanted) return run_step(scan);
  const bool may_reopen = scan.status().code() == plugin::Code::kViewExpired;
  scan.drop_view();
  engine_ = EngineSession::Handle();
  if (!wanted) return give_up();
  if (may_reopen && ++expired_views_ < kMaxExpiredViews) return run(scan);
  scan.status().ok() ? on_scanned() : finish(scan.status());
}

void HashJob::report_progress(uint64_t records) {
  progress_.report(records, store_.ledger.contents().records.count);
}

void HashJob::finish(const plugin::Status& status) {
  QUORATE_ASSERT(pin_.held(), "a job ends once");
  if (!status.ok()) {
    result_.error = status.code() == plugin::Code::kCorruption ? ReadError::kCorrupt : ReadError::kEngine;
    result_.text = status.text();
    if (result_.error == ReadError::kCorrupt) store_.engine.report_damage(result_.text);
  }
  pin_.release();
  caller_.done(result_);
  permit_.release();
}

void HashJob::give_up() {
  QUORATE_ASSERT(pin_.held(), "a job ends once");
  pin_.release();
  caller_.done = nullptr;
  permit_.release();
}

}  // namespace quorate::mvcc
