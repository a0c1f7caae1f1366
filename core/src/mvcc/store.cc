#include "mvcc/store.h"

#include <algorithm>

#include "base/assert.h"
#include "mvcc/apply.h"
#include "mvcc/mend.h"
#include "mvcc/store_impl.h"
#include "runtime/turns.h"
#include "telemetry/log.h"

namespace quorate::mvcc {
namespace {

constexpr uint32_t kOrders = 4;  // other than that of the keys, of a MiB or so, that are made at a time

}  // namespace

StoreImpl::StoreImpl(Runtime runtime, plugin::Engine* engine, std::string directory,
                     std::vector<std::pair<std::string, std::string>> options,
                     const StoreOptions& store_options, Events events)
    : runtime_(runtime),
      options_(store_options),
      writer_(runtime, engine, std::move(directory), std::move(options), store_options, std::move(events)),
      scrub_(runtime, &writer_, store_options, &logical_size_,
             [this](int64_t from, int64_t to, Scrub::Mended done) {
               std::make_shared<Mend>(this, from, to, std::move(done))->start();
             }),
      cache_(std::min(store_options.cache_bytes, store_options.min_cache_bytes)),
      cold_(runtime.executor, &writer_, options_.cold_read_bytes),
      slices_(std::make_shared<Slices>(runtime.executor)),
      turns_(std::make_shared<Turns>(runtime.executor, kOrders)),
      hash_turns_(std::make_shared<Turns>(runtime.executor)),
      usage_turns_(std::make_shared<Turns>(runtime.executor)),
      apply_(std::make_unique<ApplyImpl>(this)) {}

StoreImpl::~StoreImpl() {
  if (compaction_timer_ != 0) runtime_.executor->cancel(compaction_timer_);
}

void StoreImpl::end_callbacks() {
  runtime_.executor->cancel(std::exchange(compaction_timer_, 0));
  alive_.reset();
  cold_.end_callbacks();
  slices_->forget();
  turns_->forget();
  hash_turns_->forget();
  usage_turns_->forget();
  scrub_.end_callbacks();
  reclaim_timer_.end_callbacks();
  writer_.end_callbacks();
}

Task Store::retire(std::unique_ptr<Store> store) {
  static_cast<StoreImpl&>(*store).end_callbacks();
  return [owned = std::move(store)]() mutable { owned.reset(); };
}

plugin::Status Store::open(Runtime runtime, plugin::Engine* engine, std::string directory,
                           std::vector<std::pair<std::string, std::string>> options,
                           const StoreOptions& store_options, Events events, std::unique_ptr<Store>* out,
                           Recovered* recovered) {
  auto store =
      std::make_unique<StoreImpl>(runtime, engine, directory, options, store_options, std::move(events));
  bool bad_index_records = false;
  plugin::Status status = store->recover(false, recovered, &bad_index_records);
  if (bad_index_records) {
    log_warn(runtime.log, "the index records are damaged; rebuilding them from the records",
             {{"detail", status.text()}});
    events = store->take_events();
    store.reset();
    store = std::make_unique<StoreImpl>(runtime, engine, std::move(directory), std::move(options),
                                        store_options, std::move(events));
    *recovered = {};
    status = store->recover(true, recovered, &bad_index_records);
  }
  if (!status.ok()) return status;
  store->size_cache();
  *out = std::move(store);
  return {};
}

void StoreImpl::forget_events() {
  // What one large entry needed is not kept for ever.
  constexpr size_t kUsual = 4096;
  events_.clear();
  if (events_.capacity() > kUsual) events_.shrink_to_fit();
}

// The cache holds records in the order of their writes, so superseded ones lie between the live ones. A
// budget that ignored the size of the live data would be filled with history.
void StoreImpl::size_cache() {
  constexpr uint64_t kPerLiveByte = 3;
  if (options_.min_cache_bytes >= options_.cache_bytes) return;
  const uint64_t budget = cache_.budget();
  const uint64_t wanted =
      std::clamp(kPerLiveByte * index_.live_record_bytes(), options_.min_cache_bytes, options_.cache_bytes);
  // Not for every small delete, since mapping a slab again is costly.
  if (wanted > budget || wanted < budget - budget / 16) cache_.set_budget(wanted);
}

std::span<const Event> StoreImpl::apply(Index index, Term term, const std::function<void(Apply&)>& body) {
  QUORATE_ASSERT(index > state_.applied, "entries are applied in order, each once");
  forget_events();
  size_cache();
  apply_->run(body);
  apply_->end(index, term);
  in_parts_ = false;
  return events_;
}

std::span<const Event> StoreImpl::apply_part(const std::function<void(Apply&)>& body) {
  in_parts_ ? writer_.split() : writer_.hold();
  forget_events();
  size_cache();
  apply_->run_part(body);
  in_parts_ = true;
  return events_;
}

std::shared_ptr<Apply> StoreImpl::view() {
  return std::make_shared<ApplyImpl>(this, pin_reads(state_.revision));
}

std::optional<KeyVersion> StoreImpl::get(std::string_view key) const { return get_at(state_.revision, key); }

void StoreImpl::scan(const api::Interval& interval,
                     const std::function<bool(std::string_view key, const KeyVersion&)>& visit,
                     Walk* walk) const {
  scan_at(state_.revision, interval, visit, walk);
}

std::optional<KeyVersion> StoreImpl::get_at(int64_t revision, std::string_view key) const {
  const KeyEntry* entry = index_.find(key);
  std::optional<KeyVersion> version(std::in_place);
  if (entry == nullptr || !entry->at(revision, &*version)) version.reset();
  return version;
}

void StoreImpl::scan_at(int64_t revision, const api::Interval& interval,
                        const std::function<bool(std::string_view key, const KeyVersion&)>& visit,
                        Walk* walk) const {
  index_.scan(interval, [&](const KeyEntry& entry) {
    if (walk != nullptr && !walk->step(entry.key())) return false;
    KeyVersion version;
    return !entry.at(revision, &version) || visit(entry.key(), version);
  });
}

void StoreImpl::for_each_leased(const std::function<void(std::string_view key, int64_t lease)>& visit) const {
  index_.scan(api::Interval::all(), [&](const KeyEntry& entry) {
    if (entry.live() && entry.lease != 0) visit(entry.key(), entry.lease);
    return true;
  });
}

plugin::Status StoreImpl::close() { return writer_.close(); }

}  // namespace quorate::mvcc
