// A storage engine of maps saved in checksummed files. It is sound unless `fault=NAME` enables one bug:
//
//   commit-error-as-io      storage.h: a call passes on the code of an error of the host's Files.
//   compact-drops-batches   storage.h: compact() leaves the contents as they are, beside write().
//   durable-mark-read-late  storage.h: durable_mark() and on_durable() never name a batch too early.
//   failed-open-keeps-lock  storage.h: an open() that fails keeps no file or lock open.
//   key-size-in-16-bits     storage.h: a key may be of any size.
//   load-has-one-last-key   storage_load.h: keys ascend within each keyspace, and keyspaces may alternate.
//   reclaim-removes-first   storage_space.h: reclaim() leaves the contents as they are, even if it fails.
//   refused-batch-is-saved  storage.h: after invalid or unsupported, nothing of the batch is visible.
//   size-in-kibibytes       storage.h: approximate_size() is in bytes.
//   view-keeps-lock         storage.h: close() frees the lock, and a view may outlive its store.
//   compact-ignores-error   storage.h: a call passes on the code of an error of the host's Files.
#include <charconv>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/plugin/crc32c.h"
#include "quorate/plugin/options.h"
#include "quorate/plugin/storage_load.h"
#include "quorate/plugin/storage_space.h"
#include "quorate/plugin/storage_support.h"

namespace {

namespace plugin = quorate::plugin;
using plugin::ByteView;
using plugin::Code;
using plugin::guarded;
using plugin::Mark;
using plugin::Ref;
using plugin::Status;
using plugin::View;
using plugin::WriteKind;
using plugin::WriteOp;

std::string_view text(ByteView v) { return {v.chars(), v.size}; }
ByteView bytes(std::string_view v) { return {v.data(), v.size()}; }
Status closed(Code code = Code::kInvalid) { return Status(code, "the store was closed"); }

constexpr uint64_t kMaxDiffs = 16;      // files between two full ones
constexpr uint64_t kSlackBytes = 4096;  // of garbage that reclaim() leaves alone

enum Fault : uint64_t {
  kNone,
  kCommitErrorAsIo,
  kCompactDropsBatches,
  kDurableMarkReadLate,
  kFailedOpenKeepsLock,
  kKeySizeIn16Bits,
  kLoadHasOneLastKey,
  kReclaimRemovesFirst,
  kRefusedBatchIsSaved,
  kSizeInKibibytes,
  kViewKeepsLock,
  kCompactIgnoresError
};

struct Settings {
  uint64_t fault = kNone;
  Status apply(View<plugin::Option> options) {
    return plugin::OptionTable()
        .choice("fault", &fault,
                {"none", "commit-error-as-io", "compact-drops-batches", "durable-mark-read-late",
                 "failed-open-keeps-lock", "key-size-in-16-bits", "load-has-one-last-key",
                 "reclaim-removes-first", "refused-batch-is-saved", "size-in-kibibytes", "view-keeps-lock",
                 "compact-ignores-error"})
        .apply(options);
  }
};

// ---- The data. A file holds changes, each a Header, a key and a value, and then their CRC-32C.

struct Header {
  WriteKind kind;
  uint32_t keyspace;
  uint64_t key_size, value_size;
};

void encode(const WriteOp& op, uint64_t fault, std::string* out) {
  Header header{op.kind, op.keyspace, op.key.size, op.value.size};
  if (fault == kKeySizeIn16Bits) header.key_size = static_cast<uint16_t>(op.key.size);
  out->append(reinterpret_cast<const char*>(&header), sizeof header);
  out->append(text(op.key)).append(text(op.value));
}

struct Contents {
  std::vector<std::map<std::string, std::string, std::less<>>> keyspaces;

  void apply(const WriteOp& op) {
    const std::string key(text(op.key));
    if (op.kind == WriteKind::kPut)
      keyspaces[op.keyspace][key] = text(op.value);
    else
      keyspaces[op.keyspace].erase(key);
  }

  // False: the changes are malformed.
  bool apply(std::string_view changes) {
    for (Header h{}; changes.size() >= sizeof h; changes.remove_prefix(h.key_size + h.value_size)) {
      std::memcpy(&h, changes.data(), sizeof h);
      changes.remove_prefix(sizeof h);
      if (h.keyspace >= keyspaces.size() || h.key_size > changes.size() ||
          h.value_size > changes.size() - h.key_size) {
        return false;
      }
      apply(WriteOp{h.kind, h.keyspace, bytes(changes.substr(0, h.key_size)),
                    bytes(changes.substr(h.key_size, h.value_size))});
    }
    return changes.empty();
  }

