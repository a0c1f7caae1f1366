// Encodes a part of a long response into one buffer, mostly on worker threads (ADR 33). Private to this
// folder.
#pragma once

#include <memory>
#include <vector>

#include "mvcc/read/read_context.h"

namespace quorate::mvcc {

// The index knows each record's size, and so its place. Records are copied there straight from the cache or
// from the engine. [loop]
class PartBuilder final : public ColdReader::Destination, public std::enable_shared_from_this<PartBuilder> {
 public:
  using Done = UniqueFunction<void(const Fetched&)>;

  // `items` are borrowed until `done`, and must stay pinned. Each becomes the protobuf field `field`.
  PartBuilder(ReadContext* store, std::span<FoundKey> items, uint32_t field, Done done);
  // `done` gets Fetched::encoded, perhaps before this returns. It is dropped with the store, or once `wanted`
  // returns false.
  void start(UniqueFunction<bool()> wanted);

 private:
  struct Place {
    uint64_t offset = 0;
    uint32_t size = 0;
    const uint8_t* cached = nullptr;  // still to be copied
  };

  void write(uint32_t place, plugin::ByteView record) override;
  void copy_cached();
  void read_missing();
  void finish(const std::vector<ColdReader::Answer>& results);

  ReadContext& store_;
  const std::span<FoundKey> items_;
  const uint32_t field_;
  Done done_;
  UniqueFunction<bool()> wanted_;
  std::vector<Place> places_;
  std::vector<uint32_t> missing_;
  std::vector<std::shared_ptr<const void>> slabs_;  // of Place::cached
  plugin::Buffer encoded_;
  uint8_t* bytes_ = nullptr;
};

}  // namespace quorate::mvcc
