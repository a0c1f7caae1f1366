// What a conformance suite of quorate-plugin-check is written with.
//
// A suite is a list of checks. Each check runs in a process of its own, into which the host's loader
// loads the plugin, so a crash or a hang is reported as the failure of that check. A check that returns has
// proved its contract. The run ends at the first one that fails.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/plugin/abi.h"

namespace quorate::check {

using Options = std::vector<std::pair<std::string, std::string>>;

// The plugin under check.
struct Target {
  // [thread-safe] The first call loads the plugin. That may start threads, so a check forks only before it.
  std::function<const plugin::Descriptor*()> descriptor;
  uint64_t capabilities = 0;
  Options options;                              // KEY=VALUE of the command line
  std::map<std::string, std::string> settings;  // those of Suite::settings that were given
  std::string directory;                        // an empty directory on a real disk; removed afterwards
  bool thorough = false;                        // --long: many more rounds

  bool declares(uint64_t capability) const { return (capabilities & capability) != 0; }
  // A new root object with `options`; fails the check if create() does. `host` must outlive it.
  plugin::Ref<plugin::Object> create(plugin::HostServices* host) const;
};

// The services of a host: at first the machine's files, clock and randomness, and a log that --verbose
// prints.
class Host final : public plugin::Counted<plugin::HostServices> {
 public:
  Host();
  // Adds or replaces a service, before the plugin is created: offer<plugin::Clock>(&clock). Borrowed.
  template <typename Service>
  void offer(Service* service) {
    services_[Service::kId] = service;
  }
  void* query(const char* id) noexcept override;

 private:
  std::map<std::string, void*, std::less<>> services_;
};

struct Check {
  std::string name;      // for --only: "power-cuts"
  std::string contract;  // what a pass proves: "a synced batch survives a power cut"
  std::function<void(const Target&)> run;
};

// An input that a suite needs from the user, given as --NAME VALUE or --NAME=VALUE.
struct Setting {
  std::string name;  // "user"
  std::string help;
};

struct Suite {
  std::vector<Setting> settings;
  std::vector<Check> checks;  // in the order of running: the simplest first
};

// The suite of each kind. main.cc lists them.
Suite storage_suite();
Suite transport_suite();
Suite auth_suite();

// ---- Within a check; all [thread-safe] ----

// Ends the check: the contract is broken. Say what was done, what came back, and what must come back.
[[noreturn]] void fail(const std::string& why);
// Ends the check as not proved: the plugin lacks the interface, or a setting is missing. Say which.
[[noreturn]] void skip(const std::string& why);
// Begins the reason of a skip() that is due to the machine. The last line of the run then mentions it.
inline constexpr std::string_view kNeedsRoot = "it needs root, a loop device and mkfs.ext4";
// Ends the run: the plugin cannot be checked with the options that the user gave.
[[noreturn]] void refuse(const std::string& why);
// Names what the check does next, for the report of a failure, crash or hang. Restarts the time limit.
void step(const std::string& what);

inline void require(bool condition, std::string_view why) {
  if (!condition) fail(std::string(why));
}
// `call` names what returned the status: "sync()".
void require_code(const plugin::Status& status, plugin::Code expected, std::string_view call);
inline void require_ok(const plugin::Status& status, std::string_view call) {
  require_code(status, plugin::Code::kOk, call);
}

// Polls until the condition holds (true) or the time is over.
bool eventually(const std::function<bool()>& condition, int seconds = 10);

// Checks that the plugin refuses an unknown one by name. Part of every suite.
void check_unknown_option(const Target& target);

// For messages: `io ("the text")`, and bytes as a short quoted string with escapes.
std::string describe(const plugin::Status& status);
std::string quote(std::string_view bytes);

// The options as the plugin takes them. Valid as long as `options`.
std::vector<plugin::Option> view_of(const Options& options);
// Makes every Host print the plugin's log to stderr. Call it before the first check.
void print_plugin_log();

}  // namespace quorate::check
