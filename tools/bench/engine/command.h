// The command `engine`: storage plugins without a server, each run in a process of its own.
#pragma once

#include "flags.h"

namespace quorate::bench {

Command engine_command();
// Both return the exit status.
int run_engines(const Arguments& arguments, const std::vector<std::string>& command_line);
// For a command line that begins with kEngineChild.
inline constexpr char kEngineChild[] = "engine-child";
int run_engine_child(const std::vector<std::string>& words);

}  // namespace quorate::bench
