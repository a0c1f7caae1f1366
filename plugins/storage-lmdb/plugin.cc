// The storage contract on LMDB. Each batch is one synced transaction, and each view one read transaction.
#include <set>
#include <shared_mutex>

#include "database.h"
#include "quorate/plugin/storage_options.h"
#include "quorate/plugin/storage_support.h"
#include "verified_file.h"

namespace quorate::lmdb {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::guarded;
using plugin::Mark;
using plugin::Ref;
using plugin::Status;
using plugin::View;

Status closed() { return Status(Code::kInvalid, "the store was closed"); }

// After a defragmentation, a snapshot keeps the replaced file open.
struct Snapshot {
  std::shared_ptr<Database> database;
  Transaction txn;

  void end() {
    txn.reset();
    database.reset();
  }
};

// What a store shares with its views, which may outlive it.
struct Shared {
  std::atomic<bool> closed{false};
  std::shared_mutex gate;  // shared while reading; close() takes it exclusively to end the snapshots
  std::mutex mutex;        // guards the rest
  std::shared_ptr<Database> database;
  std::set<Snapshot*> snapshots;

  std::shared_ptr<Database> current() {
    const std::lock_guard lock(mutex);
    return database;
  }

  // Runs `body` unless the store is closed, and keeps it open meanwhile.
  template <typename F>
  Status while_open(Code otherwise, F body) noexcept {
    return guarded([&] {
      std::shared_lock lock(gate, std::defer_lock);
      if (!closed) lock.lock();  // so that readers do not starve close()
      return closed ? Status(otherwise, "the store was closed") : body();
    });
  }
};

class LmdbView final : public plugin::Counted<plugin::ReadView> {
 public:
  // REQUIRES: the gate is held.
  LmdbView(std::shared_ptr<Shared> shared, Snapshot snapshot, Mark mark)
      : shared_(std::move(shared)), snapshot_(std::move(snapshot)), mark_(mark) {
    const std::lock_guard lock(shared_->mutex);
    shared_->snapshots.insert(&snapshot_);
  }
  ~LmdbView() override {
    const std::shared_lock gate(shared_->gate);
    snapshot_.end();
    const std::lock_guard lock(shared_->mutex);
    shared_->snapshots.erase(&snapshot_);
  }

  Mark mark() noexcept override { return mark_; }

  Status get(uint32_t keyspace, ByteView key, plugin::ReadSink* sink) noexcept override {
    return read(keyspace, [&](const Database& database, MDB_txn* txn) {
      ByteView value;
      Status s = database.get(txn, keyspace, key, &value);
      if (s.ok()) sink->entry(0, 1, key, value);
      return s;
    });
  }

  Status multi_get(uint32_t keyspace, View<ByteView> keys, plugin::ReadSink* sink) noexcept override {
    return read(keyspace, [&](const Database& database, MDB_txn* txn) {
      for (uint64_t i = 0; i < keys.size; ++i) {
        ByteView value;
        Status s = database.get(txn, keyspace, keys[i], &value);
        if (!s.ok() && s.code() != Code::kNotFound) return s;
        sink->entry(i, s.ok(), keys[i], s.ok() ? value : ByteView());
      }
      return Status();
    });
  }

  Status scan(const plugin::ScanOptions& options, plugin::ReadSink* sink) noexcept override {
    return read(options.keyspace,
                [&](const Database& database, MDB_txn* txn) { return database.scan(txn, options, sink); });
  }

 private:
  template <typename F>
  Status read(uint32_t keyspace, F body) {
    return shared_->while_open(Code::kViewExpired, [&] {
      if (keyspace >= snapshot_.database->keyspaces()) return plugin::no_keyspace(keyspace);
      return body(*snapshot_.database, snapshot_.txn.get());
    });
  }

  const std::shared_ptr<Shared> shared_;
  Snapshot snapshot_;
  const Mark mark_;
};

class LmdbStore final : public plugin::Counted<plugin::Store> {
 public:
  static Status open(const plugin::OpenInfo& info, const Settings& settings, plugin::Files* files,
                     plugin::Log*, plugin::StorageEvents* events, plugin::Store** out) {
    auto store = plugin::make<LmdbStore>(info, settings, files, events);
    if (Status s = store->load(); !s.ok()) return s;
    *out = store.detach();
    return Status();
  }

