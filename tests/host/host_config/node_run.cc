#include "host/host_config/node_run.h"

namespace quorate::test {
namespace {

constexpr Millis kTimeout(30'000);

Command node_command(const std::vector<std::string>& arguments, const NodeRun::Environment& environment,
                     const std::function<void()>& before_exec) {
  Command command{
      .argv = {QUORATE_BINARY_DIR "/bin/quorate"}, .before_exec = before_exec, .inherits_settings = false};
  command.argv.insert(command.argv.end(), arguments.begin(), arguments.end());
  for (const auto& [name, value] : environment) command.env.push_back(name + "=" + value);
  return command;
}

}  // namespace

NodeRun::NodeRun(const std::vector<std::string>& arguments, const Environment& environment,
                 const std::function<void()>& before_exec)
    : Process(node_command(arguments, environment, before_exec), path() + "/log") {}

bool NodeRun::wait_for(const std::string& text) {
  const auto has_text = [&] { return err().find(text) != std::string::npos; };
  wait_until(kTimeout, [&] { return !running() || has_text(); });
  return has_text();
}

int NodeRun::wait() { return Process::wait(kTimeout).value_or(-1); }

Ended run(const std::vector<std::string>& arguments, const NodeRun::Environment& environment) {
  NodeRun process(arguments, environment);
  int code = process.wait();
  return {code, process.out(), process.err()};
}

}  // namespace quorate::test
