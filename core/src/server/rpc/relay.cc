#include "server/rpc/relay.h"

#include "peer/methods.h"
#include "server/rpc/own_call.h"
#include "server/server.h"
#include "wire/reader.h"

namespace quorate::server {
namespace {

constexpr uint64_t kMostBytes = 1u << 20;  // of an answer; members take more from each other

plugin::Buffer encode(const UnaryCall& call) {
  const std::string_view path = call.method().path, message(call.message().chars(), call.message().size());
  wire::Writer out(path.size() + message.size() + 16);
  out.bytes_field(1, path);
  out.bytes_field(2, message);
  return out.take();
}

}  // namespace

void relay(Server& server, plugin::Ref<UnaryCall> call) {
  const plugin::Buffer request = encode(*call);
  server.cluster().call_leader(
      peer::kCallMethod, request, server.now_ns() + server.request_timeout_ns(),
      [call = std::move(call)](const api::RpcError& error, const plugin::Buffer& answer) {
        if (error.ok()) return call->reply(answer);
        // An older version does not know of this.
        const bool nothing_done = error.grpc_code == api::GrpcCode::kUnimplemented;
        call->finish(nothing_done ? api::rpc_error(api::Error::kNoSpace) : error);
      });
}

void carry_out(Server& server, const peer::Request& request,
               UniqueFunction<void(const api::RpcError&, plugin::Buffer)> answer) {
  std::string_view path, message;
  wire::FieldReader fields({request.message.chars(), request.message.size()});
  while (fields.next()) {
    if (fields.number() == 1 && fields.is_bytes()) path = fields.bytes();
    if (fields.number() == 2 && fields.is_bytes()) message = fields.bytes();
  }
  const api::Method* method = api::find_method(path);
  const bool known = fields.ok() && method != nullptr && method->kind == api::MethodKind::kUnary &&
                     (method->work == api::Work::kRead || method->work == api::Work::kReplicated);
  if (!known) return answer({api::GrpcCode::kInvalidArgument, "the call is malformed"}, {});
  if (!server.raft().is_leader()) return answer(api::rpc_error(api::Error::kLeaderChanged), {});
  auto got = std::make_shared<plugin::Buffer>();
  OwnCall::start(server, method->id, plugin::Buffer::copy_of({message.data(), message.size()}),
                 {[got](const plugin::Buffer& whole) { *got = whole; },
                  [got, answer = std::move(answer)](const api::RpcError& error) mutable {
                    answer(error, error.ok() ? std::move(*got) : plugin::Buffer());
                  }},
                 {.most_bytes = kMostBytes});
}

}  // namespace quorate::server
