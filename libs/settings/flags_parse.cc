#include "libs/settings/flags_parse.h"

#include <unistd.h>

#include <algorithm>
#include <boost/program_options/options_description.hpp>
#include <boost/program_options/parsers.hpp>
#include <utility>

namespace quorate::host {
namespace {

namespace po = boost::program_options;
using plugin::Status;

// Carries a refusal out of Boost's parser.
struct Refused {
  FlagError error;
};

constexpr char kHelp[] = "help";

std::string hint_for(const std::string& name) {
  for (const RemovedFlag& removed : kRemovedFlags)
    if (name == removed.name) return std::string("; ") + removed.advice;
  constexpr std::string_view kExperimental = "experimental-";
  std::string stripped = name.compare(0, kExperimental.size(), kExperimental) == 0
                             ? name.substr(kExperimental.size())
                             : std::string();
  if (flag_index(stripped) != kNoFlag) return "; did you mean --" + stripped + "?";
  std::string near = nearest_flag(name);
  return near.empty() ? "" : "; did you mean --" + near + "?";
}

// The likely reason for a word that is not a flag, and what to do.
std::string advice_for_word(const std::string& word) {
  if (word.empty()) return "remove the empty argument, which may be an unset shell variable";
  if (parse_bool(word)) return "a boolean flag takes its value after \"=\", as in --pre-vote=" + word;
  for (const char* command : {"put", "get", "del", "txn", "watch", "lease", "member", "endpoint", "snapshot",
                              "compaction", "defrag", "alarm", "lock", "elect", "auth", "user", "role"})
    if (word == command) return "quorate is the server; use a client, as in `etcdctl " + word + " ...`";
  if (flag_index(word) != kNoFlag || word == kHelp) return "write --" + word;
  for (const char* suffix : {".yml", ".yaml", ".conf"})
    if (word.ends_with(suffix)) return "to read a configuration file, use --config-file";
  if (const std::string command = nearest(word, {"gateway", "migrate", "plugin"}); !command.empty())
    return "did you mean `quorate " + command + "`?";
  return "flags begin with --, and lists have no spaces; see quorate --help";
}

[[noreturn]] void refuse(std::string message) { throw Refused{{2, std::move(message), {}}}; }

// etcd 3.5 ignores these while its v2 proxy is off.
bool is_proxy_flag(std::string_view name) {
  return name.starts_with("proxy") &&
         std::ranges::any_of(kRemovedFlags, [name](const RemovedFlag& flag) { return name == flag.name; });
}

// Nothing: there is no such flag.
std::optional<FlagType> type_of(std::string_view name) {
  if (is_proxy_flag(name)) return FlagType::kText;
  if (const FormerFlag* former = find_former_flag(name))
    return former->gate != nullptr ? FlagType::kBool : flag_row(former->name).type;
  return flag_index(name) == kNoFlag ? std::nullopt : std::optional(flag_row(name).type);
}

void take_former_flag(const FormerFlag& former, const std::string& name, const std::string& value,
                      CommandLine* out) {
  if (former.gate == nullptr) {
    const Status status = FlagValues().set(flag_index(former.name), value, FlagSource::kFlag, "--" + name);
    if (!status.ok()) refuse(status.text());
  } else if (!parse_bool(value)) {
    refuse("--" + name + ": " + in_quotes(value) + " is not true or false");
  }
  out->former[name] = value;
}

bool names_gate(const std::string& gates, std::string_view gate) {
  return std::ranges::any_of(split_list(gates), [gate](std::string_view item) {
    return trimmed(item.substr(0, item.find('='))) == gate;
  });
}

const po::options_description& description() {
  static const po::options_description* all = [] {
    auto* made = new po::options_description;
    const auto add = [made](const std::string& name) {
      const FlagType type = type_of(name).value_or(FlagType::kBool);
      auto* value = po::value<std::string>();
      if (type == FlagType::kBool || type == FlagType::kIgnored) value->implicit_value("true");
      made->add_options()(name.c_str(), value);
    };
    for (const FlagRow& row : kFlags) add(row.name);
    for (const FormerFlag& former : kFormerFlags) add(std::string("experimental-") + former.name);
    for (const RemovedFlag& removed : kRemovedFlags)
      if (is_proxy_flag(removed.name)) add(removed.name);
    for (const char* name : {kHelp, "h"}) add(name);
    return made;
  }();
  return *all;
}

// Where Go differs from Boost: a value may be empty or look like a flag, a switch takes no next word, and
// the first word that is no flag ends the flags.
std::vector<po::option> read_as_go(std::vector<std::string>& words) {
  const std::string word = words[0];
  const size_t begin = word.find_first_not_of('-'), equals = word.find('=');
  if (word == "--") return {};
  if (begin == 0 || word.size() < 2) return {po::option("", {std::exchange(words, {})[0]})};
  if (begin > 2 || begin == equals) refuse("bad flag syntax: " + word);
  const std::string name = word.substr(begin, equals - begin);
  const po::option_description* flag = description().find_nothrow(name, false);
  if (flag == nullptr) refuse("--" + name + ": there is no such flag" + hint_for(name));
  if (equals != word.npos && equals + 1 < word.size()) return {};
  const bool takes_next = equals == word.npos && flag->semantic()->min_tokens() != 0;
  if (takes_next && words.size() == 1) refuse("--" + name + ": needs a value");
  const po::option option(name, {takes_next ? words[1] : equals == word.npos ? "true" : ""});
  words.erase(words.begin(), words.begin() + (takes_next ? 2 : 1));
  return {option};
}

void apply(const po::parsed_options& parsed, CommandLine* out) {
  for (const po::option& option : parsed.options) {
    const std::string& value = option.value.front();
    if (option.string_key == kHelp || option.string_key == "h") {
      out->help = true;
      return;
    }
    if (option.position_key >= 0)
      throw Refused{{1, in_quotes(value) + " is not a valid flag; " + advice_for_word(value), {}}};
    if (const FormerFlag* former = find_former_flag(option.string_key)) {
      take_former_flag(*former, option.string_key, value, out);
      continue;
    }
    if (option.string_key == "proxy" && value != "off")
      refuse("--proxy: only \"off\" is accepted" + hint_for("proxy"));
    size_t index = flag_index(option.string_key);
    if (index == kNoFlag || kFlags[index].type == FlagType::kIgnored)
      out->notices.push_back({Notice::Level::kWarn,
                              "flag is no longer supported - ignoring",
                              {{"flag-name", option.string_key}}});
    if (index == kNoFlag) continue;
    Status status = out->values.set(index, value, FlagSource::kFlag, "--" + option.string_key);
    if (!status.ok()) refuse(status.text());
  }
}

// Whether the word after the flag `word` is its value.
bool takes_next_word(std::string_view word) {
  if (word.find('=') != std::string_view::npos) return false;
  word.remove_prefix(word.starts_with("--") ? 2 : 1);
  if (const auto type = type_of(word)) return type != FlagType::kBool && type != FlagType::kIgnored;
  // The last one is the only switch that a subcommand adds.
  return !word.empty() && word != "h" && word != kHelp && word != "insecure-discovery";
}

}  // namespace

std::string take_command(std::vector<std::string>* arguments, const std::vector<std::string>& commands) {
  size_t at = 0;
  while (at < arguments->size() && (*arguments)[at].starts_with('-'))
    at += takes_next_word((*arguments)[at]) ? 2 : 1;
  if (at >= arguments->size() || std::count(commands.begin(), commands.end(), (*arguments)[at]) == 0)
    return "";
  std::string command = std::move((*arguments)[at]);
  arguments->erase(arguments->begin() + static_cast<ptrdiff_t>(at));
  return command;
}

bool asks_for_help(const std::vector<std::string>& arguments) {
  return std::any_of(arguments.begin(), arguments.end(),
                     [](const std::string& word) { return word == "--help" || word == "-h"; });
}

void warn_of_carriage_returns(const FlagValues& flags, const Environment& environment,
                              std::vector<Notice>* notices) {
  const auto check = [&](const char* kind, const std::string& name, const std::string& value) {
    if (!value.ends_with('\r')) return;
    notices->push_back({Notice::Level::kWarn,
                        "a value ends in a carriage return; save the file that sets it with Unix line ends",
                        {{kind, name}}});  // the value may be a password
  };
  for (size_t i = 0; i < kFlags.size(); ++i) check("flag", kFlags[i].name, flags.at(i).text);
  for (const auto& [name, value] : environment)
    if (name.starts_with("ETCD_") || name.starts_with("QUORATE_")) check("environment-variable", name, value);
}

FlagError parse_command_line(const std::vector<std::string>& arguments, CommandLine* out) {
  try {
    namespace style = po::command_line_style;
    po::command_line_parser parser(arguments);
    parser.options(description()).extra_style_parser(read_as_go);
    parser.style(style::allow_long | style::long_allow_adjacent | style::allow_long_disguise);
    apply(parser.run(), out);
    return {};
  } catch (const Refused& refused) {
    return refused.error;
  } catch (const po::error& error) {
    return {2, error.what(), {}};
  }
}

FlagError apply_environment(const Environment& environment, FlagValues* values,
                            std::vector<Notice>* notices) {
  for (const auto& [name, value] : environment) {
    bool ours = name.compare(0, 8, "QUORATE_") == 0;
    if (!ours && name.compare(0, 5, "ETCD_") != 0) continue;
    if (name == "ETCD_UNSUPPORTED_ARCH" || name == "ETCD_ROOT_PASSWORD" || name == "ETCD_ROOT_PASSWORD_FILE")
      continue;
    if (name == "ETCD_VERSION") {
      if (!value.empty())
        notices->push_back({Notice::Level::kWarn,
                            "cannot set special environment variable",
                            {{"key", name}, {"value", value}}});
      continue;
    }
    size_t index = 0;
    while (index < kFlags.size() &&
           (env_name(kFlags[index]) != name || kFlags[index].type == FlagType::kIgnored))
      ++index;
    if (index == kFlags.size()) {
      // Ignoring it would serve an empty store in place of the restored one.
      if (name == "ETCD_RESTORE_FROM")
        return {1, "ETCD_RESTORE_FROM is not a setting; use QUORATE_RESTORE_FROM", {}};
      // QUORATE_* may also be a script's own.
      if (!ours)
        notices->push_back({Notice::Level::kWarn,
                            "unrecognized environment variable",
                            {{"environment-variable", name}}});  // its value may be a password
      continue;
    }
    if (values->at(index).source == FlagSource::kFlag)
      return {
          1,
          "conflicting environment variable is shadowed by corresponding command-line flag (either unset "
          "environment variable or disable flag))",
          {{"environment-variable", name},
           {"action", "unset " + name + ", or remove --" + kFlags[index].name + " from the command line"}}};
    if (value.empty()) continue;
    if (Status s = values->set(index, value, FlagSource::kEnvironment, name); !s.ok())
      return {1, s.text(), {}};
    notices->push_back({Notice::Level::kInfo,
                        "recognized and used environment variable",
                        {{"variable-name", name}, {"variable-value", shown(kFlags[index], value)}}});
  }
  return {};
}

Status apply_former_flags(const std::map<std::string, std::string>& former, FlagValues* values,
                          std::vector<Notice>* notices) {
  for (const auto& [name, value] : former) {
    const FormerFlag& old = *find_former_flag(name);
    const bool is_gate = old.gate != nullptr;
    const std::string flag = is_gate ? "feature-gates" : old.name;
    const std::string text = is_gate ? old.gate + ("=" + value) : value;
    FlagValue now = values->get(flag);
    const bool is_set = is_gate ? names_gate(now.text, old.gate) : now.given();
    notices->push_back(
        {Notice::Level::kWarn,
         is_set ? "deprecated flag is ignored, because its replacement is set"
                : "flag is deprecated; use its replacement",
         {{"flag", "--" + name}, {"replacement", "--" + flag + "=" + (is_set ? now.text : text)}}});
    if (is_set) continue;
    if (!now.given()) now = {"", FlagSource::kFlag, "--" + name};
    now.text += (now.text.empty() ? "" : ",") + text;
    if (Status s = values->set(flag_index(flag), now.text, now.source, now.where); !s.ok()) return s;
  }
  return {};
}

Environment process_environment() {
  Environment all;
  for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
    std::string_view text = *entry;
    size_t equals = text.find('=');
    if (equals == std::string_view::npos) continue;
    all.emplace_back(text.substr(0, equals), text.substr(equals + 1));
  }
  return all;
}

}  // namespace quorate::host
