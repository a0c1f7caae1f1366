#include "mvcc/store.h"

#include "mvcc/store_impl.h"
#include "telemetry/log.h"

namespace quorate::mvcc {

Task Store::retire(std::unique_ptr<Store> store) {
  static_cast<StoreImpl&>(*store).parts().end_callbacks();
  return [owned = std::move(store)]() mutable { owned.reset(); };
}

plugin::Status Store::open(Runtime runtime, plugin::Engine* engine, std::string directory,
                           std::vector<std::pair<std::string, std::string>> options,
                           const StoreOptions& store_options, Events events, std::unique_ptr<Store>* out,
                           Recovered* recovered) {
  const EngineLocation location{plugin::Ref<plugin::Engine>::share(engine), std::move(directory),
                                std::move(options)};
  auto store = std::make_unique<StoreImpl>(runtime, location, store_options, std::move(events));
  bool bad_index_records = false;
  plugin::Status status = recover(store->parts(), false, recovered, &bad_index_records);
  if (bad_index_records) {
    log_warn(runtime.log, "the index records are damaged; rebuilding them from the records",
             {{"detail", status.text()}});
    events = std::move(store->parts().events);
    store.reset();
    store = std::make_unique<StoreImpl>(runtime, location, store_options, std::move(events));
    *recovered = {};
    status = recover(store->parts(), true, recovered, &bad_index_records);
  }
  if (!status.ok()) return status;
  store->parts().maintain_cache();
  *out = std::move(store);
  return {};
}

std::shared_ptr<Apply> StoreImpl::view() {
  return std::make_shared<ApplyImpl>(&parts_, parts_.pins.pin(parts_.state.revision));
}

std::optional<KeyVersion> StoreImpl::get(std::string_view key) const {
  return parts_.reads.get_at(parts_.state.revision, key);
}

void StoreImpl::scan(const api::Interval& interval,
                     const std::function<bool(std::string_view key, const KeyVersion&)>& visit,
                     Walk* walk) const {
  parts_.reads.scan_at(parts_.state.revision, interval, visit, walk);
}

void Store::for_each_leased(const std::function<void(std::string_view key, int64_t lease)>& visit) const {
  scan(api::Interval::all(), [&](std::string_view key, const KeyVersion& version) {
    if (version.lease != 0) visit(key, version.lease);
    return true;
  });
}

plugin::Status StoreImpl::close() { return parts_.writer.close(); }

}  // namespace quorate::mvcc
