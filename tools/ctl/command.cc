#include "tools/ctl/command.h"

#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "libs/command_line/command_line.h"
#include "libs/settings/flags_values.h"
#include "quorate/plugin/options.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/help.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"
#include "tools/ctl/v2/commands.h"

namespace quorate::ctl {
namespace {

using command_line::Token;

constexpr Flag kHelpFlag{"help", FlagType::kBool, "", "", 'h'};
constexpr Flag kVersionFlag{"version"};  // in place of a command
constexpr Flag kShortVersionFlag{"version", FlagType::kBool, "", "", 'v'};

std::string_view group_of(const Command& command) {
  const size_t blank = command.name.rfind(' ');
  return command.name.substr(0, blank == std::string_view::npos ? 0 : blank);
}

std::string invocation_of(const Program& program, const Command* command) {
  std::string text(program.invocation);
  return command == nullptr ? text : text.append(" ").append(command->name);
}

// What a value of the flag must look like, or null if `text` is one.
const char* expected_instead(const Flag& flag, const std::string& text) {
  if (flag.type == FlagType::kBool && !host::parse_bool(text)) return "true or false";
  if (flag.type == FlagType::kInt && !host::parse_signed(text)) return "an integer";
  if (flag.type == FlagType::kDuration && !host::parse_duration(text))
    return "a duration such as 5s or 500ms";
  return nullptr;
}

Failure unknown_command(const Program& program, const Command* group, const std::string& word) {
  if (group == nullptr && &program == &v3_program()) {
    const Command* v2_command = find_subcommand(v2::program(), nullptr, word);
    if (v2_command != nullptr && v2_command->name == word)
      return {1,
              go_quote(word) + R"( is a v2 command; set ETCDCTL_API=2, or see "quoratectl --help" for v3)"};
  }
  std::vector<std::string> names;
  if (group == nullptr) names.emplace_back("help");
  for (const Command* command : subcommands(program, group)) names.emplace_back(last_word(*command));
  std::string hint = suggestion(word, names);
  if (hint.empty() && group != nullptr) hint = "; choose one of " + join(names, ", ");
  if (hint.empty()) hint = "; see \"" + invocation_of(program, nullptr) + " --help\"";
  return {1, "unknown command " + go_quote(word) + " for " + go_quote(invocation_of(program, group)) + hint};
}

bool is_flag_of_v2_ls(std::string_view name) {
  while (name.starts_with('-')) name.remove_prefix(1);
  return std::ranges::any_of(find_subcommand(v2::program(), nullptr, "ls")->flags, [name](const Flag& flag) {
    return name == flag.name || name == std::string_view(&flag.letter, 1);
  });
}

void check_operands(const Program& program, Arguments* arguments) {
  const Command& command = *arguments->command;
  std::vector<std::string>& operands = arguments->operands;
  const bool too_few = std::ssize(operands) < command.min_operands;
  if (!too_few && (command.max_operands == kAnyNumber || std::ssize(operands) <= command.max_operands))
    return;
  const std::string problem =
      too_few ? "missing argument" : "unexpected argument " + go_quote(operands[command.max_operands]);
  const std::string message = problem + "; usage: " + usage_of(program, command);
  const bool may_be_split_value = !too_few && command.operands.ends_with("[VALUE]");
  if (too_few || !command.ignores_extra_operands)
    throw Failure(program.operands_exit_code,
                  message + (may_be_split_value ? "; put quotes around a value that has blanks" : ""));
  print_error("Warning: ignoring " + message + "\n");
  operands.resize(command.max_operands);
}

// The value is used as it is, as etcdctl does. It is not printed, since it may be a password.
void warn_of_carriage_returns(std::string_view prefix) {
  for (char** entry = environ; *entry != nullptr && !prefix.empty(); ++entry) {
    if (const std::string_view text = *entry; !text.starts_with(prefix) || !text.ends_with('\r')) continue;
    print_error("Warning: " + go_quote({*entry, strcspn(*entry, "=")}) +
                " ends in a carriage return; save the file that sets it with Unix line ends\n");
  }
}

}  // namespace

class Parser {
 public:
  Parser(const Program& program, const std::vector<std::string>& words) : program_(program), words_(words) {}

