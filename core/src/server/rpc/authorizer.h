// Decides, for the Dispatcher, whether a request may be served: establishes the caller's identity, checks the
// request against auth/policy.h, asks the plugins that may deny it, and writes the audit record.
//
// A follower's users and roles may be stale. So a denial becomes final only after a read barrier, a
// linearizable read is checked again if they changed during its barrier, and a write is checked again when
// its entry is applied.
//
// [loop]
#pragma once

#include <optional>
#include <string>

#include "auth/policy.h"
#include "auth/tokens.h"
#include "server/rpc/call.h"

namespace quorate::server {

struct Replica;

class Authorizer {
 public:
  using Denial = std::optional<api::RpcError>;
  using Done = UniqueFunction<void(const Denial&)>;

  explicit Authorizer(Replica& replica) : replica_(replica) {}

  // False: the call's requests are allowed, and there is nothing to record.
  bool applies_to(const Call& call) const;
  // `done` may run before this returns, and does not run if the call ends first. It always runs at once
  // unless `may_wait`.
  void authorize(plugin::Ref<Call> call, plugin::Buffer request, bool may_wait, Done done);
  // The same for a request that was allowed before, if the state is known to be current.
  void authorize_again(plugin::Ref<Call> call, plugin::Buffer request, Done done);
  // Whether a stream that is reading these keys may go on.
  Denial check_read(Call& call, std::string_view key, std::string_view range_end);

  // ---- Logins. `address` is the client's, without the port.
  bool may_try_login(const std::string& address) const;
  // `counts`: the credentials were wrong.
  void on_login(const Call& call, const std::string& address, std::string_view name, const Denial& denial,
                bool counts);

 private:
  struct Pending;
  void decide(std::unique_ptr<Pending> pending);
  void verify_token(std::unique_ptr<Pending> pending);
  void after_barrier(std::unique_ptr<Pending> pending, Denial otherwise);
  bool state_may_be_stale(const Call& call) const;
  Denial identify(Call& call);
  Denial adopt(Call& call, Principal principal, std::string_view method);
  Denial check(const Call& call, const auth::Access& access) const;
  Denial ask_plugins(const Call& call, const auth::Access& access);
  void audit(const Call& call, const auth::Access& access, const Denial& denial,
             std::string_view login_name = {});
  void warn(const Call& call, std::string_view message, std::string_view reason, std::string_view user = {});

  Replica& replica_;
  auth::LoginLimiter logins_;
  uint64_t next_warning_ns_ = 0;
  uint64_t suppressed_warnings_ = 0;
};

}  // namespace quorate::server
