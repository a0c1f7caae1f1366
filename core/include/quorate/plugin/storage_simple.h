// An optional base for storage engines. It is compiled into the plugin, and nothing of it crosses the
// boundary. An engine implements five methods: open(), write(), sync() and snapshot() of SimpleEngine, and
// scan() of SimpleSnapshot. Then it is exported like this:
//
//   QUORATE_SIMPLE_ENGINE("mine", "1.0.0", MyEngine);
//
// The base keeps the other rules of storage.h. It locks the directory, validates calls, tracks what is
// durable, refuses writes after an error, catches exceptions, measures the files, and expires the views of a
// closed store.
//
// Errors: return kNoSpace for a full disk, kBusy if no file descriptor is free, kCorruption for damaged data,
// and otherwise kIo. An error's text is logged, so it must hold no stored value.
#pragma once

#include <functional>
#include <span>
#include <vector>

#include "quorate/plugin/storage_options.h"
#include "quorate/plugin/storage_support.h"

namespace quorate::plugin {

// One fixed state of the store, which later writes do not change. [serial], but it may be used and destroyed
// on any thread, and beside any call of the engine or of other snapshots. Many can exist at once.
class SimpleSnapshot {
 public:
  // Receives an entry, whose bytes need to live only for the call. It returns false to end the scan.
  using Visitor = std::function<bool(std::string_view key, std::string_view value)>;

  virtual ~SimpleSnapshot() = default;

  // Visits the keys of `keyspace` that are not below `begin`, until `visit` returns false. Keys ascend as by
  // memcmp, and a prefix comes first. It returns ok also if there is no such key.
  virtual Status scan(uint32_t keyspace, std::string_view begin, const Visitor& visit) = 0;

  // Optional, for a backend whose look-ups are faster than its scans. Visits `key` if it exists, and returns
  // ok whether or not it does.
  virtual Status get(uint32_t keyspace, std::string_view key, const Visitor& visit) {
    return scan(keyspace, key, [&](std::string_view first, std::string_view value) {
      if (first == key) visit(key, value);
      return false;
    });
  }

  // Optional, for a backend that looks up many keys faster at once. Calls `found` for each key that exists,
  // with its index in `keys`, and in that order. The keys may be unsorted, and may repeat.
  virtual Status multi_get(uint32_t keyspace, std::span<const std::string_view> keys,
                           const std::function<void(size_t index, std::string_view value)>& found) {
    size_t index = 0;
    const Visitor visit = [&](std::string_view, std::string_view value) {
      return found(index, value), false;
    };
    for (; index < keys.size(); ++index)
      if (Status s = get(keyspace, keys[index], visit); !s.ok()) return s;
    return {};
  }
};

// One store: an ordered map from bytes to bytes for each keyspace. The constructor must do no I/O, because an
// object is also made just to check options. The destructor closes the store after its last snapshot is gone.
// It need not sync, and it also runs if open() has failed or was never called.
//
// The methods are [serial], except for snapshot(). Once write(), sync() or compact() has failed or thrown,
// none of the three is called again, but snapshots must still work. The core then opens the store anew.
class SimpleEngine {
 public:
  struct Context {
    std::string directory;   // It exists, and is locked. Leave the file QUORATE.LOCK in it alone.
    uint32_t keyspaces = 0;  // They are numbered from 0, and their number never changes.
    Files* files = nullptr;  // It outlives the engine.
    Log* log = nullptr;      // It outlives the engine, and may be null.
  };
  // Keys and values may be empty or of any size. No data() that the base passes to an engine is null.
  struct Change {
    uint32_t keyspace = 0;
    bool is_delete = false;  // Deleting an absent key is no error.
    std::string_view key, value;
  };
  using Statistics = std::map<std::string, uint64_t>;

  // An engine may declare this constant again: without kCapOwnIo if all of its I/O goes through
  // Context::files, and with kCapOwnsThreads if it starts threads.
  static constexpr uint64_t kCapabilities = kCapOwnIo;

  virtual ~SimpleEngine() = default;

  // Opens the store, or creates it. After a crash or a power cut, it must hold exactly the first n batches,
  // which include all that sync() has confirmed. The base then calls sync(), and syncs the directory.
  virtual Status open(const Context& context) = 0;

