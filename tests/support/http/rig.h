// A transport and the router on fake connections. The test plays the server behind the JSON gateway.
#pragma once

#include <stdexcept>
#include <string>
#include <vector>

#include "gateway/json_api.h"
#include "support/manual_executor.h"
#include "support/transport/peers.h"

namespace quorate::test {

inline constexpr char kHttp[] = "transport-http";

// Routes: /v3/; /echo responds with "METHOD body"; /later leaves the exchange in `waiting`.
class HttpRig {
 public:
  ManualExecutor workers;

  explicit HttpRig(const char* transport = kHttp, gateway::AccessOptions access = {})
      : router(std::move(access)), transport_(load_transport(QUORATE_BINARY_DIR, {}, transport)) {
    using Exchange = plugin::Ref<gateway::Exchange>;
    gateway::add_json_api(
        &router, &server, [this] { return auth_enabled; }, &workers);
    router.add(plugin::ListenerRole::kClient, "/echo", [](const Exchange& e) {
      e->respond(200, "text/plain", e->method() + " " + std::string(e->body()));
    });
    router.add(plugin::ListenerRole::kClient, "/later", [this](const Exchange& e) { waiting.push_back(e); });
    limits.send_mark = 64u << 10;
    reconnect();
  }
  ~HttpRig() {
    for (const auto& connection : connections_) connection->lose();
  }

  // Makes a new connection the current one. Earlier ones stay open.
  FakeConnection* reconnect(plugin::ListenerRole role = plugin::ListenerRole::kClient) {
    client = connections_.emplace_back(plugin::make<FakeConnection>(limits)).get();
    client->set_role(role);
    auto* http = static_cast<plugin::HttpTransport*>(transport_->query(plugin::HttpTransport::kId));
    plugin::Session* session = nullptr;
    if (!http->serve_http(client, &server, &router, &session).ok()) throw std::runtime_error("no session");
    client->attach(session);
    return client;
  }
  // Everything that the current connection can send now.
  std::string receive() {
    std::string all;
    for (size_t before = SIZE_MAX; before != all.size();) {
      before = all.size();
      client->turn();
      all += client->take();
    }
    return all;
  }
  std::string send(std::string_view bytes, uint64_t piece = UINT64_MAX) {
    client->feed(bytes, piece);
    return receive();
  }
  plugin::Transport* transport() { return transport_.get(); }

  Handler server;
  bool auth_enabled = false;
  gateway::Router router;
  plugin::TransportLimits limits;  // of the next connection
  FakeConnection* client = nullptr;
  std::vector<plugin::Ref<gateway::Exchange>> waiting;

 private:
  plugin::Ref<plugin::Transport> transport_;
  std::vector<plugin::Ref<FakeConnection>> connections_;
};

// `headers` are whole lines.
inline std::string get(const std::string& path, const std::string& headers = "") {
  return "GET " + path + " HTTP/1.1\r\nHost: h:1\r\n" + headers + "\r\n";
}
inline std::string post_head(const std::string& path, const std::string& headers) {
  return "POST " + path + " HTTP/1.1\r\nHost: h:1\r\n" + headers + "\r\n";
}
inline std::string post(const std::string& path, const std::string& body, const std::string& headers = "") {
  return post_head(path, "Content-Length: " + std::to_string(body.size()) + "\r\n" + headers) + body;
}
inline constexpr char kChunked[] = "Transfer-Encoding: chunked\r\n";
inline std::string chunk(const std::string& data) {
  char size[20];
  std::snprintf(size, sizeof size, "%zx\r\n", data.size());
  return size + data + "\r\n";
}

// The key is the example of RFC 6455.
inline constexpr char kUpgrade[] =
    "Connection: keep-alive, Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
// A client's frame of under 126 bytes. `first` holds FIN and the opcode.
inline std::string websocket_frame(uint8_t first, const std::string& payload) {
  constexpr std::string_view kMask = "\x11\x22\x33\x44";
  std::string frame = {static_cast<char>(first), static_cast<char>(0x80 | payload.size())};
  frame += kMask;
  for (size_t i = 0; i < payload.size(); ++i) frame += static_cast<char>(payload[i] ^ kMask[i % 4]);
  return frame;
}

inline std::string status_of(const std::string& response) {
  return response.empty() ? "" : response.substr(9, 3);
}
inline std::string body_of(const std::string& response) {
  return response.substr(response.find("\r\n\r\n") + 4);
}
inline bool has(const std::string& text, std::string_view part) {
  return text.find(part) != std::string::npos;
}

}  // namespace quorate::test
