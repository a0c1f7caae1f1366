// Carries a long response of a proxied call from the member that served it to the member that has the client.
// The receiver asks for each part when its client has read the last, so neither holds the whole response.
// docs/formats.md has the messages.
//
// [loop]
#pragma once

#include <map>

#include "base/types.h"
#include "server/rpc/call.h"

namespace quorate::server {

// The sender's side.
class ProxiedResponses {
 public:
  using Reply = UniqueFunction<void(const api::RpcError&, plugin::Buffer)>;
  static constexpr uint64_t kMaxPartBytes = 1u << 20;

  // Borrows `context`.
  explicit ProxiedResponses(ServiceContext& context);
  ~ProxiedResponses();

  // Serves the call. `reply` gets its error, its response, or a handle for receive_response().
  void serve(MemberId receiver, Caller caller, api::MethodId method, const plugin::Buffer& request,
             Reply reply);
  void on_part_request(MemberId from, const plugin::Buffer& request, Reply reply);
  // To be called periodically. Drops responses that nobody reads.
  void tick();
  // Cancels all calls, without a reply.
  void close();

 private:
  class Response;

  ServiceContext& context_;
  uint64_t last_id_ = 0;
  std::map<uint64_t, plugin::Ref<Response>> open_;
};

// The receiver's side: responds to `call` with `message`, or with the parts that it is the handle of.
void receive_response(const plugin::Ref<UnaryCall>& call, MemberId sender, const plugin::Buffer& message);

}  // namespace quorate::server
