// The auth suite's checks of Channel and Filter. Both ends of a connection are filters of the plugin, driven
// as auth_channel.h says.
#include <deque>
#include <thread>

#include "quorate/plugin/auth_channel.h"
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
    jobs.push_back(Ref<plugin::Job>::share(job));
    return {};
  }
  std::deque<Ref<plugin::Job>> jobs;
};

// One end of a connection.
class End final : public plugin::FilterSink {
 public:
  explicit End(JobQueue* queue) : queue_(queue) {}
  ~End() {
    if (filter_) (void)filter_->close(this);
  }

  Status open(plugin::Channel* channel, ListenerRole role, Side side, const std::string& server_name) {
    plugin::ConnectionInfo info;
    info.id = static_cast<uint64_t>(side);
    info.role = role;
    info.local_address = info.remote_address = bytes_of("127.0.0.1:2380");
    info.limits = &limits_;
    Status status =
        channel->secure(info, side, bytes_of(server_name), bytes_of("h2,http/1.1"), filter_.out());
    if (!status.ok()) return status;
    if (!filter_) return Status(plugin::Code::kUnsupported, "it is configured for plaintext");
    if (side == Side::kClient) finish(filter_->resume(this));
    return {};
  }

  void send(std::string_view text) {
    const size_t half = text.size() / 2;
    const Buffer parts[] = {Buffer::copy_of(bytes_of(text.substr(0, half))),
                            Buffer::copy_of(bytes_of(text.substr(half)))};
    finish(filter_->to_wire({parts, 2}, this));
    require_ok(error, "to_wire()");
  }

  // Stops at the first error, as the host does.
  void receive(std::string_view bytes, size_t piece_size) {
    for (size_t at = 0; at < bytes.size() && error.ok(); at += piece_size)
      finish(filter_->from_wire(bytes_of(bytes.substr(at, piece_size)), this));
  }

  std::string take_wire() { return std::exchange(wire_, {}); }

  void to_wire(plugin::View<Buffer> bytes) noexcept override {
    for (const Buffer& buffer : bytes) wire_.append(buffer.chars(), buffer.size());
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
  std::string protocol, received;
  Status error;

 private:
  // Runs the jobs that a call has submitted, each on another thread.
  void finish(Status status) {
    while (!queue_->jobs.empty()) {
      const Ref<plugin::Job> job = std::move(queue_->jobs.front());
      queue_->jobs.pop_front();
      std::thread([&job] { job->run(); }).join();
      job->done();
      if (status.ok()) status = filter_->resume(this);
    }
    if (error.ok()) error = status;
  }

  JobQueue* const queue_;
  const plugin::TransportLimits limits_;
  Ref<plugin::Filter> filter_;
  std::string wire_;
};

// A connection between two members, or else, if the options secure only client ports, to such a port.
class Connection {
 public:
  explicit Connection(const Target& target) : instance_(target, queue_.get()) {
    auto* channel = instance_.need<plugin::Channel>();
    step("secure()");
    const Status peer = server.open(channel, role_, Side::kServer, "");
    if (!peer.ok()) role_ = ListenerRole::kClient;
    if (!peer.ok() && !server.open(channel, role_, Side::kServer, "").ok())
      skip("give the options that let it serve a peer port; secure() returned " + describe(peer));
    require_dialled(client.open(channel, role_, Side::kClient, setting(target, "server-name", "localhost")));
  }

  void shake_hands(size_t piece_size) {
    step("a handshake that arrives in pieces of " + std::to_string(piece_size) + " bytes");
    for (int round = 0; round < 100; ++round) {
      const std::string to_server = client.take_wire(), to_client = server.take_wire();
      if (to_server.empty() && to_client.empty()) break;
      server.receive(to_server, piece_size);
      client.receive(to_client, piece_size);
    }
    require_dialled(client.error);
    require_dialled(server.error);
    require(client.is_secured && server.is_secured,
            "the handshake stalled before both ends called secured()");
    require(client.protocol == server.protocol &&
                (client.protocol.empty() || client.protocol == "h2" || client.protocol == "http/1.1"),
            "the ends report the protocols " + quote(client.protocol) + " and " + quote(server.protocol) +
                "; they must agree on one that was offered, or on none");
  }

 private:
  // A member never dials a client port, so a plugin need not be able to.
  void require_dialled(const Status& status) const {
    if (status.ok()) return;
    if (role_ == ListenerRole::kClient)
      skip("give the options for a peer port; dialling its own client port returned " + describe(status));
    fail("the handshake failed with " + describe(status) +
         "; the certificate must be valid for --server-name");
  }

  const Ref<JobQueue> queue_ = plugin::make<JobQueue>();
  const Instance instance_;
  ListenerRole role_ = ListenerRole::kPeer;

 public:
  End client{queue_.get()}, server{queue_.get()};  // last: filters end before their plugin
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
  for (const size_t piece_size : {size_t{1}, size_t{1000}, size_t{1} << 20}) {
    Connection connection(target);
    connection.shake_hands(piece_size);
    std::string large;
    while (large.size() < (piece_size == 1 ? 20'000u : 300'000u))
      large.append(kMessage).append(std::to_string(large.size()));
    for (const std::string& text : {std::string(kMessage), large}) {
      transfer(&connection.client, &connection.server, text, piece_size);
      transfer(&connection.server, &connection.client, text, piece_size);
    }
  }
}

void check_tampering(const Target& target) {
  for (const bool replays : {false, true}) {
    Connection connection(target);
    connection.shake_hands(1000);
    step(replays ? "a message that arrives twice" : "a message with a flipped bit");
    connection.client.send(kMessage);
    std::string wire = connection.client.take_wire();
    require(!wire.empty(), "to_wire() gave the sink no bytes");
    if (replays)
      wire += std::string(wire);
    else
      wire[wire.size() / 2] ^= 1;
    connection.server.receive(wire, wire.size());
    require(kMessage.starts_with(connection.server.received),
            "the filter delivered bytes that were not sent");
    require(!connection.server.error.ok(), "from_wire() returned ok; it must end the connection");
  }
}

void check_plaintext_clients(const Target& target) {
  for (const std::string& bytes :
       {std::string("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
        std::string("GET /version HTTP/1.1\r\nHost: x\r\n\r\n"), std::string(70'000, '\0'),
        "\x16\x03\x01\x01\x01" + std::string(70'000, '\xff')}) {
    Connection connection(target);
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
       {"tampering", "an altered or replayed message ends the connection", check_tampering},
       {"plaintext-clients", "a client without a handshake is never served", check_plaintext_clients}});
  suite->settings.push_back({"server-name", "the host that the Channel dials; default localhost"});
}

}  // namespace quorate::check::auth
