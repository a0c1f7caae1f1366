// The real server with etcd's TLS flags, called by etcdctl, grpc++ and a raw TLS client.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>
#include <csignal>
#include <filesystem>
#include <sstream>
#include <thread>

#include "quorate/plugin/crc32c.h"
#include "rpc.grpc.pb.h"
#include "support/process_server/api_client.h"
#include "support/process_server/etcdctl.h"
#include "support/process_server/server.h"
#include "support/tls/pki.h"

namespace quorate::test {
namespace {

namespace pb = etcdserverpb;
using Flags = std::vector<std::string>;
using Clock = std::chrono::steady_clock;

constexpr Millis kWait(30'000);

#define EXPECT_CONTAINS(text, part) EXPECT_PRED_FORMAT2(::testing::IsSubstring, part, text)

Flags operator+(Flags a, const Flags& b) {
  a.insert(a.end(), b.begin(), b.end());
  return a;
}

// The hello of the framed transport (docs/formats.md).
std::string framed_preface() {
  uint32_t words[] = {0, 1, 64u << 10, 1u << 20, 16, 0};
  words[0] = plugin::crc32c(reinterpret_cast<const uint8_t*>(words + 1), 20);
  return "quorTCP\n" + std::string(reinterpret_cast<const char*>(words), sizeof words);
}

size_t count_of(const std::string& text, const std::string& part) {
  size_t count = 0;
  for (size_t at = text.find(part); at != std::string::npos; at = text.find(part, at + 1)) ++count;
  return count;
}

std::string peer_address(const Server& server) { return server.peer_url().substr(std::strlen("http://")); }

bool logs(const Server& server, const std::string& part, size_t times = 1) {
  return wait_until(kWait, [&] { return count_of(server.log(), part) >= times; });
}

std::shared_ptr<grpc::Channel> channel_to(const Server& server, const std::string& roots,
                                          const Credential& client) {
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  return grpc::CreateCustomChannel(server.endpoint(),
                                   grpc::SslCredentials({roots, client.key_pem, client.cert_pem}), arguments);
}

// The error's text; empty: acknowledged.
std::string put(const std::shared_ptr<grpc::Channel>& channel, const std::string& key,
                const std::string& value = "v") {
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + kWait);
  pb::PutRequest request;
  pb::PutResponse response;
  request.set_key(key);
  request.set_value(value);
  const grpc::Status status = pb::KV::NewStub(channel)->Put(&context, request, &response);
  return status.ok() ? "" : "failed: " + status.error_message();
}

// Empty: absent, or no response.
std::string get(const std::shared_ptr<grpc::Channel>& channel, const std::string& key) {
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + kWait);
  pb::RangeRequest request;
  pb::RangeResponse response;
  request.set_key(key);
  (void)pb::KV::NewStub(channel)->Range(&context, request, &response);
  return response.kvs().empty() ? "" : response.kvs(0).value();
}

bool is_leader(const std::shared_ptr<grpc::Channel>& channel) {
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + kWait);
  pb::StatusResponse response;
  return pb::Maintenance::NewStub(channel)->Status(&context, {}, &response).ok() &&
         response.leader() == response.header().member_id();
}

// Calls `step` again and again on a thread, until it is destroyed.
class Repeat {
 public:
  explicit Repeat(std::function<void()> step)
      : thread_([this, step = std::move(step)](const std::stop_token& stop) {
          for (; !stop.stop_requested(); ++rounds_) step();
        }) {}
  bool wait_rounds(int count) const {
    const int goal = rounds_ + count;
    return wait_until(kWait, [&] { return rounds_ >= goal; });
  }

 private:
  std::atomic<int> rounds_ = 0;
  std::jthread thread_;
};

