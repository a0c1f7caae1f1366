// A single member with auth plugins, called with curl and etcdctl. Errors in setting it up throw.
#pragma once

#include <signal.h>

#include <stdexcept>

#include "support/process.h"

namespace quorate::test {

inline constexpr char kLoginFailed[] = "authentication failed, invalid user ID or password";
inline constexpr char kDenied[] = "permission denied";

inline bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

inline Ended run_auth_check(const std::string& plugin, std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), {QUORATE_BINARY_DIR "/bin/quorate-plugin-check", "auth", plugin});
  return run({arguments, {}, {}}, Millis(120'000));
}

class AuthMember {
 public:
  // `toml` holds the [[auth]] sections.
  explicit AuthMember(const std::string& toml, const std::vector<std::string>& flags = {}) {
    write_text(dir_ / "plugins.toml", "[storage]\nplugin = 'storage-memory'\n" + toml);
    const std::string peer = "http://127.0.0.1:" + std::to_string(free_port());
    command.argv = {env_or("QUORATE_BIN", QUORATE_BINARY_DIR "/bin/quorate"),
                    "--data-dir=" + dir_ / "data",
                    "--plugins=" + dir_ / "plugins.toml",
                    "--listen-client-urls=" + url_,
                    "--advertise-client-urls=" + url_,
                    "--listen-peer-urls=" + peer,
                    "--initial-advertise-peer-urls=" + peer,
                    "--initial-cluster=default=" + peer,
                    "--bcrypt-cost=4"};
    command.argv.insert(command.argv.end(), flags.begin(), flags.end());
  }

  // Enables authentication. The user root has the password "root-secret", and the role "team" may read and
  // write /team/.
  void start() {
    process_ = std::make_unique<Process>(command, dir_ / "log");
    const auto is_ready = [this] { return has(log(), "ready to serve client requests"); };
    wait_until(Millis(60'000), [&] { return is_ready() || !process_->running(); });
    if (!is_ready()) throw std::runtime_error("the member does not start:\n" + log());
    const std::pair<const char*, const char*> kSteps[] = {
        {"auth/user/add", R"({"name":"root","password":"root-secret"})"},
        {"auth/user/grant", R"({"user":"root","role":"root"})"},
        {"auth/role/add", R"({"name":"team"})"},
        {"auth/role/grant",
         R"({"name":"team","perm":{"permType":2,"key":"L3RlYW0v","range_end":"L3RlYW0w"}})"},
        {"auth/enable", "{}"}};
    for (const auto& [path, body] : kSteps)
      if (const std::string response = call(path, body); response != "ok") throw std::runtime_error(response);
  }

  // What the stream has sent until it ends.
  std::string watch_team_key(const std::string& token) const {
    return run({{find_program("curl"), "-sS", "-m", "50", "--noproxy", "*", "-H", "Authorization: " + token,
                 "-d", R"({"create_request":{"key":"L3RlYW0v"}})", url_ + "/v3/watch"},
                {},
                {}})
        .out;
  }

  // The status of the response, and curl's exit code.
  std::string watch_v2_key(const std::string& login) const {
    return run({{find_program("curl"), "-s", "-m", "50", "--noproxy", "*", "-u", login, "-w",
                 "%{http_code} %{exitcode}", url_ + "/v2/keys/team/k?wait=true"},
                {},
                {}})
        .out;
  }

  int stop() {
    process_->signal(SIGTERM);
    return process_->wait(Millis(30'000)).value_or(-1);
  }

  // "ok", the token of a login, or the error's JSON.
  std::string call(const std::string& path, const std::string& body, const std::string& token = "") const {
    const Ended ended = run({{find_program("curl"), "-sS", "--noproxy", "*", "-H", "Authorization: " + token,
                              "-d", body, url_ + "/v3/" + path},
                             {},
                             {}});
    if (!ended.out.starts_with(R"({"header")")) return ended.out + ended.err;
    constexpr std::string_view kField = R"("token":")";
    const size_t field = ended.out.find(kField), begin = field + kField.size();
    return field == std::string::npos ? "ok" : ended.out.substr(begin, ended.out.find('"', begin) - begin);
  }
  std::string login(const std::string& name, const std::string& password) const {
    return call("auth/authenticate", R"({"name":")" + name + R"(","password":")" + password + R"("})");
  }
  std::string put_team_key(const std::string& token) const {
    return call("kv/put", R"({"key":"L3RlYW0vaw=="})", token);
  }

  Command etcdctl_command(std::vector<std::string> arguments) const {
    arguments.insert(arguments.begin(),
                     {find_program(env_or("QUORATE_ETCDCTL", "etcdctl")), "--endpoints=" + url_,
                      "--dial-timeout=20s", "--command-timeout=20s"});
    return {arguments, {"ETCDCTL_API=3"}, {}};
  }
  // What it prints: its output, or else its error.
  std::string etcdctl(const std::vector<std::string>& arguments) const {
    const Ended ended = run(etcdctl_command(arguments), Millis(60'000));
    return ended.code == 0 ? ended.out : ended.err;
  }

  std::string log() const { return process_->err(); }
  pid_t pid() const { return process_->pid(); }

  Command command;

 private:
  const TempDir dir_;
  const std::string url_ = "http://127.0.0.1:" + std::to_string(free_port());
  std::unique_ptr<Process> process_;
};

}  // namespace quorate::test
