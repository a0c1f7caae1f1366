#include "mvcc/engine_session.h"

#include <atomic>
#include <charconv>

#include "base/assert.h"
#include "mvcc/index/index_records.h"
#include "mvcc/partial_entry.h"
#include "runtime/posix_pins.h"
#include "telemetry/log.h"

namespace quorate::mvcc {
namespace {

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

}  // namespace

// Called by the engine's own threads. Until listen(), the store may belong to a worker thread, so events are
// dropped. The next sync or the next failed write makes up for them.
class EngineSession::EventSink final : public plugin::StorageEvents {
 public:
  explicit EventSink(Executor* executor) : executor_(executor) {}
  void listen(std::function<void(plugin::Mark)> durable, std::function<void(const plugin::Status&)> error) {
    on_durable_ = std::move(durable);
    on_error_ = std::move(error);
    is_listening_.store(true, std::memory_order_release);
  }
  void on_durable(plugin::Mark mark) noexcept override {
    if (is_listening_.load(std::memory_order_acquire)) executor_->post([f = on_durable_, mark] { f(mark); });
  }
  void on_background_error(const plugin::Status& status) noexcept override {
    if (is_listening_.load(std::memory_order_acquire))
      executor_->post([f = on_error_, status] { f(status); });
  }
  void on_pressure(uint32_t) noexcept override {}  // stalled writes show in the unsynced bytes