  Arguments parse() {
    // Each word of the command's name brings more flags into scope, so the line is read again after it.
    // That matters only for errors and groups: the flags of a complete name are in scope from the start.
    const Command* const named = find_named_command();
    size_t name_words = 0;
    do {
      enter_scope(named != nullptr ? named : result_.command);
      read_tokens();
    } while (descend(&name_words));

    for (const Flag* flag : flags_) result_.values_[std::string(flag->name)].text = flag->default_value;
    for (const Token& token : tokens_) {
      if (token.kind == Token::kEndOfFlags) {
        result_.operands_before_dashes = result_.operands.size();
      } else if (token.kind == Token::kUnknownFlag) {
        throw unknown_flag(token);
      } else if (token.kind == Token::kFlag) {
        set(*find_flag(token.name), token.value, "--" + token.name);
      } else if (name_words > 0) {
        --name_words;
      } else {
        result_.operands.push_back(token.word);
      }
    }
    if (help_command_) result_.values_["help"].text = "true";
    if (named == nullptr && result_.command == nullptr && result_.boolean("version"))
      result_.command = find_subcommand(program_, nullptr, "version");
    if (result_.boolean("help") || result_.command == nullptr || !result_.command->run) return result_;
    read_environment();
    check_operands(program_, &result_);
    return result_;
  }

 private:
  void enter_scope(const Command* command) {
    flags_ = flags_of(program_, command);
    for (const Flag& flag : program_.flags) flags_.push_back(&flag);
    flags_.push_back(&kHelpFlag);
    if (command == nullptr) flags_.push_back(program_.single_dash_flags ? &kShortVersionFlag : &kVersionFlag);
  }

  // A command's flags may precede its name, and only the command knows which of them take a value. So the
  // line is read with the flags of each command in turn. --prefix is a switch of some and takes a value in
  // others; if both readings work, it takes the value, as in etcdctl.
  const Command* find_named_command() {
    const Command* found = nullptr;
    size_t furthest = 0;
    for (const Command& command : program_.commands) {
      const size_t end = command.run ? end_of_name(command) : 0;
      if (end <= furthest) continue;
      found = &command;
      furthest = end;
    }
    return found;
  }

  // The number of words up to the end of the command's name. 0 unless they are that name and its flags.
  size_t end_of_name(const Command& command) {
    enter_scope(&command);
    const Command* named = nullptr;
    for (size_t i = 0; i < words_.size(); ++i) {
      const std::string_view word = words_[i];
      if (word.size() < 2 || word[0] != '-') {
        named = find_subcommand(program_, named, word);
        if (named == nullptr || named->run) return named == &command ? i + 1 : 0;
        continue;
      }
      const size_t dashes = word[1] == '-' ? 2 : 1, equals = word.find('=');
      if (const Flag* flag = find_flag(word.substr(dashes, equals - dashes))) {
        if (flag->type != FlagType::kBool && equals == word.npos) ++i;
      } else if (dashes == 2 || find_flag(word.substr(1, 1)) == nullptr) {  // not "-wjson" either
        return 0;
      }
    }
    return 0;
  }

  void read_tokens() {
    using command_line::Style;
    std::vector<command_line::FlagSyntax> syntax;
    syntax.reserve(flags_.size());
    for (const Flag* flag : flags_)
      syntax.push_back({flag->name, flag->type != FlagType::kBool, flag->letter});
    tokens_ = command_line::scan(words_, syntax,
                                 program_.single_dash_flags ? Style::kEitherDash : Style::kDoubleDash);
    if (!tokens_.empty() && tokens_.back().kind == Token::kMissingValue)
      throw Failure(1, "the flag " + tokens_.back().word + " needs a value");
  }

