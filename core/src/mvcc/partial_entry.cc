#include "mvcc/partial_entry.h"

#include <string>
#include <utility>
#include <vector>

#include "mvcc/engine_views.h"
#include "mvcc/index/index_records.h"
#include "telemetry/log.h"
#include "telemetry/progress.h"

namespace quorate::mvcc {
namespace {

class ViewUpToRevision final : public plugin::Counted<plugin::ReadView> {
 public:
  ViewUpToRevision(plugin::Ref<plugin::ReadView> view, int64_t revision)
      : view_(std::move(view)), end_({revision + 1, 0}, false) {}

  plugin::Mark mark() noexcept override { return view_->mark(); }
  plugin::Status get(uint32_t keyspace, plugin::ByteView key, plugin::ReadSink* sink) noexcept override {
    return view_->get(keyspace, key, sink);
  }
  plugin::Status multi_get(uint32_t keyspace, plugin::View<plugin::ByteView> keys,
                           plugin::ReadSink* sink) noexcept override {
    return view_->multi_get(keyspace, keys, sink);
  }
  plugin::Status scan(const plugin::ScanOptions& options, plugin::ReadSink* sink) noexcept override {
    plugin::ScanOptions bounded = options;
    if (options.keyspace == kRecordsKeyspace &&
        (options.end.empty() || as_text(options.end) > as_text(end_.view())))
      bounded.end = end_.view();
    return view_->scan(bounded, sink);
  }

 private:
  const plugin::Ref<plugin::ReadView> view_;
  const RecordKey end_;
};

// The keys of one batch of removals.
class KeysToRemove final : public plugin::ReadSink {
 public:
  // The view is closed on return: during a write it would keep an engine such as LMDB from reusing space.
  plugin::Status read(plugin::Store* store, const std::string& begin, const RecordKey& end) {
    plugin::Ref<plugin::ReadView> view;
    if (plugin::Status s = open_view(store, &view); !s.ok()) return s;
    plugin::ScanOptions options;
    options.keyspace = kRecordsKeyspace;
    options.begin = as_bytes(begin);
    options.end = end.view();
    options.fill_cache = 0;
    return view->scan(options, this);
  }
  uint32_t entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView) noexcept override {
    constexpr size_t kPerBatch = 16384;
    keys.emplace_back(as_text(key));
    return keys.size() < kPerBatch ? 1 : 0;
  }

  std::vector<std::string> keys;
};

}  // namespace

plugin::Ref<plugin::ReadView> hide_partial_entry(plugin::Ref<plugin::ReadView> view, State* state) {
  if (!std::exchange(state->has_partial_entry, false)) return view;
  return plugin::make<ViewUpToRevision>(std::move(view), state->revision);
}

plugin::Status remove_partial_entry(const Runtime& runtime, plugin::Store* store, State state,
                                    plugin::Mark mark) {
  if (!state.has_partial_entry) return {};
  constexpr std::string_view kMessage =
      "removing the records of a large entry that was not applied to its end";
  log_info(runtime.log, kMessage, {{"revision", state.revision + 1}});
  telemetry::Progress progress(runtime, kMessage, "records");
  std::string begin(as_text(RecordKey({state.revision + 1, 0}, false).view()));
  const RecordKey end({state.revision + 2, 0}, false);
  for (uint64_t removed = 0;;) {
    KeysToRemove found;
    if (plugin::Status s = found.read(store, begin, end); !s.ok()) return s;
    if (found.keys.empty()) break;
    std::vector<plugin::WriteOp> removals;
    removals.reserve(found.keys.size());
    for (const std::string& key : found.keys)
      removals.push_back({plugin::WriteKind::kDelete, kRecordsKeyspace, as_bytes(key), {}});
    const plugin::View<plugin::WriteOp> batch{removals.data(), removals.size()};
    plugin::Status status = state.index_records == IndexRecords::kNone
                                ? store->write(batch, ++mark)
                                : write_with_index_records(store, batch, ++mark);
    if (!status.ok()) return status;
    progress.report(removed += removals.size(), 0);
    begin = found.keys.back() + '\0';
  }
  state.has_partial_entry = false;
  const std::string bytes = state.encode();
  const plugin::WriteOp put{plugin::WriteKind::kPut, kMetaKeyspace, as_bytes(kStateKey), as_bytes(bytes)};
  const plugin::Status status = store->write({&put, 1}, ++mark);
  return status.ok() ? store->sync(mark) : status;
}

}  // namespace quorate::mvcc
