// The position in a ResponseLayout that is being sent. It hands out the outline once and in order, and counts
// the bytes that have been read of the current section.
#pragma once

#include <utility>

#include "base/assert.h"
#include "server/rpc/long_response/response_layout.h"

namespace quorate::server {

class LayoutWalker {
 public:
  LayoutWalker() = default;
  explicit LayoutWalker(ResponseLayout layout) : layout_(std::move(layout)) {}

  const ResponseLayout& layout() const { return layout_; }
  // Whether all sections are behind it. The end of the outline may still have to be taken.
  bool is_at_end() const { return section_ == layout_.sections().size(); }
  // Returns what is left of the outline before the current section, or before the end.
  std::string_view take_outline() {
    const size_t end = is_at_end() ? layout_.outline().size() : section().offset;
    const size_t begin = std::exchange(outline_taken_, end);
    return std::string_view(layout_.outline()).substr(begin, end - begin);
  }

  // ---- The current section. REQUIRES: !is_at_end().
  const ResponseLayout::Section& section() const {
    QUORATE_ASSERT(!is_at_end(), "there is a current section");
    return layout_.sections()[section_];
  }
  uint64_t read_bytes() const { return read_bytes_; }
  uint64_t unread_bytes() const { return section().range->bytes - read_bytes_; }
  bool has_read_last_record() const {
    return section_ + 1 == layout_.sections().size() && unread_bytes() == 0;
  }
  void count_read(uint64_t bytes) {
    QUORATE_ASSERT(bytes <= unread_bytes(), "a section has the size that was measured");
    read_bytes_ += bytes;
  }
  // Frees the section's range.
  void next_section() {
    QUORATE_ASSERT(unread_bytes() == 0, "no record is skipped");
    layout_.sections()[section_++].range = nullptr;
    read_bytes_ = 0;
  }

 private:
  ResponseLayout layout_;
  size_t section_ = 0;
  uint64_t read_bytes_ = 0;
  size_t outline_taken_ = 0;
};

}  // namespace quorate::server
