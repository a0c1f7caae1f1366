// What clients are given ahead of their reading.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <utility>

namespace quorate {

// An answer, or a response of a watch, that goes out in pieces. Of a crowd each is given less at a time,
// since only the end of the loop's turn shows whether its client reads: what waits for all of them together
// is to be a few MiB.
//
// [loop]
class InPieces {
 public:
  // `all` counts the node's responses of this kind.
  explicit InPieces(std::shared_ptr<uint64_t> all) : all_(std::move(all)) { ++*all_; }
  ~InPieces() { --*all_; }
  InPieces(const InPieces&) = delete;
  InPieces& operator=(const InPieces&) = delete;

  uint64_t responses() const { return *all_; }
  uint64_t most_in_turn() const { return std::clamp(kForAll / *all_, kLeast, kMost); }
  // Whether one that was given so much in this turn, and would be given another piece, waits for the next.
  bool is_enough(uint64_t given, uint64_t piece) const {
    return given != 0 && given + piece > most_in_turn();
  }

 private:
  static constexpr uint64_t kForAll = 4u << 20;
  static constexpr uint64_t kLeast = 4u << 10, kMost = 128u << 10;
  const std::shared_ptr<uint64_t> all_;
};

}  // namespace quorate
