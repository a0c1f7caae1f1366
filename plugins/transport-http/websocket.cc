#include "websocket.h"

#include <algorithm>

namespace quorate::http {
namespace {

constexpr uint8_t kFinal = 0x80, kReservedBits = 0x70, kMasked = 0x80, kControl = 0x08;
constexpr uint8_t kMaxShort = 125, kLength16 = 126, kLength64 = 127;

void append_big_endian(uint64_t value, int size, std::string* out) {
  for (int shift = 8 * (size - 1); shift >= 0; shift -= 8) *out += static_cast<char>(value >> shift);
}

// Null if a client may send a frame that begins with these two bytes.
const char* check_header(uint8_t first, uint8_t second, bool is_fragmented) {
  const auto opcode = static_cast<Opcode>(first & 0x0f);
  if ((first & kReservedBits) != 0) return "reserved bits are set";
  if ((second & kMasked) == 0) return "a client's frames must be masked";
  if ((opcode > Opcode::kBinary && opcode < Opcode::kClose) || opcode > Opcode::kPong)
    return "unknown opcode";
  if ((first & kControl) != 0) {
    const bool is_valid = (first & kFinal) != 0 && (second & ~kMasked) <= kMaxShort;
    return is_valid ? nullptr : "a control frame is fragmented or too long";
  }
  return (opcode == Opcode::kContinuation) == is_fragmented ? nullptr : "message fragments are out of order";
}

}  // namespace

std::string frame_header(Opcode opcode, bool is_final, uint64_t payload_size) {
  std::string header(1, static_cast<char>((is_final ? kFinal : 0) | static_cast<uint8_t>(opcode)));
  if (payload_size <= kMaxShort) {
    header += static_cast<char>(payload_size);
  } else {
    const bool is_short = payload_size <= UINT16_MAX;
    header += static_cast<char>(is_short ? kLength16 : kLength64);
    append_big_endian(payload_size, is_short ? 2 : 8, &header);
  }
  return header;
}

std::string close_frame(uint16_t code, std::string_view reason) {
  reason = reason.substr(0, kMaxShort - 2);
  std::string frame = frame_header(Opcode::kClose, true, 2 + reason.size());
  append_big_endian(code, 2, &frame);
  frame += reason;
  return frame;
}

size_t FrameReader::read(std::string_view input, Events* events, const char** error) {
  size_t used = 0;
  while (used < input.size()) {
    const std::string_view rest = input.substr(used);
    const size_t step = left_ == 0 ? read_header(rest, events, error) : read_payload(rest, events);
    if (step == 0) break;
    used += step;
  }
  return used;
}

// Consumes the header of a data frame, or a whole control frame.
size_t FrameReader::read_header(std::string_view input, Events* events, const char** error) {
  if (input.size() < 2) return 0;
  const auto first = static_cast<uint8_t>(input[0]), second = static_cast<uint8_t>(input[1]);
  *error = check_header(first, second, is_fragmented_);
  if (*error != nullptr) return 0;
  uint64_t length = second & ~kMasked;
  const size_t extra = length == kLength64 ? 8 : length == kLength16 ? 2 : 0;
  const size_t size = 2 + extra + mask_.size();
  if (input.size() < size) return 0;
  if (extra != 0) length = 0;
  for (const char c : input.substr(2, extra)) length = length << 8 | static_cast<uint8_t>(c);
  input.copy(mask_.data(), mask_.size(), 2 + extra);
  mask_offset_ = 0;
  if ((first & kControl) == 0) {
    left_ = length;
    is_fragmented_ = (first & kFinal) == 0;
    return size;
  }
  if (input.size() < size + length) return 0;
  std::string payload(input.substr(size, length));
  for (size_t i = 0; i < payload.size(); ++i) payload[i] = static_cast<char>(payload[i] ^ mask_[i % 4]);
  return events->on_control(static_cast<Opcode>(first & 0x0f), payload) ? size + length : 0;
}

size_t FrameReader::read_payload(std::string_view input, Events* events) {
  std::array<char, 1024> plain;
  const size_t size = std::min<uint64_t>({input.size(), plain.size(), left_});
  for (size_t i = 0; i < size; ++i) plain[i] = static_cast<char>(input[i] ^ mask_[(mask_offset_ + i) % 4]);
  const size_t taken = events->on_payload({plain.data(), size});
  mask_offset_ = static_cast<uint8_t>((mask_offset_ + taken) % 4);
  left_ -= taken;
  return taken;
}

}  // namespace quorate::http
