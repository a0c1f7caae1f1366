#include "host/host_config/process.h"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <stdexcept>

namespace quorate::test {

TempFolder::TempFolder() {
  char name[] = "/tmp/quorate-config-XXXXXX";
  if (mkdtemp(name) == nullptr) throw std::runtime_error("mkdtemp failed");
  path_ = name;
}

TempFolder::~TempFolder() {
  std::error_code ignored;
  std::filesystem::remove_all(path_, ignored);
}

std::string TempFolder::write(const std::string& name, const std::string& text) const {
  std::string path = path_ + "/" + name;
  std::filesystem::create_directories(std::filesystem::path(path).parent_path());
  std::ofstream(path) << text;
  return path;
}

std::string read_file(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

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

Result run(const std::vector<std::string>& arguments, const NodeRun::Environment& environment) {
  NodeRun process(arguments, environment);
  int code = process.wait();
  return {code, process.out(), process.err()};
}

}  // namespace quorate::test
