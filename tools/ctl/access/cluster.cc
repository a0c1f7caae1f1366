#include "tools/ctl/access/cluster.h"

#include <algorithm>
#include <future>
#include <span>

#include "client/internal/reason.h"
#include "quorate/auth.h"
#include "tools/ctl/private_files.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::access_control {
namespace {

using client::Code;
using client::Status;

// Concurrent changes share a sync of the log, and concurrent reads a round trip to the quorum.
constexpr size_t kMaxCalls = 32;

// Runs `call(0)` to `call(count - 1)`, up to kMaxCalls at once. Each thread stops at its first error.
std::vector<Status> call_all(size_t count, const std::function<Status(size_t)>& call) {
  std::vector<Status> results(count);
  const auto run = [&](size_t first) {
    for (size_t i = first; i < count; i += kMaxCalls)
      if (results[i] = call(i); !results[i].ok()) return;
  };
  std::vector<std::future<void>> threads;
  for (size_t i = 1; i < std::min(count, kMaxCalls); ++i)
    threads.push_back(std::async(std::launch::async, run, i));
  run(0);
  for (std::future<void>& thread : threads) thread.get();
  return results;
}

bool is_refused_token(const Status& status) {
  return status.code == Code::kUnauthenticated || client::reason_of(status) == client::Reason::kTokenRefused;
}

// ---- Reading

void check_read(const Status& status) {
  if (is_refused_token(status))
    throw Failure(kError, describe(status) + "; log in with --user, or with --cert and --key");
  check_permitted(status, "the role quorate:monitor or root");
}

// Without the state.
Listing read_auth_status(const Context& context) {
  pb::AuthStatusResponse response;
  const Status status = context.try_call("Auth/AuthStatus", pb::AuthStatusRequest(), response);
  if (status.code == Code::kUnimplemented) return {};
  check_read(status);
  return {{}, response.authrevision(), !response.enabled()};
}

Status read_role(const Context& context, const std::string& name, Role* role) {
  pb::AuthRoleGetRequest request;
  request.set_role(name);
  pb::AuthRoleGetResponse response;
  Status status = context.try_call("Auth/RoleGet", request, response);
  for (const authpb::Permission& permission : response.perm()) {
    const int type = permission.permtype();
    role->add({permission.key(), permission.range_end()},
              authpb::Permission::Type_IsValid(type) ? static_cast<Allow>(type + 1) : kNothing);
  }
  return status;
}

Status read_user(const Context& context, const std::string& name, std::set<std::string>* roles) {
  pb::AuthUserGetRequest request;
  request.set_name(name);
  pb::AuthUserGetResponse response;
  Status status = context.try_call("Auth/UserGet", request, response);
  roles->insert(response.roles().begin(), response.roles().end());
  return status;
}

// Nothing if a user or a role was deleted meanwhile.
std::optional<State> read_state(const Context& context) {
  pb::AuthRoleListResponse roles;
  pb::AuthUserListResponse users;
  check_read(context.try_call("Auth/RoleList", pb::AuthRoleListRequest(), roles));
  check_read(context.try_call("Auth/UserList", pb::AuthUserListRequest(), users));
  State state;
  std::vector<std::function<Status()>> reads;
  for (const std::string& name : roles.roles())
    if (name != kRoot)
      reads.emplace_back([&, role = &state.roles[name]] { return read_role(context, name, role); });
  for (const std::string& name : users.users())
    if (name != kRoot)
      reads.emplace_back([&, held = &state.users[name]] { return read_user(context, name, held); });
  for (const Status& status : call_all(reads.size(), [&](size_t i) { return reads[i](); })) {
    if (status.code == Code::kFailedPrecondition) return std::nullopt;
    check_read(status);
  }
  return state;
}

// ---- Changing

Status send_step(const Context& context, const Step& step) {
  pb::AuthEnableResponse header;  // all that the response to any change has
  const auto named = [&](const char* method, auto request, const std::string& name) {
    request.set_name(name);
    return context.try_call(method, request, header);
  };
  const auto with_role = [&](auto request) {
    request.set_role(step.role);
    return request;
  };
  switch (step.kind) {
    case Step::kAddUser: {
      // The hash saves a member 60 ms of bcrypt. etcd ignores it, and would accept an empty password.
      pb::AuthUserAddRequest request;
      request.set_hashedpassword(std::string(kLockedPasswordHash));
      request.set_password(random_text(2));
      request.mutable_options()->set_no_password(false);
      return named("Auth/UserAdd", request, step.user);
    }
    case Step::kDeleteUser:
      return named("Auth/UserDelete", pb::AuthUserDeleteRequest(), step.user);
    case Step::kAddRole:
      return named("Auth/RoleAdd", pb::AuthRoleAddRequest(), step.role);
    case Step::kDeleteRole:
      return context.try_call("Auth/RoleDelete", with_role(pb::AuthRoleDeleteRequest()), header);
    case Step::kGrantRole: {
      auto request = with_role(pb::AuthUserGrantRoleRequest());
      request.set_user(step.user);
      return context.try_call("Auth/UserGrantRole", request, header);
    }
    case Step::kRevokeRole:
      return named("Auth/UserRevokeRole", with_role(pb::AuthUserRevokeRoleRequest()), step.user);
    case Step::kPermit: {
      pb::AuthRoleGrantPermissionRequest request;
      request.mutable_perm()->set_permtype(static_cast<authpb::Permission::Type>(step.allow - 1));
      request.mutable_perm()->set_key(step.range.key);
      request.mutable_perm()->set_range_end(step.range.end);
      return named("Auth/RoleGrantPermission", request, step.role);
    }
    case Step::kForbid:
      break;
  }
  auto request = with_role(pb::AuthRoleRevokePermissionRequest());
  request.set_key(step.range.key);
  request.set_range_end(step.range.end);
  return context.try_call("Auth/RoleRevokePermission", request, header);
}

class PlanRunner {
 public:
  PlanRunner(const Context& context, std::optional<uint64_t> revision, size_t steps)
      : context_(context), revision_(revision), steps_(steps) {}

