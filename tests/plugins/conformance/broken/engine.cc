#include "engine.h"

#include <semaphore.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <thread>

#include "quorate/plugin/crc32c.h"
#include "quorate/plugin/options.h"
#include "quorate/plugin/storage_support.h"

extern "C" const quorate::plugin::Descriptor quorate_plugin_v1;

namespace quorate::broken {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Mark;
using plugin::Ref;
using plugin::Status;
using plugin::View;
using plugin::WriteKind;
using plugin::WriteOp;

using Keyspaces = std::vector<std::map<std::string, std::string>>;

std::string text(ByteView v) { return {v.chars(), v.size}; }
ByteView bytes(std::string_view v) { return {v.data(), v.size()}; }

constexpr std::initializer_list<const char*> kFaults = {
    "sound",
    "loses",                 // sync() does not sync the file
    "tears",                 // each operation of a batch is a record of its own
    "unordered",             // keys are compared as signed chars
    "buffers",               // batches reach the file at close()
    "trusts-cache",          // open() does not sync what it recovers
    "trusts-rename",         // sync() replaces the file, and open() does not sync the directory
    "ignores-errors",        // sync() returns ok when the file's sync fails
    "commits-100",           // a record for every 100 changes of a batch
    "commits-1000",          // or 1,000
    "commits-mib",           // or MiB
    "reports-early",         // on_durable() precedes the sync
    "ignores-write-errors",  // write() returns ok when the file's write fails
    "live-views",            // a view sees later writes
    "lazy-views",            // until its first read
    "scans-read",            // no fault: a scan reads the file for each entry
    "scans-hide-errors",     // and returns ok when that fails
    "read-only-truncates",   // open() with read_only cuts a torn record off the log
    "leaks-descriptors",     // one for each view
    "leaks-memory",          // likewise, until close()
    "mark-reads-file",       // in durable_mark()
    "mark-takes-lock",       // which write() holds over its I/O
    "error-has-value",       // of a refused batch
    "size-restarts",         // approximate_size() leaves out what open() has found
    "entries-restart",       // so does a statistic
    "runtime",               // no fault: write() needs a thread that starts when the plugin is loaded
    "preallocates",          // no fault either
    "own-io",                // creates a file without the host
    "crashes",               // the last four happen in write()
    "throws",
    "exits",
    "hangs"};

struct Settings {
  std::string fault = quorate_plugin_v1.name;
  Status apply(View<plugin::Option> options) {
    uint64_t index = kFaults.size();
    Status s = plugin::OptionTable().choice("fault", &index, kFaults).apply(options);
    if (index < kFaults.size()) fault = kFaults.begin()[index];
    return s;
  }
};

// Like a language runtime, it stops working in a forked child.
class Runtime {
 public:
  static Runtime& get() {
    static auto* const only = new Runtime;
    return *only;
  }
  void call() {
    sem_post(&requests_);
    sem_wait(&responses_);
  }

