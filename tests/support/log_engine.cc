#include "support/log_engine.h"

#include <cstring>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/plugin/crc32c.h"

namespace quorate::test {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Mark;
using plugin::Ref;
using plugin::Status;
using plugin::View;
using plugin::WriteKind;
using plugin::WriteOp;

static_assert(kLogEngineCapabilities == plugin::kCapDeleteRange);

// A batch in the log: this, then `size` bytes of changes, filled up to a multiple of 8.
struct BatchHeader {
  uint64_t magic = 0x5f6c6f675f656e67;
  uint64_t number = 0;  // from 1, without gaps
  uint64_t synced = 0;  // bytes of the log that were durable when this was written
  uint64_t mark = 0;
  uint32_t size = 0;
  uint32_t crc = 0;  // of the changes and, with a crc of 0, the header
};
static_assert(sizeof(BatchHeader) == 40);

struct ChangeHeader {
  uint32_t kind = 0;
  uint32_t keyspace = 0;
  uint32_t key_size = 0;
  uint32_t value_size = 0;
};

uint32_t checksum(BatchHeader header, std::string_view changes) {
  header.crc = 0;
  return plugin::crc32c(changes.data(), changes.size(), plugin::crc32c(&header, sizeof header));
}

template <typename T>
void append_pod(std::string* out, const T& value) {
  out->append(reinterpret_cast<const char*>(&value), sizeof value);
}

class LogStore final : public plugin::Counted<plugin::Store> {
 public:
  LogStore(plugin::Files* files, EngineLies* lies) : files_(Ref<plugin::Files>::share(files)), lies_(lies) {}

  Status open(const plugin::OpenInfo& info, plugin::Engine* memory) {
    directory_ = info.directory;
    const std::string path = directory_ + "/log";
    plugin::OpenInfo writable = info;
    writable.read_only = 0;
    if (Status s = memory->open(writable, nullptr, live_.out()); !s.ok()) return s;
    if (Status s = files_->lock((directory_ + "/lock").c_str(), lock_.out()); !s.ok()) return s;
    const uint32_t flags =
        plugin::kOpenRead | (info.read_only != 0 ? 0 : plugin::kOpenWrite | plugin::kOpenCreate);
    if (Status s = files_->open(path.c_str(), flags, file_.out()); !s.ok()) return s;
    std::string log;
    if (Status s = read(&log); !s.ok()) return s;
    if (Status s = replay(log, path); !s.ok()) return s;
    if (info.read_only != 0) {
      poison_ = Status(Code::kInvalid, "the store is read-only");
      return {};
    }
    // What was recovered must survive the next cut, and nothing behind it may come back to life.
    if (Status s = file_->truncate(end_); !s.ok()) return s;
    if (Status s = file_->sync(); !s.ok()) return s;
    if (Status s = files_->sync_dir(directory_.c_str()); !s.ok()) return s;
    synced_ = end_;
    return {};
  }

  Status write(View<WriteOp> batch, Mark mark) noexcept override {
    if (!file_) return Status(Code::kInvalid, "the store was closed");
    if (!poison_.ok()) return poison_;
    std::vector<WriteOp> made(batch.begin(), batch.end());
    if (lies_ != nullptr && lies_->lost_writes != 0) {
      lies_->lost += std::erase_if(made, [&](const WriteOp&) { return lie(lies_->lost_writes); });
    }
    const std::string bytes = encode({made.data(), made.size()}, mark);
    if (Status s = file_->write_at(end_, {bytes.data(), bytes.size()}); !s.ok()) return poison_ = s;
    end_ += bytes.size();
    ++number_;
    mark_ = mark;
    return live_->write({made.data(), made.size()}, mark);
  }
  Status sync(Mark) noexcept override {
    if (!file_) return Status(Code::kInvalid, "the store was closed");
    if (!poison_.ok()) return poison_;
    if (synced_ == end_) return {};
    if (Status s = file_->sync(); !s.ok()) return poison_ = s;
    synced_ = end_;
    durable_ = mark_;
    return {};
  }
  Mark durable_mark() noexcept override { return durable_; }
  Status new_read_view(plugin::ReadView** out) noexcept override;
  Status compact(uint32_t, ByteView, ByteView) noexcept override { return {}; }
  uint64_t approximate_size() noexcept override { return end_; }
  void statistics(plugin::StatisticsSink* sink) noexcept override { live_->statistics(sink); }
  Status close() noexcept override {
    if (!file_) return {};
    Status status = poison_.ok() && synced_ != end_ ? file_->sync() : Status();
    file_.reset();
    lock_.reset();
    (void)live_->close();
    return status;
  }

