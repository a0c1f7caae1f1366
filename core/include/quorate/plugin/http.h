// HTTP for transport plugins: requests that are not gRPC calls, such as the JSON gateway's and /health.
// A transport that can carry them offers HttpTransport beside Transport. It parses and frames; core decides
// what a path means. Flow control and memory accounting are those of plugin/transport.h.
//
//   bytes in ─▶ HttpHandler::on_request, then HttpReader::on_message for the body ─▶ core
//   bytes out ◀─ HttpWriter::respond, write, finish ◀─────────────────────────────── core
//
// Everything here is [loop]. No method of HttpWriter calls back into core before it has returned.
#pragma once

#include "quorate/plugin/transport.h"

namespace quorate::plugin {

// The head of a request. It and what it refers to live until on_request returns.
struct HttpRequest {
  uint64_t struct_size = sizeof(HttpRequest);
  ByteView method;                   // "POST"
  ByteView target;                   // path and query as sent, not decoded: "/health?serializable=true"
  ByteView authority;                // Host or :authority
  View<Header> headers;              // names in lower case; without pseudo headers
  Connection* connection = nullptr;  // lives until the reader's on_end
  uint32_t is_websocket = 0;         // a valid handshake; respond(101) inside on_request accepts it
  uint32_t reserved = 0;
};

// Core's end of a request. The body arrives as whole messages, against the writer's request() credit, which
// starts at one. The reader says where a message ends; the transport buffers and accounts for the incomplete
// one. When the body ends, any remaining bytes are its last message, and on_half_close follows. The payload
// of a WebSocket's data frames is the body. on_headers is not used.
class HttpReader : public StreamReader {
 public:
  // Sees each byte of the body once, in order. Returns how many of `bytes` complete the current message; the
  // others are shown again. 0: all belong to it and it goes on. Always 0 makes the body one message.
  virtual uint64_t find_message_end(ByteView bytes) noexcept = 0;

 protected:
  ~HttpReader() = default;
};

// The transport's end of a request. write() sends body bytes: as one chunk, or as one WebSocket text message.
// A response that exceeds the connection's memory budget is aborted, so pace a large one with queued_bytes()
// and on_writable. After finish(), abort() or the reader's on_end, all methods do nothing.
class HttpWriter : public Writer {
 public:
  static constexpr uint64_t kStreamed = UINT64_MAX;
  // Sends the status and headers; once, before any write. `body_size` is the sum of the writes, or kStreamed.
  // Names are in lower case. The transport adds the framing headers and replaces control characters.
  virtual void respond(uint32_t status, View<Header> headers, uint64_t body_size) noexcept = 0;
  // Like write(), for a part of a message that a later write() completes.
  virtual void write_part(View<Buffer> bytes) noexcept = 0;
  // Completes the response. Legal inside on_request.
  virtual void finish() noexcept = 0;
  // Ends the response so that the client sees that it is incomplete.
  virtual void abort() noexcept = 0;
  // Optional: the next message, which comes in parts, has `size` bytes. It is then sent as one chunk or
  // WebSocket frame; some clients take each of those for a message.
  virtual void begin_message(uint64_t size) noexcept = 0;

 protected:
  ~HttpWriter() = default;
};

// Core's: routes requests. Lives as long as its sessions.
class HttpHandler {
 public:
  // *out: a reader, with one reference for the transport; left null only if the response is finished. A
  // client that expects "100 Continue" gets it if there is a reader and no response yet.
  virtual void on_request(const HttpRequest& request, HttpWriter* writer, HttpReader** out) noexcept = 0;

 protected:
  ~HttpHandler() = default;
};

// transport->query(HttpTransport::kId); not an object of its own. Where a listener serves HTTP, the host
// calls this in place of Transport::serve.
class HttpTransport {
 public:
  static constexpr const char* kId = "quorate.transport.http/1";
  // `calls` is null on a listener that serves only HTTP.
  virtual Status serve_http(Connection* connection, CallHandler* calls, HttpHandler* requests,
                            Session** out) noexcept = 0;

 protected:
  ~HttpTransport() = default;
};

// The largest message of a request body: the largest gRPC message in base64, and its JSON. A transport
// answers a larger one with 413.
inline uint64_t max_http_message(const TransportLimits& limits) {
  constexpr uint64_t kMax = 0x7fffffff, kJson = 64u << 10;
  const uint64_t binary = limits.max_receive_message;
  return binary == 0 || binary > kMax / 2 ? kMax : binary + binary / 3 + kJson;
}

}  // namespace quorate::plugin
