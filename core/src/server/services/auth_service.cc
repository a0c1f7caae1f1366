// The Auth service. The Dispatcher has authorized each call. Changes go through the log; passwords do not,
// they are hashed and checked before anything is proposed.
#include "auth/tokens.h"
#include "quorate/plugin/base64.h"
#include "server/services/services.h"

namespace quorate::server::users {
namespace {

using api::Error;
using auth::Change;
using plugin::Code;
using plugin::Ref;
using plugin::Status;

api::ResponseHeader header_of(ServiceContext& context) {
  return context.make_header(context.store().revision());
}

// Runs `work` with a permit, unless the call ends or the node stops while it waits.
void with_permit(Semaphore& semaphore, Ref<UnaryCall> call, UniqueFunction<void(Permit)> work) {
  const Scope& scope = call->context().scope();
  semaphore.acquire(1, scope.guard([call = std::move(call), work = std::move(work)](Permit permit) mutable {
    if (!call->ended()) work(std::move(permit));
  }));
}

// ---- Changes

void propose_change(ServiceContext& context, Ref<UnaryCall> call, Change change, std::string_view request) {
  const std::string entry = static_cast<char>(change) + std::string(request);
  context.requests().propose(EntryKind::kAuthChange, plugin::Buffer::copy_of({entry.data(), entry.size()}),
                             std::move(call), [&context](UnaryCall& c, Outcome& outcome) {
                               // The response to every change is a header alone.
                               const api::ResponseHeader header = context.make_header(outcome.revision);
                               c.reply(wire::encode_to_buffer(api::AuthEnableResponse{.header = &header}));
                             });
}

// Encoded anew, so that unknown fields stay out of the log.
template <typename Request>
void propose_request(ServiceContext& context, Ref<UnaryCall> call, Change change) {
  wire::Arena arena;
  Request request;
  if (!decode_call(*call, arena, &request)) return;
  propose_change(context, std::move(call), change, wire::encode_to_string(request));
}

bool needs_hash(const api::AuthUserAddRequest& r) {
  if (r.options != nullptr && r.options->no_password) return false;
  if (r.hashedPassword == kLockedPasswordHash) return false;
  return !r.password.empty() || r.hashedPassword.empty();
}
bool needs_hash(const api::AuthUserChangePasswordRequest& r) { return !r.password.empty(); }

// Nobody logs in with an empty password, so after `auth enable` no client could act as root. The member that
// the client has called decides.
bool locks_out_root(const UnaryCall& call, std::string_view name, std::string_view password) {
  const Caller& caller = call.caller();
  return name == auth::kRoot && password.empty() && !caller.is_forwarded() &&
         (!caller.credentials || caller.credentials->certificate_name.empty());
}

// `hash`: replaces the request's own, unless it is empty.
template <typename Request>
void propose_without_password(const Ref<UnaryCall>& call, Change change, std::string_view hash) {
  wire::Arena arena;
  Request request;
  if (!decode_call(*call, arena, &request)) return;
  std::string base64;
  plugin::append_base64(hash, &base64);
  if (!hash.empty()) request.hashedPassword = base64;
  request.password = {};
  propose_change(call->context(), call, change, wire::encode_to_string(request));
}

// A hash begins with its algorithm and cost, and its last '$' ends them.
bool has_same_cost(std::string_view a, std::string_view b) {
  return a.substr(0, a.rfind('$')) == b.substr(0, b.rfind('$'));
}

// Tools set a password again at each run. That must end no watch, so such a password keeps its hash.
void propose_hash(const Ref<UnaryCall>& call, const api::AuthUserChangePasswordRequest& request,
                  const std::string& hash, Permit permit) {
  const auto propose = [call](std::string_view chosen) {
    propose_without_password<api::AuthUserChangePasswordRequest>(call, Change::kUserChangePassword, chosen);
  };
  ServiceContext& context = call->context();
  const auth::User* user = context.auth().find_user(request.name);
  if (user == nullptr || !has_same_cost(user->password_hash, hash)) return propose(hash);
  context.auth_backend()->check_password(
      request.password, user->password_hash,
      context.scope().guard([call, propose, hash, renewed = auth::renewed_hash(user->password_hash, hash),
                             permit = std::move(permit)](const Status& is_same) {
        if (!call->ended()) propose(is_same.ok() ? renewed : hash);
      }));
}

void propose_hash(const Ref<UnaryCall>& call, const api::AuthUserAddRequest&, const std::string& hash,
                  Permit) {
  propose_without_password<api::AuthUserAddRequest>(call, Change::kUserAdd, hash);
}

template <typename Request>
void hash_and_propose(ServiceContext& context, const Ref<UnaryCall>& call, Change change) {
  wire::Arena arena;
  Request request;
  if (!decode_call(*call, arena, &request)) return;
  if (!needs_hash(request)) return propose_without_password<Request>(call, change, {});
  if (locks_out_root(*call, request.name, request.password))
    return call->finish({api::GrpcCode::kInvalidArgument,
                         "etcdserver: root could not log in with an empty password; give one, or set "
                         "no_password if root has a certificate"});
  if (context.auth_backend() == nullptr)
    return call->finish(api::unimplemented("this node cannot hash passwords"));
  call->enter(Step::kAuth);
  // The name and the password lie in the call's message.
  with_permit(
      *context.limits().password_hashes, call,
      [&context, call, request = Request{.name = request.name, .password = request.password}](Permit permit) {
        context.auth_backend()->hash_password(
            request.password,
            context.scope().guard([call, request, permit = std::move(permit)](
                                      const Status& status, const std::string& hash) mutable {
              if (call->ended()) return;
              if (status.ok()) return propose_hash(call, request, hash, std::move(permit));
              const bool is_input = status.code() == Code::kInvalid;
              call->finish({is_input ? api::GrpcCode::kInvalidArgument : api::GrpcCode::kUnavailable,
                            std::string("etcdserver: ") + status.text()});
            }));
      });
}

// ---- Logins

class Login : public std::enable_shared_from_this<Login> {
 public:
  // The request's views point into the call's message.
  Login(Ref<UnaryCall> call, const api::AuthenticateRequest& request)
      : context_(call->context()),
        call_(std::move(call)),
        name_(request.name),
        password_(request.password),
        attempt_(call_->remote(), name_, password_) {
    call_->remember_remote();
  }

