#include "frame_gate.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <cstring>

namespace quorate::grpc {
namespace {

constexpr uint32_t kMostInFrame = 16u << 10;  // RFC 9113 6.5.2; we announce no other

struct Frame {
  uint32_t length;
  uint8_t type;
  uint32_t stream;
};

Frame parse(const uint8_t* h) {
  return {uint32_t{h[0]} << 16 | uint32_t{h[1]} << 8 | h[2], h[3],
          (uint32_t{h[5]} << 24 | uint32_t{h[6]} << 16 | uint32_t{h[7]} << 8 | h[8]) & 0x7fffffff};
}

}  // namespace

plugin::ByteView FrameGate::pass(CallShare* share) {
  if (header_size_ != 0 && join_header(share)) return {header_, kHeader};
  uint64_t size = 0;  // of the bytes that pass
  while (size < input_.size) {
    const uint8_t* at = input_.data + size;
    const uint64_t more = input_.size - size;
    if (left_ == 0 && more < kHeader) {
      if (size != 0) break;
      std::memcpy(header_, at, more);
      header_size_ = more;
      input_ = {};
      return {};
    }
    if (left_ == 0) open_frame(at, share);
    const uint64_t part = std::min(left_, more);
    if (holding_ || ignoring_) {
      if (size != 0) break;
      hold(at, part);
      input_ = {at + part, more - part};
    } else {
      size += part;
    }
    left_ -= part;
  }
  const plugin::ByteView passes(input_.data, size);
  input_ = {input_.data + size, input_.size - size};
  return passes;
}

// A header that began in the bytes before. True: it is complete, and passes.
bool FrameGate::join_header(CallShare* share) {
  const uint64_t part = std::min(kHeader - header_size_, input_.size);
  if (part != 0) std::memcpy(header_ + header_size_, input_.data, part);
  input_ = {input_.data + part, input_.size - part};
  header_size_ += part;
  if (header_size_ < kHeader) return false;
  header_size_ = 0;
  open_frame(header_, share);
  left_ -= kHeader;
  if (holding_) hold(header_, kHeader);
  return !holding_ && !ignoring_;
}

void FrameGate::open_frame(const uint8_t* header, CallShare* share) {
  const Frame frame = parse(header);
  left_ = kHeader + frame.length;
  ignoring_ = is_ignored(header);
  // One that is too long ends the connection at once.
  holding_ = !ignoring_ && frame.length <= kMostInFrame && stays(frame.type, frame.stream, share);
  if (refuses_ && holding_ && frame.type == NGHTTP2_DATA) dropped_ += frame.length;
}

bool FrameGate::is_ignored(const uint8_t* header) {
  constexpr size_t kFlagsAt = 4, kPayloadBytes = 4;
  const Frame frame = parse(header);
  if (frame.type == NGHTTP2_HEADERS || frame.type == NGHTTP2_CONTINUATION) {
    highest_ = std::max(highest_, frame.stream);
    is_in_block_ = (header[kFlagsAt] & NGHTTP2_FLAG_END_HEADERS) == 0;
    return false;
  }
  // grpc-go names a stream of its own in it, which nghttp2 takes for an error. The client then closes.
  if (frame.type == NGHTTP2_GOAWAY && frame.stream == 0 && frame.length <= kMostInFrame && !is_in_block_) {
    ++ignored_.others;
    return true;
  }
  const bool is_reset = frame.type == NGHTTP2_RST_STREAM;
  if (!is_reset && frame.type != NGHTTP2_WINDOW_UPDATE) return false;
  if (frame.stream <= highest_ || frame.length != kPayloadBytes || is_in_block_) return false;
  ++(is_reset ? ignored_.resets : ignored_.others);
  return true;
}

bool FrameGate::stays(uint8_t type, uint32_t stream, CallShare* share) {
  if (refuses_) return is_refused(type, stream);
  const bool is_new = stream > newest_;
  if (type == NGHTTP2_CONTINUATION) return holds();  // as the HEADERS before it
  if (type != NGHTTP2_HEADERS) {
    if (!holds() || !is_new) return false;
    is_mixed_ = is_mixed_ || stream != last_held_;
    return true;
  }
  if (holds() || (is_new && share != nullptr && !share->take())) {
    last_held_ = stream;
    return true;
  }
  newest_ = std::max(newest_, stream);
  return false;
}

bool FrameGate::is_refused(uint8_t type, uint32_t stream) {
  if (type == NGHTTP2_CONTINUATION) return refuses_block_;
  if (type == NGHTTP2_HEADERS) refuses_block_ = stream > newest_;
  return stream > newest_;
}

void FrameGate::refuse() {
  refuses_ = true;
  refuses_block_ = holds();
  for (uint64_t at = first_; at < held_.size();) {
    const Frame frame = parse(held_.data() + at);
    if (frame.type == NGHTTP2_DATA) dropped_ += frame.length;
    at += kHeader + frame.length;
  }
  held_ = std::vector<uint8_t>();
  first_ = 0;
}

plugin::ByteView FrameGate::release(CallShare* share) {
  if (!can_release()) return {};
  uint64_t end = first_;
  while (end < held_.size()) {
    const Frame frame = parse(held_.data() + end);
    if (frame.type == NGHTTP2_HEADERS && frame.stream > newest_) {
      if (share != nullptr && !share->take()) break;
      newest_ = frame.stream;
    }
    end += kHeader + frame.length;
  }
  if (end < held_.size() && end != first_ && is_mixed_) end = bring_forward(end);
  if (end >= held_.size()) {
    end = held_.size();
    holding_ = is_mixed_ = false;  // what is missing of the last frame passes when it comes
  }
  const plugin::ByteView released(held_.data() + first_, end - first_);
  first_ = end;
  return released;
}

// Calls that begin take with them what lies further back: their next frames are not kept back any more, and
// must not come before it. Returns the end of what is released then.
uint64_t FrameGate::bring_forward(uint64_t from) {
  std::vector<uint8_t> sorted(held_.begin() + static_cast<int64_t>(first_),
                              held_.begin() + static_cast<int64_t>(from));
  std::vector<uint8_t> rest;
  sorted.reserve(held_.size() - first_);
  bool is_last_released = false;
  for (uint64_t at = from; at < held_.size();) {
    const Frame frame = parse(held_.data() + at);
    const uint64_t end = std::min<uint64_t>(held_.size(), at + kHeader + frame.length);
    const bool is_block = frame.type == NGHTTP2_HEADERS || frame.type == NGHTTP2_CONTINUATION;
    is_last_released = !is_block && frame.stream <= newest_;
    std::vector<uint8_t>& to = is_last_released ? sorted : rest;
    to.insert(to.end(), held_.begin() + static_cast<int64_t>(at), held_.begin() + static_cast<int64_t>(end));
    at = end;
  }
  if (is_last_released) holding_ = false;  // as above
  const uint64_t released = sorted.size();
  sorted.insert(sorted.end(), rest.begin(), rest.end());
  held_ = std::move(sorted);
  first_ = 0;
  return released;
}

// Grows by little: there may be many connections that wait.
void FrameGate::hold(const uint8_t* data, uint64_t size) {
  if (refuses_ || ignoring_) return;
  if (held_.capacity() - held_.size() < size) held_.reserve(held_.size() + std::max(size, held_.size() / 8));
  held_.insert(held_.end(), data, data + size);
}

void FrameGate::forget_released() {
  if (first_ == 0) return;
  if (first_ == held_.size()) {
    held_ = std::vector<uint8_t>();
    first_ = 0;
  } else if (first_ > held_.size() / 2) {
    held_.erase(held_.begin(), held_.begin() + static_cast<int64_t>(first_));
    first_ = 0;
  }
}

}  // namespace quorate::grpc
