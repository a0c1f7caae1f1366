#include "mvcc/record_cache.h"

#include <sys/mman.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "base/buggify.h"
#include "mvcc/records.h"

namespace quorate::mvcc {
namespace {
constexpr uint64_t kPage = 4096;
constexpr uint64_t kMaxSlab = 1u << 20;
constexpr uint64_t kSlabsPerBudget = 16;      // so that losing the oldest one loses little
constexpr size_t kMaxSlabNumbers = 1u << 20;  // bounds the gaps behind an old slab that stays
uint64_t round_to_page(uint64_t n) { return (n + kPage - 1) / kPage * kPage; }
}  // namespace

RecordCache::RecordCache(uint64_t budget_bytes)
    : budget_(budget_bytes),
      slab_size_(std::clamp(budget_bytes / kSlabsPerBudget / kPage * kPage, kPage, kMaxSlab)) {}

RecordCache::~RecordCache() { QUORATE_ASSERT(pins_ == 0, "a pin outlives the cache"); }

RecordCache::Slab::~Slab() { munmap(memory, size); }

CacheRef RecordCache::Slab::take(uint64_t bytes) {
  return number << kOffsetBits | std::exchange(used, used + bytes);
}

CacheRef RecordCache::add(plugin::ByteView record) {
  if (adding_ != nullptr && aging(adding_->number << kOffsetBits)) adding_ = nullptr;
  if (!open_slab(&adding_, record.size)) return 0;
  added_bytes_ += record.size;
  std::memcpy(adding_->memory + adding_->used, record.data, record.size);
  return adding_->take(record.size);
}

CacheRef RecordCache::renew(CacheRef ref, plugin::ByteView record) {
  // Discarding could drop the slab before the sweep has saved the rest of its records.
  if (!is_swept_) discard(ref, record.size + kChecksumSize);
  return add(record);
}

RecordCache::Room RecordCache::make_room(uint64_t size) {
  if (size > slab_size_ / 4 || !open_slab(&writing_, size)) return {};
  if (writing_->number < first_) push(writing_);
  added_bytes_ += size;
  uint8_t* const bytes = writing_->memory + writing_->used;
  return {bytes, writing_->take(size), writing_};
}

// Sees to it that *open has room for the record.
bool RecordCache::open_slab(SlabRef* open, uint64_t record_size) {
  if (!slabs_.empty() && buggify("mvcc: the cache forgets")) evict_oldest();
  if (*open != nullptr && (*open)->used + record_size <= (*open)->size) return true;
  uint64_t size = std::max(slab_size_, round_to_page(record_size));
  if (size > std::max(budget_ / 2, slab_size_) || size > budget_ || size > kOffsetMask) return false;
  if (const SlabRef closed = std::exchange(*open, nullptr); closed != nullptr && closed->number >= first_) {
    closed->unusable = closed->size - closed->used;
    unusable_ += closed->unusable;
    added_bytes_ += closed->unusable;
  }
  evict_for(size);
  if (size == slab_size_ && !spares_.empty()) {
    *open = std::move(spares_.back());
    spares_.pop_back();
    push(*open);
    return true;
  }
  while (!spares_.empty() && mapped_ + size + spares_.size() * slab_size_ > budget_) spares_.pop_back();
  // Populated: a slab is filled from its beginning to its end, and a fault per page costs more than the
  // copying.
  void* memory =
      mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
  if (memory == MAP_FAILED) return false;  // a smaller cache is slower, not wrong
  *open = std::make_shared<Slab>(static_cast<uint8_t*>(memory), size);
  push(*open);
  return true;
}

void RecordCache::push(const SlabRef& slab) {
  slab->number = first_ + slabs_.size();
  slabs_.push_back(slab);
  mapped_ += slab->size;
  unusable_ += slab->unusable;
  evict_for(0);
  extend_aging();
}

// The newest slab is never aging, because renewed records need a place.
void RecordCache::extend_aging() {
  if (!is_full()) return;
  aging_end_ = std::max(aging_end_, first_);
  while (budget_ - mapped_ + aging_mapped_ < aging_bytes() && aging_end_ + 1 < first_ + slabs_.size()) {
    if (const SlabRef& slab = slabs_[aging_end_ - first_]) aging_mapped_ += slab->size;
    ++aging_end_;
  }
}

RecordCache::Moved RecordCache::take_over(RecordCache& other) {
  Moved moved;
  moved.from_ = other.first_;
  if (other.slabs_.empty()) {
    moved.from_ = UINT64_MAX;
    return moved;
  }
  // Many small ones may come: none keeps room that nobody will fill.
  Slab& last = *other.slabs_.back();
  const uint64_t kept = std::max(round_to_page(last.used), kPage);
  // A kernel with larger pages may refuse the address. The slab then keeps its size, to be unmapped whole.
  if (kept < last.size && munmap(last.memory + kept, last.size - kept) == 0) last.size = kept;
  moved.by_ = first_ + slabs_.size() - other.first_;
  other.first_ += other.slabs_.size();
  other.mapped_ = other.aging_mapped_ = other.unusable_ = 0;
  other.adding_ = other.writing_ = nullptr;
  for (const SlabRef& slab : std::exchange(other.slabs_, {})) push(slab);
  return moved;
}

void RecordCache::set_budget(uint64_t bytes) {
  budget_ = bytes;
  evict_for(0);
  extend_aging();
  while (!spares_.empty() && mapped_ + spares_.size() * slab_size_ > budget_) spares_.pop_back();
}

void RecordCache::evict_for(uint64_t size) {
  while (mapped_ + size > budget_ || slabs_.size() > std::max(kMaxSlabNumbers, 2 * (budget_ / kPage)))
    evict_oldest();
}

void RecordCache::discard(CacheRef ref, uint64_t size) {
  if (find(ref) == nullptr) return;
  SlabRef& slab = slabs_[(ref >> kOffsetBits) - first_];
  slab->discarded += size;
  // A slab that is being filled stays until it is nearly full: mapping a new one is costly.
  const uint64_t whole = slab == adding_ || slab == writing_ ? slab->size : slab->used;
  if (slab->discarded < whole - whole / 8) return;
  if (slab == writing_) writing_ = nullptr;
  unmap(std::exchange(slab, nullptr));
}

void RecordCache::evict_oldest() { unmap(std::exchange(slabs_.front(), nullptr)); }

// REQUIRES: its place in slabs_ is null already.
void RecordCache::unmap(SlabRef slab) {
  for (; !slabs_.empty() && slabs_.front() == nullptr; ++first_) slabs_.pop_front();
  mapped_ -= slab->size;
  unusable_ -= std::exchange(slab->unusable, 0);
  if (slab->number < aging_end_) aging_mapped_ -= slab->size;
  QUORATE_ASSERT(aging_mapped_ <= mapped_, "aging slabs are a part of the cache");
  if (slab == adding_) adding_ = nullptr;
  if (pins_ != 0) return retired_.push_back(std::move(slab));
  recycle(std::move(slab));
}

void RecordCache::recycle(SlabRef slab) {
  // Another owner is a batch that the engine has not synced, a reader, or writing_.
  if (slab.use_count() != 1 || slab->size != slab_size_ || mapped_ + spares_.size() * slab_size_ > budget_)
    return;

  slab->used = slab->discarded = 0;
  spares_.push_back(std::move(slab));
}

void RecordCache::recycle_retired() {
  for (SlabRef& slab : retired_) recycle(std::move(slab));
  retired_.clear();
}

}  // namespace quorate::mvcc
