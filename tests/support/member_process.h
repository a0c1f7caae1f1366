// A real member that is driven by quoratectl, and whose URLs and flags may change between its starts.
#pragma once

#include <csignal>
#include <filesystem>

#include "support/process.h"

namespace quorate::test {

inline constexpr Millis kMemberWait(90'000);

inline std::string server_program() { return env_or("QUORATE_BIN", QUORATE_BINARY_DIR "/bin/quorate"); }
inline std::string ctl_program() {
  return std::filesystem::path(server_program()).replace_filename("quoratectl");
}

// Waits for `text` on standard error. False if the process ends first.
inline bool process_logs(Process& process, const std::string& text) {
  const auto is_there = [&] { return process.err().find(text) != std::string::npos; };
  wait_until(kMemberWait, [&] { return is_there() || !process.running(); });
  return is_there();
}

struct MemberProcess {
  std::string peer_url() const { return scheme + "://" + host + ":" + std::to_string(peer_port); }
  std::string client_url() const { return "http://127.0.0.1:" + std::to_string(port); }
  std::string name() const { return "m" + std::to_string(port); }
  std::string cluster_entry() const { return name() + "=" + peer_url(); }

  // Stops it first if it runs. Without `cluster` it is the only member.
  void launch(const std::string& cluster = {}) {
    stop();
    std::vector<std::string> argv = launcher;
    argv.insert(argv.end(),
                {server_program(), "--name=" + name(), "--data-dir=" + dir / "data",
                 "--listen-client-urls=" + client_url(), "--advertise-client-urls=" + client_url(),
                 "--listen-peer-urls=" + scheme + "://127.0.0.1:" + std::to_string(peer_port),
                 "--initial-advertise-peer-urls=" + peer_url(),
                 "--initial-cluster=" + (cluster.empty() ? cluster_entry() : cluster)});
    argv.insert(argv.end(), flags.begin(), flags.end());
    process = std::make_unique<Process>(Command{argv, {}, {}}, dir / ("log" + std::to_string(++starts)));
  }
  void stop() {
    if (!process) return;
    process->signal(SIGTERM);
    process->wait(kMemberWait);
    process.reset();
  }
  // `path` has .crt and .key.
  void use_peer_certificate(const std::string& path, const std::string& ca_file) {
    flags.insert(flags.end(), {"--peer-cert-file=" + path + ".crt", "--peer-key-file=" + path + ".key",
                               "--peer-trusted-ca-file=" + ca_file, "--peer-client-cert-auth"});
  }
  bool logs(const std::string& text) const { return process_logs(*process, text); }
  bool is_ready() const { return logs("ready to serve client requests"); }
  std::string log() const { return process->err(); }
  Ended ctl(std::vector<std::string> words, const std::string& input = {}) const {
    words.insert(words.begin(), {ctl_program(), "--endpoints=" + client_url(), "--dial-timeout=60s",
                                 "--command-timeout=60s"});
    return run({words, {}, input}, kMemberWait);
  }

  const TempDir dir;
  const uint16_t port = free_port(), peer_port = free_port();
  std::string scheme = "http", host = "127.0.0.1";  // of its peer URL
  std::vector<std::string> launcher, flags;
  std::unique_ptr<Process> process;
  int starts = 0;
};

}  // namespace quorate::test
