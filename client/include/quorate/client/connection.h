// The low-level layer: any RPC of etcd's API by its path, with protobuf messages. Include the messages as
// <quorate/client/proto/rpc.pb.h>. Most programs need only client.h.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "quorate/client/options.h"
#include "quorate/client/status.h"

namespace google::protobuf {
class MessageLite;
}
namespace etcdserverpb {
class WatchCreateRequest;
class WatchResponse;
}  // namespace etcdserverpb

namespace quorate::client {

using Message = google::protobuf::MessageLite;

// gRPC logs failed TLS handshakes to standard error. This replaces its logger for the whole process: nothing
// is printed, and the cause of a failed handshake becomes part of the connection error. Call it once, early.
// With gRPC 1.65 or later it calls absl::InitializeLog(), which the program must then not call itself.
void capture_grpc_log();

// A streaming RPC on one endpoint. It does not fail over. One thread may read while another writes.
// Destruction cancels it.
class Stream {
 public:
  virtual ~Stream() = default;
  // False if the stream has ended; read() then reports why.
  virtual bool write(const Message& request) = 0;
  // Tells the server that no more requests follow.
  virtual void close_writes() = 0;
  // Waits for the next response. False if the stream has ended; status() then says why.
  virtual bool read(Message& response) = 0;
  // The same, but ends the stream with kDeadlineExceeded if nothing arrives within `timeout`.
  virtual bool read_within(Message& response, Duration timeout) = 0;
  // Valid after read() returned false. Ok if the server ended the stream normally.
  virtual Status status() const = 0;
  // [thread-safe] Ends the stream with kCanceled.
  virtual void cancel() = 0;
  virtual const std::string& endpoint() const = 0;
  // For a refusal inside a response: makes the next call log in again. False if the client has no user.
  virtual bool discard_token() = 0;
};

// [thread-safe] Connections to the members of one cluster. Calls rotate over the endpoints that work.
// Streams keep their Connection alive.
class Connection {
 public:
  // Checks the options and reads the TLS files (kInvalidArgument). Does not wait for the network.
  static Result<std::shared_ptr<Connection>> open(Options options);
  virtual ~Connection() = default;

  virtual const Options& options() const = 0;

  // Waits up to Options::dial_timeout (or call.timeout) until one endpoint is connected. The error is
  // kUnavailable, and names each endpoint with its cause. Calling this is optional.
  virtual Status wait_connected(const CallOptions& call = {}) = 0;

  // A unary RPC, such as "/etcdserverpb.KV/Put". Until the timeout, a read is retried after any failure of a
  // member, and a write only if it certainly was not applied; otherwise see Status::outcome_unknown. Unknown
  // methods count as writes. If no endpoint could be reached, the error is that of wait_connected(). A
  // timeout is kDeadlineExceeded with "context deadline exceeded", or the last refusal, such as "etcdserver:
  // no leader".
  virtual Status call(std::string_view method, const Message& request, Message& response,
                      const CallOptions& call = {}) = 0;

  // Opens a streaming RPC. Connecting and login may take Options::request_timeout. If only the server
  // streams, write() the request and close_writes(). If a stream ends because of its member or its token, the
  // next one uses another member or a new token.
  virtual Result<std::unique_ptr<Stream>> stream(std::string_view method, const CallOptions& call = {}) = 0;
};

// One watch that resumes on another member, without a gap or a duplicate. See Watch in client.h for the same
// with plain types. Destruction cancels it.
class WatchStream {
 public:
  // Returns when a member has created the watch, or fails after Options::request_timeout.
  static Result<std::unique_ptr<WatchStream>> open(std::shared_ptr<Connection> connection,
                                                   const etcdserverpb::WatchCreateRequest& request,
                                                   const CallOptions& call = {});
  virtual ~WatchStream() = default;

  // The response that confirmed the creation.
  virtual const etcdserverpb::WatchResponse& created() const = 0;
  // [serial] Waits for events (fragments are joined) or a progress notification, and reconnects for as long
  // as it takes. An error is final. If the server cancelled the watch, `response` is its last message; for a
  // compaction the code is kOutOfRange and response.compact_revision() is set.
  virtual Status next(etcdserverpb::WatchResponse& response) = 0;
  // [thread-safe] Asks for a progress notification. The request is lost if the watch is reconnecting.
  virtual void request_progress() = 0;
  // [thread-safe] Makes next() return kCanceled.
  virtual void cancel() = 0;
};

}  // namespace quorate::client
