#include "record.h"

#include <future>
#include <iomanip>
#include <mutex>
#include <sstream>
#include <stdexcept>

#include "support/process.h"

namespace quorate::test {
namespace {

using Flags = std::vector<std::string>;

constexpr Millis kLimit(60'000);
constexpr size_t kAtOnce = 4;  // etcdctl waits out its timeout for each refusal

std::string etcd_binary() {
  std::string path = env_or("QUORATE_ETCD_NEW", "");
  if (path.empty()) throw std::runtime_error("recording needs QUORATE_ETCD_NEW");
  return path;
}

bool has(const std::string& text, const char* part) { return text.find(part) != std::string::npos; }
bool blames_tls(const std::string& log) {
  return has(log, "x509: ") || has(log, "tls: ") || has(log, "ecdsa: ");
}

std::string free_address() {
  static std::mutex mutex;
  const std::lock_guard lock(mutex);
  return "127.0.0.1:" + std::to_string(free_port());
}

// Null: it refuses its certificate files.
std::unique_ptr<Process> start_etcd(const Arrangement& arrangement, const std::string& data,
                                    const std::string& clients, const std::string& peers, Flags flags) {
  flags.insert(flags.begin(),
               {etcd_binary(), "--data-dir=" + data, "--listen-client-urls=" + clients,
                "--advertise-client-urls=" + clients, "--listen-peer-urls=" + peers,
                "--initial-advertise-peer-urls=" + peers, "--initial-cluster=default=" + peers,
                "--heartbeat-interval=20", "--election-timeout=200", "--unsafe-no-fsync",
                "--enable-grpc-gateway=false",
                arrangement.is_tls12 ? "--tls-max-version=TLS1.2" : "--tls-max-version=TLS1.3"});
  auto etcd = std::make_unique<Process>(Command{flags, {}, {}}, data);
  wait_until(kLimit, [&] { return !etcd->running() || has(etcd->err(), "serving client traffic"); });
  if (etcd->running() && has(etcd->err(), "serving client traffic")) return etcd;
  if (!etcd->running() && blames_tls(etcd->err())) return nullptr;
  throw std::runtime_error(arrangement.name + ": " + etcd->err());
}

// The socket's name is the host name that etcdctl expects.
bool is_accepted_as_server(const Arrangement& arrangement, const TempDir& dir) {
  const std::string url = "unixs://" + dir / arrangement.host, cert = dir / "case.crt",
                    key = dir / "case.key";
  const auto etcd = start_etcd(arrangement, dir / "server", url, "http://" + free_address(),
                               {"--cert-file=" + cert, "--key-file=" + key});
  if (!etcd) return false;
  for (const std::string timeout : {"500ms", "3s", "20s"}) {
    const Ended ended =
        run({{etcd_binary() + "ctl", "--endpoints=" + url, "--cacert=" + dir / "case.ca", "--cert=" + cert,
              "--key=" + key, "--dial-timeout=" + timeout, "--command-timeout=" + timeout, "get", "k"},
             {},
             {}},
            kLimit);
    if (ended.code == 0) return true;
    // A mere timeout is no verdict.
    if (blames_tls(ended.err) || has(etcd->err(), "remote error: tls: ")) return false;
  }
  throw std::runtime_error(arrangement.name + ": etcdctl gives no verdict");
}

std::string verdicts_on(const Arrangement& arrangement, const std::string& own) {
  const TempDir dir;
  arrangement.write(dir / "case");
  const std::string clients = free_address(), peers = free_address();
  auto etcd = start_etcd(arrangement, dir / "verifier", "https://" + clients, "https://" + peers,
                         {"--cert-file=" + own + ".crt", "--key-file=" + own + ".key", "--client-cert-auth",
                          "--trusted-ca-file=" + dir / "case.ca", "--peer-cert-file=" + own + ".crt",
                          "--peer-key-file=" + own + ".key", "--peer-client-cert-auth",
                          "--peer-trusted-ca-file=" + dir / "case.ca"});
  std::ostringstream line;
  line << std::left << std::setw(50) << arrangement.name;
  for (const std::string& address : {clients, peers}) {
    const bool is_served =
        etcd &&
        TlsClient(address, arrangement.client()).is_served("GET /version HTTP/1.1\r\nHost: a\r\n\r\n");
    line << std::setw(7) << (is_served ? "yes" : "no");
  }
  etcd.reset();
  line << (is_accepted_as_server(arrangement, dir) ? "yes\n" : "no\n");
  return line.str();
}

}  // namespace

void record_verdicts(const std::vector<Arrangement>& arrangements) {
  const TempDir dir;
  const std::string own = Credential::make({}, nullptr).write(dir / "own");
  std::string text = "# Whether the arrangements of arrangements.cc are accepted. Written by record.cc.\n# " +
                     split_lines(run({{etcd_binary(), "--version"}, {}, {}}).out).at(0) + "\n#" +
                     std::string(49, ' ') + "client peer   server\n";
  std::vector<std::future<std::string>> lines;
  for (const Arrangement& arrangement : arrangements) {
    if (lines.size() >= kAtOnce) lines[lines.size() - kAtOnce].wait();
    lines.push_back(std::async(std::launch::async, [&] { return verdicts_on(arrangement, own); }));
  }
  for (auto& line : lines) text += line.get();
  write_text(kVerdictsFile, text);
}

}  // namespace quorate::test
