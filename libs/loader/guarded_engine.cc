#include "libs/loader/guarded_engine.h"

#include <unistd.h>

#include <algorithm>
#include <boost/intrusive/list.hpp>
#include <chrono>
#include <mutex>
#include <optional>
#include <string_view>

#include "libs/io/watchdog/exit_permit.h"
#include "libs/io/watchdog/hang_rule.h"
#include "libs/io/watchdog/probe.h"
#include "quorate/plugin/bytes.h"
#include "quorate/plugin/storage_load.h"
#include "quorate/plugin/storage_space.h"

namespace quorate::host {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::LogLevel;
using plugin::Mark;
using plugin::Ref;
using plugin::Status;
using plugin::View;
using std::chrono::nanoseconds;

constexpr nanoseconds kSecond = std::chrono::seconds(1);
constexpr int kLongCallFactor = 60;
constexpr char kCaller[] = "host/storage";

enum class Pace {
  kRead,
  kWrite,       // may wait for a compaction, whose own limit applies meanwhile
  kLong,        // depends on the amount of data
  kCompaction,  // likewise
};

class Guard;

// A call into the plugin, from construction to destruction.
struct Call : boost::intrusive::list_base_hook<> {
  Call(Guard* owner, const char* method_name, Pace method_pace);
  Call(const Call&) = delete;
  ~Call();

  Guard* const guard;
  const char* const method;
  const Pace pace;
  Call* const outer;
  std::atomic<bool> made_progress{true};  // since the watchdog's last tick
  Hang hang;                              // the watchdog's
};

thread_local Call* current_call = nullptr;

// What an engine shares with its stores and views. [thread-safe]
class Guard {
 public:
  Guard(std::string name, uint64_t timeout_ns, LogSink* log)
      : name_(std::move(name)),
        timeout_(std::min<uint64_t>(timeout_ns, INT64_MAX / kLongCallFactor)),
        tick_(timeout_ns == 0 ? kSecond : std::clamp(timeout_ / 4, kSecond / 100, kSecond)),
        log_(log) {}

  void start_watchdog() {
    std::call_once(started_, [this] { probe_.emplace(tick_, [this] { on_tick(); }); });
  }
  void enter(Call& call) {
    const std::lock_guard lock(mutex_);
    calls_.push_back(call);
  }
  void leave(Call& call) {
    const std::lock_guard lock(mutex_);
    calls_.erase(calls_.iterator_to(call));
  }

  Status error(Code code, std::string_view what) const {
    return Status(code, name_ + ": " + std::string(what));
  }
  Status named(const Status& status) const {
    if (status.ok()) return status;
    if (status.code() <= Code::kInternal)
      return error(status.code(), status.text_size() != 0 ? status.text() : plugin::code_name(status.code()));
    return error(Code::kInternal,
                 "unknown status code " + std::to_string(static_cast<uint32_t>(status.code())));
  }

  template <typename F>
  Status run(const char* method, Pace pace, F body) {
    const Call call(this, method, pace);
    return named(body());
  }

  void log(LogLevel level, const char* message, const std::string& what) const {
    log_->write(level, kCaller, message, json_fields({{"plugin", name_}, {"error", what}}));
  }
  [[noreturn]] void exit(const std::string& what) const {
    log(LogLevel::kFatal, "the storage plugin failed; a restart replays the write-ahead log", what);
    log_->flush(500);
    _exit(1);
  }

 private:
  void on_tick() {
    const std::lock_guard lock(mutex_);
    const bool compacting =
        std::any_of(calls_.begin(), calls_.end(), [](const Call& c) { return c.pace == Pace::kCompaction; });
    nanoseconds longest_read(0);
    for (Call& call : calls_) {
      if (call.made_progress.exchange(false) || (compacting && call.pace == Pace::kWrite))
        call.hang = {};
      else
        add_tick(call);
      if (call.pace == Pace::kRead) longest_read = std::max(longest_read, call.hang.waited);
    }
    stuck_read_ns = static_cast<uint64_t>(longest_read.count());
  }

