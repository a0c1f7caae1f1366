#include "mvcc/engine_views.h"

#include <string>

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

plugin::Status open_view(plugin::Store* store, plugin::Ref<plugin::ReadView>* out) {
  plugin::Status status = store->new_read_view(out->out());
  if (!status.ok() || *out) return status;
  return plugin::Status(plugin::Code::kInternal, "the engine returned no read view");
}

plugin::Status read_state(plugin::Store* store, State* state, bool* fresh) {
  plugin::Ref<plugin::ReadView> view;
  plugin::Status status = open_view(store, &view);
  return status.ok() ? read_state(view.get(), state, fresh) : status;
}

plugin::Status read_state(plugin::ReadView* view, State* state, bool* fresh) {
  StateSink sink;
  plugin::Status status = view->get(kMetaKeyspace, as_bytes(kStateKey), &sink);
  if (status.ok()) {
    *fresh = false;
    return State::decode(as_bytes(sink.bytes), state);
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

}  // namespace quorate::mvcc
