// The SDK's base for engines over the functions that engine.go exports. See README.md.
#include <cstdlib>

#include "quorate/plugin/storage_simple.h"

extern "C" {
#include "bridge.h"
}

namespace {

namespace plugin = quorate::plugin;
using plugin::Code, plugin::Status;

Status to_status(bolt_status status) {
  constexpr Code kCodes[] = {Code::kOk, Code::kNoSpace, Code::kIo, Code::kCorruption};
  const std::unique_ptr<char, decltype(&std::free)> text(status.text, std::free);
  return text ? Status(kCodes[status.code], std::string(text.get())) : Status();
}

bolt_bytes to_go(std::string_view bytes) { return {bytes.data(), bytes.size()}; }
std::string_view from_go(bolt_bytes bytes) { return {static_cast<const char*>(bytes.data), bytes.size}; }

// No exception may pass through Go's frames.
template <typename F>
bolt_sink sink_of(F& receive) {
  return {[](void* target, uint64_t position, bolt_bytes key, bolt_bytes value) noexcept -> uint32_t {
            return (*static_cast<F*>(target))(position, from_go(key), from_go(value));
          },
          &receive};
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
using Database = Handle<boltClose>;

struct BoltSnapshot final : plugin::SimpleSnapshot {
  Status scan(uint32_t keyspace, std::string_view begin, const Visitor& visit) override {
    auto receive = [&](uint64_t, std::string_view key, std::string_view value) { return visit(key, value); };
    return to_status(boltScan(transaction.id, keyspace, to_go(begin), sink_of(receive)));
  }

  // One call for all keys, because entering Go is slow.
  Status multi_get(uint32_t keyspace, std::span<const std::string_view> keys,
                   const std::function<void(size_t, std::string_view)>& found) override {
    std::vector<bolt_bytes> wanted(keys.size());
    std::ranges::transform(keys, wanted.begin(), to_go);
    auto receive = [&](uint64_t index, std::string_view, std::string_view value) {
      return found(index, value), true;
    };
    return to_status(boltGet(transaction.id, keyspace, wanted.data(), wanted.size(), sink_of(receive)));
  }

  std::shared_ptr<Database> database;  // It stays open after compact() has replaced its file.
  Handle<boltEnd> transaction;
};

class BoltEngine final : public plugin::SimpleEngine {
 public:
  static constexpr uint64_t kCapabilities = plugin::kCapOwnIo | plugin::kCapOwnsThreads;

  Status open(const Context& context) override {
    const Status status = load(context, false);
    return status.code() == Code::kNotFound ? replace_file(0) : status;
  }
  Status open_read_only(const Context& context) override { return load(context, true); }

  // A batch is one synced transaction, so sync() has nothing left to do.
  Status write(std::span<const Change> batch) override {
    std::vector<bolt_change> changes;
    for (const auto& [keyspace, is_delete, key, value] : batch)
      changes.push_back({keyspace, is_delete, to_go(key), to_go(value)});
    return to_status(boltWrite(database_.load()->id, changes.data(), changes.size()));
  }
  Status sync() override { return {}; }

  Status snapshot(std::unique_ptr<plugin::SimpleSnapshot>* out) override {
    auto made = std::make_unique<BoltSnapshot>();
    made->database = database_;
    const Status status = to_status(boltBegin(made->database->id, &made->transaction.id));
    *out = std::move(made);
    return status;
  }

  // The first call of a defragmentation rewrites the file, and the others find little to gain.
  Status compact() override {
    const bolt_usage now = usage();
    return now.free_bytes > now.file_bytes / 8 ? replace_file(database_.load()->id) : Status();
  }

  void statistics(Statistics& figures) override {
    const bolt_usage now = usage();
    figures = {
        {"file_bytes", now.file_bytes}, {"free_bytes", now.free_bytes}, {"page_writes", now.page_writes}};
  }

 private:
  bolt_usage usage() const {
    bolt_usage result{};
    (void)to_status(boltUsage(database_.load()->id, &result));
    return result;
  }

  Status load(const Context& context, bool read_only) {
    context_ = context;
    std::string path = context.directory + "/db";
    plugin::FileStat stat;
    const auto database = std::make_shared<Database>();
    Status s = context.files->stat(path.c_str(), &stat);
    if (s.ok()) s = to_status(boltOpen(path.data(), read_only, &database->id));
    database_ = database;
    return s;
  }

  // The file gets its name when it is complete, so a crash leaves the old one or the new one.
  Status replace_file(uintptr_t source) {
    plugin::Files* files = context_.files;
    std::string path = context_.directory + "/new";
    (void)files->remove(path.c_str());
    const auto database = std::make_shared<Database>();
    Status s = to_status(boltOpen(path.data(), false, &database->id));
    if (s.ok()) s = to_status(boltFill(database->id, source, context_.keyspaces));
    if (s.ok()) s = files->rename(path.c_str(), (context_.directory + "/db").c_str());
    if (s.ok()) s = files->sync_dir(context_.directory.c_str());
    if (s.ok())
      database_ = database;
    else
      (void)files->remove(path.c_str());
    return s;
  }

  Context context_;
  std::atomic<std::shared_ptr<Database>> database_;
};

}  // namespace

QUORATE_SIMPLE_ENGINE("bbolt", "0.1.0", BoltEngine);
