#include "server/rpc/relay.h"

#include "peer/acceptor.h"
#include "peer/methods.h"
#include "server/rpc/service_context.h"
#include "wire/reader.h"

namespace quorate::server {
namespace {

// Of the requests and of a decision. The caller's fields follow them.
enum Field : uint32_t {
  kPath = 1,
  kMessage = 2,
  kAcceptsParts = 15,
  kHidesQuotas = 16,
  kDenialCode = 1,
  kDenialText = 2
};

api::RpcError malformed() { return {api::GrpcCode::kInvalidArgument, "the call is malformed"}; }

plugin::Buffer encode(const Call& call, const Caller& caller, const plugin::Buffer& message) {
  const std::string who = encode_caller(caller, call.remote());
  wire::Writer out(call.method().path.size() + message.size() + who.size() + 16);
  out.bytes_field(kPath, call.method().path);
  out.bytes_field(kMessage, {message.chars(), message.size()});
  out.append(who);
  out.varint_field(kAcceptsParts, true);  // otherwise a leader of 0.10.0 refuses responses above 1 MiB
  if (call.method_id() == api::MethodId::kInspectUsage) out.varint_field(kHidesQuotas, true);
  return out.take();
}

struct Forwarded {
  const api::Method& method;
  plugin::Buffer message;
  Caller caller;
};

std::optional<Forwarded> decode(const peer::Request& request, Caller::Origin origin) {
  const std::string_view bytes(request.message.chars(), request.message.size());
  std::string_view path, message;
  bool hides_quotas = false;
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (fields.number() == kPath && fields.is_bytes()) path = fields.bytes();
    if (fields.number() == kMessage && fields.is_bytes()) message = fields.bytes();
    if (fields.number() == kHidesQuotas) hides_quotas = true;
  }
  const api::Method* method = api::find_method(path);
  std::optional<Caller> caller = decode_caller(bytes, origin, request.from);
  if (method == nullptr || !caller) return std::nullopt;
  // A member of 0.10.0 shows the quota that encloses a prefix, so its client must be allowed all keys.
  if (method->id == api::MethodId::kInspectUsage && !hides_quotas) message = "";
  return Forwarded{*method, plugin::Buffer::copy_of({message.data(), message.size()}), std::move(*caller)};
}

plugin::Buffer encode(const Decision& decision) {
  Caller caller(Caller::Origin::kChecked);
  caller.identity = decision.identity;
  wire::Writer out;
  if (decision.denial) {
    out.varint_field(kDenialCode, static_cast<uint64_t>(decision.denial->grpc_code));
    out.bytes_field(kDenialText, decision.denial->text);
  }
  out.append(encode_caller(caller, {}));
  return out.take();
}

std::optional<Decision> decode_decision(std::string_view bytes) {
  uint64_t code = 0;
  std::string_view text;
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (fields.number() == kDenialCode && fields.is_varint()) code = fields.varint();
    if (fields.number() == kDenialText && fields.is_bytes()) text = fields.bytes();
  }
  const std::optional<Caller> caller = decode_caller(bytes, Caller::Origin::kChecked, MemberId());
  if (!caller || code > static_cast<uint64_t>(api::GrpcCode::kUnauthenticated)) return std::nullopt;
  Decision decision{.identity = caller->identity};
  if (code != 0) decision.denial = {static_cast<api::GrpcCode>(code), std::string(text)};
  return decision;
}

// Stands for another member's call while the Authorizer decides on it. Its result is the decision, also when
// something else ends it.
class CheckedCall final : public Call {
 public:
  using Done = UniqueFunction<void(const Decision&)>;

  static void run(ServiceContext& context, Forwarded forwarded, Done done) {
    const auto result = plugin::make<Result>(std::move(done));
    const auto call = plugin::make<CheckedCall>(
        NewCall{context, forwarded.method, plugin::CallInfo(), result.get(), std::move(forwarded.caller)});
    context.authorizer().authorize(call, std::move(forwarded.message),
                                   [call, result](const ProxyableResult& decided) {
                                     result->identity = call->caller().identity;
                                     call->finish(decided.error.value_or(api::RpcError()));
                                   });
  }

  using Call::Call;
  void on_message(plugin::Buffer) noexcept override {}