 private:
  Runtime() {
    sem_init(&requests_, 0, 0);
    sem_init(&responses_, 0, 0);
    std::thread([this] {
      while (sem_wait(&requests_) == 0) sem_post(&responses_);
    }).detach();
  }
  sem_t requests_{}, responses_{};
};

// A record is a Frame and operations; an operation is a Header, a key and a value.
struct Frame {
  uint32_t size, crc;
};
struct Header {
  WriteKind kind;
  uint32_t keyspace, key_size, value_size;
};

template <typename T>
std::string raw(const T& value) {
  return {reinterpret_cast<const char*>(&value), sizeof value};
}

std::string record_of(View<WriteOp> batch) {
  std::string body;
  for (const WriteOp& op : batch) {
    body += raw(Header{op.kind, op.keyspace, uint32_t(op.key.size), uint32_t(op.value.size)});
    body.append(text(op.key)).append(text(op.value));
  }
  return body.empty() ? body
                      : raw(Frame{uint32_t(body.size()), plugin::crc32c(body.data(), body.size())}) + body;
}

// Applies the whole records at the start of `log`, and returns their size.
size_t replay(std::string_view log, Keyspaces* data) {
  size_t at = 0;
  for (Frame frame{}; log.size() - at >= sizeof frame; at += sizeof frame + frame.size) {
    std::memcpy(&frame, log.data() + at, sizeof frame);
    std::string_view body = log.substr(at + sizeof frame, frame.size);
    if (body.empty() || body.size() != frame.size || plugin::crc32c(body.data(), body.size()) != frame.crc)
      break;
    for (Header h{}; !body.empty(); body.remove_prefix(sizeof h + h.key_size + h.value_size)) {
      std::memcpy(&h, body.data(), sizeof h);
      const std::string key(body.substr(sizeof h, h.key_size));
      if (h.kind == WriteKind::kPut)
        (*data)[h.keyspace][key] = body.substr(sizeof h + h.key_size, h.value_size);
      else
        (*data)[h.keyspace].erase(key);
    }
  }
  return at;
}

struct Copy final : plugin::Counted<plugin::ReadView> {
  Mark mark() noexcept override { return written; }
  Status get(uint32_t keyspace, ByteView key, plugin::ReadSink* sink) noexcept override {
    if (Status s = readable(keyspace); !s.ok()) return s;
    return data[keyspace].contains(text(key)) ? multi_get(keyspace, {&key, 1}, sink)
                                              : Status(Code::kNotFound);
  }
  Status multi_get(uint32_t keyspace, View<ByteView> keys, plugin::ReadSink* sink) noexcept override {
    if (Status s = readable(keyspace); !s.ok()) return s;
    for (uint64_t i = 0; i < keys.size; ++i) {
      const auto at = data[keyspace].find(text(keys[i]));
      const bool found = at != data[keyspace].end();
      sink->entry(i, found ? 1 : 0, keys[i], found ? bytes(at->second) : ByteView());
    }
    return {};
  }
  Status scan(const plugin::ScanOptions& options, plugin::ReadSink* sink) noexcept override {
    if (Status s = readable(options.keyspace); !s.ok()) return s;
    std::vector<std::string> keys;
    for (const auto& [key, value] : data[options.keyspace]) {
      if (key >= text(options.begin) && (options.end.empty() || key < text(options.end))) keys.push_back(key);
    }
    if (signed_order) {
      std::sort(keys.begin(), keys.end(), [](const std::string& a, const std::string& b) {
        return std::lexicographical_compare(a.begin(), a.end(), b.begin(), b.end(), std::less<signed char>());
      });
    }
    if (options.reverse != 0) std::reverse(keys.begin(), keys.end());
    for (uint64_t i = 0; i < keys.size(); ++i) {
      char byte = 0;
      uint64_t got = 0;
      if (Status s = file ? file->read_at(0, &byte, 1, &got) : Status(); !s.ok())
        return hides_errors ? Status() : s;
      if (sink->entry(i, 1, bytes(keys[i]), bytes(data[options.keyspace][keys[i]])) == 0) break;
    }
    return {};
  }
  Status readable(uint32_t keyspace) {
    if (*closed) return Status(Code::kViewExpired);
    if (state_to_copy != nullptr) data = *std::exchange(state_to_copy, nullptr);
    return keyspace < data.size() ? Status() : Status(Code::kInvalid);
  }

  Keyspaces data;
  Mark written = 0;
  bool signed_order = false, hides_errors = false;
  const Keyspaces* state_to_copy = nullptr;
  Ref<plugin::File> file;
  std::shared_ptr<std::atomic<bool>> closed;
};

class LogStore final : public plugin::Counted<plugin::Store> {
 public:
  static Status open(const plugin::OpenInfo& info, const Settings& settings, plugin::Files* files,
                     plugin::Log*, plugin::StorageEvents* events, plugin::Store** out) {
    if (info.read_only != 0 && settings.fault != "read-only-truncates") return Status(Code::kUnsupported);
    plugin::FileStat stat;
    if (info.read_only != 0 && !files->stat((std::string(info.directory) + "/log").c_str(), &stat).ok())
      return Status(Code::kNotFound);
    auto store = plugin::make<LogStore>();
    store->fault_ = settings.fault;
    store->events_ = events;
    store->data_.resize(info.keyspaces);
    Status s = store->recover(files, info.directory);
    if (s.ok()) *out = store.detach();
    return s;
  }

