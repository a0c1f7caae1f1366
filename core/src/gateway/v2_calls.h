// Makes the server's calls for requests of the v2 API, as the user that the request names.
//
// A v2 client sends its password with every request. It is checked by an ordinary login, whose token is kept
// for the next request of that user from that host. So plugins, the limit on failed logins and the audit log
// apply as they do to gRPC clients, and a changed password revokes the token.
//
// [loop] Outlives all connections.
#pragma once

#include <map>
#include <string>

#include "api/errors.h"
#include "api/method.h"
#include "gateway/exchange.h"
#include "quorate/node.h"

namespace quorate::gateway {

class V2Calls {
 public:
  // `on_message` may be called for several messages; `on_end` comes last. Either may run before start()
  // returns, and neither runs once the client has left. A failed login ends the call with kUnauthenticated.
  struct Reader {
    UniqueFunction<void(Exchange&, const plugin::Buffer&)> on_message;
    UniqueFunction<void(Exchange&, const api::RpcError&)> on_end;
  };

  V2Calls(Node* node, Executor* executor, NewSha256 new_sha256)
      : node_(node), executor_(executor), new_sha256_(new_sha256) {}

  // Uses the exchange's on_cancel and on_writable callbacks until the call has ended.
  void start(plugin::Ref<Exchange> exchange, api::MethodId method, plugin::Buffer request, Reader reader);

 private:
  class Call;
  struct Login {
    std::string password_digest;
    std::string token;
  };
  static constexpr size_t kMaxLogins = 10'000;

  std::string digest(std::string_view first, std::string_view second) const;

  Node* const node_;
  Executor* const executor_;
  const NewSha256 new_sha256_;
  std::map<std::string, Login> logins_;  // by the digest of host and user
};

}  // namespace quorate::gateway
