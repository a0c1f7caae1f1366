// The Auth service as far as it exists: there are no users and no roles, and it says so in etcd's words.
// Clients that are configured with a name and a password go on without a token then, as they do with an etcd
// whose authentication was never enabled. etcd-surface §1.8.
#include "server/services/services.h"

namespace quorate::server::auth {

void status(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  constexpr uint64_t kNeverChanged = 1;
  const api::ResponseHeader header = context.make_header(context.store().revision());
  call->reply(
      wire::encode_to_buffer(api::AuthStatusResponse{.header = &header, .authRevision = kNeverChanged}));
}

void authenticate(ServiceContext&, plugin::Ref<UnaryCall> call) {
  call->finish(api::rpc_error(api::Error::kAuthNotEnabled));
}

}  // namespace quorate::server::auth