  Status write(View<WriteOp> batch, Mark mark) noexcept override {
    misbehave();
    const std::lock_guard lock(mutex_);
    if (!error_.ok()) return error_;
    if (mark < written_) return Status(Code::kInvalid);
    for (const WriteOp& op : batch) {
      if (op.keyspace >= data_.size() && fault_ == "error-has-value")
        return Status(Code::kInvalid, text(op.value));
      if (op.keyspace >= data_.size()) return Status(Code::kInvalid);
      if (op.kind != WriteKind::kPut && op.kind != WriteKind::kDelete) return Status(Code::kUnsupported);
    }
    std::string records;
    for (uint64_t begin = 0, end = 1, size = 0; end <= batch.size; ++end) {
      size += batch[end - 1].value.size;
      if (end != batch.size && !commits_after(end - begin, size)) continue;
      const std::string record = record_of({&batch[begin], end - begin});
      if (fault_ == "buffers")
        buffer_ += record;
      else
        append(record);
      records += record;
      begin = end;
      size = 0;
    }
    if (fault_ == "ignores-write-errors") error_ = {};
    if (!error_.ok()) return error_;
    replay(records, &data_);
    if (live_view_) live_view_->data = data_;
    written_ = mark;
    return {};
  }

  Status sync(Mark) noexcept override {
    const std::lock_guard lock(mutex_);
    if (error_.ok() && fault_ == "reports-early") events_->on_durable(written_);
    if (error_.ok() && fault_ != "loses") {
      const Status synced = fault_ == "trusts-rename" ? replace_log() : log_->sync();
      if (fault_ != "ignores-errors") error_ = synced;
    }
    if (error_.ok()) events_->on_durable(durable_ = written_);
    return error_;
  }

  Status new_read_view(plugin::ReadView** out) noexcept override {
    const std::lock_guard lock(mutex_);
    if (*closed_) return error_;
    if (fault_ == "leaks-descriptors") (void)!dup(STDERR_FILENO);
    if (fault_ == "leaks-memory") leaked_.emplace_back(100, 'x');
    auto view = plugin::make<Copy>();
    view->data = data_;
    view->written = written_;
    view->signed_order = fault_ == "unordered";
    view->closed = closed_;
    if (fault_ == "lazy-views") view->state_to_copy = &data_;
    if (fault_.starts_with("scans-")) view->file = log_;
    view->hides_errors = fault_ == "scans-hide-errors";
    if (fault_ == "live-views") live_view_ = view;
    *out = view.detach();
    return {};
  }

  Mark durable_mark() noexcept override {
    if (plugin::FileStat stat; fault_ == "mark-reads-file") (void)files_->stat(directory_.c_str(), &stat);
    if (fault_ != "mark-takes-lock") return durable_;
    const std::lock_guard lock(mutex_);
    return durable_;
  }
  Status compact(uint32_t, ByteView, ByteView) noexcept override { return *closed_ ? error_ : Status(); }
  uint64_t approximate_size() noexcept override {
    return size_ - (fault_ == "size-restarts" ? size_at_open_ : 0);
  }
  void statistics(plugin::StatisticsSink* sink) noexcept override {
    const std::lock_guard lock(mutex_);
    const auto report = [&](const std::string& name, uint64_t value) {
      sink->statistic(bytes(quorate_plugin_v1.name + name), bytes(std::to_string(value)));
    };
    report(".entries", data_[0].size() - (fault_ == "entries-restart" ? entries_at_open_ : 0));
    report(".written_bytes", size_ - size_at_open_);
  }
  Status close() noexcept override {
    const std::lock_guard lock(mutex_);
    append(buffer_);
    error_ = Status(Code::kInvalid);
    *closed_ = true;
    log_.reset();
    lock_.reset();
    return {};
  }

