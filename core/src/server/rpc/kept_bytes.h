// What is kept for clients that take their time: all of a kind together a few MiB.
//
// [loop], of which a process has one
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

namespace quorate::server {

template <typename Kind, uint64_t kMost>
class KeptBytes {
 public:
  KeptBytes() = default;
  ~KeptBytes() { release(); }
  KeptBytes(const KeptBytes&) = delete;
  KeptBytes& operator=(const KeptBytes&) = delete;

  // False: there is no room. One is kept in any case: a single record of `largest` bytes may be more than
  // that, and is not to be read for each piece.
  bool keep(uint64_t bytes, uint64_t largest) {
    const uint64_t most = std::max(kMost, 2 * largest);
    if (all_ != 0 && all_ + bytes > most) return false;
    all_ += bytes;
    own_ += bytes;
    return true;
  }
  void release() { all_ -= std::exchange(own_, 0); }
  bool holds() const { return own_ != 0; }

 private:
  static inline uint64_t all_ = 0;
  uint64_t own_ = 0;
};

// Records that were read for a client which has not taken all of them yet. What is beyond is let go of, and
// read again.
using KeptRecords = KeptBytes<struct OfRecords, 2u << 20>;
// Large requests whose calls last as long as clients like. What is beyond waits, and is refused in the end.
using KeptRequest = KeptBytes<struct OfRequests, 2u << 20>;

}  // namespace quorate::server
