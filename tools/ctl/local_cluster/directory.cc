#include "tools/ctl/local_cluster/directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <ctime>
#include <fstream>

#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"
#include "x509/certificate.h"

namespace quorate::ctl::local_cluster {
namespace {

namespace fs = std::filesystem;

constexpr uint64_t kCertificateYears = 10;

Failure system_failure(const std::string& action, const fs::path& path) {
  const std::string cause = strerror(errno);
  return {kError,
          "cannot " + action + " " + go_quote(path.string()) + ": " + cause + "; choose another --data-dir"};
}

// Private, whatever the umask: a member refuses a plugins.toml that others could replace.
void make_directories(const fs::path& path) {
  fs::path part;
  for (const fs::path& name : path) {
    part /= name;
    if (access(part.c_str(), F_OK) != 0 && mkdir(part.c_str(), 0700) != 0 && errno != EEXIST)
      throw system_failure("create", part);
  }
}

void write_file(const fs::path& path, const std::string& text) {
  const host::OpenFile file(open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
  errno = file.get() < 0 ? errno : ENOSPC;  // the cause of a short write
  if (file.get() < 0 || write(file.get(), text.data(), text.size()) != std::ssize(text) ||
      fsync(file.get()) != 0)
    throw system_failure("write", path);
}

}  // namespace

Directory::Directory(const fs::path& path) : path_(fs::absolute(path)) {
  make_directories(path_);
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
  write_file(plan_file(), format_plan(plan));
  for (size_t i = 0; i < plan.members.size(); ++i) {
    make_directories(path_ / Plan::name(i));
    // A member prefers this file to the installed one, which belongs to the machine's real member.
    write_file(path_ / Plan::name(i) / "plugins.toml",
               "[storage]\nplugin = " + json_quote("storage-" + plan.members[i].engine) + "\n");
  }
  if (!plan.tls) return;
  std::string cert_pem, key_pem;
  if (!x509::make_self_signed({"127.0.0.1", "localhost"}, std::time(nullptr), kCertificateYears, &cert_pem,
                              &key_pem))
    throw Failure(kError, "cannot make a certificate: " + x509::openssl_error());
  write_file(certificate(), cert_pem);
  write_file(key(), key_pem);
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
