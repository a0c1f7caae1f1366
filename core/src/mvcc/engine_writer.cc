#include "mvcc/engine_writer.h"

#include <algorithm>
#include <charconv>

#include "base/assert.h"
#include "base/buggify.h"
#include "base/mutant.h"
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
Store::EngineStatistics read_statistics(plugin::Store* store) {
  struct Sink final : plugin::StatisticsSink {
    void statistic(plugin::ByteView name, plugin::ByteView value) noexcept override {
      constexpr size_t kMaxCount = 256, kMaxNameBytes = 128;
      double number = 0;
      const char* end = value.chars() + value.size;
      const auto parsed = std::from_chars(value.chars(), end, number);
      if (parsed.ec == std::errc() && parsed.ptr == end && found.size() < kMaxCount &&
          name.size <= kMaxNameBytes)
        found[std::string(name.chars(), name.size)] = number;
    }
    Store::EngineStatistics found;
  } sink;
  store->statistics(&sink);
  return std::move(sink.found);
}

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
  State state;
  bool fresh = false;
  uint64_t disk_size = 0;
  uint64_t space_needed = 0;
  uint64_t took_ns = 0;
};

// Called by the engine's own threads.
class EngineWriter::EventSink final : public plugin::StorageEvents {
 public:
  EventSink(Executor* executor, EngineWriter* writer)
      : executor_(executor), writer_(writer), alive_(writer->alive_) {}
  // Until then the writer may be in the hands of a helper thread. An event that is lost is made up for: by
  // the next sync, or the next write, which fails.
  void listen() { listening_.store(true, std::memory_order_release); }
  void on_durable(plugin::Mark mark) noexcept override {
    if (!listening_.load(std::memory_order_acquire)) return;
    executor_->post([writer = writer_, alive = alive_, mark] {
      if (!alive.expired()) writer->on_durable(mark);
    });
  }
  void on_background_error(const plugin::Status& status) noexcept override {
    if (!listening_.load(std::memory_order_acquire)) return;
    executor_->post([writer = writer_, alive = alive_, status] {
      if (!alive.expired()) writer->fail(status);
    });
  }
  void on_pressure(uint32_t) noexcept override {}  // writes that stall show in kept_bytes()

 private:
  Executor* executor_;
  EngineWriter* writer_;
  std::weak_ptr<bool> alive_;
  std::atomic<bool> listening_{false};
};

void EngineWriter::listen() {
  sink_->listen();
  if (batch_at_full_start_)
    sink_->on_background_error({plugin::Code::kNoSpace, "the engine could be opened only for reads"});
}

EngineWriter::EngineWriter(Runtime runtime, plugin::Engine* engine, std::string directory,
                           std::vector<std::pair<std::string, std::string>> options,
                           const StoreOptions& store_options, Store::Events events)
    : runtime_(runtime),
      engine_(plugin::Ref<plugin::Engine>::share(engine)),
      directory_(std::move(directory)),
      options_(std::move(options)),
      limits_(store_options),
      events_(std::move(events)),
      sink_(std::make_unique<EventSink>(runtime.executor, this)),
      retry_delay_ns_(kFirstRetryNs) {
  if (limits_.metrics == nullptr) limits_.metrics = std::make_shared<telemetry::StoreMetrics>();
  if (limits_.stopwatch == nullptr) limits_.stopwatch = &runtime.executor->clock();
}

EngineWriter::~EngineWriter() {
  // Where there are none, it may be another thread that frees this.
  for (TimerId timer : {seal_timer_, sync_timer_, retry_timer_})
    if (timer != 0) runtime_.executor->cancel(timer);
  alive_.reset();
  if (store_ && !closed_) (void)store_->close();
}

void EngineWriter::end_callbacks() {
  for (TimerId* timer : {&seal_timer_, &sync_timer_, &retry_timer_})
    runtime_.executor->cancel(std::exchange(*timer, 0));
  alive_.reset();
}

plugin::Status EngineWriter::open_engine(plugin::Ref<plugin::Store>* store, bool read_only) {
  std::vector<plugin::Option> options;
  for (const auto& [name, value] : options_) options.push_back({bytes_of(name), bytes_of(value)});
  plugin::OpenInfo info;
  info.directory = directory_.c_str();
  info.keyspaces = kKeyspaces;
  info.read_only = read_only ? 1 : 0;
  info.options = {options.data(), options.size()};
  plugin::Store* out = nullptr;
  plugin::Status status = engine_->open(info, sink_.get(), &out);
  if (!status.ok()) return status;
  if (out == nullptr) return plugin::Status(plugin::Code::kInternal, "the engine's open() returned no store");
  *store = plugin::Ref<plugin::Store>::adopt(out);
  if (limits_.load) status = limits_.load(out);
  if (status.ok()) return status;
  (void)out->close();
  store->reset();
  return status;
}

