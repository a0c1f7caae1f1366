#include "compare/cluster.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstring>
#include <filesystem>
#include <set>

#include "client/proto.h"
#include "compare/disk.h"
#include "json_output.h"

namespace quorate::bench {
namespace {

namespace fs = std::filesystem;

// From below the ephemeral range, where no outgoing connection takes a port before its server does, and below
// those of `quoratectl local-cluster` and of the tests.
std::vector<int> free_ports(size_t count) {
  Random random(now_ns() ^ getpid());
  std::set<int> ports;
  for (int attempt = 0; ports.size() < count; ++attempt) {
    if (attempt == 10000) throw Failure("no free port on 127.0.0.1");
    const int port = 10000 + static_cast<int>(random.below(2300));
    const sockaddr_in address{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (bind(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0) ports.insert(port);
    close(fd);
  }
  return {ports.begin(), ports.end()};
}

std::string tail_of(const std::string& log) {
  std::vector<std::string> lines = split(read_file(log), '\n');
  // What is wrong with a flag stands before the usage text.
  const auto usage = std::find_if(lines.begin(), lines.end(), [](const std::string& line) {
    return line.starts_with("usage:") || line.starts_with("Usage:");
  });
  if (usage != lines.begin()) lines.erase(usage, lines.end());
  std::string tail;
  for (size_t i = lines.size() - std::min<size_t>(lines.size(), 5); i < lines.size(); ++i)
    tail.append("\n    ").append(printable(plain_log_line(lines[i]).substr(0, 1000)));
  return tail;
}

uint64_t proc_number(pid_t pid, const char* file, const char* field) {
  return std::strtoull(field_of(read_file(format("/proc/%d/%s", pid, file)), field).c_str(), nullptr, 10);
}

}  // namespace

Process::Process(const std::vector<std::string>& argv, const std::string& log, const std::string& directory) {
  std::vector<char*> arguments, environment;
  arguments.reserve(argv.size() + 1);
  for (const std::string& word : argv) arguments.push_back(const_cast<char*>(word.c_str()));
  arguments.push_back(nullptr);
  // Variables such as ETCD_WAL_DIR would point the server at somebody's data.
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view variable = *entry;
    const bool configures = variable.starts_with("ETCD_") || variable.starts_with("QUORATE_");
    if (!configures || variable.starts_with("QUORATE_PLUGINS_IN_PLACE=") ||
        variable.starts_with("QUORATE_CPUS=") || variable.starts_with("ETCD_UNSUPPORTED_ARCH="))
      environment.push_back(*entry);
  }
  environment.push_back(nullptr);
  const pid_t parent = getpid();
  pid_ = fork();
  if (pid_ < 0) throw Failure(format("fork: %s", strerror(errno)));
  if (pid_ > 0) return;
  setsid();  // Ctrl-C is for this program, which then cleans up in order
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  prctl(PR_SET_TIMERSLACK, 50'000);  // the kernel's default, not the client's
  if (getppid() != parent) _exit(127);
  std::signal(SIGPIPE, SIG_DFL);
  const int output = open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
  dup2(output, STDOUT_FILENO);
  dup2(output, STDERR_FILENO);
  if (directory.empty() || chdir(directory.c_str()) == 0)
    execvpe(arguments[0], arguments.data(), environment.data());
  dprintf(STDERR_FILENO, "cannot run it: %s\n", strerror(errno));
  _exit(127);
}

Process::~Process() {
  if (ended_) return;
  kill(-pid_, SIGKILL);
  kill(pid_, SIGKILL);  // it may not have its own process group yet
  while (waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) continue;
}

bool Process::running() {
  if (!ended_) ended_ = waitpid(pid_, &status_, WNOHANG) == pid_;
  return !ended_;
}

void Process::terminate() {
  if (running()) kill(pid_, SIGTERM);
}

bool Process::wait(uint64_t timeout_ns) {
  for (const uint64_t deadline = now_ns() + timeout_ns; running(); sleep_ns(5 * kMillisecond))
    if (now_ns() > deadline) return false;
  return true;
}

std::string Process::ending() const {
  if (WIFSIGNALED(status_)) return format("was ended by signal %d", WTERMSIG(status_));
  return format("exited with status %d", WEXITSTATUS(status_));
}

std::string output_of(const std::vector<std::string>& argv, const std::string& scratch, uint64_t timeout_ns) {
  const ScratchDirectory directory(scratch);
  const std::string log = directory.path() + "/output";
  Process process(argv, log);
  if (!process.wait(timeout_ns))
    throw Failure(format("%s %s does not end", argv[0].c_str(), argv[1].c_str()));
  if (process.ending() != "exited with status 0")
    throw Failure(format("%s %s:%s", argv[0].c_str(), process.ending().c_str(), tail_of(log).c_str()));
  return read_file(log);
}

std::string restore_tool_of(const std::string& etcd, const std::string& scratch) {
  for (const char* name : {"etcdutl", "etcdctl"}) {  // the second until etcd 3.5
    const fs::path tool = fs::path(etcd).replace_filename(name);
    if (fs::exists(tool) &&
        output_of({tool, "snapshot", "restore", "--help"}, scratch).find("--data-dir") != std::string::npos)
      return tool;
  }
  throw Failure(format("cannot restore a snapshot for %s; put etcdutl beside it", etcd.c_str()));
}

Cluster::Cluster(const Server& server, size_t members, bool tls, const std::string& parent)
    : binary_(server.binary),
      is_etcd_(server.plugins.empty()),
      is_private_(!server.snapshot.empty()),
      directory_(parent) {
  const std::string& root = directory_.path();
  const std::vector<int> ports = free_ports(2 * members);
  flags_ = {"--initial-cluster-token=" + fs::path(root).filename().string()};
  if (tls) {
    certificate_ = root + "/cert.pem";
    write_certificate(certificate_, root + "/key.pem");
    flags_.insert(flags_.end(),
                  {"--cert-file=" + certificate_, "--key-file=" + root + "/key.pem", "--peer-auto-tls"});
  }
  for (size_t i = 0; i < members; ++i)
    peers_ += format("%sm%zu=%s", i == 0 ? "" : ",", i, url_of(ports[members + i]).c_str());
  if (!server.plugins.empty()) {
    write_file(root + "/plugins.toml", server.plugins);
    chmod((root + "/plugins.toml").c_str(), 0600);  // whatever the umask: the loader checks it
    flags_.push_back("--plugins=" + root + "/plugins.toml");
  }
  flags_.insert(flags_.end(), server.flags.begin(), server.flags.end());
  for (size_t i = 0; i < members; ++i) add_member(ports[i], ports[members + i], "new");
}

std::string Cluster::url_of(int port) const {
  // The only form that every etcd takes: a file of that name in the working directory.
  if (is_private_) return format("%s://localhost:%d", certificate_.empty() ? "unix" : "unixs", port);
  return format("%s://127.0.0.1:%d", certificate_.empty() ? "http" : "https", port);
}

void Cluster::add_member(int client_port, int peer_port, const char* cluster_state) {
  const size_t number = members_.size();
  Member& member = members_.emplace_back();
  member.url = url_of(client_port);
  member.data = format("%s/m%zu", directory_.path().c_str(), number);
  member.peer_url = url_of(peer_port);
  member.log = member.data + ".log";
  member.argv = {binary_,
                 format("--name=m%zu", number),
                 "--data-dir=" + member.data,
                 "--listen-client-urls=" + member.url,
                 "--advertise-client-urls=" + member.url,
                 "--listen-peer-urls=" + url_of(peer_port),
                 "--initial-advertise-peer-urls=" + url_of(peer_port),
                 "--initial-cluster=" + peers_,
                 format("--initial-cluster-state=%s", cluster_state)};
  member.argv.insert(member.argv.end(), flags_.begin(), flags_.end());
}

uint64_t Cluster::add_learner() {
  const std::vector<int> ports = free_ports(2);
  std::string request, response;
  append_bytes(request, 1, url_of(ports[1]));
  append_number(request, 2, 1);  // isLearner
  // A cluster refuses this until its members have been connected for some seconds.
  for (const uint64_t deadline = now_ns() + 30 * kSecond; response.empty();) {
    try {
      response = Session(target({})).call(Method::kMemberAdd, request);
    } catch (const Refused&) {
      if (now_ns() > deadline) throw;
      sleep_ns(kSecond / 4);
    }
  }
  peers_ += format(",m%zu=%s", members_.size(), url_of(ports[1]).c_str());
  add_member(ports[0], ports[1], "existing");
  Member& member = members_.back();
  member.process = std::make_unique<Process>(member.argv, member.log);
  return number_of(bytes_of(response, 2), 1);
}

double Cluster::restore(const std::string& snapshot, uint64_t timeout_ns) {
  for (const Member& member : members_) fs::remove_all(member.data);
  members_.clear();
  const std::vector<int> ports = free_ports(2);
  peers_ = "m0=" + url_of(ports[1]);
  add_member(ports[0], ports[1], "new");
  return start_from(snapshot, timeout_ns);
}

double Cluster::start_from(const std::string& snapshot, uint64_t timeout_ns) {
  (void)device_written_bytes();  // syncs, so that the snapshot's own writes do not count
  const std::string tool = is_etcd_ ? restore_tool_of(binary_, directory_.path()) : "";
  const uint64_t began = now_ns();
  for (size_t i = 0; i < members_.size(); ++i) {
    Member& member = members_[i];
    if (is_etcd_)
      output_of({tool, "snapshot", "restore", snapshot, format("--name=m%zu", i), "--data-dir=" + member.data,
                 "--initial-cluster=" + peers_, "--initial-advertise-peer-urls=" + member.peer_url},
                directory_.path(), timeout_ns);
    else  // a bump would compact only our store
      member.argv.insert(member.argv.end(), {"--restore-from=" + snapshot, "--bump-revision=0"});
  }
  start(timeout_ns);
  return to_seconds(now_ns() - began);
}

double Cluster::start(uint64_t timeout_ns) {
  const uint64_t began = now_ns();
  for (Member& member : members_)
    member.process = std::make_unique<Process>(member.argv, member.log, is_private_ ? directory_.path() : "");
  std::string read;
  RangeRequest{.key = kAllKeys}.append_to(read);
  for (size_t ready = 0; ready < members_.size();) {
    try {
      Target probe = target({});
      probe.endpoints = {probe.endpoints[ready]};
      probe.leader_only = false;
      probe.timeout = probe.dial_timeout = 2 * kSecond;
      Session(probe).call(Method::kRange, read);
      ++ready;
    } catch (const Failure& failure) {
      check_alive();
      if (now_ns() > began + timeout_ns) {
        throw Failure(format("the server did not start in %g s: %s%s", to_seconds(timeout_ns), failure.what(),
                             tail_of(members_[ready].log).c_str()));
      }
      sleep_ns(3 * kMillisecond);
    }
  }
  return to_seconds(now_ns() - began);
}

void Cluster::stop(uint64_t timeout_ns) {
  check_alive();
  for (Member& member : members_) member.process->terminate();
  for (Member& member : members_)
    if (!member.process->wait(timeout_ns))
      throw Failure(format("the server still runs %g s after SIGTERM", to_seconds(timeout_ns)));
}

void Cluster::kill() {
  check_alive();
  for (Member& member : members_) member.process.reset();
}

void Cluster::reset_peak_memory() const {
  for (const Member& member : members_) write_file(format("/proc/%d/clear_refs", member.process->pid()), "5");
}

void Cluster::drop_page_cache() const {
  for (const Member& member : members_) {
    std::error_code error;  // the server deletes files meanwhile
    for (fs::recursive_directory_iterator entry(member.data, error), end; entry != end;
         entry.increment(error)) {
      const int fd = open(entry->path().c_str(), O_RDONLY | O_CLOEXEC);
      if (fd < 0) continue;
      posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
      close(fd);
    }
  }
}

void Cluster::page_out() const {
  (void)device_written_bytes();  // syncs, because dirty pages stay
  for (const Member& member : members_) {
    const pid_t pid = member.process->pid();
    const auto process = static_cast<int>(syscall(SYS_pidfd_open, pid, 0));
    for (const std::string& line : split(read_file(format("/proc/%d/maps", pid)), '\n')) {
      if (line.find(fs::path(directory_.path()).filename()) == std::string::npos) continue;
      char* rest = nullptr;
      uint64_t begin = std::strtoull(line.c_str(), &rest, 16);
      const uint64_t end = std::strtoull(rest + 1, nullptr, 16);
      for (constexpr uint64_t kStep = 1 << 30; begin < end; begin += kStep) {  // a call takes under 2 GiB
        // NOLINTNEXTLINE(performance-no-int-to-ptr): an address of the other process
        const iovec range{reinterpret_cast<void*>(begin), std::min(end - begin, kStep)};
        if (syscall(SYS_process_madvise, process, &range, 1, MADV_PAGEOUT, 0) < 0) break;
      }
    }
    close(process);
  }
  drop_page_cache();
}

void Cluster::settle(uint64_t timeout_ns) {
  constexpr uint64_t kStep = 200 * kMillisecond;
  for (const uint64_t deadline = now_ns() + timeout_ns; now_ns() < deadline;) {
    const uint64_t cpu = cpu_ns(), written = written_bytes();
    sleep_ns(kStep);
    if (cpu_ns() - cpu < members_.size() * kStep / 20 && written_bytes() < written + (1 << 20)) return;
  }
}

void Cluster::check_alive() {
  for (Member& member : members_)
    if (!member.process->running())
      throw Failure(
          format("the server %s:%s", member.process->ending().c_str(), tail_of(member.log).c_str()));
}

Target Cluster::target(Target options) const {
  for (const Member& member : members_) {
    std::string url = member.url;
    // By way of /proc, because the directory's own path may be too long for a socket.
    if (is_private_) url.insert(url.find("://") + 3, format("/proc/%d/cwd/", member.process->pid()));
    options.endpoints.emplace_back(url, false);
  }
  options.tls.skip_verify |= is_private_;  // the certificate is for 127.0.0.1
  options.tls.cacert = certificate_;
  options.leader_only = members_.size() > 1;
  return options;
}

uint64_t Cluster::cpu_ns() const {
  uint64_t sum = 0;
  for (const Member& member : members_) {
    clockid_t clock = 0;
    if (clock_getcpuclockid(member.process->pid(), &clock) != 0) throw Failure("the server has ended");
    sum += clock_ns(clock);
  }
  return sum;
}

uint64_t Cluster::memory_bytes(const char* field) const {
  uint64_t sum = 0;
  for (const Member& member : members_) sum += proc_number(member.process->pid(), "status", field) << 10;
  return sum;
}

uint64_t Cluster::highest_memory_bytes(const char* field) const {
  uint64_t highest = 0;
  for (const Member& member : members_)
    highest = std::max(highest, proc_number(member.process->pid(), "status", field) << 10);
  return highest;
}

std::vector<uint64_t> Cluster::loop_cpu_ns() const {
  std::vector<uint64_t> times;
  times.reserve(members_.size());
  for (const Member& member : members_) {
    const pid_t pid = member.process->pid();
    times.push_back(
        std::strtoull(read_file(format("/proc/%d/task/%d/schedstat", pid, pid)).c_str(), nullptr, 10));
  }
  return times;
}

uint64_t Cluster::merge_cpu_ns() const {
  uint64_t sum = 0;
  for (const Member& member : members_) {
    std::error_code error;  // threads end meanwhile
    for (fs::directory_iterator task(format("/proc/%d/task", member.process->pid()), error), end; task != end;
         task.increment(error)) {
      if (read_file(task->path() / "comm").starts_with("rocksdb:low"))
        sum += std::strtoull(read_file(task->path() / "schedstat").c_str(), nullptr, 10);
    }
  }
  return sum;
}

uint64_t Cluster::read_bytes() const {
  uint64_t sum = 0;
  for (const Member& member : members_) sum += proc_number(member.process->pid(), "io", "rchar");
  return sum;
}

uint64_t Cluster::device_read_bytes() const {
  uint64_t sum = 0;
  for (const Member& member : members_) sum += proc_number(member.process->pid(), "io", "read_bytes");
  return sum;
}

uint64_t Cluster::written_bytes() const {
  uint64_t sum = 0;
  for (const Member& member : members_) sum += proc_number(member.process->pid(), "io", "write_bytes");
  return sum;
}

std::optional<uint64_t> Cluster::device_written_bytes() const {
  return written_by_device_of(directory_.path());
}

bool Cluster::maps_data() const {
  const std::string maps = read_file(format("/proc/%d/maps", members_[0].process->pid()));
  return maps.find(fs::path(directory_.path()).filename()) != std::string::npos;
}

uint64_t Cluster::disk_bytes(bool with_wal) const {
  uint64_t sum = 0;
  for (const Member& member : members_) sum += allocated_bytes(member.data, with_wal);
  return sum;
}

}  // namespace quorate::bench
