// Cuts a frozen state of the store into chunks.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "mvcc/store.h"
#include "snapshot/chunk.h"

namespace quorate::snapshot {

// [serial], any thread; read() blocks. The same number gives the same bytes, as often as it is asked for:
// that is what a transfer resumes by, and what several members may share. Of each chunk seen its first key
// stays in memory, and so does the one value that is being sent in parts.
class Source {
 public:
  Source(uint64_t stream, mvcc::Store::Frozen frozen, std::string members,
         uint64_t chunk_bytes = kMaxChunkBytes);

  // Errors: not_found (far behind the last chunk that was read, or behind the end), view_expired (the engine
  // was reopened: a new snapshot is needed), corruption (a record is damaged or missing), io.
  plugin::Status read(uint64_t number, plugin::Buffer* out);

  const Head& head() const { return head_; }
  uint64_t stream() const { return stream_; }
  // The number of the end, once it was met; 0: not yet. [serial] as well
  uint64_t last() const { return last_; }

 private:
  class Sink;
  // The next thing to send; keyspace kKeyspaces: the end.
  struct Place {
    uint32_t keyspace = 0;
    std::string key;
    uint64_t offset = 0;                               // in its value
    std::array<uint64_t, mvcc::kKeyspaces> entries{};  // sent before
    mvcc::Tally records;                               // of them
  };
  // Reading a value from the engine again for each of its chunks would take quadratic time.
  struct SplitValue {
    uint32_t keyspace = 0;
    std::string key;
    std::string value;
    bool is_at(const Place& place) const {
      return place.offset != 0 && place.keyspace == keyspace && place.key == key;
    }
  };
  plugin::Status cut(uint64_t number, Place place, plugin::Buffer* out, Place* next);

  const uint64_t stream_;
  const plugin::Ref<plugin::ReadView> view_;
  const Head head_;
  const uint64_t chunk_bytes_;
  std::vector<Place> places_;  // of chunk i + 1
  uint64_t last_ = 0;
  std::optional<SplitValue> split_;
};

}  // namespace quorate::snapshot