  // A batch grows only while it is quick, so that slow steps do not time out behind one another.
  void run(std::span<const Step> stage) {
    constexpr std::chrono::milliseconds kQuick(250);
    for (size_t size = 1; !stage.empty();) {
      const auto start = std::chrono::steady_clock::now();
      const std::span<const Step> batch = stage.first(std::min(size, stage.size()));
      run_batch(batch);
      stage = stage.subspan(batch.size());
      const bool is_quick = std::chrono::steady_clock::now() - start < kQuick;
      size = std::clamp<size_t>(is_quick ? 2 * size : size / 2, 1, kMaxCalls);
    }
  }

  std::optional<uint64_t> finish(const State& target) {
    // A caller that has given up the role root may not read the result.
    pb::AuthUserListResponse users;
    if (context_.try_call("Auth/UserList", pb::AuthUserListRequest(), users).code == Code::kPermissionDenied)
      return revision_;
    if (!make_plan(list_access(context_).state, target, "").empty()) throw interference();
    return revision_;
  }

  std::string progress() const {
    return done_ == 0 ? "No change is known to have been made"
                      : std::to_string(done_) + " of " + std::to_string(steps_) + " changes were made";
  }

 private:
  static Failure interference() { return {kError, "another client has changed users or roles meanwhile"}; }

  void check_revision() const {
    if (revision_ && read_auth_status(context_).revision != revision_) throw interference();
  }

  void run_batch(std::span<const Step> batch) {
    check_revision();
    std::vector<Status> results =
        call_all(batch.size(), [&](size_t i) { return send_step(context_, batch[i]); });
    for (size_t i = 0; i < batch.size(); ++i) {
      // Each change ends all JWTs, so the steps of a batch can refuse one another.
      if (is_refused_token(results[i])) results[i] = send_step(context_, batch[i]);
      if (!results[i].ok()) continue;
      bar_.set(++done_, steps_);
      if (revision_) ++*revision_;
    }
    for (size_t i = 0; i < batch.size(); ++i) {
      if (results[i].code == Code::kPermissionDenied) check_permitted(results[i], "the role root");
      const Step& step = batch[i];
      check(results[i], kError,
            step.user.empty() ? "cannot change the role " + go_quote(step.role)
                              : "cannot change the user " + go_quote(step.user));
    }
  }

  const Context& context_;
  std::optional<uint64_t> revision_;  // as it must be after the steps so far
  const size_t steps_;
  size_t done_ = 0;
  ProgressBar bar_{"Applying"};
};

}  // namespace

Listing list_access(const Context& context) {
  constexpr int kAttempts = 3;
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    Listing listing = read_auth_status(context);
    std::optional<State> state = read_state(context);
    const bool is_stable = listing.revision ? read_auth_status(context).revision == listing.revision
                                            : read_state(context) == state;
    if (!state || !is_stable) continue;
    listing.state = std::move(*state);
    return listing;
  }
  throw Failure(kError, "users or roles keep changing; try again when the other client has finished");
}

std::optional<uint64_t> run_plan(const Context& context, const Listing& start, const State& target,
                                 const std::vector<Stage>& plan) {
  PlanRunner runner(context, start.revision, count_steps(plan));
  try {
    for (const Stage& stage : plan) runner.run(stage);
    return runner.finish(target);
  } catch (const Failure& failure) {
    throw Failure(failure.exit_code(),
                  join({failure.what(), runner.progress(), "Make a new plan, and apply it"}, ". "));
  }
}

}  // namespace quorate::ctl::access_control
