// Whatever retries must succeed when a name server or service always takes longer than the first timeout.
// The scenarios mostly wait, so they run at the same time.
#include <future>

#include "host/serve/source_dialer.h"
#include "plugins/service_clients.h"
#include "plugins/slow_network.h"

namespace quorate::test {
namespace {

constexpr char kSlowName[] = "DNS:slow.test";

std::string by_slow_name(std::string url) {
  replace_all(&url, "127.0.0.1", "slow.test");
  return url;
}

void peers_connect_and_rejoin() {
  const Credential ca = Credential::authority("ca");
  MemberProcess first, second;
  for (MemberProcess* member : {&first, &second}) {
    member->scheme = "https";
    member->host = "slow.test";
    member->use_peer_certificate(ca.issue({.names = kSlowName}).write(member->dir / "peer"),
                                 ca.write(member->dir / "ca") + ".crt");
  }
  const std::string cluster = first.cluster_entry() + "," + second.cluster_entry();
  first.launch(cluster);
  for (int start = 0; start < 2; ++start) {
    second.launch(cluster);
    ASSERT_TRUE(second.logs("established TCP streaming connection") && second.is_ready()) << second.log();
    EXPECT_EQ(second.ctl({"get", "k"}).code, 0) << second.log();
    EXPECT_PRED2(has, second.log(), "the name look-up timed out");
    EXPECT_FALSE(has(first.log() + second.log(), "--peer-skip"));
  }
}

void gateway_serves_its_first_client() {
  MemberProcess member;
  member.launch();
  ASSERT_TRUE(member.is_ready());
  const std::string address = "127.0.0.1:" + std::to_string(free_port());
  Process gateway({{server_program(), "gateway", "start", "--listen-addr=" + address,
                    "--endpoints=" + by_slow_name(member.client_url())},
                   {},
                   {}},
                  member.dir / "gateway");
  ASSERT_TRUE(process_logs(gateway, "ready to proxy")) << gateway.err();
  EXPECT_PRED2(has, run({{find_program("curl"), "-s", "--noproxy", "*", address + "/version"}, {}, {}}).out,
               "etcdserver");
}

void client_and_standby_reach_a_member() {
  MemberProcess source, standby;
  source.launch();
  ASSERT_TRUE(source.is_ready());
  const DelayingProxy proxy(source.client_url(), Millis(2500));
  const std::string url = by_slow_name(proxy.url("http")), snapshot = source.dir / "snapshot";
  ASSERT_EQ(source.ctl({"snapshot", "save", snapshot}).code, 0);
  standby.flags = {"--standby-of=" + url, "--restore-from=" + snapshot};
  standby.launch();
  const Ended put = run(
      {{ctl_program(), "--endpoints=" + url, "--dial-timeout=60s", "--command-timeout=60s", "put", "k", "v"},
       {},
       {}},
      kMemberWait);
  ASSERT_EQ(put.code, 0) << put.err;
  ASSERT_TRUE(standby.is_ready()) << standby.log();
  const auto has_key = [&] { return standby.ctl({"get", "k"}).out == "k\nv\n"; };
  EXPECT_TRUE(wait_until(kMemberWait, has_key)) << standby.log();
}

void standby_gets_a_slow_page_of_metrics() {
  MemberProcess source;
  source.launch();
  ASSERT_TRUE(source.is_ready());
  const DelayingProxy proxy(source.client_url(), Millis(2500));
  host::AsioExecutor loop{host::LoopOptions()};
  host::Net net(&loop, nullptr);
  host::HostSourceDialer dialer;
  dialer.use(&loop, &net);
  std::optional<std::string> result;
  for (int attempt = 0; attempt < 3 && result.value_or("timed out") == "timed out"; ++attempt) {
    result.reset();
    dialer.fetch_metrics(proxy.url("http"), [&](const plugin::Status& status, const std::string& page) {
      result = status.text() + page;
    });
    while (!result) loop.turn(true);
  }
  EXPECT_PRED2(has, result.value_or(""), "etcd_server_id");
}

void backup_reaches_s3() {
  const Issuer server({.names = kSlowName});
  EXPECT_PRED2(has, s3_errors(by_slow_name(server.url), server.dir / "ca.crt"), "HTTP 404");
}

void backup_reaches_the_service_for_credentials() {
  const Issuer server({.names = kSlowName});
  const DelayingProxy proxy(server.url, Millis(4500));
  write_text(server.dir / "token", "t");
  const std::string errors =
      s3_errors(server.url, server.dir / "ca.crt",
                {"AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "HOME=" + server.dir.path(),
                 "AWS_ROLE_ARN=r", "AWS_WEB_IDENTITY_TOKEN_FILE=" + server.dir / "token",
                 "AWS_ENDPOINT_URL_STS=" + by_slow_name(proxy.url("https"))});
  EXPECT_PRED2(has, errors, "HTTP 404");
}

void oidc_loads_its_keys() {
  Issuer issuer({.names = kSlowName});
  issuer.publish({SigningKey("one").jwk()});
  AuthMember member(oidc_section(by_slow_name(issuer.url), issuer.dir / "ca.crt"));
  member.command.env = {"no_proxy=*"};
  member.start();
  EXPECT_TRUE(wait_until(kMemberWait, [&] { return has(member.log(), kOidcKeysLoaded); })) << member.log();
}

void expect_login_after_timeouts(const std::string& toml) {
  AuthMember member(toml);
  member.start();
  std::string token = "timed out";
  for (int attempt = 0; attempt < 5 && has(token, "timed out"); ++attempt)
    token = member.login("ann", "pw-ann");
  EXPECT_EQ(member.put_team_key(token), "ok") << toml << token;
}

void ldap_outlasts_the_lookup() {
  const Slapd slapd({.certificate = {.names = kSlowName}});
  expect_login_after_timeouts(ldap_section(by_slow_name(slapd.ldaps_url), slapd.dir / "ca.crt"));
}

void ldap_servers_need_more_than_their_share() {
  const Slapd slapd;
  const DelayingProxy proxy(slapd.ldaps_url, Millis(1200));
  const std::string url = proxy.url("ldaps");
  expect_login_after_timeouts(ldap_section(url + "," + url + "," + url, slapd.dir / "ca.crt"));
}

// A Kubernetes API server that takes 4 s, and has one replica: the pod then founds the cluster.
void pod_agent_reads_its_replicas() {
  Issuer api;
  api.serve("/apis/apps/v1/namespaces/n/statefulsets/db/scale", R"({"spec":{"replicas":1}})");
  const DelayingProxy proxy(api.url, Millis(4000));
  write_text(api.dir / "token", "t");
  write_text(api.dir / "namespace", "n");
  const TempDir volume;
  Process agent(
      {{ctl_program(), "kubernetes-pod", "--pod=db-0", "--host=127.0.1.1{n}", "--listen-ip=127.0.1.10",
        "--interval=100ms", "--volume=" + volume.path(), "--api-server=" + proxy.url("https"),
        "--service-account=" + api.dir.path(), "--", server_program()},
       {},
       {}},
      api.dir / "agent");
  EXPECT_TRUE(process_logs(agent, "ready to serve client requests")) << agent.err();
  agent.signal(SIGTERM);
  EXPECT_TRUE(agent.wait(kMemberWait));
}

TEST(SlowServices, EveryRetrySucceedsInTheEnd) {
  with_silent_first_name_server([] {
    std::vector<std::future<void>> running;
    for (void (*scenario)() :
         {peers_connect_and_rejoin, gateway_serves_its_first_client, client_and_standby_reach_a_member,
          standby_gets_a_slow_page_of_metrics, backup_reaches_s3, backup_reaches_the_service_for_credentials,
          oidc_loads_its_keys, ldap_outlasts_the_lookup, ldap_servers_need_more_than_their_share,
          pod_agent_reads_its_replicas})
      running.push_back(std::async(std::launch::async, scenario));
    for (std::future<void>& scenario : running) EXPECT_NO_THROW(scenario.get());
  });
}

}  // namespace
}  // namespace quorate::test
