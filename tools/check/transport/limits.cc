// The fields of TransportLimits, and the memory budget.
#include "tools/check/transport/rig.h"
#include "tools/check/watch/memory.h"

namespace quorate::check {
namespace {

void check_sizes(const Target& target) {
  for (const bool is_request : {true, false}) {
    for (const bool limits_sender : {true, false}) {
      Ends ends;
      plugin::TransportLimits& limits = is_request == limits_sender ? ends.client_limits : ends.server_limits;
      (limits_sender ? limits.max_send_message : limits.max_receive_message) = 1000;
      step(std::string(is_request ? "a request" : "a response") + " at and above " +
           (limits_sender ? "max_send_message" : "max_receive_message"));
      Loopback net(target, ends);
      require_echo(&net, std::string(1000, 'x'));
      const Call& call = net.unary(std::string(1001, 'x'));
      require(call.messages.empty(), "the message was delivered");
      require_end(call, kResourceExhausted, "the client's call");
      require_echo(&net, "next");
    }
  }
}

void check_concurrent_streams(const Target& target) {
  step("six calls, where max_concurrent_streams is 3");
  Ends ends;
  ends.server_limits.max_concurrent_streams = 3;
  Loopback net(target, ends);
  for (int i = 0; i < 6; ++i) net.client.open();
  net.run();
  require(net.server.calls.size() == 3,
          "the server got " + std::to_string(net.server.calls.size()) + " calls");
  for (const auto& call : net.client.calls) call->half_close();
  net.run();
  for (const auto& call : net.client.calls) require(call->ended, "a call was neither served nor refused");
  step("calls after those have ended");
  for (int i = 0; i < 4; ++i) require_echo(&net, "next");
}

void check_header_bytes(const Target& target) {
  step("metadata of 1,000 and of 5,000 bytes, where max_header_bytes is 4,000");
  Ends ends;
  ends.server_limits.max_header_bytes = 4000;
  Loopback net(target, ends);
  const Metadata::value_type header = {"name", std::string(1000, 'h')};
  net.client.open({header});
  net.run();
  net.server.only_call();
  const Call& call = net.client.open(Metadata(5, header));
  net.run();
  require(net.server.calls.size() == 1, "the server got the call");
  require(call.ended || !net.server.socket->is_open(), "the call was not refused");
}

void check_zeros(const Target& target) {
  step("limits of 0, which means none");
  Ends ends;
  for (plugin::TransportLimits* limits : {&ends.client_limits, &ends.server_limits}) {
    limits->max_receive_message = limits->max_send_message = limits->max_concurrent_streams = 0;
    limits->keepalive_min_time_ns = limits->keepalive_interval_ns = limits->handshake_timeout_ns = 0;
  }
  Loopback net(target, ends);
  net.client.socket->advance(100'000 * kSecond);
  net.server.socket->advance(100'000 * kSecond);
  require(net.client.socket->is_open() && net.server.socket->is_open(), "an idle connection was closed");
  require_echo(&net, std::string(plugin::TransportLimits().max_receive_message + 1, 'z'));

  step("a keepalive_timeout_ns of 0, which means never");
  ends.server_limits.keepalive_interval_ns = kSecond;
  ends.server_limits.keepalive_timeout_ns = 0;
  Loopback without_timeout(target, ends);
  without_timeout.server.socket->advance(100 * kSecond);
  require(without_timeout.server.socket->is_open(), "the connection was closed");
}

void check_silence_while_sending(const Target& target, const Ends& ends, bool server_sends,
                                 uint64_t seconds) {
  step("a peer that falls silent while messages are sent to it");
  Loopback net(target, ends);
  net.server.echoes = false;
  Call& call = net.client.open();
  net.run();
  Call& served = net.server.only_call();
  (server_sends ? call : served).request(1000);
  net.run();
  Socket& socket = server_sends ? *net.server.socket : *net.client.socket;
  for (uint64_t i = 0; i < seconds && socket.is_open(); ++i) {
    (server_sends ? served : call).write("unheard");
    socket.advance(kSecond);
    socket.take();
  }
  require(!socket.is_open(), "the connection stays open; only received bytes are a sign of life");
}

}  // namespace

void check_message_limit(const Target& target) {
  Ends ends;
  ends.server_limits.max_receive_message = 1000;
  Loopback net(target, ends);
  step("a message of exactly max_receive_message");
  require_echo(&net, std::string(1000, 'x'));
  step("a message of one byte more than max_receive_message");
  require_end(net.unary(std::string(1001, 'x')), kResourceExhausted, "the client's call");
  for (size_t i = 1; i < net.server.calls.size(); ++i) {
    const Call& served = *net.server.calls[i];
    require(served.messages.empty(), "the server delivered the message");
    require(served.ended && served.cause == plugin::EndCause::kProtocolError,
            "the server's reader must get on_end() with kProtocolError");
  }
  step("a call after the refused one");
  require_echo(&net, "next");
}

void check_limits(const Target& target) {
  check_sizes(target);
  check_concurrent_streams(target);
  check_header_bytes(target);
  check_zeros(target);
}

void check_keepalive(const Target& target) {
  constexpr uint64_t kInterval = 10, kTimeout = 6;
  for (const bool server_pings : {true, false}) {
    Ends ends;
    ends.client_limits.keepalive_min_time_ns = ends.server_limits.keepalive_min_time_ns = 0;
    plugin::TransportLimits& limits = server_pings ? ends.server_limits : ends.client_limits;
    limits.keepalive_interval_ns = kInterval * kSecond;
    limits.keepalive_timeout_ns = kTimeout * kSecond;
    const std::string who = server_pings ? "the server" : "the client";
    for (const bool has_call : {false, true}) {
      if (!has_call && !server_pings) continue;  // a client without calls need not ping
      Loopback net(target, ends);
      if (has_call) net.client.open();
      Socket& socket = server_pings ? *net.server.socket : *net.client.socket;
      step("an idle connection whose peer answers the pings of " + who);
      net.pass(6 * kInterval + 1);
      require(net.client.socket->is_open() && net.server.socket->is_open(),
              "it was closed " + socket.error());
      require_echo(&net, "alive");
      step("a peer of " + who + " that falls silent");
      socket.advance((kTimeout - 1) * kSecond);
      require(socket.is_open(), "the connection was closed before keepalive_timeout_ns");
      socket.advance((2 * kInterval + 2) * kSecond);
      require(!socket.is_open(),
              "the connection stays open after keepalive_interval_ns and keepalive_timeout_ns");
    }
    check_silence_while_sending(target, ends, server_pings, 2 * (kInterval + kTimeout));
  }
  step("a client that pings every 2 s, where keepalive_min_time_ns is 5 s");
  Ends ends;
  ends.client_limits.keepalive_interval_ns = ends.client_limits.keepalive_timeout_ns = 2 * kSecond;
  Loopback net(target, ends);
  net.client.open();
  net.pass(60);
  require(net.client.drainings != 0 || !net.server.socket->is_open(), "the server went on as before");
}

void check_budget(const Target& target) {
  constexpr int64_t kMessageBytes = 1'500'000, kBudget = 200'000;
  for (const bool is_limited : {false, true}) {
    step(is_limited ? "a message of 1.5 MB, where charge() allows 200 kB"
                    : "two thirds of a message of 1.5 MB");
    Loopback net(target);
    Socket& socket = *net.server.socket;
    if (is_limited) socket.budget = kBudget;
    Call& call = net.client.open();
    call.write(std::string(kMessageBytes, 'b'));
    for (int i = 0; i < 1000 && net.server.socket->received() < kMessageBytes * 2 / 3; ++i) {
      net.carry(true, 20'000);
      net.carry(false, 20'000);
    }
    if (is_limited)
      require(!socket.is_open() || socket.charged() <= 3 * kBudget,
              "the session goes on although charge() returned false");
    else
      require(socket.charged() >= static_cast<int64_t>(socket.received()) / 2 - 65536,
              "the session holds " + std::to_string(socket.received()) + " bytes of it, but has charged " +
                  std::to_string(socket.charged()));
  }
  Loopback net(target);
  const auto make_calls = [&](uint64_t) {
    if (net.client.drainings != 0) return;
    require_echo(&net, std::string(100, 'c'));
    net.client.open().cancel();
    net.pass(1);
    net.client.forget_calls();
    net.server.forget_calls();
    net.client_bytes.clear();
    net.server_bytes.clear();
  };
  for (int i = 0; i < 100; ++i) make_calls(i);
  const int64_t charged = net.server.socket->charged();
  for (int i = 0; i < 100; ++i) make_calls(i);
  require(net.server.socket->charged() <= charged + 1000, "calls that have ended stay charged");
  require_bounded_memory(
      {"finished and cancelled calls on one connection", kSameInput, make_calls, {}, 1024, 256});
}

}  // namespace quorate::check