 private:
  Executor* const executor_;
  std::function<void(plugin::Mark)> on_durable_;
  std::function<void(const plugin::Status&)> on_error_;
  std::atomic<bool> is_listening_{false};
};

EngineSession::EngineSession(Runtime runtime, EngineLocation location, const StoreOptions& options,
                             Store::Events& events)
    : runtime_(runtime),
      location_(std::move(location)),
      options_(options),
      events_(events),
      sink_(std::make_unique<EventSink>(runtime.executor)) {}

EngineSession::~EngineSession() {
  scope_.close();
  if (!is_closed_) (void)close();
}

plugin::Status EngineSession::close() {
  is_closed_ = true;
  return store_ ? store_->close() : plugin::Status();
}

plugin::Status EngineSession::open_engine(plugin::Ref<plugin::Store>* store, bool read_only) {
  std::vector<plugin::Option> options;
  for (const auto& [name, value] : location_.options) options.push_back({as_bytes(name), as_bytes(value)});
  plugin::OpenInfo info;
  info.directory = location_.directory.c_str();
  info.keyspaces = kKeyspaces;
  info.read_only = read_only ? 1 : 0;
  info.options = {options.data(), options.size()};
  plugin::Store* out = nullptr;
  plugin::Status status = location_.engine->open(info, sink_.get(), &out);
  if (!status.ok()) return status;
  if (out == nullptr) return plugin::Status(plugin::Code::kInternal, "the engine's open() returned no store");
  *store = plugin::Ref<plugin::Store>::adopt(out);
  if (options_.load) status = options_.load(out);
  if (status.ok()) return status;
  (void)out->close();
  store->reset();
  return status;
}

plugin::Status EngineSession::open(State* state, bool rebuild_index_records) {
  using plugin::Code;
  if (!options_.accept || options_.is_volatile) return open_for_writing(state, rebuild_index_records);
  plugin::Status status = open_engine(&store_, /*read_only=*/true);
  // A new directory looks like that too, and so does one whose creation was interrupted.
  if ((status.code() == Code::kCorruption || status.code() == Code::kNotFound) && !options_.accept({}).ok())
    return {Code::kCorruption, status.text()};
  if (!status.ok()) return open_for_writing(state, rebuild_index_records);
  is_read_only_ = true;
  disk_size_ = store_->approximate_size();
  bool fresh = false;
  status = read_state(store_.get(), state, &fresh);
  if (rebuild_index_records) state->index_records = IndexRecords::kNone;
  return status;
}

plugin::Status EngineSession::make_writable(State* state, bool rebuild_index_records) {
  if (!std::exchange(is_read_only_, false)) return {};
  (void)std::exchange(store_, nullptr)->close();
  const State read = *state;
  plugin::Status status = open_for_writing(state, rebuild_index_records);
  if (!status.ok() || (state->applied == read.applied && state->contents == read.contents)) return status;
  return {plugin::Code::kIo, "the engine has other data for writing than it had for reading; start again"};
}

plugin::Status EngineSession::open_for_writing(State* state, bool rebuild_index_records) {
  plugin::Status status = options_.before_writing ? options_.before_writing() : plugin::Status();
  bool fresh = false;
  if (status.ok()) status = open_without_partial_entry(&store_, state, &fresh);
  if (status.code() == plugin::Code::kNoSpace && store_) {
    batch_at_full_start_ = state->batch;
    is_poisoned_ = true;
    if (rebuild_index_records) state->index_records = IndexRecords::kUnusable;
  } else {
    if (status.ok()) status = convert(state, fresh, rebuild_index_records);
    if (!status.ok()) return status;
  }
  disk_size_ = store_->approximate_size();
  statistics_ = read_statistics(store_.get());
  return {};
}

// kNoSpace with *store set: it is open for reads. After any other error *store is null.
plugin::Status EngineSession::open_with_state(plugin::Ref<plugin::Store>* store, State* state, bool* fresh) {
  const plugin::Status status = open_engine(store);
  const bool is_full = status.code() == plugin::Code::kNoSpace;
  plugin::Status opened = is_full ? open_engine(store, /*read_only=*/true) : status;
  if (opened.ok()) opened = read_state(store->get(), state, fresh);
  if (opened.ok() && !(is_full && *fresh)) return status;
  if (*store) (void)std::exchange(*store, nullptr)->close();
  return status.ok() ? opened : status;
}

// The same, and it removes a partial entry. The engine is then opened again: a handle that has failed must
// not be written, and the removal has used the marks of the next batches.
plugin::Status EngineSession::open_without_partial_entry(plugin::Ref<plugin::Store>* store, State* state,
                                                         bool* fresh) {
  if (plugin::Status s = open_with_state(store, state, fresh); !s.ok() || !state->has_partial_entry) return s;
  const plugin::Status removed = remove_partial_entry(runtime_, store->get(), *state, 0);
  (void)std::exchange(*store, nullptr)->close();
  if (!removed.ok() && removed.code() != plugin::Code::kNoSpace) return removed;
  if (plugin::Status s = open_with_state(store, state, fresh); !s.ok()) return s;
  if (!removed.ok() || !state->has_partial_entry) return removed;
  (void)std::exchange(*store, nullptr)->close();
  return {plugin::Code::kIo, "the engine still has a partly applied entry after its removal"};
}

// An engine that cannot be written, on a full disk for example, must still open for reads.
plugin::Status EngineSession::convert(State* state, bool fresh, bool rebuild) {
  const bool wanted =
      !options_.is_volatile && options_.index_records.value_or(state->index_records != IndexRecords::kNone);
  const IndexRecords goal = wanted ? IndexRecords::kComplete : IndexRecords::kNone;
  if (fresh) state->index_records = goal;
  if (!rebuild && (state->index_records == goal || !options_.index_records)) return {};
  log_info(runtime_.log, wanted ? "writing index records, so that later starts need not read the values"
                                : "removing the index records, which this member is not configured to keep");
  plugin::Status status = convert_index_records(runtime_, store_.get(), wanted, state);
  if (status.ok()) log_info(runtime_.log, wanted ? "wrote the index records" : "removed the index records");
  if (status.ok() || status.code() == plugin::Code::kCorruption) return status;
  log_warn(runtime_.log,
           "cannot convert the index records; this start reads all values, and the next one retries",
           {{"error", status.text()}});
  (void)std::exchange(store_, nullptr)->close();
  status = open_engine(&store_);
  if (status.ok()) status = read_state(store_.get(), state, &fresh);
  if (rebuild) state->index_records = IndexRecords::kUnusable;
  return status;
}

void EngineSession::listen(std::function<void(plugin::Mark)> on_durable,
                           std::function<void(const plugin::Status&)> on_error) {
  sink_->listen(std::move(on_durable), std::move(on_error));
  if (batch_at_full_start_)
    sink_->on_background_error({plugin::Code::kNoSpace, "the engine could be opened only for reads"});
}

void EngineSession::set_state(EngineState state, std::string why) {
  state_ = state;
  why_ = std::move(why);
}

struct EngineSession::Reopening {
  uint64_t space_needed = 0;
  bool is_first_open = false;
  UniqueFunction<void(const plugin::Status&, const State&)> done;
  uint64_t waited_ns = 0;
  plugin::Ref<plugin::Store> store;
  plugin::Status status;
  State state;
};

void EngineSession::reopen(uint64_t space_needed,
                           UniqueFunction<void(const plugin::Status&, const State&)> done) {
  QUORATE_ASSERT(is_poisoned_ && !is_reopening_, "only a failed engine is reopened");
  is_reopening_ = true;
  await_readers(std::make_shared<Reopening>(
      Reopening{space_needed, batch_at_full_start_.has_value(), std::move(done)}));
}

// Overlapping reads leave no gap by themselves, so new ones wait meanwhile. They must not wait for a hash or
// a defragmentation.
void EngineSession::await_readers(const std::shared_ptr<Reopening>& job) {
  constexpr uint64_t kPollNs = 2'000'000, kMaxWaitNs = 200'000'000;
  if (is_closed_) return;
  if (handles_ != 0) {
    job->waited_ns += kPollNs;
    if (job->waited_ns <= kMaxWaitNs) return scope_.after(kPollNs, [this, job] { await_readers(job); });
    job->status = {plugin::Code::kRetryable, "the engine is being read"};
    return end_reopening(*job);
  }
  job->store = std::move(store_);
  auto on_reopened = [this, job] {
    store_ = std::move(job->store);
    lacks_descriptors_ = job->status.code() == plugin::Code::kBusy;
    if (job->status.ok()) {
      is_poisoned_ = false;
      batch_at_full_start_.reset();
    } else if (job->status.code() == plugin::Code::kCorruption) {
      // A member that has peers then fetches their state. A single one retries.
      report_damage("the engine cannot be reopened: " + std::string(job->status.text()));
    }
    end_reopening(*job);
  };
  runtime_.executor->offload(
      Lane::kEngine, [this, job] { job->status = open_again(*job); }, scope_.guard(std::move(on_reopened)));
}

void EngineSession::end_reopening(Reopening& job) {
  is_reopening_ = false;
  job.done(job.status, job.state);
  for (auto& use : std::exchange(waiting_, {})) with_engine(std::move(use));
}

plugin::Status EngineSession::open_again(Reopening& job) {
  // The path would lead to nothing, or to other data.
  if (plugin::Status s = verify_directories(runtime_.files); !s.ok()) return s;
  // A full disk fails the reopening of most engines, and with it every cold read: look before closing.
  uint64_t free = 0;
  if (job.store && job.space_needed != 0 && runtime_.files != nullptr &&
      runtime_.files->free_space(location_.directory.c_str(), &free).ok() && free < job.space_needed)
    return {plugin::Code::kNoSpace, "not enough free disk space"};
  if (job.store) (void)std::exchange(job.store, nullptr)->close();
  bool fresh = false;
  if (job.is_first_open) return open_without_partial_entry(&job.store, &job.state, &fresh);
  plugin::Status status = open_engine(&job.store);
  if (status.ok()) status = read_state(job.store.get(), &job.state, &fresh);
  if (!status.ok() && job.store) (void)std::exchange(job.store, nullptr)->close();
  return status;
}

EngineSession::Handle::~Handle() {
  if (session_ != nullptr && !alive_.expired()) --session_->handles_;
}

void EngineSession::with_engine(UniqueFunction<void(Handle)> use) {
  if (is_reopening_) {
    waiting_.push_back(std::move(use));
    return;
  }
  Handle handle;
  if (store_ && !is_closed_) {
    handle.session_ = this;
    handle.alive_ = scope_.alive();
    handle.store_ = store_;
    ++handles_;
  }
  use(std::move(handle));
}

plugin::Status EngineSession::not_open() const {
  return plugin::Status(lacks_descriptors_ ? plugin::Code::kBusy : plugin::Code::kIo,
                        "the engine is not open: " + why_);
}

void EngineSession::refresh_disk_size(Task done) {
  with_engine([this, done = std::move(done)](Handle handle) mutable {
    if (handle.get() == nullptr) return done();
    auto job = std::make_shared<std::pair<Handle, uint64_t>>(std::move(handle), 0);
    runtime_.executor->offload(
        Lane::kBulk, [job] { job->second = job->first.get()->approximate_size(); },
        scope_.guard([this, job, done = std::move(done)]() mutable {
          disk_size_ = job->second;
          ++size_refreshes_;
          job->first = Handle();
          done();
        }));
  });
}

// A size that was read before a defragmentation ended must not replace the one read after it.
UniqueFunction<void(uint64_t)> EngineSession::expect_disk_size() {
  return [this, refreshes = size_refreshes_](uint64_t size) {
    if (refreshes != size_refreshes_) return refresh_disk_size([] {});
    disk_size_ = size;
  };
}

void EngineSession::refresh_statistics() {
  if (is_closed_ || std::exchange(reading_statistics_, true)) return;
  with_engine([this](Handle handle) {
    reading_statistics_ = handle.get() != nullptr;
    if (!reading_statistics_) return;
    struct Reading {
      Handle handle;
      Store::EngineStatistics statistics;
    };
    auto job = std::make_shared<Reading>(Reading{std::move(handle), {}});
    runtime_.executor->offload(
        Lane::kRead, [job] { job->statistics = read_statistics(job->handle.get()); },
        scope_.guard([this, job] {
          reading_statistics_ = false;
          statistics_ = std::move(job->statistics);
          job->handle = Handle();
        }));
  });
}

}  // namespace quorate::mvcc
