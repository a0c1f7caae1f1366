#include "mvcc/engine_writer.h"

#include <algorithm>

#include "base/assert.h"
#include "base/buggify.h"
#include "mvcc/index/index_records.h"
#include "mvcc/partial_entry.h"
#include "runtime/posix_pins.h"
#include "telemetry/log.h"

namespace quorate::mvcc {
namespace {
constexpr uint64_t kFirstRetryNs = 50'000'000;
constexpr uint64_t kLastRetryNs = 2'000'000'000;
constexpr uint64_t kSpareBytes = 1u << 20;   // a reopened engine needs room for more than the kept batches
constexpr uint64_t kWriteAtOnce = 8u << 20;  // bytes of one trip to the helper

// Blocking.
plugin::Status write_batch(plugin::Store* store, const WriteBatch& batch) {
  return batch.has_index_records ? write_with_index_records(store, batch.operations(), batch.number())
                                 : store->write(batch.operations(), batch.number());
}
}  // namespace

// What one trip to a helper thread brings back.
struct EngineWriter::Job {
  std::vector<const WriteBatch*> batches;
  size_t written = 0;
  plugin::Status status;
  plugin::Ref<plugin::Store> store;
  uint64_t disk_size = 0;
  uint64_t took_ns = 0;
};

EngineWriter::EngineWriter(Runtime runtime, EngineSession& engine, const StoreOptions& store_options,
                           Store::Events& events)
    : runtime_(runtime),
      engine_(engine),
      limits_(store_options),
      events_(events),
      retry_delay_ns_(kFirstRetryNs) {}

void EngineWriter::start(const State& state) {
  index_records_ = state.index_records;
  entry_state_ = state;
  sealed_index_ = written_index_ = syncing_index_ = state.applied;
  written_number_ = synced_number_ = state.batch;
  kept_.start_after(state.batch);
  // What an engine opens with for writing survives a power cut.
  if (!limits_.is_volatile && !engine_.batch_at_full_start()) synced_index_ = state.applied;
  engine_.listen(scope_.guard([this](plugin::Mark mark) { on_durable(mark); }),
                 scope_.guard([this](const plugin::Status& status) { fail(status); }));
}

EngineWriter::~EngineWriter() {
  // Where there are none, it may be another thread that frees this.
  for (TimerId timer : {seal_timer_, sync_timer_, retry_timer_})
    if (timer != 0) runtime_.executor->cancel(timer);
}

void EngineWriter::end_callbacks() {
  for (TimerId* timer : {&seal_timer_, &sync_timer_, &retry_timer_})
    runtime_.executor->cancel(std::exchange(*timer, 0));
  scope_.close();
}

void EngineWriter::abandon_index_records(const std::string& why) {
  if (index_records_ != IndexRecords::kComplete) return;
  log_error(runtime_.log, "the index records do not match the records; the next start rebuilds them",
            {{"detail", why}});
  index_records_ = IndexRecords::kUnusable;
  changed();
}

// ---- Filling
// --------------------------------------------------------------------------------------------------

void EngineWriter::hold() {
  flush();
  kept_.begin_parts(entry_state_.applied + 1);
}

void EngineWriter::split() {
  if (batch().records().empty()) return;
  if (batch().bytes() < limits_.part_bytes && !buggify("mvcc: an entry spans batches", 500'000)) return;
  seal_batch();
  start_write();
}

void EngineWriter::end_entry(const State& state) {
  entry_state_ = state;
  kept_.end_entry();
  changed();
}

void EngineWriter::end_changes() { changed(); }

void EngineWriter::changed() {
  dirty_ = true;
  if (batch().bytes() >= limits_.write_bytes || due(sealed_index_, entry_state_.applied) ||
      buggify("mvcc: a batch for one entry")) {
    seal();
    start_write();
  } else if (seal_timer_ == 0) {
    uint64_t due = runtime_.executor->clock().monotonic_ns() + limits_.write_interval_ns;
    seal_timer_ = runtime_.executor->at(due, scope_.guard([this] {
      seal_timer_ = 0;
      seal();
      start_write();
    }));
  }
}

void EngineWriter::seal() {
  if (dirty_ && !kept_.in_parts()) seal_batch();
}

void EngineWriter::seal_batch() {
  dirty_ = false;
  runtime_.executor->cancel(std::exchange(seal_timer_, 0));
  State state = entry_state_;
  state.batch = kept_.open_number();
  state.has_partial_entry = kept_.in_parts();
  ledger_.add(batch(), state.revision);
  state.contents = ledger_.contents();
  state.index_records = index_records_;
  batch().has_index_records = index_records_ == IndexRecords::kComplete;
  batch().put_meta(kStateKey, state.encode());
  QUORATE_ASSERT(entry_state_.applied >= sealed_index_, "batches hold the entries in their order");
  batch().last_index = sealed_index_ = entry_state_.applied;
  kept_.seal();
}

void EngineWriter::flush() {
  seal();
  start_write();
}

// ---- Writing
// --------------------------------------------------------------------------------------------------

bool EngineWriter::may_write() const {
  return !engine_.is_poisoned() && !engine_.is_closed() && engine_.state() != EngineState::kFailed;
}

void EngineWriter::start_write() {
  if (writing_ || !may_write()) return;
  auto job = std::make_shared<Job>();
  uint64_t bytes = 0;
  for (uint64_t number = written_number_ + 1; number < kept_.open_number(); ++number) {
    if (bytes > kWriteAtOnce || (bytes != 0 && buggify("mvcc: one batch for a trip to the engine", 300'000)))
      break;
    bytes += job->batches.emplace_back(&kept_.sealed(number))->bytes();
  }
  if (job->batches.empty()) return;
  writing_ = true;
  write_began_ns_ = runtime_.executor->clock().monotonic_ns();
  job->store = engine_.store();
  runtime_.executor->offload(
      Lane::kEngine,
      [job, clock = limits_.stopwatch] {
        const uint64_t began = clock->monotonic_ns();
        for (const WriteBatch* batch : job->batches) {
          job->status = buggify("mvcc: the engine is busy") ? plugin::Status(plugin::Code::kRetryable, "busy")
                                                            : write_batch(job->store.get(), *batch);
          if (!job->status.ok()) return;
          ++job->written;
        }
        job->took_ns = clock->monotonic_ns() - began;
      },
      scope_.guard([this, job] { on_written(*job); }));
}

void EngineWriter::on_written(Job& job) {
  QUORATE_ASSERT(writing_ && job.batches.front()->number() == written_number_ + 1,
                 "the engine gets one batch after the other, without a gap");
  writing_ = false;
  for (const WriteBatch* batch : std::span(job.batches).first(job.written)) {
    written_number_ = batch->number();
    written_index_ = batch->last_index;
    unsynced_bytes_ += batch->bytes();
  }
  if (!job.status.ok()) {
    fail(job.status);
  } else {
    metrics().write_duration.observe(job.took_ns);
    retry_delay_ns_ = kFirstRetryNs;
    if (engine_.state() != EngineState::kHealthy && !engine_.is_poisoned())
      set_state(EngineState::kHealthy, "");
    if (buggify("mvcc: the engine is reopened", 2'000)) fail(plugin::Status(plugin::Code::kIo, "for a test"));
  }
  if (limits_.is_volatile)
    on_durable(written_number_);
  else
    arm_sync();
  notify_written();
  start_write();
}

void EngineWriter::notify_written() {
  const auto is_due = [this](const Waiting& w) {
    return w.batch <= written_number_ || (!w.waits_for_space && engine_.state() == EngineState::kNoSpace);
  };
  while (!when_written_.empty()) {
    // The batches ascend: but for want of space only the first can be due.
    const auto end =
        engine_.state() == EngineState::kNoSpace ? when_written_.end() : when_written_.begin() + 1;
    const auto at = std::find_if(when_written_.begin(), end, is_due);
    if (at == end) return;
    Waiting waiting = std::move(*at);
    when_written_.erase(at);
    waiting.done(waiting.batch <= written_number_);
  }
}

void EngineWriter::await_written(bool waits_for_space, UniqueFunction<void(bool)> done) {
  const uint64_t number = dirty_ ? kept_.open_number() : kept_.open_number() - 1;
  when_written_.push_back({number, waits_for_space, std::move(done)});
  if (number <= written_number_ || engine_.state() == EngineState::kNoSpace)
    runtime_.executor->post(scope_.guard([this] { notify_written(); }));
}

void EngineWriter::when_written(Task done) {
  await_written(true, [done = std::move(done)](bool) mutable { done(); });
}

void EngineWriter::when_written_or_full(UniqueFunction<void(bool)> done) {
  await_written(false, std::move(done));
}

// ---- Syncing
// --------------------------------------------------------------------------------------------------

void EngineWriter::arm_sync() {
  if (written_number_ <= synced_number_ || syncing_ || engine_.is_poisoned()) return;
  const uint64_t now = runtime_.executor->clock().monotonic_ns();
  const uint64_t at = due(syncing_index_, written_index_)
                          ? std::max(now, sync_began_ns_ + limits_.sync_pause_ns)
                          : now + limits_.sync_interval_ns;
  if (unsynced_bytes_ >= limits_.sync_bytes || at == now || buggify("mvcc: the engine is synced early"))
    return start_sync();
  if (sync_timer_ != 0 && sync_at_ns_ <= at) return;
  runtime_.executor->cancel(sync_timer_);
  sync_at_ns_ = at;
  sync_timer_ = runtime_.executor->at(at, scope_.guard([this] {
    sync_timer_ = 0;
    start_sync();
  }));
}

void EngineWriter::start_sync() {
  if (syncing_ || !may_write()) return;
  runtime_.executor->cancel(std::exchange(sync_timer_, 0));
  syncing_ = true;
  sync_began_ns_ = runtime_.executor->clock().monotonic_ns();
  unsynced_bytes_ = 0;
  syncing_index_ = written_index_;
  auto job = std::make_shared<Job>();
  job->store = engine_.store();
  runtime_.executor->offload(
      Lane::kEngineSync,
      [job, number = written_number_, clock = limits_.stopwatch, files = runtime_.files] {
        const uint64_t began = clock->monotonic_ns();
        // A sync in a deleted directory would fail the engine, whose open files may be the only copy.
        const plugin::Status found = verify_directories(files);
        job->status =
            found.ok() ? job->store->sync(number) : plugin::Status(plugin::Code::kRetryable, found.text());
        job->took_ns = clock->monotonic_ns() - began;
        job->disk_size = job->store->approximate_size();
      },
      scope_.guard([this, job, number = written_number_, on_size = engine_.expect_disk_size()]() mutable {
        syncing_ = false;
        metrics().sync_duration.observe(job->took_ns);
        on_size(job->disk_size);
        // A sync on a handle that was found bad meanwhile proves nothing: what it has is learnt by reopening.
        if (job->status.ok() && !engine_.is_poisoned())
          on_durable(number);
        else if (!job->status.ok())
          fail(job->status);
        arm_sync();
        for (Task& task : std::exchange(after_sync_, {})) task();
      }));
}

void EngineWriter::sync_now(Task done) {
  if (engine_.state() != EngineState::kHealthy) return done();
  flush();
  when_written_or_full([this, done = std::move(done)](bool) mutable {
    if (!syncing_) return sync_written(std::move(done));
    // The sync in flight may have begun before the last write.
    after_sync_.emplace_back([this, done = std::move(done)]() mutable { sync_written(std::move(done)); });
  });
}

void EngineWriter::sync_written(Task done) {
  if (written_number_ > synced_number_) start_sync();
  if (!syncing_) return done();
  after_sync_.push_back(std::move(done));
}

void EngineWriter::on_durable(uint64_t number) {
  number = std::min(number, written_number_);
  if (number <= synced_number_) return;
  QUORATE_ASSERT(kept_.first_number() == synced_number_ + 1, "exactly the unsynced batches are kept");
  synced_number_ = number;
  Index index = kept_.sealed(number).last_index;
  const bool was_paused = must_pause_parts();
  kept_.release(number);
  if (was_paused && !must_pause_parts() && events_.on_parts_may_go_on) events_.on_parts_may_go_on();
  if (limits_.is_volatile || index <= synced_index_) return;
  synced_index_ = index;
  if (events_.on_synced) events_.on_synced(index);
}

// ---- Failure
// --------------------------------------------------------------------------------------------------

void EngineWriter::set_state(EngineState state, std::string why) {
  const bool was_paused = must_pause_parts();
  const EngineState before = engine_.state();
  engine_.set_state(state, std::move(why));
  if (before == state) return;
  if (was_paused && events_.on_parts_may_go_on) events_.on_parts_may_go_on();
  if (events_.on_engine) events_.on_engine(engine_.state(), engine_.why());
}

void EngineWriter::fail(const plugin::Status& status) {
  if (engine_.state() == EngineState::kFailed || engine_.is_closed()) return;
  if (status.code() != plugin::Code::kRetryable) {
    engine_.poison();
    const bool full = status.code() == plugin::Code::kNoSpace;
    std::string why = std::string(plugin::code_name(status.code())) + ": " + status.text();
    if (full)
      why += "; waiting for " + std::to_string(space_needed()) + " bytes of space in " + engine_.directory();
    set_state(full ? EngineState::kNoSpace : EngineState::kRecovering, std::move(why));
    if (full) runtime_.executor->post(scope_.guard([this] { notify_written(); }));
  }
  retry_later();
}

// Not the memory that the batches take, which may be twice as much: the disk may never have that.
uint64_t EngineWriter::space_needed() const { return kSpareBytes + kept_.payload(); }

void EngineWriter::retry_later() {
  if (retry_timer_ != 0) return;
  uint64_t due = runtime_.executor->clock().monotonic_ns() + retry_delay_ns_;
  retry_delay_ns_ = std::min(retry_delay_ns_ * 2, kLastRetryNs);
  retry_timer_ = runtime_.executor->at(due, scope_.guard([this] {
    retry_timer_ = 0;
    if (engine_.is_poisoned())
      try_reopen();
    else
      start_write();
    arm_sync();
  }));
}

void EngineWriter::try_reopen() {
  if (engine_.is_reopening() || engine_.is_closed()) return;
  if (writing_ || syncing_) return retry_later();
  engine_.reopen(engine_.state() == EngineState::kNoSpace ? space_needed() : 0,
                 [this](const plugin::Status& status, const State& state) {
                   status.ok() ? on_reopened(state) : fail(status);
                 });
}

void EngineWriter::on_reopened(const State& state) {
  const uint64_t oldest = kept_.first_number();
  if (state.batch + 1 < oldest || state.batch >= kept_.open_number()) {
    return set_state(EngineState::kFailed,
                     "the engine in " + engine_.directory() + " was reopened at entry " +
                         std::to_string(state.applied.value) + " (batch " + std::to_string(state.batch) +
                         "), but batches are kept from " + std::to_string(oldest) +
                         " on: its state must be rebuilt from the log");
  }
  written_number_ = state.batch;
  written_index_ = state.applied;
  if (written_number_ + 1 == kept_.open_number()) set_state(EngineState::kHealthy, "");
  notify_written();
  start_write();
  arm_sync();
}

uint64_t EngineWriter::writing_since_ns() const {
  return std::min(writing_ ? write_began_ns_ : UINT64_MAX, syncing_ ? sync_began_ns_ : UINT64_MAX);
}

// ---- The end
// --------------------------------------------------------------------------------------------------

plugin::Status EngineWriter::close() {
  seal();
  if (!engine_.store()) {
    (void)engine_.close();
    return plugin::Status(plugin::Code::kIo, "the engine could not be reopened: " + engine_.why());
  }
  State state;
  bool fresh = false;
  plugin::Status status = read_state(engine_.store().get(), &state, &fresh);
  for (uint64_t number = kept_.first_number(); number < kept_.open_number(); ++number) {
    if (!status.ok() || engine_.is_poisoned()) break;
    if (number > state.batch) status = write_batch(engine_.store().get(), kept_.sealed(number));
  }
  const uint64_t last = kept_.open_number() - 1;
  if (status.ok() && !engine_.is_poisoned() && !limits_.is_volatile && last > synced_number_)
    status = engine_.store()->sync(last);
  plugin::Status closed = engine_.close();
  if (engine_.is_poisoned())
    return plugin::Status(plugin::Code::kIo, "the engine had failed: " + engine_.why());
  return status.ok() ? closed : status;
}

}  // namespace quorate::mvcc
