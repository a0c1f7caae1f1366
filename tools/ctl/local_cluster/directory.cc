#include "tools/ctl/local_cluster/directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <ctime>
#include <fstream>

#include "libs/x509/issue.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/private_files.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::local_cluster {
namespace {

namespace fs = std::filesystem;

constexpr uint64_t kCertificateYears = 10;
constexpr char kAdvice[] = "choose another --data-dir";

Failure system_failure(const std::string& action, const fs::path& path) {
  const std::string cause = strerror(errno);
  return {kError, "cannot " + action + " " + go_quote(path.string()) + ": " + cause + "; " + kAdvice};
}

}  // namespace

Directory::Directory(const fs::path& path) : path_(fs::absolute(path)) {
  make_private_directory(path_, kAdvice);
  lock_ = host::OpenFile(open(path_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (lock_.get() < 0) throw system_failure("open", path_);
  path_ = fs::canonical(path_);
  if (flock(lock_.get(), LOCK_EX | LOCK_NB) == 0) return;
  if (errno != EWOULDBLOCK) throw system_failure("lock", path_);
  const std::optional<Plan> plan = read_plan();
  throw Failure(kError, "the cluster in " + go_quote(path_.string()) + " is already running" +
                            (plan ? " at " + plan->endpoints() : "") +
                            "; for a second cluster, choose another --data-dir");
}

std::optional<Plan> Directory::read_plan() const {
  std::string text(4096, '\0');
  text.resize(std::ifstream(plan_file()).read(text.data(), std::ssize(text)).gcount());
  return parse_plan(text);
}

std::optional<Plan> Directory::load() const {
  if (fs::is_empty(path_)) return std::nullopt;
  std::optional<Plan> plan = read_plan();
  if (!plan)
    throw Failure(kError, go_quote(path_.string()) +
                              " is not empty, and has no valid cluster.txt of a local " +
                              "cluster; choose a new or empty --data-dir");
  for (size_t i = 0; i < plan->members.size(); ++i)
    if (fs::exists(path_ / Plan::name(i) / "member")) return plan;
  return std::nullopt;
}

void Directory::create(const Plan& plan) const {
  write_private_file(plan_file(), format_plan(plan), kAdvice);
  for (size_t i = 0; i < plan.members.size(); ++i) {
    make_private_directory(path_ / Plan::name(i), kAdvice);
    // A member prefers this file to the installed one, which belongs to the machine's real member.
    write_private_file(path_ / Plan::name(i) / "plugins.toml",
                       "[storage]\nplugin = " + json_quote("storage-" + plan.members[i].engine) + "\n",
                       kAdvice);
  }
  if (!plan.tls) return;
  std::string cert_pem, key_pem;
  if (!x509::make_self_signed({"127.0.0.1", "localhost"}, std::time(nullptr), kCertificateYears, &cert_pem,
                              &key_pem))
    throw Failure(kError, "cannot make a certificate: " + x509::openssl_error());
  write_private_file(certificate(), cert_pem, kAdvice);
  write_private_file(key(), key_pem, kAdvice);
}

std::vector<std::string> Directory::flags(const Plan& plan, size_t member) const {
  std::vector<std::string> peers;
  peers.reserve(plan.members.size());
  for (size_t i = 0; i < plan.members.size(); ++i)
    peers.push_back(Plan::name(i) + "=" + plan.url(plan.members[i].peer_port));
  const std::string client = plan.url(plan.members[member].client_port);
  const std::string peer = plan.url(plan.members[member].peer_port);
  std::vector<std::string> flags = {"--name=" + Plan::name(member),
                                    "--data-dir=" + (path_ / Plan::name(member)).string(),
                                    "--listen-client-urls=" + client,
                                    "--advertise-client-urls=" + client,
                                    "--listen-peer-urls=" + peer,
                                    "--initial-advertise-peer-urls=" + peer,
                                    "--initial-cluster=" + join(peers, ","),
                                    "--initial-cluster-token=local-cluster",
                                    "--log-format=console"};
  if (plan.tls)
    flags.insert(flags.end(), {"--cert-file=" + certificate(), "--key-file=" + key(),
                               "--peer-cert-file=" + certificate(), "--peer-key-file=" + key(),
                               "--peer-trusted-ca-file=" + certificate(), "--peer-client-cert-auth"});
  return flags;
}

}  // namespace quorate::ctl::local_cluster
