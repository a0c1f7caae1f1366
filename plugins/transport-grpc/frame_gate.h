// Keeps back the calls that a client begins while it has many answers to read already. They wait as the bytes
// that they came in, some dozens each; a call that has begun takes twenty times as much.
//
// Everything else passes, since it may be what the answers wait for (WINDOW_UPDATE): to stop reading the
// socket would be no way. Header blocks depend on those before them (RFC 7541 2.2): once one is kept back, so
// are all that follow, in order.
//
// It also drops RST_STREAM and WINDOW_UPDATE for a stream that has not begun, as grpc-go does. gRPC's C++
// client resets a call whose headers it never sent, and nghttp2 would close the connection for that.
//
// [loop]
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "fair_share.h"
#include "quorate/plugin/base.h"

namespace quorate::grpc {

class FrameGate {
 public:
  // `preface`: bytes before the first frame.
  explicit FrameGate(uint64_t preface) : left_(preface) {}

  // What the peer has sent; lent until pass() has returned nothing.
  void add(plugin::ByteView bytes) { input_ = bytes; }
  // The next bytes of it that may be read now, valid until the next call of anything here. Empty: no more.
  // Without a `share`, no call is kept back.
  plugin::ByteView pass(CallShare* share);
  // Of what was kept back: all that may begin now. Without a `share`: everything.
  plugin::ByteView release(CallShare* share);
  void forget_released();  // its bytes have been read
  bool holds() const { return first_ < held_.size(); }
  // Not while a frame that passes is still arriving: nothing may come in between.
  bool can_release() const { return holds() && (holding_ || left_ == 0); }
  uint64_t memory() const { return held_.capacity(); }

  // From now on no call begins: what is kept back is dropped, and what comes of calls that are new, too.
  // (Trailers of older ones among it are lost; gRPC's requests have none.)
  void refuse();
  // Bytes of DATA dropped since take_dropped(). The connection's window lacks them (RFC 9113 6.9).
  uint64_t dropped() const { return dropped_; }
  uint64_t take_dropped() { return std::exchange(dropped_, 0); }

  struct Ignored {
    uint32_t resets = 0, others = 0;
  };
  // The GOAWAY frames, and those for idle streams, that were dropped since the last call.
  Ignored take_ignored() { return std::exchange(ignored_, {}); }

 private:
  static constexpr uint64_t kHeader = 9;

  void open_frame(const uint8_t* header, CallShare* share);
  bool stays(uint8_t type, uint32_t stream, CallShare* share);
  bool is_ignored(const uint8_t* header);
  bool is_refused(uint8_t type, uint32_t stream);
  bool join_header(CallShare* share);
  void hold(const uint8_t* data, uint64_t size);
  uint64_t bring_forward(uint64_t from);

  plugin::ByteView input_;
  uint64_t left_;            // bytes of the frame that is arriving
  bool holding_ = false;     // it is kept back
  uint8_t header_[kHeader];  // of a frame, when it came in pieces
  uint64_t header_size_ = 0;
  uint32_t newest_ = 0;     // the last stream that has passed
  uint32_t last_held_ = 0;  // the last stream whose HEADERS are kept back
  bool is_mixed_ = false;   // and frames of others may follow them
  bool refuses_ = false;
  bool refuses_block_ = false;  // the latest header block
  bool ignoring_ = false;       // the frame that is arriving
  bool is_in_block_ = false;    // only CONTINUATION may follow
  uint32_t highest_ = 0;        // of all streams with HEADERS
  Ignored ignored_;
  uint64_t dropped_ = 0;
  std::vector<uint8_t> held_;
  uint64_t first_ = 0;  // bytes before it are released
};

}  // namespace quorate::grpc
