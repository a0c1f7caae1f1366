// A blocking client of etcd's API that never retries. Every failure throws std::runtime_error.
#pragma once

#include <google/protobuf/text_format.h>

#include <functional>
#include <memory>
#include <stdexcept>
#include <stop_token>
#include <string>

#include "rpc.grpc.pb.h"
#include "v3election.grpc.pb.h"
#include "v3lock.grpc.pb.h"

namespace quorate::test::bystander {

namespace pb = etcdserverpb;
using Auth = pb::Auth::Stub;
using Election = v3electionpb::Election::Stub;
using Kv = pb::KV::Stub;
using Lease = pb::Lease::Stub;
using Lock = v3lockpb::Lock::Stub;
using Maintenance = pb::Maintenance::Stub;

// The call failed or the stream ended, as opposed to a wrong response.
struct CallError : std::runtime_error {
  using std::runtime_error::runtime_error;
};

void require(bool condition, const std::string& failure);

// Fields of a request in protobuf's text format.
std::string field(const std::string& name, const std::string& value);
std::string field(const std::string& name, int64_t value);
std::string prefix_fields(const std::string& prefix);

template <typename Message>
Message parse(const std::string& text) {
  Message message;
  require(google::protobuf::TextFormat::ParseFromString(text, &message), "cannot parse " + text);
  return message;
}

// Keys sort by their number.
std::string numbered(const std::string& prefix, int64_t number);
// Seeded and incompressible; at most 1 MiB.
std::string random_value(size_t bytes, uint64_t number = 0);

struct Client;

class CallContext : public grpc::ClientContext {
 public:
  explicit CallContext(const Client& client);

 private:
  std::stop_callback<std::function<void()>> on_stop_;
};

// Copies share the connection. [thread-safe]
struct Client {
  template <typename Stub, typename Request, typename Response>
  using Method = grpc::Status (Stub::*)(grpc::ClientContext*, const Request&, Response*);

  template <typename Stub, typename Request, typename Response>
  Response call(Method<Stub, Request, Response> method, const Request& request) const {
    CallContext context(*this);
    Stub stub(channel);
    Response response;
    const grpc::Status status = (stub.*method)(&context, request, &response);
    if (!status.ok()) throw CallError(status.error_message() + " [" + Request::descriptor()->name() + "]");
    return response;
  }
  template <typename Stub, typename Request, typename Response>
  Response call(Method<Stub, Request, Response> method, const std::string& text = "") const {
    return call(method, parse<Request>(text));
  }

  // Both return the revision of their last write. fill() writes the keys numbered 0 to `keys` - 1.
  int64_t put(const std::string& key, const std::string& value = "v", int64_t lease = 0) const;
  int64_t fill(const std::string& prefix, int keys, size_t value_bytes, int64_t lease = 0) const;
  int64_t count(const std::string& prefix) const;
  pb::ResponseHeader header() const;  // of a linearizable read
  int64_t grant(int64_t ttl_seconds) const;

  void add_user(const std::string& user) const;
  void add_role(const std::string& role, const std::string& prefix) const;  // which it may read and write
  void grant_role(const std::string& user, const std::string& role) const;
  Client logged_in(const std::string& user) const;

  std::shared_ptr<grpc::Channel> channel;
  std::string token;
  std::stop_token stop;  // cancels all calls and streams
};

}  // namespace quorate::test::bystander
