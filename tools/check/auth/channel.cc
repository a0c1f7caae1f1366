// The auth suite's checks of Channel and Filter. Both ends of a connection are filters of the plugin, driven
// as auth_channel.h says.
#include <deque>
#include <random>
#include <thread>

#include "quorate/plugin/auth_certificate.h"
#include "quorate/plugin/auth_channel.h"
#include "quorate/plugin/auth_channel_health.h"
#include "tools/check/auth/instance.h"

namespace quorate::check::auth {
namespace {

using plugin::Buffer;
using plugin::ByteView;
using plugin::ListenerRole;
using plugin::Ref;
using plugin::Side;
using plugin::Status;

constexpr std::string_view kMessage = "a value that must not be readable on the wire";

// Holds the jobs that a filter has submitted.
struct JobQueue final : plugin::Counted<plugin::Offload> {
  Status submit(plugin::Job* job) noexcept override {
    require(!is_closed, "a Filter submitted a Job after can_move() had returned true");
    if (is_full) return Status(plugin::Code::kRetryable, "the queue is full");
    jobs.push_back(Ref<plugin::Job>::share(job));
    return {};
  }
  std::deque<Ref<plugin::Job>> jobs;
  bool is_full = false, is_closed = false;
};

// One end of a connection.
class End final : public plugin::FilterSink {
 public:
  explicit End(JobQueue* queue) : queue_(queue) {}
  ~End() { close(); }

  void close() {
    if (const Ref<plugin::Filter> filter = std::move(filter_))
      (void)screened(no_block("close()", [&] { return filter->close(this); }));
  }
  template <typename Interface>
  Interface* find() const {
    return static_cast<Interface*>(filter_->query(Interface::kId));
  }

  Status open(plugin::Channel* channel, ListenerRole role, Side side, const std::string& server_name,
              const std::string& alpn) {
    plugin::ConnectionInfo info;
    info.id = static_cast<uint64_t>(side);
    info.role = role;
    info.local_address = info.remote_address = as_bytes("127.0.0.1:2380");
    info.limits = &limits_;
    Status status = channel->secure(info, side, Lender()(server_name), Lender()(alpn), filter_.out());
    if (!status.ok()) return status;
    if (!filter_) return Status(plugin::Code::kUnsupported, "it is configured for plaintext");
    if (side == Side::kClient) finish(no_block("resume()", [&] { return filter_->resume(this); }));
    return {};
  }

  void send(std::string_view text) {
    const size_t half = text.size() / 2;
    const Buffer parts[] = {
        Buffer::copy_of(as_bytes(text.substr(0, half))), {}, Buffer::copy_of(as_bytes(text.substr(half)))};
    finish(no_block("to_wire()", [&] { return filter_->to_wire({parts, std::size(parts)}, this); }));
    require_ok(error, "to_wire()");
  }

  // Stops at the first error, as the host does.
  void receive(std::string_view bytes, size_t piece_size) {
    for (size_t at = 0; at < bytes.size() && error.ok(); at += piece_size)
      finish(no_block("from_wire()",
                      [&] { return filter_->from_wire(Lender()(bytes.substr(at, piece_size)), this); }));
  }

  Ref<plugin::ClientCertificate> certificate() const {
    void* found = filter_->query(plugin::ClientCertificate::kId);
    return Ref<plugin::ClientCertificate>::share(static_cast<plugin::ClientCertificate*>(found));
  }

  std::string take_wire() {
    std::string bytes;
    for (const Buffer& buffer : std::exchange(wire_, {})) bytes.append(buffer.chars(), buffer.size());
    return bytes;
  }

  void to_wire(plugin::View<Buffer> bytes) noexcept override {
    wire_.insert(wire_.end(), bytes.begin(), bytes.end());
  }
  void plaintext(ByteView bytes) noexcept override {
    require(is_secured || bytes.empty(), "the filter delivered plaintext before it called secured()");
    received.append(bytes.chars(), bytes.size);
  }
  void secured(ByteView alpn, ByteView /*principal*/) noexcept override {
    require(!std::exchange(is_secured, true), "the filter called secured() twice");
    protocol.assign(alpn.chars(), alpn.size);
  }

  bool is_secured = false;
  bool closes_during_job = false;
  std::string protocol, received;
  Status error;

