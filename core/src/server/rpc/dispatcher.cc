#include "server/rpc/dispatcher.h"

#include "peer/methods.h"
#include "quorate/plugin/bytes.h"
#include "server/rpc/relay.h"
#include "server/rpc/service_context.h"
#include "wire/primitive.h"

namespace quorate::server {
namespace {

bool lacks_data(const Dispatcher::Parts& parts, api::NeedsData needs) {
  return (needs == api::NeedsData::kLog && !parts.raft->applied_index()) ||
         (needs == api::NeedsData::kStore && !parts.state.store().applied());
}

bool may_call(const api::Method& method, Caller::Origin origin, plugin::ServerWriter& writer) {
  if (origin == Caller::Origin::kPeer) return method.ports == api::Ports::kBoth;
  return method.family != api::Family::kV2 || origin == Caller::Origin::kProxied ||
         writer.query(api::kV2CallerId) != nullptr;
}

std::string_view api_version_of(const plugin::CallInfo& info) {
  for (const plugin::Header& header : info.metadata) {
    if (as_text(header.name) == "client-api-version" && wire::valid_utf8(as_text(header.value)))
      return as_text(header.value);
  }
  return {};
}

Caller caller_of(const plugin::CallInfo& info) {
  std::string_view token, authorization, certificate_name;
  Caller caller(Caller::Origin::kClient);
  if (info.connection != nullptr) {
    const plugin::ConnectionInfo& connection = info.connection->info();
    if (connection.role == plugin::ListenerRole::kPeer) return Caller(Caller::Origin::kPeer);
    certificate_name = as_text(connection.principal);
  }
  for (const plugin::Header& header : info.metadata) {
    const std::string_view name = as_text(header.name);
    if (name == "token" && token.empty()) token = as_text(header.value);
    if (name == "authorization" && authorization.empty()) authorization = as_text(header.value);
  }
  if (token.empty()) token = authorization;
  if (constexpr std::string_view kBearer = "Bearer "; token.starts_with(kBearer))
    token.remove_prefix(kBearer.size());
  if (!token.empty() || !certificate_name.empty()) {
    caller.credentials =
        std::make_shared<Credentials>(Credentials{std::string(token), std::string(certificate_name)});
  }
  return caller;
}

}  // namespace

api::RpcError member_is_behind() {
  return {api::GrpcCode::kUnavailable, "etcdserver: this member is behind its cluster"};
}

api::RpcError member_is_repairing() {
  return {api::GrpcCode::kUnavailable, "etcdserver: this member is repairing its data; use another member"};
}

api::RpcError member_awaits_root() {
  return {api::GrpcCode::kUnavailable,
          "etcdserver: this new cluster has not enabled authentication yet; start all of its members"};
}

api::RpcError member_has_no_data() {
  return {api::GrpcCode::kUnavailable,
          "etcdserver: this member has not received its cluster's data yet; use another member"};
}

void Dispatcher::on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
                         plugin::StreamReader** out) {
  admit(info, caller_of(info), writer, out);
}

void Dispatcher::admit(const plugin::CallInfo& info, Caller caller, plugin::ServerWriter* writer,
                       plugin::StreamReader** out) {
  const auto refuse = [&, origin = caller.origin](const api::RpcError& error) {
    if (origin == Caller::Origin::kClient) parts_.env.metrics->rpc.on_refused(as_text(info.method), error);
    writer->finish(static_cast<uint32_t>(error.grpc_code), {error.text.data(), error.text.size()}, {});
  };
  // A call whose deadline has as good as passed must have no effect, and the clock stands still during a loop
  // iteration.
  constexpr uint64_t kMinTimeNs = 1000;
  if (info.deadline_ns != 0 && info.deadline_ns <= parts_.env.now_ns() + kMinTimeNs)
    return refuse(api::context_deadline_exceeded());
  if (parts_.status.is_halted()) return refuse(api::rpc_error(api::Error::kStopped));
  if (parts_.status.is_joining())
    return refuse({api::GrpcCode::kUnavailable, std::string(peer::kJoiningText)});

  const std::string_view path = as_text(info.method);
  const bool from_peer = caller.origin == Caller::Origin::kPeer;
  if (from_peer && path.starts_with(peer::kServicePrefix)) return parts_.cluster->on_call(info, writer, out);
  const api::Method* method = api::find_method(path);
  if (method == nullptr || !may_call(*method, caller.origin, *writer))
    return refuse(api::unknown_method(path));
  if (const auto error = refusal(info, method, from_peer)) {
    // A v2 client sends its password with each request, and so cannot log in at another member.
    const bool is_v2_login =
        method->id == api::MethodId::kAuthenticate && writer->query(api::kV2CallerId) != nullptr;
    if (*error == api::rpc_error(api::Error::kNoLeader) && caller.origin == Caller::Origin::kClient &&
        api::is_etcd_rpc(method->id))
      parts_.env.metrics->rpc.count_version(*method, api_version_of(info));
    if (!is_v2_login || *error != api::rpc_error(api::Error::kNotSupportedForLearner)) return refuse(*error);
  }

  const NewCall call{context_, *method, info, writer, std::move(caller)};
  *out = method->kind == api::MethodKind::kUnary ? new UnaryCall(call) : handlers_.stream(call);
}

