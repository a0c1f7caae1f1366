// The command table of quoratectl and the parser that reads it. Help, completion scripts and the man page
// are generated from the same table: see help.h.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::ctl {

// Ends a command. run_program() prints "Error: " and the message, unless that is empty, and returns the code.
class Failure : public std::runtime_error {
 public:
  Failure(int exit_code, const std::string& message) : std::runtime_error(message), exit_code_(exit_code) {}
  int exit_code() const { return exit_code_; }

 private:
  int exit_code_;
};

enum class FlagType {
  kBool,      // --name or --name=false; never takes the next word
  kInt,       // 64 bits, signed
  kDuration,  // 1m30s, 500ms
  kString,
  kPath,  // a string that the shell completes as a file name
  kList,  // comma-separated, and may be repeated
};

struct Flag {
  std::string_view name;  // without dashes
  FlagType type = FlagType::kBool;
  std::string_view default_value = {};  // as a user would type it; empty means false, 0 or none
  std::string_view help = {};
  char letter = 0;                // the short form
  std::string_view choices = {};  // space-separated values for help and completion; the command checks them
};

class Arguments;
constexpr int kAnyNumber = -1;

// A command without `run` is a group: it holds the commands whose names start with its own, and its flags
// apply to them.
struct Command {
  std::string_view name;           // with its group: "lease grant"
  std::string_view operands = {};  // for the usage line: "KEY [RANGE_END]"
  int min_operands = 0;
  int max_operands = 0;  // or kAnyNumber
  std::string_view summary = {};
  std::string_view details = {};   // paragraphs, separated by a blank line
  std::string_view examples = {};  // one command line per line
  std::vector<Flag> flags = {};
  std::function<int(const Arguments&)> run = {};  // returns the exit code or throws Failure
  std::string_view alias = {};                    // another spelling of the last word of the name
  bool ignores_extra_operands = false;            // with a warning; only for commands that change nothing
  bool is_added = false;  // etcdctl lacks it, so a prefix stands for it only if it fits no command of etcdctl
};

struct Program {
  std::string_view invocation;  // what a user types before a command, for usage lines
  std::string_view summary;
  std::string_view details;
  std::vector<Flag> flags;         // global: those of every command
  std::vector<Command> commands;   // in the order of the help; `help [COMMAND]`, -h and --help are built in
  int operands_exit_code = 1;      // for a wrong number of operands; an unknown command or flag exits with 1
  bool single_dash_flags = false;  // -recursive means --recursive
  // Each global flag can be set by the variable with this prefix: ETCDCTL_DIAL_TIMEOUT. Empty: by none.
  std::string_view environment_prefix = {};
  bool flag_overrides_environment = false;  // otherwise setting both is an error
};

// A parsed command line. Values have been checked against their types. Asking for a flag that neither the
// command nor the program has is a programming error.
class Arguments {
 public:
  const Command* command = nullptr;  // null if the line names none
  std::vector<std::string> operands;
  std::optional<size_t> operands_before_dashes;  // set if the line has "--"

  bool given(std::string_view flag) const;  // on the command line or in the environment
  bool boolean(std::string_view flag) const;
  int64_t integer(std::string_view flag) const;
  std::chrono::nanoseconds duration(std::string_view flag) const;
  const std::string& text(std::string_view flag) const;
  std::vector<std::string> list(std::string_view flag) const;
  // For a string whose value comes from elsewhere, such as a file.
  void set(const std::string& flag, std::string text) { values_.at(flag) = {std::move(text), true}; }

 private:
  friend class Parser;
  struct Value {
    std::string text;
    bool given = false;
  };
  const Value& value(std::string_view flag) const;
  std::map<std::string, Value, std::less<>> values_;
};

// Parses the words after the program's name. Flags may stand anywhere before "--". A unique prefix of a
// command stands for it. Throws a Failure of one line that names the wrong word and the nearest right one.
// Does not count operands if help is asked for.
Arguments parse(const Program& program, const std::vector<std::string>& words);

// Parses, then prints help or runs the command. Returns the exit code.
int run_program(const Program& program, const std::vector<std::string>& words);

// `; did you mean "X"?` for the candidate nearest to `word`, or nothing if none is near.
std::string suggestion(std::string_view word, const std::vector<std::string>& candidates);

// The commands directly below `group`; null stands for the program.
std::vector<const Command*> subcommands(const Program& program, const Command* group);
// The one of them that `word` names or uniquely abbreviates, or null. An added command does not make an
// abbreviation of etcdctl's ambiguous.
const Command* find_subcommand(const Program& program, const Command* group, std::string_view word);
// The last word of the command's name.
std::string_view last_word(const Command& command);
// The flags of `command` and of its group, without the global ones.
std::vector<const Flag*> flags_of(const Program& program, const Command* command);
// The variable that sets a global flag.
std::string variable_of(const Program& program, const Flag& flag);

}  // namespace quorate::ctl
