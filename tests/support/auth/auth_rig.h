// Three members on virtual time, and a client that logs in.
#pragma once

#include <gtest/gtest.h>

#include "api/messages.h"
#include "server/server.h"
#include "support/cluster_rig.h"

namespace quorate::test {

using Id = api::MethodId;
using Type = api::Permission::Type;
using CallRef = plugin::Ref<RemoteCall>;

inline constexpr uint64_t kSecond = 1'000'000'000;
inline constexpr std::string_view kNoEnd("\0", 1);
inline constexpr char kDenied[] = "etcdserver: permission denied";
inline constexpr char kAnonymous[] = "etcdserver: user name is empty";
inline constexpr char kBadToken[] = "etcdserver: invalid auth token";
inline constexpr char kBadLogin[] = "etcdserver: authentication failed, invalid user ID or password";

inline bool has(const std::string& text, std::string_view part) {
  return text.find(part) != std::string::npos;
}

class AuthTest : public testing::Test {
 protected:
  void start() {
    rig.start_all();
    ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  }
  // Starts the cluster, enables authentication and logs root in.
  void start_secured() {
    start();
    add_user("root");
    ASSERT_EQ(as("", Id::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = "root", .role = "root"}),
              "");
    ASSERT_EQ(as("", Id::kAuthEnable, api::AuthEnableRequest()), "");
    root = login("root");
  }
  server::Server& replica(size_t i) { return static_cast<server::Server&>(*rig.member(i).node); }

  CallRef open(const std::string& token, Id method) {
    CallRef call = rig.client().open(rig.member(member).client_url, api::method(method).path);
    call->token = token;
    return call;
  }
  // Runs a call until its end, or a stream's first message. Returns the error's text; empty: success.
  std::string send(const std::string& token, Id method, const plugin::Buffer& request) {
    last = open(token, method);
    last->write(request);
    const bool unary = api::method(method).kind == api::MethodKind::kUnary;
    if (api::method(method).kind != api::MethodKind::kBidi) last->half_close();
    if (!wait([&] { return last->ended || (!unary && !last->messages.empty()); })) return "no response";
    if (method == Id::kWatch && !last->ended) {
      const std::string_view reason = last->reply<api::WatchResponse>(arena).cancel_reason;
      return std::string(reason.empty() ? reason : reason.substr(reason.find("etcdserver")));
    }
    return last->text;
  }
  template <typename Request>
  std::string as(const std::string& token, Id method, const Request& request) {
    return send(token, method, wire::encode_to_buffer(request));
  }
  std::string put(const std::string& token, std::string_view key, int64_t lease = 0) {
    return as(token, Id::kKVPut, api::PutRequest{.key = key, .value = "secret value", .lease = lease});
  }
  std::string get(const std::string& token, std::string_view key, std::string_view end = {}) {
    return as(token, Id::kKVRange, api::RangeRequest{.key = key, .range_end = end});
  }
  std::string watch(const std::string& token, std::string_view key, std::string_view end = {}) {
    return send(token, Id::kWatch, watch_request(key, end));
  }
  static plugin::Buffer watch_request(std::string_view key, std::string_view end = {}) {
    const api::WatchCreateRequest create{.key = key, .range_end = end};
    api::WatchRequest request;
    request.set_create_request(&create);
    return wire::encode_to_buffer(request);
  }
  bool wait(const std::function<bool()>& condition, uint64_t timeout = 10 * kSecond) {
    return rig.time.run_until(condition, timeout);
  }