 private:
  bool lie(uint32_t chance) {
    if (!lies_->dice.chance(chance)) return false;
    ++lies_->told;
    return true;
  }

  std::string encode(View<WriteOp> batch, Mark mark) const {
    std::string changes;
    for (const WriteOp& op : batch) {
      append_pod(&changes,
                 ChangeHeader{static_cast<uint32_t>(op.kind), op.keyspace, static_cast<uint32_t>(op.key.size),
                              static_cast<uint32_t>(op.value.size)});
      changes.append(op.key.chars(), op.key.size);
      changes.append(op.value.chars(), op.value.size);
    }
    BatchHeader header;
    header.number = number_ + 1;
    header.synced = synced_;
    header.mark = mark;
    header.size = static_cast<uint32_t>(changes.size());
    header.crc = checksum(header, changes);
    std::string bytes;
    append_pod(&bytes, header);
    bytes += changes;
    bytes.resize((bytes.size() + 7) / 8 * 8);
    return bytes;
  }

  Status read(std::string* log) {
    uint64_t size = 0;
    if (Status s = file_->size(&size); !s.ok()) return s;
    log->resize(size);
    uint64_t got = 0;
    Status status = file_->read_at(0, log->data(), size, &got);
    log->resize(got);
    return status;
  }

  // The batch at `at`, if a whole one is there.
  static bool find(std::string_view log, uint64_t at, BatchHeader* header, std::string_view* changes) {
    if (log.size() < at + sizeof *header) return false;
    std::memcpy(header, log.data() + at, sizeof *header);
    if (header->magic != BatchHeader().magic || log.size() - at - sizeof *header < header->size) return false;
    *changes = log.substr(at + sizeof *header, header->size);
    return checksum(*header, *changes) == header->crc;
  }

  Status replay(std::string_view log, const std::string& path) {
    BatchHeader header;
    std::string_view changes;
    std::vector<WriteOp> all;  // in one write, since each copies a part of the engine's trees
    while (find(log, end_, &header, &changes) && header.number == number_ + 1) {
      take_changes(changes, &all);
      end_ += (sizeof header + changes.size() + 7) / 8 * 8;
      ++number_;
    }
    if (Status s = live_->write({all.data(), all.size()}, 0); !s.ok()) return s;
    // A later batch tells whether what is missing here was ever durable.
    for (uint64_t at = end_; at + sizeof header <= log.size(); at += 8) {
      if (find(log, at, &header, &changes) && header.number > number_ && header.synced > end_) {
        return Status(Code::kCorruption, path + " is damaged at offset " + std::to_string(end_));
      }
    }
    return {};
  }

  static void take_changes(std::string_view changes, std::vector<WriteOp>* all) {
    while (!changes.empty()) {
      ChangeHeader header;
      std::memcpy(&header, changes.data(), sizeof header);
      changes.remove_prefix(sizeof header);
      all->push_back({static_cast<WriteKind>(header.kind),
                      header.keyspace,
                      {changes.data(), header.key_size},
                      {changes.data() + header.key_size, header.value_size}});
      changes.remove_prefix(uint64_t{header.key_size} + header.value_size);
    }
  }

