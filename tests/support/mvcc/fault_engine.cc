#include "support/mvcc/fault_engine.h"

#include "quorate/plugin/storage_space.h"

namespace quorate::test {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;

std::string text(ByteView v) { return {v.chars(), v.size}; }
ByteView bytes(const std::string& s) { return {s.data(), s.size()}; }

// Looks at the live contents until a scan is stopped: enough for tests that run each step of a read in one
// go.
class View final : public plugin::Counted<plugin::ReadView> {
 public:
  View(std::shared_ptr<FaultDisk> disk, uint32_t generation, bool expired)
      : disk_(std::move(disk)), generation_(generation), expired_(expired) {
    ++disk_->views;
  }
  ~View() override { --disk_->views; }
  plugin::Mark mark() noexcept override { return 0; }
  Status get(uint32_t keyspace, ByteView key, plugin::ReadSink* sink) noexcept override {
    if (Status s = check(); !s.ok()) return s;
    ++disk_->gets;
    const auto& map = contents()[keyspace];
    auto at = map.find(text(key));
    if (at == map.end()) return Status(Code::kNotFound);
    sink->entry(0, 1, bytes(at->first), bytes(at->second));
    return {};
  }
  Status multi_get(uint32_t keyspace, plugin::View<ByteView> keys, plugin::ReadSink* sink) noexcept override {
    if (Status s = check(); !s.ok()) return s;
    ++disk_->multi_gets;
    const auto& map = contents()[keyspace];
    for (uint64_t i = 0; i < keys.size; ++i) {
      auto at = map.find(text(keys[i]));
      bool found = at != map.end();
      sink->entry(i, found ? 1 : 0, keys[i], found ? bytes(at->second) : ByteView());
    }
    return {};
  }
  Status scan(const plugin::ScanOptions& options, plugin::ReadSink* sink) noexcept override {
    if (Status s = check(); !s.ok()) return s;
    const auto& map = contents()[options.keyspace];
    uint64_t position = 0;
    for (auto at = map.lower_bound(text(options.begin)); at != map.end(); ++at) {
      if (!options.end.empty() && at->first >= text(options.end)) break;
      ++disk_->scanned;
      if (sink->entry(position++, 1, bytes(at->first), bytes(at->second)) != 0) continue;
      if (!frozen_) frozen_ = std::make_unique<FaultDisk::Contents>(disk_->live);
      break;
    }
    return {};
  }

 private:
  Status check() const {
    if (expired_ || generation_ != disk_->generation)
      return Status(Code::kViewExpired, "the view has expired");
    return {};
  }
  const FaultDisk::Contents& contents() const { return frozen_ ? *frozen_ : disk_->live; }
  std::shared_ptr<FaultDisk> disk_;
  uint32_t generation_;
  bool expired_;
  std::unique_ptr<const FaultDisk::Contents> frozen_;
};

class Handle final : public plugin::Counted<plugin::Store>, public plugin::SpaceReclaimer {
 public:
  explicit Handle(std::shared_ptr<FaultDisk> disk) : disk_(std::move(disk)), generation_(disk_->generation) {}
  Status write(plugin::View<plugin::WriteOp> batch, plugin::Mark) noexcept override {
    if (Status s = check(); !s.ok()) return s;
    ++disk_->writes;
    bool fail = disk_->write_errors != 0;
    if (fail) --disk_->write_errors;
    std::vector<FaultDisk::Op> ops;
    for (const plugin::WriteOp& op : batch)
      ops.push_back({op.kind, op.keyspace, text(op.key), text(op.value)});
    if (!fail || disk_->failed_write_lands) {
      FaultDisk::apply(disk_->live, ops);
      disk_->unsynced.push_back(std::move(ops));
    }
    if (!fail) return {};
    if (disk_->write_error != Code::kRetryable) poison_ = Status(disk_->write_error, "an injected failure");
    return Status(disk_->write_error, "an injected failure");
  }
  Status sync(plugin::Mark mark) noexcept override {
    if (Status s = check(); !s.ok()) return s;
    if (disk_->sync_errors != 0) {
      --disk_->sync_errors;
      poison_ = Status(disk_->sync_error, "an injected sync failure");
      return poison_;
    }
    for (const auto& batch : disk_->unsynced) FaultDisk::apply(disk_->durable, batch);
    disk_->unsynced.clear();
    durable_ = mark;
    return {};
  }
  plugin::Mark durable_mark() noexcept override { return durable_; }
  Status new_read_view(plugin::ReadView** out) noexcept override {
    if (generation_ != disk_->generation) return Status(Code::kViewExpired, "closed");
    if (disk_->no_views) return {};
    bool expired = disk_->views_to_expire > 0;
    if (expired) --disk_->views_to_expire;
    *out = plugin::make<View>(disk_, generation_, expired).detach();
    return {};
  }
  Status compact(uint32_t keyspace, ByteView begin, ByteView end) noexcept override {
    const auto& map = disk_->live[keyspace];
    const auto count =
        std::distance(map.lower_bound(text(begin)), end.empty() ? map.end() : map.lower_bound(text(end)));
    if (keyspace == 0) disk_->records_at_compaction.push_back(static_cast<size_t>(count));
    disk_->views_at_compaction.push_back(disk_->views);
    return {};
  }
  void* query(const char* id) noexcept override {
    const bool is_offered = disk_->has_reclaimer && std::string_view(id) == SpaceReclaimer::kId;
    return is_offered ? static_cast<SpaceReclaimer*>(this) : nullptr;
  }
  Status reclaim(uint64_t live_bytes, uint32_t* more) noexcept override {
    disk_->reclaim_calls.push_back(live_bytes);
    *more = disk_->reclaim_steps != 0 ? 1 : 0;
    disk_->reclaim_steps -= *more;
    return Status(disk_->reclaim_error);
  }
  uint64_t approximate_size() noexcept override {
    uint64_t size = 0;
    for (const auto& map : disk_->live)
      for (const auto& [k, v] : map) size += k.size() + v.size();
    return size;
  }
  void statistics(plugin::StatisticsSink*) noexcept override {}
  Status close() noexcept override {
    if (generation_ != disk_->generation) return Status(Code::kInvalid, "closed already");
    ++disk_->generation;
    return {};
  }

 private:
  Status check() const {
    if (generation_ != disk_->generation) return Status(Code::kIo, "this handle is dead");
    return poison_;
  }
  std::shared_ptr<FaultDisk> disk_;
  uint32_t generation_;
  plugin::Mark durable_ = 0;
  Status poison_;
};

}  // namespace

void FaultDisk::apply(Contents& to, const std::vector<Op>& batch) {
  for (const Op& op : batch) {
    if (op.kind == plugin::WriteKind::kPut)
      to[op.keyspace][op.key] = op.value;
    else
      to[op.keyspace].erase(op.key);
  }
}

void FaultDisk::power_cut(size_t keep) {
  for (size_t i = 0; i < keep && i < unsynced.size(); ++i) apply(durable, unsynced[i]);
  unsynced.clear();
  live = durable;
  ++generation;
}

Status FaultEngine::open(const plugin::OpenInfo& info, plugin::StorageEvents*, plugin::Store** out) noexcept {
  if (info.keyspaces > disk_->live.size()) return Status(Code::kInvalid, "too many keyspaces");
  if (disk_->open_errors != 0) {
    --disk_->open_errors;
    return Status(disk_->open_error, "an injected failure to open");
  }
  ++disk_->generation;
  *out = plugin::make<Handle>(disk_).detach();
  return {};
}

}  // namespace quorate::test