std::optional<api::RpcError> Dispatcher::refusal(const plugin::CallInfo& info, const api::Method* method,
                                                 bool from_peer) const {
  for (const plugin::Header& header : info.metadata) {
    const std::string_view name = as_text(header.name), value = as_text(header.value);
    if (name == "client-api-version" && !wire::valid_utf8(value))
      return api::rpc_error(api::Error::kInvalidClientAPIVersion);
    if (name != "hasleader" || value != "true") continue;
    // quoratectl asks for a leader in every login, also in the one that saves a deleted directory.
    if (method->id == api::MethodId::kAuthenticate && context_.authorizer().logs_in_locally()) continue;
    if (parts_.cluster->lacks_leader() || (api::is_watch(method->id) && context_.router().lacks_source()))
      return api::rpc_error(api::Error::kNoLeader);
  }
  if (!from_peer && parts_.status.is_root_setup_pending()) return member_awaits_root();
  if (!from_peer && !parts_.status.is_state_good() && method->worst_state < api::WorstState::kInvalid)
    return member_is_repairing();
  if (parts_.state.standby.role == StandbyRole::kBroken && method->worst_state < api::WorstState::kBroken)
    return standby_is_broken(parts_.state.standby);
  if (!from_peer && method->on_learner == api::OnLearner::kNo && parts_.state.is_learner())
    return api::rpc_error(api::Error::kNotSupportedForLearner);
  if (api::is_watch(method->id) && parts_.member_health->must_refuse_streams()) return member_is_behind();
  if (lacks_data(parts_, method->needs_data)) return member_has_no_data();
  return std::nullopt;
}

void Dispatcher::dispatch(plugin::Ref<UnaryCall> call) {
  if (parts_.status.is_halted()) return call->finish(api::rpc_error(api::Error::kStopped));
  call->set_auth_generation(parts_.state.auth.generation());
  const Handler handler = handlers_.unary(call->method_id());
  if (!context_.authorizer().applies_to(*call)) return serve(std::move(call), handler);
  call->enter(Step::kAuth);
  context_.authorizer().authorize(
      call, call->message(), [this, call, handler](const ProxyableResult& decided) {
        if (!decided.error) return serve(call, handler);
        // This member cannot catch up, and its leader has not decided in time.
        if (decided.is_for_leader && call->method().proxying == api::Proxying::kMayProxy &&
            context_.load().knows_limits_of(*call, call->usage()))
          return serve(call,
                       [](ServiceContext&, plugin::Ref<UnaryCall> passed) { relay(std::move(passed)); });
        call->finish(*decided.error);
      });
}

void Dispatcher::serve(plugin::Ref<UnaryCall> call, Handler handler) {
  call->enter(call->first_step());
  if (!context_.load().has_limits()) return handler(context_, std::move(call));
  within_limits(call, call->message(), &call->usage(),
                [this, call, handler](const Authorizer::Denial& denial) {
                  call->enter(call->first_step());
                  denial ? call->finish(*denial) : handler(context_, call);
                });
}

void Dispatcher::dispatch(StreamCall& call, plugin::Buffer message) {
  call.set_auth_generation(parts_.state.auth.generation());
  if (!context_.authorizer().applies_to(call)) return serve(call, std::move(message), {});
  const auto held = plugin::Ref<StreamCall>::share(&call);
  context_.authorizer().authorize(held, message, [this, held, message](const ProxyableResult& decided) {
    serve(*held, message, decided);
  });
}

void Dispatcher::serve(StreamCall& call, plugin::Buffer message, const ProxyableResult& decided) {
  CallUsage usage;
  classify(call.method_id(), {message.chars(), message.size()}, &usage);
  // As for a unary call. Each page is then a call that is authorized by itself.
  if (decided.is_for_leader && call.method_id() == api::MethodId::kKVRangeStream &&
      context_.load().knows_limits_of(call, usage)) {
    call.set_stage(Call::Stage::kProxied);
    return serve(call, std::move(message), {});
  }
  if (decided.error || !context_.load().has_limits()) {
    call.count_request(usage);
    return call.on_decided(std::move(message), decided.error);
  }
  const auto held = plugin::Ref<StreamCall>::share(&call);
  const auto kept = std::make_shared<CallUsage>(usage);
  within_limits(held, message, kept.get(), [held, message, kept](const Authorizer::Denial& refusal) {
    held->count_request(*kept);
    held->on_decided(message, refusal);
  });
}

// While a call is delayed, the member may stop or lose its state, and the caller may lose a permission.
void Dispatcher::within_limits(plugin::Ref<Call> call, plugin::Buffer request, CallUsage* usage,
                               Authorizer::Done done) {
  auto admitted = [this, call, usage, request = std::move(request),
                   done = std::move(done)](const Authorizer::Denial& refusal) mutable {
    if (refusal || !usage->is_limited) return done(refusal);
    if (parts_.status.is_halted()) return call->finish(api::rpc_error(api::Error::kStopped));
    if (!parts_.status.is_state_good()) return call->finish(member_is_repairing());
    context_.authorizer().check_after_wait(*call, request, std::move(done));
  };
  context_.load().admit(std::move(call), usage, std::move(admitted));
}

}  // namespace quorate::server