 private:
  Status recover(plugin::Files* files, const std::string& directory) {
    if (fault_ == "own-io") {
      if (FILE* file = std::fopen((directory + "/notes").c_str(), "w")) std::fclose(file);
    }
    uint64_t size = 0;
    Status s = files->lock((directory + "/lock").c_str(), lock_.out());
    if (s.ok())
      s = files->open((directory + "/log").c_str(),
                      plugin::kOpenRead | plugin::kOpenWrite | plugin::kOpenCreate, log_.out());
    if (s.ok()) s = log_->size(&size);
    std::string log(size, 0);
    if (s.ok()) s = log_->read_at(0, log.data(), size, &size);
    size_ = size_at_open_ = replay(log, &data_);
    entries_at_open_ = data_[0].size();
    if (s.ok()) s = log_->truncate(size_);
    if (s.ok() && fault_ == "preallocates") s = log_->allocate(16 << 20);
    if (s.ok() && fault_ != "trusts-cache") s = log_->sync();
    files_ = files;
    directory_ = directory;
    return s.ok() && fault_ != "trusts-rename" ? files->sync_dir(directory.c_str()) : s;
  }

  Status replace_log() {
    const std::string next = directory_ + "/next";
    uint64_t size = size_;
    std::string log(size, 0);
    Status s = log_->read_at(0, log.data(), size, &size);
    log_.reset();
    if (s.ok())
      s = files_->open(next.c_str(),
                       plugin::kOpenRead | plugin::kOpenWrite | plugin::kOpenCreate | plugin::kOpenTruncate,
                       log_.out());
    if (s.ok()) s = log_->write_at(0, bytes(log));
    if (s.ok()) s = log_->sync();
    if (s.ok()) s = files_->rename(next.c_str(), (directory_ + "/log").c_str());
    return s.ok() ? files_->sync_dir(directory_.c_str()) : s;
  }

  void append(const std::string& record) {
    if (error_.ok() && !record.empty())
      error_ = log_->write_at(size_.fetch_add(record.size()), bytes(record));
  }

  bool commits_after(uint64_t changes, uint64_t size) const {
    return fault_ == "tears" || (fault_ == "commits-100" && changes == 100) ||
           (fault_ == "commits-1000" && changes == 1000) || (fault_ == "commits-mib" && size >= 1 << 20);
  }

  void misbehave() const {
    if (fault_ == "runtime") Runtime::get().call();
    if (fault_ == "crashes") std::abort();
    if (fault_ == "throws") throw std::runtime_error("planted");
    if (fault_ == "exits") _exit(0);
    if (fault_ == "hangs") pause();
  }

  std::string fault_;
  plugin::StorageEvents* events_ = nullptr;
  const std::shared_ptr<std::atomic<bool>> closed_ = std::make_shared<std::atomic<bool>>(false);
  std::atomic<Mark> durable_{0};
  std::atomic<uint64_t> size_{0};
  uint64_t size_at_open_ = 0, entries_at_open_ = 0;
  std::mutex mutex_;  // guards the rest
  plugin::Files* files_ = nullptr;
  std::string directory_;
  Ref<plugin::File> lock_, log_;
  Keyspaces data_;
  Ref<Copy> live_view_;
  std::string buffer_;
  std::vector<std::string> leaked_;
  Mark written_ = 0;
  Status error_;
};

using Engine = plugin::EngineOf<LogStore, Settings>;

}  // namespace

Status create(plugin::HostServices* host, View<plugin::Option> options, plugin::Object** out) noexcept {
  return Engine::create(host, options, out);
}
Status check_options(View<plugin::Option> options) noexcept {
  if (Settings settings; settings.apply(options).ok() && settings.fault == "runtime") Runtime::get();
  return Engine::check(options);
}

}  // namespace quorate::broken
