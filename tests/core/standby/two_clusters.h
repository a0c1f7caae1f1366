// A source of three members (0 to 2) and its standby of three (3 to 5), on one virtual network.
#pragma once

#include <gtest/gtest.h>

#include "api/messages.h"
#include "api/messages_standby.h"
#include "server/server.h"
#include "support/cluster_rig.h"

namespace quorate::test {

inline constexpr uint64_t kMillisecond = 1'000'000, kSecond = 1'000'000'000;
inline constexpr size_t kSource = 0, kStandby = 3, kMembers = 6, kRival = 6;
using api::MethodId;
using server::StandbyRole;

class TwoClusters {
 public:
  explicit TwoClusters(uint64_t seed = 1);

  ClusterRig rig;
  wire::Arena arena;  // of all responses

  void start_source();
  // The users root and app, whose passwords are their names. app may use the prefix "k".
  void enable_auth();
  std::string snapshot(size_t member = kSource);
  // Waits until it has compared hashes, unless it breaks.
  void start_standby(const std::string& snapshot);
  void start_standby() { start_standby(snapshot()); }
  // A second standby, of the one member kRival.
  void start_rival();
  // Replaces the source with a cluster that is restored from the snapshot.
  void restore_source(const std::string& snapshot);

  server::Server& replica(size_t i) { return static_cast<server::Server&>(*rig.member(i).node); }
  // Waits for one. `first`: kSource or kStandby.
  size_t leader(size_t first);
  size_t follower(size_t first) { return first + (leader(first) + 1) % 3; }
  const server::StandbyState& state() { return replica(leader(kStandby)).state().standby; }
  bool wait(const std::function<bool()>& condition, uint64_t ns = 30 * kSecond) {
    return rig.time.run_until(condition, ns);
  }
  // For all running members of the standby.
  bool wait_for_role(StandbyRole role);
  // Between one member and the three from `first` on, in both directions.
  void cut(size_t member, size_t first);
  void cut_link();

  // Without a user, as root if authentication is enabled.
  std::string token(size_t member, const std::string& user = "root");
  template <typename Request>
  plugin::Ref<RemoteCall> send(size_t member, MethodId method, const Request& request,
                               const std::string& token, uint64_t timeout_ns = 60 * kSecond) {
    auto call = rig.client().open(rig.member(member).client_url, api::method(method).path, timeout_ns);
    call->token = token;
    call->send(request);
    if (method != MethodId::kWatch) call->half_close();
    return call;
  }
  // Runs until the call has ended. `error` is then its text, or empty.
  template <typename Response, typename Request>
  Response ask(size_t member, MethodId method, const Request& request, const std::string& user = "root") {
    const std::string login = method == MethodId::kAuthenticate ? "" : token(member, user);
    plugin::Ref<RemoteCall> call;
    // A connection to a member that has restarted breaks when it is used.
    for (int tries = 0; tries < 2 && (!call || !call->answered()); ++tries) {
      call = send(member, method, request, login);
      wait([&] { return call->ended; }, 120 * kSecond);
    }
    error = call->ok() ? "" : call->text + " (" + std::string(api::name_of(call->code)) + ")";
    return call->ok() ? call->template reply<Response>(arena) : Response();
  }
  std::string error;

  // The revision; 0: it failed.
  int64_t put(size_t member, std::string_view key, std::string_view value = "v", int64_t lease = 0,
              const std::string& user = "root");
  std::string get(size_t member, std::string_view key, const std::string& user = "root");
  int64_t grant(size_t member, int64_t ttl, int64_t id = 0);
  void compact(size_t member, int64_t revision);
  void set_alarm(size_t member, uint64_t id, bool is_raised);
  // The blockers, one to a line, or the error.
  std::string promote(const api::StandbyPromoteRequest& request = {}, std::optional<size_t> member = {});
  std::string check();
  // Everything that a standby copies.
  std::string contents(size_t member);

 private:
  std::string blockers_of(const api::StandbyResponse& response) const;

  bool has_auth_ = false;
};

inline testing::AssertionResult has(const std::string& text, std::string_view part) {
  if (text.find(part) != text.npos) return testing::AssertionSuccess();
  return testing::AssertionFailure() << '"' << text << "\" lacks \"" << part << '"';
}

}  // namespace quorate::test