  // The state is current, unless the login is local.
  void start() {
    call_->enter(Step::kAuth);
    if (!context_.auth().enabled()) return call_->finish(api::rpc_error(Error::kAuthNotEnabled));
    if (is_limited()) return;
    AuthBackend* backend = context_.auth_backend();
    if (backend == nullptr) return refuse(api::rpc_error(Error::kAuthFailed));
    const auth::User* user = context_.auth().find_user(name_);
    if (user != nullptr && user->no_password) return refuse(api::untranslated(api::kNoPasswordUser));
    // A user can have the hash of an empty password, from a script's unset variable or from etcd.
    if (password_.empty()) return refuse(api::rpc_error(Error::kAuthFailed), true, "the password is empty");
    // An unknown user's password is checked against no hash, which takes as long as any other check.
    const bool external = user == nullptr && backend->verifies_passwords();
    const auto of_address = queue_ = context_.limits().logins.queue_of(attempt_, external);
    if (of_address->waiters() >= auth::LoginLimiter::kMaxWaiters)
      return refuse({api::GrpcCode::kUnavailable,
                     "etcdserver: too many logins from this address are waiting; try again later"},
                    false);
    // It waits as long as its client does, and holds up no other call of the connection.
    if (!call_->flow().keep_request([self = shared_from_this()] { self->start(); })) return;
    call_->take_long(shared_from_this());
    call_->flow().charge(sizeof(Login) + call_->message().size());
    call_->release_slot();
    // Only the call owns it meanwhile, so it is freed when its client leaves.
    of_address->acquire(1, context_.scope().guard([weak = weak_from_this(), external](Permit permit) {
      if (const auto self = weak.lock(); self && !self->call_->ended())
        self->queue(std::move(permit), external);
    }));
  }

