// The client's TLS and name look-ups, against a server that only handshakes.
#include <net/if.h>
#include <netinet/in.h>
#include <openssl/err.h>
#include <poll.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>

#include "client/src/connect_error.h"
#include "client/src/hosts_file.h"
#include "fixture.h"
#include "support/tls/arrangements.h"

namespace quorate::client {
namespace {

#define EXPECT_CONTAINS(text, part) EXPECT_PRED_FORMAT2(::testing::IsSubstring, part, text)

int select_h2(SSL*, const unsigned char** out, unsigned char* size, const unsigned char*, unsigned int,
              void*) {
  *out = reinterpret_cast<const unsigned char*>("h2");
  *size = 2;
  return SSL_TLSEXT_ERR_OK;
}

// Presents any chain, on a loopback port.
class Handshaker {
 public:
  explicit Handshaker(const test::TlsClientOptions& options) : context_(test::client_context(options)) {
    std::signal(SIGPIPE, SIG_IGN);  // OpenSSL writes without MSG_NOSIGNAL
    SSL_CTX_set_alpn_select_cb(context_.get(), select_h2, nullptr);
    auto* raw = reinterpret_cast<sockaddr*>(&address_);
    socklen_t size = sizeof address_;
    if (bind(listener_, raw, size) != 0 || listen(listener_, 1) != 0 ||
        getsockname(listener_, raw, &size) != 0)
      throw std::runtime_error("cannot listen");
  }
  ~Handshaker() { close(listener_); }
  Handshaker(const Handshaker&) = delete;
  Handshaker& operator=(const Handshaker&) = delete;

  // Whether a client with these options goes on to speak HTTP/2.
  bool is_trusted(const TlsOptions& tls, const std::string& host = "127.0.0.1") {
    Options options = options_for({"https://" + host + ":" + std::to_string(ntohs(address_.sin_port))});
    options.tls = tls;
    const auto connection = Connection::open(options);
    if (!connection.ok()) return false;
    const std::jthread dialler([&](const std::stop_token& stop) {
      (void)(*connection)->wait_connected({kLimit, stop});
    });
    pollfd waiting{listener_, POLLIN, 0};
    if (poll(&waiting, 1, static_cast<int>(kLimit.count())) != 1)
      throw std::runtime_error("the client did not dial");
    const std::shared_ptr<SSL> ssl(SSL_new(context_.get()), SSL_free);
    BIO* socket = BIO_new_socket(accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC), BIO_CLOSE);
    SSL_set_bio(ssl.get(), socket, socket);
    SSL_set_ssl_method(ssl.get(), TLS_server_method());
    char first = 0;
    const bool speaks = SSL_accept(ssl.get()) == 1 && SSL_read(ssl.get(), &first, 1) == 1;
    const char* name = SSL_get_servername(ssl.get(), TLSEXT_NAMETYPE_host_name);
    server_name = name != nullptr ? name : "";
    ERR_clear_error();
    return speaks;
  }

  std::string server_name;  // that the client asked for

 private:
  const std::shared_ptr<SSL_CTX> context_;
  const int listener_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address_{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
};

class ClientTls : public testing::Test {
 protected:
  ClientTls() { capture_grpc_log(); }

