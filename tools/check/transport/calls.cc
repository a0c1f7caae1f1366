// Calls from the plugin's client to its server.
#include "tools/check/transport/rig.h"

namespace quorate::check {
namespace {

using plugin::EndCause;
using Messages = std::vector<std::string>;

void require_no_open_calls(Loopback* net) {
  for (Socket* socket : {net->client.socket.get(), net->server.socket.get()}) {
    require(socket->is_open(), "a session closed its connection " + socket->error());
    require(socket->session()->open_calls() == 0, "open_calls() is not 0 after every call has ended");
  }
}

}  // namespace

void check_unary_calls(const Target& target) {
  Loopback net(target);
  for (const size_t size : {5, 0, 70'000, 1'500'000}) {
    step("a call whose server returns its message of " + std::to_string(size) + " bytes");
    require_echo(&net, std::string(size, 'q'));
    const Call& served = *net.server.calls.at(net.client.calls.size() - 1);
    require(served.method == Client::kMethod, "the server got the method " + quote(served.method));
    require(served.ended && served.cause == EndCause::kFinished,
            "after finish(), the server's reader must get on_end() with kFinished");
  }
  step("a call that is finished inside on_call(), without a reader");
  net.server.refuses_with = kUnimplemented;
  require_end(net.unary("x"), kUnimplemented, "the client's call");
  require_no_open_calls(&net);
}

void check_many_calls(const Target& target) {
  Loopback net(target);
  net.client.open();
  net.run();
  net.server.only_call();
  // They are set aside, because forget_calls() expects ended calls.
  auto opened = std::exchange(net.client.calls, {}), served = std::exchange(net.server.calls, {});
  Call& first = *opened[0];
  for (int i = 0; i < (target.thorough ? 1'100'000 : 66'000) && net.client.drainings == 0; ++i) {
    if (i % 1000 == 0) step("calls from number " + std::to_string(i) + " on, while the first is still open");
    require_echo(&net, "x");
    require(!first.ended && first.messages.empty(), "a later call was taken for the first");
    net.client.forget_calls();
    net.server.forget_calls();
  }
  net.client.calls = std::move(opened);
  net.server.calls = std::move(served);
  first.write("first");
  first.half_close();
  net.run();
  require_end(first, 0, "the first call");
  require(first.messages == Messages{"first"}, "the first call lost its response");
}

void check_metadata(const Target& target) {
  Loopback net(target);
  net.server.echoes = false;
  const Metadata metadata = {
      {"token", "abc"}, {"token", "again"}, {"empty", ""}, {"blob-bin", std::string("\0\xff\x01raw", 6)}};
  const Call& call = net.client.open(metadata);
  net.run();
  Call& served = net.server.only_call();
  require_metadata(served.headers, metadata, "the server's CallInfo::metadata");
  const std::string text = "no \xe2\x82\xac 100% \n";
  served.send_headers(metadata);
  served.finish(kNotFound, text, metadata);
  net.run();
  require_end(call, kNotFound, "the client's call");
  require(call.text == text, "the status text " + quote(text) + " arrived as " + quote(call.text));
  require_metadata(call.headers, metadata, "the client's headers");
  require_metadata(call.trailers, metadata, "the client's trailers");
}

void check_streams(const Target& target) {
  for (uint64_t run = 1; run <= (target.thorough ? 200 : 5); ++run) {
    const uint64_t seed = target.seed_of(run);
    step("20 streams whose bytes travel in random pieces, sequence " + std::to_string(seed));
    std::mt19937_64 random(seed);
    Loopback net(target);
    std::vector<Messages> sent(20);
    for (size_t i = 0; i < sent.size(); ++i) net.client.open().request(1000);
    for (int i = 0; i < 80; ++i) {
      const size_t at = random() % sent.size();
      const size_t size = random() % (i % 4 == 0 ? 40'000 : 50);
      sent[at].push_back(std::to_string(i).append(size, static_cast<char>(random())));
      net.client.calls[at]->write(sent[at].back());
      if (random() % 10 == 0) net.run(&random);
    }
    for (const auto& call : net.client.calls) call->half_close();
    net.run(&random);
    for (size_t i = 0; i < sent.size(); ++i) {
      require_end(*net.client.calls[i], 0, "a stream");
      require(net.client.calls[i]->messages == sent[i], "a stream lost, changed or reordered messages");
    }
    require_no_open_calls(&net);
  }
}

void check_credit(const Target& target) {
  constexpr size_t kMessages = 400, kSize = 50'000;
  Loopback net(target);
  net.server.echoes = false;
  Call& call = net.client.open();
  step("20 MB of messages to a server that asks for no more than the first");
  for (size_t i = 0; i < kMessages; ++i) call.write(std::string(kSize, 's'));
  call.half_close();
  net.run();
  Call& served = net.server.only_call();
  require(served.messages.size() == 1, "the first message must arrive without request()");
  require(call.writer()->queued_bytes() != 0,
          "the server took everything; without credit it must make the client's queued_bytes() grow");
  step("another call beside the one that is not read");
  net.server.echoes = true;
  require_echo(&net, "beside");
  step("asking for the messages");
  served.request(2);
  net.run();
  require(served.messages.size() == 3, "request(2) must deliver two more messages");
  served.request(kMessages);
  net.run();
  require(served.messages.size() == kMessages && served.half_closed,
          "with credit, every message must arrive, and then on_half_close()");
  require(call.writables != 0, "the client got no on_writable() when its queue had emptied");
}

void check_deadlines(const Target& target) {
  constexpr int64_t kMillisecond = 1'000'000, kDay = 86'400'000 * kMillisecond;
  for (const bool is_client_ahead : {true, false}) {
    Ends ends;
    if (!is_client_ahead) ends.server_clock_ns = 3 * ends.client_clock_ns;
    Loopback net(target, ends);
    net.server.echoes = false;
    net.client.open();
    net.run();
    require(net.server.only_call().deadline_ns == 0, "a call without a deadline arrived with one");
    for (const int64_t timeout :
         {1500 * kMillisecond, kMillisecond / 10, int64_t{0}, -5 * kMillisecond, 400 * kDay}) {
      step("a deadline in " + std::to_string(timeout) + " ns, between machines whose clocks differ");
      const size_t before = net.server.calls.size();
      const Call& call = net.client.open({}, net.client.socket->clock() + timeout);
      net.run();
      if (timeout <= 0 && call.ended) continue;
      require(net.server.calls.size() == before + 1, "the call did not arrive");
      const uint64_t deadline = net.server.calls.back()->deadline_ns;
      require(deadline != 0, "the call arrived without a deadline");
      const auto left = static_cast<int64_t>(deadline - net.server.socket->clock());
      if (std::abs(std::max<int64_t>(left, 0) - std::max<int64_t>(timeout, 0)) >
          kMillisecond + timeout / 1000 + 5000)
        fail("at the server the deadline is in " + std::to_string(left) +
             " ns; send what is left of the time, and add the server's now_ns() to it");
    }
  }
}

void check_long_messages(const Target& target) {
  const plugin::Buffer half = plugin::Buffer::copy_of(as_bytes("12345"));
  for (const bool overruns : {false, true}) {
    Loopback net(target);
    net.server.echoes = false;
    const Call& call = net.unary("x");
    Call& served = net.server.only_call();
    auto* parts = static_cast<plugin::LongMessage*>(served.server->query(plugin::LongMessage::kId));
    if (parts == nullptr) skip_not_offered("the ServerWriter does not offer LongMessage");
    step(overruns ? "pieces beyond the size of their message" : "finish() within a message, after a write()");
    parts->begin(overruns ? 9 : 10);
    parts->piece({&half, 1});
    net.run();
    overruns ? parts->piece({&half, 1}) : served.write("67890");
    served.finish();
    net.run();
    require(call.ended && call.code != 0, "the client's call must end with an error");
    require(overruns || call.messages.empty(), "the client got a message that was cut short");
  }
}

void check_cancel(const Target& target) {
  Loopback net(target);
  net.server.echoes = false;
  Call& call = net.client.open();
  call.write("m");
  net.run();
  Call& served = net.server.only_call();
  call.cancel();
  net.run();
  require_end(call, kCancelled, "the client's cancelled call");
  require(served.ended && served.cause == EndCause::kCancelled,
          "the server's reader must get on_end() with kCancelled");
  step("using both writers after the end, which must do nothing");
  served.write("late");
  served.request(1);
  served.finish();
  call.write("late");
  call.half_close();
  call.cancel();
  net.run();
  require_no_open_calls(&net);
}

void check_connection_loss(const Target& target) {
  Loopback net(target);
  for (int i = 0; i < 3; ++i) net.client.open().write(std::string(100'000, 'm'));
  net.run();
  net.client.reset();
  net.server.reset();
  for (const auto& call : net.client.calls)
    require_end(*call, kUnavailable, "a call whose connection was lost");
  for (const auto* calls : {&net.client.calls, &net.server.calls}) {
    for (const auto& call : *calls) {
      require(call->cause == EndCause::kConnectionLost, "on_end() must report kConnectionLost");
      step("using a writer after its session is gone, which must do nothing");
      call->write("late");
      call->request(1);
    }
  }
}

void check_drain(const Target& target) {
  Loopback net(target);
  Call& call = net.client.open();
  net.run();
  net.server.only_call();
  net.server.socket->drain();
  net.run();
  require(net.client.drainings == 1, "the client must get on_draining() once after the server's drain()");
  require(net.server.socket->is_open(), "drain() closed the connection while a call was open");
  step("a new call after on_draining()");
  if (const Call* late = net.client.try_open()) {
    net.run();
    require(late->ended && net.server.calls.size() == 1, "the call must be refused");
  }
  call.write("last");
  call.half_close();
  net.run();
  require_end(call, 0, "a call that was open during drain()");
  require(call.messages == Messages{"last"}, "a call that was open during drain() lost its response");
  require(!net.server.socket->is_open(), "the server must close the connection when its last call has ended");

  step("drain() of a connection without calls");
  Loopback idle(target);
  idle.server.socket->drain();
  idle.pass(30);
  require(!idle.server.socket->is_open(), "the server must close the connection");

  step("drain() at the client");
  Loopback dialled(target);
  Call& last = dialled.client.open();
  dialled.run();
  dialled.client.socket->drain();
  last.half_close();
  dialled.pass(30);
  require_end(last, 0, "a call that was open during drain()");
  require(!dialled.client.socket->is_open(),
          "the client must close the connection when its last call has ended");
}

}  // namespace quorate::check
