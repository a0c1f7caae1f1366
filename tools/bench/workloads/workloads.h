// The commands that generate load.
#pragma once

#include <vector>

#include "flags.h"

namespace quorate::bench {

std::vector<Command> kv_commands();
std::vector<Command> watch_commands();
Command watch_replay_command();  // one of watch_commands()
Command watch_busy_command();    // likewise
std::vector<Command> lease_commands();
Command kubernetes_command();
std::vector<Command> load_commands();  // all of the above

const Flags& connection_flags();
// `flags`, and those that say how long and how fast to run.
Flags with_pace(Flags flags);
Flags with_compaction(Flags flags);
Flag key_size_flag(const char* fallback);
Flag value_size_flag(const char* fallback);
// Where the commands that etcd's tool does not have keep their keys.
Flag prefix_flag(const std::string& command);

LoadShape shape_of(const Arguments& arguments);

}  // namespace quorate::bench
