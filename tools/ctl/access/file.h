// Users and roles as a YAML file. docs/operate/access-in-git.md describes its fields.
#pragma once

#include <string>

#include "tools/ctl/access/state.h"

namespace quorate::ctl::access_control {

// Reads and checks the whole file, which may also be JSON. The path "-" is standard input. `prunes` is
// stricter about parts that could be missing. Throws keys::InputError, or Failure if it cannot be read.
State read_state_file(const std::string& path, bool prunes);

// The text is sorted and printable, and has one line for each user and each permission.
std::string format_state(const State& state);
// A permission as that text has it, such as {allow: read, prefix: /app/}.
std::string format_permission(const Range& range, Allow allow);

}  // namespace quorate::ctl::access_control