void EngineWriter::abandon_index_records(const std::string& why) {
  if (index_records_ != IndexRecords::kComplete) return;
  log_error(runtime_.log, "the index records do not match the records; the next start rebuilds them",
            {{"detail", why}});
  index_records_ = IndexRecords::kUnusable;
  changed();
}

plugin::Status EngineWriter::open(State* state, bool* fresh, bool rebuild_index_records) {
  using plugin::Code;
  if (!limits_.accept || limits_.is_volatile || QUORATE_MUTANT(139))
    return open_for_writing(state, fresh, rebuild_index_records);
  plugin::Status status = open_engine(&store_, /*read_only=*/true);
  // A new directory looks like that too, and so does one whose creation was interrupted.
  if ((status.code() == Code::kCorruption || status.code() == Code::kNotFound) && !limits_.accept({}).ok())
    return {Code::kCorruption, status.text()};
  if (!status.ok()) return open_for_writing(state, fresh, rebuild_index_records);
  is_read_only_ = true;
  disk_size_ = store_->approximate_size();
  status = read_state(store_.get(), state, fresh);
  if (rebuild_index_records) state->index_records = IndexRecords::kNone;
  return status;
}

plugin::Status EngineWriter::make_writable(State* state, bool rebuild_index_records) {
  if (!std::exchange(is_read_only_, false)) return {};
  (void)std::exchange(store_, nullptr)->close();
  const State read = *state;
  bool fresh = false;
  plugin::Status status = open_for_writing(state, &fresh, rebuild_index_records);
  if (!status.ok() || (state->applied == read.applied && state->contents == read.contents)) return status;
  return {plugin::Code::kIo, "the engine has other data for writing than it had for reading; start again"};
}

plugin::Status EngineWriter::open_for_writing(State* state, bool* fresh, bool rebuild_index_records) {
  plugin::Status status = limits_.before_writing ? limits_.before_writing() : plugin::Status();
  if (status.ok()) status = open_without_partial_entry(&store_, state, fresh);
  if (status.code() == plugin::Code::kNoSpace && store_ && !QUORATE_MUTANT(174)) {
    batch_at_full_start_ = state->batch;
    poisoned_ = true;
    if (rebuild_index_records) state->index_records = IndexRecords::kUnusable;
  } else {
    if (status.ok()) status = convert(state, *fresh, rebuild_index_records);
    if (!status.ok()) return status;
  }
  index_records_ = state->index_records;
  entry_state_ = *state;
  sealed_index_ = written_index_ = syncing_index_ = state->applied;
  written_number_ = synced_number_ = state->batch;
  filling_ = std::make_unique<WriteBatch>(state->batch + 1);
  disk_size_ = store_->approximate_size();
  statistics_ = read_statistics(store_.get());
  // What an engine opens with for writing survives a power cut.
  if (!limits_.is_volatile && !batch_at_full_start_) synced_index_ = state->applied;
  return {};
}

// ---- Filling
// --------------------------------------------------------------------------------------------------

void EngineWriter::hold() {
  flush();
  held_ = true;
  held_entry_ = entry_state_.applied + 1;
}

