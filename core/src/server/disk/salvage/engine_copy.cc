#include "server/disk/salvage/engine_copy.h"

#include "mvcc/engine_views.h"
#include "server/disk/salvage/key_records.h"
#include "server/disk/salvage/meta_records.h"

namespace quorate::server::salvage {
namespace {

using plugin::Code;
using plugin::Status;

// Writes and syncs return every error that matters here.
class OpenStore final : private plugin::StorageEvents {
 public:
  ~OpenStore() {
    if (store_) (void)store_->close();
  }
  Status open(const EngineChoice& engine, const std::string& directory, bool read_only) {
    std::vector<plugin::Option> options;
    options.reserve(engine.options.size());
    for (const auto& [name, value] : engine.options) options.push_back({as_bytes(name), as_bytes(value)});
    const plugin::OpenInfo info{.directory = directory.c_str(),
                                .keyspaces = mvcc::kKeyspaces,
                                .read_only = read_only ? 1U : 0U,
                                .options = {options.data(), options.size()}};
    return engine.engine->open(info, this, store_.out());
  }
  plugin::Store* get() const { return store_.get(); }

 private:
  void on_durable(plugin::Mark) noexcept override {}
  void on_background_error(const Status&) noexcept override {}
  void on_pressure(uint32_t) noexcept override {}

  plugin::Ref<plugin::Store> store_;
};

}  // namespace

Status copy_intact_records(const EngineChoice& engine, const std::string& from, const std::string& to,
                           int64_t estimated_revision, SalvageLoss* loss) {
  OpenStore source, target;
  Status status = source.open(engine, from, /*read_only=*/true);
  if (status.code() == Code::kUnsupported) status = source.open(engine, from, /*read_only=*/false);
  if (status.ok()) status = target.open(engine, to, /*read_only=*/false);
  if (!status.ok()) return status;

  mvcc::State state;
  bool is_empty = false;
  status = mvcc::read_state(source.get(), &state, &is_empty);
  if (!status.ok() && status.code() != Code::kCorruption) return status;
  loss->is_end_unknown = !status.ok() || is_empty;
  if (loss->is_end_unknown) state = {.revision = estimated_revision};

  Reader reader(source.get());
  Writer writer(target.get());
  const CopiedRecords copied = copy_key_records(state, reader, writer, loss);
  copy_meta_records(state, copied.leases, reader, writer, loss);
  if (!reader.failure().ok()) return reader.failure();
  if (loss->is_end_unknown) {
    if (copied.last_revision == 0) return {Code::kCorruption, "it has no intact record"};
    state.revision = loss->doubtful_until = copied.last_revision;
  }
  if (const int64_t last = loss->last_damaged_revision(); last != 0)
    state.compacted = std::max(state.compacted, std::min(last + 1, state.revision));
  state.contents.reset();  // the store counts them when it opens
  state.index_records = mvcc::IndexRecords::kNone;
  state.has_partial_entry = false;
  return writer.finish(state);
}

}  // namespace quorate::server::salvage
