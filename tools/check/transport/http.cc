// The duties of http.h, for a transport that speaks HTTP/1.1.
#include <algorithm>

#include "base/strings.h"
#include "tools/check/transport/rig.h"

namespace quorate::check {
namespace {

using plugin::Buffer;
using Messages = std::vector<std::string>;

std::string head_with(const std::string& fields) {
  return "POST /v3/check HTTP/1.1\r\nHost: check.test\r\n" + fields + "\r\n";
}

bool has(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

// A server that has received `request`, and has not responded.
struct Exchange {
  Exchange(const Plugin& transport, std::string_view request, const Ends& ends = {},
           std::function<void(Call&)> after_call = {})
      : server(transport, ends) {
    server.echoes = false;
    server.after_call = std::move(after_call);
    server.feed(request);
  }
  // In lower case, as far as it has been sent since the last time.
  std::string response() {
    server.socket->run();
    std::string bytes = server.socket->take();
    server.socket->run();
    bytes = lower_case(bytes);
    return bytes;
  }
  Server server;
};

void check_requests(const Plugin& transport) {
  Server server(transport);
  for (size_t i = 0; i < 2; ++i) {
    step("request " + std::to_string(i + 1) + " of one connection");
    server.feed(kHttpRequest);
    require(server.calls.size() == i + 1, "on_request() must be called once for each request");
    const Call& call = *server.calls[i];
    require(call.method == "POST /v3/check?x=1", "method and target arrived as " + quote(call.method));
    require(std::ranges::count(call.headers, Metadata::value_type("x-token", "abc")) == 1,
            "the headers lack X-Token, whose name must be in lower case");
    require(call.authority == "check.test", "the authority arrived as " + quote(call.authority));
    require(call.messages == std::vector<std::string>{"hello"} && call.half_closed,
            "the body must arrive as one message, followed by on_half_close()");
    const std::string response = server.socket->take();
    require(response.starts_with("HTTP/1.1 200") && response.ends_with("\r\nhello\r\n0\r\n\r\n"),
            "the response " + quote(response) + " lacks the status 200, or the body as one chunk");
    server.socket->run();
    require(call.ended, "the reader got no on_end() after finish()");
  }
}

void check_responses(const Plugin& transport) {
  const Buffer part = Buffer::copy_of(as_bytes("abc"));
  step("a response of a known size, with a line break in a header's value, on a listener without calls");
  Exchange sized(transport, kHttpRequest, {.listener = Ends::kOnlyHttp});
  plugin::HttpWriter* writer = sized.server.only_call().http.get();
  {
    Lender lend;
    const plugin::Header header = {lend("x-name"), lend("a\r\nx-injected: b")};
    writer->respond(404, {&header, 1}, 6);
  }
  writer->write_part({&part, 1});
  writer->write({&part, 1});
  writer->finish();
  std::string response = sized.response();
  require(response.starts_with("http/1.1 404") && has(response, "\r\ncontent-length: 6\r\n") &&
              has(response, "\r\nx-name: a") && response.ends_with("\r\n\r\nabcabc"),
          "the response " + quote(response) + " lacks its status, header, Content-Length or body");
  require(!has(response, "\nx-injected"),
          "a header's value became another header; replace control characters");

  step("a message in parts, and then abort()");
  Exchange streamed(transport, kHttpRequest);
  writer = streamed.server.only_call().http.get();
  writer->respond(200, {}, plugin::HttpWriter::kStreamed);
  writer->begin_message(6);
  writer->write_part({&part, 1});
  response = streamed.response();
  writer->write({&part, 1});
  require((response + streamed.response()).ends_with("\r\n6\r\nabcabc\r\n"), "the message is not one chunk");
  writer->abort();
  writer->finish();
  require(!has(streamed.response(), "0\r\n\r\n") && !streamed.server.socket->is_open(),
          "the client must see that the response is incomplete");
}

void check_bodies(const Plugin& transport) {
  for (const size_t piece : {1, 7, 1000}) {
    step("a chunked body of three lines that arrives in pieces of " + std::to_string(piece));
    Exchange exchange(transport, head_with("Transfer-Encoding: chunked\r\nExpect: 100-continue\r\n"), {},
                      [](Call& call) { call.reads_lines = true; });
    Call& call = exchange.server.only_call();
    require(exchange.response().starts_with("http/1.1 100"), "the client got no 100 Continue");
    exchange.server.feed("6\r\none\ntw\r\n7\r\no\nthree\r\n0\r\n\r\n", piece);
    require(call.messages == Messages{"one\n"}, "the first message must arrive without request()");
    call.request(2);
    exchange.server.socket->run();
    require(call.messages == Messages{"one\n", "two\n", "three"} && call.half_closed,
            "the messages must end where find_message_end() says, and the rest of the body is the last one");
  }
  step("a body above max_http_message()");
  Ends ends;
  ends.server_limits.max_receive_message = 1000;
  const uint64_t size = plugin::max_http_message(ends.server_limits) + 1;
  Exchange exchange(transport,
                    head_with("Content-Length: " + std::to_string(size) + "\r\n") + std::string(size, 'b'),
                    ends);
  require(exchange.response().starts_with("http/1.1 413"), "the response must have the status 413");
}

// The key and its accept value are those of RFC 6455.
void check_websocket(const Plugin& transport) {
  step("a WebSocket");
  Exchange exchange(
      transport,
      "GET /v3/watch HTTP/1.1\r\nHost: check.test\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
      "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n",
      {}, [](Call& call) {
        call.reads_lines = true;
        if (call.is_websocket) call.http->respond(101, {}, plugin::HttpWriter::kStreamed);
      });
  Call& call = exchange.server.only_call();
  if (!call.is_websocket) return;  // it has none
  require(has(exchange.response(), "s3pplmbitxaq9kygzzhzrbk+xoo="),
          "the response lacks Sec-WebSocket-Accept");
  exchange.server.feed("\x81\x83\x01\x01\x01\x01ih\x0b", 1);
  require(call.messages == Messages{"hi\n"}, "the payload of a masked frame did not arrive");
  const Buffer text = Buffer::copy_of(as_bytes("yes"));
  call.http->write({&text, 1});
  require(exchange.response() == "\x81\x03yes", "write() must send one text message");
}

}  // namespace

bool speaks_http1(const Plugin& transport) {
  return transport.http() != nullptr && transport->match(as_bytes(kHttpRequest), {}) == plugin::Match::kYes;
}

void check_http(const Target& target) {
  const Plugin transport(target);
  if (transport.http() == nullptr) skip_not_offered("the plugin does not offer HttpTransport");
  if (!speaks_http1(transport))
    skip("the checker has no client for the plugin's HTTP, which is not HTTP/1.1");
  check_requests(transport);
  check_responses(transport);
  check_bodies(transport);
  check_websocket(transport);
}

}  // namespace quorate::check
