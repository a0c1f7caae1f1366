// auth-tls under the host's connections, in one process: the handshake, the data path, dialling, and files.
#include <filesystem>
#include <future>

#include "host/serve/peer_dialer.h"
#include "libs/io/address/host_names.h"
#include "libs/io/net/auth_offload.h"
#include "libs/loader/config_services.h"
#include "record.h"
#include "runtime/posix_files.h"
#include "runtime/system.h"
#include "support/host/net_fixture.h"
#include "support/host/stream_transport.h"
#include "support/plugin_host.h"
#include "support/process.h"
#include "support/tls/arrangements.h"
#include "support/tls/pki.h"

namespace quorate::host::test {
namespace {

using plugin::ByteView;
using plugin::ListenerRole;
using plugin::Ref;
using plugin::Status;
using quorate::test::Credential;
using quorate::test::presenting;
using quorate::test::TlsClient;
using quorate::test::TlsClientOptions;
using quorate::test::write_text;
using Options = std::map<std::string, std::string>;

std::string text_of(ByteView bytes) { return {bytes.chars(), bytes.size}; }

// DNS in which a look-up of "slow" waits for `slow_name`, and 127.0.0.1 is "db1" and "pod.cluster.test".
std::mutex slow_name;
std::atomic<int> slow_lookups = 0;
LookupResult fake_lookup(const std::string& text, bool reverse) {
  if (text == "failing") return std::nullopt;
  if (reverse) return std::vector<std::string>{"pod.cluster.test."};
  if (text == "slow") {
    ++slow_lookups;
    const std::lock_guard wait(slow_name);
    return std::vector<std::string>();
  }
  return std::vector<std::string>{text == "db1" || text == "localhost" ? "127.0.0.1" : "127.0.0.9"};
}

// The echo transport under an ALPN name.
struct NamedTransport final : plugin::Counted<plugin::Transport> {
  NamedTransport(plugin::Transport* t, std::string n) : inner(t), name(std::move(n)) {}
  plugin::Match match(ByteView first, ByteView alpn) noexcept override { return inner->match(first, alpn); }
  ByteView alpn() noexcept override { return {name.data(), name.size()}; }
  Status serve(plugin::Connection* c, plugin::CallHandler* h, plugin::Session** out) noexcept override {
    return inner->serve(c, h, out);
  }
  Status dial(plugin::Connection* c, const plugin::DialInfo& i,
              plugin::ClientSession** out) noexcept override {
    return inner->dial(c, i, out);
  }
  plugin::Transport* inner;
  std::string name;
};

class ChannelTest : public NetTest {
 protected:
  ChannelTest() {
    offload->start(&loop, 2);
    services->offer_to_auth(offload.get(), &names);
    write_text(dir / "ca.crt", ca.cert_pem);
    member.write(dir / "member");
    net_options.log = log.get();
    net_options.offload = offload.get();
  }
  ~ChannelTest() override {
    net.reset();
    offload->stop();
  }

  // Mutual TLS on both ports.
  Options mutual() const {
    return {{"cert-file", dir / "member.crt"},        {"key-file", dir / "member.key"},
            {"trusted-ca-file", dir / "ca.crt"},      {"client-cert-auth", "true"},
            {"peer-cert-file", dir / "member.crt"},   {"peer-key-file", dir / "member.key"},
            {"peer-trusted-ca-file", dir / "ca.crt"}, {"peer-client-cert-auth", "true"}};
  }
  Options mutual(const Options& changes) const {
    Options all = mutual();
    for (const auto& [key, value] : changes) all[key] = value;
    return all;
  }

  // The error's text; empty: channels.back() is new.
  std::string try_channel(const Options& options) {
    std::vector<plugin::Option> given;
    given.reserve(options.size());
    for (const auto& [key, value] : options)
      given.push_back({{key.data(), key.size()}, {value.data(), value.size()}});
    plugin::Object* made = nullptr;
    Status status = quorate::test::load_plugin(quorate::test::plugin_path(QUORATE_BINARY_DIR, "auth-tls"))
                        .create(services.get(), {given.data(), given.size()}, &made);
    if (!status.ok()) return status.text();
    channels.push_back(
        Ref<plugin::Channel>::adopt(static_cast<plugin::Channel*>(made->query(plugin::Channel::kId))));
    return files().load(false).text();
  }
  plugin::Channel* channel(const Options& options) {
    const std::string error = try_channel(options);
    if (!error.empty()) throw std::runtime_error(error);
    return channels.back().get();
  }
  plugin::ChannelFiles& files() {
    return *static_cast<plugin::ChannelFiles*>(channels.back()->query(plugin::ChannelFiles::kId));
  }
  std::string serve(const Options& options, ListenerRole role = ListenerRole::kClient,
                    ListenOptions listener = {}) {
    if (!net) start(net_options);
    listener.role = role;
    listener.channel = channel(options);
    return listen(listener);
  }