  // Applies the changes in order, and atomically: no snapshot and no later open() may find only some of them,
  // even if it fails. They need not be durable yet. The batch may be empty, and is borrowed for the call.
  virtual Status write(std::span<const Change> batch) = 0;

  // Makes all that open() has found, and all batches since, survive a power cut. It must report every failed
  // fsync, also one of the backend's own background work.
  virtual Status sync() = 0;

  // [thread-safe, also beside the other methods] The snapshot holds every batch whose write() has returned.
  virtual Status snapshot(std::unique_ptr<SimpleSnapshot>* out) = 0;

  // ---- Each of the following methods is optional.

  // Binds options to members, which are set before open().
  virtual void options(OptionTable& /*table*/) {}

  // Adds figures for metrics and benchmarks. The base puts the plugin's name and a dot before each name.
  virtual void statistics(Statistics& /*figures*/) {}

  // Gives the space of deleted entries back to the file system, for a backend that does not do so by itself.
  // Snapshots must stay as they are. One defragmentation calls it several times, so it should return quickly
  // when there is little to gain.
  virtual Status compact() { return {}; }

  // Like open(), but it changes no file. Without it, a member cannot start on a full disk unless open() can.
  virtual Status open_read_only(const Context& /*context*/) {
    return {Code::kUnsupported, "the engine cannot open a store for reading only"};
  }

  // If this returns true, sync() may run beside write() and statistics(), so that writes do not wait for it.
  virtual bool syncs_beside_writes() const { return false; }
};

// The rest of this file is the implementation, which an engine must not name.
namespace internal {

inline std::string_view simple_text(ByteView bytes) {
  return bytes.empty() ? std::string_view("") : std::string_view(bytes.chars(), bytes.size);
}
inline ByteView simple_bytes(std::string_view text) { return {text.data(), text.size()}; }

// An engine and its snapshots. The store shares it with its views, which may outlive the store.
class SimpleState {
 public:
  SimpleState(std::unique_ptr<SimpleEngine> engine, uint32_t keyspaces)
      : engine_(std::move(engine)), keyspaces_(keyspaces) {}

  // Runs body(engine), which close() waits for. Once close() has begun, it returns `closed` instead.
  template <typename F>
  Status use(Code closed, const F& body) noexcept {
    return guarded([&] {
      // The first test keeps a steady stream of readers from starving close().
      if (!is_closing_) {
        const std::shared_lock gate(gate_);
        if (!is_closing_) return body(*engine_);
      }
      return Status(closed, "the store was closed");
    });
  }
  uint32_t keyspaces() const { return keyspaces_; }
  bool is_closing() const { return is_closing_; }

  // REQUIRES: within use().
  void keep(std::unique_ptr<SimpleSnapshot> snapshot) {
    const std::lock_guard lock(mutex_);
    snapshots_.emplace(snapshot.get(), std::move(snapshot));
  }
  void drop(const SimpleSnapshot* snapshot) {
    (void)use(Code::kViewExpired, [&](SimpleEngine&) {
      std::unique_lock lock(mutex_);
      const auto dropped = snapshots_.extract(snapshot);
      lock.unlock();  // Its destructor may be slow.
      return Status();
    });
  }
  void close() {
    is_closing_ = true;
    const std::unique_lock gate(gate_);
    snapshots_.clear();
    engine_.reset();
  }

 private:
  std::unique_ptr<SimpleEngine> engine_;
  const uint32_t keyspaces_;
  std::atomic<bool> is_closing_{false};
  std::shared_mutex gate_;
  std::mutex mutex_;  // Guards snapshots_, and is taken after gate_.
  std::map<const SimpleSnapshot*, std::unique_ptr<SimpleSnapshot>> snapshots_;
};

class SimpleView final : public Counted<ReadView> {
 public:
  SimpleView(std::shared_ptr<SimpleState> state, std::unique_ptr<SimpleSnapshot> snapshot, Mark mark)
      : state_(std::move(state)), snapshot_(snapshot.get()), mark_(mark) {
    state_->keep(std::move(snapshot));
  }
  ~SimpleView() override { state_->drop(snapshot_); }

