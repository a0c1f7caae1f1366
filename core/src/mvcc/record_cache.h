// Records in memory, within a byte budget.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "mvcc/types.h"
#include "quorate/plugin/base.h"

namespace quorate::mvcc {

// A log of records in mapped slabs; the oldest slab goes when a new one would exceed the budget. Whoever
// finds a record near the end of the log renews it (second chance): what is read stays. A CacheRef
// is a slab's number and an offset: no overhead per record, and a reference into a slab that has gone is
// recognised by its number. Nothing is lost by eviction: the engine, or the writer's kept batches, have every
// record. [loop]. Views live until the next record comes, or while a Pin does.
class RecordCache {
 public:
  explicit RecordCache(uint64_t budget_bytes);
  ~RecordCache();
  RecordCache(const RecordCache&) = delete;
  RecordCache& operator=(const RecordCache&) = delete;

  // 0: not kept, because it is large for the budget.
  CacheRef add(plugin::ByteView record);
  // Room for a new record, which the caller writes there and may go on using, so that the engine's writer
  // needs no copy. Such records have slabs to themselves: who keeps those keeps little else.
  struct Room {
    uint8_t* bytes = nullptr;  // null: it is large for a slab; use add()
    CacheRef ref = 0;
    std::shared_ptr<const void> slab;  // keeps `bytes` beyond their eviction; may be let go of by any thread
  };
  Room make_room(uint64_t size);
  // Takes what the other one holds, as if it had been added here after all that is here; leaves it empty. The
  // answer says what the other's references have become.
  class Moved {
   public:
    CacheRef operator()(CacheRef ref) const {
      return (ref >> kOffsetBits) < from_ ? 0 : ref + (by_ << kOffsetBits);
    }

   private:
    friend class RecordCache;
    uint64_t from_ = 0;  // the other's first slab: older references are stale
    uint64_t by_ = 0;
  };
  Moved take_over(RecordCache& other);
  // The record at `ref` will not be read from there again. A slab of which seven eighths are such records is
  // unmapped; the rest of its records are then read from the engine. Ends views as add() does.
  void discard(CacheRef ref, uint64_t size);
  // Null: gone. The caller knows the size.
  const uint8_t* find(CacheRef ref) const {
    uint64_t slab = (ref >> kOffsetBits) - first_;
    return slab < slabs_.size() && slabs_[slab] != nullptr ? slabs_[slab]->memory + (ref & kOffsetMask)
                                                           : nullptr;
  }
  // Keeps the bytes at `ref` beyond their eviction. Other threads may read them, but the loop must release
  // the result: that orders those reads before the slab's reuse. REQUIRES: find(ref) is not null.
  std::shared_ptr<const void> share_slab(CacheRef ref) const { return slabs_[(ref >> kOffsetBits) - first_]; }
  static bool in_same_slab(CacheRef a, CacheRef b) { return a >> kOffsetBits == b >> kOffsetBits; }
  // Whether a record found here is worth renewing: its slab is among the next to go.
  bool aging(CacheRef ref) const { return (ref >> kOffsetBits) < aging_end_ && is_full(); }
  bool is_full() const { return mapped_ > full_bytes(); }
  // A record is aging while the cache takes about so many more bytes, and then it is gone.
  uint64_t aging_bytes() const { return budget_ / (is_swept_ ? 8 : 2); }
  // Adds the record, whose copy at `ref` may be gone already. Returns as add() does. `record` may be a view
  // of that copy only while a Pin exists.
  CacheRef renew(CacheRef ref, plugin::ByteView record);
  // Says whether a CacheSweep renews the current records.
  void set_swept(bool is_swept) { is_swept_ = is_swept; }
  // Counts the bytes of all records that have come, and the room that they have left unusable.
  uint64_t added_bytes() const { return added_bytes_; }
  // The ends of slabs that were too short for the next record. Large values can leave half of the cache so.
  uint64_t unusable_bytes() const { return unusable_; }
  // A read of more than this must evict nothing. A swept cache has room for all current records.
  uint64_t max_read_bytes() const { return budget_ / (is_swept_ ? 4 : 8); }
  // Whether the next part of a long range is to be added. A full cache takes one in eight: a scan of more
  // than it holds would replace everything and gain nothing, whereas a range that is read often gets in over
  // time. The choice is not periodic, because repeated ranges are.
  bool admits_scanned() { return !is_full() || (++scanned_parts_ * 0x9e3779b9U) >> 29 == 0; }
  // Whether a record of this size can be added without an eviction, and without making any record `aging`.
  bool has_free_room(uint64_t size) const { return mapped_ + slab_size_ + size <= full_bytes(); }
  // Slabs that were evicted or discarded are kept for the next records, within the budget: new memory costs
  // several times as much as filling it. This returns them to the system.
  void release_spares() { spares_.clear(); }
  uint64_t bytes() const { return mapped_; }  // what the cache occupies, without spare slabs
  uint64_t budget() const { return budget_; }
  // Ends views as add() does. The slabs keep the size that the first budget gave them.
  void set_budget(uint64_t bytes);

  // While one exists no memory is given back: views stay valid.
  class Pin {
   public:
    explicit Pin(RecordCache& cache) : cache_(cache) { ++cache_.pins_; }
    ~Pin() {
      if (--cache_.pins_ == 0 && !cache_.retired_.empty()) cache_.recycle_retired();
    }
    Pin(const Pin&) = delete;
    Pin& operator=(const Pin&) = delete;

   private:
    RecordCache& cache_;
  };

 private:
  static constexpr uint32_t kOffsetBits = 24;
  static constexpr uint64_t kOffsetMask = (1u << kOffsetBits) - 1;
  struct Slab {
    Slab(uint8_t* mapped, uint64_t bytes) : memory(mapped), size(bytes) {}
    ~Slab();
    Slab(const Slab&) = delete;
    CacheRef take(uint64_t bytes);

    uint8_t* const memory;
    uint64_t size;
    uint64_t used = 0;
    uint64_t discarded = 0;  // bytes of `used`
    uint64_t unusable = 0;   // the bytes after `used`, once another slab has replaced this one
    uint64_t number = 0;
  };
  using SlabRef = std::shared_ptr<Slab>;

  uint64_t full_bytes() const { return budget_ - budget_ / 8; }
  bool open_slab(SlabRef* open, uint64_t record_size);
  void push(const SlabRef& slab);
  void extend_aging();
  void evict_for(uint64_t size);
  void evict_oldest();
  void unmap(SlabRef slab);
  void recycle(SlabRef slab);
  void recycle_retired();

  uint64_t budget_;
  uint64_t slab_size_;
  uint64_t mapped_ = 0;
  uint64_t first_ = 1;         // number of slabs_[0]; 0 is no slab's, so that ref 0 is never found
  std::deque<SlabRef> slabs_;  // null where discard() has removed one, but never at the front
  SlabRef adding_;             // that add() fills; one of slabs_, or null
  SlabRef writing_;  // that make_room() fills; when it is evicted half full, it comes back under a new number
  std::vector<SlabRef> retired_;
  std::vector<SlabRef> spares_;  // empty, of slab_size_, and referenced by nobody else
  uint64_t aging_end_ = 0;       // the number of the first slab that is not aging
  uint64_t aging_mapped_ = 0;    // the size of the slabs before it
  uint64_t added_bytes_ = 0;
  uint64_t unusable_ = 0;
  bool is_swept_ = false;
  uint32_t pins_ = 0;
  uint32_t scanned_parts_ = 0;
};

}  // namespace quorate::mvcc
