// What is kept for clients that take their time: all of a kind together a few MiB.
//
// [loop]
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <utility>

namespace quorate::server {

template <uint64_t kMost>
class KeptBytes {
 public:
  KeptBytes() = default;
  ~KeptBytes() { release(); }
  KeptBytes(const KeptBytes&) = delete;
  KeptBytes& operator=(const KeptBytes&) = delete;

  // False: there is no room. One is kept in any case: a single record of `largest` bytes may be more than
  // that, and is not to be read for each piece.
  // `all` counts the node's bytes of this kind, and is the same in every call.
  bool keep(const std::shared_ptr<uint64_t>& all, uint64_t bytes, uint64_t largest) {
    const uint64_t most = std::max(kMost, 2 * largest);
    if (*all != 0 && *all + bytes > most) return false;
    all_ = all;
    *all_ += bytes;
    own_ += bytes;
    return true;
  }
  void release() {
    if (all_) *all_ -= std::exchange(own_, 0);
  }
  bool holds() const { return own_ != 0; }

 private:
  std::shared_ptr<uint64_t> all_;
  uint64_t own_ = 0;
};

// Records that were read for a client which has not taken all of them yet. What is beyond is let go of, and
// read again.
using KeptRecords = KeptBytes<2u << 20>;
// Large requests whose calls last as long as clients like. What is beyond waits, and is refused in the end.
using KeptRequest = KeptBytes<2u << 20>;

}  // namespace quorate::server