class TlsServer : public ::testing::Test {
 protected:
  // As kubeadm makes them: one CA; a server, a peer and a client certificate. It uses RSA keys.
  void make_certificates(bool is_rsa = false) {
    ca = Credential::authority("etcd-ca", is_rsa);
    write_text(dir / "ca.crt", ca.cert_pem);
    ca.issue({.common_name = "server", .is_rsa = is_rsa}).write(dir / "server");
    ca.issue({.common_name = "peer", .is_rsa = is_rsa}).write(dir / "peer");
    client = ca.issue(
        {.common_name = "kube-apiserver-etcd-client", .names = "", .usage = "clientAuth", .is_rsa = is_rsa});
    client.write(dir / "client");
  }
  Flags mutual() const {
    return {"--cert-file=" + dir / "server.crt",        "--key-file=" + dir / "server.key",
            "--trusted-ca-file=" + dir / "ca.crt",      "--client-cert-auth=true",
            "--peer-cert-file=" + dir / "peer.crt",     "--peer-key-file=" + dir / "peer.key",
            "--peer-trusted-ca-file=" + dir / "ca.crt", "--peer-client-cert-auth=true"};
  }
  // Members on https URLs, not started yet.
  void make_members(size_t count, const Flags& flags, const ServerSetup& setup = {}) {
    std::string cluster;
    members.clear();
    for (size_t i = 0; i < count; ++i) {
      members.push_back(std::make_unique<Server>(quorate(), setup));
      cluster.append(i == 0 ? "m" : ",m")
          .append(std::to_string(i))
          .append("=https://")
          .append(peer_address(*members[i]));
    }
    for (size_t i = 0; i < count; ++i) {
      const std::string clients = "https://" + members[i]->endpoint(),
                        peers = "https://" + peer_address(*members[i]);
      members[i]->setup().flags = Flags{"--name",
                                        "m" + std::to_string(i),
                                        "--listen-client-urls",
                                        clients,
                                        "--advertise-client-urls",
                                        clients,
                                        "--listen-peer-urls",
                                        peers,
                                        "--initial-advertise-peer-urls",
                                        peers,
                                        "--initial-cluster",
                                        cluster} +
                                  flags;
    }
  }
  ::testing::AssertionResult start(size_t count, const Flags& flags, const ServerSetup& setup = {}) {
    make_members(count, flags, setup);
    for (const auto& member : members) member->launch();
    for (const auto& member : members)
      if (!member->wait_ready()) return ::testing::AssertionFailure() << member->log();
    return ::testing::AssertionSuccess();
  }
  // The log of a start that must fail.
  std::string refusal(const Flags& flags) {
    make_members(1, flags);
    EXPECT_FALSE(members[0]->start());
    EXPECT_FALSE(std::filesystem::exists(members[0]->data_dir() + "/member"));
    return members[0]->log();
  }
  std::shared_ptr<grpc::Channel> connect(size_t i) const {
    return channel_to(*members[i], ca.cert_pem, client);
  }
  Ended ctl(size_t i, const Flags& words) const {
    return run({Flags{etcdctl(), "--endpoints=https://" + members[i]->endpoint(),
                      "--cacert=" + dir / "ca.crt", "--cert=" + dir / "client.crt",
                      "--key=" + dir / "client.key", "--dial-timeout=20s", "--command-timeout=20s"} +
                    words,
                {},
                {}});
  }
  // Replaces a file at once, as a ConfigMap or cert-manager does.
  void replace(const std::string& name, const std::string& text) const {
    write_text(dir / "new", text);
    std::filesystem::rename(dir / "new", dir / name);
  }

  TempDir dir;
  Credential ca, client;
  std::vector<std::unique_ptr<Server>> members;
};

class TlsCluster : public TlsServer, public ::testing::WithParamInterface<const char*> {};

