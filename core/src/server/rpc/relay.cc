#include "server/rpc/relay.h"

#include "peer/acceptor.h"
#include "peer/methods.h"
#include "server/rpc/own_call.h"
#include "server/rpc/service_context.h"
#include "wire/reader.h"

namespace quorate::server {
namespace {

constexpr uint64_t kMostBytes = 1u << 20;  // of an answer; members take more from each other

plugin::Buffer encode(const UnaryCall& call) {
  const std::string_view path = call.method().path, message(call.message().chars(), call.message().size());
  wire::Writer out(path.size() + message.size() + 16);
  out.bytes_field(1, path);
  out.bytes_field(2, message);
  if (const auto& credentials = call.caller().credentials) {
    out.bytes_field(3, credentials->token);
    out.bytes_field(4, credentials->certificate_name);
  }
  // The leader can verify a token or a certificate's name itself, but cannot ask a plugin about this
  // connection.
  if (const auto& identity = call.caller().identity; identity && identity->method == "plugin")
    out.bytes_field(5, auth::encode_identity(*identity));
  return out.take();
}

}  // namespace

bool can_be_proxied(const api::Method& method) {
  return method.kind == api::MethodKind::kUnary &&
         (method.work == api::Work::kRead || method.work == api::Work::kReplicated);
}

void relay(plugin::Ref<UnaryCall> call) {
  const plugin::Buffer request = encode(*call);
  Requests& requests = call->context().requests();
  requests.call_leader(peer::kCallMethod, request,
                       [call = std::move(call)](const api::RpcError& error, const plugin::Buffer& answer) {
                         if (error.ok()) return call->reply(answer);
                         // An older version does not know of this.
                         const bool nothing_done = error.grpc_code == api::GrpcCode::kUnimplemented;
                         call->finish(nothing_done ? api::rpc_error(api::Error::kNoSpace) : error);
                       });
}

void carry_out(ServiceContext& context, const peer::Request& request,
               UniqueFunction<void(const api::RpcError&, plugin::Buffer)> answer) {
  std::string_view path, message, identity_bytes;
  Credentials credentials;
  wire::FieldReader fields({request.message.chars(), request.message.size()});
  while (fields.next()) {
    if (fields.number() == 1 && fields.is_bytes()) path = fields.bytes();
    if (fields.number() == 2 && fields.is_bytes()) message = fields.bytes();
    if (fields.number() == 3 && fields.is_bytes()) credentials.token = fields.bytes();
    if (fields.number() == 4 && fields.is_bytes()) credentials.certificate_name = fields.bytes();
    if (fields.number() == 5 && fields.is_bytes()) identity_bytes = fields.bytes();
  }
  const api::Method* method = api::find_method(path);
  if (method == nullptr) method = api::find_v2_method(path);
  const bool known = fields.ok() && method != nullptr && can_be_proxied(*method);
  if (!known) return answer({api::GrpcCode::kInvalidArgument, "the call is malformed"}, {});
  if (!context.admin().is_leader()) return answer(api::rpc_error(api::Error::kLeaderChanged), {});
  Caller caller{Caller::Origin::kProxied, std::make_shared<Credentials>(std::move(credentials))};
  if (auth::Identity identity{.method = "plugin"};
      auth::decode_identity(identity_bytes, &identity) && !identity.system)
    caller.identity = std::make_shared<const auth::Identity>(std::move(identity));
  auto got = std::make_shared<plugin::Buffer>();
  OwnCall::start(context, std::move(caller), method->id,
                 plugin::Buffer::copy_of({message.data(), message.size()}),
                 {[got](const plugin::Buffer& whole) { *got = whole; },
                  [got, answer = std::move(answer)](const api::RpcError& error) mutable {
                    answer(error, error.ok() ? std::move(*got) : plugin::Buffer());
                  }},
                 {.most_bytes = kMostBytes});
}

}  // namespace quorate::server
