// The TLS of one connection: it runs an auth plugin's Filter between the socket and the session.
//
// The filter's output is only collected. Ciphertext goes to the socket's output, and plaintext is returned
// when the filter has returned. So the filter is never entered twice, and a session gets one on_data() for
// one read. Plaintext to send is encrypted only when the socket can take it, so that an event which many
// watchers share is not copied for those that do not read.
//
// [loop] Internal to net. The connection decides what follows from a failure or from the handshake's end.
#pragma once

#include <string>
#include <vector>

#include "libs/io/net/handshake_limiter.h"
#include "libs/io/net/socket_output.h"
#include "quorate/base/function.h"
#include "quorate/plugin/auth_certificate.h"
#include "quorate/plugin/auth_channel.h"

namespace quorate::host {

inline constexpr char kNoFilter[] = "the URL needs TLS, but the auth plugin is configured for plaintext";

class SecureLayer final : private plugin::FilterSink {
 public:
  using OnSecured = UniqueFunction<void(const plugin::Status&)>;
  // What an I/O thread needs to go on after the handshake.
  struct Handoff {
    plugin::Ref<plugin::Filter> filter;
    plugin::FilterEnd* end = nullptr;
  };

  // An accepted connection has a ticket, and a dialled one has a callback. Both are kept until
  // end_handshake().
  SecureLayer(SocketOutput& output, HandshakeLimiter::Ticket ticket, OnSecured on_secured)
      : output_(output), ticket_(std::move(ticket)), on_secured_(std::move(on_secured)) {}
  SecureLayer(SocketOutput& output, Handoff handoff)
      : output_(output), filter_(std::move(handoff.filter)), end_(handoff.end), is_secured_(true) {}

  // Gets the filter from the channel. If that fails, only end_handshake() and the methods that close may
  // follow.
  plugin::Status open(plugin::Channel& channel, const plugin::ConnectionInfo& info,
                      const std::string& server_name, const std::string& alpn);

  // Passes bytes from the socket to the filter, or resumes it if there are none. `plaintext` must be empty,
  // and gets the result. Its capacity is used, so that an idle connection owns no buffer.
  plugin::Status decrypt(plugin::ByteView bytes, std::vector<uint8_t>* plaintext);

  // `piece` must not be empty. It counts as queued in the output at once.
  void send(const plugin::Buffer& piece) {
    output_.add_plaintext(piece.size());
    unsent_.push(piece);
  }
  // Encrypts until the output has something for the socket, or no plaintext is left.
  plugin::Status encrypt();

  bool is_dialling() const { return static_cast<bool>(on_secured_); }
  bool has_received() const { return has_received_; }
  bool is_secured() const { return is_secured_; }
  // Whether the peer has sent close_notify.
  bool has_ended() const { return end_ != nullptr && end_->has_ended(); }
  // Is null unless describe() has found one.
  plugin::ClientCertificate* certificate() const { return certificate_.get(); }

  // Writes the handshake's result into `info`, which then refers to this layer.
  void describe(plugin::ConnectionInfo* info);
  // Gives back the ticket and returns the callback, whether or not the handshake has succeeded. A second call
  // returns an empty function.
  OnSecured end_handshake();

  // After hand_off(), this layer must pass no more data through the filter. It stays the one that closes the
  // filter, because plugins are guaranteed that this happens on the main loop.
  bool can_hand_off() const;
  Handoff hand_off();

  // Closes the filter, whose close_notify goes to the output. A second call does nothing.
  void close();
  // Releases the filter without closing it, for the layer on an I/O thread.
  void release();
  // Drops what is not encrypted, and whatever the filter still writes. The output has been cleared.
  void stop_sending();

 private:
  void to_wire(plugin::View<plugin::Buffer> bytes) noexcept override;
  void plaintext(plugin::ByteView bytes) noexcept override;
  void secured(plugin::ByteView alpn, plugin::ByteView principal) noexcept override;

  SocketOutput& output_;
  plugin::Ref<plugin::Filter> filter_;
  plugin::FilterEnd* end_ = nullptr;  // of the filter, if it offers one
  BufferQueue unsent_;
  std::vector<uint8_t> received_;
  bool is_secured_ = false;
  bool has_received_ = false;
  bool is_sending_ = true;
  HandshakeLimiter::Ticket ticket_;
  std::string alpn_, principal_;
  plugin::Ref<plugin::ClientCertificate> certificate_;
  OnSecured on_secured_;
};

}  // namespace quorate::host