TEST_P(TlsCluster, MutualTlsOnBothPortsLosesNothingWhenTheLeaderIsKilled) {
  if (etcdctl().empty()) GTEST_SKIP() << "etcdctl is not installed";
  make_certificates(true);
  ASSERT_TRUE(
      start(3, mutual(), {.transports = {"transport-grpc", "transport-tcp"}, .peer_transport = GetParam()}));
  EXPECT_EQ(ctl(0, {"put", "greeting", "hello"}).out, "OK\n");
  EXPECT_EQ(ctl(1, {"get", "greeting"}).out, "greeting\nhello\n");
  EXPECT_EQ(ctl(2, {"endpoint", "health", "--cluster"}).code, 0);
  EXPECT_EQ(count_of(members[0]->log(), "insecurely"), 0u);

  size_t leader = 0;
  ASSERT_TRUE(wait_until(kWait, [&] { return is_leader(connect(leader = (leader + 1) % 3)); }));
  const auto survivor = connect((leader + 1) % 3);
  const std::string large(1u << 20, 'x');
  ASSERT_EQ(put(survivor, "large", large), "");
  std::vector<std::string> acknowledged;
  {
    const Repeat writer([&, next = 0]() mutable {
      const std::string key = std::to_string(next++);
      if (put(survivor, key, key).empty()) acknowledged.push_back(key);
    });
    ASSERT_TRUE(writer.wait_rounds(20));
    members[leader]->kill9();
    ASSERT_TRUE(wait_until(kWait, [&] { return put(survivor, "after").empty(); }));
    ASSERT_TRUE(writer.wait_rounds(20));
  }
  ASSERT_TRUE(members[leader]->start()) << members[leader]->log();
  EXPECT_GE(acknowledged.size(), 30u);
  for (size_t i = 0; i < 3; ++i) {
    const auto channel = connect(i);
    EXPECT_TRUE(get(channel, "large") == large);
    for (const std::string& key : acknowledged) ASSERT_EQ(get(channel, key), key);
  }
  for (const auto& member : members) EXPECT_EQ(member->stop(), 0);
}
INSTANTIATE_TEST_SUITE_P(PeerTransport, TlsCluster, ::testing::Values("transport-grpc", "transport-tcp"),
                         [](const auto& param) {
                           return std::string(param.param).substr(std::strlen("transport-"));
                         });

TEST_F(TlsServer, RevocationListsHoldInAndBesideAConfigFile) {
  make_certificates();
  const Credential revoked = ca.issue({.common_name = "revoked"});
  const std::string crl = dir / "crl";
  write_text(crl, ca.revocation_list({revoked}));
  const std::string keys = "client-crl-file: " + crl + "\npeer-crl-file: " + crl + "\n";
  const std::string tls = "-transport-security: {cert-file: " + dir / "server.crt" +
                          ", key-file: " + dir / "server.key" + ", trusted-ca-file: " + dir / "ca.crt" +
                          "}\n";
  for (const bool in_file : {true, false}) {
    Server server(quorate(), {.flags = {"--config-file=" + dir / "f.yaml"}});
    std::ostringstream yaml;
    yaml << "data-dir: " << server.data_dir() << "\nclient" << tls << "peer" << tls << (in_file ? keys : "");
    for (const char* key : {"listen-client", "advertise-client"})
      yaml << key << "-urls: https://" << server.endpoint() << "\n";
    for (const char* key : {"listen-peer", "initial-advertise-peer"})
      yaml << key << "-urls: https://" << peer_address(server) << "\n";
    write_text(dir / "f.yaml", yaml.str());
    if (!in_file) {
      server.setup().flags.push_back("--client-crl-file=" + crl);
      server.setup().launcher = {find_program("env"), "ETCD_PEER_CRL_FILE=" + crl};
    }
    const bool has_started = server.start();
    EXPECT_TRUE(has_started) << server.log();
    if (!has_started) continue;
    EXPECT_EQ(put(channel_to(server, ca.cert_pem, client), "key"), "");
    EXPECT_NE(put(channel_to(server, ca.cert_pem, revoked), "key"), "");
    for (const bool is_revoked : {false, true}) {
      (is_revoked ? revoked : ca.issue()).write(dir / "caller");
      const Ended ended = run(
          {{find_program("curl"), "--noproxy", "*", "--cacert", dir / "ca.crt", "--cert", dir / "caller.crt",
            "--key", dir / "caller.key", "https://" + peer_address(server) + "/version"},
           {},
           {}});
      EXPECT_EQ(ended.code != 0, is_revoked) << ended.err;
    }
  }
}