  std::string as_changes(uint64_t fault) const {
    std::string out;
    for (uint32_t i = 0; i < keyspaces.size(); ++i)
      for (const auto& [key, value] : keyspaces[i])
        encode({WriteKind::kPut, i, bytes(key), bytes(value)}, fault, &out);
    return out;
  }
};

// ---- The files. [serial], except size() and lock().

class Directory {
 public:
  Directory(plugin::Files* files, const char* path, uint64_t fault)
      : files_(Ref<plugin::Files>::share(files)), path_(path), fault_(fault) {}

  Status open(Contents* contents) {
    if (Status s = files_->lock(path("LOCK").c_str(), lock_.out()); !s.ok()) return s;
    Listing listing;
    if (Status s = files_->list(path_.c_str(), &listing); !s.ok()) return s;
    for (const auto& [number, name] : listing.names)
      if (name.ends_with(".full")) last_ = number - 1;
    for (const auto& [number, name] : listing.names) {
      if (number <= last_) continue;
      if (number != ++last_) return Status(Code::kCorruption, "a file before " + path(name) + " is missing");
      if (Status s = load(name, contents); !s.ok()) return s;
      if (name.ends_with(".diff")) ++diffs_;
    }
    // What open() finds must be durable, and the last process may have died just after a rename.
    return files_->sync_dir(path_.c_str());
  }
  void close() { lock_.reset(); }
  // As if the lock were a plain pointer that only close() releases.
  void forget_lock() { lock_.detach(); }
  // REQUIRES: close() does not run.
  Ref<plugin::File> lock() const { return lock_; }

  // A file whose write or sync failed keeps the temporary name, and is never read.
  Status save(std::string changes, bool is_full) {
    const uint32_t crc = plugin::crc32c(changes.data(), changes.size());
    changes.append(reinterpret_cast<const char*>(&crc), sizeof crc);
    const std::string temporary = path("new");
    const std::string target = path(std::to_string(last_ + 1) + (is_full ? ".full" : ".diff"));
    Ref<plugin::File> file;
    Status s = files_->remove(temporary.c_str());
    if (s.ok() || s.code() == Code::kNotFound)
      s = files_->open(temporary.c_str(), plugin::kOpenWrite | plugin::kOpenCreate | plugin::kOpenExclusive,
                       file.out());
    if (s.ok()) s = file->append(bytes(changes));
    if (s.ok()) s = file->sync();
    if (s.ok()) s = commit(temporary, target);
    if (!s.ok()) return s;
    ++last_;
    diffs_ = is_full ? 0 : diffs_ + 1;
    size_ = changes.size() + (is_full ? 0 : size_.load());
    if (is_full) remove_before(last_);
    return Status();
  }
  void remove_all() { remove_before(last_ + 1); }

  uint64_t diffs() const { return diffs_; }
  uint64_t size() const { return size_; }

 private:
  struct Listing final : plugin::NameSink {
    void name(ByteView name) noexcept override {
      uint64_t number = 0;
      const char* end = name.chars() + name.size;
      const std::string_view suffix(std::from_chars(name.chars(), end, number).ptr, end);
      if (number != 0 && (suffix == ".full" || suffix == ".diff")) names[number] = text(name);
    }
    std::map<uint64_t, std::string> names;
  };

  std::string path(const std::string& name) const { return path_ + "/" + name; }

  void remove_before(uint64_t first_kept) {
    if (Listing listing; files_->list(path_.c_str(), &listing).ok()) {
      for (const auto& [number, name] : listing.names)
        if (number < first_kept) (void)files_->remove(path(name).c_str());
    }
  }

  Status commit(const std::string& temporary, const std::string& target) {
    Status s = files_->rename(temporary.c_str(), target.c_str());
    if (s.ok()) s = files_->sync_dir(path_.c_str());
    if (s.ok()) return s;
    return Status(fault_ == kCommitErrorAsIo ? Code::kIo : s.code(),
                  "cannot commit " + target + ": " + s.text());
  }

  Status load(const std::string& name, Contents* contents) {
    Ref<plugin::File> file;
    uint64_t size = 0;
    if (Status s = files_->open(path(name).c_str(), plugin::kOpenRead, file.out()); !s.ok()) return s;
    if (Status s = file->size(&size); !s.ok()) return s;
    std::string data(size, 0);
    if (Status s = file->read_at(0, data.data(), data.size(), &size); !s.ok()) return s;
    size_ += size;
    if (uint32_t crc = 0; size >= sizeof crc) {
      const std::string_view changes(data.data(), size - sizeof crc);
      std::memcpy(&crc, data.data() + changes.size(), sizeof crc);
      if (crc == plugin::crc32c(changes.data(), changes.size()) && contents->apply(changes)) return Status();
    }
    return Status(Code::kCorruption, path(name) + " is damaged");
  }

