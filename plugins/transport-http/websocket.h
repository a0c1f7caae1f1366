// WebSocket frames (RFC 6455 5), server side, without extensions.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::http {

enum class Opcode : uint8_t { kContinuation = 0, kText = 1, kBinary = 2, kClose = 8, kPing = 9, kPong = 10 };

// Status codes of a close frame.
inline constexpr uint16_t kCloseNormal = 1000, kCloseProtocolError = 1002, kCloseTooBig = 1009,
                          kCloseTryAgain = 1013;

// The header of an unmasked frame.
std::string frame_header(Opcode opcode, bool is_final, uint64_t payload_size);
std::string close_frame(uint16_t code, std::string_view reason);

// Splits a client's bytes into frames. It keeps no payload. [loop]
class FrameReader {
 public:
  class Events {
   public:
    // Unmasked payload of a data frame. Returns how much it took; the rest is offered again later.
    virtual size_t on_payload(std::string_view data) = 0;
    // False: not now; the frame is offered again later.
    virtual bool on_control(Opcode opcode, std::string_view payload) = 0;

   protected:
    ~Events() = default;
  };

  // Returns how much of `input` is consumed. *error is set if the client violates the protocol.
  size_t read(std::string_view input, Events* events, const char** error);

 private:
  size_t read_header(std::string_view input, Events* events, const char** error);
  size_t read_payload(std::string_view input, Events* events);

  uint64_t left_ = 0;  // payload bytes of the current data frame
  std::array<char, 4> mask_{};
  uint8_t mask_offset_ = 0;
  bool is_fragmented_ = false;  // a continuation frame is expected
};

}  // namespace quorate::http
