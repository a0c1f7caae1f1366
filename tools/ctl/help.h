// Help, shell completion and the man page, all generated from the command table.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "tools/ctl/command.h"

namespace quorate::ctl {

// "quoratectl get [flags] KEY [RANGE_END]"
std::string usage_of(const Program& program, const Command& command);
// Of the program if `command` is null.
std::string help_text(const Program& program, const Command* command);
std::string global_flags_text(const Program& program);

// The script for a shell, or nothing if the shell is unknown. It calls `quoratectl __complete WORD...`.
std::string completion_script(std::string_view shell);

struct Completions {
  std::vector<std::string> words;
  bool files = false;  // the shell should offer file names
};
// What the last of `words`, which may be empty, can be completed to.
Completions complete(const Program& program, const std::vector<std::string>& words);

// In roff. The first program gives the page its name and description.
std::string man_page(const std::vector<const Program*>& programs, std::string_view version);

}  // namespace quorate::ctl
