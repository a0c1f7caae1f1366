#include "system/release/directory.h"

#include <filesystem>
#include <stdexcept>

#include "mvcc/records.h"
#include "quorate/plugin/storage.h"
#include "runtime/posix_files.h"
#include "support/manual_executor.h"
#include "support/plugin_host.h"
#include "wal/recovery.h"

namespace quorate::test {
namespace {

void require(const plugin::Status& status) {
  if (!status.ok()) throw std::runtime_error(status.text());
}

struct ValueSink final : plugin::ReadSink {
  uint32_t entry(uint64_t, uint32_t, plugin::ByteView, plugin::ByteView value) noexcept override {
    bytes.assign(value.chars(), value.size);
    return 1;
  }
  std::string bytes;
};

mvcc::State stored_state(plugin::Files* files, const std::string& directory, const std::string& engine) {
  const auto host = plugin::make<PluginHost>(files);
  plugin::Ref<plugin::Object> root;
  require(
      load_plugin(plugin_path(QUORATE_BINARY_DIR, "storage-" + engine)).create(host.get(), {}, root.out()));
  plugin::OpenInfo info;
  info.directory = directory.c_str();
  info.keyspaces = mvcc::kKeyspaces;
  plugin::Ref<plugin::Store> store;
  require(static_cast<plugin::Engine*>(root->query(plugin::Engine::kId))->open(info, nullptr, store.out()));
  plugin::Ref<plugin::ReadView> view;
  require(store->new_read_view(view.out()));
  ValueSink record;
  require(view->get(mvcc::kMetaKeyspace, as_bytes(mvcc::kStateKey), &record));
  view.reset();
  require(store->close());
  mvcc::State state;
  require(mvcc::State::decode(as_bytes(record.bytes), &state));
  return state;
}

}  // namespace

DirectoryFacts inspect_directory(const std::string& data_dir, const std::string& engine) {
  const auto clock = plugin::make<ManualClock>();
  const auto files = plugin::make<PosixFiles>(clock.get());
  const wal::SegmentDirectory segments(files.get(), nullptr, {.directory = data_dir + "/member/wal"});
  std::vector<uint64_t> sequences, spares;
  require(segments.list(&sequences, &spares));
  wal::Recovered log;
  wal::Tail tail;
  require(wal::read_log(segments, sequences, &log, &tail));

  DirectoryFacts facts{.last_segment_version = tail.header.version};
  const std::string store = data_dir + "/member/" + log.base.directory;
  for (const auto& file : std::filesystem::directory_iterator(store))
    if (file.path().extension() == ".blob") ++facts.blob_files;
  const mvcc::State state = stored_state(files.get(), store, engine);
  facts.unapplied_entries =
      static_cast<int64_t>(log.last.index.value) - static_cast<int64_t>(state.applied.value);
  facts.has_partial_entry = state.has_partial_entry;
  return facts;
}

}  // namespace quorate::test
