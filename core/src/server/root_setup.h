// Creates the user root and enables authentication in a cluster that is founded with a root password
// (docs/adr/0038-root-password.md). Until that is done, the member serves no client.
//
// [loop], except the functions for the data directory, which block.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "server/member/member_env.h"
#include "server/member/member_status.h"
#include "server/member/replication.h"
#include "server/state/replicated_state.h"

namespace quorate::server {

// Records the pending set-up of a member that is about to be founded, or drops a leftover one. Durable when
// it returns.
plugin::Status save_root_setup(const MemberEnv& env, bool is_founder);
// Begins the set-up in the status, if the data directory has a pending one.
plugin::Status load_root_setup(const MemberEnv& env, MemberStatus& status);

// The member was given a root password, and its cluster is open all the same.
bool is_root_password_unused(const MemberEnv& env, const MemberStatus& status, const auth::AuthStore& auth);
// And the member is a founder of that cluster, which has never had users and never was a standby. A member
// that has joined is left out, because it cannot tell whether its cluster began with a restore.
bool is_root_password_late(const MemberEnv& env, const MemberStatus& status, const ReplicatedState& state);

class RootSetup {
 public:
  struct Parts {
    const MemberEnv& env;
    MemberStatus& status;
    const ReplicatedState& state;
    Late<Proposals>& proposals;
  };
  struct Hooks {
    std::function<bool()> is_caught_up;
    std::function<void()> on_done;  // a pending set-up has ended, with or without success
  };
  RootSetup(const Parts& parts, Hooks hooks) : parts_(parts), hooks_(std::move(hooks)) {}

  bool is_pending() const { return parts_.status.is_root_setup_pending(); }
  // The member has caught up. Only the first call has an effect.
  void start();
  void close();

 private:
  void step();
  void step_later();
  std::optional<std::string> next_change() const;
  void finish();
  void warn_if_open() const;

  const Parts parts_;
  const Hooks hooks_;
  TimerId timer_ = 0;
  bool has_started_ = false;
  std::string last_error_;  // that was logged
};

}  // namespace quorate::server