  Mark mark() noexcept override { return mark_; }

  Status get(uint32_t keyspace, ByteView key, ReadSink* sink) noexcept override {
    return read(keyspace, [&] {
      const std::string_view wanted = simple_text(key);
      Status result(Code::kNotFound);
      const Status status = snapshot_->multi_get(keyspace, {&wanted, 1}, [&](size_t, std::string_view value) {
        sink->entry(0, 1, key, simple_bytes(value));
        result = Status();
      });
      return status.ok() ? result : status;
    });
  }

  Status multi_get(uint32_t keyspace, View<ByteView> keys, ReadSink* sink) noexcept override {
    return read(keyspace, [&] {
      std::vector<std::string_view> wanted(keys.size);
      std::transform(keys.begin(), keys.end(), wanted.begin(), simple_text);
      uint64_t next = 0;
      const auto report_absent_below = [&](uint64_t end) {
        for (; next < end; ++next) sink->entry(next, 0, keys[next], {});
      };
      Status status = snapshot_->multi_get(keyspace, wanted, [&](size_t index, std::string_view value) {
        report_absent_below(index);
        sink->entry(index, 1, keys[index], simple_bytes(value));
        next = index + 1;
      });
      if (status.ok()) report_absent_below(keys.size);
      return status;
    });
  }

  // A reverse scan copies its range first. The core makes none.
  Status scan(const ScanOptions& options, ReadSink* sink) noexcept override {
    return read(options.keyspace, [&] {
      uint64_t position = 0;
      const auto deliver = [&](std::string_view key, std::string_view value) {
        return sink->entry(position++, 1, simple_bytes(key), simple_bytes(value)) != 0;
      };
      std::vector<std::pair<std::string, std::string>> copies;
      const auto visit = [&](std::string_view key, std::string_view value) {
        if (state_->is_closing() || (!options.end.empty() && key >= simple_text(options.end))) return false;
        if (options.reverse == 0) return deliver(key, value);
        copies.emplace_back(key, value);
        return true;
      };
      if (Status s = snapshot_->scan(options.keyspace, simple_text(options.begin), visit); !s.ok()) return s;
      if (state_->is_closing()) return Status(Code::kViewExpired, "the store was closed");
      while (!copies.empty() && deliver(copies.back().first, copies.back().second)) copies.pop_back();
      return Status();
    });
  }

 private:
  template <typename F>
  Status read(uint32_t keyspace, const F& body) {
    return state_->use(Code::kViewExpired, [&](SimpleEngine&) {
      return keyspace < state_->keyspaces() ? body() : no_keyspace(keyspace);
    });
  }

  const std::shared_ptr<SimpleState> state_;
  SimpleSnapshot* const snapshot_;  // It belongs to state_.
  const Mark mark_;
};

class SimpleStore final : public Counted<Store> {
 public:
  SimpleStore(const char* name, std::unique_ptr<SimpleEngine> engine, const OpenInfo& info,
              HostServices* host, StorageEvents* events)
      : name_(name),
        directory_(info.directory),
        is_read_only_(info.read_only != 0),
        files_(Ref<Files>::share(service<Files>(host))),
        log_(Ref<Log>::share(service<Log>(host))),
        events_(events),
        poison_(events),
        state_(std::make_shared<SimpleState>(std::move(engine), info.keyspaces)) {}
  ~SimpleStore() override { (void)close(); }

  Status open() {
    return state_->use(Code::kInvalid, [&](SimpleEngine& engine) {
      // Several backends have a file LOCK of their own.
      if (Status s = files_->lock((directory_ + "/QUORATE.LOCK").c_str(), lock_.out()); !s.ok()) return s;
      const SimpleEngine::Context context{directory_, state_->keyspaces(), files_.get(), log_.get()};
      if (is_read_only_) return engine.open_read_only(context);
      Status status = engine.open(context);
      if (status.ok()) status = engine.sync();
      return status.ok() ? files_->sync_dir(directory_.c_str()) : status;
    });
  }

