#include "flags.h"

#include <algorithm>
#include <optional>

#include "base/numbers.h"
#include "libs/command_line/command_line.h"
#include "quorate/plugin/duration.h"

namespace quorate::bench {
namespace {

using command_line::Token;

constexpr uint64_t kMaxCount = 1'000'000'000'000;
constexpr uint64_t kMaxSize = 128 << 20;
constexpr uint64_t kMaxDurationNs = 1'000'000'000'000'000'000 - 1;

template <typename T>
std::optional<T> parse(std::string_view text) {
  T value{};
  return parse_number(text, &value) ? std::optional(value) : std::nullopt;
}

// What the value should have been, or null if it is valid.
const char* expectation(Flag::Type type, const std::string& value) {
  const uint64_t count = parse<uint64_t>(value).value_or(UINT64_MAX);
  const double real = parse<double>(value).value_or(-1);
  switch (type) {
    case Flag::kSwitch:
      return command_line::parse_switch(value) ? nullptr : "true or false";
    case Flag::kCount:
      return count <= kMaxCount ? nullptr : "a whole number from 0 to 10^12";
    case Flag::kPositive:
      return count >= 1 && count <= kMaxCount ? nullptr : "a whole number from 1 to 10^12";
    case Flag::kSize:
      return count <= kMaxSize ? nullptr : "a number of bytes up to 134217728";
    case Flag::kReal:
      return real >= 0 && real <= 1e6 ? nullptr : "a number from 0 to 1000000";
    case Flag::kDuration:
      return plugin::parse_duration(value, kMaxDurationNs) ? nullptr
                                                           : "a duration such as 500ms, 10s or 1m30s";
    default:
      return nullptr;
  }
}

std::vector<Token> scan(const std::vector<std::string>& words, const Flags& flags) {
  std::vector<command_line::FlagSyntax> syntax;
  syntax.reserve(flags.size());
  for (const Flag& flag : flags) syntax.push_back({flag.name, flag.type != Flag::kSwitch});
  return command_line::scan(words, syntax);
}

// The index of the first word that may be a command, if the line has these flags.
size_t skip_flags(const std::vector<std::string>& words, const Flags& flags) {
  for (const Token& token : scan(words, flags))
    if (!token.word.starts_with('-')) return token.position;
  return words.size();
}

// The index of the command's name. A flag before it may be a switch of one command and take a value in
// another, so the line is read with the flags of each command in turn.
size_t find_command(const std::vector<std::string>& words, const std::vector<Command>& commands,
                    const Flags& connection_flags) {
  Flags all = connection_flags;
  for (const Command& command : commands) all.insert(all.end(), command.flags.begin(), command.flags.end());
  std::optional<size_t> found;
  for (const Command& command : commands) {
    Flags flags = command.flags;
    flags.insert(flags.end(), all.begin(), all.end());
    const size_t at = skip_flags(words, flags);
    if (at < words.size() && words[at] == command.name) found = std::max(at, found.value_or(0));
  }
  return found ? *found : skip_flags(words, all);
}

}  // namespace

Arguments::Arguments(const std::vector<std::string>& words, const std::vector<Command>& commands,
                     const Flags& connection_flags) {
  for (const std::string& word : words) {
    if (word == "--") break;
    help = help || word == "--help" || word == "-h";
    version = version || word == "--version";
  }
  size_t position = find_command(words, commands, connection_flags);
  if (position < words.size() && words[position] == "help") {
    help = true;
    ++position;
  }
  for (const Command& candidate : commands)
    if (position < words.size() && candidate.name == words[position]) command = &candidate;
  if (help || version) return;
  if (position >= words.size()) throw UsageError("no command given");
  for (const char* name : {"stm", "watch-get", "mvcc"})
    if (words[position] == name)
      throw UsageError(format("the command %s of etcd's benchmark is not supported", name));
  if (command == nullptr) throw UsageError(format("unknown command '%s'", words[position].c_str()));

  Flags flags = command->flags;
  if (command->make_workload) flags.insert(flags.end(), connection_flags.begin(), connection_flags.end());
  for (const Flag& flag : flags) values_.emplace(flag.name, flag.fallback);
  for (const Token& token : scan(words, flags)) {
    if (token.kind == Token::kUnknownFlag)
      throw UsageError(format("%s has no flag %s", command->name.c_str(), token.spelling().c_str()));
    if (token.kind == Token::kMissingValue) throw UsageError(format("%s needs a value", token.word.c_str()));
    if (token.kind == Token::kFlag) set(*std::ranges::find(flags, token.name, &Flag::name), token.value);
    if (token.kind == Token::kOperand && token.position != position) operands.push_back(token.word);
  }
  if (operands.size() < command->min_operands)
    throw UsageError(format("%s needs %s", command->name.c_str(), command->operands.c_str()));
  if (operands.size() > command->max_operands)
    throw UsageError(format("unexpected argument '%s'", operands[command->max_operands].c_str()));
}

void Arguments::set(const Flag& flag, const std::string& value) {
  if (const char* expected = expectation(flag.type, value))
    throw UsageError(format("--%s must be %s, not '%s'", flag.name.c_str(), expected, value.c_str()));
  values_[flag.name] = value;
  given_[flag.name].push_back(value);
}

std::vector<std::string> Arguments::all(const std::string& name) const {
  return given(name) ? given_.at(name) : std::vector<std::string>();
}

bool Arguments::on(const std::string& name) const {
  return command_line::parse_switch(text(name)).value_or(false);
}
uint64_t Arguments::number(const std::string& name) const { return parse<uint64_t>(text(name)).value(); }
double Arguments::real(const std::string& name) const { return parse<double>(text(name)).value(); }
uint64_t Arguments::duration(const std::string& name) const {
  return plugin::parse_duration(text(name)).value();
}

bool Arguments::choice(const std::string& name, std::string_view no, std::string_view yes) const {
  if (text(name) == no || text(name) == yes) return text(name) == yes;
  throw UsageError(format("--%s must be %s or %s, not '%s'", name.c_str(), std::string(no).c_str(),
                          std::string(yes).c_str(), text(name).c_str()));
}

void Arguments::scale(const std::string& name, double factor) {
  if (!has(name) || number(name) == 0) return;
  values_[name] =
      std::to_string(static_cast<uint64_t>(std::clamp<double>(number(name) * factor, 1, kMaxCount)));
}

std::string describe(const Flags& flags) {
  constexpr const char* kValues[] = {"", "=N", "=N", "=X", "=TIME", "=BYTES", "=TEXT", "=TEXT"};
  std::string out;
  for (const Flag& flag : flags) {
    const bool shown = !flag.fallback.empty() && flag.fallback != "0" && flag.type != Flag::kSwitch;
    std::string line = format("  --%s%s", flag.name.c_str(), kValues[flag.type]);
    std::string help = flag.help;
    if (shown) help += format(" (default %s)", flag.fallback.c_str());
    if (flag.type == Flag::kRepeated) help += " (may be repeated)";
    line.resize(std::max<size_t>(line.size() + 1, 30), ' ');
    for (const std::string& word : split(help, ' ')) {
      if (line.size() + word.size() >= 100) {
        out.append(line).append("\n");
        line.assign(30, ' ');
      }
      line.append(" ").append(word);
    }
    out.append(line).append("\n");
  }
  return out;
}

}  // namespace quorate::bench
