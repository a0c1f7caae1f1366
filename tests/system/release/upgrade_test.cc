// A release's binary and plugin files beside the current ones. scripts/soak.d/30-upgrade builds the last
// release and names its build tree in QUORATE_OLD_BUILD.
#include <gtest/gtest.h>

#include <filesystem>
#include <iostream>
#include <set>

#include "support/cluster/cluster.h"
#include "support/cluster/load.h"
#include "support/plugins/slapd.h"
#include "system/release/client.h"

namespace quorate::test {
namespace {

constexpr char kDenied[] = "etcdserver: permission denied";

// The user app may read and write below /app/.
void add_users(const Server& server) {
  call_text(server, "RoleAdd", "name: 'team'");
  call_text(server, "RoleGrantPermission",
            "name: 'team' perm { permType: READWRITE key: '/app/' range_end: '/app0' }");
  add_user(server, "app", "team");
  enable_auth(server);
}

// A write that is authorized and forwarded like any other, and adds nothing to the load's history.
std::string delete_absent_key(const std::string& token, const Server& server, const std::string& prefix) {
  return try_as(token, server, "DeleteRange", "key: '" + prefix + "absent'");
}

// `member` serves a client as itself on each path to the leader. Logins and changes of roles go through
// `other`, which may be of the other version.
void check_caller_is_kept(const Server& member, const Server& other) {
  const std::string token = log_in(other, "app", password_of("app"));
  EXPECT_EQ(delete_absent_key(token, member, "/app/"), "ok");
  EXPECT_EQ(delete_absent_key("", member, "/app/"), "etcdserver: user name is empty");
  call_text(other, "RoleGrantPermission", "name: 'team' perm { permType: WRITE key: '/lent/absent' }");
  EXPECT_EQ(delete_absent_key(token, member, "/lent/"), "ok");
  call_text(other, "RoleRevokePermission", "role: 'team' key: '/lent/absent'");
  EXPECT_EQ(delete_absent_key(token, member, "/lent/"), kDenied);

  EXPECT_EQ(try_as(token, member, "LeaseGrant", "ID: 7 TTL: 600"), "ok");
  EXPECT_EQ(try_as(token, member, "LeaseTimeToLive", "ID: 7 keys: true"), "ok");
  EXPECT_EQ(try_as(token, member, "LeaseRevoke", "ID: 7"), "ok");
  EXPECT_EQ(try_as(token, member, "HashKV", ""), kDenied);
  call_text(member, "HashKV", "");
}

class Upgrade : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(!old_build_.empty() && std::filesystem::exists(old_binary()))
        << "QUORATE_OLD_BUILD must name a built release, with bin/quorate: run scripts/soak.d/30-upgrade";
  }
  void TearDown() override { set_default_token(""); }

  std::string old_binary() const { return old_build_ + "/bin/quorate"; }

  // Every engine and transport of the release, and both transports between members.
  std::vector<ServerSetup> members() const {
    const std::vector<std::string> flags = {"--enable-v2", "--bcrypt-cost=4",
                                            "--feature-gates=LeaseCheckpoint=true", "--index-records=on"},
                                   transports = {"transport-grpc", "transport-tcp", "transport-http"},
                                   engines = {"storage-rocksdb", "storage-leveldb", "storage-memory",
                                              "storage-lmdb"};
    std::vector<ServerSetup> all;
    all.reserve(engines.size());
    for (const std::string& engine : engines)
      all.push_back({flags, engine, transports, transports[all.size() % 2]});
    return all;
  }

  std::string plugin_file(const std::string& name) const {
    return std::filesystem::canonical(old_build_ + "/lib/quorate/plugins/lib" + name + ".so").string();
  }
  // Of plugins.toml.
  std::string section(const std::string& title, const std::string& name) const {
    return title + "\nplugin = \"" + name + "\"\npath = \"" + plugin_file(name) + "\"\n";
  }
  void expect_released_plugins(Server& server, const std::vector<std::string>& names) const {
    for (const std::string& name : names)
      EXPECT_NE(server.log().find(plugin_file(name)), std::string::npos)
          << name << " is not the released file";
  }

  bool restart(Cluster& cluster, size_t i) const {
    if (!cluster.restart(i)) return false;
    log_in_as_root(cluster[i]);
    return true;
  }