  static std::string password_of(std::string_view user) { return std::string("canary-of-").append(user); }
  std::string try_login(std::string_view user, std::string_view password) {
    return as("", Id::kAuthenticate, api::AuthenticateRequest{.name = user, .password = password});
  }
  std::string token() { return std::string(last->reply<api::AuthenticateResponse>(arena).token); }
  std::string login(std::string_view user) {
    EXPECT_EQ(try_login(user, password_of(user)), "");
    return token();
  }
  void add_user(std::string_view name) {
    EXPECT_EQ(
        as(root, Id::kAuthUserAdd, api::AuthUserAddRequest{.name = name, .password = password_of(name)}), "");
  }
  void grant(std::string_view role, Type type, std::string_view key, std::string_view end = {}) {
    const api::Permission permission{.permType = type, .key = key, .range_end = end};
    EXPECT_EQ(as(root, Id::kAuthRoleGrantPermission,
                 api::AuthRoleGrantPermissionRequest{.name = role, .perm = &permission}),
              "");
  }
  void revoke(std::string_view role, std::string_view key, std::string_view end = {}) {
    EXPECT_EQ(as(root, Id::kAuthRoleRevokePermission,
                 api::AuthRoleRevokePermissionRequest{.role = role, .key = key, .range_end = end}),
              "");
  }
  // A user with an empty role of the same name. Returns a token.
  std::string user_with_role(std::string_view name) {
    add_user(name);
    EXPECT_EQ(as(root, Id::kAuthRoleAdd, api::AuthRoleAddRequest{.name = name}), "");
    EXPECT_EQ(as(root, Id::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = name, .role = name}),
              "");
    return login(name);
  }
  void lease_with_key(int64_t id, std::string_view key, int64_t ttl = 3600) {
    EXPECT_EQ(as(root, Id::kLeaseGrant, api::LeaseGrantRequest{.TTL = ttl, .ID = id}), "");
    EXPECT_EQ(put(root, key, id), "");
  }

  void set_root_role(std::string_view user, bool granted) {
    EXPECT_EQ(
        granted
            ? as(root, Id::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = user, .role = "root"})
            : as(root, Id::kAuthUserRevokeRole, api::AuthUserRevokeRoleRequest{.name = user, .role = "root"}),
        "");
  }
  void change_password(std::string_view name) {
    const std::string password = password_of(name);
    EXPECT_EQ(as(root, Id::kAuthUserChangePassword,
                 api::AuthUserChangePasswordRequest{.name = name, .password = password}),
              "");
  }

  // ---- Members with stale state. Each leaves `member` at the leader.
  size_t a_follower() { return (rig.leader() + 1) % 3; }
  // The member catches up, and then hears nothing from the leader for less than an election timeout.
  void delay(size_t i) {
    member = rig.leader();
    EXPECT_TRUE(wait(
        [&] { return replica(i).state().store().applied() == replica(member).state().store().applied(); }));
    const std::string from = rig.member(member).name, to = rig.member(i).name;
    rig.net.block(from, to);
    rig.client_machine().at(rig.client_machine().clock().monotonic_ns() + kSecond / 4,
                            [this, from, to] { rig.net.unblock(from, to); });
  }
  // The member applies nothing more.
  void fill_disk(size_t i) {
    member = rig.leader();
    rig.member(i).files->set_part_quota("/wal/", rig.member(i).files->used("/wal/"));
    const std::string large(30'000, 'x');
    for (int n = 0; n < 200 && !replica(i).replication().member_health->must_proxy(); ++n)
      ASSERT_EQ(as(root, Id::kKVPut, api::PutRequest{.key = "fill", .value = large}), "");
    ASSERT_TRUE(replica(i).replication().member_health->must_proxy());
  }
  // The fourth member.
  void add_member(bool is_learner) {
    start_member(is_learner, NodeOptions().snapshot_bytes_per_second);
    ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  }
  void start_member(bool is_learner, uint64_t snapshot_bytes_per_second) {
    rig.time.run_for(6 * kSecond);  // a change of members needs connections that have lasted
    ClusterRig::Member& fresh = rig.add_machine();
    std::string_view url = fresh.peer_url;
    ASSERT_EQ(as(root, Id::kClusterMemberAdd,
                 api::MemberAddRequest{.peerURLs = {&url, 1}, .isLearner = is_learner}),
              "");
    fresh.options.join_existing = true;
    fresh.options.initial_cluster = rig.member(0).options.initial_cluster;
    fresh.options.initial_cluster.push_back({fresh.name, {fresh.peer_url}});
    fresh.options.snapshot_bytes_per_second = snapshot_bytes_per_second;
    ASSERT_TRUE(rig.start(3).ok());
  }

  ClusterRig rig{{.seed = 7}};
  size_t member = 0;  // that is called
  std::string root;   // token
  CallRef last;
  wire::Arena arena;
};

}  // namespace quorate::test
