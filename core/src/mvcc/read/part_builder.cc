#include "mvcc/read/part_builder.h"

#include <cstring>

#include "base/buggify.h"
#include "wire/primitive.h"

namespace quorate::mvcc {

PartBuilder::PartBuilder(ReadContext* store, std::span<FoundKey> items, uint32_t field, Done done)
    : store_(*store), items_(items), field_(field), done_(std::move(done)) {
  places_.reserve(items.size());
  uint64_t size = 0;
  for (const FoundKey& item : items) {
    places_.push_back({size, item.version.record_size});
    size += wire::bytes_field_size(field, item.version.record_size);
  }
  encoded_ = plugin::Buffer::allocate(size, &bytes_);
}

void PartBuilder::start(UniqueFunction<bool()> wanted) {
  wanted_ = std::move(wanted);
  constexpr uint64_t kWorthWorkerBytes = 128u << 10;
  uint64_t cached_bytes = 0;
  CacheRef last = 0;
  const RecordCache::Pin keep_views(store_.cache);
  for (uint32_t i = 0; i < items_.size(); ++i) {
    const uint8_t* const data = store_.find_in_memory(items_[i]);
    const CacheRef ref = items_[i].version.ref;
    if (data == nullptr) {
      missing_.push_back(i);
    } else if (store_.options.worker_threads == 0 || data != store_.cache.find(ref)) {
      write(i, {data, places_[i].size});
    } else {
      if (!RecordCache::in_same_slab(std::exchange(last, ref), ref))
        slabs_.push_back(store_.cache.share_slab(ref));
      places_[i].cached = data;
      cached_bytes += places_[i].size;
    }
  }
  if (cached_bytes < kWorthWorkerBytes && !buggify("mvcc: a worker encodes a small part", 700'000)) {
    copy_cached();
    return read_missing();
  }
  store_.runtime.executor->offload(
      Lane::kEncode, [self = shared_from_this()] { self->copy_cached(); },
      store_.scope().guard([self = shared_from_this()] { self->read_missing(); }));
}

void PartBuilder::write(uint32_t place, plugin::ByteView record) {
  const uint32_t tag = field_ << 3 | static_cast<uint32_t>(wire::WireType::kBytes);
  uint8_t* const to =
      wire::write_varint(wire::write_varint(bytes_ + places_[place].offset, tag), record.size);
  std::memcpy(to, record.data, record.size);
}

void PartBuilder::copy_cached() {
  for (uint32_t i = 0; i < places_.size(); ++i)
    if (places_[i].cached != nullptr) write(i, {places_[i].cached, places_[i].size});
}

void PartBuilder::read_missing() {
  slabs_.clear();  // so that no slab waits for a disk
  if (missing_.empty()) return finish({});
  std::vector<ColdReader::Want> wants;
  wants.reserve(missing_.size());
  for (const uint32_t i : missing_) wants.push_back({items_[i].version.mod, false, places_[i].size, this, i});
  store_.bulk().read(
      std::move(wants), [self = shared_from_this()](const auto& results) { self->finish(results); },
      std::move(wanted_));
}

void PartBuilder::finish(const std::vector<ColdReader::Answer>& results) {
  for (size_t i = 0; i < results.size(); ++i) {
    FoundKey& item = items_[missing_[i]];
    if (!results[i].status.ok()) return done_(store_.failed_read(item.version.mod, results[i].status));
    const Place& place = places_[missing_[i]];
    const uint8_t* const end = bytes_ + place.offset + wire::bytes_field_size(field_, place.size);
    store_.remember(item, {end - place.size, place.size});
  }
  done_({.encoded = std::move(encoded_)});
}

}  // namespace quorate::mvcc
