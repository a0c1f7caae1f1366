// The list of transport checks, and those that feed a session recorded bytes: split, cut short or damaged.
#include <algorithm>
#include <deque>
#include <fstream>
#include <sstream>
#include <thread>

#include "quorate/plugin/transport_threads.h"
#include "tools/check/transport/rig.h"

namespace quorate::check {
namespace {

using plugin::Match;

constexpr size_t kMaxFirstBytes = 4096;  // the host refuses a connection that no transport has taken by then

// The shortest start of the sample that match() takes. The host gives a session no less at first.
std::string_view magic_of(const Plugin& transport, std::string_view sample) {
  for (size_t size = 1; size <= std::min(sample.size(), kMaxFirstBytes); ++size) {
    const Match match =
        no_block("match()", [&] { return transport->match(Lender()(sample.substr(0, size)), {}); });
    if (match == Match::kYes) return sample.substr(0, size);
    if (match == Match::kNo)
      fail("match() returned kNo for " + quote(sample.substr(0, size)) + ", the start of its own protocol");
  }
  fail("match() must return kYes within 4096 bytes of its own protocol");
}

// A recording is of no use if the handshake differs each time.
void needs_replay(const Server& server) {
  if (server.calls.empty() || !server.calls[0]->half_closed)
    skip("a replay of a client's bytes yields no complete request " + server.socket->error());
}

std::string random_bytes(std::mt19937_64& random, size_t size) {
  std::string bytes(size, 0);
  for (char& c : bytes) c = static_cast<char>(random());
  return bytes;
}

std::string damaged(std::mt19937_64& random, std::string bytes) {
  if (bytes.empty()) return random_bytes(random, 100);
  for (uint64_t n = 1 + random() % 3; n > 0; --n) {
    const size_t at = random() % bytes.size();
    switch (random() % 4) {
      case 0:
        bytes[at] = static_cast<char>(bytes[at] ^ 1 << random() % 8);
        break;
      case 1:
        bytes.replace(at, 4, 4, '\xff');  // the largest length
        break;
      case 2:
        bytes.insert(at, bytes.substr(random() % bytes.size()));
        break;
      default:
        bytes.insert(at, random_bytes(random, 1 + random() % 100));
    }
  }
  return bytes;
}

void check_create(const Target& target) {
  check_creation(target);
  const Plugin transport(target);
  const Server server(transport);
}

void check_match(const Target& target) {
  const std::string sample = sample_of(target);
  const Plugin transport(target);
  magic_of(transport, sample);
  require(transport->match(as_bytes(sample), {}) == Match::kYes,
          "match() must still return kYes with more bytes");
  std::mt19937_64 random(1);
  require(transport->match(as_bytes(random_bytes(random, kMaxFirstBytes)), {}) == Match::kNo,
          "match() must return kNo for random bytes: transports share a port");
  require(transport->match(as_bytes("\x16\x03\x01" + std::string(kMaxFirstBytes, '\x01')), {}) == Match::kNo,
          "match() must return kNo for a TLS handshake");
  const plugin::ByteView list = transport->alpn();
  std::istringstream protocols(std::string(list.chars(), list.size));
  bool takes_one = list.empty();
  for (std::string protocol; std::getline(protocols, protocol, ',');) {
    require(!protocol.empty() && protocol.size() < 256 &&
                protocol.find_first_of(std::string(" \0", 2)) == std::string::npos,
            "alpn() has the protocol " + quote(protocol) + "; separate the names by commas alone");
    takes_one |= transport->match(Lender()(sample), Lender()(protocol)) == Match::kYes;
  }
  require(takes_one, "match() refuses its own protocol under each name of alpn()");
}

void check_splits(const Target& target) {
  const std::string sample = sample_of(target);
  const Plugin transport(target);
  Server whole(transport);
  whole.feed(sample);
  needs_replay(whole);
  const Call& expected = *whole.calls[0];
  const auto require_same = [&](const Server& server) {
    require(!server.calls.empty(), "no request arrived " + server.socket->error());
    const Call& call = *server.calls[0];
    require(call.method == expected.method && call.headers == expected.headers &&
                call.messages == expected.messages && call.half_closed,
            "the request differs from the one that arrives in one piece; on_data() must copy what it keeps");
  };
  const std::string_view magic = magic_of(transport, sample);
  for (size_t at = magic.size(); at < std::min(sample.size(), kMaxFirstBytes); ++at) {
    step("a request that is split after " + std::to_string(at) + " bytes");
    Server server(transport);
    server.feed(std::string_view(sample).substr(0, at));
    server.feed(std::string_view(sample).substr(at));
    require_same(server);
  }
  step("a request that arrives byte by byte");
  Server server(transport);
  server.feed(magic);
  server.feed(std::string_view(sample).substr(magic.size()), 1);
  require_same(server);
}

// The Server's destructor resets the connection, and checks the calls and the charged memory.
void check_resets(const Target& target) {
  const std::string sample = sample_of(target);
  const Plugin transport(target);
  for (size_t size = magic_of(transport, sample).size(); size <= std::min(sample.size(), kMaxFirstBytes);
       ++size) {
    for (const bool shuts_down : {false, true}) {
      step(std::string(shuts_down ? "on_eof()" : "a reset") + " after " + std::to_string(size) + " bytes");
      Server server(transport);
      server.echoes = false;
      server.feed(std::string_view(sample).substr(0, size));
      if (!shuts_down) continue;
      server.socket->end_input();
      // It may still respond to a complete request.
      if (!server.calls.empty() && server.calls[0]->half_closed) server.calls[0]->finish();
      server.socket->advance(60 * kSecond);
      require(!server.socket->is_open(), "the session never closes the connection");
    }
  }
}

// A protocol without checksums may take some of it for requests, so only survival is required.
void check_garbage(const Target& target) {
  const std::string sample = sample_of(target);
  const Plugin transport(target);
  const std::string_view magic = magic_of(transport, sample);
  std::mt19937_64 random(target.seed_of(2));
  for (int i = 0; i < (target.thorough ? 100'000 : 2000); ++i) {
    const std::string rest =
        i % 40 == 0 ? random_bytes(random, 100'000) : damaged(random, sample.substr(magic.size()));
    step("round " + std::to_string(i) + ": " + quote(magic) + " and then " + quote(rest));
    Server server(transport);
    server.feed(magic);
    server.feed(rest, 1 + random() % rest.size());
    require(server.socket->charged() < 64 << 20,
            "the session charged 64 MiB for a length that was only claimed");
    server.socket->advance(60'000'000'000);
  }
}

void check_damaged_responses(const Target& target) {
  Loopback recorded(target);
  const size_t handshake = recorded.server_bytes.size();
  recorded.unary("hello");
  std::mt19937_64 random(target.seed_of(4));
  for (int i = 0; i < (target.thorough ? 100'000 : 2000); ++i) {
    const std::string bytes = damaged(random, recorded.server_bytes);
    step("a damaged response, round " + std::to_string(i) + ": " + quote(bytes));
    Client client(recorded.transport);
    client.socket->run();
    client.socket->receive(std::string_view(bytes).substr(0, handshake));
    client.socket->run();
    if (client.socket->is_open() && client.readies != 0 && client.drainings == 0) client.open().half_close();
    client.socket->run();
    client.socket->receive(std::string_view(bytes).substr(std::min(handshake, bytes.size())));
    client.socket->run(1 + random() % 200);
  }
}

void check_handshake_timeout(const Target& target) {
  const std::string sample = sample_of(target);
  const Plugin transport(target);
  const uint64_t timeout = plugin::TransportLimits().handshake_timeout_ns;
  if (transport.can_dial()) {
    Client client(transport);
    client.socket->advance(2 * timeout);
    require(client.readies != 0 || !client.socket->is_open(),
            "a client waits for ever for a server that says nothing");
  }
  Server server(transport);
  const std::string_view magic = magic_of(transport, sample);
  server.feed(magic);
  server.socket->advance(timeout / 2);
  require(server.socket->is_open(), "the connection was closed before handshake_timeout_ns");
  server.socket->advance(timeout);
  if (server.socket->is_open())
    skip("a client that sent only " + quote(magic) +
         " stays connected after handshake_timeout_ns, which is right only if that is the whole handshake");
}

// Writes 4 MiB for a client that reads nothing, and then lets `read` take it.
void require_back_pressure(Server* server, const std::function<void()>& read) {
  constexpr uint64_t kMessages = 128, kSize = 32 << 10, kSlack = 1 << 20;
  Call& call = *server->calls.at(0);
  const auto fill = [&](uint64_t messages) {
    for (uint64_t i = 0; i < messages; ++i) call.write(std::string(kSize, 'w'));
  };
  fill(kMessages);
  server->socket->run();
  require(server->socket->queued_bytes() < plugin::TransportLimits().send_mark + kSlack,
          "the session keeps calling send() while the socket's queue is above send_mark");
  require(call.writer()->queued_bytes() > kMessages * kSize / 2,
          "the writer's queued_bytes() does not count what waits for the client");
  call.after_event = [&] {
    require(call.writer()->queued_bytes() <= plugin::TransportLimits().send_mark,
            "on_writable() was called while the call's queue was above the send mark");
    if (call.writables == 1) fill(kMessages / 2);  // as the core does
  };
  read();
  require(call.writer()->queued_bytes() == 0, "the writer's queue does not empty although the client reads");
  require(call.writables != 0, "the reader got no on_writable() when the call's queue had emptied");
  require(call.writables > 1,
          "a writer that refills its queue inside on_writable() gets no further on_writable()");
  call.after_event = nullptr;
}

void check_back_pressure(const Target& target) {
  const Plugin transport(target);
  if (transport.can_dial()) {
    Loopback net(target);
    net.server.echoes = false;
    Call& call = net.unary("hello");
    call.request(1000);
    net.run();
    net.server.only_call();
    require_back_pressure(&net.server, [&] { net.run(); });
    require(call.messages.size() == 192, "the client did not get every message");
    return;
  }
  if (!speaks_http1(transport)) skip("the plugin has no client side and no HTTP/1.1");
  Server server(transport);
  server.echoes = false;
  server.feed(kHttpRequest);
  server.only_call();
  require_back_pressure(&server, [&] {
    while (!server.socket->take().empty()) server.socket->run();
  });
}

// The root and three instances serve at once, and each step runs on new threads.
void check_io_threads(const Target& target) {
  constexpr size_t kInstances = 4, kConnections = 200, kRounds = 5;
  const Plugin root(target);
  if (root->query(plugin::ThreadedTransport::kId) == nullptr) return;
  const std::string sample = sample_of(target);
  const size_t middle = (magic_of(root, sample).size() + sample.size()) / 2;
  Server alone(root);
  alone.echoes = false;
  alone.feed(sample);
  needs_replay(alone);
  const auto respond = [](Server& server) {
    server.socket->take();
    server.calls[0]->write("a late response");
    server.calls[0]->finish();
    server.socket->run();
    return server.socket->take();
  };
  const std::string response = respond(alone);
  std::vector<Plugin> instances{root};
  while (instances.size() < kInstances) instances.push_back(root.instance());

  for (size_t round = 0; round < kRounds; ++round) {
    std::deque<Server> servers;
    for (size_t n = 0; n < kConnections; ++n) servers.emplace_back(instances[n % kInstances]).echoes = false;
    const auto on_threads = [&](const std::string& what, const std::function<void(Server&)>& action) {
      step(what + ", with each instance on a new thread");
      std::vector<std::jthread> threads(kInstances);
      for (size_t i = 0; i < kInstances; ++i) {
        threads[i] = std::jthread([&, i] {
          for (size_t n = i; n < kConnections; n += kInstances) action(servers[n]);
        });
      }
    };
    on_threads("the start of a request", [&](Server& server) { server.feed(sample.substr(0, middle)); });
    on_threads("the rest of a request", [&](Server& server) {
      server.feed(sample.substr(middle));
      require(
          !server.calls.empty() && server.calls[0]->messages == alone.calls[0]->messages,
          "the request is lost or changed; an instance must not depend on its thread, or on other instances");
    });
    on_threads("a response", [&](Server& server) {
      require(respond(server).empty() == response.empty(), "the response was not sent");
    });
    on_threads("a reset", [](Server& server) { server.reset(); });
  }
  if (!root.can_dial()) return;
  std::vector<std::jthread> threads;
  for (size_t i = 0; i < kInstances; ++i) {
    threads.emplace_back([&, i] {
      for (int round = 0; round < (target.thorough ? 200 : 1); ++round) {
        step("calls with different messages, on each instance at once");
        Loopback net(instances[i]);
        for (size_t n = 0; n < 1000; ++n)
          require_echo(&net, std::string(n % 50 + i, static_cast<char>('a' + i)));
      }
    });
  }
}

}  // namespace

std::string sample_of(const Target& target) {
  if (const auto path = target.settings.find("sample"); path != target.settings.end()) {
    std::ostringstream bytes;
    bytes << std::ifstream(path->second, std::ios::binary).rdbuf();
    require(!bytes.str().empty(), "--sample " + path->second + " is empty or cannot be read");
    return bytes.str();
  }
  const Plugin transport(target);
  if (transport.can_dial()) {
    Loopback net(target);
    net.server.echoes = false;
    net.unary("hello");
    return net.client_bytes;
  }
  if (speaks_http1(transport)) return std::string(kHttpRequest);
  skip("the plugin has no client side and no HTTP/1.1; record a client's bytes and give --sample FILE");
}

Suite transport_suite() {
  Suite suite;
  suite.settings = {{"sample", "a file with a client's bytes for one request, if the plugin cannot dial"}};
  suite.checks = {
      {"create", "create() returns a Transport that serves a connection", check_create},
      {"options", "an unknown option is refused by name", check_options},
      {"unary-calls", "a request and its response travel between client and server", check_unary_calls},
      {"http-requests", "HTTP/1.1 requests and their responses travel", check_http},
      {"match", "match() takes its own protocol and refuses random bytes", check_match},
      {"metadata", "metadata and status texts arrive unchanged", check_metadata},
      {"deadlines", "a deadline means the same moment at both ends", check_deadlines},
      {"splits", "a request is the same wherever its bytes are split", check_splits},
      {"streams", "concurrent streams keep their messages in order", check_streams},
      {"many-calls", "a call outlasts 66,000 later ones on its connection", check_many_calls},
      {"credit", "messages wait for request(), and an unread call blocks no other", check_credit},
      {"back-pressure", "a client that does not read makes the server's writer pause", check_back_pressure},
      {"message-limit", "a message above the limit ends only its call", check_message_limit},
      {"limits", "the limits of messages, calls and metadata hold, and 0 means none", check_limits},
      {"long-messages", "a message in pieces that has the wrong size fails its call", check_long_messages},
      {"budget", "a session charges its memory, heeds a refusal and leaks none", check_budget},
      {"keepalive", "a silent peer is disconnected, and an idle one is not", check_keepalive},
      {"cancel", "a cancelled call ends on both sides", check_cancel},
      {"connection-loss", "a lost connection ends its calls on both sides", check_connection_loss},
      {"drain", "drain() lets open calls finish, then closes", check_drain},
      {"sequences", "random calls agree with a model, also when the connection fails", check_call_sequences},
      {"resets", "a connection that ends at any byte leaves no call and no charged memory", check_resets},
      {"handshake-timeout", "a client that stalls in its handshake is disconnected", check_handshake_timeout},
      {"io-threads", "instances, if it offers any, work side by side and change threads", check_io_threads},
      {"garbage", "a server survives random bytes and damaged requests", check_garbage},
      {"damaged-responses", "a client survives damaged responses", check_damaged_responses},
      {"secrets", "no log line or error holds a client's token or message", check_transport_secrets},
      {"memory", "calls and connections show no clear leak or unbounded cache", check_transport_memory},
  };
  return suite;
}

}  // namespace quorate::check