  const Ref<plugin::Files> files_;
  EngineLies* const lies_;
  std::string directory_;
  Ref<plugin::Store> live_;
  Ref<plugin::File> file_, lock_;
  uint64_t end_ = 0;
  uint64_t synced_ = 0;
  uint64_t number_ = 0;
  Mark mark_ = 0;
  Mark durable_ = 0;
  Status poison_;
};

// What a view answers, with lies.
class LyingView final : public plugin::Counted<plugin::ReadView> {
 public:
  LyingView(Ref<plugin::ReadView> view, EngineLies* lies) : view_(std::move(view)), lies_(lies) {}

  Mark mark() noexcept override { return view_->mark(); }
  Status get(uint32_t keyspace, ByteView key, plugin::ReadSink* sink) noexcept override {
    LyingSink lying(sink, lies_, false);
    Status status = view_->get(keyspace, key, &lying);
    return lying.hidden ? Status(Code::kNotFound) : status;
  }
  Status multi_get(uint32_t keyspace, View<ByteView> keys, plugin::ReadSink* sink) noexcept override {
    LyingSink lying(sink, lies_, true);
    return view_->multi_get(keyspace, keys, &lying);
  }
  Status scan(const plugin::ScanOptions& options, plugin::ReadSink* sink) noexcept override {
    LyingSink lying(sink, lies_, false);
    return view_->scan(options, &lying);
  }

 private:
  struct LyingSink final : plugin::ReadSink {
    LyingSink(plugin::ReadSink* s, EngineLies* l, bool n) : sink(s), lies(l), names_absent(n) {}
    uint32_t entry(uint64_t position, uint32_t found, ByteView key, ByteView value) noexcept override {
      if (lies->on_read) lies->on_read();
      if (lies->on_lookup && names_absent) lies->on_lookup();
      if (found != 0 && lies->dice.chance(lies->hidden_reads)) {
        ++lies->told;
        hidden = true;
        return names_absent ? sink->entry(position, 0, key, {}) : 1;
      }
      if (found == 0 || value.empty() || !lies->dice.chance(lies->damaged_reads))
        return sink->entry(position, found, key, value);
      ++lies->told;
      std::string damaged(value.chars(), value.size);
      const uint64_t at = lies->dice.below(damaged.size());
      damaged[at] = static_cast<char>(damaged[at] ^ (1 << lies->dice.below(8)));
      return sink->entry(position, found, key, {damaged.data(), damaged.size()});
    }
    plugin::ReadSink* const sink;
    EngineLies* const lies;
    const bool names_absent;
    bool hidden = false;
  };
  const Ref<plugin::ReadView> view_;
  EngineLies* const lies_;
};

Status LogStore::new_read_view(plugin::ReadView** out) noexcept {
  Ref<plugin::ReadView> view;
  if (Status s = live_->new_read_view(view.out()); !s.ok()) return s;
  const bool lying = lies_ != nullptr && (lies_->damaged_reads != 0 || lies_->hidden_reads != 0 ||
                                          lies_->on_read || lies_->on_lookup);
  *out = lying ? plugin::make<LyingView>(std::move(view), lies_).detach() : view.detach();
  return {};
}

class LogEngine final : public plugin::Counted<plugin::Engine> {
 public:
  LogEngine(plugin::Files* files, Ref<plugin::Engine> memory, EngineLies* lies)
      : files_(Ref<plugin::Files>::share(files)), memory_(std::move(memory)), lies_(lies) {}
  Status open(const plugin::OpenInfo& info, plugin::StorageEvents*, plugin::Store** out) noexcept override {
    return plugin::guarded([&] {
      auto store = plugin::make<LogStore>(files_.get(), lies_);
      Status status = store->open(info, memory_.get());
      if (status.ok()) *out = store.detach();
      return status;
    });
  }

 private:
  const Ref<plugin::Files> files_;
  const Ref<plugin::Engine> memory_;
  EngineLies* const lies_;
};

}  // namespace

Ref<plugin::Engine> make_log_engine(plugin::Files* files, Ref<plugin::Engine> memory, EngineLies* lies) {
  return plugin::make<LogEngine>(files, std::move(memory), lies);
}

}  // namespace quorate::test
