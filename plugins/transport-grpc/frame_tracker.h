// Finds out two things that nghttp2 does not report: how many frames it has skipped, and whether a header
// block is open.
//
// nghttp2 passes over a frame of an unknown type without a callback, so a flood of those would be free. The
// tracker compares the bytes that nghttp2 was fed with the lengths of the frames that it has reported. The
// rest was skipped, and is counted as the smallest possible frames.
//
// An open header block holds up everything behind it, so the session limits its size and its time.
//
// [loop]
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/assertion.h"

namespace quorate::grpc {

class FrameTracker {
 public:
  // The connection begins with so many bytes that are no frame.
  void expect_preface(uint64_t bytes) {
    QUORATE_TRANSPORT_ASSERT(!has_seen_bytes(), "the preface comes first");
    reported_ = bytes;
  }
  // A call has ended here, and the peer may have sent so much more of it. nghttp2 skips that too, but it is
  // no flood.
  void expect_late(uint64_t bytes) { late_ += bytes; }

  // nghttp2 has read a frame's header. `ends_block` matters only for a frame of a header block.
  void on_frame(uint32_t length, bool is_in_block, bool ends_block) {
    reported_ += kFrameHeaderBytes + length;
    block_bytes_ = (expects_continuation_ ? block_bytes_ : 0) + length;
    is_in_block_frame_ = is_in_block;
    expects_continuation_ = is_in_block && !ends_block;
  }
  // nghttp2 has reported a whole header block. After skipped frames, the counts alone would not show that.
  void on_block_complete() { is_in_block_frame_ = false; }
  // nghttp2 has consumed so many more bytes. Returns how many frames it may have skipped in them.
  uint64_t on_fed(uint64_t bytes) {
    fed_ += bytes;
    if (fed_ < reported_ + kFrameHeaderBytes)
      return 0;  // fewer bytes may be the start of the next frame's header
    const uint64_t late = std::min(late_, fed_ - reported_);
    late_ -= late;
    reported_ += late;
    const uint64_t skipped = (fed_ - reported_) / kFrameHeaderBytes;
    reported_ += skipped * kFrameHeaderBytes;
    return skipped;
  }

  bool has_seen_bytes() const { return fed_ != 0; }
  bool is_inside_block() const { return expects_continuation_ || (is_in_block_frame_ && fed_ < reported_); }
  // The announced size of the open header block, or 0.
  uint32_t open_block_bytes() const { return is_inside_block() ? block_bytes_ : 0; }

 private:
  static constexpr uint64_t kFrameHeaderBytes = 9;

  uint64_t fed_ = 0;
  uint64_t reported_ = 0;  // up to the end of the latest frame, which may not have arrived yet
  uint64_t late_ = 0;
  uint32_t block_bytes_ = 0;
  bool is_in_block_frame_ = false;
  bool expects_continuation_ = false;
};

}  // namespace quorate::grpc