TEST_F(TlsServer, Ghsa3wh4_BadCertificatesAreRefusedOnEveryListenerAndTransport) {
  make_certificates();
  const Credential revoked = ca.issue({.common_name = "revoked"});
  write_text(dir / "crl", ca.revocation_list({revoked}));
  const std::string socket = dir / "socket", http_only = "127.0.0.1:" + std::to_string(free_port());
  make_members(1, mutual() + Flags{"--client-crl-file=" + dir / "crl", "--peer-crl-file=" + dir / "crl"},
               {.transports = {"transport-grpc", "transport-tcp", "transport-http"}});
  Server& server = *members[0];
  server.setup().flags.push_back("--listen-client-http-urls=https://" + http_only);
  server.setup().flags.push_back("--listen-client-urls=https://" + server.endpoint() + ",unixs://" + socket);
  ASSERT_TRUE(server.start()) << server.log();
  const struct {
    TlsClientOptions options;
    const char* logged;  // null: accepted
  } cases[] = {
      {presenting(ca.issue()), nullptr},
      {{}, "no client certificate was presented"},
      {presenting(ca.issue({.common_name = "old", .from_days = -9, .until_days = -1})),
       "'CN=old' expired at"},
      {presenting(ca.issue({.common_name = "new", .from_days = 1})), "'CN=new' is not valid before"},
      {presenting(revoked), "'CN=revoked' is revoked"},
      {presenting(Credential::make({.common_name = "own"}, nullptr)), "'CN=own' is self-signed"},
      {presenting(Credential::authority("foreign").issue()), "unknown authority: 'CN=foreign'"},
      {presenting(Credential::authority("etcd-ca").issue()), "unknown authority: 'CN=etcd-ca'"},
      {presenting(ca.issue({.common_name = "web", .usage = "serverAuth"})),
       "'CN=web' has the wrong key usage"},
      {presenting(client.issue({.common_name = "forged"})), "'CN=kube-apiserver-etcd-client' is not in"}};
  struct Route {
    std::string address, alpn, preface;
  };
  std::vector<Route> routes = {{http_only, "\x02h2", http2_preface()}};
  for (const std::string& address : {http_only, peer_address(server)})
    routes.push_back({address, "\x08http/1.1", "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"});
  for (const std::string& address : {server.endpoint(), peer_address(server), "unix:" + socket}) {
    routes.push_back({address, "\x02h2", http2_preface()});
    routes.push_back({address, "\x0dquorate-tcp/1", framed_preface()});
  }
  for (const auto& [given, logged] : cases) {
    SCOPED_TRACE(logged != nullptr ? logged : "a good certificate");
    for (const Route& route : routes) {
      for (const int version : {TLS1_2_VERSION, TLS1_3_VERSION}) {
        TlsClientOptions options = given;
        options.alpn = route.alpn;
        options.max_version = version;
        TlsClient tls(route.address, options);
        EXPECT_EQ(tls.is_served(route.preface), logged == nullptr) << route.address << " " << route.alpn;
        EXPECT_EQ(tls.error().find("alert") != std::string::npos, logged != nullptr) << tls.error();
      }
    }
    if (logged == nullptr) continue;
    // The rate limit may have suppressed the line.
    EXPECT_TRUE(wait_until(kWait, [&, options = given, part = logged] {
      return count_of(server.log(), part) != 0 ||
             TlsClient(server.endpoint(), options).is_served(http2_preface());
    })) << server.log();
    EXPECT_CONTAINS(server.log(), logged);
  }
  EXPECT_CONTAINS(server.log(), "rejected connection on peer endpoint");
  EXPECT_EQ(count_of(server.log(), "PRIVATE KEY"), 0u);
}