  // Writes a v2 key through each member, and finds all that were written so far on each.
  void check_users_and_v2_keys(Cluster& cluster) {
    for (size_t i = 0; i < cluster.size(); ++i) {
      SCOPED_TRACE("through " + cluster.name(i));
      check_caller_is_kept(cluster[i], cluster[(i + 1) % cluster.size()]);
      const std::string value = "value=v" + std::to_string(v2_keys_++);
      EXPECT_PRED_FORMAT2(testing::IsSubstring, "\n201 ",
                          call_v2(cluster[i], "app", "POST", "/app/log", value));
      EXPECT_PRED_FORMAT2(testing::IsSubstring, "\n401 ", call_v2(cluster[i], "app", "PUT", "/other", value));
    }
    const std::string everything = "/?recursive=true&sorted=true&quorum=true";
    const std::string tree = call_v2(cluster[0], "root", "GET", everything);
    for (int i = 0; i < v2_keys_; ++i)
      EXPECT_PRED_FORMAT2(testing::IsSubstring, "\"v" + std::to_string(i) + "\"", tree);
    EXPECT_PRED_FORMAT2(testing::IsNotSubstring, "/other", tree);
    for (size_t i = 1; i < cluster.size(); ++i)
      EXPECT_EQ(call_v2(cluster[i], "root", "GET", everything), tree);
  }

  void restart_each_member(Cluster& cluster, Load& load, const std::string& binary,
                           const std::set<size_t>& killed) {
    // Backwards: the clients of a stopped member go to the next one, so that restarted members get load.
    for (size_t i = cluster.size(); i-- > 0;) {
      SCOPED_TRACE("restarted " + cluster.name(i));
      if (killed.contains(i))
        cluster[i].kill9();
      else
        EXPECT_EQ(cluster[i].stop(), 0) << cluster[i].log();
      ASSERT_TRUE(load.progress(300)) << cluster.log();
      ASSERT_TRUE(restart(cluster, i)) << cluster.log();
      ASSERT_TRUE(std::filesystem::equivalent("/proc/" + std::to_string(cluster[i].process().pid()) + "/exe",
                                              binary));
      // Each version leads the other.
      for (size_t leader = 0; leader < cluster.size(); ++leader) {
        SCOPED_TRACE("led by " + cluster.name(leader));
        ASSERT_TRUE(cluster.caught_up()) << cluster.log();
        ASSERT_EQ(cluster.move_leader(leader), "") << cluster.log();
        ASSERT_TRUE(load.progress(300)) << cluster.log();
        check_users_and_v2_keys(cluster);
      }
    }
  }

  void check_released_auth_plugins() const;

  const std::string old_build_ = env_or("QUORATE_OLD_BUILD", "");
  int v2_keys_ = 0;
};

