// The SDK's interfaces over the functions that engine.go exports. See README.md.
#include <cstdlib>
#include <vector>

#include "quorate/plugin/options.h"
#include "quorate/plugin/storage_support.h"

extern "C" {
#include "bridge.h"
}

namespace {

namespace plugin = quorate::plugin;
using plugin::ByteView;
using plugin::Code;
using plugin::Mark;
using plugin::ReadSink;
using plugin::Ref;
using plugin::Status;
using plugin::View;

Status to_status(bolt_status status) {
  constexpr Code kCodes[] = {Code::kOk, Code::kNoSpace, Code::kIo, Code::kCorruption};
  const std::unique_ptr<char, decltype(&std::free)> text(status.text, std::free);
  return text ? Status(kCodes[status.code], std::string(text.get())) : Status();
}

bolt_bytes to_go(ByteView bytes) { return {bytes.data, bytes.size}; }
ByteView from_go(bolt_bytes bytes) { return {static_cast<const char*>(bytes.data), bytes.size}; }

uint32_t take(void* sink, uint64_t position, uint32_t found, bolt_bytes key, bolt_bytes value) {
  return static_cast<ReadSink*>(sink)->entry(position, found, from_go(key), from_go(value));
}

// Owns a Go object.
template <bolt_status (*release)(uintptr_t)>
struct Handle {
  Handle() = default;
  Handle(const Handle&) = delete;
  ~Handle() {
    if (id != 0) std::free(release(id).text);
  }
  uintptr_t id = 0;
};
using File = Handle<boltClose>;

// Keeps its file open after compact() has replaced it.
struct Snapshot {
  std::shared_ptr<File> file;
  Handle<boltEnd> transaction;
  Status status;
};

// As SharedDatabase expects it.
struct Database {
  const Snapshot* GetSnapshot() {
    auto* snapshot = new Snapshot;
    snapshot->file = file;
    snapshot->status = to_status(boltBegin(snapshot->file->id, &snapshot->transaction.id));
    return snapshot;
  }
  static void ReleaseSnapshot(const Snapshot* snapshot) { delete snapshot; }

  std::atomic<std::shared_ptr<File>> file;
  uint32_t keyspaces = 0;
};
using Shared = plugin::SharedDatabase<Database, Snapshot>;

class BoltView final : public plugin::Counted<plugin::ReadView> {
 public:
  BoltView(std::shared_ptr<Shared> shared, Mark mark)
      : shared_(std::move(shared)), mark_(mark), snapshot_(shared_->take_snapshot()) {}
  ~BoltView() override { shared_->drop_snapshot(snapshot_); }

  Mark mark() noexcept override { return mark_; }

  Status get(uint32_t keyspace, ByteView key, ReadSink* sink) noexcept override {
    struct IfFound final : ReadSink {
      uint32_t entry(uint64_t position, uint32_t found, ByteView name, ByteView value) noexcept override {
        was_found = found != 0;
        return was_found ? next->entry(position, found, name, value) : 0;
      }
      ReadSink* next = nullptr;
      bool was_found = false;
    } filter;
    filter.next = sink;
    const Status status = multi_get(keyspace, {&key, 1}, &filter);
    return status.ok() && !filter.was_found ? Status(Code::kNotFound) : status;
  }

  // One call for all keys, because entering Go is slow.
  Status multi_get(uint32_t keyspace, View<ByteView> keys, ReadSink* sink) noexcept override {
    return read(keyspace, [&](uintptr_t transaction) {
      std::vector<bolt_bytes> wanted(keys.size);
      std::transform(keys.begin(), keys.end(), wanted.begin(), to_go);
      return boltGet(transaction, keyspace, wanted.data(), wanted.size(), {take, sink});
    });
  }

  Status scan(const plugin::ScanOptions& options, ReadSink* sink) noexcept override {
    return read(options.keyspace, [&](uintptr_t transaction) {
      return boltScan(transaction, options.keyspace, to_go(options.begin), to_go(options.end),
                      options.reverse != 0, {take, sink});
    });
  }

 private:
  template <typename F>
  Status read(uint32_t keyspace, F body) {
    return plugin::guarded([&] {
      const std::shared_lock gate(shared_->gate);
      if (Status s = shared_->visible(); !s.ok()) return s;
      if (keyspace >= shared_->db->keyspaces) return plugin::no_keyspace(keyspace);
      return snapshot_->status.ok() ? to_status(body(snapshot_->transaction.id)) : snapshot_->status;
    });
  }

  const std::shared_ptr<Shared> shared_;
  const Mark mark_;
  const Snapshot* const snapshot_;
};

struct Settings {
  static Status apply(View<plugin::Option> options) { return plugin::OptionTable().apply(options); }
};

class BoltStore final : public plugin::Counted<plugin::Store> {
 public:
  static Status open(const plugin::OpenInfo& info, const Settings&, plugin::Files* files, plugin::Log*,
                     plugin::StorageEvents* events, plugin::Store** out) {
    auto store = plugin::make<BoltStore>(info, files, events);
    Status s = store->load();
    if (s.ok()) *out = store.detach();
    return s;
  }

  BoltStore(const plugin::OpenInfo& info, plugin::Files* files, plugin::StorageEvents* events)
      : files_(Ref<plugin::Files>::share(files)),
        events_(events),
        directory_(info.directory),
        read_only_(info.read_only != 0),
        poison_(events) {
    shared_->db = std::make_unique<Database>();
    shared_->db->keyspaces = info.keyspaces;
  }
  ~BoltStore() override { (void)close(); }