  void add_tick(Call& call) const {
    const int factor = call.pace == Pace::kLong || call.pace == Pace::kCompaction ? kLongCallFactor : 1;
    call.hang = after_tick(call.hang, tick_, {10 * kSecond * factor, timeout_ * factor}, may_exit());
    const std::string what = std::string(call.method) + " has not returned for " +
                             std::to_string(call.hang.waited / kSecond) + " s; check the disk";
    if (call.hang.action == Hang::Action::kExit) exit(what + ", or raise --storage-call-timeout");
    if (call.hang.action == Hang::Action::kStay)
      log(LogLevel::kError, "a call to the storage plugin hangs", what + "; " + kStaysText);
    if (call.hang.action == Hang::Action::kWarn)
      log(LogLevel::kWarn, "a call to the storage plugin is slow", what);
  }

  const std::string name_;
  const nanoseconds timeout_, tick_;
  LogSink* const log_;
  std::mutex mutex_;  // guards calls_
  boost::intrusive::list<Call> calls_;
  std::once_flag started_;
  std::optional<Probe> probe_;  // last: it uses the rest
};

Call::Call(Guard* owner, const char* method_name, Pace method_pace)
    : guard(owner), method(method_name), pace(method_pace), outer(std::exchange(current_call, this)) {
  guard->enter(*this);
}

Call::~Call() {
  guard->leave(*this);
  current_call = outer;
}

// Passes on the results of one read until one breaks the contract. It is the read's Call, too.
class CheckedSink final : public plugin::ReadSink {
 public:
  // Of get() or multi_get() for `keys` keys, or else of a scan.
  CheckedSink(Guard* guard, const char* method, plugin::ReadSink* sink, uint64_t keys,
              const plugin::ScanOptions* scan = nullptr)
      : call_(guard, method, Pace::kRead), sink_(sink), keys_(keys), scan_(scan) {}

  uint32_t entry(uint64_t position, uint32_t found, ByteView key, ByteView value) noexcept override {
    if (stopped_) return 0;
    call_.made_progress.store(true, std::memory_order_relaxed);
    if ((key.data == nullptr && !key.empty()) || (value.data == nullptr && !value.empty()))
      return refuse(Code::kInternal, " returned a null pointer");
    if (scan_ == nullptr && (position >= keys_ || count_ >= keys_))
      return refuse(Code::kInternal, " returned a result that was not asked for");
    // Damaged keys look like this in an engine without checksums, and corruption starts a repair.
    if (scan_ != nullptr && !is_next(as_text(key)))
      return refuse(Code::kCorruption, " returned a key out of order or out of range");
    ++count_;
    const uint32_t more = sink_->entry(position, found, key, value);
    stopped_ = more == 0 && scan_ != nullptr;
    return more;
  }

  // The read's outcome, given what the plugin returned.
  Status outcome(const Status& status) {
    if (status.ok() && !stopped_ && count_ < keys_)
      refuse(Code::kInternal, " returned ok without all results");
    return violation_.ok() ? call_.guard->named(status) : violation_;
  }

 private:
  bool is_next(std::string_view key) {
    if (key < as_text(scan_->begin) || (!scan_->end.empty() && key >= as_text(scan_->end))) return false;
    if (count_ != 0 && (scan_->reverse != 0 ? key >= last_key_ : key <= last_key_)) return false;
    last_key_ = key;
    return true;
  }
  uint32_t refuse(Code code, const char* what) {
    violation_ = call_.guard->error(code, std::string(call_.method) + what);
    stopped_ = true;
    return 0;
  }

  Call call_;
  plugin::ReadSink* const sink_;
  const uint64_t keys_;
  const plugin::ScanOptions* const scan_;
  uint64_t count_ = 0;
  bool stopped_ = false;
  std::string last_key_;
  Status violation_;
};

class GuardedView final : public plugin::Counted<plugin::ReadView> {
 public:
  GuardedView(std::shared_ptr<Guard> guard, Ref<plugin::ReadView> view)
      : guard_(std::move(guard)), view_(std::move(view)) {}
  ~GuardedView() override {
    const Call call(guard_.get(), "release() of a view", Pace::kRead);
    view_.reset();
  }