  // Runs blocking client code on a thread while the loop runs.
  template <typename F>
  auto beside_loop(F body) {
    auto result = std::async(std::launch::async, body);
    EXPECT_TRUE(
        until([&] { return result.wait_for(std::chrono::seconds(0)) == std::future_status::ready; }, 60'000));
    return result.get();
  }
  std::unique_ptr<TlsClient> connect(const std::string& address, const TlsClientOptions& options) {
    return beside_loop([&] { return std::make_unique<TlsClient>(address, options); });
  }
  bool echoes(TlsClient& client) {
    return beside_loop([&] { return client.write("ECHO") && client.read(4) == "ECHO"; });
  }
  bool accepts(const std::string& address, const TlsClientOptions& options) {
    return echoes(*connect(address, options));
  }

  DialOptions dialling(const std::string& address, const Options& options) {
    DialOptions dial;
    dial.address = address;
    dial.transport = transport.get();
    dial.transport_name = "transport-echo";
    dial.channel = channel(options);
    dial.server_name = "127.0.0.1";
    return dial;
  }
  // Why dialling fails; empty: the other side has responded.
  std::string dial_error(const DialOptions& options) {
    const auto error = std::make_shared<std::string>();
    bool has_response = false;
    plugin::ClientSession* session = nullptr;
    echo.on_data = [&](EchoSession* s, ByteView bytes) {
      if (s == session) has_response = true;
      if (s != session) s->send(text_of(bytes));
      return Status();
    };
    net->dial(
        options,
        [&](const Status& s, plugin::ClientSession* made) {
          *error = s.text();
          session = made;
        },
        [error](const Status& s) { *error = s.text(); });
    EXPECT_TRUE(until([&] { return has_response || !error->empty(); }));
    echo.on_data = nullptr;
    echo.echoes = true;
    std::string result = *error;
    if (has_response) {
      static_cast<EchoSession*>(session)->connection->close(plugin::CloseMode::kAbort);
      loop.turn(false);
    }
    return result;
  }

  size_t count_logged(const std::string& part) {
    const std::vector<std::string> lines = log->lines();
    return static_cast<size_t>(std::count_if(lines.begin(), lines.end(),
                                             [&](const auto& line) { return line.find(part) != line.npos; }));
  }
  ::testing::AssertionResult logs(const std::string& part) {
    if (until([&] { return count_logged(part) != 0; })) return ::testing::AssertionSuccess();
    return ::testing::AssertionFailure() << part << " is not in " << ::testing::PrintToString(log->lines());
  }

  quorate::test::TempDir dir;
  const Credential ca = Credential::authority("ca");
  const Credential member = ca.issue({.common_name = "member"});
  const Credential alice = ca.issue({.common_name = "alice", .usage = "clientAuth"});
  Ref<quorate::test::LogLines> log = plugin::make<quorate::test::LogLines>();
  Ref<SystemClock> clock = plugin::make<SystemClock>();
  Ref<PosixFiles> disk = plugin::make<PosixFiles>(clock.get());
  Ref<AuthOffload> offload = plugin::make<AuthOffload>();
  SystemHostNames names{fake_lookup};
  Ref<Services> services = plugin::make<Services>(disk.get(), clock.get(), nullptr, log);
  std::vector<Ref<plugin::Channel>> channels;
  NetOptions net_options;
};

#define EXPECT_CONTAINS(text, part) EXPECT_PRED_FORMAT2(::testing::IsSubstring, part, text)

TEST_F(ChannelTest, LargeDataArrivesWholeThroughASlowReaderAndEndsWithCloseNotify) {
  std::string sent = "ECHO";
  for (uint32_t i = 0; sent.size() < (12u << 20); ++i) sent += std::to_string(i * 2654435761u);
  for (const int version : {TLS1_2_VERSION, TLS1_3_VERSION}) {
    TlsClientOptions options = presenting(alice);
    options.max_version = version;
    const auto client = connect(serve(mutual()), options);
    // Nothing is read before all is written, so the server's socket fills up.
    EXPECT_TRUE(beside_loop([&] { return client->write(sent) && client->read(sent.size()) == sent; }));
    EXPECT_EQ(SSL_version(client->ssl()), version);
    const int ends = echo.eof;
    EXPECT_EQ(
        beside_loop([&] { return SSL_shutdown(client->ssl()) >= 0 ? SSL_shutdown(client->ssl()) : -1; }), 1);
    EXPECT_EQ(echo.eof, ends + 1);
  }
}

class ThreadedChannelTest : public ChannelTest {
 protected:
  ~ThreadedChannelTest() override { net.reset(); }
  std::unique_ptr<TlsClient> connect_to_thread() {
    net_options.io_threads = 2;
    net_options.eager_io_threads = true;
    const std::string address = serve(mutual(), ListenerRole::kClient, {.transports = {stream.get()}});
    net->serve(&core);
    auto client = connect(address, presenting(alice));
    EXPECT_TRUE(echoes(*client));
    EXPECT_EQ(stream->counts.bytes_on_loop, 0u);
    return client;
  }

  Ref<StreamTransport> stream = plugin::make<StreamTransport>();
  EchoCalls core;
};

TEST_F(ThreadedChannelTest, AConnectionKeepsItsPrincipalAndEndsWithCloseNotify) {
  const auto client = connect_to_thread();
  EXPECT_EQ(text_of(core.calls.at(0)->connection->info().principal), "alice");
  std::string large;  // fills the socket
  for (uint32_t i = 0; large.size() < (12u << 20); ++i) large += std::to_string(i * 2654435761u);
  EXPECT_TRUE(beside_loop([&] { return client->write(large) && client->read(large.size()) == large; }));
  EXPECT_EQ(beside_loop([&] { return SSL_shutdown(client->ssl()) >= 0 ? SSL_shutdown(client->ssl()) : -1; }),
            1);
}

TEST_F(ThreadedChannelTest, ADamagedRecordEndsTheConnection) {
  const auto client = connect_to_thread();
  const std::string record = std::string("\x17\x03\x03\x00\x20", 5) + std::string(32, 'x');
  ASSERT_EQ(::send(SSL_get_fd(client->ssl()), record.data(), record.size(), MSG_NOSIGNAL),
            std::ssize(record));
  ASSERT_TRUE(until([&] { return net->connections() == 0; }));
  EXPECT_CONTAINS(core.calls.at(0)->why, "TLS: ");
}

// A busy loop with this many connections gives the sending to another thread.
TEST_F(ChannelTest, ManyConnectionsOfABusyLoopGetTheirBytesInOrder) {
  const std::string address = serve(mutual());
  std::vector<std::unique_ptr<TlsClient>> clients(24);
  for (auto& client : clients) {
    client = connect(address, presenting(alice));
    ASSERT_TRUE(echoes(*client));
  }
  std::vector<std::string> sent(clients.size());
  for (size_t round = 0; round < 150; ++round) {
    for (size_t i = 0; i < clients.size(); ++i) {
      const std::string piece((round + i) % 30 == 0 ? 150'000 : 1 + round * i % 300,
                              static_cast<char>(round));
      echo.live[i]->send(piece);
      sent[i] += piece;
    }
    loop.turn(false);
  }
  for (size_t i = 0; i < clients.size(); ++i)
    EXPECT_TRUE(beside_loop([&] { return clients[i]->read(sent[i].size()) == sent[i]; })) << i;
  std::string threads;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task"))
    threads += quorate::test::read_text(task.path() / "comm");
  EXPECT_CONTAINS(threads, "send\n");
}

TEST_F(ChannelTest, TheCommonNameIsThePrincipalOnlyWithClientCertAuth) {
  const auto principal = [&](const Options& options, ListenerRole role, const Credential& credential) {
    const auto client = connect(serve(options, role), presenting(credential));
    if (!echoes(*client)) return std::string("(refused)");
    const plugin::ConnectionInfo& info = echo.live.back()->connection->info();
    EXPECT_EQ(info.secure, 1u);
    return text_of(info.principal);
  };
  EXPECT_EQ(principal(mutual(), ListenerRole::kClient, alice), "alice");
  EXPECT_EQ(principal(mutual(), ListenerRole::kClient, ca.issue({.common_name = "Zoë"})), "Zoë");
  EXPECT_EQ(principal(mutual({{"client-cert-auth", "false"}}), ListenerRole::kClient, alice), "");
  EXPECT_EQ(principal(mutual({{"client-cert-auth", "false"}, {"trusted-ca-file", ""}}), ListenerRole::kClient,
                      Credential::make({.common_name = "root"}, nullptr)),
            "");
  EXPECT_EQ(principal(mutual(), ListenerRole::kClient, ca.issue({.common_name = std::string("root\0x", 6)})),
            "(refused)");
}

TEST_F(ChannelTest, Cve2018_16886_AMembersCertificateNamesNoUser) {
  const auto client =
      connect(serve(mutual(), ListenerRole::kPeer), presenting(ca.issue({.common_name = "root"})));
  ASSERT_TRUE(echoes(*client));
  EXPECT_EQ(text_of(echo.live.back()->connection->info().principal), "");
}

TEST_F(ChannelTest, ACaFileAloneRequiresClientCertificates) {
  EXPECT_FALSE(accepts(serve(mutual({{"client-cert-auth", "false"}})), {}));
}

TEST_F(ChannelTest, AlpnComesFromTheListenersTransports) {
  const auto h2 = plugin::make<NamedTransport>(transport.get(), "h2");
  const auto http1 = plugin::make<NamedTransport>(transport.get(), "http/1.1");
  ListenOptions listener;
  listener.transports = {h2.get(), http1.get()};
  const std::string address = serve(mutual(), ListenerRole::kClient, listener);
  for (const auto& [offered, chosen] : Options{{"\x02h2", "h2"},
                                               {"\x08http/1.1\x02h2", "h2"},
                                               {"\x08http/1.1", "http/1.1"},
                                               {"\x04spdy", ""},
                                               {"", ""}}) {
    TlsClientOptions options = presenting(alice);
    options.alpn = offered;
    const auto client = connect(address, options);
    ASSERT_TRUE(echoes(*client));
    EXPECT_EQ(text_of(echo.live.back()->connection->info().alpn), chosen);
  }
  net.reset();
}

TEST_F(ChannelTest, IntermediatesArePresentedOrTrusted) {
  const Credential intermediate = ca.issue({.common_name = "intermediate", .is_ca = true});
  TlsClientOptions options = presenting(intermediate.issue());
  const std::string address = serve(mutual());
  EXPECT_FALSE(accepts(address, options));
  write_text(dir / "intermediate.crt", intermediate.cert_pem);
  EXPECT_TRUE(accepts(serve(mutual({{"trusted-ca-file", dir / "intermediate.crt"}})), options));
  options.cert_pem += intermediate.cert_pem;
  EXPECT_TRUE(accepts(address, options));
  write_text(dir / "crl", ca.revocation_list({intermediate}));
  EXPECT_FALSE(accepts(serve(mutual({{"client-crl-file", dir / "crl"}})), options));
}

// libs/x509/README.md says how to record the verdicts again.
TEST_F(ChannelTest, CertificatesGetEtcdsVerdicts) {
  namespace qt = quorate::test;
  const std::vector<qt::Arrangement> all = qt::make_arrangements();
  if (!qt::env_or("QUORATE_RECORD", "").empty()) qt::record_verdicts(all);
  for (const qt::Arrangement& arrangement : all) {
    SCOPED_TRACE(arrangement.name);
    net.reset();  // all listeners together would exceed the usual limit of open files
    start(net_options);
    arrangement.write(dir / "case");
    const std::string version = arrangement.is_tls12 ? "TLS1.2" : "TLS1.3", ca_file = dir / "case.ca";
    const auto listen_as = [&](ListenerRole role) {
      ListenOptions listener;
      listener.role = role;
      listener.channel = channels.back().get();
      return listen(listener);
    };
    const bool trusts = try_channel(mutual({{"trusted-ca-file", ca_file},
                                            {"peer-trusted-ca-file", ca_file},
                                            {"tls-max-version", version}}))
                            .empty();
    EXPECT_EQ(trusts && accepts(listen_as(ListenerRole::kClient), arrangement.client()),
              qt::is_accepted(arrangement, qt::kAsClient));
    EXPECT_EQ(trusts && accepts(listen_as(ListenerRole::kPeer), arrangement.client()),
              qt::is_accepted(arrangement, qt::kAsPeer));

    std::string error = try_channel({{"peer-cert-file", dir / "case.crt"},
                                     {"peer-key-file", dir / "case.key"},
                                     {"tls-max-version", version}});
    if (error.empty() && trusts) {
      DialOptions dial = dialling(listen_as(ListenerRole::kPeer), {{"peer-trusted-ca-file", ca_file}});
      dial.server_name = arrangement.host;
      error = dial_error(dial);
    }
    EXPECT_EQ(trusts && error.empty(), qt::is_accepted(arrangement, qt::kAsServer)) << error;
  }
}

TEST_F(ChannelTest, ARejectionNamesTheCertificateAtFault) {
  const auto reason = [&](const quorate::test::CertificateSpec& issuer) {
    const Credential middle = ca.issue(issuer);
    Credential leaf = middle.issue();
    leaf.cert_pem += middle.cert_pem;
    leaf.write(dir / "leaf");
    const std::string address = serve(
        {{"peer-cert-file", dir / "leaf.crt"}, {"peer-key-file", dir / "leaf.key"}}, ListenerRole::kPeer);
    return dial_error(dialling(address, mutual()));
  };
  EXPECT_CONTAINS(reason({.common_name = "a"}), "'CN=a' is not a CA");
  EXPECT_CONTAINS(reason({.common_name = "b", .from_days = -9, .until_days = -1, .is_ca = true}),
                  "'CN=b' expired at");
  EXPECT_CONTAINS(reason({.common_name = "c", .is_ca = true, .extensions = {"extendedKeyUsage=clientAuth"}}),
                  "'CN=c' has the wrong key usage: it needs serverAuth");
  EXPECT_CONTAINS(reason({.common_name = "d",
                          .is_ca = true,
                          .extensions = {"nameConstraints=excluded;IP:127.0.0.0/255.0.0.0"}}),
                  "'CN=d' has name constraints that do not allow IP:127.0.0.1");
  EXPECT_CONTAINS(reason({.common_name = "e", .is_ca = true, .digest = "SHA1"}),
                  "'CN=e' is signed with the weak");
}

TEST_F(ChannelTest, TheSearchForAnIssuerIsBounded) {
  // Every order of these is a path, and none reaches the CA.
  const Credential loop_ca = Credential::authority("loop");
  TlsClientOptions options = presenting(loop_ca.issue());
  for (int i = 0; i < 30; ++i) {
    options.cert_pem += loop_ca
                            .issue({.common_name = "loop",
                                    .is_ca = true,
                                    .extensions = {"subjectAltName=DNS:n" + std::to_string(i)},
                                    .key = loop_ca.key})
                            .cert_pem;
  }
  EXPECT_FALSE(accepts(serve(mutual()), options));
  EXPECT_TRUE(logs("more than 100 possible issuers"));
}

TEST_F(ChannelTest, ClientsAreSentTheAuthorities) {
  const auto client = connect(serve(mutual()), presenting(alice));
  const STACK_OF(X509_NAME)* authorities = SSL_get0_peer_CA_list(client->ssl());
  ASSERT_EQ(sk_X509_NAME_num(authorities), 1);
  EXPECT_EQ(X509_NAME_cmp(sk_X509_NAME_value(authorities, 0), X509_get_subject_name(ca.certificate.get())),
            0);
}

TEST_F(ChannelTest, ADamagedBlockIsSkippedAtTheStartButMustNotAppearInAReload) {
  const Credential other = Credential::authority("other");
  const std::string half = other.cert_pem.substr(0, 300);
  write_text(dir / "ca.crt", ca.cert_pem + half);
  const std::string address = serve(mutual());
  EXPECT_TRUE(logs("a damaged or incomplete PEM block is ignored"));
  EXPECT_TRUE(accepts(address, presenting(alice)));
  write_text(dir / "ca.crt", ca.cert_pem + other.cert_pem + half);
  files().reload(true);
  EXPECT_TRUE(accepts(address, presenting(other.issue())));
  for (const std::string& second : {other.cert_pem, half}) {
    write_text(dir / "ca.crt", ca.cert_pem + second);
    files().reload(true);
  }
  EXPECT_TRUE(logs("ca.crt has a damaged or incomplete PEM block"));
  EXPECT_TRUE(accepts(address, presenting(other.issue())));
}

TEST_F(ChannelTest, AllowedNamesRestrictWhoConnects) {
  const std::string by_cn = serve(mutual({{"peer-cert-allowed-cn", "bob, alice"}}), ListenerRole::kPeer);
  EXPECT_TRUE(accepts(by_cn, presenting(alice)));
  EXPECT_FALSE(accepts(by_cn, presenting(member)));
  EXPECT_TRUE(logs("'CN=member' does not match --peer-cert-allowed-cn"));
  const std::string by_host = serve(mutual({{"client-cert-allowed-hostname", "api.example.test,10.1.1.1"}}));
  EXPECT_TRUE(accepts(by_host, presenting(ca.issue({.names = "DNS:*.example.test"}))));
  EXPECT_TRUE(accepts(by_host, presenting(ca.issue({.names = "IP:10.1.1.1"}))));
  EXPECT_FALSE(accepts(by_host, presenting(ca.issue({.common_name = "api.example.test", .names = ""}))));
}

TEST_F(ChannelTest, APeersCertificateMustMatchItsAddress) {
  const std::string address = serve(mutual(), ListenerRole::kPeer);
  for (const char* good :
       {"IP:127.0.0.1", "", "DNS:db2,DNS:db1", "DNS:*.cluster.test", "DNS:POD.cluster.test"})
    EXPECT_TRUE(accepts(address, presenting(ca.issue({.names = good})))) << good;
  for (const char* bad : {"IP:10.0.0.1", "DNS:db2", "IP:10.0.0.1,DNS:*.other.test"})
    EXPECT_FALSE(accepts(address, presenting(ca.issue({.names = bad})))) << bad;
  EXPECT_TRUE(logs("no subject alternative name that matches the address 127.0.0.1"));
  const TlsClientOptions elsewhere = presenting(ca.issue({.names = "IP:10.0.0.1"}));
  EXPECT_TRUE(accepts(serve(mutual({{"peer-skip-client-san-verification", "true"}}), ListenerRole::kPeer),
                      elsewhere));
  EXPECT_TRUE(accepts(serve(mutual()), elsewhere)) << "clients connect from anywhere";
}

TEST_F(ChannelTest, AFailureOfDnsIsNotReportedAsAMismatch) {
  const std::string address = serve(mutual(), ListenerRole::kPeer);
  EXPECT_FALSE(accepts(address, presenting(ca.issue({.names = "DNS:db2,DNS:failing"}))));
  EXPECT_TRUE(logs("the look-up of failing timed out or failed; check the name servers"));
  EXPECT_TRUE(accepts(address, presenting(ca.issue({.names = "DNS:failing,DNS:db1"}))));
}

TEST_F(ChannelTest, AHandshakeThatWaitsForDnsDelaysNoOtherConnection) {
  const std::string peers = serve(mutual(), ListenerRole::kPeer), clients = serve(mutual());
  const TlsClientOptions shared = presenting(ca.issue({.names = "DNS:slow,DNS:db1"}));
  std::unique_lock hold(slow_name);
  const int before = slow_lookups;
  const auto waiting = connect(peers, presenting(ca.issue({.names = "DNS:slow"})));
  ASSERT_TRUE(until([&] { return slow_lookups > before; }));
  EXPECT_TRUE(accepts(clients, presenting(alice)));
  EXPECT_TRUE(accepts(peers, shared));
  hold.unlock();
  EXPECT_FALSE(echoes(*waiting));
}

TEST_F(ChannelTest, Ghsa6vch_StalledHandshakesTimeOut) {
  EXPECT_EQ(NetOptions().tls_timeout_ns, 10'000 * kMs);
  net_options.tls_timeout_ns = 100 * kMs;
  const std::string address = serve(mutual());
  Client silent(address), partial(address);
  ASSERT_TRUE(
      until([&, sent = false]() mutable { return sent = sent || partial.write("\x16\x03\x01\x02") == 4; }));
  std::string nothing;
  EXPECT_TRUE(
      until([&] { return !silent.read(&nothing) && !partial.read(&nothing) && net->connections() == 0; }));
  EXPECT_TRUE(logs("the TLS handshake timed out"));
}

TEST_F(ChannelTest, Ghsa6vch_HandshakesAreLimitedPerAddressAndInAll) {
  for (const bool in_all : {false, true}) {
    net.reset();
    net_options.tls_timeout_ns = 600'000 * kMs;
    net_options.max_handshakes = in_all ? 10 : 1000;
    net_options.max_handshakes_per_address = in_all ? 1000 : 10;
    const std::string clients = serve(mutual()), peers = serve(mutual(), ListenerRole::kPeer);
    std::vector<Client> stalled(10);
    for (Client& client : stalled) client.connect(clients);
    ASSERT_TRUE(until([&] { return net->connections() == 10; }));
    EXPECT_FALSE(accepts(clients, presenting(alice)));
    EXPECT_TRUE(logs("too many TLS handshakes"));
    EXPECT_TRUE(accepts(peers, presenting(member)));
    stalled[0].close();
    ASSERT_TRUE(until([&] { return net->connections() == 9; }));
    EXPECT_TRUE(accepts(clients, presenting(alice)));
  }
}

TEST_F(ChannelTest, Ghsa5x4g_OnlyTls12AndAeadSuitesByDefault) {
  const Credential rsa = ca.issue({.is_rsa = true});
  rsa.write(dir / "rsa");
  const auto with = [&](Options options) {
    options["cert-file"] = dir / "rsa.crt";
    options["key-file"] = dir / "rsa.key";
    return serve(options);
  };
  const auto tls12 = [](const char* ciphers) {
    return TlsClientOptions{.max_version = TLS1_2_VERSION, .ciphers = ciphers};
  };
  const std::string usual = with({});
  EXPECT_TRUE(accepts(usual, tls12("ECDHE-RSA-AES128-GCM-SHA256")));
  EXPECT_FALSE(accepts(usual, tls12("ALL:eNULL:!ECDHE+AESGCM:!ECDHE+CHACHA20")));
  EXPECT_FALSE(accepts(usual, {.min_version = TLS1_VERSION, .max_version = TLS1_1_VERSION}));
  EXPECT_TRUE(logs("no common TLS version"));
  const std::string chosen =
      with({{"cipher-suites", "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,TLS_RSA_WITH_RC4_128_SHA"}});
  EXPECT_TRUE(logs("an insecure cipher suite is ignored"));
  EXPECT_TRUE(accepts(chosen, tls12("ECDHE-RSA-CHACHA20-POLY1305")));
  EXPECT_FALSE(accepts(chosen, tls12("ALL:!ECDHE-RSA-CHACHA20-POLY1305")));
  EXPECT_TRUE(accepts(chosen, {.min_version = TLS1_3_VERSION}));
  EXPECT_FALSE(accepts(with({{"tls-min-version", "TLS1.3"}}), tls12("ALL")));
  EXPECT_FALSE(accepts(with({{"tls-max-version", "TLS1.2"}}), {.min_version = TLS1_3_VERSION}));
}

TEST_F(ChannelTest, BytesThatAreNoHandshakeAreRejectedWithoutFloodingTheLog) {
  const std::string address = serve(mutual());
  const auto response_to = [&](const std::string& bytes) {
    Client client(address);
    std::string response;
    EXPECT_TRUE(until([&, sent = false]() mutable { return sent = sent || client.write(bytes) > 0; }));
    EXPECT_TRUE(until([&] { return !client.read(&response); }));
    return response;
  };
  EXPECT_CONTAINS(response_to("GET /health HTTP/1.1\r\n\r\n"), "change http:// to https://");
  for (int i = 0; i < 50; ++i) EXPECT_EQ(response_to(quorate::test::http2_preface()), "");
  EXPECT_TRUE(logs("the other side must use an https URL"));
  EXPECT_LE(count_logged("rejected connection on client endpoint"), 3u);
  EXPECT_EQ(response_to("\x80\x2e\x01"), "");          // SSL 2
  EXPECT_EQ(response_to("\x16\x03\x01\xff\xff"), "");  // an oversized record
  EXPECT_EQ(response_to(std::string("\x16\x03\x01\x00\x04\x63\x00\x00\x00", 9)).substr(0, 1),
            "\x15");  // an alert
  EXPECT_EQ(echo.served, 0);
  EXPECT_FALSE(accepts(listen(), {}));
  EXPECT_TRUE(logs("rejected a TLS connection on a plaintext port"));
}

TEST_F(ChannelTest, RenegotiationIsRefused) {
  TlsClientOptions options = presenting(alice);
  options.max_version = TLS1_2_VERSION;
  const auto client = connect(serve(mutual()), options);
  ASSERT_TRUE(echoes(*client));
  EXPECT_NE(
      beside_loop([&] { return SSL_renegotiate(client->ssl()) == 1 ? SSL_do_handshake(client->ssl()) : 1; }),
      1);
}

// Also GHSA-wr2v and GHSA-h8g9: there is one way to dial, and it checks every connection.
TEST_F(ChannelTest, GhsaJ86v_EveryDialVerifiesChainAndName) {
  const std::string address = serve(mutual(), ListenerRole::kPeer);
  plugin::ChannelFiles& server_files = files();
  write_text(dir / "crl", ca.revocation_list({member}));
  const DialOptions good = dialling(address, mutual());
  EXPECT_EQ(dial_error(good), "");
  DialOptions named = good;
  named.server_name = "localhost";
  EXPECT_EQ(dial_error(named), "");
  named.server_name = "db1";
  EXPECT_CONTAINS(dial_error(named), "'CN=member' is not valid for db1");
  EXPECT_CONTAINS(dial_error(dialling(address, mutual({{"peer-crl-file", dir / "crl"}}))), "is revoked");
  EXPECT_CONTAINS(dial_error(dialling(address, mutual({{"peer-cert-allowed-cn", "other"}}))),
                  "--peer-cert-allowed-cn");
  EXPECT_CONTAINS(dial_error(dialling(address, {})), "unknown authority");
  EXPECT_CONTAINS(dial_error(dialling(listen(), mutual())), "TLS handshake failed");
  Credential::authority("other").issue().write(dir / "member");
  server_files.reload(true);
  EXPECT_CONTAINS(dial_error(good), "'CN=other' is not in --peer-trusted-ca-file");
}

TEST_F(ChannelTest, AMemberDialsWithItsClientCertificateAndLearnsOfARejection) {
  const std::string address = serve(mutual(), ListenerRole::kPeer);
  ca.issue({.usage = "serverAuth"}).write(dir / "server");
  alice.write(dir / "alice");
  Options options = mutual({{"peer-cert-file", dir / "server.crt"}, {"peer-key-file", dir / "server.key"}});
  EXPECT_CONTAINS(dial_error(dialling(address, options)), "rejected this member's certificate");
  options["peer-client-cert-file"] = dir / "alice.crt";
  options["peer-client-key-file"] = dir / "alice.key";
  EXPECT_EQ(dial_error(dialling(address, options)), "");
}

TEST_F(ChannelTest, OfferedConnectionsUseTls) {
  const DialOptions secure = dialling(serve(mutual(), ListenerRole::kPeer), mutual());
  std::string over = "open";
  net->offer(secure, 7, [&](const Status& s) { over = s.text(); });
  ASSERT_TRUE(until([&] { return net->is_offered(7); })) << over;
  echo.echoes = false;
  std::string error;
  const auto connected = [&](const Status& s, plugin::ClientSession*) { error = s.text(); };
  net->take(7, secure, connected, [](const Status&) {});
  ASSERT_TRUE(until([&] { return echo.live.size() == 2 && echo.live[1]->received == 4; })) << error;
  EXPECT_EQ(over, "");
  for (EchoSession* session : echo.live) EXPECT_EQ(session->connection->info().secure, 1u);

  ListenOptions plaintext;
  plaintext.role = ListenerRole::kPeer;
  DialOptions insecure;
  insecure.address = listen(plaintext);
  net->offer(insecure, 8, [](const Status&) {});
  ASSERT_TRUE(until([&] { return net->is_offered(8); }));
  net->take(8, secure, connected, [](const Status&) {});
  ASSERT_TRUE(until([&] { return !error.empty(); }));
  EXPECT_CONTAINS(error, "offered a plaintext connection");
}

TEST_F(ChannelTest, StoppingDuringAHandshakeEndsTheDial) {
  std::string error;
  net_options.tls_timeout_ns = 600'000 * kMs;
  start(net_options);
  ListenOptions held;
  held.held = true;
  net->dial(
      dialling(listen(held), mutual()), [&](const Status& s, plugin::ClientSession*) { error = s.text(); },
      [](const Status&) { ADD_FAILURE() << "no session was made"; });
  ASSERT_TRUE(until([&] { return net->connections() == 1; }));
  net.reset();
  EXPECT_CONTAINS(error, "shutting down");
}

// A member that joins, or that checks for silence before it forces a new cluster, has few attempts.
TEST_F(ChannelTest, ASlowHandshakeWithAPeerMayOutlastTheDialsTimeout) {
  net_options.tls_timeout_ns = 2000 * kMs;
  start(net_options);
  ListenOptions held;
  held.held = true;
  const std::string url = "https://" + listen(held);
  PeerDialer dialer(&loop, transport.get(), {.budget = 1 << 20, .dial_timeout_ns = 1000 * kMs});
  dialer.use(net.get());
  dialer.secure_with(channel(mutual()));
  const auto error = std::make_shared<std::string>();
  const uint64_t began_ns = loop.clock().monotonic_ns();
  dialer.dial(
      url, plugin::Lane::kControl, nullptr,
      [error](const Status& s, plugin::ClientSession*) { *error = s.text(); }, nullptr);
  ASSERT_TRUE(until([&] { return !error->empty(); }, 30'000));
  EXPECT_CONTAINS(*error, "the TLS handshake timed out");
  EXPECT_GE(loop.clock().monotonic_ns() - began_ns, net_options.tls_timeout_ns);
}

TEST_F(ChannelTest, ABrokenFileKeepsItsOldContentsAndHoldsBackNoOther) {
  write_text(dir / "crl", ca.revocation_list({}));
  const std::string address = serve(mutual({{"client-crl-file", dir / "crl"}}));
  const auto open = connect(address, presenting(alice));
  ASSERT_TRUE(echoes(*open));
  const auto look_twice = [&] {
    files().reload(false);
    files().reload(false);
  };
  const Credential renewed = ca.issue({.common_name = "renewed"});
  for (const std::string& broken : {renewed.cert_pem.substr(0, 300), renewed.cert_pem, std::string()}) {
    write_text(dir / "member.crt", broken);
    write_text(dir / "ca.crt", broken.substr(0, 300));
    look_twice();
    EXPECT_EQ(connect(address, presenting(alice))->server_common_name(), "member");
    EXPECT_TRUE(accepts(address, presenting(alice)));
  }
  for (const char* error : {"damaged or incomplete", "does not match the first certificate", "is empty"})
    EXPECT_TRUE(logs(error));
  const size_t errors = count_logged("cannot reload");
  for (int i = 0; i < 50; ++i) files().reload(false);
  EXPECT_EQ(count_logged("cannot reload"), errors);

  EXPECT_TRUE(echoes(*open));
  write_text(dir / "crl", ca.revocation_list({alice}, true));
  look_twice();
  EXPECT_FALSE(accepts(address, presenting(alice)));
  EXPECT_FALSE(echoes(*open)) << "a revocation also ends open connections";
  renewed.write(dir / "member");
  look_twice();
  EXPECT_EQ(connect(address, presenting(member))->server_common_name(), "renewed");
}

TEST_F(ChannelTest, FilesMayHaveABomCrlfAndSeveralBlocks) {
  std::string both = "\xef\xbb\xbf" + member.cert_pem + "a comment\n" + member.key_pem;
  quorate::test::replace_all(&both, "\n", "\r\n");
  write_text(dir / "both.pem", both);
  write_text(dir / "key.pem", "\xef\xbb\xbf" + member.key_pem);
  write_text(dir / "ca.crt",
             "\xef\xbb\xbf" + ca.cert_pem + ca.cert_pem + Credential::authority("other").cert_pem);
  EXPECT_TRUE(accepts(serve(mutual({{"cert-file", dir / "both.pem"},
                                    {"key-file", dir / "both.pem"},
                                    {"peer-key-file", dir / "key.pem"}})),
                      presenting(alice)));
}

TEST_F(ChannelTest, WrongOptionsAndFilesAreNamed) {
  alice.write(dir / "alice");
  write_text(dir / "large", std::string((16u << 20) + 1, 'x'));
  write_text(dir / "encrypted",
             "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n");
  const std::pair<Options, const char*> cases[] = {
      {{{"key-file", ""}}, "--cert-file and --key-file must be given together"},
      {{{"cert-file", dir / "absent"}}, "No such file or directory"},
      {{{"cert-file", dir / "member.key"}}, "contains no certificate in PEM format"},
      {{{"peer-key-file", dir / "alice.key"}}, "does not match the first certificate"},
      {{{"key-file", dir / "encrypted"}}, "is encrypted"},
      {{{"trusted-ca-file", dir.path()}}, "is a directory"},
      {{{"trusted-ca-file", dir / "large"}}, "is larger than 16 MiB"},
      {{{"peer-crl-file", dir / "ca.crt"}}, "contains no revocation list"},
      {{{"certfile", "/x"}}, "did you mean 'cert-file'?"},
      {{{"peer-cert-allowed-cn", "a"}, {"peer-cert-allowed-hostname", "b"}}, "mutually exclusive"},
      {{{"tls-min-version", "TLS1.3"}, {"tls-max-version", "TLS1.2"}}, "is greater than"},
      {{{"tls-min-version", "TLS1.3"}, {"cipher-suites", "TLS_AES_128_GCM_SHA256"}}, "only TLS1.3"},
      {{{"cipher-suites", "TLS_RSA_WITH_NULL_SHA"}}, "unexpected TLS cipher suite"},
      {{{"peer-cert-file", ""}, {"peer-key-file", ""}, {"peer-auto-tls", "true"}}, "cannot be combined"}};
  for (const auto& [options, error] : cases) EXPECT_CONTAINS(try_channel(mutual(options)), error);
}

TEST_F(ChannelTest, ExpiryIsWarnedOfAndListed) {
  channel(mutual());
  EXPECT_EQ(count_logged("a certificate"), 0u);
  ca.issue({.common_name = "old", .from_days = -300, .until_days = 20}).write(dir / "member");
  files().reload(true);
  EXPECT_TRUE(logs("a certificate expires soon"));
  struct Sink final : plugin::CertificateSink {
    void certificate(const plugin::CertificateInfo& info) noexcept override {
      days[text_of(info.option) + " " + text_of(info.subject)] =
          (info.not_after_unix_s - time(nullptr) + 3600) / 86400;
    }
    std::map<std::string, int64_t> days;
  } sink;
  static_cast<plugin::Certificates*>(channels.back()->query(plugin::Certificates::kId))->list(&sink);
  EXPECT_EQ(sink.days, (std::map<std::string, int64_t>{{"cert-file CN=old", 20},
                                                       {"peer-cert-file CN=old", 20},
                                                       {"trusted-ca-file CN=ca", 3650},
                                                       {"peer-trusted-ca-file CN=ca", 3650}}));
  ca.issue({.from_days = -300, .until_days = -1}).write(dir / "member");
  files().reload(true);
  EXPECT_TRUE(logs("a certificate has expired"));
}

}  // namespace
}  // namespace quorate::host::test