 private:
  class Result final : public plugin::Counted<plugin::ServerWriter> {
   public:
    explicit Result(Done done) : done_(std::move(done)) {}
    void headers(plugin::View<plugin::Header>) noexcept override {}
    void write(plugin::View<plugin::Buffer>) noexcept override {}
    uint64_t queued_bytes() noexcept override { return 0; }
    void request(uint64_t) noexcept override {}
    void finish(uint32_t code, plugin::ByteView text, plugin::View<plugin::Header>) noexcept override {
      Decision decision{.identity = identity};
      if (code != 0) decision.denial = {static_cast<api::GrpcCode>(code), {text.chars(), text.size}};
      done_(decision);
    }
    std::shared_ptr<const auth::Identity> identity;

   private:
    Done done_;
  };
};

}  // namespace

void relay(plugin::Ref<UnaryCall> call, uint64_t timeout_ns) {
  const plugin::Buffer request = encode(*call, call->caller(), call->message());
  Requests& requests = call->context().requests();
  const MemberId leader = call->context().admin().leader();
  call->set_stage(Call::Stage::kProxied);
  call->enter(Step::kProxy);
  requests.call_leader(
      peer::kCallMethod, request, timeout_ns != 0 ? timeout_ns : requests.timeout_ns(),
      [call = std::move(call), leader](const api::RpcError& error, const plugin::Buffer& answer) {
        if (error.ok()) return receive_response(call, leader, answer);
        call->finish(error == malformed() ? member_is_behind() : error);
      });
}

void carry_out(ServiceContext& context, ProxiedResponses& responses, const peer::Request& request,
               UniqueFunction<void(const api::RpcError&, plugin::Buffer)> answer) {
  std::optional<Forwarded> call = decode(request, Caller::Origin::kProxied);
  if (!call || call->method.proxying != api::Proxying::kMayProxy) return answer(malformed(), {});
  // A member that has just handed its leadership over serves the call as a follower.
  if (!context.admin().is_leader() && api::is_standby(call->method.id))
    return answer(api::rpc_error(api::Error::kLeaderChanged), {});
  responses.serve(request.from, std::move(call->caller), call->method.id, call->message, std::move(answer));
}

void request_decision(Call& call, bool with_identity, const plugin::Buffer& request,
                      UniqueFunction<void(std::optional<Decision>)> done) {
  Caller caller = call.caller();
  if (!with_identity) caller.identity = nullptr;
  call.enter(Step::kProxy);
  ServiceContext& context = call.context();
  context.requests().call_leader(
      peer::kAuthorizeMethod, encode(call, caller, request), context.options().election_ms * 1'000'000,
      [done = std::move(done)](const api::RpcError& error, const plugin::Buffer& answer) mutable {
        done(error.ok() ? decode_decision({answer.chars(), answer.size()}) : std::nullopt);
      });
}

void give_decision(ServiceContext& context, const peer::Request& request,
                   UniqueFunction<void(const api::RpcError&, plugin::Buffer)> answer) {
  std::optional<Forwarded> call = decode(request, Caller::Origin::kChecked);
  if (!call) return answer(malformed(), {});
  if (!context.admin().is_established_leader() || !context.admin().state_is_good())
    return answer(api::rpc_error(api::Error::kLeaderChanged), {});
  // Another member may have acknowledged a change that is committed, but not yet applied here.
  context.requests().when_applied(context.admin().commit_index(), [&context, call = std::move(*call),
                                                                   answer = std::move(answer)]() mutable {
    CheckedCall::run(
        context, std::move(call),
        [answer = std::move(answer)](const Decision& decision) mutable { answer({}, encode(decision)); });
  });
}

void check_caller(ServiceContext& context, const AskCall& ask, api::MethodId method, plugin::Buffer request,
                  UniqueFunction<void(const std::optional<api::RpcError>&)> done) {
  if (ask.caller.empty() || !context.auth().enabled()) return done(std::nullopt);
  std::optional<Caller> caller = decode_caller(ask.caller, Caller::Origin::kChecked, ask.from);
  if (!caller) return done(malformed());
  CheckedCall::run(context, {api::method(method), std::move(request), std::move(*caller)},
                   [done = std::move(done)](const Decision& decision) mutable { done(decision.denial); });
}

}  // namespace quorate::server