  Mark mark() noexcept override { return view_->mark(); }
  Status get(uint32_t keyspace, ByteView key, plugin::ReadSink* sink) noexcept override {
    CheckedSink checked(guard_.get(), "get()", sink, 1);
    return checked.outcome(view_->get(keyspace, key, &checked));
  }
  Status multi_get(uint32_t keyspace, View<ByteView> keys, plugin::ReadSink* sink) noexcept override {
    CheckedSink checked(guard_.get(), "multi_get()", sink, keys.size);
    return checked.outcome(view_->multi_get(keyspace, keys, &checked));
  }
  Status scan(const plugin::ScanOptions& options, plugin::ReadSink* sink) noexcept override {
    CheckedSink checked(guard_.get(), "scan()", sink, 0, &options);
    return checked.outcome(view_->scan(options, &checked));
  }

 private:
  const std::shared_ptr<Guard> guard_;
  Ref<plugin::ReadView> view_;
};

class GuardedStore final : public plugin::Counted<plugin::Store>,
                           public plugin::SpaceReclaimer,
                           public plugin::BulkLoader,
                           private plugin::StorageEvents {
 public:
  GuardedStore(std::shared_ptr<Guard> guard, plugin::StorageEvents* events)
      : guard_(std::move(guard)), events_(events) {}
  ~GuardedStore() override {
    const Call call(guard_.get(), "release() of the store", Pace::kLong);
    store_.reset();
  }

  Status open(plugin::Engine* engine, const plugin::OpenInfo& info) {
    plugin::Store* store = nullptr;
    Status s = guard_->run("open()", Pace::kLong, [&] { return engine->open(info, this, &store); });
    if (!s.ok()) return s;
    store_ = Ref<plugin::Store>::adopt(store);
    if (!store_) return guard_->error(Code::kInternal, "open() returned no store");
    reclaimer_ = static_cast<SpaceReclaimer*>(store_->query(SpaceReclaimer::kId));
    loader_ = static_cast<BulkLoader*>(store_->query(BulkLoader::kId));
    return s;
  }

  void* query(const char* id) noexcept override {
    if (loader_ != nullptr && std::string_view(id) == BulkLoader::kId) return static_cast<BulkLoader*>(this);
    const bool is_offered = reclaimer_ != nullptr && std::string_view(id) == SpaceReclaimer::kId;
    return is_offered ? static_cast<SpaceReclaimer*>(this) : nullptr;
  }

  Status write(View<plugin::WriteOp> batch, Mark mark) noexcept override {
    Status s = guard_->run("write()", Pace::kWrite, [&] { return store_->write(batch, mark); });
    // The core repeats such a write without logging it.
    const bool is_retried = s.code() == Code::kRetryable;
    if (!std::exchange(is_retried_, is_retried) && is_retried)
      guard_->log(LogLevel::kWarn, "the storage plugin postponed a write; retrying", s.text());
    if (!s.ok() || batch.empty() || !is_missing(batch[batch.size - 1])) return s;
    return guard_->error(Code::kIo, "write() returned ok, but a new view does not have the batch");
  }
  Status sync(Mark mark) noexcept override {
    return guard_->run("sync()", Pace::kWrite, [&] { return store_->sync(mark); });
  }
  Mark durable_mark() noexcept override { return store_->durable_mark(); }

  Status new_read_view(plugin::ReadView** out) noexcept override {
    plugin::ReadView* view = nullptr;
    Status s = guard_->run("new_read_view()", Pace::kRead, [&] { return store_->new_read_view(&view); });
    if (!s.ok()) return s;
    if (view == nullptr) return guard_->error(Code::kInternal, "new_read_view() returned no view");
    *out = plugin::make<GuardedView>(guard_, Ref<plugin::ReadView>::adopt(view)).detach();
    return s;
  }
  Status compact(uint32_t keyspace, ByteView begin, ByteView end) noexcept override {
    return guard_->run("compact()", Pace::kCompaction, [&] { return store_->compact(keyspace, begin, end); });
  }
  Status reclaim(uint64_t live_bytes, uint32_t* more) noexcept override {
    return guard_->run("reclaim()", Pace::kLong, [&] { return reclaimer_->reclaim(live_bytes, more); });
  }
  Status load(View<plugin::WriteOp> puts) noexcept override {
    return guard_->run("load()", Pace::kWrite, [&] { return loader_->load(puts); });
  }
  Status finish_load() noexcept override {
    return guard_->run("finish_load()", Pace::kLong, [&] { return loader_->finish_load(); });
  }
  uint64_t approximate_size() noexcept override {
    const Call call(guard_.get(), "approximate_size()", Pace::kWrite);
    return store_->approximate_size();
  }
  void statistics(plugin::StatisticsSink* sink) noexcept override {
    const Call call(guard_.get(), "statistics()", Pace::kWrite);
    store_->statistics(sink);
  }
  Status close() noexcept override {
    return guard_->run("close()", Pace::kLong, [&] { return store_->close(); });
  }

 private:
  // The core ends each batch with its state record, so this costs one small read. A read that fails proves
  // nothing about the write.
  bool is_missing(const plugin::WriteOp& op) {
    struct Comparison final : plugin::ReadSink {
      uint32_t entry(uint64_t, uint32_t found, ByteView, ByteView value) noexcept override {
        is_equal = found != 0 && as_text(value) == expected;
        return 1;
      }
      std::string_view expected;
      bool is_equal = false;
    } comparison;
    comparison.expected = as_text(op.value);
    Ref<plugin::ReadView> view;
    if (op.kind != plugin::WriteKind::kPut || !new_read_view(view.out()).ok()) return false;
    const Status s = view->get(op.keyspace, op.key, &comparison);
    return s.ok() ? !comparison.is_equal : s.code() == Code::kNotFound;
  }

  void on_durable(Mark mark) noexcept override {
    if (events_ != nullptr) events_->on_durable(mark);
  }
  void on_background_error(const Status& status) noexcept override {
    if (events_ != nullptr) events_->on_background_error(guard_->named(status));
  }
  void on_pressure(uint32_t level) noexcept override {
    if (events_ != nullptr) events_->on_pressure(level);
  }

  const std::shared_ptr<Guard> guard_;
  plugin::StorageEvents* const events_;
  Ref<plugin::Store> store_;
  SpaceReclaimer* reclaimer_ = nullptr;  // of store_; null: it has none
  BulkLoader* loader_ = nullptr;         // likewise
  bool is_retried_ = false;
};

class GuardedEngine final : public plugin::Counted<plugin::Engine> {
 public:
  GuardedEngine(std::shared_ptr<Guard> guard, Ref<plugin::Engine> engine)
      : guard_(std::move(guard)), engine_(std::move(engine)) {}

