// A real engine that misbehaves as the file `fault` beside its data directory says at the moment.
#include <dlfcn.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <string>

#include "quorate/plugin/storage.h"

namespace {

namespace plugin = quorate::plugin;
using plugin::ByteView;
using plugin::Code;
using plugin::Mark;
using plugin::Ref;
using plugin::Status;
using plugin::View;

struct Faults {
  bool has(const std::string& fault) const {
    if (const char* always = getenv("STORAGE_FAULT")) return fault == always;
    std::string line;
    return std::getline(std::ifstream(path), line) && line == fault;
  }

  // The faults that any method can have.
  Status before(const std::string& method) const {
    while (has(method + " hangs")) usleep(10'000);
    if (has(method + " terminates")) std::terminate();
    if (has(method + " throws unguarded")) throw std::runtime_error("planted");
    return plugin::guarded([&] {
      if (has(method + " throws")) throw std::runtime_error("planted");
      if (has(method + " runs out of memory")) throw std::bad_alloc();
      return has(method + " invents a code") ? Status(static_cast<Code>(99)) : Status();
    });
  }

  std::string path;
};

class FaultySink final : public plugin::ReadSink {
 public:
  FaultySink(const Faults& faults, plugin::ReadSink* sink) : faults_(faults), sink_(sink) {}
  uint32_t entry(uint64_t position, uint32_t found, ByteView key, ByteView value) noexcept override {
    if (faults_.has("read omits results")) return 1;
    if (faults_.has("read returns null")) value.data = nullptr;
    if (faults_.has("read shortens values")) value.size /= 2;
    if (faults_.has("read shifts positions")) position += 1000;
    if (faults_.has("read repeats results")) sink_->entry(position, found, key, value);
    return sink_->entry(position, found, key, value);
  }

 private:
  const Faults& faults_;
  plugin::ReadSink* const sink_;
};

class FaultyView final : public plugin::Counted<plugin::ReadView> {
 public:
  explicit FaultyView(Faults faults) : faults_(std::move(faults)) {}
  Mark mark() noexcept override { return inner->mark(); }
  Status get(uint32_t keyspace, ByteView key, plugin::ReadSink* sink) noexcept override {
    return inner->get(keyspace, key, sink);
  }
  Status multi_get(uint32_t keyspace, View<ByteView> keys, plugin::ReadSink* sink) noexcept override {
    if (Status s = faults_.before("read"); !s.ok()) return s;
    FaultySink faulty(faults_, sink);
    return inner->multi_get(keyspace, keys, &faulty);
  }
  Status scan(const plugin::ScanOptions& options, plugin::ReadSink* sink) noexcept override {
    plugin::ScanOptions changed = options;
    if (faults_.has("scan descends")) changed.reverse = 1;
    return inner->scan(changed, sink);
  }

  Ref<plugin::ReadView> inner;

 private:
  const Faults faults_;
};

class FaultyStore final : public plugin::Counted<plugin::Store> {
 public:
  explicit FaultyStore(Faults faults) : faults_(std::move(faults)) {}
  Status write(View<plugin::WriteOp> batch, Mark mark) noexcept override {
    if (Status s = faults_.before("write"); !s.ok()) return s;
    if (faults_.has("write drops batches")) batch.size = 0;
    return inner->write(batch, mark);
  }
  Status sync(Mark mark) noexcept override { return inner->sync(mark); }
  Mark durable_mark() noexcept override { return inner->durable_mark(); }
  Status new_read_view(plugin::ReadView** out) noexcept override {
    if (faults_.has("view is null")) return Status();
    auto view = plugin::make<FaultyView>(faults_);
    Status s = inner->new_read_view(view->inner.out());
    if (s.ok()) *out = view.detach();
    return s;
  }
  Status compact(uint32_t keyspace, ByteView begin, ByteView end) noexcept override {
    if (Status s = faults_.before("compact"); !s.ok()) return s;
    return inner->compact(keyspace, begin, end);
  }
  uint64_t approximate_size() noexcept override { return inner->approximate_size(); }
  void statistics(plugin::StatisticsSink* sink) noexcept override { inner->statistics(sink); }
  Status close() noexcept override { return inner->close(); }

  Ref<plugin::Store> inner;

 private:
  const Faults faults_;
};

class FaultyEngine final : public plugin::Counted<plugin::Engine> {
 public:
  void* query(const char* id) noexcept override {
    return std::string_view(id) == kId ? static_cast<plugin::Engine*>(this) : nullptr;
  }
  Status open(const plugin::OpenInfo& info, plugin::StorageEvents* events,
              plugin::Store** out) noexcept override {
    const std::filesystem::path fault = std::filesystem::path(info.directory) / "../../../fault";
    auto store = plugin::make<FaultyStore>(Faults{fault.lexically_normal()});
    Status s = static_cast<plugin::Engine*>(inner->query(kId))->open(info, events, store->inner.out());
    if (s.ok()) *out = store.detach();
    return s;
  }

  Ref<plugin::Object> inner;
};

Status create(plugin::HostServices* host, View<plugin::Option> options, plugin::Object** out) noexcept {
  void* library = dlopen(INNER_PLUGIN, RTLD_NOW);
  if (library == nullptr) return Status(Code::kNotFound, dlerror());
  const auto* descriptor = static_cast<const plugin::Descriptor*>(dlsym(library, plugin::kSymbol));
  auto engine = plugin::make<FaultyEngine>();
  Status s = descriptor->create(host, options, engine->inner.out());
  if (s.ok()) *out = engine.detach();
  return s;
}

}  // namespace

QUORATE_PLUGIN(kStorage, "faulty", "1.0.0", plugin::kCapOwnIo, create, nullptr);