TEST_F(Upgrade, MembersOneByOneUnderLoad) {
  ServerKind kind{"quorate", old_binary(), true};  // members read it at each start
  Cluster cluster(kind, members());
  ASSERT_TRUE(cluster.start()) << cluster.log();
  add_users(cluster[0]);
  Load load(cluster.endpoints(), {.patience = Millis(10000)});
  ASSERT_TRUE(load.progress(500)) << cluster.log();
  check_users_and_v2_keys(cluster);
  // A binary, and the members that are killed instead of stopped before they change to it.
  // Two rollbacks, so that the release opens each engine after a clean stop and after a crash.
  const std::vector<std::pair<std::string, std::set<size_t>>> steps = {
      {quorate().binary, {1}}, {old_binary(), {0, 2}}, {quorate().binary, {0, 3}}, {old_binary(), {1, 3}}};
  for (const auto& [binary, killed] : steps) {
    std::cout << "changing every member to " << binary << '\n';
    kind.binary = binary;
    ASSERT_NO_FATAL_FAILURE(restart_each_member(cluster, load, binary, killed));
  }
  load.stop();
  EXPECT_EQ(load.unexpected_errors(), "");
  // Finds every acknowledged write in the history, and compares HashKV between the members.
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

TEST_F(Upgrade, EachVersionJoinsByASnapshotOfTheOther) {
  ServerKind kind{"quorate", old_binary(), true};
  const ServerSetup setup{.flags = {"--snapshot-count=100"}};
  Cluster cluster(kind, {setup});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  Load load(cluster.endpoints(), {.patience = Millis(10000)});
  for (const std::string& binary : {quorate().binary, old_binary()}) {
    ASSERT_TRUE(load.progress(3000)) << cluster.log();
    kind.binary = binary;
    ASSERT_EQ(cluster.add(setup), "") << cluster.log();
    const size_t joined = cluster.size() - 1;
    ASSERT_TRUE(cluster.caught_up()) << cluster.log();
    EXPECT_PRED_FORMAT2(testing::IsSubstring, "a snapshot has arrived", cluster[joined].log());
    ASSERT_EQ(cluster.move_leader(joined), "") << cluster.log();
  }
  load.stop();
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

// A user of the directory gets a JWT, and a client certificate names a user.
void Upgrade::check_released_auth_plugins() const {
  const Slapd slapd;
  const TempDir folder;
  const std::string ca = slapd.dir / "ca.crt", https = "https://127.0.0.1:" + std::to_string(free_port());
  const std::string own = slapd.ca.issue({.common_name = "member"}).write(folder / "member");
  const std::string app = slapd.ca.issue({.common_name = "app"}).write(folder / "app");
  write_text(folder / "secret", std::string(32, 's'));
  write_text(folder / "plugins.toml", section("[[auth]]", "auth-tls") + section("[[auth]]", "auth-jwt") +
                                          section("[[auth]]", "auth-ldap") + "[auth.options]\nurl = '" +
                                          slapd.ldaps_url + "'\nca-file = '" + ca +
                                          "'\nuser-dn = 'uid={user},ou=people,dc=test'\nroles.team = '" +
                                          kTeam + "'\n");
  Server server(quorate());
  server.setup().flags = {"--plugins=" + folder / "plugins.toml",
                          "--listen-client-urls=" + server.client_url() + "," + https,
                          "--cert-file=" + own + ".crt",
                          "--key-file=" + own + ".key",
                          "--trusted-ca-file=" + ca,
                          "--client-cert-auth",
                          "--auth-token=jwt,sign-method=HS256,priv-key=" + folder / "secret",
                          "--enable-v2",
                          "--bcrypt-cost=4"};
  ASSERT_TRUE(server.start()) << server.log();
  expect_released_plugins(server, {"auth-tls", "auth-jwt", "auth-ldap"});
  set_default_token("");
  add_users(server);

  EXPECT_EQ(log_in(server, "ann", "wrong"), "");
  const std::string token = log_in(server, "ann", "pw-ann");
  EXPECT_TRUE(token.starts_with("eyJ")) << "not a JWT: " << token << "\n" << server.log();
  EXPECT_EQ(delete_absent_key(token, server, "/app/"), "ok");
  EXPECT_EQ(delete_absent_key(token, server, "/other/"), kDenied);
  const auto put_over_tls = [&](const std::string& key) {
    const Ended ended =
        run({{find_program("curl"), "-sS", "--noproxy", "*", "--cacert", ca, "--cert", app + ".crt", "--key",
              app + ".key", "-XPUT", "-d", "value=v", https + "/v2/keys" + key}});
    return ended.out + ended.err;
  };
  EXPECT_PRED_FORMAT2(testing::IsSubstring, R"("action":"set")", put_over_tls("/app/key"));
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "user app lacks", put_over_tls("/other"));
  EXPECT_EQ(server.stop(), 0) << server.log();

  // The current auth-jwt accepts the released one's token.
  write_text(folder / "plugins.toml", "# the defaults\n");
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(delete_absent_key(token, server, "/app/"), "ok");
}

TEST_F(Upgrade, ReleasedPluginsRunInTheCurrentHost) {
  const TempDir folder;
  const std::vector<ServerSetup> released = members();
  std::vector<ServerSetup> setups;
  for (const ServerSetup& member : released) {
    std::string text = section("[storage]", member.engine);
    for (const std::string& name : member.transports) text += section("[[transport]]", name);
    text += "[peer]\ntransport = \"" + member.peer_transport + "\"\n";
    write_text(folder / member.engine, text);
    setups.push_back({.flags = member.flags});
    setups.back().flags.push_back("--plugins=" + folder / member.engine);
  }
  Cluster cluster(quorate(), setups);
  ASSERT_TRUE(cluster.start()) << cluster.log();
  add_users(cluster[0]);
  Load load(cluster.endpoints(), {.patience = Millis(10000)});
  for (size_t i = 0; i < cluster.size(); ++i) {
    expect_released_plugins(cluster[i], {released[i].engine});
    expect_released_plugins(cluster[i], released[i].transports);
    ASSERT_TRUE(load.progress(300)) << cluster.log();
    cluster[i].kill9();
    ASSERT_TRUE(load.progress(300)) << cluster.log();
    ASSERT_TRUE(restart(cluster, i)) << cluster.log();
    check_users_and_v2_keys(cluster);
  }
  load.stop();
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
  check_released_auth_plugins();
}

}  // namespace
}  // namespace quorate::test
