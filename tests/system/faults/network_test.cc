// Proxies and bad links between members.
#include "system/faults/fixture.h"

namespace quorate::test {
namespace {

class PeerProxy : public FaultyCluster {
 protected:
  // `section` once for each member, with its ports in place of OUTER and INNER.
  std::string for_each_member(const std::string& section) {
    create();
    std::string all;
    for (const size_t i : {0, 1, 2}) {
      const auto [outer, inner] = make_room_for_proxy(i);
      all += section;
      replace_all(&all, "OUTER", std::to_string(outer));
      replace_all(&all, "INNER", std::to_string(inner));
    }
    return all;
  }
  void run_haproxy(int threads, const std::string& rule = "") {
    write_text(folder_ / "config",
               "global\n maxconn 200\n nbthread " + std::to_string(threads) +
                   "\ndefaults\n mode http\n http-reuse always\n retries 0\n timeout connect 5s\n timeout "
                   "client 1h\n timeout server 1h\n" +
                   for_each_member(
                       "listen mOUTER\n bind 127.0.0.1:OUTER proto h2\n server s 127.0.0.1:INNER proto h2\n" +
                       rule));
    proxy_.emplace(Command{{"/usr/sbin/haproxy", "-db", "-f", folder_ / "config"}}, folder_ / "log");
  }
  void run_nginx(const std::string& listen, const std::string& pass) {
    std::string config =
        "daemon off; master_process off; pid pid; events {}\nhttp { access_log off; client_max_body_size 0;";
    for (const char* kind : {"client_body", "proxy", "fastcgi", "uwsgi", "scgi"})
      config.append(kind).append("_temp_path temp;");
    config += for_each_member(
        "upstream mINNER { server 127.0.0.1:INNER max_fails=0; keepalive 8; }\nserver { listen "
        "127.0.0.1:OUTER " +
        listen + "; location / { " + pass + "://mINNER; } }\n");
    write_text(folder_ / "config", config + "}\n");
    proxy_.emplace(Command{{"/usr/sbin/nginx", "-e", "stderr", "-p", folder_.path(), "-c", "config"}},
                   folder_ / "log");
  }

  void expect_cluster_works() {
    start();
    for (size_t i = 0; i < 60; ++i)
      ASSERT_EQ(put(member(i % 3).connect(), "key", std::string(i * 2000, 'v')), "");
    member(0).kill9();
    EXPECT_EQ(put(member(1).connect(), "key"), "");
    ASSERT_TRUE(cluster_->restart(0));
    EXPECT_EQ(put(member(0).connect(), "key"), "");
    EXPECT_TRUE(cluster_->caught_up());
    for (const size_t i : {0, 1, 2})
      EXPECT_PRED_FORMAT2(testing::IsNotSubstring, "rolled back", member(i).log());
  }
  void expect_cure_is_named() {
    for (const size_t i : {0, 1, 2}) member(i).launch();
    EXPECT_TRUE(logs(0, "if a proxy is between the members, make it forward plain TCP")) << proxy_->err();
  }

  const TempDir folder_;
  std::optional<Process> proxy_;
};

TEST_F(PeerProxy, HaproxyWithOnePool) {
  run_haproxy(1);
  expect_cluster_works();
}

TEST_F(PeerProxy, HaproxyWithSeveralPools) {
  run_haproxy(2);
  expect_cluster_works();
}

TEST_F(PeerProxy, NginxWithAConnectionForEachCall) {
  run_nginx("http2", "grpc_pass grpc");
  expect_cluster_works();
}

TEST_F(PeerProxy, OneThatDropsHeadersIsNamed) {
  run_haproxy(1, " http-request del-header quorate-sender\n");
  expect_cure_is_named();
}

TEST_F(PeerProxy, OneThatSpeaksOnlyHttp1IsNamed) {
  run_nginx("", "proxy_pass http");
  expect_cure_is_named();
}

class BadNetwork : public FaultyCluster {
 protected:
  void SetUp() override {
    create();
    add_links();
    start();
  }
};

TEST_F(BadNetwork, ALeaseLivesThroughAFollowerWhosePeerPortIsBlocked) {
  const KeptLease lease(member(1).connect(), 5);
  links_[1].largest_packet = 0;
  EXPECT_TRUE(lease.outlives_its_ttl());
}

TEST_F(BadNetwork, ALeaseLivesThroughAFollowerThatLosesLargePackets) {
  const KeptLease lease(member(1).connect(), 5);
  links_[0].largest_packet = links_[1].largest_packet = 1400;
  const std::string value(10'000, 'v');
  EXPECT_EQ(put(member(0).connect(), "inbound", value), "");
  const std::jthread writer = repeat({}, [&] { put(member(1).connect(), "outbound", value); });
  EXPECT_TRUE(lease.outlives_its_ttl());
  links_[0].largest_packet = links_[1].largest_packet = SIZE_MAX;
}

// Counts the proposals that are under way at once. tests/core/cluster measures round trips on virtual time.
TEST_F(BadNetwork, OneConnectionHasManyWritesUnderWayBetweenDistantMembers) {
  for (BadLink& link : links_) link.delay_ms = 75;
  const Process bench({{kBench, "--endpoints=" + member(0).endpoint(), "--conns=1", "--clients=1500",
                        "--duration=60s", "put"}},
                      member(0).folder() + "/bench");
  EXPECT_TRUE(wait_until(kEventually, [&] {
    const std::string metric = "\netcd_server_proposals_pending ";
    const std::string page =
        run({{find_program("curl"), "-s", "--noproxy", "*", member(0).client_url() + "/metrics"}}).out;
    return page.find(metric) != page.npos && std::stoi(page.substr(page.find(metric) + metric.size())) > 1000;
  })) << bench.err();
}

}  // namespace
}  // namespace quorate::test