  Status write(View<WriteOp> batch, Mark mark) noexcept override {
    return state_->use(Code::kInvalid, [&](SimpleEngine& engine) {
      if (mark < written_) return Status(Code::kInvalid, "the mark is below an earlier one");
      std::vector<SimpleEngine::Change> changes;
      changes.reserve(batch.size);
      for (const WriteOp& op : batch) {
        const bool is_delete = op.kind == WriteKind::kDelete;
        if (op.keyspace >= state_->keyspaces()) return no_keyspace(op.keyspace);
        if (!is_delete && op.kind != WriteKind::kPut) return unknown_write(op.kind);
        changes.push_back({op.keyspace, is_delete, simple_text(op.key), simple_text(op.value)});
      }
      const std::lock_guard lock(write_mutex_);
      if (Status s = change([&] { return engine.write(changes); }); !s.ok()) return s;
      needs_sync_ = true;  // It is set first, because sync() reads the two in the opposite order.
      written_ = mark;
      return Status();
    });
  }

  Status sync(Mark /*mark*/) noexcept override {
    return state_->use(Code::kInvalid, [&](SimpleEngine& engine) {
      if (is_read_only_) return Status();
      const std::lock_guard lock(sync_mutex_);
      std::unique_lock writes(write_mutex_, std::defer_lock);
      if (!engine.syncs_beside_writes()) writes.lock();
      const Mark mark = written_;
      if (Status s = change([&] { return needs_sync_.exchange(false) ? engine.sync() : Status(); }); !s.ok())
        return s;
      if (durable_.exchange(mark) != mark && events_ != nullptr) events_->on_durable(mark);
      return Status();
    });
  }

  Mark durable_mark() noexcept override { return durable_; }

  Status new_read_view(ReadView** out) noexcept override {
    return state_->use(Code::kInvalid, [&](SimpleEngine& engine) {
      const Mark mark = written_;
      std::unique_ptr<SimpleSnapshot> snapshot;
      if (Status s = engine.snapshot(&snapshot); !s.ok()) return s;
      if (snapshot == nullptr) return Status(Code::kInternal, "snapshot() returned ok without a snapshot");
      *out = make<SimpleView>(state_, std::move(snapshot), mark).detach();
      return Status();
    });
  }

  Status compact(uint32_t keyspace, ByteView /*begin*/, ByteView /*end*/) noexcept override {
    return state_->use(Code::kInvalid, [&](SimpleEngine& engine) {
      if (keyspace >= state_->keyspaces()) return no_keyspace(keyspace);
      const std::scoped_lock lock(sync_mutex_, write_mutex_);
      return change([&] { return engine.compact(); });
    });
  }

  uint64_t approximate_size() noexcept override { return bytes_below(directory_, kMaxDepth); }

  void statistics(StatisticsSink* sink) noexcept override {
    (void)state_->use(Code::kInvalid, [&](SimpleEngine& engine) {
      const std::lock_guard lock(write_mutex_);
      SimpleEngine::Statistics figures;
      engine.statistics(figures);
      for (const auto& [name, value] : figures)
        sink->statistic(simple_bytes(std::string(name_).append(".").append(name)),
                        simple_bytes(std::to_string(value)));
      OptionTable table;
      engine.options(table);
      report_options(name_, table, sink);
      return Status();
    });
  }

  Status close() noexcept override {
    state_->close();
    lock_.reset();
    return {};
  }

 private:
  static constexpr int kMaxDepth = 4;

  // Runs a method that changes the store. Its failure is the result of all later ones.
  template <typename F>
  Status change(const F& body) {
    if (is_read_only_) return {Code::kInvalid, "the store was opened for reading only"};
    if (Status earlier = poison_.get(); !earlier.ok()) return earlier;
    const Status status = guarded(body);
    if (status.ok()) return poison_.get();  // A concurrent call may have met the failure of its fsync.
    // These codes would tell the core that the store goes on.
    const Code code = status.code();
    const bool goes_on = code == Code::kRetryable || code == Code::kInvalid || code == Code::kUnsupported;
    return poison_.set(goes_on ? Status(Code::kIo, status.text(), status.text_size()) : status);
  }