 private:
  // Runs the jobs that a call has submitted, each on another thread.
  void finish(Status status) {
    while (!queue_->jobs.empty()) {
      const Ref<plugin::Job> job = std::move(queue_->jobs.front());
      queue_->jobs.pop_front();
      {
        const std::jthread worker([&job] { job->run(); });
        if (closes_during_job) close();
      }
      job->done();
      if (!filter_) status = Status(plugin::Code::kIo, "closed");
      if (status.ok()) status = no_block("resume()", [&] { return filter_->resume(this); });
    }
    if (error.ok()) error = screened(status);
  }

  JobQueue* const queue_;
  const plugin::TransportLimits limits_;
  Ref<plugin::Filter> filter_;
  std::vector<Buffer> wire_;  // read later, as a socket does
};

struct ChannelSetup {
  explicit ChannelSetup(const Target& target) : instance(target, queue.get()) {
    add_secret(kMessage, "the plaintext of a connection");
  }

  const Ref<JobQueue> queue = plugin::make<JobQueue>();
  const Instance instance;
  plugin::Channel* const channel = instance.need<plugin::Channel>();
};

// A connection between two members, or else, if the options secure only client ports, to such a port.
class Connection {
 public:
  // `setup` is borrowed.
  Connection(const Target& target, const ChannelSetup& setup, const std::string& client_alpn = "h2,http/1.1")
      : client(setup.queue.get()), server(setup.queue.get()) {
    step("secure()");
    const Status peer = server.open(setup.channel, role_, Side::kServer, "", "h2,http/1.1");
    if (!peer.ok()) role_ = ListenerRole::kClient;
    if (!peer.ok() && !server.open(setup.channel, role_, Side::kServer, "", "h2,http/1.1").ok())
      skip("give the options that let it serve a peer port; secure() returned " + describe(peer));
    require_dialled(client.open(setup.channel, role_, Side::kClient,
                                setting(target, "server-name", "localhost"), client_alpn));
  }

  // Until it is over or has failed.
  void exchange(size_t piece_size) {
    for (int round = 0; round < 100; ++round) {
      const std::string to_server = client.take_wire(), to_client = server.take_wire();
      if (to_server.empty() && to_client.empty()) break;
      client_bytes += to_server;
      server.receive(to_server, piece_size);
      client.receive(to_client, piece_size);
    }
  }

  void shake_hands(size_t piece_size) {
    step("a handshake that arrives in pieces of " + std::to_string(piece_size) + " bytes");
    exchange(piece_size);
    require_dialled(client.error);
    require_dialled(server.error);
    require(client.is_secured && server.is_secured,
            "the handshake stalled before both ends called secured()");
    require(client.protocol == server.protocol &&
                (client.protocol.empty() || client.protocol == "h2" || client.protocol == "http/1.1"),
            "the ends report the protocols " + quote(client.protocol) + " and " + quote(server.protocol) +
                "; they must agree on one that was offered, or on none");
  }

  End client, server;
  std::string client_bytes;  // of the handshake

 private:
  // A member never dials a client port, so a plugin need not be able to.
  void require_dialled(const Status& status) const {
    if (status.ok()) return;
    if (role_ == ListenerRole::kClient)
      skip("give the options for a peer port; dialling its own client port returned " + describe(status));
    fail("the handshake failed with " + describe(status) +
         "; the certificate must be valid for --server-name");
  }

