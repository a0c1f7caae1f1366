// How EngineWriter reads the state record, and brings an engine that it has opened into a state to write.
#include <utility>

#include "mvcc/engine_writer.h"
#include "mvcc/index/index_records.h"
#include "mvcc/partial_entry.h"
#include "telemetry/log.h"

namespace quorate::mvcc {

namespace {
class StateSink final : public plugin::ReadSink {
 public:
  uint32_t entry(uint64_t, uint32_t found, plugin::ByteView, plugin::ByteView value) noexcept override {
    if (found != 0) bytes.assign(value.chars(), value.size);
    return 1;
  }
  std::string bytes;
};
class AnySink final : public plugin::ReadSink {
 public:
  uint32_t entry(uint64_t, uint32_t, plugin::ByteView, plugin::ByteView) noexcept override {
    any = true;
    return 0;
  }
  bool any = false;
};
}  // namespace

plugin::Status EngineWriter::open_view(plugin::Store* store, plugin::Ref<plugin::ReadView>* out) {
  plugin::Status status = store->new_read_view(out->out());
  if (!status.ok() || *out) return status;
  return plugin::Status(plugin::Code::kInternal, "the engine returned no read view");
}

plugin::Status EngineWriter::read_state(plugin::Store* store, State* state, bool* fresh) {
  plugin::Ref<plugin::ReadView> view;
  plugin::Status status = open_view(store, &view);
  return status.ok() ? read_state(view.get(), state, fresh) : status;
}

plugin::Status EngineWriter::read_state(plugin::ReadView* view, State* state, bool* fresh) {
  StateSink sink;
  plugin::Status status = view->get(kMetaKeyspace, bytes_of(kStateKey), &sink);
  if (status.ok()) {
    *fresh = false;
    return State::decode(bytes_of(sink.bytes), state);
  }
  if (status.code() != plugin::Code::kNotFound) return status;
  *state = State();
  *fresh = true;
  for (uint32_t keyspace = 0; keyspace < kKeyspaces; ++keyspace) {
    AnySink any;
    plugin::ScanOptions options;
    options.keyspace = keyspace;
    status = view->scan(options, &any);
    if (!status.ok()) return status;
    if (any.any)
      return plugin::Status(plugin::Code::kCorruption, "the engine holds records, but no state record");
  }
  return {};
}

// kNoSpace with *store set: it is open for reads. After any other error *store is null.
plugin::Status EngineWriter::open_with_state(plugin::Ref<plugin::Store>* store, State* state, bool* fresh) {
  const plugin::Status status = open_engine(store);
  const bool is_full = status.code() == plugin::Code::kNoSpace;
  plugin::Status opened = is_full ? open_engine(store, /*read_only=*/true) : status;
  if (opened.ok()) opened = read_state(store->get(), state, fresh);
  if (opened.ok() && !(is_full && *fresh)) return status;
  if (*store) (void)std::exchange(*store, nullptr)->close();
  return status.ok() ? opened : status;
}

// The same, and it removes a partial entry. The engine is then opened again: a handle that has failed must
// not be written, and the removal has used the marks of the next batches.
plugin::Status EngineWriter::open_without_partial_entry(plugin::Ref<plugin::Store>* store, State* state,
                                                        bool* fresh) {
  if (plugin::Status s = open_with_state(store, state, fresh); !s.ok() || !state->has_partial_entry) return s;
  const plugin::Status removed = remove_partial_entry(runtime_, store->get(), *state, 0);
  (void)std::exchange(*store, nullptr)->close();
  if (!removed.ok() && removed.code() != plugin::Code::kNoSpace) return removed;
  if (plugin::Status s = open_with_state(store, state, fresh); !s.ok()) return s;
  if (!removed.ok() || !state->has_partial_entry) return removed;
  (void)std::exchange(*store, nullptr)->close();
  return {plugin::Code::kIo, "the engine still has a partly applied entry after its removal"};
}

// An engine that cannot be written, on a full disk for example, must still open for reads.
plugin::Status EngineWriter::convert(State* state, bool fresh, bool rebuild) {
  const bool wanted =
      !limits_.is_volatile && limits_.index_records.value_or(state->index_records != IndexRecords::kNone);
  const IndexRecords goal = wanted ? IndexRecords::kComplete : IndexRecords::kNone;
  if (fresh) state->index_records = goal;
  if (!rebuild && (state->index_records == goal || !limits_.index_records)) return {};
  log_info(runtime_.log, wanted ? "writing index records, so that later starts need not read the values"
                                : "removing the index records, which this member is not configured to keep");
  plugin::Status status = convert_index_records(runtime_, store_.get(), wanted, state);
  if (status.ok()) log_info(runtime_.log, wanted ? "wrote the index records" : "removed the index records");
  if (status.ok() || status.code() == plugin::Code::kCorruption) return status;
  log_warn(runtime_.log,
           "cannot convert the index records; this start reads all values, and the next one retries",
           {{"error", status.text()}});
  (void)std::exchange(store_, nullptr)->close();
  status = open_engine(&store_);
  if (status.ok()) status = read_state(store_.get(), state, &fresh);
  if (rebuild) state->index_records = IndexRecords::kUnusable;
  return status;
}

}  // namespace quorate::mvcc