  LmdbStore(const plugin::OpenInfo& info, const Settings& settings, plugin::Files* files,
            plugin::StorageEvents* events)
      : files_(Ref<plugin::Files>::share(files)),
        events_(events),
        settings_(settings),
        directory_(info.directory),
        keyspaces_(info.keyspaces),
        read_only_(info.read_only != 0),
        poison_(events) {}
  ~LmdbStore() override { (void)close(); }

  Status write(View<plugin::WriteOp> batch, Mark mark) noexcept override {
    return guarded([&] {
      const std::lock_guard lock(write_mutex_);
      if (Status s = writable(); !s.ok()) return s;
      if (mark < mark_) return Status(Code::kInvalid, "the mark is below an earlier one");
      uint64_t deletions = 0;
      for (const plugin::WriteOp& op : batch) {
        if (op.keyspace >= keyspaces_) return plugin::no_keyspace(op.keyspace);
        if (op.kind == plugin::WriteKind::kDelete) {
          ++deletions;
        } else if (op.kind != plugin::WriteKind::kPut) {
          return plugin::unknown_write(op.kind);
        }
      }
      if (Status s = shared_->current()->write(batch); !s.ok())
        return s.code() == Code::kRetryable ? s : poison_.set(s);
      deletions_ += deletions;
      mark_ = mark;
      if (events_ != nullptr) events_->on_durable(mark);
      return Status();
    });
  }

  Status sync(Mark mark) noexcept override {
    if (shared_->closed) return closed();
    return mark <= mark_ ? Status() : poison_.get();
  }
  Mark durable_mark() noexcept override { return mark_; }

  Status new_read_view(plugin::ReadView** out) noexcept override {
    return shared_->while_open(Code::kInvalid, [&] {
      const Mark mark = mark_;  // first: the snapshot must not be older
      Snapshot snapshot{shared_->current(), nullptr};
      if (Status s = snapshot.database->begin_read(&snapshot.txn); !s.ok()) return s;
      *out = plugin::make<LmdbView>(shared_, std::move(snapshot), mark).detach();
      return Status();
    });
  }

  // A file shrinks only by being rewritten as a whole. The first of the calls that make up a defragmentation
  // does that, and the others find too little to gain.
  Status compact(uint32_t keyspace, ByteView, ByteView) noexcept override {
    return guarded([&] {
      const std::lock_guard lock(write_mutex_);
      if (Status s = writable(); !s.ok()) return s;
      if (keyspace >= keyspaces_) return plugin::no_keyspace(keyspace);
      const std::shared_ptr<Database> database = shared_->current();
      Usage usage;
      if (Status s = database->usage(&usage); !s.ok()) return s;
      // Deletions leave pages partly empty. Only after a rewrite are they known to be full.
      const bool are_pages_full = was_rewritten_ && deletions_ <= usage.entries / 16;
      const uint64_t needed = are_pages_full ? usage.tree_bytes : usage.overflow_bytes;
      if (usage.file_bytes <= needed + needed / 16) return Status();
      if (Status s = check_space_for_copy(usage); !s.ok()) return s;
      return replace_file(database.get());
    });
  }

  uint64_t approximate_size() noexcept override {
    uint64_t size = 0;
    (void)shared_->while_open(Code::kInvalid, [&] {
      size = shared_->current()->file_bytes();
      return Status();
    });
    return size;
  }

  void statistics(plugin::StatisticsSink* sink) noexcept override {
    (void)shared_->while_open(Code::kInvalid, [&] {
      Usage usage;
      if (Status s = shared_->current()->usage(&usage); !s.ok()) return s;
      const auto report = [&](std::string_view name, uint64_t number) {
        const std::string value = std::to_string(number);
        sink->statistic({name.data(), name.size()}, {value.data(), value.size()});
      };
      int major = 0, minor = 0, patch = 0;
      mdb_version(&major, &minor, &patch);
      report("lmdb.library_version", major * 10000 + minor * 100 + patch);
      plugin::report_options("lmdb", Settings(settings_).table(), sink);
      report("lmdb.file_bytes", usage.file_bytes);
      report("lmdb.tree_bytes", usage.tree_bytes);
      report("lmdb.entries", usage.entries);
      report("lmdb.depth", usage.depth);
      report("lmdb.transactions", usage.transactions);
      report("lmdb.reader_slots", usage.reader_slots);
      return Status();
    });
  }

