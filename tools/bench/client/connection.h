// A connection that carries calls: gRPC over HTTP/2, or JSON over HTTP/1.1. Both take and deliver encoded
// protobuf messages, so that every workload runs over either. A broken connection throws Failure.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "client/socket.h"

namespace quorate::bench {

enum class Method {
  kRange,
  kRangeStream,
  kPut,
  kTxn,
  kCompact,
  kWatch,
  kLeaseGrant,
  kLeaseRevoke,
  kLeaseKeepAlive,
  kStatus,
  kHashKv,
  kSnapshot,
  kDefragment,
  kMemberList,
  kMemberAdd,
  kMemberPromote,
  kAuthenticate,
};
constexpr size_t kMethodCount = static_cast<size_t>(Method::kAuthenticate) + 1;

// One call at a time; it may be started again from on_end(). It must stay alive and in place while its
// connection receives.
class Call {
 public:
  virtual ~Call() = default;
  // `message` is valid during the call only.
  virtual void on_message(std::string_view message, uint64_t now) = 0;
  // `error` is empty on success. A keep-alive ends with its one response, although gRPC reuses the stream.
  virtual void on_end(const std::string& error, uint64_t now) = 0;

  Method method = Method::kRange;

  // For the gRPC connection.
  struct Stream {
    uint32_t id = 0;  // 0: not open
    int64_t send_window = 0;
    uint32_t unacknowledged = 0;  // received bytes that no WINDOW_UPDATE covers yet
    bool has_message = false;
    std::string unsent;   // request bytes held back by flow control
    std::string partial;  // the beginning of a response message
  } stream;
};

class Connection {
 public:
  virtual ~Connection() = default;

  // Queues the requests; only a watch has more than one. flush() sends them.
  virtual void start(Call& call, std::span<const std::string> requests) = 0;
  // Returns false if the socket took only a part.
  bool flush();
  // Reads what has arrived and runs the calls' callbacks.
  void receive();
  int fd() const { return socket_.fd(); }

  bool awaits_writable = false;  // for the event loop

 protected:
  Connection(const Endpoint& endpoint, const TlsContext& tls, std::string_view alpn, uint64_t timeout_ns)
      : socket_(endpoint, tls, alpn, timeout_ns) {}
  // Returns how many bytes it used. The rest is offered again with the next bytes.
  virtual size_t consume(std::string_view bytes) = 0;

  Socket socket_;
  std::string out_;
  uint64_t received_at_ = 0;

 private:
  std::string in_;
  size_t sent_ = 0;  // of out_
};

// `token` is empty without a login.
std::unique_ptr<Connection> connect_grpc(const Endpoint& endpoint, const TlsContext& tls,
                                         const std::string& token, uint64_t timeout_ns);
// Runs one call at a time, in order.
std::unique_ptr<Connection> connect_json(const Endpoint& endpoint, const TlsContext& tls,
                                         const std::string& token, uint64_t timeout_ns);

}  // namespace quorate::bench
