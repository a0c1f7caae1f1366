// A client of nodes on a virtual network, over the client side of a real transport plugin: one connection to
// each URL, made when it is needed, as client libraries do.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/errors.h"
#include "quorate/base/function.h"
#include "quorate/runtime.h"
#include "support/virtual_net.h"
#include "wire/codec.h"

namespace quorate::test {

// A call or stream as its client sees it.
class RemoteCall final : public plugin::Counted<plugin::StreamReader> {
 public:
  // Given every message; without one they are kept in `messages`.
  UniqueFunction<void(std::string_view)> on_answer;
  UniqueFunction<void()> on_over;  // once, after `ended`; never within open()

  std::vector<std::string> messages;
  bool ended = false;
  api::GrpcCode code = api::GrpcCode::kOk;
  std::string text;
  bool requires_leader = false;                         // WithRequireLeader of etcd's client; set it at once
  std::string token;                                    // set it at once
  std::string traceparent;                              // set it at once
  bool stops_reading = false;                           // after the next message, for good
  bool sent = false;                                    // false after the end: no server has seen it
  bool answered() const { return ended && finished_; }  // the code is the server's own
  bool ok() const { return answered() && code == api::GrpcCode::kOk; }

  template <typename Request>
  void send(const Request& request) {
    write(wire::encode_to_buffer(request));
  }
  void write(plugin::Buffer message);
  void half_close();
  // Ends it now, as at a deadline: nothing of it arrives any more.
  void cancel(api::GrpcCode code = api::GrpcCode::kCanceled, const std::string& text = "cancelled");

  // The first answer, decoded into `arena`; throws where there is none.
  template <typename Response>
  Response reply(wire::Arena& arena, size_t i = 0) {
    Response response;
    if (messages.size() <= i) throw std::runtime_error("no reply: " + text);
    if (wire::decode(&response, arena.copy(messages[i]), arena) != wire::DecodeError::kNone) {
      throw std::runtime_error("undecodable reply");
    }
    return response;
  }

  // ---- plugin::StreamReader
  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_message(plugin::Buffer message) noexcept override;
  void on_half_close() noexcept override {}
  void on_writable() noexcept override {}
  void on_end(const plugin::End& end) noexcept override;

 private:
  friend class VirtualClient;
  void end(api::GrpcCode code, std::string text);

  std::string method_;
  uint64_t deadline_ns_ = 0;
  bool finished_ = false;
  bool half_closed_ = false;
  std::vector<plugin::Buffer> waiting_;  // until there is a connection
  plugin::Ref<plugin::ClientWriter> writer_;
};

class VirtualClient {
 public:
  // `transport` and everything that `from` names outlive the client.
  VirtualClient(VirtualNet* net, VirtualNet::Caller from);
  ~VirtualClient();

  // `patience_ns`: the call ends so long from now with DeadlineExceeded; 0: never.
  plugin::Ref<RemoteCall> open(const std::string& url, std::string_view method, uint64_t patience_ns = 0);
  // A unary call.
  template <typename Request>
  plugin::Ref<RemoteCall> call(const std::string& url, std::string_view method, const Request& request,
                               uint64_t patience_ns = 0) {
    auto call = open(url, method, patience_ns);
    call->send(request);
    call->half_close();
    return call;
  }
  // Closes the connection to it; the next call makes a new one.
  void disconnect(const std::string& url);

 private:
  class Connection;
  static void start(plugin::ClientSession* session, RemoteCall* call);

  VirtualNet* const net_;
  const VirtualNet::Caller from_;
  std::map<std::string, std::shared_ptr<Connection>> connections_;
};

}  // namespace quorate::test