  const test::TempDir dir;
  const test::Credential ca = test::Credential::authority("ca");
  const std::string ca_file = ca.write(dir / "ca") + ".crt";
};

TEST_F(ClientTls, CertificatesGetEtcdctlsVerdicts) {
  for (const test::Arrangement& arrangement : test::make_arrangements()) {
    arrangement.write(dir / "case");
    test::TlsClientOptions options = arrangement.client();
    options.max_version = arrangement.is_tls12 ? TLS1_2_VERSION : TLS1_3_VERSION;
    EXPECT_EQ(Handshaker(options).is_trusted(
                  {dir / "case.ca", dir / "case.crt", dir / "case.key", arrangement.host}),
              is_accepted(arrangement, test::kInLibrary))
        << arrangement.name;
  }
}

TEST_F(ClientTls, OffersEtcdctlsCipherSuites) {
  for (const char* suite : {"ECDHE-ECDSA-CHACHA20-POLY1305", "ECDHE-ECDSA-AES128-SHA"}) {
    test::TlsClientOptions options = presenting(ca.issue());
    options.max_version = TLS1_2_VERSION;
    options.ciphers = suite;
    EXPECT_TRUE(Handshaker(options).is_trusted({ca_file})) << suite;
  }
}

TEST_F(ClientTls, TheProgramsOtherConnectionsKeepTheirSettings) {
  ASSERT_TRUE(Handshaker(presenting(ca.issue())).is_trusted({ca_file}));
  const auto context = test::client_context({.ciphers = "ECDHE-RSA-AES128-GCM-SHA256"});
  X509_STORE_add_cert(SSL_CTX_get_cert_store(context.get()), ca.certificate.get());
  const std::shared_ptr<SSL> ssl(SSL_new(context.get()), SSL_free);
  EXPECT_EQ(SSL_get_ciphers(ssl.get()), SSL_CTX_get_ciphers(context.get()));
}

TEST_F(ClientTls, TheNameIsTheEndpointsHostUnlessOneIsGiven) {
  Handshaker by_name(presenting(ca.issue({.names = "DNS:localhost"})));
  EXPECT_TRUE(by_name.is_trusted({ca_file}, "localhost"));
  EXPECT_EQ(by_name.server_name, "localhost");
  EXPECT_FALSE(
      Handshaker(presenting(ca.issue({.names = "IP:127.0.0.1"}))).is_trusted({ca_file}, "localhost"));
  EXPECT_TRUE(Handshaker(presenting(ca.issue({.names = "DNS:kv"})))
                  .is_trusted({.ca_file = ca_file, .server_name = "kv:2379"}));
}

TEST_F(ClientTls, WithoutACaFileTheSystemsAuthoritiesApply) {
  const test::TlsClientOptions server = presenting(ca.issue());
  EXPECT_FALSE(Handshaker(server).is_trusted({}));
  for (const char* variable : {"SSL_CERT_FILE", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"}) {
    GTEST_FLAG_SET(death_test_style, "threadsafe");  // a process of its own, for the variable
    EXPECT_EXIT(
        {
          unsetenv("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH");
          setenv(variable, ca_file.c_str(), 1);
          const bool is_trusted = Handshaker(server).is_trusted({});
          std::filesystem::remove_all(dir.path());
          _exit(is_trusted ? 0 : 1);
        },
        testing::ExitedWithCode(0), "")
        << variable;
  }
}

TEST_F(ClientTls, APlaintextConnectionParsesNoCertificate) {
  const auto fail = [](void*, void*, CRYPTO_EX_DATA*, int, long, void*) { _exit(1); };
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(
      {
        setenv("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", ca_file.c_str(), 1);
        X509_get_ex_new_index(0, nullptr, fail, nullptr, nullptr);
        const bool is_open = Connection::open({.endpoints = {"unix://" + dir / "nobody"}}).ok();
        std::filesystem::remove_all(dir.path());
        _exit(is_open ? 0 : 2);
      },
      testing::ExitedWithCode(0), "");
}

TEST_F(ClientTls, AKeyOfAnotherCertificateIsNamed) {
  const std::string own = ca.issue().write(dir / "own");
  const Status status =
      Connection::open({.endpoints = {"127.0.0.1:1"}, .tls = {ca_file, own + ".crt", dir / "ca.key"}})
          .status();
  EXPECT_EQ(status.code, Code::kInvalidArgument);
  EXPECT_CONTAINS(status.message, "ca.key\" does not match the first certificate in \"" + own + ".crt\"");
}

// In TLS 1.3, the refusal of a certificate races with the client's first write.
TEST(ConnectError, ARefusedCertificateIsNamedWhicheverCallNoticesIt) {
  for (const char* line : {"error:0A00045C:SSL routines::tlsv13 alert certificate required",
                           "SSL_write failed with error SSL_ERROR_ZERO_RETURN.", "Corruption detected."}) {
    on_grpc_error("src/core/tsi/ssl_transport_security.cc", line);
    EXPECT_CONTAINS(explain_connect_error("Endpoint read failed", true), "alert certificate required");
  }
  for (const char* message :
       {"Endpoint read failed", "Socket closed", "Broken pipe", "Connection reset by peer"})
    EXPECT_CONTAINS(explain_connect_error(message, true), "this client's certificate");
  EXPECT_EQ(explain_connect_error("last error: UNKNOWN: Connection refused", true), "Connection refused");
}

// Stands for a thread of gRPC that uses OpenSSL after the handlers of exit() have run.
bool checks_openssl_at_exit = false;
[[gnu::destructor]] void check_openssl() {
  if (checks_openssl_at_exit) _exit(OPENSSL_init_crypto(OPENSSL_INIT_ADD_ALL_DIGESTS, nullptr) == 1 ? 7 : 8);
}

TEST(ClientExit, LeavesOpenSslUsableEvenIfTheProgramUsedItFirst) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(
      {
        test::Credential::authority("ca");
        checks_openssl_at_exit = Connection::open({.endpoints = {"https://127.0.0.1:1"}}).ok();
        std::exit(1);
      },
      testing::ExitedWithCode(7), "");
}

TEST(HostsFile, GivesEveryAddressOfAName) {
  const test::TempDir dir;
  test::write_text(
      dir / "hosts",
      "10.0.0.1 a kv.test # b\n#10.0.0.2 kv.test\nfd00::1\tKV.test.\r\nbad kv.test\n10.0.0.3 10.0.0.4\n");
  const auto target = [&](const std::string& host) {
    return target_from_hosts_file(host, 2379, dir / "hosts");
  };
  EXPECT_EQ(target("kv.test"), "ipv6:[::ffff:10.0.0.1]:2379,[fd00::1]:2379");
  EXPECT_EQ(target("A."), "ipv6:[::ffff:10.0.0.1]:2379");
  for (const char* unlisted : {"b", "kv", "10.0.0.4", ""}) EXPECT_EQ(target(unlisted), "") << unlisted;
  EXPECT_EQ(target_from_hosts_file("kv.test", 2379, dir / "absent"), "");
}

// Moves the process to a network of its own, whose name server never responds and whose hosts file is
// dir/hosts. REQUIRES: it has one thread.
bool isolate(const test::TempDir& dir) {
  test::write_text(dir / "resolv.conf", "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n");
  if (unshare(CLONE_NEWNS | CLONE_NEWNET) != 0 ||
      mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0)
    return false;
  for (const std::string name : {"hosts", "resolv.conf"})
    if (mount((dir / name).c_str(), ("/etc/" + name).c_str(), nullptr, MS_BIND, nullptr) != 0) return false;
  const int silent = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  ifreq loopback{{"lo"}, {}};
  loopback.ifr_flags = IFF_UP;
  const sockaddr_in address{AF_INET, htons(53), {htonl(INADDR_LOOPBACK)}, {}};
  return ioctl(silent, SIOCSIFFLAGS, &loopback) == 0 &&
         bind(silent, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
}

bool connects_by_hosts_file() {
  const test::TempDir dir;
  test::write_text(dir / "hosts", "127.0.0.2 kv.test\n");
  if (!isolate(dir)) return false;
  const Members server(quorate_binary(), 1);
  const auto connection = must(Connection::open(options_for({"kv.test:" + std::to_string(server.port())})));
  if (connection->wait_connected({Duration(50)}).ok()) return false;
  test::write_text(dir / "hosts", "127.0.0.1 kv.test\n");
  return connection->wait_connected({std::chrono::seconds(20)}).ok();
}

TEST(HostsFile, IsFollowedWhileDnsIsDead) {
  if (test::run({{test::find_program("unshare"), "--mount", "--net", "true"}, {}, {}}).code != 0)
    GTEST_SKIP() << "namespaces need root";
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(_exit(connects_by_hosts_file() ? 0 : 1), testing::ExitedWithCode(0), "");
}

}  // namespace
}  // namespace quorate::client
