// Runs quoratectl as a process.
#pragma once

#include <string>

#include "support/process.h"
#include "support/process_server/etcdctl.h"

namespace quorate::test {

inline const std::string kProgram = QUORATE_BINARY_DIR "/bin/quoratectl";
constexpr Millis kWait(30000);

inline bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

inline std::string unused_endpoint() { return "127.0.0.1:" + std::to_string(free_port()); }

inline Command command_for(const std::string& endpoints, const std::string& line) {
  Command command{{kProgram, "--endpoints=" + endpoints}};
  for (std::string& word : shell_words(line)) command.argv.push_back(std::move(word));
  return command;
}

// The exit code, then both outputs.
inline std::string outcome(const Ended& ended) {
  return std::to_string(ended.code) + " " + ended.out + ended.err;
}
inline std::string outcome(const std::string& endpoints, const std::string& line) {
  return outcome(run(command_for(endpoints, line)));
}

}  // namespace quorate::test