 private:
  bool is_limited() {
    if (context_.limits().logins.allows(attempt_)) return false;
    refuse({api::GrpcCode::kResourceExhausted,
            "etcdserver: too many failed logins from this address for this user; try again in a few seconds"},
           false);
    return true;
  }

  // A login waits beyond the request timeout only in a queue that makes progress. Otherwise wrong passwords
  // or a directory that hangs would hold its client for minutes.
  bool times_out(uint64_t progress_ns) {
    if (context_.now_ns() <= std::max(began_ns_, progress_ns) + context_.requests().timeout_ns())
      return false;
    call_->finish(api::rpc_error(Error::kTimeout));
    return true;
  }

  void queue(Permit address_permit, bool external) {
    if (is_limited()) return;  // by the logins that this one has waited for
    if (times_out(queue_->last_success_ns)) return;
    address_permit_ = std::move(address_permit);
    // Separate permits, so that a directory that hangs does not hold up the cluster's own users.
    const Limits& limits = context_.limits();
    with_permit(
        external ? *limits.external_logins : *limits.password_checks, call_,
        [self = shared_from_this(), external](Permit permit) { self->verify(std::move(permit), external); });
  }

  void verify(Permit permit, bool external) {
    if (external && times_out(context_.limits().logins.last_plugin_verdict_ns)) return;
    call_->restart_time_limit();
    permit_ = std::move(permit);
    AuthBackend& backend = *context_.auth_backend();
    if (external) {
      return backend.verify_password(
          name_, password_,
          context_.scope().guard([self = shared_from_this()](const Status& status, Principal principal) {
            principal.external = true;
            self->verified(status, std::move(principal));
          }));
    }
    check_password();
  }

  std::string_view current_hash() const {
    const auth::User* user = context_.auth().find_user(name_);
    return user != nullptr ? std::string_view(user->password_hash) : std::string_view();
  }

  void check_password() {
    password_hash_ = current_hash();
    ++checks_;
    context_.auth_backend()->check_password(
        password_, password_hash_, context_.scope().guard([self = shared_from_this()](const Status& status) {
          self->on_password_checked(status);
        }));
  }

  // Setting the same password again changes the hash too. The repeated check keeps the permits, and so the
  // login's place in the queues.
  void on_password_checked(const Status& status) {
    constexpr uint32_t kMaxChecks = 5;
    if (!status.ok() || call_->ended() || current_hash() == password_hash_)
      return verified(status, {.name = std::string(name_)});
    if (checks_ < kMaxChecks) return check_password();
    verified(Status(Code::kRetryable, "it keeps being changed; try again"), {});
  }

  void verified(const Status& status, Principal principal) {
    const Permit permit = std::move(permit_);
    const bool is_wrong = status.code() == Code::kInvalid || status.code() == Code::kNotFound;
    if (status.ok()) queue_->last_success_ns = context_.now_ns();
    if (principal.external && (status.ok() || is_wrong))
      context_.limits().logins.last_plugin_verdict_ns = context_.now_ns();
    // A wrong password counts even if the client has not waited for the response.
    if (is_wrong) {
      // A plugin's text may quote the name, and one that nobody knows may be a password.
      const char* cause = status.code() == Code::kNotFound ? "no auth plugin knows the user" : status.text();
      return refuse(api::rpc_error(Error::kAuthFailed), true, principal.external ? cause : "");
    }
    address_permit_.release();
    if (!status.ok()) return fail("cannot verify the password", status);
    if (call_->ended()) return;
    if (!principal.external) {
      const auth::User* user = context_.auth().find_user(name_);
      if (user == nullptr) return refuse(api::rpc_error(Error::kAuthFailed));
      principal.password_id = user->password_id;
    }
    principal_ = std::move(principal);
    context_.auth_backend()->issues_tokens() ? issue_by_plugin() : issue_simple();
  }

  void issue_by_plugin() {
    principal_.auth_revision = context_.auth().revision();
    context_.auth_backend()->issue_token(
        principal_,
        context_.scope().guard([self = shared_from_this()](const Status& status, const std::string& token) {
          if (self->call_->ended()) return;
          status.ok() ? self->succeed(token) : self->fail("cannot issue a token", status);
        }));
  }

