// --discovery-srv: the rules with given records, and the real binary with a name server of the test's own.
#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <thread>

#include "host/host_config/node_run.h"
#include "libs/settings/config_discovery.h"

namespace quorate::host {
namespace {

using test::NodeRun;
using Words = std::vector<std::string>;
using Records = std::map<std::string, std::optional<Words>>;  // nothing: the lookup fails

constexpr char kPlain[] = "_etcd-server._tcp.kv.test", kSecure[] = "_etcd-server-ssl._tcp.kv.test";
constexpr char kReady[] = "ready to serve client requests";

testing::AssertionResult has(const std::string& text, const std::string& part) {
  if (text.find(part) != std::string::npos) return testing::AssertionSuccess();
  return testing::AssertionFailure() << "\"" << part << "\" is not in: " << text;
}

TEST(Srv, RecordsAreReadByPriority) {
  const auto record = [](char priority, char host) {
    return std::string{0, 0, 33, 0, 1, 0, 0, 0, 0, 0, 9, 0, priority, 0, 0, 1, 2, 1, host, 0};
  };
  const std::string response =
      std::string{0, 1, '\x80', 0, 0, 0, 0, 2, 0, 0, 0, 0} + record(9, 'A') + record(1, 'b');
  EXPECT_EQ(parse_srv_response(response), (Words{"b:258", "a:258"}));
  for (size_t size = 0; size < response.size(); ++size)
    EXPECT_FALSE(parse_srv_response(response.substr(0, size))) << size;
}

Config config_of(const Words& more) {
  Words flags = {"--name=me", "--discovery-srv=kv.test",
                 "--initial-advertise-peer-urls=http://10.0.0.1:2380"};
  flags.insert(flags.end(), more.begin(), more.end());
  Config config;
  Action action = Action::kRun;
  EXPECT_EQ(read_config(flags, {}, &config, &action).message, "");
  return config;
}

// The URLs of the initial cluster, with a star after this member's, or the error. Only the host "a" resolves.
std::string discovered(const Records& records, const Words& flags = {}) {
  Config config = config_of(flags);
  const DiscoveryLookups lookups{
      [&](const std::string& name) { return records.contains(name) ? records.at(name) : Words(); },
      [](const std::string& address) {
        return address == "a:2380" || address == "10.0.0.1:2380" ? Words{"10.0.0.1:2380"} : Words();
      }};
  if (const plugin::Status s = discover_members(&config, nullptr, lookups); !s.ok()) return s.text();
  std::string text;
  for (const auto& [name, urls] : config.node.initial_cluster)
    text += urls.at(0) + (name == "me" ? "* " : " ");
  return text;
}

TEST(Discovery, KeepsMembersWhoseNamesDoNotResolveYet) {
  EXPECT_EQ(discovered({{kPlain, Words{"b:2380", "a:2380", "b:2380"}}, {kSecure, Words{"c:2380"}}}),
            "https://c:2380 http://b:2380 http://a:2380* ");
  EXPECT_EQ(discovered({{"_etcd-server-x._tcp.kv.test", Words{"a:2380"}}, {kPlain, Words{"b:2380"}}},
                       {"--discovery-srv-name=x"}),
            "http://a:2380* ");
}

TEST(Discovery, RefusesDoubtfulRecordsAndNamesThem) {
  const std::pair<Records, const char*> cases[] = {
      {{}, "no usable SRV record"},
      {{{kPlain, std::nullopt}}, "check the name server"},
      {{{kPlain, Words{"a:2380"}}, {kSecure, std::nullopt}}, "the list may be incomplete"},
      {{{kPlain, Words{"a:2381"}}}, "add its record"},
      {{{kSecure, Words{"a:2380"}}}, "none has the scheme, address and port"},
      {{{kPlain, Words{"b:2380"}}}, "\"b\" does not resolve"},
      {{{kPlain, Words{"a:2380", "10.0.0.1:2380"}}}, "keep one record for each member"},
      {{{kPlain, Words{"a:2380", "b:0"}}}, "invalid target"},
  };
  for (const auto& [records, error] : cases) {
    EXPECT_TRUE(has(discovered(records), error));
    EXPECT_TRUE(has(discovered(records), kSecure));
  }
  const Records own = {{kPlain, Words{"a:2380"}}};
  EXPECT_TRUE(has(discovered(own, {"--initial-cluster-state=existing"}), "list only this member"));
  EXPECT_TRUE(
      has(discovered(own, {"--initial-advertise-peer-urls=http://a:2380,http://a:1"}), "a single URL"));
}

TEST(Discovery, YieldsToAnInitialClusterOtherThanEtcdsDefault) {
  EXPECT_TRUE(needs_discovery(config_of({})));
  EXPECT_TRUE(needs_discovery(config_of({"--initial-cluster=default=http://localhost:2380"})));
  EXPECT_FALSE(needs_discovery(config_of({"--initial-cluster=me=http://10.0.0.1:2380"})));
}

// ---- The binary

sockaddr_in loopback(uint16_t port) { return {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}}; }

// Serves SRV records that name n0.kv.test to n2.kv.test, whose ports count up from the one given.
class NameServer {
 public:
  explicit NameServer(std::map<std::string, int> first_ports) : first_ports_(std::move(first_ports)) {
    const sockaddr_in address = loopback(53);
    const timeval pause{0, 20'000};
    EXPECT_EQ(bind(fd_, reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
    setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &pause, sizeof pause);
    thread_ = std::thread([this] {
      while (!stops_) serve_one();
    });
  }
  ~NameServer() {
    stops_ = true;
    thread_.join();
    close(fd_);
  }

 private:
  void serve_one() {
    std::string query(512, '\0'), name;
    sockaddr_in from{};
    socklen_t size = sizeof from;
    if (recvfrom(fd_, query.data(), query.size(), 0, reinterpret_cast<sockaddr*>(&from), &size) < 0) return;
    size_t at = 12;
    for (; query.at(at) != 0; at += query[at] + 1)
      name += (name.empty() ? "" : ".") + query.substr(at + 1, query[at]);
    const bool known = first_ports_.contains(name);
    const char code = known ? '\x80' : '\x83', count = known ? 3 : 0;  // 3 in the code: no such name
    std::string response = query.substr(0, 2) + std::string{'\x85', code, 0, 1, 0, count, 0, 0, 0, 0} +
                           query.substr(12, at + 5 - 12);
    for (int i = 0; i < count; ++i) {
      const int port = first_ports_.at(name) + i;
      response += {'\xc0', 12, 0, 33, 0, 1, 0, 0, 0, 5, 0, 18, 0, 0, 0, 0};
      response += {static_cast<char>(port >> 8), static_cast<char>(port), 2, 'n', static_cast<char>('0' + i)};
      response += {2, 'k', 'v', 4, 't', 'e', 's', 't', 0};
    }
    sendto(fd_, response.data(), response.size(), 0, reinterpret_cast<sockaddr*>(&from), size);
  }

  const std::map<std::string, int> first_ports_;
  const int fd_ = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  std::atomic<bool> stops_ = false;
  std::thread thread_;
};

std::string post(uint16_t port, const std::string& path) {
  const sockaddr_in address = loopback(port);
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const std::string request =
      "POST " + path + " HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}";
  std::string response;
  if (connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 &&
      send(fd, request.data(), request.size(), MSG_NOSIGNAL) > 0) {
    char part[4096];
    for (ssize_t n = 0; (n = read(fd, part, sizeof part)) > 0;) response.append(part, n);
  }
  close(fd);
  return response;
}

class WithNameServer : public testing::Test {
 protected:
  // Runs `body` on a thread that has a network and a view of /etc of its own, which its children inherit.
  // Every port is free there, and no lookup can leave it.
  void isolated(const std::function<void()>& body) {
    std::thread([&] {
      if (unshare(CLONE_NEWNET | CLONE_NEWNS) != 0 ||
          mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0)
        GTEST_SKIP() << "needs the right to make namespaces";
      const std::pair<std::string, std::string> files[] = {
          {"hosts", "127.0.0.1 localhost n0.kv.test n1.kv.test n2.kv.test\n"},
          {"nsswitch.conf", "hosts: files\n"},
          {"resolv.conf", "nameserver 127.0.0.1\n"}};
      for (const auto& [name, text] : files)
        ASSERT_EQ(
            mount(folder.write(name, text).c_str(), ("/etc/" + name).c_str(), nullptr, MS_BIND, nullptr), 0);
      ifreq lo{.ifr_ifrn = {"lo"}, .ifr_ifru = {.ifru_flags = IFF_UP}};
      const int fd = socket(AF_INET, SOCK_DGRAM, 0);
      EXPECT_EQ(ioctl(fd, SIOCSIFFLAGS, &lo), 0);
      close(fd);
      body();
    }).join();
  }

  // Member 0 advertises its address, and the others their names.
  std::unique_ptr<NodeRun> member(int i, const std::string& scheme = "http", Words flags = {}) const {
    const std::string n = std::to_string(i), host = i == 0 ? "127.0.0.1" : "n" + n + ".kv.test";
    flags.insert(flags.end(), {"--name=m" + n, "--data-dir=" + folder / ("data/" + n),
                               "--discovery-srv=kv.test", "--listen-client-urls=http://127.0.0.1:237" + n,
                               "--advertise-client-urls=http://127.0.0.1:237" + n,
                               "--listen-peer-urls=" + scheme + "://127.0.0.1:238" + n,
                               "--initial-advertise-peer-urls=" + scheme + "://" + host + ":238" + n});
    return std::make_unique<NodeRun>(flags, NodeRun::Environment{{"SSL_CERT_FILE", folder / "peer.crt"}});
  }

  test::TempDir folder;
};

TEST_F(WithNameServer, ThreeMembersFormAClusterAndRestartWithoutIt) {
  isolated([&] {
    auto refused = member(0);
    EXPECT_EQ(refused->wait(), 1);
    EXPECT_TRUE(has(refused->err(), kPlain));
    EXPECT_FALSE(std::filesystem::exists(folder / "data"));

    std::optional<NameServer> dns;
    dns.emplace(std::map<std::string, int>{{kPlain, 2380}, {"_etcd-client-x._tcp.kv.test", 2370}});
    std::unique_ptr<NodeRun> members[] = {member(0), member(1), member(2)};
    for (const auto& process : members) ASSERT_TRUE(process->wait_for(kReady)) << process->err();

    Words arguments = {"gateway", "start", "--discovery-srv=kv.test", "--discovery-srv-name=x"};
    const test::Ended secure_only = test::run(arguments);
    EXPECT_EQ(secure_only.code, 1);
    EXPECT_TRUE(has(secure_only.err, "_etcd-client-ssl-x._tcp.kv.test"));
    arguments.emplace_back("--insecure-discovery");
    NodeRun gateway(arguments);
    ASSERT_TRUE(gateway.wait_for("ready to proxy")) << gateway.err();
    const std::string list = post(23790, "/v3/cluster/member/list");
    for (const char* url : {"http://n0.kv.test:2380", "http://n1.kv.test:2381", "http://n2.kv.test:2382"})
      EXPECT_TRUE(has(list, url));

    dns.reset();
    for (auto& process : members) process.reset();
    std::filesystem::remove_all(folder / "data/2/member/wal");
    for (int i = 0; i < 3; ++i) members[i] = member(i);
    for (const auto& process : members) ASSERT_TRUE(process->wait_for(kReady)) << process->err();
  });
}

TEST_F(WithNameServer, PeerCertificatesOfAPublicCaMustBeValidForTheDomain) {
  const auto issue = [&](const std::string& names) {
    const std::string command =
        "cd '" + folder.path() +
        "' && rm -rf data && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 "
        "-nodes -subj /CN=peer -keyout peer.key -out peer.crt -addext subjectAltName=" +
        names + " 2>/dev/null";
    return std::system(command.c_str()) == 0;
  };
  const std::string hosts = "DNS:n0.kv.test,DNS:n1.kv.test";
  if (!issue(hosts)) GTEST_SKIP() << "needs the openssl program";
  isolated([&] {
    const NameServer dns({{kSecure, 2380}});
    const auto first_logs = [&](const std::string& text, Words flags = {}) {
      flags.insert(flags.end(), {"--peer-cert-file=" + folder / "peer.crt",
                                 "--peer-key-file=" + folder / "peer.key", "--found-with-majority"});
      const auto first = member(0, "https", flags), second = member(1, "https", flags);
      return first->wait_for(text) ? testing::AssertionSuccess()
                                   : testing::AssertionFailure() << first->err();
    };
    EXPECT_TRUE(first_logs("is not valid for kv.test"));
    ASSERT_TRUE(issue(hosts));
    EXPECT_TRUE(first_logs(kReady, {"--peer-trusted-ca-file=" + folder / "peer.crt"}));
    ASSERT_TRUE(issue(hosts + ",DNS:kv.test"));
    EXPECT_TRUE(first_logs(kReady));
  });
}

}  // namespace
}  // namespace quorate::host
