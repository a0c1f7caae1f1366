// quorate-plugin-check: runs the conformance suite of one kind on a plugin.
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <set>
#include <stdexcept>

#include "base/numbers.h"
#include "libs/command_line/command_line.h"
#include "libs/io/base/scratch_directory.h"
#include "libs/loader/loader.h"
#include "tools/check/runner.h"
#include "tools/check/suite.h"

namespace quorate::check {
namespace {

using command_line::FlagSyntax;
using command_line::Token;

constexpr int kBroken = 1;
constexpr int kCannotCheck = 2;

struct KindOfSuite {
  plugin::Kind kind;
  Suite (*make)();
};
constexpr KindOfSuite kSuites[] = {
    {plugin::Kind::kStorage, storage_suite},
    {plugin::Kind::kTransport, transport_suite},
    {plugin::Kind::kAuth, auth_suite},
};

constexpr char kUsage[] = R"(usage: quorate-plugin-check KIND FILE.so [KEY=VALUE...] [FLAG...]

Checks that a plugin keeps the contracts of its KIND: storage, transport or auth.
Each KEY=VALUE is an option of the plugin, as in plugins.toml. For a list, repeat KEY[]=ITEM.

  --only NAME[,NAME...]  run only these checks
  --timeout SECONDS      how long one step of a check may take (default 30)
  --seed NUMBER          selects the random sequences of calls and faults (default 1)
  --long                 run many more rounds, for minutes
  --outage               run only the check `outage` of an auth plugin; freeze its service first
  --verbose              print the plugin's log
  --help, --version

Files are written below $TMPDIR, or else /var/tmp.
A storage plugin needs 256 MiB there, and 2 GiB with --long.
Power cuts and a full disk under an engine with its own I/O need root.
Exit code: 0 no contract is broken, 1 one is broken, 2 the plugin could not be checked.
)";

constexpr FlagSyntax kCommonFlags[] = {{"only", true}, {"timeout", true}, {"seed", true},
                                       {"long"},       {"outage"},        {"verbose"}};

struct Invocation {
  host::PluginRequest request;
  Suite suite;
  Target target;
  std::vector<std::string> only;
  int timeout_seconds = 30;
  bool verbose = false;
};

[[noreturn]] void usage_error(const std::string& text) {
  throw std::runtime_error(text + "; see quorate-plugin-check --help");
}

void print_help() {
  std::fputs(kUsage, stdout);
  for (const KindOfSuite& entry : kSuites) {
    const Suite suite = entry.make();
    std::printf("\nChecks of %s plugins:\n", plugin::kind_name(entry.kind));
    for (const Check& check : suite.checks)
      std::printf("  %-22s %s\n", check.name.c_str(), check.contract.c_str());
    if (!suite.settings.empty()) std::printf("\nFlags for %s plugins:\n", plugin::kind_name(entry.kind));
    for (const Setting& setting : suite.settings)
      std::printf("  --%-20s %s\n", (setting.name + " VALUE").c_str(), setting.help.c_str());
  }
}

void select_checks(std::string_view names, Invocation* in) {
  for (size_t begin = 0; begin <= names.size();) {
    const size_t end = std::min(names.find(',', begin), names.size());
    const std::string_view name = names.substr(begin, end - begin);
    if (std::ranges::none_of(in->suite.checks, [&](const Check& check) { return check.name == name; }))
      usage_error("there is no check " + quote(name));
    in->only.emplace_back(name);
    begin = end + 1;
  }
}

bool is_on(const Token& flag) {
  const std::optional<bool> on = command_line::parse_switch(flag.value);
  if (!on) usage_error("--" + flag.name + " takes true or false, not " + quote(flag.value));
  return *on;
}

int positive_number(const Token& flag, const char* which) {
  int number = 0;
  if (!parse_number(flag.value, &number) || number <= 0)
    usage_error("--" + flag.name + " takes a positive number " + which + ", not " + quote(flag.value));
  return number;
}

[[noreturn]] void unknown_flag(const Token& flag) {
  usage_error("unknown flag " + quote(flag.spelling()) + " (a plugin's option is KEY=VALUE)");
}

void set_flag(const Token& flag, Invocation* in) {
  const bool is_setting = std::ranges::count(in->suite.settings, flag.name, &Setting::name) != 0;
  if (!is_setting && std::ranges::count(kCommonFlags, flag.name, &FlagSyntax::name) == 0) unknown_flag(flag);
  if (flag.kind == Token::kMissingValue) usage_error(flag.word + " needs a value");
  const std::string& value = flag.value;
  if (is_setting) {
    in->target.settings[flag.name] = value;
  } else if (flag.name == "long") {
    in->target.thorough = is_on(flag);
  } else if (flag.name == "outage") {
    if (in->request.kind != plugin::Kind::kAuth) usage_error("--outage is for auth plugins");
    if (is_on(flag)) in->target.settings[flag.name] = "true";
  } else if (flag.name == "verbose") {
    in->verbose = is_on(flag);
  } else if (flag.name == "only") {
    select_checks(value, in);
  } else if (flag.name == "seed") {
    in->target.seed = positive_number(flag, "below 2^31");
  } else {
    in->timeout_seconds = positive_number(flag, "of seconds");
  }
}

// With the flags of every kind, since they may precede KIND.
std::vector<Token> scan(const std::vector<std::string>& arguments) {
  std::vector<std::string> settings;
  for (const KindOfSuite& entry : kSuites)
    for (const Setting& setting : entry.make().settings) settings.push_back(setting.name);
  std::vector<FlagSyntax> flags(std::begin(kCommonFlags), std::end(kCommonFlags));
  for (const std::string& name : settings) flags.push_back({name, true});
  std::vector<Token> tokens = command_line::scan(arguments, flags);
  for (Token& token : tokens) {
    if (token.kind != Token::kUnknownFlag) continue;
    if (token.word.starts_with("--")) unknown_flag(token);
    token.kind = Token::kOperand;  // the name of a file or an option may start with one dash
  }
  return tokens;
}

// The items of one KEY[] become one option, in the form of quorate/plugin/options.h.
void add_option(const std::string& key, std::string value, Target* target) {
  if (key.ends_with("[]")) {
    value.push_back('\0');
    for (auto& [name, items] : target->options)
      if (name == key) return void(items += value);
  }
  target->options.emplace_back(key, std::move(value));
}

Invocation parse(const std::vector<std::string>& arguments) {
  const std::vector<Token> tokens = scan(arguments);
  const auto kind = std::ranges::find(tokens, Token::kOperand, &Token::kind);
  if (tokens.end() - kind < 2) usage_error("KIND and FILE.so are needed");
  const auto* entry = std::ranges::find_if(
      kSuites, [&](const KindOfSuite& suite) { return kind->word == plugin::kind_name(suite.kind); });
  if (entry == std::end(kSuites)) usage_error("KIND is storage, transport or auth, not " + quote(kind->word));
  Invocation in;
  in.request.kind = entry->kind;
  in.suite = entry->make();
  for (const Token& token : tokens) {
    if (token.position == kind->position || token.kind == Token::kEndOfFlags) continue;
    const size_t equals = token.word.find('=');
    if (token.kind != Token::kOperand)
      set_flag(token, &in);
    else if (in.request.path.empty())
      in.request.path = token.word;
    else if (equals == std::string::npos || equals == 0)
      usage_error(quote(token.word) + " is not an option of the form KEY=VALUE");
    else
      add_option(token.word.substr(0, equals), token.word.substr(equals + 1), &in.target);
  }
  if (in.request.path.empty()) usage_error("FILE.so is needed");
  if (in.target.settings.contains("outage")) in.only = {"outage"};  // the others need the service
  in.request.options = in.target.options;
  return in;
}

std::string scratch_parent() {
  const char* given = std::getenv("TMPDIR");
  return std::filesystem::weakly_canonical(
      std::filesystem::absolute(given != nullptr && *given != 0 ? given : "/var/tmp"));
}

// On a full disk, a sound engine would seem to break its contracts.
void require_space(uint64_t mib) {
  std::error_code unknown;
  const uint64_t free_mib = std::filesystem::space(scratch_parent(), unknown).available >> 20;
  if (free_mib < mib)
    throw std::runtime_error("the checks need " + std::to_string(mib) + " MiB in " + scratch_parent() +
                             ", which has " + std::to_string(free_mib) +
                             " MiB free; set TMPDIR to a larger disk");
}

// Only children run the plugin's code. `on_load_error` gives the verdict if the loader refuses the file.
Outcome run_check(const Invocation& in, const std::function<void(const Target&)>& check,
                  void (*on_load_error)(const std::string&) = fail) {
  const host::ScratchDirectory directory(scratch_parent(), "quorate-check-", "; set TMPDIR");
  if (in.request.kind == plugin::Kind::kStorage) require_space(in.target.thorough ? 2048 : 256);
  const auto load = [&] {
    static Host* const services = plugin::make<Host>().detach();
    const host::LoadedPlugin* loaded = nullptr;
    if (const plugin::Status s = host::Loader(services).load(in.request, &loaded); !s.ok())
      on_load_error(s.text());
    return loaded->descriptor;
  };
  const auto in_child = [&] {
    Target target = in.target;
    target.descriptor = [&] {
      static const plugin::Descriptor* const loaded = load();
      return loaded;
    };
    target.directory = directory.path();
    check(target);
  };
  Outcome outcome = run_in_child(in_child, in.timeout_seconds);
  if (outcome.verdict == Outcome::kInterrupted) throw std::runtime_error("interrupted");
  if (outcome.verdict == Outcome::kRefused) throw std::runtime_error(outcome.why);
  return outcome;
}

// Throws if the server would refuse the file.
void identify(Invocation* in) {
  host::DescriptorInfo info;
  std::string sha256;
  const std::string& path = in->request.path;
  if (const plugin::Status s = host::inspect_plugin(path, &info, &sha256); !s.ok())
    throw std::runtime_error(s.text());
  if (info.kind != in->request.kind)
    throw std::runtime_error("plugin " + path + ": is of kind " + plugin::kind_name(info.kind) + ", not " +
                             plugin::kind_name(in->request.kind) + "; run quorate-plugin-check " +
                             plugin::kind_name(info.kind));
  in->request.name = info.name;
  in->target.capabilities = info.capabilities;
  const Outcome loaded = run_check(
      *in, [](const Target& target) { target.descriptor(); }, skip);
  if (loaded.verdict == Outcome::kNotProved)
    throw std::runtime_error(loaded.why);  // the loader names the file
  if (loaded.verdict != Outcome::kProved) throw std::runtime_error("loading " + path + ": " + loaded.why);
  std::printf("%s\n", host::describe_plugin(info, sha256).c_str());
}

// What a passing run has left open.
class OpenPoints {
 public:
  void add(const Check& check, const Outcome& outcome) {
    for (const std::string& warning : outcome.warnings) warnings_.emplace(warning, check.name);
    unchecked_.insert(outcome.unchecked.begin(), outcome.unchecked.end());
    if (outcome.verdict == Outcome::kNotProved || outcome.verdict == Outcome::kNotOffered)
      skipped_.append(skipped_.empty() ? "" : ", ").append(check.name);
  }

