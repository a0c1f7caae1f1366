// The transport suite's checks that put each way in which a call can end under the watch for secrets and
// memory.
#include "tools/check/transport/rig.h"
#include "tools/check/usage.h"
#include "tools/check/watch/memory.h"

namespace quorate::check {
namespace {

constexpr char kToken[] = "Tk7Qm2Xw9Rb4Zn6Hs1Vc8Jd3", kPassword[] = "Pw5Gy8Ne3Ua7Kf2Lt9Bx4Mq6";

std::string http_request(const std::string& path, const std::string& fields, const std::string& body) {
  return "POST /v3/" + path + " HTTP/1.1\r\nHost: check.test\r\n" + fields +
         "Content-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
}

Ends with_small_limits() {
  Ends ends;
  ends.server_limits.max_receive_message = ends.server_limits.max_header_bytes = 1000;
  ends.offers_close_log = true;
  return ends;
}

// By a reset, the peer's shutdown, a timeout or bad bytes.
constexpr uint64_t kEndings = 4;
void end_connection(Server* server, uint64_t ending) {
  if (ending == 1) server->socket->end_input();
  if (ending == 2) server->socket->advance(10'000 * kSecond);
  if (ending == 3) server->feed(std::string(64, '\xff'));
  server->reset();
}

// Calls that are finished, refused, too large, cancelled and left open.
void make_calls(Loopback* net, const Metadata& metadata, const std::string& message) {
  enum Fate { kFinished, kRefused, kTooLarge, kCancelledByClient, kLeftOpen };
  for (const Fate fate : {kFinished, kRefused, kTooLarge, kCancelledByClient, kLeftOpen}) {
    net->server.refuses_with = fate == kRefused ? kUnimplemented : 0;
    Call& call = net->client.open(metadata);
    call.write(fate == kTooLarge ? message + std::string(1000, ' ') : message);
    if (fate == kFinished) call.half_close();
    net->run();
    if (fate == kCancelledByClient) call.cancel();
  }
}

// The secrets' own bytes are never damaged: a parser could then take them for a method, which it may log.
void send_secrets_in_calls(const Plugin& transport, uint64_t ending) {
  step("calls with a token in their metadata and a password in their message");
  Metadata metadata = {{"token", kToken}, {"authorization", std::string("Bearer ") + kToken}};
  Loopback net(transport, with_small_limits());
  make_calls(&net, metadata, kPassword);
  end_connection(&net.server, ending);

  step("a token above max_header_bytes");
  Ends ends = with_small_limits();
  ends.server_limits.max_header_bytes = 4000;
  Loopback limited(transport, ends);
  metadata.insert(metadata.end(), 5, {"token", kToken + std::string(1000, 't')});
  limited.client.open(metadata);
  limited.run();
}

void send_secrets_in_http(const Plugin& transport, uint64_t ending) {
  step("HTTP requests with a token in a header and a password in the body");
  const std::string field = std::string("Authorization: Bearer ") + kToken, padding(2000, 'x');
  const std::string whole = http_request("check", field + "\r\n", kPassword);
  for (const std::string& request :
       {whole, whole.substr(0, whole.size() - 1), whole.substr(0, whole.find("Content-Length")),
        http_request("check", field + padding + "\r\n", ""),
        http_request("check", field + "\r\nno colon\r\n", ""),
        http_request("check", field + "\r\n", kPassword + padding)}) {
    Server server(transport, with_small_limits());
    server.feed(request);
    end_connection(&server, ending);
  }
}

// A session may end its connection after some number of calls, so each workload reconnects.
void check_memory_of_calls(const Plugin& transport) {
  std::unique_ptr<Loopback> net;
  const auto call_with = [&](uint64_t number) {
    if (!net || !net->client.socket->is_open() || !net->server.socket->is_open() ||
        net->client.drainings != 0)
      net = std::make_unique<Loopback>(transport);
    const std::string text = distinct_text(number);
    Call& call = net->client.open({{"x-" + text, "v"}, {"token", text}}, 0, "/check.Service/M" + text);
    call.write(text);
    call.half_close();
    net->run();
    net->client.forget_calls();
    net->server.forget_calls();
    net->client_bytes.clear();
    net->server_bytes.clear();
  };
  require_bounded_memory({"calls with distinct methods and metadata", kDistinctInputs, call_with,
                          [&] { net->pass(5); }, 1024, 128});
  require_bounded_memory({"connections whose calls end in different ways",
                          kSameInput,
                          [&](uint64_t number) {
                            Loopback brief(transport, with_small_limits());
                            make_calls(&brief, {{"token", "abc"}}, "message");
                            end_connection(&brief.server, number % kEndings);
                          },
                          {},
                          128,
                          2 * kEndings});
}

// A pool of buffers serves the next connection too, so the last one counts.
void warn_of_idle_buffers(const Plugin& transport) {
  constexpr int64_t kMessageBytes = 1'500'000;
  step("idle connections that have carried a large message");
  std::deque<Loopback> idle;
  while (idle.size() < 8) {
    Loopback& net = idle.emplace_back(transport);
    const int64_t before = heap_bytes();
    require_echo(&net, std::string(kMessageBytes, 'm'));
    net.client.forget_calls();
    net.server.forget_calls();
    net.pass(60);
    if (heap_bytes() - before - net.client.socket->charged() - net.server.socket->charged() < kMessageBytes)
      return;
  }
  warn("each idle connection keeps the memory of its largest message; free it, or charge() it");
}

void check_memory_of_http(const Plugin& transport) {
  std::unique_ptr<Server> server;
  const auto request = [&](uint64_t number) {
    if (!server || !server->socket->is_open()) server = std::make_unique<Server>(transport);
    const std::string text = distinct_text(number);
    server->feed(http_request(text, "X-" + text + ": v\r\nAuthorization: " + text + "\r\n", text));
    while (!server->socket->take().empty()) server->socket->run();
    server->forget_calls();
  };
  require_bounded_memory(
      {"HTTP requests with distinct paths and headers", kDistinctInputs, request, {}, 1024, 128});
}

}  // namespace

void check_transport_secrets(const Target& target) {
  const Plugin transport(target);
  const bool can_dial = transport.can_dial(), has_http = speaks_http1(transport);
  if (!can_dial && !has_http) skip("the plugin has no client side and no HTTP/1.1");
  add_random_secret(kToken, "a client's token");
  add_random_secret(kPassword, "a client's message");
  for (uint64_t ending = 0; ending < kEndings; ++ending) {
    if (can_dial) send_secrets_in_calls(transport, ending);
    if (has_http) send_secrets_in_http(transport, ending);
  }
}

void check_transport_memory(const Target& target) {
  const std::string sample = sample_of(target);
  const Plugin transport(target);
  Ends ends;
  const auto connect = [&](uint64_t number) {
    Server server(transport, ends);
    server.feed(std::string_view(sample).substr(0, sample.size() - number / kEndings % 2));
    end_connection(&server, number % kEndings);
    ends.server_clock_ns = server.socket->clock();
  };
  const auto connect_from_new_address = [&](uint64_t number) {
    ends.client_address = distinct_address(number);
    ends.server_clock_ns += kSecond;
    Server(transport, ends).feed(sample);
  };
  require_bounded_memory({"connections that have ended", kSameInput, connect, {}, 128, 2 * kEndings});
  require_bounded_memory({"connections from distinct addresses", kDistinctInputs, connect_from_new_address});
  if (transport.can_dial()) {
    check_memory_of_calls(Plugin(target));
    warn_of_idle_buffers(Plugin(target));
  }
  if (speaks_http1(transport)) check_memory_of_http(Plugin(target));
}

}  // namespace quorate::check
