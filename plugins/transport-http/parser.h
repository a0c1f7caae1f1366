// Parses HTTP/1.1 requests with Boost.Beast, whose headers stay inside parser.cc.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/plugin/bytes.h"
#include "quorate/plugin/transport.h"

namespace quorate::http {

// Why a request is refused.
struct Fault {
  uint32_t status = 0;  // 0: it is not
  std::string text;
};

// Views into the parsed input, except for the header names.
struct Head {
  std::string_view method;
  std::string_view target;
  std::string_view host;
  std::vector<plugin::Header> headers;
  std::string names;               // in lower case
  std::string_view websocket_key;  // set for a valid handshake
  uint64_t content_length = 0;
  bool is_chunked = false;
  bool is_http_1_1 = false;
  bool keep_alive = false;
  bool expects_continue = false;
};

class BodySink {
 public:
  // Returns how many of the bytes it took; the rest is offered again later.
  virtual size_t take_body(std::string_view data) = 0;

 protected:
  ~BodySink() = default;
};

// One request. [loop]
class Parser {
 public:
  static std::unique_ptr<Parser> make();
  virtual ~Parser() = default;
  // `input`: a whole head, up to and including its empty line.
  virtual Fault read_head(std::string_view input, Head* head) = 0;
  // Removes the framing and gives the body to `sink`. Returns how much of `input` is consumed.
  virtual size_t read_body(std::string_view input, BodySink* sink, Fault* fault) = 0;
  virtual bool is_done() const = 0;
};

std::string_view reason_phrase(uint32_t status);
// The value of Sec-WebSocket-Accept for a client's key (RFC 6455 4.2.2).
std::string websocket_accept(std::string_view key);

}  // namespace quorate::http
