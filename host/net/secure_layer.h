// What a connection on an https or unixs URL has between its socket and its session. Internal to net.
#pragma once

#include "host/net/connection.h"
#include "quorate/plugin/auth_certificate.h"
#include "quorate/plugin/auth_channel.h"

namespace quorate::host {

// The Filter's output is only collected here. The connection acts on it after the Filter has returned, so
// that neither is re-entered and the session gets one on_data for one read.
struct SocketConnection::SecureLayer final : plugin::FilterSink {
  explicit SecureLayer(SocketConnection* c) : connection(c) {}

  void to_wire(plugin::View<plugin::Buffer> bytes) noexcept override;
  void plaintext(plugin::ByteView bytes) noexcept override {
    received.insert(received.end(), bytes.data, bytes.data + bytes.size);
  }
  void secured(plugin::ByteView protocol, plugin::ByteView name) noexcept override;
  void send(const plugin::Buffer& piece) {
    connection->output_.add_plaintext(piece.size());
    unsent.push(piece);
  }

  SocketConnection* const connection;
  plugin::Ref<plugin::Filter> filter;  // null once it is closed
  plugin::FilterEnd* end = nullptr;
  plugin::MovableFilter* movable = nullptr;
  BufferQueue unsent;  // plaintext, encrypted only when the socket takes more
  std::vector<uint8_t> received;
  bool is_secured = false;
  bool has_received = false;  // any byte
  HandshakeLimiter::Ticket ticket;
  std::string alpn, principal;
  plugin::Ref<plugin::ClientCertificate> certificate;  // may be null
  Secured on_secured;  // of a dialled connection, until its handshake has ended
};

}  // namespace quorate::host
