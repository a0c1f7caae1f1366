// Counts what this member's own clients ask of it, and holds them to their limits. Calls from peers, and
// those that a member makes or proxies for a client, pass untouched: they were counted where the client
// called.
//
// [loop]
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "auth/identity.h"
#include "flow/budget.h"
#include "load/limiter.h"
#include "load/meter.h"
#include "quorate/runtime.h"
#include "server/member/member_env.h"
#include "server/rpc/call.h"
#include "server/state/replicated_state.h"
#include "watch/hub.h"

namespace quorate::telemetry {
class MetricsWriter;
}

namespace quorate::server {

// The error for a caller that is over its limit.
api::RpcError over_limit();

// The user, else the name in the certificate, else empty.
inline std::string_view user_of(const Caller& caller) {
  if (caller.identity) return caller.identity->principal.name;
  return caller.credentials ? std::string_view(caller.credentials->certificate_name) : std::string_view();
}

class ClientLoad {
  using OpenWatches = std::map<std::string, uint64_t, std::less<>>;
  using WatchOwners = std::map<std::pair<std::string, std::string>, uint64_t>;  // by user and address

 public:
  using Done = UniqueFunction<void(const std::optional<api::RpcError>&)>;

  // Whose watches a call has: its caller as of the first, since a login may change the name. Valid while one
  // is open. Only a pointer, because every watch may have a call of its own.
  using WatchOwner = WatchOwners::value_type*;

  ClientLoad(const MemberEnv& env, const ReplicatedState& state, Late<watch::Hub>& hub);

  void set_limits(CallerLimits limits);

  // ---- Admission, of a request that is authorized
  bool has_limits() const { return limiter_.is_active(); }
  // `usage` lives until `done` has run or is dropped. `done` may run before this returns, and does not run if
  // the call ends first. It gets over_limit() if the request is refused.
  void admit(plugin::Ref<Call> call, CallUsage* usage, Done done);
  // False: a limit may apply to the caller's user, and this member could not establish who that is.
  bool knows_limits_of(const Call& call, const CallUsage& usage) const;
  // Charges a response of that size, or a stream's responses so far. False: not now; see hold_response().
  bool may_respond(const Call& call, CallUsage* usage, uint64_t bytes) {
    constexpr uint64_t kSmallResponse = 4096;
    return bytes <= kSmallResponse || !has_limits() || fits_limits(call, usage, bytes);
  }
  // Refuses a unary read. A write has had its effect, and a stream has begun: for them `again` runs once the
  // response may go, unless the call ends first. `usage` lives as long as the call.
  void hold_response(plugin::Ref<Call> call, CallUsage* usage, uint64_t bytes, Task again);
  // Charges history for a watch. False: the caller must first pay for what it has got.
  bool may_replay(const Call& call, uint64_t bytes);
  uint64_t max_replay_bytes(const Call& call);  // in one response
  bool may_watch(const Call& call, std::string_view key);

  // ---- Counting
  // A request has got its response, or has failed. `took_ns`: without a limit's delay; 0 for a stream.
  // `counted_bytes` of the response have been given to add() as they left.
  void on_request_end(const Call& call, const CallUsage& usage, uint64_t took_ns, uint64_t counted_bytes = 0);
  // Of an open stream, or of a long response.
  void add(const Call& call, std::string_view key, const load::Counts& counts);
  // `owner` is what this returned for the call's other open watches, or null if it has none.
  WatchOwner open_watch(const Call& call, std::string_view key, WatchOwner owner);
  void close_watch(std::string_view key, WatchOwner owner);
  // The limits count so many as closed at once. The result, unless it is empty, takes the key of each.
  std::function<void(std::string_view key)> close_watches(uint64_t count, WatchOwner owner);
  void count_behind(std::string_view key, WatchOwner owner);  // for the next report

  load::Report report(load::Order order, bool totals);
  void write_metrics(telemetry::MetricsWriter* out) const;
  // Logs once when limits name users or roles that do not exist, or while authentication is disabled.
  void check_identities();

 private:
  void count_down_watches(uint64_t count, WatchOwner owner);
  struct Waiting;
  load::Client client_of(const Call& call) const;
  bool fits_limits(const Call& call, CallUsage* usage, uint64_t bytes);
  bool is_refusable(const Call& call, const CallUsage& usage) const;
  void attempt(std::unique_ptr<Waiting> waiting);
  void check_names();
  void log_excess(const load::Client& client, const load::Verdict& verdict);

  const MemberEnv& env_;
  const ReplicatedState& state_;
  Late<watch::Hub>& hub_;
  load::Meter meter_;
  load::Limiter limiter_;
  WatchOwners watch_owners_;
  OpenWatches watches_of_users_, watches_of_addresses_;
  const plugin::Ref<flow::Budget> waiting_memory_;
  uint64_t delayed_ = 0, refused_ = 0, reported_ = 0;
  uint64_t log_second_ = 0, lines_in_second_ = 0;
  bool has_warned_of_identities_ = false, has_checked_names_ = false;
};

}  // namespace quorate::server