  void issue_simple() {
    std::string token = auth::make_token(*context_.runtime().random, context_.store().applied());
    if (context_.authorizer().logs_in_locally()) {
      context_.authorizer().add_local_token(token, principal_);
      return succeed(token);
    }
    const std::string entry = auth::encode_login(token, principal_, password_hash_);
    context_.requests().propose(EntryKind::kLogin, plugin::Buffer::copy_of({entry.data(), entry.size()}),
                                call_,
                                [weak = weak_from_this(), token = std::move(token)](UnaryCall&, Outcome&) {
                                  if (const auto self = weak.lock()) self->succeed(token);
                                });
  }

  void succeed(std::string_view token) {
    context_.limits().logins.on_success(attempt_);
    context_.authorizer().on_login(*call_, principal_, std::nullopt);
    const api::ResponseHeader header = header_of(context_);
    call_->reply(wire::encode_to_buffer(api::AuthenticateResponse{.header = &header, .token = token}));
  }
  void refuse(const api::RpcError& error, bool counts = true, std::string_view cause = {}) {
    if (counts) context_.limits().logins.on_failure(attempt_, std::move(address_permit_));
    context_.authorizer().on_login(*call_, {.name = std::string(name_)}, error, cause);
    call_->finish(error);
  }
  void fail(const std::string& what, const Status& why) {
    refuse({api::GrpcCode::kUnavailable, "etcdserver: " + what + ": " + why.text()}, false);
  }