  const Ref<plugin::Files> files_;
  const std::string path_;
  const uint64_t fault_;
  Ref<plugin::File> lock_;
  uint64_t last_ = 0;   // the number of the newest file
  uint64_t diffs_ = 0;  // since the last full file
  std::atomic<uint64_t> size_{0};
};

// ---- The SDK's interfaces

// What a store shares with its views, which may outlive it.
struct Shared {
  std::mutex mutex;
  std::atomic<bool> closed{false};
};

class MapView final : public plugin::Counted<plugin::ReadView> {
 public:
  MapView(std::shared_ptr<Shared> shared, std::shared_ptr<const Contents> contents, Mark mark,
          Ref<plugin::File> lock)
      : shared_(std::move(shared)),
        contents_(std::move(contents)),
        mark_(mark),
        directory_lock_(std::move(lock)) {}
  ~MapView() override {
    const std::lock_guard lock(shared_->mutex);  // write() counts the references
    contents_.reset();
  }

  Mark mark() noexcept override { return mark_; }

  Status get(uint32_t keyspace, ByteView key, plugin::ReadSink* sink) noexcept override {
    return read(keyspace, [&](const auto& map) {
      const auto at = map.find(text(key));
      if (at == map.end()) return Status(Code::kNotFound);
      sink->entry(0, 1, key, bytes(at->second));
      return Status();
    });
  }

  Status multi_get(uint32_t keyspace, View<ByteView> keys, plugin::ReadSink* sink) noexcept override {
    return read(keyspace, [&](const auto& map) {
      for (uint64_t i = 0; i < keys.size; ++i) {
        const auto at = map.find(text(keys[i]));
        const bool found = at != map.end();
        sink->entry(i, found, keys[i], found ? bytes(at->second) : ByteView());
      }
      return Status();
    });
  }

  Status scan(const plugin::ScanOptions& options, plugin::ReadSink* sink) noexcept override {
    return read(options.keyspace, [&](const auto& map) {
      if (!options.end.empty() && text(options.end) <= text(options.begin)) return Status();
      auto begin = map.lower_bound(text(options.begin));
      auto end = options.end.empty() ? map.end() : map.lower_bound(text(options.end));
      for (uint64_t position = 0; begin != end; ++position) {
        const auto& [key, value] = options.reverse != 0 ? *--end : *begin++;
        if (sink->entry(position, 1, bytes(key), bytes(value)) == 0) break;
      }
      return Status();
    });
  }

 private:
  template <typename F>
  Status read(uint32_t keyspace, F body) {
    return guarded([&] {
      if (shared_->closed) return closed(Code::kViewExpired);
      if (keyspace >= contents_->keyspaces.size()) return plugin::no_keyspace(keyspace);
      return body(contents_->keyspaces[keyspace]);
    });
  }