  // A file that vanishes meanwhile, or cannot be examined, is not counted.
  uint64_t bytes_below(const std::string& directory, int depth) noexcept {
    struct Names final : NameSink {
      void name(ByteView name) noexcept override {
        (void)guarded([&] { return list.emplace_back(simple_text(name)), Status(); });
      }
      std::vector<std::string> list;
    } names;
    (void)files_->list(directory.c_str(), &names);
    uint64_t bytes = 0;
    (void)guarded([&] {
      for (std::string& path : names.list) {
        FileStat stat;
        if (!files_->stat(path.insert(0, directory + "/").c_str(), &stat).ok()) continue;
        if (stat.is_directory == 0) bytes += std::min(stat.size, stat.allocated);
        if (stat.is_directory != 0 && depth > 0) bytes += bytes_below(path, depth - 1);
      }
      return Status();
    });
    return bytes;
  }

  const char* const name_;
  const std::string directory_;
  const bool is_read_only_;
  const Ref<Files> files_;
  const Ref<Log> log_;
  StorageEvents* const events_;
  Poison poison_;
  Ref<File> lock_;
  const std::shared_ptr<SimpleState> state_;
  std::mutex sync_mutex_, write_mutex_;  // They are taken in this order.
  std::atomic<bool> needs_sync_{false};
  std::atomic<Mark> written_{0}, durable_{0};
};

template <typename Type, const char* kName>
class SimpleRoot final : public Counted<Engine> {
 public:
  static_assert((Type::kCapabilities & ~uint64_t{kCapOwnIo | kCapOwnsThreads}) == 0,
                "an engine with other capabilities must implement storage.h itself");

  SimpleRoot(HostServices* host, View<Option> options) : host_(host) {
    for (const Option& option : options)
      options_.emplace_back(simple_text(option.key), simple_text(option.value));
  }

  void* query(const char* id) noexcept override {
    return std::string_view(id) == kId ? static_cast<Engine*>(this) : nullptr;
  }

  Status open(const OpenInfo& info, StorageEvents* events, Store** out) noexcept override {
    return guarded([&] {
      if (info.directory == nullptr) return Status(Code::kInvalid, "a store needs a directory");
      if (info.keyspaces == 0) return Status(Code::kInvalid, "a store needs a keyspace");
      std::vector<Option> options;
      for (const auto& [key, value] : options_) options.push_back({simple_bytes(key), simple_bytes(value)});
      options.insert(options.end(), info.options.begin(), info.options.end());
      std::unique_ptr<SimpleEngine> engine = std::make_unique<Type>();
      if (Status s = configure(*engine, {options.data(), options.size()}, host_); !s.ok()) return s;
      auto store = make<SimpleStore>(kName, std::move(engine), info, host_, events);
      if (Status s = store->open(); !s.ok()) return s;
      *out = store.detach();
      return Status();
    });
  }

  static Status check(View<Option> options) noexcept {
    return guarded([&] { return configure(*std::make_unique<Type>(), options, nullptr); });
  }

  static Status create(HostServices* host, View<Option> options, Object** out) noexcept {
    return guarded([&] {
      if (Status s = configure(*std::make_unique<Type>(), options, host); !s.ok()) return s;
      if (service<Files>(host) == nullptr) return Status(Code::kUnsupported, "the host offers no files");
      *out = make<SimpleRoot>(host, options).detach();
      return Status();
    });
  }

 private:
  static Status configure(SimpleEngine& engine, View<Option> options, HostServices* host) {
    OptionTable table;
    engine.options(table);
    return table.apply(options, host);
  }

  HostServices* const host_;
  std::vector<std::pair<std::string, std::string>> options_;
};

}  // namespace internal
}  // namespace quorate::plugin

// Exports TYPE, a SimpleEngine with a default constructor, as the plugin storage-NAME. Use it once, outside
// any namespace.
#define QUORATE_SIMPLE_ENGINE(NAME, VERSION, TYPE)                                             \
  static constexpr char kQuorateEngineName[] = NAME;                                           \
  using QuorateEngineRoot = ::quorate::plugin::internal::SimpleRoot<TYPE, kQuorateEngineName>; \
  QUORATE_PLUGIN(kStorage, NAME, VERSION, TYPE::kCapabilities, QuorateEngineRoot::create,      \
                 QuorateEngineRoot::check, ::quorate::plugin::kNeedsAbi11)
