// What a conformance suite of quorate-plugin-check is written with.
//
// A suite is a list of checks. Each check runs in a process of its own, into which the host's loader
// loads the plugin, so a crash or a hang is reported as the failure of that check. A check that returns has
// proved its contract. The run ends at the first one that fails.
#pragma once

#include <cstdint>
#include <deque>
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
  uint64_t seed = 1;                            // --seed
  bool thorough = false;                        // --long: many more rounds

  bool declares(uint64_t capability) const { return (capabilities & capability) != 0; }
  // A seed for the `index`-th random run of a check.
  uint64_t seed_of(uint64_t index) const { return (seed - 1) * 1'000'003 + index; }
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
  void offer_nothing() { services_.clear(); }
  void* query(const char* id) noexcept override;

 private:
  std::map<std::string, void*, std::less<>> services_;
};

// Makes the arguments of a call that only borrows them. They are not followed by a NUL, and the destructor
// overwrites them, which exposes a plugin that keeps a view or takes it for a C string.
class Lender {
 public:
  Lender() = default;
  Lender(const Lender&) = delete;
  ~Lender();

  plugin::ByteView operator()(std::string_view bytes);
  plugin::View<plugin::Option> operator()(const Options& options);  // once
  const char* c_string(const std::string& text) {
    return (*this)(std::string_view(text.c_str(), text.size() + 1)).chars();
  }

 private:
  std::deque<std::string> copies_;
  std::vector<plugin::Option> options_;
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
  std::vector<Check> checks;           // in the order of running: the simplest first
  std::vector<std::string> unchecked;  // what no run can show; the report ends with it
};

// The suite of each kind. main.cc lists them.
Suite storage_suite();
Suite transport_suite();
Suite auth_suite();

// ---- Within a check; all [thread-safe] ----

// Ends the check: the contract is broken. Say what was done, what came back, and what must come back.
[[noreturn]] void fail(const std::string& why);
// Ends the check as not proved, although it concerns the plugin. Say why, such as which setting is missing.
[[noreturn]] void skip(const std::string& why);
// Ends the check as not proved, because it is for an interface or a capability that the plugin does not
// offer.
[[noreturn]] void skip_not_offered(const std::string& why);
// Begins the reason of a skip() that is due to the machine. The last line of the run then mentions it.
inline constexpr std::string_view kNeedsRoot = "it needs root, a loop device and mkfs.ext4";
// Ends the run: the plugin cannot be checked as the user has set it up.
[[noreturn]] void refuse(const std::string& why);
[[noreturn]] inline void refuse_options(const plugin::Status& error) {
  refuse(std::string("the plugin does not start with these options: ") + error.text());
}
// Each adds a line to the end of the report, and changes no verdict: a doubt, or what could not be checked.
void warn(const std::string& what);
void note_unchecked(const std::string& what);
// Names what the check does next, for the report of a failure, crash or hang. Restarts the time limit.
void step(const std::string& what);
// Notes a call of a random sequence. The report of a failure, crash or hang lists the last ones.
void trace(const std::string& call);
// For a forked process: its steps and calls are kept apart from those of others. `lane` is below kLanes.
inline constexpr size_t kLanes = 13;
void use_lane(size_t lane);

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

// The duties of abi.h, which are part of every suite.
void check_options(const Target& target);
void check_creation(const Target& target);

// For messages: `io ("the text")`, and bytes as a short quoted string with escapes.
std::string describe(const plugin::Status& status);
std::string quote(std::string_view bytes);

// The options as the plugin takes them. Valid as long as `options`.
std::vector<plugin::Option> view_of(const Options& options);
// Makes every Host print the plugin's log to stderr. Call it before the first check.
void print_plugin_log();

}  // namespace quorate::check