  const std::shared_ptr<Shared> shared_;
  std::shared_ptr<const Contents> contents_;
  const Mark mark_;
  const Ref<plugin::File> directory_lock_;  // null, except with view-keeps-lock
};

class MapStore final : public plugin::Counted<plugin::Store>,
                       public plugin::BulkLoader,
                       public plugin::SpaceReclaimer {
 public:
  // Called by EngineOf, which has parsed the options and catches exceptions.
  static Status open(const plugin::OpenInfo& info, const Settings& settings, plugin::Files* files,
                     plugin::Log*, plugin::StorageEvents* events, plugin::Store** out) {
    if (info.read_only != 0) return Status(Code::kUnsupported, "opening for reading only");
    auto store = plugin::make<MapStore>(files, info.directory, settings, events);
    store->contents_->keyspaces.resize(info.keyspaces);
    if (Status s = store->directory_.open(store->contents_.get()); !s.ok()) {
      if (settings.fault == kFailedOpenKeepsLock) store->directory_.forget_lock();
      return s;
    }
    *out = store.detach();
    return Status();
  }

  MapStore(plugin::Files* files, const char* path, const Settings& settings, plugin::StorageEvents* events)
      : settings_(settings), events_(events), poison_(events), directory_(files, path, settings.fault) {}

  void* query(const char* id) noexcept override {
    const std::string_view wanted = id;
    if (wanted == BulkLoader::kId) return static_cast<BulkLoader*>(this);
    if (wanted == SpaceReclaimer::kId) return static_cast<SpaceReclaimer*>(this);
    return nullptr;
  }

  Status write(View<WriteOp> batch, Mark mark) noexcept override {
    return guarded([&] {
      const std::lock_guard lock(shared_->mutex);
      if (Status s = writable(); !s.ok()) return s;
      if (mark < written_) return Status(Code::kInvalid, "the mark is below an earlier one");
      std::string changes;
      for (const WriteOp& op : batch) {
        if (op.keyspace >= contents_->keyspaces.size()) return plugin::no_keyspace(op.keyspace);
        if (op.kind != WriteKind::kPut && op.kind != WriteKind::kDelete)
          return plugin::unknown_write(op.kind);
        encode(op, settings_.fault, settings_.fault == kRefusedBatchIsSaved ? &unsaved_ : &changes);
      }
      if (contents_.use_count() > 1) contents_ = std::make_shared<Contents>(*contents_);  // a view has them
      unsaved_ += changes;
      // Half a batch cannot be undone, so running out of memory here ends the process.
      [&]() noexcept {
        for (const WriteOp& op : batch) contents_->apply(op);
      }();
      written_ = mark;
      return Status();
    });
  }

  Status load(View<WriteOp> puts) noexcept override {
    return guarded([&] {
      if (Status s = writable(); !s.ok()) return s;
      for (const WriteOp& op : puts) {
        if (op.kind != WriteKind::kPut) return Status(Code::kInvalid, "a load takes only puts");
        auto& last = last_loaded_[settings_.fault == kLoadHasOneLastKey ? 0 : op.keyspace];
        if (last && text(op.key) <= *last) return Status(Code::kInvalid, "a key is out of order");
        last = text(op.key);
      }
      return write(puts, written_);
    });
  }
  Status finish_load() noexcept override {
    last_loaded_.clear();
    return save(false);
  }

  Status sync(Mark) noexcept override { return save(false); }
  Status compact(uint32_t, ByteView, ByteView) noexcept override { return save(true); }
  Status reclaim(uint64_t live_bytes, uint32_t* more) noexcept override {
    *more = 0;
    if (directory_.size() / 2 <= live_bytes + kSlackBytes) return writable();
    return save(true, settings_.fault == kReclaimRemovesFirst);
  }
  Mark durable_mark() noexcept override { return durable_; }

  Status new_read_view(plugin::ReadView** out) noexcept override {
    return guarded([&] {
      const std::lock_guard lock(shared_->mutex);
      if (shared_->closed) return closed();
      const Ref<plugin::File> held = settings_.fault == kViewKeepsLock ? directory_.lock() : nullptr;
      *out = plugin::make<MapView>(shared_, contents_, written_, held).detach();
      return Status();
    });
  }

  uint64_t approximate_size() noexcept override {
    return directory_.size() / (settings_.fault == kSizeInKibibytes ? 1024 : 1);
  }
  void statistics(plugin::StatisticsSink* sink) noexcept override {
    sink->statistic(bytes("planted.file_bytes"), bytes(std::to_string(directory_.size())));
  }

  Status close() noexcept override {
    const std::lock_guard saving(save_mutex_);
    const std::lock_guard lock(shared_->mutex);
    shared_->closed = true;
    directory_.close();
    return Status();
  }

 private:
  Status writable() const { return shared_->closed ? closed() : poison_.get(); }

  // Writes and views go on during the file I/O. `frees_space` removes the old files before the new one
  // exists.
  Status save(bool compacts, bool frees_space = false) {
    return guarded([&] {
      const std::lock_guard saving(save_mutex_);
      if (Status s = writable(); !s.ok()) return s;
      std::unique_lock lock(shared_->mutex);
      Mark mark = written_;
      if (const size_t taken = unsaved_.size(); taken != 0 || (compacts && directory_.diffs() != 0)) {
        const bool is_full = compacts || directory_.diffs() >= kMaxDiffs;
        std::string changes = is_full ? contents_->as_changes(settings_.fault) : unsaved_;
        lock.unlock();
        if (frees_space) directory_.remove_all();
        if (Status s = directory_.save(std::move(changes), is_full);
            !s.ok() && !(compacts && settings_.fault == kCompactIgnoresError))
          return poison_.set(s);
        lock.lock();
        if (settings_.fault == kDurableMarkReadLate) mark = written_;
        unsaved_.erase(0, compacts && settings_.fault == kCompactDropsBatches ? unsaved_.size() : taken);
      }
      durable_ = mark;
      if (events_ != nullptr) events_->on_durable(mark);
      return Status();
    });
  }

  const Settings settings_;
  plugin::StorageEvents* const events_;
  plugin::Poison poison_;  // the first I/O error; the server then reopens the store
  std::atomic<Mark> durable_{0};
  std::map<uint32_t, std::optional<std::string>> last_loaded_;  // by keyspace

  std::mutex save_mutex_;  // guards directory_, and is taken before shared_->mutex
  Directory directory_;

  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();  // its mutex guards the rest
  std::shared_ptr<Contents> contents_ = std::make_shared<Contents>();
  std::string unsaved_;
  Mark written_ = 0;
};

using MapEngine = plugin::EngineOf<MapStore, Settings>;

}  // namespace

QUORATE_PLUGIN(kStorage, "planted", "0.1.0", 0, MapEngine::create, MapEngine::check);