void EngineWriter::split() {
  if (filling_->records().empty()) return;
  if (filling_->bytes() < limits_.part_bytes && !buggify("mvcc: an entry spans batches", 500'000)) return;
  seal_batch();
  start_write();
}

void EngineWriter::end_entry(const State& state) {
  entry_state_ = state;
  held_ = false;
  changed();
}

void EngineWriter::end_changes() { changed(); }

void EngineWriter::changed() {
  dirty_ = true;
  if (filling_->bytes() >= limits_.write_bytes || due(sealed_index_, entry_state_.applied) ||
      buggify("mvcc: a batch for one entry")) {
    seal();
    start_write();
  } else if (seal_timer_ == 0) {
    uint64_t due = runtime_.executor->clock().monotonic_ns() + limits_.write_interval_ns;
    seal_timer_ = runtime_.executor->at(due, guarded([this] {
                                          seal_timer_ = 0;
                                          seal();
                                          start_write();
                                        }));
  }
}

void EngineWriter::seal() {
  if (dirty_ && !held_) seal_batch();
}

void EngineWriter::seal_batch() {
  dirty_ = false;
  runtime_.executor->cancel(std::exchange(seal_timer_, 0));
  State state = entry_state_;
  state.batch = filling_->number();
  if (QUORATE_MUTANT(27)) state.applied = state.applied - 1;
  state.has_partial_entry = held_ && !QUORATE_MUTANT(165);
  ledger_.add(*filling_, state.revision);
  state.contents = ledger_.contents();
  state.index_records = index_records_;
  filling_->has_index_records = index_records_ == IndexRecords::kComplete;
  filling_->put_meta(kStateKey, state.encode());
  filling_->last_index = sealed_index_ = entry_state_.applied;
  kept_bytes_ += filling_->bytes();
  Revision newest = kept_.empty() ? Revision() : kept_.back().newest;
  if (!filling_->records().empty()) newest = filling_->records().back().revision;
  kept_.push_back({std::move(filling_), Phase::kSealed, newest, held_entry_});
  filling_ = std::make_unique<WriteBatch>(state.batch + 1);
  if (held_entry_) count_held();
  if (!held_) held_entry_ = Index();
}

void EngineWriter::count_held() {
  largest_held_ = 0;
  Index entry;
  uint64_t bytes = 0;
  for (const Slot& slot : kept_) {
    if (std::exchange(entry, slot.held) != slot.held) bytes = 0;
    bytes += slot.batch->bytes();
    if (entry) largest_held_ = std::max(largest_held_, bytes);
  }
}

void EngineWriter::flush() {
  seal();
  start_write();
}

// ---- Writing
// --------------------------------------------------------------------------------------------------

void EngineWriter::start_write() {
  if (writing_ || poisoned_ || reopening_ || state_ == EngineState::kFailed || closed_) return;
  auto job = std::make_shared<Job>();
  uint64_t bytes = 0;
  for (Slot& slot : kept_) {
    if (slot.phase != Phase::kSealed) continue;
    if (bytes > kWriteAtOnce || (bytes != 0 && buggify("mvcc: one batch for a trip to the engine", 300'000)))
      break;
    slot.phase = Phase::kWriting;
    job->batches.push_back(slot.batch.get());
    bytes += slot.batch->bytes();
  }
  if (job->batches.empty()) return;
  writing_ = true;
  write_began_ns_ = runtime_.executor->clock().monotonic_ns();
  job->store = store_;
  runtime_.executor->offload(
      Lane::kEngine,
      [job, clock = limits_.stopwatch] {
        const uint64_t began = clock->monotonic_ns();
        for (const WriteBatch* batch : job->batches) {
          const plugin::View<plugin::WriteOp> all = batch->operations();  // the state record is the last
          if (QUORATE_MUTANT(26)) (void)job->store->write({&all.data[all.size - 1], 1}, batch->number());
          job->status = buggify("mvcc: the engine is busy") ? plugin::Status(plugin::Code::kRetryable, "busy")
                                                            : write_batch(job->store.get(), *batch);
          if (!job->status.ok()) return;
          ++job->written;
        }
        job->took_ns = clock->monotonic_ns() - began;
      },
      guarded([this, job] { on_written(*job); }));
}

void EngineWriter::on_written(Job& job) {
  writing_ = false;
  size_t done = 0;
  for (Slot& slot : kept_) {
    if (slot.phase != Phase::kWriting) continue;
    bool written = done++ < job.written;
    slot.phase = written ? Phase::kWritten : Phase::kSealed;
    if (!written) continue;
    written_number_ = slot.batch->number();
    written_index_ = slot.batch->last_index;
    unsynced_bytes_ += slot.batch->bytes();
  }
  if (!job.status.ok()) {
    fail(job.status);
  } else {
    metrics().write_duration.observe(job.took_ns);
    retry_delay_ns_ = kFirstRetryNs;
    if (state_ != EngineState::kHealthy && !poisoned_) set_state(EngineState::kHealthy, "");
    if (buggify("mvcc: the engine is reopened", 2'000)) fail(plugin::Status(plugin::Code::kIo, "for a test"));
  }
  if (limits_.is_volatile || QUORATE_MUTANT(25))
    on_durable(written_number_);
  else
    arm_sync();
  notify_written();
  start_write();
}

void EngineWriter::notify_written() {
  const auto is_due = [this](const Waiting& w) {
    return w.batch <= written_number_ || (!w.waits_for_space && state_ == EngineState::kNoSpace);
  };
  while (!when_written_.empty()) {
    // The batches ascend: but for want of space only the first can be due.
    const auto end = state_ == EngineState::kNoSpace ? when_written_.end() : when_written_.begin() + 1;
    const auto at = std::find_if(when_written_.begin(), end, is_due);
    if (at == end) return;
    Waiting waiting = std::move(*at);
    when_written_.erase(at);
    waiting.done(waiting.batch <= written_number_);
  }
}

void EngineWriter::await_written(bool waits_for_space, UniqueFunction<void(bool)> done) {
  const uint64_t number = dirty_ ? filling_->number() : filling_->number() - 1;
  when_written_.push_back({number, waits_for_space, std::move(done)});
  if (number <= written_number_ || state_ == EngineState::kNoSpace)
    runtime_.executor->post(guarded([this] { notify_written(); }));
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
  if (written_number_ <= synced_number_ || syncing_ || poisoned_ || reopening_) return;
  const uint64_t now = runtime_.executor->clock().monotonic_ns();
  const uint64_t at = due(syncing_index_, written_index_)
                          ? std::max(now, sync_began_ns_ + limits_.sync_pause_ns)
                          : now + limits_.sync_interval_ns;
  if (unsynced_bytes_ >= limits_.sync_bytes || at == now || buggify("mvcc: the engine is synced early"))
    return start_sync();
  if (sync_timer_ != 0 && sync_at_ns_ <= at) return;
  runtime_.executor->cancel(sync_timer_);
  sync_at_ns_ = at;
  sync_timer_ = runtime_.executor->at(at, guarded([this] {
                                        sync_timer_ = 0;
                                        start_sync();
                                      }));
}

void EngineWriter::start_sync() {
  if (syncing_ || poisoned_ || reopening_ || closed_ || state_ == EngineState::kFailed) return;
  runtime_.executor->cancel(std::exchange(sync_timer_, 0));
  syncing_ = true;
  sync_began_ns_ = runtime_.executor->clock().monotonic_ns();
  unsynced_bytes_ = 0;
  syncing_index_ = written_index_;
  auto job = std::make_shared<Job>();
  job->store = store_;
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
      guarded([this, job, number = written_number_, refreshes = size_refreshes_] {
        syncing_ = false;
        metrics().sync_duration.observe(job->took_ns);
        // A size that was read before a defragmentation ended must not replace the one read after it.
        if (refreshes == size_refreshes_)
          disk_size_ = job->disk_size;
        else
          refresh_disk_size([] {});
        // A sync on a handle that was found bad meanwhile proves nothing: what it has is learnt by reopening.
        if (job->status.ok() && !poisoned_)
          on_durable(number);
        else if (!job->status.ok())
          fail(job->status);
        arm_sync();
        for (Task& task : std::exchange(after_sync_, {})) task();
      }));
}

void EngineWriter::sync_now(Task done) {
  if (state_ != EngineState::kHealthy) return done();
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
  synced_number_ = number;
  size_t count = 0;
  while (count < kept_.size() && kept_[count].batch->number() <= number) ++count;
  release(count);
}

void EngineWriter::release(size_t count) {
  if (count == 0) return;
  Index index = kept_[count - 1].batch->last_index;
  if (QUORATE_MUTANT(57) && count < kept_.size()) index = kept_[count].batch->last_index;
  const bool was_paused = must_pause_parts();
  for (; count > 0; --count) {
    kept_bytes_ -= kept_.front().batch->bytes();
    kept_.pop_front();
  }
  if (largest_held_ != 0) count_held();
  if (was_paused && !must_pause_parts() && events_.on_parts_may_go_on) events_.on_parts_may_go_on();
  if (limits_.is_volatile || index <= synced_index_) return;
  synced_index_ = index;
  if (events_.on_synced) events_.on_synced(index);
}

void EngineWriter::refresh_disk_size(Task done) {
  with_engine([this, done = std::move(done)](Handle handle) mutable {
    if (handle.get() == nullptr) return done();
    auto job = std::make_shared<std::pair<Handle, uint64_t>>(std::move(handle), 0);
    runtime_.executor->offload(
        Lane::kBulk, [job] { job->second = job->first.get()->approximate_size(); },
        guarded([this, job, done = std::move(done)]() mutable {
          disk_size_ = job->second;
          ++size_refreshes_;
          job->first = Handle();
          done();
        }));
  });
}

void EngineWriter::refresh_statistics() {
  if (closed_ || std::exchange(reading_statistics_, true)) return;
  with_engine([this](Handle handle) {
    reading_statistics_ = handle.get() != nullptr;
    if (!reading_statistics_) return;
    struct Reading {
      Handle handle;
      Store::EngineStatistics statistics;
    };
    auto job = std::make_shared<Reading>(Reading{std::move(handle), {}});
    runtime_.executor->offload(
        Lane::kRead, [job] { job->statistics = read_statistics(job->handle.get()); }, guarded([this, job] {
          reading_statistics_ = false;
          statistics_ = std::move(job->statistics);
          job->handle = Handle();
        }));
  });
}

// ---- Failure
// --------------------------------------------------------------------------------------------------

void EngineWriter::set_state(EngineState state, std::string why) {
  why_ = std::move(why);
  const bool was_paused = must_pause_parts();
  if (std::exchange(state_, state) == state) return;
  if (was_paused && events_.on_parts_may_go_on) events_.on_parts_may_go_on();
  if (events_.on_engine) events_.on_engine(state_, why_);
}

void EngineWriter::fail(const plugin::Status& status) {
  if (state_ == EngineState::kFailed || closed_) return;
  if (status.code() != plugin::Code::kRetryable) {
    poisoned_ = true;
    const bool full = status.code() == plugin::Code::kNoSpace;
    std::string why = std::string(plugin::code_name(status.code())) + ": " + status.text();
    if (full) why += "; waiting for " + std::to_string(space_needed()) + " bytes of space in " + directory_;
    set_state(full ? EngineState::kNoSpace : EngineState::kRecovering, std::move(why));
    if (full) runtime_.executor->post(guarded([this] { notify_written(); }));
  }
  retry_later();
}

// Not the memory that the batches take, which may be twice as much: the disk may never have that.
uint64_t EngineWriter::space_needed() const {
  uint64_t bytes = kSpareBytes + filling_->payload();
  for (const Slot& slot : kept_) bytes += slot.batch->payload();
  return bytes;
}

void EngineWriter::retry_later() {
  if (retry_timer_ != 0) return;
  uint64_t due = runtime_.executor->clock().monotonic_ns() + retry_delay_ns_;
  retry_delay_ns_ = std::min(retry_delay_ns_ * 2, kLastRetryNs);
  retry_timer_ = runtime_.executor->at(due, guarded([this] {
                                         retry_timer_ = 0;
                                         if (poisoned_)
                                           try_reopen();
                                         else
                                           start_write();
                                         arm_sync();
                                       }));
}

void EngineWriter::try_reopen() {
  if (reopening_ || closed_) return;
  reopening_ = true;  // new readers wait from here on; those that are out delay it
  if (writing_ || syncing_ || handles_ != 0) {
    reopening_ = false;
    retry_later();
    return;
  }
  auto job = std::make_shared<Job>();
  job->store = std::move(store_);
  job->space_needed = state_ == EngineState::kNoSpace ? space_needed() : 0;
  runtime_.executor->offload(
      Lane::kEngine,
      [this, job, is_first_open = batch_at_full_start_.has_value()] {
        // The path would lead to nothing, or to other data.
        if (job->status = verify_directories(runtime_.files); !job->status.ok()) return;
        // A full disk fails the reopening of most engines, and with it every cold read: look before closing.
        uint64_t free = 0;
        if (job->store && job->space_needed != 0 && runtime_.files != nullptr &&
            runtime_.files->free_space(directory_.c_str(), &free).ok() && free < job->space_needed) {
          job->status = plugin::Status(plugin::Code::kNoSpace, "not enough free disk space");
          return;
        }
        if (job->store) (void)job->store->close();
        job->store.reset();
        if (is_first_open) {
          job->status = open_without_partial_entry(&job->store, &job->state, &job->fresh);
        } else {
          job->status = open_engine(&job->store);
          if (job->status.ok()) job->status = read_state(job->store.get(), &job->state, &job->fresh);
          if (!job->status.ok() && job->store) (void)std::exchange(job->store, nullptr)->close();
        }
        job->written = job->status.ok() ? 1 : 0;
      },
      guarded([this, job] { on_reopened(*job); }));
}

void EngineWriter::on_reopened(Job& job) {
  reopening_ = false;
  store_ = std::move(job.store);
  lacks_descriptors_ = job.status.code() == plugin::Code::kBusy;
  if (job.written == 0) {
    // What is damaged does not mend itself: whoever has others takes their state. Alone it is tried again.
    if (job.status.code() == plugin::Code::kCorruption)
      report_damage("the engine cannot be reopened: " + std::string(job.status.text()));
    fail(job.status);
  } else {
    uint64_t oldest = kept_.empty() ? filling_->number() : kept_.front().batch->number();
    uint64_t newest = filling_->number() - 1;
    poisoned_ = false;
    batch_at_full_start_.reset();
    if (job.state.batch + 1 < oldest || job.state.batch > newest) {
      set_state(EngineState::kFailed, "the engine in " + directory_ + " was reopened at entry " +
                                          std::to_string(job.state.applied.value) + " (batch " +
                                          std::to_string(job.state.batch) + "), but batches are kept from " +
                                          std::to_string(oldest) +
                                          " on: its state must be rebuilt from the log");
    } else {
      for (Slot& slot : kept_)
        slot.phase = slot.batch->number() <= job.state.batch ? Phase::kWritten : Phase::kSealed;
      written_number_ = job.state.batch;
      written_index_ = job.state.applied;
      if (written_number_ + 1 == filling_->number()) set_state(EngineState::kHealthy, "");
      notify_written();
      start_write();
      arm_sync();
    }
  }
  std::vector<UniqueFunction<void(Handle)>> waiting = std::move(waiting_);
  waiting_.clear();
  for (auto& use : waiting) with_engine(std::move(use));
}

// ---- Reading
// --------------------------------------------------------------------------------------------------

EngineWriter::Handle::~Handle() {
  if (writer_ != nullptr && !alive_.expired()) --writer_->handles_;
}

void EngineWriter::with_engine(UniqueFunction<void(Handle)> use) {
  if (reopening_) {
    waiting_.push_back(std::move(use));
    return;
  }
  Handle handle;
  if (store_ && !closed_) {
    handle.writer_ = this;
    handle.alive_ = alive_;
    handle.store_ = store_;
    ++handles_;
  }
  use(std::move(handle));
}

void EngineWriter::begin_read() {
  if (reads_++ == 0) read_progress_ns_ = runtime_.executor->clock().monotonic_ns();
}

void EngineWriter::end_read() {
  --reads_;
  read_progress_ns_ = runtime_.executor->clock().monotonic_ns();
}

uint64_t EngineWriter::writing_since_ns() const {
  return std::min(writing_ ? write_began_ns_ : UINT64_MAX, syncing_ ? sync_began_ns_ : UINT64_MAX);
}

plugin::Status EngineWriter::not_open() const {
  return plugin::Status(lacks_descriptors_ ? plugin::Code::kBusy : plugin::Code::kIo,
                        "the engine is not open: " + why_);
}

bool EngineWriter::find(Revision revision, plugin::ByteView* record) const {
  if (filling_->find(revision, record)) return true;
  auto at = std::lower_bound(kept_.begin(), kept_.end(), revision,
                             [](const Slot& slot, Revision r) { return slot.newest < r; });
  return at != kept_.end() && at->batch->find(revision, record);
}

Revision EngineWriter::kept_from() const {
  for (const Slot& slot : kept_)
    if (!slot.batch->records().empty()) return slot.batch->records().front().revision;
  return filling_->records().empty() ? Revision{INT64_MAX, 0} : filling_->records().front().revision;
}

// ---- The end
// --------------------------------------------------------------------------------------------------

plugin::Status EngineWriter::close() {
  seal();
  closed_ = true;
  if (!store_) return plugin::Status(plugin::Code::kIo, "the engine could not be reopened: " + why_);
  State state;
  bool fresh = false;
  plugin::Status status = read_state(store_.get(), &state, &fresh);
  for (const Slot& slot : kept_) {
    if (!status.ok() || poisoned_) break;
    if (slot.batch->number() > state.batch) status = write_batch(store_.get(), *slot.batch);
  }
  const uint64_t last = filling_->number() - 1;
  if (status.ok() && !poisoned_ && !limits_.is_volatile && last > synced_number_) status = store_->sync(last);
  // So that an older release can open the engine after a clean stop.
  if (status.ok() && !poisoned_ && held_) {
    status = read_state(store_.get(), &state, &fresh);
    if (status.ok()) status = remove_partial_entry(runtime_, store_.get(), state, last);
  }
  plugin::Status closed = store_->close();
  if (poisoned_) return plugin::Status(plugin::Code::kIo, "the engine had failed: " + why_);
  return status.ok() ? closed : status;
}

}  // namespace quorate::mvcc