TEST_F(TlsServer, CertificatesAndCaAreReplacedUnderLoadWithoutAFailedCallOrALostEvent) {
  make_certificates();
  ASSERT_TRUE(start(3, mutual() + Flags{"--election-timeout=3000"}));
  const Credential new_ca = Credential::authority("new-ca");
  const Credential new_client = new_ca.issue({.usage = "clientAuth"});
  const std::string both = ca.cert_pem + new_ca.cert_pem;
  const auto reloaded = [&](size_t files) {
    return std::all_of(members.begin(), members.end(),
                       [&](const auto& m) { return logs(*m, "reloaded a TLS file", files); });
  };
  WatchStream watch(connect(2));
  pb::WatchRequest request;
  pb::WatchResponse response;
  request.mutable_create_request()->set_key("counter");
  ASSERT_TRUE(watch.send(request) && watch.next(&response, kWait));
  int written = 0;
  {
    const Repeat writer(
        [&, channel = connect(0)] { EXPECT_EQ(put(channel, "counter", std::to_string(written++)), ""); });
    std::atomic<const Credential*> current = &client;
    const Repeat newcomers([&, next = size_t{0}]() mutable {
      EXPECT_EQ(put(channel_to(*members[next++ % 3], both, *current), "other"), "");
    });
    ASSERT_TRUE(newcomers.wait_rounds(3));
    replace("ca.crt", both);
    ASSERT_TRUE(reloaded(2));
    for (const std::string name : {"server", "peer"}) {
      const Credential renewed = new_ca.issue({.common_name = "new-" + name});
      replace(name + ".crt", renewed.cert_pem);
      replace(name + ".key", renewed.key_pem);
    }
    ASSERT_TRUE(reloaded(4));
    current = &new_client;
    ASSERT_TRUE(newcomers.wait_rounds(3));
    replace("ca.crt", new_ca.cert_pem);
    ASSERT_TRUE(reloaded(6));
    ASSERT_TRUE(newcomers.wait_rounds(3) && writer.wait_rounds(3));
  }
  for (int seen = 0; seen < written;) {
    ASSERT_TRUE(watch.next(&response, kWait)) << seen << " of " << written;
    for (const auto& event : response.events()) ASSERT_EQ(event.kv().value(), std::to_string(seen++));
  }
  EXPECT_FALSE(TlsClient(members[0]->endpoint(), presenting(client)).is_served(http2_preface()));
  EXPECT_EQ(TlsClient(peer_address(*members[0]), presenting(new_client)).server_common_name(), "new-peer");
  // A restarted member knows only the new CA.
  ASSERT_EQ(members[1]->stop(), 0);
  ASSERT_TRUE(members[1]->start()) << members[1]->log();
  EXPECT_EQ(get(channel_to(*members[1], new_ca.cert_pem, new_client), "counter"),
            std::to_string(written - 1));
}

TEST_F(TlsServer, SighupReloadsFilesThatLookUnchanged) {
  make_certificates();
  ASSERT_TRUE(start(1, mutual()));
  const auto channel = connect(0);
  ASSERT_EQ(put(channel, "k"), "");
  members[0]->process().signal(SIGHUP);
  EXPECT_TRUE(logs(*members[0], "reloaded a TLS file", 4)) << members[0]->log();
  EXPECT_EQ(put(channel, "k"), "");
  EXPECT_EQ(members[0]->stop(), 0);
}

TEST_F(TlsServer, AutoTlsEncryptsBothPortsAndKeepsItsCertificates) {
  make_certificates();
  make_members(1, {"--auto-tls", "--peer-auto-tls", "--check-config"});
  EXPECT_EQ(run({members[0]->command_line(), {}, {}}).code, 0);
  EXPECT_FALSE(std::filesystem::exists(members[0]->data_dir()));
  ASSERT_TRUE(start(2, {"--auto-tls", "--peer-auto-tls", "--self-signed-cert-validity=2"}));
  const std::string folder = members[0]->data_dir() + "/fixtures/client/";
  const std::string certificate = read_text(folder + "cert.pem");
  EXPECT_EQ(put(channel_to(*members[0], certificate, client), "k"), "");
  struct stat key {};
  ASSERT_EQ(stat((folder + "key.pem").c_str(), &key), 0);
  EXPECT_EQ(key.st_mode & 0777, 0600u);
  ASSERT_EQ(members[0]->stop(), 0);
  ASSERT_TRUE(members[0]->start()) << members[0]->log();
  EXPECT_EQ(get(channel_to(*members[0], certificate, client), "k"), "v");
}

