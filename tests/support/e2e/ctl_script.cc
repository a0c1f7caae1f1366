#include "support/e2e/ctl_script.h"

#include <signal.h>

#include <algorithm>
#include <cstring>
#include <map>
#include <stdexcept>

#include "support/process_server/api_client.h"

namespace quorate::test {
namespace {

// Adds `by` to each number but 0 that directly follows `key`. What was before the first revision becomes -1.
void shift_after(std::string* text, std::string_view key, int64_t by) {
  for (size_t at = text->find(key); at != text->npos; at = text->find(key, at)) {
    at += key.size();
    size_t end = at;
    while (end < text->size() && isdigit(static_cast<unsigned char>((*text)[end])) != 0) ++end;
    if (end == at || (*text)[at] == '0') continue;
    const int64_t shifted = std::stoll(text->substr(at, end - at)) + by;
    text->replace(at, end - at, std::to_string(shifted > 0 ? shifted : -1));
  }
}

// A line of a script as it must be where others have written `base` revisions, and keys below "\1".
std::string into_frame(std::string line, int64_t base) {
  if (base == 0) return line;
  for (const char* everything : {"'' --prefix", "'' --from-key"}) replace_all(&line, everything, "\1 \x7f");
  replace_all(&line, "$ETCD_WATCH_REVISION", "$((ETCD_WATCH_REVISION-" + std::to_string(base) + "))");
  for (const char* key : {"--rev ", "compaction "}) shift_after(&line, key, base);
  for (const char* field : {"mod", "m", "create", "c"})
    for (const char* compared : {" = ", " != ", " > ", " < "})
      for (const char* key : {"key1", "key2", "absent"})
        shift_after(&line, field + std::string("(\"") + key + "\")" + compared + "\"", base);
  return line;
}

std::string out_of_frame(std::string text, int64_t base) {
  if (base == 0) return text;
  for (const char* key :
       {"\"revision\":", "\"create_revision\":", "\"mod_revision\":", "\"compact_revision\":",
        "\"Revision\" : ", "CreateRevision\" : ", "ModRevision\" : ", "compacted revision "})
    shift_after(&text, key, -base);
  return text;
}

class Runner {
 public:
  Runner(const Server& server, const Frame& frame)
      : server_(server),
        base_(frame.base),
        patience_(frame.patience()),
        identity_(identity_of(server.connect())),
        normaliser_(server, identity_) {}

  std::string run(const std::string& line) {
    const size_t blank = line.find(' ');
    const std::string verb = line.substr(0, blank), rest = blank == line.npos ? "" : line.substr(blank + 1);
    if (verb == "start") return start(rest);
    if (verb == "until") return until(rest);
    if (verb == "stop") return end(rest, SIGINT);
    if (verb == "wait") return end(rest, 0);
    const Command command = command_of(line);
    const Ended ended = quorate::test::run(command, patience_);
    remember_lease(command, ended.out);
    return show(command, ended.code, ended.out, ended.err);
  }

 private:
  struct Running {
    Command command;
    std::unique_ptr<Process> process;
  };

  Command command_of(const std::string& script_line) const {
    std::string line = into_frame(script_line, base_);
    char member[17];
    snprintf(member, sizeof member, "%lx", identity_.member);
    replace_all(&line, "$MEMBER", member);
    for (size_t i = 0; i < leases_.size(); ++i) replace_all(&line, "$L" + std::to_string(i + 1), leases_[i]);
    Command command;
    command.env = {"ETCDCTL_API=3"};
    if (base_ != 0 && (line.starts_with("defrag") || line.starts_with("endpoint hashkv")))
      command.env.push_back("ETCDCTL_COMMAND_TIMEOUT=" + std::to_string(patience_.count()) + "ms");
    if (const size_t at = line.find(" << "); at != line.npos) {
      command.input = line.substr(at + 4);
      replace_all(&command.input, "\\n", "\n");
      line.resize(at);
    }
    command.argv = {etcdctl(), "--endpoints=" + server_.endpoint()};
    for (std::string& word : shell_words(line)) command.argv.push_back(std::move(word));
    return command;
  }

