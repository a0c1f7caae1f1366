// An engine on the base of storage_simple.h, which saves everything as one file through the host's Files. It
// overrides the defaults that the SQLite template keeps. Its option `fault` selects a bug.
#include "quorate/plugin/storage_simple.h"

namespace {

namespace plugin = quorate::plugin;
using plugin::Code, plugin::Status;
using Entries = std::map<std::string, std::string, std::less<>>;  // A key begins with its keyspace.

enum Fault : uint8_t { kNone, kSplitsBatches, kShowsLaterWrites, kScansSigned, kThrowsInWrite };

std::string stored(uint32_t keyspace, std::string_view key) {
  return std::string(1, static_cast<char>(keyspace)).append(key);
}

class MapSnapshot final : public plugin::SimpleSnapshot {
 public:
  MapSnapshot(std::shared_ptr<const Entries> entries, bool is_signed)
      : entries_(std::move(entries)), is_signed_(is_signed) {}

  Status scan(uint32_t keyspace, std::string_view begin, const Visitor& visit) override {
    std::vector<std::pair<std::string_view, std::string_view>> range(
        entries_->lower_bound(stored(keyspace, begin)), entries_->lower_bound(stored(keyspace + 1, "")));
    if (is_signed_) {
      std::ranges::sort(range, [](const auto& a, const auto& b) {
        return std::ranges::lexicographical_compare(a.first, b.first, std::less<signed char>());
      });
    }
    for (const auto& [key, value] : range)
      if (!visit(key.substr(1), value)) break;
    return {};
  }

  Status get(uint32_t keyspace, std::string_view key, const Visitor& visit) override {
    if (const auto found = entries_->find(stored(keyspace, key)); found != entries_->end())
      visit(key, found->second);
    return {};
  }

 private:
  const std::shared_ptr<const Entries> entries_;
  const bool is_signed_;
};

class MapEngine final : public plugin::SimpleEngine {
 public:
  static constexpr uint64_t kCapabilities = 0;

  void options(plugin::OptionTable& table) override {
    table.choice("fault", &fault_,
                 {"none", "splits-batches", "shows-later-writes", "scans-signed", "throws-in-write"});
  }
  bool syncs_beside_writes() const override { return true; }
  Status open_read_only(const Context& context) override { return open(context); }

  Status open(const Context& context) override {
    context_ = context;
    plugin::Ref<plugin::File> file;
    uint64_t size = 0;
    Status s = context.files->open((context.directory + "/data").c_str(), plugin::kOpenRead, file.out());
    if (s.code() == Code::kNotFound) return {};
    if (s.ok()) s = file->size(&size);
    std::string text(size, '\0');
    if (s.ok()) s = file->read_at(0, text.data(), size, &size);
    for (size_t at = 0; s.ok() && at < text.size();) {
      std::string key = take(text, &at);
      (*entries_)[std::move(key)] = take(text, &at);
    }
    return s;
  }

  Status write(std::span<const Change> batch) override {
    if (fault_ == kThrowsInWrite && batch.size() == 2) throw std::bad_alloc();
    if (fault_ != kSplitsBatches) return apply(batch), Status();
    apply(batch.first(batch.size() / 2));
    const Status status = sync();
    apply(batch.subspan(batch.size() / 2));
    return status;
  }

  Status sync() override {
    const std::lock_guard lock(file_mutex_);
    std::string text;
    const std::shared_ptr<const Entries> entries = current();
    for (const auto& [key, value] : *entries)
      for (const std::string* part : {&key, &value})
        text.append(std::to_string(part->size()) + ":").append(*part);
    const std::string path = context_.directory + "/data", next = path + ".new";
    plugin::Ref<plugin::File> file;
    Status s = context_.files->open(
        next.c_str(), plugin::kOpenWrite | plugin::kOpenCreate | plugin::kOpenTruncate, file.out());
    if (s.ok()) s = file->append({text.data(), text.size()});
    if (s.ok()) s = file->sync();
    if (s.ok()) s = context_.files->rename(next.c_str(), path.c_str());
    return s.ok() ? context_.files->sync_dir(context_.directory.c_str()) : s;
  }

  Status snapshot(std::unique_ptr<plugin::SimpleSnapshot>* out) override {
    *out = std::make_unique<MapSnapshot>(current(), fault_ == kScansSigned);
    return {};
  }

 private:
  static std::string take(const std::string& text, size_t* at) {
    const size_t begin = text.find(':', *at) + 1, size = std::stoul(text.substr(*at, begin - *at));
    *at = begin + size;
    return text.substr(begin, size);
  }

  std::shared_ptr<Entries> current() {
    const std::lock_guard lock(mutex_);
    return entries_;
  }

  void apply(std::span<const Change> changes) {
    auto next = fault_ == kShowsLaterWrites ? current() : std::make_shared<Entries>(*current());
    for (const Change& change : changes) {
      if (change.is_delete)
        next->erase(stored(change.keyspace, change.key));
      else
        (*next)[stored(change.keyspace, change.key)] = change.value;
    }
    const std::lock_guard lock(mutex_);
    entries_ = std::move(next);
  }

  uint64_t fault_ = kNone;
  Context context_;
  std::mutex mutex_, file_mutex_;
  std::shared_ptr<Entries> entries_ = std::make_shared<Entries>();
};

}  // namespace

QUORATE_SIMPLE_ENGINE("simple", "1.0.0", MapEngine);
