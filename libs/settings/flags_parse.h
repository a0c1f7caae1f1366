// The command line and the environment, into FlagValues.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "libs/settings/flags_values.h"

namespace quorate::host {

using Environment = std::vector<std::pair<std::string, std::string>>;  // name, value

// A line for the log that is not there yet while flags are read.
struct Notice {
  enum class Level : uint32_t { kInfo, kWarn } level = Level::kInfo;
  std::string message;
  std::vector<std::pair<std::string, std::string>> fields;
};

// Why the start ends here.
struct FlagError {
  int exit_code =
      0;  // 0: there is no error; 2: the command line cannot be understood; 1: it can, but not be obeyed
  std::string message;
  std::vector<std::pair<std::string, std::string>> fields;

  bool ok() const { return exit_code == 0; }
};

struct CommandLine {
  FlagValues values;
  std::map<std::string, std::string> former;  // the values of kFormerFlags, by their whole names
  bool help = false;
  std::vector<Notice> notices;
};

// `arguments` without the program's name. By the rules of Go's flag package: one dash or two, --f=v, --f v, a
// bool takes its value only with "=", the last one wins, and the first word that is no flag ends the flags,
// which is an error.
FlagError parse_command_line(const std::vector<std::string>& arguments, CommandLine* out);

// Removes the first word that is neither a flag nor a flag's value, if it is one of `commands`, and returns
// it. Otherwise returns "". Knows the flags of the subcommands, too.
std::string take_command(std::vector<std::string>* arguments, const std::vector<std::string>& commands);

// Whether one of the words is --help or -h.
bool asks_for_help(const std::vector<std::string>& arguments);

// Warns of each flag and variable that ends in a carriage return, as lines of a file saved on Windows do. The
// values stay as they are: a member's name or directory may have had the character since its first start.
void warn_of_carriage_returns(const FlagValues& flags, const Environment& environment,
                              std::vector<Notice>* notices);

// Sets what the command line did not from ETCD_* (and QUORATE_*). A variable whose flag is given, too, is an
// error; an unknown one is a warning.
FlagError apply_environment(const Environment& environment, FlagValues* values, std::vector<Notice>* notices);

// Sets the flags and feature gates that have replaced CommandLine::former, unless they are set, and warns.
plugin::Status apply_former_flags(const std::map<std::string, std::string>& former, FlagValues* values,
                                  std::vector<Notice>* notices);

// The process' own.
Environment process_environment();

}  // namespace quorate::host
