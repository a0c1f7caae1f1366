// Decides, for the Dispatcher, whether a request may be served: establishes the caller's identity, checks the
// request against auth/policy.h, asks the plugins that may deny it, and writes the audit record.
//
// A member's users and roles may be stale, so each route of a request has a check against current state
// (docs/adr/0013-authorization.md):
//   - A denial becomes final only after a read barrier.
//   - A linearizable read is checked again if they changed during its barrier.
//   - A write is checked by the leader that appends its entry, and again when that is applied.
//   - A request to the leader carries its caller, whom the leader checks (relay.h).
//   - The leader decides for a member that cannot follow the log, and on administration that a follower
//     serves itself. Only if it does not respond does the member go by what it knows.
//
// [loop]
#pragma once

#include <optional>
#include <string>

#include "auth/policy.h"
#include "server/member/member_env.h"
#include "server/member/member_status.h"
#include "server/member/raft_storage.h"
#include "server/member/replication.h"
#include "server/replication/proxyable.h"
#include "server/rpc/call.h"
#include "server/state/entry.h"
#include "server/state/replicated_state.h"

namespace quorate::server {

// Begins the text of the error Unavailable, if an authorizer cannot decide yet.
inline constexpr std::string_view kUndecidedText = "etcdserver: cannot authorize the request yet: ";

class Authorizer {
 public:
  struct Parts {
    const MemberEnv& env;
    const MemberStatus& status;
    const ReplicatedState& state;
    auth::TokenTable& tokens;
    const Late<raft::RaftCore>& raft;
    const Late<MemberHealth>& member_health;
    const Late<Cluster>& cluster;
    Late<ReadBarriers>& reads;
  };
  using Denial = std::optional<api::RpcError>;
  using Done = UniqueFunction<void(const Denial&)>;

  explicit Authorizer(const Parts& parts) : parts_(parts) {}

  // False: the call's requests are allowed, and there is nothing to record.
  bool applies_to(const Call& call) const;
  // Admits a unary request, or one message of a stream, whose token is verified anew. `done` may run before
  // this returns, and does not run if the call ends first.
  void authorize(plugin::Ref<Call> call, plugin::Buffer request, ProxyableDone done);
  // The same when the state is known to be current. Only a denial is recorded.
  void authorize_again(plugin::Ref<Call> call, plugin::Buffer request, Done done);
  // The same after a wait, but only if users or roles have changed since the call was last checked.
  template <typename Then>
  void check_after_wait(Call& call, const plugin::Buffer& request, Then done) {
    if (is_still_allowed(call)) return done(Denial());
    authorize_again(plugin::Ref<Call>::share(&call), request, std::move(done));
  }
  // For an admitted call that turns out to touch more: those keys that `request` would.
  Denial check_also(Call& call, plugin::Buffer request);
  // Returns whether the caller's roles would allow another request. It asks no plugin, and is not audited.
  bool has_rights_for(const Call& call, api::MethodId method, const plugin::Buffer& request) const;
  // The same for another request of the call's method, which the plugins must allow, too.
  bool would_allow(const Call& call, const plugin::Buffer& request);
  // Whether a stream that is reading these keys may go on.
  Denial check_read(Call& call, std::string_view key, std::string_view range_end);
  // Denies, with Unavailable, a client's stream whose login had another password than its user has now.
  // check_read() includes it.
  Denial check_password(const Call& call) const;
  // Whether check_read() would deny only because a role's permissions were edited: by the latest change, or
  // with `is_suspended` by an earlier one. Not audited.
  bool awaits_role_edit(const Call& call, std::string_view key, std::string_view range_end,
                        bool is_suspended);
  // Whether the plugins let a Lock or Campaign call go on waiting.
  Denial check_lock(UnaryCall& call);
  // On the leader: what applying does not check of an entry, whichever member has admitted it.
  Denial check_entry(const EntryView& entry) const;

  // Whether a plugin would deny requests, but is not asked because authentication is disabled.
  bool has_inactive_plugin() const;
  // Logs that, once each time that it becomes true.
  void check_plugins();

  // The data directory is gone, and no other member leads. A login cannot go through the log then, but the
  // operator needs one to save what only this process still has.
  bool logs_in_locally() const;
  void add_local_token(std::string_view token, Principal principal);

  // ---- Records
  // An admitted request has failed, which may be by a later check.
  void on_failed(const Call& call, const plugin::Buffer& request, const api::RpcError& error);
  // `cause` is a plugin's reason for the denial. It goes only to the log.
  void on_login(const Call& call, Principal principal, const Denial& denial, std::string_view cause = {});

 private:
  struct Pending;
  bool is_still_allowed(const Call& call) const;
  void decide(std::unique_ptr<Pending> pending);
  void conclude(Pending& pending, const auth::Access& access, Denial denial);
  void verify_token(std::unique_ptr<Pending> pending);
  void after_barrier(std::unique_ptr<Pending> pending, Denial otherwise);
  void ask_leader(std::unique_ptr<Pending> pending);
  bool state_may_be_stale(const Call& call) const;
  bool has_other_leader() const;
  bool needs_leader(const Call& call, const auth::Access& access) const;
  Denial identify(Call& call, bool rechecks_token);
  Denial adopt(Call& call, Principal principal, std::string_view method);
  Denial check(const Call& call, const auth::Access& access) const;
  Denial ask_plugins(const Call& call, api::MethodId method, const auth::Access& access);
  void audit(const Call& call, std::string_view request, const auth::Access& access, const Denial& denial);
  void warn(const Call& call, std::string_view message, std::string_view reason, std::string_view user = {},
            std::string_view cause = {});

  const Parts parts_;
  uint64_t next_warning_ns_ = 0;
  uint64_t suppressed_warnings_ = 0;
  bool has_warned_of_plugin_ = false;
};

}  // namespace quorate::server
