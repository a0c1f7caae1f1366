// Sockets: listeners, connections and dialled peers, each handed to a transport plugin. The host's half of
// quorate/plugin/transport.h.
//
// On a listener with a channel, a connection begins with the channel's handshake, and all its bytes pass
// the channel's filter. Then it is sniffed: the transports that its listener allows are asked, in order,
// whether the first bytes are theirs, until one says yes or the handshake's time is up. From then on its
// session gets the bytes. What a session sends in one turn of the loop leaves at the turn's end, by one
// system call where the socket takes it. While idle a connection owns no buffer; reads go through one buffer
// that all of a loop's connections share.
//
// Everything here is [loop] unless said otherwise.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "flow/flow_rules.h"
#include "libs/io/address/address.h"
#include "libs/io/loop/loop.h"
#include "libs/io/net/resolver.h"
#include "quorate/plugin/auth.h"
#include "quorate/plugin/http.h"

namespace quorate::flow {
class BufferPool;
}

namespace quorate::host {

class AuthOffload;

struct NetOptions {
  // Accepted connections at a time. More wait in the kernel's queue, as etcd lets them wait, so that
  // descriptors stay for files. The first 64 of peer listeners and the first 8 of metrics listeners do not
  // count and never wait. 0: what descriptors.h leaves for clients beside an engine with default options.
  uint64_t max_connections = 0;
  // Clients and peers have a total of that size each, so that no client can make members lose each other.
  flow::Limits buffers;
  uint64_t min_peer_budget = 0;       // raises the total of the peers
  uint64_t upload_budget = 5u << 20;  // see plugin::UploadBudget
  plugin::Log* log = nullptr;         // borrowed; may be null
  Resolver::Lookup lookup = resolve;
  // What the channels were given as their Offload service. Borrowed; may be null.
  AuthOffload* offload = nullptr;
  uint64_t tls_timeout_ns = 10'000'000'000;  // as in etcd
  // Accepted connections' handshakes at a time; further connections are closed. An address that has fewer
  // than 8 is let in beyond the total.
  uint64_t max_handshakes = 4096;
  uint64_t max_handshakes_per_address = 2048;
  // Threads for the client connections of transports that opt in. Net's constructor throws std::system_error
  // if it cannot prepare them.
  uint32_t io_threads = 0;
  bool eager_io_threads = false;  // they run under a light load too
};

struct ListenOptions {
  std::string address;  // see address.h
  plugin::ListenerRole role = plugin::ListenerRole::kClient;
  std::vector<plugin::Transport*> transports;  // asked in this order; borrowed, they outlive Net
  plugin::HttpHandler* http = nullptr;         // null: no HTTP here; borrowed, it outlives Net
  bool http_only = false;  // no calls here; every transport must offer plugin::HttpTransport
  plugin::TransportLimits limits;
  uint64_t budget = 0;                 // of one connection, if another than that of NetOptions::buffers
  bool reuse_address = true;           // SO_REUSEADDR
  bool reuse_port = false;             // SO_REUSEPORT
  bool held = false;                   // callers wait in the system's queue until Net::admit()
  plugin::Channel* channel = nullptr;  // borrowed, it outlives Net; null: plaintext
  bool also_plaintext = false;         // only connections that begin with a TLS record pass the channel
};

struct DialOptions {
  std::string address;
  std::string authority;
  plugin::Transport* transport = nullptr;
  std::string transport_name;  // for errors: "transport-grpc"
  plugin::Lane lane = plugin::Lane::kControl;
  plugin::DialEvents* events = nullptr;  // borrowed until `closed` has run
  plugin::TransportLimits limits;        // handshake_timeout_ns also limits the connecting
  uint64_t budget = 0;                   // as above
  plugin::Channel* channel = nullptr;    // as above
  std::string server_name;               // that the other side's certificate must be valid for
  // The local address to connect from, with port 0; empty: the system chooses. It also chooses for a
  // destination that this address cannot reach: one of another family, or from loopback one that is not.
  SocketAddress source;
};

// Whether the listener's channel, if it has one, can serve its role: it has a certificate, say.
plugin::Status check_channel(const ListenOptions& options);
// That, and all else for which Net::listen() fails before it makes a socket.
plugin::Status check_listener(const ListenOptions& options);

class Net {
 public:
  // `handler` gets the calls of every listener. All borrowed.
  Net(AsioExecutor* executor, plugin::CallHandler* handler, const NetOptions& options = {});
  // Another handler, before the loop's first turn: whoever has connected by then is served by it.
  void serve(plugin::CallHandler* handler);
  ~Net();  // close_all(), and every connection that plugins still hold becomes inert

  // Starts to listen; may be called again for more addresses. *bound: the address with the port that was got.
  // A unix socket's file is replaced when nobody listens on it, and removed by stop_listening(). Blocks for
  // names. Errors: invalid, not_found, busy (someone else listens there), io; the text names the address.
  plugin::Status listen(const ListenOptions& options, std::string* bound);

  // Lets those in who came to listeners that are held, and everybody after them.
  void admit();

  // Connects, and gives `connected` the session (borrowed; retain it to keep it) or the error, never before
  // this call has returned. `closed` runs once, after the session's on_closed, if `connected` was given a
  // session. Names are looked up beside the loop. Errors: not_found where the address answered that nobody
  // listens there; retryable where nothing answered, in time or at all, or the name did not resolve.
  using Connected = UniqueFunction<void(const plugin::Status&, plugin::ClientSession*)>;
  using Closed = UniqueFunction<void(const plugin::Status&)>;
  void dial(const DialOptions& options, Connected connected, Closed closed);

  // A dialled connection, on which the other side makes the calls, if it wants to: see quorate/dialer.h. It
  // is served as one that came to the first listener of role peer. `options` needs the address and the
  // limits.
  void offer(const DialOptions& options, uint64_t self, Closed over);
  bool is_offered(uint64_t member) const;
  void take(uint64_t member, const DialOptions& options, Connected connected, Closed closed);

  // Closes the listeners, or those of one role; connections go on.
  void stop_listening();
  void stop_listening(plugin::ListenerRole role);
  // Asks the clients' sessions to drain, so that new calls go to other members; what runs goes on, and so do
  // the connections. False: there is none.
  bool dismiss_clients();
  // Closes the listeners, asks every session to drain, and runs `done` when the last connection is gone. Set
  // a time limit yourself, and call close_all() when it is over.
  void drain(Task done);
  // Aborts every connection; their sessions get on_closed before this returns.
  void close_all();

  uint64_t connections() const;  // open ones, dialled ones too
  uint64_t client_connections() const;
  uint64_t client_connection_limit() const;  // at this many, new clients wait
  uint64_t connections_on_threads() const;
  const flow::BufferPool& client_buffers() const;
  const flow::BufferPool& peer_buffers() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace quorate::host