  // Reads one more word of the command's name. False if the name is complete.
  bool descend(size_t* name_words) {
    const Command* group = result_.command;
    if (group != nullptr && group->run) return false;
    const Token* unknown = nullptr;
    size_t seen = 0;
    for (const Token& token : tokens_) {
      if (token.kind == Token::kEndOfFlags) break;
      if (token.kind == Token::kUnknownFlag && unknown == nullptr) unknown = &token;
      if (token.kind != Token::kOperand || seen++ < *name_words) continue;
      const std::string& word = token.word;
      ++*name_words;
      if (group == nullptr && word == "help") return help_command_ = true;
      result_.command = find_subcommand(program_, group, word);
      if (result_.command != nullptr) return true;
      // The word may be the value of a misspelt flag.
      throw unknown != nullptr ? unknown_flag(*unknown) : unknown_command(program_, group, word);
    }
    return false;
  }

  const Flag* find_flag(std::string_view name) const {
    for (const Flag* flag : flags_)
      if (flag->name == name || (name.size() == 1 && flag->letter == name[0])) return flag;
    return nullptr;
  }

  // "-r -p" for "-rp". Empty unless each letter is a flag, and only the last takes a value.
  std::string separate_letters(const std::string& word) const {
    std::vector<std::string> parts;
    for (size_t i = 1; i < word.size(); ++i) {
      const Flag* flag = find_flag(word.substr(i, 1));
      if (flag == nullptr || (flag->type != FlagType::kBool && i + 1 < word.size())) return "";
      parts.push_back({'-', word[i]});
    }
    return join(parts, " ");
  }

  Failure unknown_flag(const Token& token) const {
    const std::string name = token.spelling();
    std::vector<std::string> names;
    names.reserve(flags_.size());
    for (const Flag* flag : flags_) names.push_back("--" + std::string(flag->name));
    std::string hint = suggestion(name.starts_with("--") ? name : "-" + name, names);
    if (const std::string apart = separate_letters(name); !apart.empty())
      hint = "; did you mean " + go_quote(apart) + "?";
    if (&program_ == &v3_program() && result_.command != nullptr && result_.command->name == "ls" &&
        is_flag_of_v2_ls(name))
      hint = R"(; set ETCDCTL_API=2 for the v2 command, or see "quoratectl ls --help" for v3)";
    if (hint.empty() && !name.starts_with("--")) hint = "; put -- before an argument that starts with a dash";
    if (hint.empty()) hint = "; see \"" + invocation_of(program_, result_.command) + " --help\"";
    return {1, "unknown flag " + go_quote(name) + hint};
  }

  void set(const Flag& flag, const std::string& text, const std::string& source) {
    if (const char* expected = expected_instead(flag, text))
      throw Failure(1, "invalid value " + go_quote(text) + " for " + source + "; expected " + expected);
    Arguments::Value& value = result_.values_[std::string(flag.name)];
    value.text = flag.type == FlagType::kList && value.given ? value.text + "," + text : text;
    value.given = true;
  }

  void read_environment() {
    if (program_.environment_prefix.empty()) return;
    for (const Flag& flag : program_.flags) {
      const std::string variable = variable_of(program_, flag), name = "--" + std::string(flag.name);
      const char* text = getenv(variable.c_str());
      if (text == nullptr || *text == 0) continue;
      if (!result_.given(flag.name))
        set(flag, text, variable);
      else if (!program_.flag_overrides_environment)
        throw Failure(1, join({"both", name, "and", variable, "are set; remove one of them"}, " "));
    }
  }