TEST_F(TlsServer, TheYamlFileConfiguresTlsWithRelativePaths) {
  make_certificates();
  const std::string clients = "127.0.0.1:" + std::to_string(free_port()),
                    peers = "127.0.0.1:" + std::to_string(free_port());
  write_text(dir / "etcd.yaml", "name: a\ndata-dir: data\nlisten-client-urls: https://" + clients +
                                    "\nadvertise-client-urls: https://" + clients +
                                    "\nlisten-peer-urls: https://" + peers +
                                    "\ninitial-advertise-peer-urls: https://" + peers +
                                    "\ninitial-cluster: a=https://" + peers + R"(
tls-min-version: TLS1.3
client-transport-security:
  cert-file: server.crt
  key-file: server.key
peer-transport-security:
  cert-file: peer.crt
  key-file: peer.key
  trusted-ca-file: ca.crt
  client-cert-auth: true
  allowed-cn: [peer, other]
)");
  Process process(
      {{find_program("env"), "-C", dir.path(), quorate().binary, "--config-file=etcd.yaml"}, {}, {}},
      dir / "log");
  ASSERT_TRUE(wait_until(kWait, [&] { return count_of(process.err(), "ready to serve") != 0; }))
      << process.err();
  EXPECT_TRUE(TlsClient(clients, {}).is_served(http2_preface()));
  EXPECT_FALSE(TlsClient(clients, {.max_version = TLS1_2_VERSION}).is_served(http2_preface()));
  EXPECT_TRUE(TlsClient(peers, presenting(ca.issue({.common_name = "other"}))).is_served(http2_preface()));
  EXPECT_FALSE(TlsClient(peers, presenting(client)).is_served(http2_preface()));
}

TEST_F(TlsServer, AWrongConfigurationStopsTheStartBeforeAnyDataIsWritten) {
  make_certificates();
  EXPECT_CONTAINS(refusal({"--peer-auto-tls"}), "TLS needs --cert-file and --key-file, or --auto-tls");
  EXPECT_CONTAINS(refusal({"--auto-tls"}),
                  "TLS needs --peer-cert-file and --peer-key-file, or --peer-auto-tls");
  EXPECT_CONTAINS(refusal(mutual() + Flags{"--key-file="}),
                  "--cert-file and --key-file must be given together");
  const Flags mismatch = mutual() + Flags{"--peer-key-file=" + dir / "client.key"};
  EXPECT_CONTAINS(refusal(mismatch), "does not match the first certificate");
  EXPECT_CONTAINS(refusal(mismatch + Flags{"--check-config"}), "does not match the first certificate");
}

TEST_F(TlsServer, APlaintextUrlBesideTlsFlagsIsWarnedOf) {
  make_certificates();
  Server server(quorate(), {.flags = mutual() + Flags{"--client-cert-auth=false"}});
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(count_of(server.log(), "the TLS flags do not apply to this URL"), 2u);
  EXPECT_EQ(put(server.connect(), "k"), "");
}

TEST_F(TlsServer, AMemberWithAForeignCertificateIsNamedOnBothSides) {
  make_certificates();
  Credential::authority("foreign").issue({.common_name = "stranger"}).write(dir / "stranger");
  make_members(2, mutual());
  members[1]->setup().flags = members[1]->setup().flags + Flags{"--peer-cert-file=" + dir / "stranger.crt",
                                                                "--peer-key-file=" + dir / "stranger.key"};
  for (const auto& member : members) member->launch();
  EXPECT_TRUE(logs(*members[0], "TLS handshake failed: certificate 'CN=stranger'")) << members[0]->log();
  EXPECT_TRUE(logs(*members[1], "rejected this member's certificate")) << members[1]->log();
}