  void* query(const char* id) noexcept override {
    return std::string_view(id) == kId ? static_cast<plugin::Engine*>(this) : nullptr;
  }
  Status open(const plugin::OpenInfo& info, plugin::StorageEvents* events,
              plugin::Store** out) noexcept override {
    guard_->start_watchdog();
    auto store = plugin::make<GuardedStore>(guard_, events);
    Status s = store->open(engine_.get(), info);
    if (s.ok()) *out = store.detach();
    return s;
  }

 private:
  const std::shared_ptr<Guard> guard_;
  const Ref<plugin::Engine> engine_;
};

}  // namespace

Ref<plugin::Engine> guard_engine(Ref<plugin::Engine> engine, const std::string& name, uint64_t timeout_ns,
                                 LogSink* log) {
  return plugin::make<GuardedEngine>(std::make_shared<Guard>(name, timeout_ns, log), std::move(engine));
}

void exit_if_in_storage_call() {
  if (current_call == nullptr) return;
  // A compiler may call terminate() without catching the exception first.
  if (!std::current_exception())
    current_call->guard->exit(std::string(current_call->method) +
                              " let an exception escape, or called terminate()");
  const Status thrown = plugin::guarded([]() -> Status { std::rethrow_exception(std::current_exception()); });
  current_call->guard->exit(std::string(current_call->method) + " let an exception escape: " + thrown.text());
}

}  // namespace quorate::host