  ListenerRole role_ = ListenerRole::kPeer;
};

void transfer(End* from, End* to, const std::string& text, size_t piece_size) {
  step("sending " + std::to_string(text.size()) + " bytes that arrive in pieces of " +
       std::to_string(piece_size));
  from->send(text);
  const std::string wire = from->take_wire();
  require(wire.find(kMessage) == std::string::npos, "the plaintext is readable on the wire");
  to->receive(wire, piece_size);
  require_ok(to->error, "from_wire()");
  require(std::exchange(to->received, {}) == text, "the other end received other bytes than were sent");
}

void check_channel(const Target& target) {
  const ChannelSetup setup(target);
  for (const size_t piece_size : {size_t{1}, size_t{1000}, size_t{1} << 20}) {
    Connection connection(target, setup);
    connection.shake_hands(piece_size);
    std::string large;
    while (large.size() < (piece_size == 1 ? 20'000u : 300'000u))
      large.append(kMessage).append(std::to_string(large.size()));
    for (const std::string& text : {std::string(kMessage), large}) {
      transfer(&connection.client, &connection.server, text, piece_size);
      transfer(&connection.server, &connection.client, text, piece_size);
    }
    if (const auto certificate = connection.server.certificate()) {
      step("the client's certificate, after its filter was released");
      connection.server.close();
      const plugin::View<ByteView> chain = no_block("info()", [&] { return certificate->info().chain; });
      require(!chain.empty() && !chain[0].empty() && chain[0].data[0] == 0x30,
              "its chain is empty or not in DER");
    }
  }
  step("a client that offers only the server's second protocol");
  Connection connection(target, setup, "http/1.1");
  connection.shake_hands(1000);
  require(connection.server.protocol != "h2",
          "the ends agreed on a protocol that the client has not offered");
}

// The server must deliver no more than a start of `sent`, and with `must_end`, return an error.
void require_noticed(End& server, const std::string& wire, const std::string& sent, bool must_end = true) {
  server.receive(wire, wire.size());
  require(sent.starts_with(server.received),
          "the filter delivered bytes that were not sent, or not in that order");
  require(!must_end || !server.error.ok(), "from_wire() returned ok; it must end the connection");
}

std::string seal(End& end, std::string_view text) {
  end.send(text);
  std::string wire = end.take_wire();
  require(!wire.empty(), "to_wire() gave the sink no bytes");
  return wire;
}

void check_tampering(const Target& target) {
  const ChannelSetup setup(target);
  const std::string first(kMessage), second = "and what follows it";
  const auto attack = [&](const std::string& what, const std::function<void(End&, End&)>& body) {
    Connection connection(target, setup);
    connection.shake_hands(1000);
    step(what);
    body(connection.client, connection.server);
  };
  attack("a message with a flipped bit", [&](End& client, End& server) {
    std::string wire = seal(client, first);
    wire[wire.size() / 2] ^= 1;
    require_noticed(server, wire, first);
  });
  // A flipped length may leave the filter waiting, and some bits of a header mean nothing.
  std::mt19937_64 random(target.seed);
  for (int i = 0; i < (target.thorough ? 300 : 6); ++i) {
    attack("a message with a flipped bit at a random place", [&](End& client, End& server) {
      std::string wire = seal(client, first);
      char& byte = wire[i == 0 ? wire.size() - 1 : random() % wire.size()];
      byte = static_cast<char>(byte ^ 1 << random() % 8);
      require_noticed(server, wire + seal(client, second), first + second, i == 0);
    });
  }
  attack("a message that arrives twice", [&](End& client, End& server) {
    const std::string wire = seal(client, first);
    require_noticed(server, wire + wire, first);
  });
  attack("a message that is left out", [&](End& client, End& server) {
    seal(client, first);
    require_noticed(server, seal(client, second), "");
  });
  attack("the server's own message, sent back to it",
         [&](End&, End& server) { require_noticed(server, seal(server, first), ""); });

  Connection recorded(target, setup), victim(target, setup);
  recorded.shake_hands(1000);
  const std::string wire = seal(recorded.client, first);
  attack("a message of another connection", [&](End&, End& server) { require_noticed(server, wire, ""); });
  step("a recording of another connection, with its handshake");
  require_noticed(victim.server, recorded.client_bytes + wire, "", false);
}

void check_channel_life(const Target& target) {
  const ChannelSetup setup(target);
  const std::string message(kMessage);
  for (const bool is_full : {false, true}) {
    Connection connection(target, setup);
    step(is_full ? "a handshake while Offload's queue is full" : "close() while a Job runs");
    setup.queue->is_full = is_full;
    connection.server.closes_during_job = !is_full;
    connection.exchange(1000);
    require(connection.server.is_secured || !connection.server.error.ok() || !connection.client.error.ok(),
            "the handshake neither ends nor fails");
    setup.queue->is_full = false;
  }

  Connection first(target, setup), second(target, setup);
  first.shake_hands(1000);
  second.shake_hands(1000);
  const auto can_move = [](const End& end) {
    auto* movable = end.find<plugin::MovableFilter>();
    return movable != nullptr && movable->can_move();
  };
  if (can_move(first.client) && can_move(first.server) && can_move(second.client) &&
      can_move(second.server)) {
    setup.queue->is_closed = true;
    const auto talk = [&](Connection* connection, char letter) {
      for (size_t i = 1; i <= 200; ++i)
        transfer(&connection->client, &connection->server, std::string(50 * i, letter), 4096);
    };
    const std::jthread threads[] = {std::jthread(talk, &first, 'a'), std::jthread(talk, &second, 'b')};
  }
  setup.queue->is_closed = false;

  if (auto* end = first.server.find<plugin::FilterEnd>()) {
    step("the client's last message, and its close()");
    require(!end->has_ended(), "has_ended() is true although the other end has not closed");
    first.client.send(message);
    first.client.close();
    first.server.receive(first.client.take_wire(), 1000);
    require(first.server.received == message && end->has_ended(),
            "the message must arrive, and has_ended() be true");
  }
  require_bounded_memory(
      {"connections, of which every second fails its handshake", kSameInput, [&](uint64_t number) {
         Connection connection(target, setup);
         if (number % 2 != 0) return connection.server.receive(std::string(100, '\xff'), 100);
         connection.shake_hands(1000);
         transfer(&connection.client, &connection.server, message, 1000);
       }});
}

struct HealthChecker final : plugin::ChannelHealthSink {
  using Text = plugin::ByteView;
  void file(Text option, Text path, plugin::FileProblem) noexcept override {
    require(!path.empty() && !option.empty(), "a file lacks its path or its option");
  }
  void expiry(Text, Text, int64_t due_unix_s, int64_t end_unix_s) noexcept override {
    require(due_unix_s <= end_unix_s, "a file is due for renewal after its end");
  }
  void revocations(Text, uint64_t, Text) noexcept override {}
  void peer_authority(Text) noexcept override {}
  void peer_issuer(Text, Text) noexcept override {}
  void due_client(Text, Text, int64_t, bool) noexcept override {}
  void renewed_client(Text) noexcept override {}
};

void check_channel_files(const Target& target) {
  const ChannelSetup setup(target);
  auto* files = setup.instance.need<plugin::ChannelFiles>();
  auto* health = setup.instance.find<plugin::ChannelHealth>();
  const uint64_t interval = files->reload_interval_ns();
  require(interval == 0 || interval >= 1'000'000,
          "reload_interval_ns() is below 1 ms; it counts nanoseconds");
  Connection before(target, setup);
  before.shake_hands(1000);
  setup.instance.observe();
  for (const plugin::Code code : {plugin::Code::kOk, plugin::Code::kIo}) {
    setup.instance.fail_files(code);
    const auto reload = [&] {
      step(code == plugin::Code::kOk ? "reload() beside handshakes"
                                     : "reload() of files that cannot be read");
      for (int i = 0; i < 4; ++i) files->reload(i % 2 == 0);
    };
    {
      const std::jthread reloader(reload);
      Connection(target, setup).shake_hands(1000);
      setup.instance.observe();
      if (HealthChecker checker; health != nullptr) health->report(&checker);
    }
    setup.instance.observe();
    Connection(target, setup).shake_hands(1000);
    transfer(&before.client, &before.server, std::string(kMessage), 1000);
  }
}

void check_plaintext_clients(const Target& target) {
  const ChannelSetup setup(target);
  for (const std::string& bytes :
       {std::string("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
        std::string("GET /version HTTP/1.1\r\nHost: x\r\n\r\n"), std::string(70'000, '\0'),
        "\x16\x03\x01\x01\x01" + std::string(70'000, '\xff')}) {
    Connection connection(target, setup);
    step("a client that sends " + quote(bytes));
    connection.server.receive(bytes, 4096);
    require(!connection.server.is_secured, "the filter called secured() without a handshake");
  }
}

}  // namespace

void add_channel_checks(Suite* suite) {
  suite->checks.insert(
      suite->checks.end(),
      {{"channel", "after a handshake, bytes arrive intact and are unreadable on the wire", check_channel},
       {"tampering", "a message that is altered, repeated, left out or foreign is not delivered",
        check_tampering},
       {"plaintext-clients", "a client without a handshake is never served", check_plaintext_clients},
       {"channel-life", "filters survive a full queue, an early close() and a move to a thread",
        check_channel_life},
       {"channel-files", "reload() disturbs no connection, also if a file is unreadable",
        check_channel_files}});
  suite->settings.push_back({"server-name", "the host that the Channel dials; default localhost"});
}

}  // namespace quorate::check::auth