  Status close() noexcept override {
    shared_->closed = true;
    const std::lock_guard writer(write_mutex_);
    const std::unique_lock gate(shared_->gate);
    const std::lock_guard lock(shared_->mutex);
    for (Snapshot* snapshot : shared_->snapshots) snapshot->end();
    shared_->database.reset();
    directory_lock_.reset();
    return Status();
  }

 private:
  Status load() {
    if (Status s = files_->lock((directory_ + "/LOCK").c_str(), directory_lock_.out()); !s.ok()) return s;
    plugin::FileStat stat;
    Status s = files_->stat(path_.c_str(), &stat);
    if (s.code() == Code::kNotFound && !read_only_) return replace_file(nullptr);
    static VerifiedFile verified;
    if (s.ok() && settings_.verify) s = verified.verify(files_.get(), path_, read_only_);
    if (!s.ok()) return s;
    auto database = std::make_shared<Database>(files_.get(), directory_);
    s = database->open(path_, keyspaces_, read_only_ ? Database::Mode::kRead : Database::Mode::kWrite,
                       settings_);
    if (!s.ok()) return s;
    shared_->database = std::move(database);
    if (read_only_) return Status();
    remove_new_file();
    return files_->sync_dir(directory_.c_str());  // the last process may have died just after a rename
  }

  Status writable() const {
    if (shared_->closed) return closed();
    if (read_only_) return Status(Code::kInvalid, "the store was opened for reading only");
    return poison_.get();
  }

  // A copy that filled the disk would make writes to the core's log fail.
  Status check_space_for_copy(const Usage& usage) const {
    constexpr uint64_t kMiB = 1 << 20;
    const uint64_t needed = usage.tree_bytes + usage.tree_bytes / 8;
    uint64_t free = 0;
    if (!files_->free_space(directory_.c_str(), &free).ok() || free >= needed) return Status();
    return Status(Code::kNoSpace,
                  "cannot defragment the LMDB database in " + directory_ + ": the copy needs " +
                      std::to_string(needed / kMiB + 1) + " MiB of free disk space, and there are " +
                      std::to_string(free / kMiB) + " MiB; free some, or delete keys and compact first");
  }

  void remove_new_file() {
    (void)files_->remove(new_path_.c_str());
    (void)files_->remove((new_path_ + Database::kLockSuffix).c_str());
  }

  // Puts a copy of `source`, or an empty database, in place. The file gets its name when it is complete, so
  // a crash leaves the old one or the new one.
  Status replace_file(const Database* source) {
    remove_new_file();
    Settings settings = settings_;
    if (source != nullptr) settings.map_headroom += source->file_bytes();
    auto database = std::make_shared<Database>(files_.get(), directory_);
    Status s = database->open(new_path_, keyspaces_, Database::Mode::kCreate, settings);
    if (s.ok() && source != nullptr) s = database->copy_from(*source);
    if (!s.ok()) {
      remove_new_file();
      return s;
    }
    const std::string suffix = Database::kLockSuffix;
    s = files_->rename(new_path_.c_str(), path_.c_str());
    if (s.ok()) s = files_->rename((new_path_ + suffix).c_str(), (path_ + suffix).c_str());
    if (s.ok()) s = files_->sync_dir(directory_.c_str());
    // It is unknown which file a restart will find, so neither may take another write.
    if (!s.ok()) return source != nullptr ? poison_.set(s) : s;
    was_rewritten_ = true;
    deletions_ = 0;
    const std::lock_guard lock(shared_->mutex);
    shared_->database = std::move(database);
    return Status();
  }

  const Ref<plugin::Files> files_;
  plugin::StorageEvents* const events_;  // may be null
  const Settings settings_;
  const std::string directory_;
  const std::string path_ = directory_ + "/data.mdb";
  const std::string new_path_ = directory_ + "/new.mdb";
  const uint32_t keyspaces_;
  const bool read_only_;
  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
  plugin::Poison poison_;
  std::atomic<Mark> mark_{0};

  std::mutex write_mutex_;  // guards the rest, and is taken before the gate
  Ref<plugin::File> directory_lock_;
  bool was_rewritten_ = false;  // since open()
  uint64_t deletions_ = 0;      // since then
};

using LmdbEngine = plugin::EngineOf<LmdbStore, Settings>;

}  // namespace
}  // namespace quorate::lmdb

QUORATE_PLUGIN(kStorage, "lmdb", "1.0.0", ::quorate::plugin::kCapOwnIo, quorate::lmdb::LmdbEngine::create,
               quorate::lmdb::LmdbEngine::check);
