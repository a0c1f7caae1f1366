// Ends the open streams that a plugin no longer allows (docs/adr/0045-revoking-streams.md). It verifies each
// token again when its verdict expires, and authorizes the streams again when a policy has changed.
//
// [loop] The work is spread over iterations of the loop.
#pragma once

#include <deque>
#include <map>

#include "quorate/auth.h"
#include "runtime/scope.h"
#include "server/member/member_env.h"
#include "server/member/replication.h"
#include "server/rpc/call.h"
#include "server/state/replicated_state.h"

namespace quorate::server {

class CallRegistry;
class StreamRecheck {
 public:
  StreamRecheck(const MemberEnv& env, ReplicatedState& state, const Late<MemberHealth>& member_health,
                CallRegistry& calls);

  // A request of the call was allowed. Ends the call if its token has named another principal before.
  void on_allowed(Call& call);
  // Twice a second.
  void tick();

 private:
  struct Token {
    Principal principal;
    std::vector<plugin::Ref<Call>> calls;
    uint64_t due_ns = 0, give_up_ns = 0;
    std::string failure;      // of its last verification; empty after a success
    bool is_pending = false;  // it is queued, or being verified
    bool was_found = false;   // a simple token, in this member's table
  };
  using Tokens = std::map<std::string, Token>;
  struct Visit {
    plugin::Ref<Call> call;
    std::shared_ptr<const api::RpcError> error;  // null: authorize it again
    int64_t first_watch = INT64_MIN;
  };

  void check_token(Tokens::iterator entry);
  void verify_due();
  void accept(Token& token, const Principal& principal);
  void end_calls(Token& token, const api::RpcError& error);
  void log_ending(const Token& token);
  void check_policy();
  void schedule_visits();
  void make_visits();

  const MemberEnv& env_;
  ReplicatedState& state_;
  const Late<MemberHealth>& member_health_;
  CallRegistry& calls_;
  Tokens tokens_;
  std::deque<Tokens::iterator> due_;
  size_t verifying_ = 0;
  std::deque<Visit> visits_;
  bool is_scheduled_ = false;
  uint64_t policy_version_ = 0;
  uint64_t next_warning_ns_ = 0, suppressed_warnings_ = 0;
  Scope scope_;
};

}  // namespace quorate::server