  ServiceContext& context_;
  const Ref<UnaryCall> call_;
  const std::string_view name_, password_;
  const auth::LoginLimiter::Attempt attempt_;
  const uint64_t began_ns_ = context_.now_ns();
  std::shared_ptr<auth::LoginLimiter::Queue> queue_;
  std::string password_hash_;  // of a user of the cluster, as of the latest check
  uint32_t checks_ = 0;
  Principal principal_;
  Permit address_permit_, permit_;
};

// ---- Reads

// Calls `answer(context, call, request)` once the state is current.
template <typename Request, typename Answer>
void read(ServiceContext& context, Ref<UnaryCall> call, Answer answer) {
  wire::Arena arena;
  Request request;  // of views into the call's message, and numbers
  if (!decode_call(*call, arena, &request)) return;
  const Need need = call->method_id() == api::MethodId::kAuthenticate ? Need::kLogin : Need::kOtherRead;
  context.router().serve(std::move(call), need,
                         [&context, request, answer](UnaryCall& c) { answer(context, c, request); });
}

template <typename Map>
wire::Repeated<std::string_view> names_of(const Map& map, wire::Arena& arena) {
  wire::Repeated<std::string_view> names;
  for (const auto& entry : map) names.push_back(arena, entry.first);
  return names;
}

void answer_status(ServiceContext& context, UnaryCall& call, const api::AuthStatusRequest&) {
  const api::ResponseHeader header = header_of(context);
  call.reply(wire::encode_to_buffer(api::AuthStatusResponse{
      .header = &header, .enabled = context.auth().enabled(), .authRevision = context.auth().revision()}));
}

void answer_user(ServiceContext& context, UnaryCall& call, const api::AuthUserGetRequest& request) {
  const auth::User* user = context.auth().find_user(request.name);
  if (user == nullptr) return call.finish(api::rpc_error(Error::kUserNotFound));
  wire::Arena arena;
  const api::ResponseHeader header = header_of(context);
  api::AuthUserGetResponse response{.header = &header};
  for (const std::string& role : user->roles) response.roles.push_back(arena, role);
  call.reply(wire::encode_to_buffer(response));
}

void answer_users(ServiceContext& context, UnaryCall& call, const api::AuthUserListRequest&) {
  wire::Arena arena;
  const api::ResponseHeader header = header_of(context);
  call.reply(wire::encode_to_buffer(
      api::AuthUserListResponse{.header = &header, .users = names_of(context.auth().users(), arena)}));
}

void answer_role(ServiceContext& context, UnaryCall& call, const api::AuthRoleGetRequest& request) {
  const auto role = context.auth().roles().find(request.role);
  if (role == context.auth().roles().end()) return call.finish(api::rpc_error(Error::kRoleNotFound));
  wire::Arena arena;
  const api::ResponseHeader header = header_of(context);
  api::AuthRoleGetResponse response{.header = &header};
  if (request.role == auth::kRoot) {
    response.perm.push_back(
        arena, api::Permission{.permType = api::Permission::Type::kReadWrite, .range_end = {"\0", 1}});
  } else {
    for (size_t i = 0; i < role->second.size(); ++i)
      response.perm.push_back(arena, role->second.permission(i));
  }
  call.reply(wire::encode_to_buffer(response));
}

void answer_roles(ServiceContext& context, UnaryCall& call, const api::AuthRoleListRequest&) {
  wire::Arena arena;
  const api::ResponseHeader header = header_of(context);
  call.reply(wire::encode_to_buffer(
      api::AuthRoleListResponse{.header = &header, .roles = names_of(context.auth().roles(), arena)}));
}

void log_in(ServiceContext&, UnaryCall& call, const api::AuthenticateRequest& request) {
  std::make_shared<Login>(Ref<UnaryCall>::share(&call), request)->start();
}

void authenticate(ServiceContext& context, Ref<UnaryCall> call) {
  if (!context.authorizer().logs_in_locally())
    return read<api::AuthenticateRequest>(context, std::move(call), log_in);
  wire::Arena arena;
  api::AuthenticateRequest request;
  if (decode_call(*call, arena, &request)) log_in(context, *call, request);
}

}  // namespace

void serve(ServiceContext& context, Ref<UnaryCall> call) {
  using Id = api::MethodId;
  switch (call->method().id) {
    case Id::kAuthStatus:
      return read<api::AuthStatusRequest>(context, std::move(call), answer_status);
    case Id::kAuthenticate:
      return authenticate(context, std::move(call));
    case Id::kAuthUserGet:
      return read<api::AuthUserGetRequest>(context, std::move(call), answer_user);
    case Id::kAuthUserList:
      return read<api::AuthUserListRequest>(context, std::move(call), answer_users);
    case Id::kAuthRoleGet:
      return read<api::AuthRoleGetRequest>(context, std::move(call), answer_role);
    case Id::kAuthRoleList:
      return read<api::AuthRoleListRequest>(context, std::move(call), answer_roles);
    case Id::kAuthEnable:
      return propose_request<api::AuthEnableRequest>(context, std::move(call), Change::kEnable);
    case Id::kAuthDisable:
      return propose_request<api::AuthDisableRequest>(context, std::move(call), Change::kDisable);
    case Id::kAuthUserAdd:
      return hash_and_propose<api::AuthUserAddRequest>(context, call, Change::kUserAdd);
    case Id::kAuthUserChangePassword:
      return hash_and_propose<api::AuthUserChangePasswordRequest>(context, call, Change::kUserChangePassword);
    case Id::kAuthUserDelete:
      return propose_request<api::AuthUserDeleteRequest>(context, std::move(call), Change::kUserDelete);
    case Id::kAuthUserGrantRole:
      return propose_request<api::AuthUserGrantRoleRequest>(context, std::move(call), Change::kUserGrantRole);
    case Id::kAuthUserRevokeRole:
      return propose_request<api::AuthUserRevokeRoleRequest>(context, std::move(call),
                                                             Change::kUserRevokeRole);
    case Id::kAuthRoleAdd:
      return propose_request<api::AuthRoleAddRequest>(context, std::move(call), Change::kRoleAdd);
    case Id::kAuthRoleDelete:
      return propose_request<api::AuthRoleDeleteRequest>(context, std::move(call), Change::kRoleDelete);
    case Id::kAuthRoleGrantPermission:
      return propose_request<api::AuthRoleGrantPermissionRequest>(context, std::move(call),
                                                                  Change::kRoleGrantPermission);
    case Id::kAuthRoleRevokePermission:
      return propose_request<api::AuthRoleRevokePermissionRequest>(context, std::move(call),
                                                                   Change::kRoleRevokePermission);
    default:
      return call->finish(api::unknown_method(call->method().path));
  }
}

}  // namespace quorate::server::users