  // A batch is one synced transaction, so sync() has nothing left to do.
  Status write(View<plugin::WriteOp> batch, Mark mark) noexcept override {
    return as_writer([&](uintptr_t file) {
      if (mark < mark_) return Status(Code::kInvalid, "the mark is below an earlier one");
      std::vector<bolt_change> changes;
      for (const plugin::WriteOp& op : batch) {
        const bool is_delete = op.kind == plugin::WriteKind::kDelete;
        if (op.keyspace >= shared_->db->keyspaces) return plugin::no_keyspace(op.keyspace);
        if (!is_delete && op.kind != plugin::WriteKind::kPut) return plugin::unknown_write(op.kind);
        changes.push_back({op.keyspace, is_delete, to_go(op.key), to_go(op.value)});
      }
      if (Status s = to_status(boltWrite(file, changes.data(), changes.size())); !s.ok())
        return poison_.set(s);
      mark_ = mark;
      if (events_ != nullptr) events_->on_durable(mark);
      return Status();
    });
  }
  Status sync(Mark mark) noexcept override {
    return while_open([&] { return mark <= mark_ ? Status() : poison_.get(); });
  }
  Mark durable_mark() noexcept override { return mark_; }

  Status new_read_view(plugin::ReadView** out) noexcept override {
    return while_open([&] {
      *out = plugin::make<BoltView>(shared_, mark_.load()).detach();
      return Status();
    });
  }

  // The first call of a defragmentation rewrites the file, and the others find little to gain.
  Status compact(uint32_t, ByteView, ByteView) noexcept override {
    const bolt_usage now = usage();
    return as_writer(
        [&](uintptr_t file) { return now.free_bytes > now.file_bytes / 8 ? replace_file(file) : Status(); });
  }

  uint64_t approximate_size() noexcept override { return usage().file_bytes; }
  void statistics(plugin::StatisticsSink* sink) noexcept override {
    const auto report = [&](std::string_view name, const std::string& value) {
      sink->statistic({name.data(), name.size()}, {value.data(), value.size()});
    };
    const bolt_usage now = usage();
    report("bbolt.file_bytes", std::to_string(now.file_bytes));
    report("bbolt.free_bytes", std::to_string(now.free_bytes));
    report("bbolt.page_writes", std::to_string(now.page_writes));
  }

  Status close() noexcept override {
    const auto gate = shared_->begin_close();
    shared_->release_snapshots();
    shared_->db.reset();
    lock_.reset();
    return Status();
  }

 private:
  template <typename F>
  Status while_open(F body) {
    return plugin::guarded([&] {
      const std::shared_lock gate(shared_->gate);
      return shared_->db ? body() : shared_->open();
    });
  }

  template <typename F>
  Status as_writer(F body) {
    return while_open([&] {
      const std::lock_guard lock(write_mutex_);
      if (read_only_) return Status(Code::kInvalid, "the store was opened for reading only");
      return poison_.get().ok() ? body(shared_->db->file.load()->id) : poison_.get();
    });
  }

  bolt_usage usage() {
    bolt_usage result{};
    (void)while_open([&] { return to_status(boltUsage(shared_->db->file.load()->id, &result)); });
    return result;
  }

  Status load() {
    if (Status s = files_->lock((directory_ + "/LOCK").c_str(), lock_.out()); !s.ok()) return s;
    std::string path = directory_ + "/db";
    plugin::FileStat stat;
    Status s = files_->stat(path.c_str(), &stat);
    if (s.code() == Code::kNotFound && !read_only_) return replace_file(0);
    const auto file = std::make_shared<File>();
    if (s.ok()) s = to_status(boltOpen(path.data(), read_only_, &file->id));
    shared_->db->file = file;
    return s.ok() ? files_->sync_dir(directory_.c_str()) : s;
  }

  // The file gets its name when it is complete, so a crash leaves the old one or the new one.
  Status replace_file(uintptr_t source) {
    std::string path = directory_ + "/new";
    (void)files_->remove(path.c_str());
    const auto file = std::make_shared<File>();
    Status s = to_status(boltOpen(path.data(), false, &file->id));
    if (s.ok()) s = to_status(boltFill(file->id, source, shared_->db->keyspaces));
    if (!s.ok()) {
      (void)files_->remove(path.c_str());
      return s;
    }
    s = files_->rename(path.c_str(), (directory_ + "/db").c_str());
    if (s.ok()) s = files_->sync_dir(directory_.c_str());
    if (!s.ok()) return poison_.set(s);
    shared_->db->file = file;
    return s;
  }

  const Ref<plugin::Files> files_;
  plugin::StorageEvents* const events_;
  const std::string directory_;
  const bool read_only_;
  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
  plugin::Poison poison_;
  Ref<plugin::File> lock_;
  std::mutex write_mutex_;  // taken after the gate
  std::atomic<Mark> mark_{0};
};

using BoltEngine = plugin::EngineOf<BoltStore, Settings>;

}  // namespace

QUORATE_PLUGIN(kStorage, "bbolt", "0.1.0", plugin::kCapOwnIo | plugin::kCapOwnsThreads, BoltEngine::create,
               BoltEngine::check);