  void print(const Invocation& in) const {
    const auto unchecked = [](const std::string& what) { std::printf("unchecked   %s\n", what.c_str()); };
    std::puts("");
    for (const auto& [text, check] : warnings_)
      std::printf("warning     %s: %s\n", check.c_str(), text.c_str());
    if (!in.only.empty()) unchecked("the checks that were not selected");
    if (!skipped_.empty()) unchecked("for the reasons above: " + skipped_);
    std::ranges::for_each(unchecked_, unchecked);
    std::ranges::for_each(in.suite.unchecked, unchecked);
    if (in.request.kind == plugin::Kind::kStorage && in.target.declares(plugin::kCapOwnIo))
      unchecked(
          "torn and failed writes, as the engine does its own I/O. You must guarantee that open() finds "
          "only whole batches after them, and that a failed write or fsync fails write() or sync()");
    unchecked("memory and brief I/O that bypass libc, such as Go's");
    unchecked("data races, and the duties that docs/reference/plugin-duties.md lists as unchecked");
  }

 private:
  std::map<std::string, std::string> warnings_;  // each with the first check that gave it
  std::set<std::string> unchecked_;
  std::string skipped_;
};

void print_kinds_of_unproved(size_t not_proved, const std::vector<std::string>& still_open) {
  std::printf("Unproved checks: %zu for what the plugin does not offer, and %zu for what it does",
              not_proved - still_open.size(), still_open.size());
  for (size_t i = 0; i < still_open.size(); ++i)
    std::printf("%s%s", i == 0 ? ": " : ", ", still_open[i].c_str());
  std::puts(".");
}

int run_suite(const Invocation& in) {
  const std::string plugin_name = host::full_plugin_name(in.request.kind, in.request.name);
  int proved = 0, not_proved = 0;
  std::vector<std::string> still_open;  // not proved, although they concern the plugin
  const char* caveat = "";
  OpenPoints open_points;
  for (const Check& check : in.suite.checks) {
    if (!in.only.empty() && std::ranges::find(in.only, check.name) == in.only.end()) continue;
    const Outcome outcome = run_check(in, check.run);
    open_points.add(check, outcome);
    const char* name = check.name.c_str();
    if (outcome.verdict == Outcome::kProved) {
      ++proved;
      std::printf("proved      %s: %s\n", name, check.contract.c_str());
      if (check.name == "power-cuts" && in.target.declares(plugin::kCapOwnIo))
        std::puts("  tested:   the loss of unsynced writes on ext4, but no reordered or torn ones");
    } else if (outcome.verdict == Outcome::kNotProved || outcome.verdict == Outcome::kNotOffered) {
      ++not_proved;
      if (outcome.verdict == Outcome::kNotProved) still_open.push_back(check.name);
      if (outcome.why.starts_with(kNeedsRoot))
        caveat =
            " It may still lose data in a power cut or on a full disk: to test that, run this as root on a "
            "machine with loop devices and e2fsprogs.";
      std::printf("not proved  %s: %s\n", name, outcome.why.c_str());
    } else {
      std::printf("BROKEN      %s: %s\n", name, check.contract.c_str());
      if (!outcome.step.empty()) std::printf("  during:   %s\n", outcome.step.c_str());
      std::printf("  found:    %s\n", outcome.why.c_str());
      if (!outcome.calls.empty()) std::puts("  the last calls:");
      for (const std::string& call : outcome.calls) std::printf("    %s\n", call.c_str());
      std::printf("\n%s breaks the contract \"%s\". Repeat this check with --only %s --seed %s.\n",
                  plugin_name.c_str(), name, name, std::to_string(in.target.seed).c_str());
      return kBroken;
    }
  }
  open_points.print(in);
  std::puts("");
  if (not_proved != 0) print_kinds_of_unproved(not_proved, still_open);
  std::printf("%s passes: %d proved, %d not proved.%s\n", plugin_name.c_str(), proved, not_proved, caveat);
  return 0;
}

int run(const std::vector<std::string>& arguments) {
  const auto has = [&](const char* flag) { return std::ranges::find(arguments, flag) != arguments.end(); };
  if (has("--help") || has("-h")) return print_help(), 0;
  if (has("--version")) return std::puts("quorate-plugin-check " QUORATE_VERSION), 0;
  Invocation in = parse(arguments);
  if (in.verbose) print_plugin_log();
  identify(&in);
  return run_suite(in);
}

}  // namespace
}  // namespace quorate::check

int main(int argc, char** argv) {
  try {
    return quorate::check::run({argv + std::min(argc, 1), argv + argc});
  } catch (const std::exception& error) {
    std::fflush(stdout);
    std::fprintf(stderr, "quorate-plugin-check: %s\n", error.what());
    return quorate::check::kCannotCheck;
  }
}