  const Program& program_;
  const std::vector<std::string>& words_;
  std::vector<const Flag*> flags_;  // in scope, innermost first
  std::vector<Token> tokens_;
  bool help_command_ = false;
  Arguments result_;
};

const Arguments::Value& Arguments::value(std::string_view flag) const {
  const auto found = values_.find(flag);
  if (found == values_.end()) throw std::logic_error("the command has no flag " + std::string(flag));
  return found->second;
}

bool Arguments::given(std::string_view flag) const { return value(flag).given; }
bool Arguments::boolean(std::string_view flag) const { return host::parse_bool(text(flag)).value_or(false); }
int64_t Arguments::integer(std::string_view flag) const { return host::parse_signed(text(flag)).value_or(0); }
const std::string& Arguments::text(std::string_view flag) const { return value(flag).text; }

std::chrono::nanoseconds Arguments::duration(std::string_view flag) const {
  return std::chrono::nanoseconds(host::parse_duration(text(flag)).value_or(0));
}

std::vector<std::string> Arguments::list(std::string_view flag) const {
  std::vector<std::string> items;
  for (const std::string& item : split(text(flag), ','))
    if (!trimmed(item).empty()) items.emplace_back(trimmed(item));
  return items;
}

Arguments parse(const Program& program, const std::vector<std::string>& words) {
  return Parser(program, words).parse();
}

int run_program(const Program& program, const std::vector<std::string>& words) {
  warn_of_carriage_returns(program.environment_prefix);
  try {
    const Arguments arguments = parse(program, words);
    const Command* command = arguments.command;
    if (command != nullptr && command->run && !arguments.boolean("help")) return command->run(arguments);
    print(help_text(program, command));
    return 0;
  } catch (const Failure& failure) {
    if (*failure.what() != 0) print_error("Error: " + std::string(failure.what()) + "\n");
    return failure.exit_code();
  }
}

std::string suggestion(std::string_view word, const std::vector<std::string>& candidates) {
  constexpr size_t kMaxWord = 200;
  const std::string typed = upper_case(word.substr(0, kMaxWord));
  const size_t letters = typed.size() - std::min(typed.find_first_not_of('-'), typed.size());
  size_t best = letters / 3 + 2;  // exclusive
  std::vector<std::string> nearest;
  for (const std::string& candidate : candidates) {
    const std::string name = upper_case(candidate);
    size_t distance = plugin::OptionTable::distance(typed, name);
    if (letters > 0 && name.starts_with(typed))
      distance = 0;
    else if (name.size() > 2 && typed.starts_with(name))
      distance = std::min<size_t>(distance, 2);
    else if (distance >= letters)
      continue;
    if (distance < best) nearest.clear();
    if (distance < best || (distance == best && !nearest.empty() && nearest.size() < 3)) {
      best = distance;
      nearest.push_back(go_quote(candidate));
    }
  }
  return nearest.empty() ? "" : "; did you mean " + join(nearest, " or ") + "?";
}

std::vector<const Command*> subcommands(const Program& program, const Command* group) {
  std::vector<const Command*> found;
  for (const Command& command : program.commands)
    if (group_of(command) == (group == nullptr ? "" : group->name)) found.push_back(&command);
  return found;
}

const Command* find_subcommand(const Program& program, const Command* group, std::string_view word) {
  if (word.empty()) return nullptr;
  std::vector<const Command*> abbreviated;
  for (const Command* command : subcommands(program, group)) {
    if (last_word(*command) == word || command->alias == word) return command;
    if (!last_word(*command).starts_with(word)) continue;
    if (!abbreviated.empty() && command->is_added < abbreviated[0]->is_added) abbreviated.clear();
    if (abbreviated.empty() || command->is_added == abbreviated[0]->is_added) abbreviated.push_back(command);
  }
  if (word == "set") return nullptr;  // it means the v2 command, and never `setup`
  return abbreviated.size() == 1 ? abbreviated[0] : nullptr;
}

std::string_view last_word(const Command& command) {
  return command.name.substr(command.name.rfind(' ') + 1);
}

std::vector<const Flag*> flags_of(const Program& program, const Command* command) {
  std::vector<const Flag*> flags;
  if (command == nullptr) return flags;
  for (const Flag& flag : command->flags) flags.push_back(&flag);
  for (const Command& group : program.commands) {
    if (group.name != group_of(*command)) continue;
    for (const Flag& flag : group.flags) flags.push_back(&flag);
  }
  return flags;
}

std::string variable_of(const Program& program, const Flag& flag) {
  std::string name = std::string(program.environment_prefix) + upper_case(flag.name);
  std::replace(name.begin(), name.end(), '-', '_');
  return name;
}

}  // namespace quorate::ctl