  std::string start(const std::string& rest) {
    const size_t blank = rest.find(' ');
    Running& running = running_[rest.substr(0, blank)];
    running.command = command_of(rest.substr(blank + 1));
    running.process = std::make_unique<Process>(running.command, dir_ / ("ctl" + std::to_string(++started_)));
    return "";
  }

  std::string until(const std::string& rest) {
    const size_t blank = rest.find(' ');
    Process& process = *running_.at(rest.substr(0, blank)).process;
    std::string text = rest.substr(blank + 1);
    replace_all(&text, "\\n", "\n");
    const bool seen =
        wait_until(Millis(15000), [&] { return process.out().find(text) != std::string::npos; });
    return seen ? "" : "NOT WRITTEN: " + text + "\n";
  }

  std::string end(const std::string& name, int signal) {
    Running& running = running_.at(name);
    if (signal != 0) running.process->signal(signal);
    const std::optional<int> code = running.process->wait(Millis(15000));
    return show(running.command, code.value_or(-1), running.process->out(), running.process->err());
  }

  // The ids of leases are the server's choice.
  void remember_lease(const Command& command, const std::string& out) {
    if (command.argv.size() < 4 || command.argv[2] != "lease" || command.argv[3] != "grant") return;
    uint64_t id = 0;
    for (const auto& [key, base] :
         {std::pair("lease ", 16), std::pair("\"ID\":", 10), std::pair("\"ID\" : ", 10)}) {
      const size_t at = out.find(key);
      if (at == out.npos || id != 0) continue;
      id = std::strtoull(out.c_str() + at + strlen(key), nullptr, base);
    }
    if (id == 0) return;
    char hex[17];
    snprintf(hex, sizeof hex, "%016lx", id);
    leases_.push_back(hex);
    decimal_leases_.push_back(std::to_string(id));
  }

  std::string show(const Command& command, int code, const std::string& out, const std::string& err) const {
    const bool status =
        command.argv.size() > 3 && command.argv[2] == "endpoint" && command.argv[3] == "status";
    std::string text;
    // Raw bytes, ids and all: what the other formats show.
    if (std::find(command.argv.begin(), command.argv.end(), "protobuf") != command.argv.end() && code == 0)
      return out.empty() ? "nothing\nexit 0\n" : "bytes\nexit 0\n";
    if (out.starts_with("NAME:")) return "usage\nexit " + std::to_string(code) + "\n";
    for (const std::string& line : split_lines(names(out))) text += mask_ctl_line(line, status) + "\n";
    for (std::string line : split_lines(names(err))) {
      mask_ctl_fields(&line);
      if (line.starts_with("Error:") || line.find(" healthy") != line.npos) text += "stderr: " + line + "\n";
    }
    return text + "exit " + std::to_string(code) + "\n";
  }

  std::string names(std::string text) const {
    text = out_of_frame(normaliser_.names(std::move(text)), base_);
    for (size_t i = 0; i < leases_.size(); ++i) {
      const std::string name = "LEASE" + std::to_string(i + 1);
      replace_all(&text, leases_[i], name);
      replace_all(&text, decimal_leases_[i], name);
    }
    return text;
  }

  const Server& server_;
  const int64_t base_;
  const Millis patience_;
  Identity identity_;
  Normaliser normaliser_;
  TempDir dir_;
  std::map<std::string, Running> running_;
  std::vector<std::string> leases_, decimal_leases_;
  int started_ = 0;
};

}  // namespace

Transcript run_ctl_script(const Script& script, const Server& server, const Frame& frame) {
  Transcript transcript;
  Runner runner(server, frame);
  for (const std::string& line : script.lines) transcript.push_back({line, runner.run(line)});
  return transcript;
}

}  // namespace quorate::test