// A list that names only other plugins: the sample plugin offers no channel.
TEST_F(TlsServer, AnAuthListWithoutAuthTlsKeepsTls) {
  make_certificates();
  const std::string other = "[[auth]]\nplugin = \"auth-sample\"\npath = \"" QUORATE_BINARY_DIR
                            "/tests/plugins/tls/libauth-sample.so\"\n";
  write_text(dir / "plugins.toml", other + "options = { greeting = \"hello\" }\n");
  ASSERT_TRUE(start(1, mutual() + Flags{"--plugins=" + dir / "plugins.toml"}));
  EXPECT_CONTAINS(members[0]->log(), "greeting=hello");
  EXPECT_EQ(put(connect(0), "k"), "");
  EXPECT_FALSE(TlsClient(members[0]->endpoint(), {}).is_served(http2_preface()));

  write_text(dir / "plugins.toml", other + "options = { channel = true }\n");
  EXPECT_CONTAINS(refusal(mutual() + Flags{"--plugins=" + dir / "plugins.toml"}), "auth-sample comes first");
  EXPECT_CONTAINS(refusal({"--plugins=" + dir / "plugins.toml"}),
                  "the auth plugin is configured for plaintext");
}

TEST_F(TlsServer, FlagsReplaceTheOptionsOfPluginsToml) {
  make_certificates();
  write_text(dir / "plugins.toml",
             "[[auth]]\nplugin = \"auth-tls\"\n[auth.options]\ncert-file = \"/absent\"\n"
             "client-cert-allowed-cn = \"alice\"\n");
  ASSERT_TRUE(start(1, mutual() + Flags{"--plugins=" + dir / "plugins.toml"}));
  EXPECT_TRUE(TlsClient(members[0]->endpoint(), presenting(ca.issue({.common_name = "alice"})))
                  .is_served(http2_preface()));
  EXPECT_FALSE(TlsClient(members[0]->endpoint(), presenting(client)).is_served(http2_preface()));
}

// A benchmark: test_tls --gtest_also_run_disabled_tests --gtest_filter='*Benchmark*'
TEST_F(TlsServer, BenchmarkAnEstablishedClientBesideNewConnections) {
  constexpr int kSeconds = 10, kDiallers = 16;
  make_certificates(true);
  ASSERT_TRUE(start(1, mutual()));
  const auto channel = connect(0);
  ASSERT_EQ(put(channel, "k"), "");
  const auto context = client_context(presenting(client));
  for (const int rate : {0, 200}) {
    const Clock::time_point begin = Clock::now(), end = begin + std::chrono::seconds(kSeconds);
    std::atomic<int> next = 0, served = 0;
    std::vector<std::jthread> diallers;
    for (int i = 0; i < kDiallers && rate != 0; ++i) {
      diallers.emplace_back([&] {
        for (int n = next++; n < rate * kSeconds && Clock::now() < end; n = next++) {
          std::this_thread::sleep_until(begin + std::chrono::microseconds(int64_t{n} * 1'000'000 / rate));
          served += TlsClient(context.get(), members[0]->endpoint()).is_served(http2_preface()) ? 1 : 0;
        }
      });
    }
    std::vector<double> ms;
    for (Clock::time_point sent = Clock::now(); sent < end; sent = Clock::now()) {
      ASSERT_EQ(put(channel, "k"), "");
      ms.push_back(std::chrono::duration<double, std::milli>(Clock::now() - sent).count());
    }
    diallers.clear();
    EXPECT_GE(served, rate * kSeconds * 99 / 100) << "this machine did not reach the rate";
    std::sort(ms.begin(), ms.end());
    std::printf("%d new connections a second: %zu puts, p50 %.2f ms, p99 %.2f ms, max %.2f ms\n",
                served / kSeconds, ms.size(), ms[ms.size() / 2], ms[ms.size() * 99 / 100], ms.back());
  }
}

}  // namespace
}  // namespace quorate::test
