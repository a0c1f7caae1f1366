// An auth plugin as the checks of its suite see it.
#pragma once

#include "quorate/plugin/auth.h"
#include "quorate/plugin/bytes.h"
#include "tools/check/auth/figures.h"
#include "tools/check/suite.h"
#include "tools/check/watch/blocking.h"
#include "tools/check/watch/memory.h"
#include "tools/check/watch/secrets.h"

namespace quorate::check::auth {

// Called wherever a plugin calls the host. After start_hesitating() it sometimes lets other threads run, so
// that their requests overlap. [thread-safe]
void hesitate();
void start_hesitating();
// Puts the host's Clock forward by an hour. [thread-safe]
void advance_clock(bool also_wall_clock);

class WatchedFiles;

// A root object that has been created and has loaded its files, as at the start of a member.
class Instance {
 public:
  // `offload` is borrowed, and may be null. `check_only`: as for --check-config.
  explicit Instance(const Target& target, plugin::Offload* offload = nullptr, bool check_only = false);
  ~Instance();

  // [loop] Compares the plugin's figures with its earlier ones. The destructor does so too, unless
  // `is_in_service` is false.
  const Figures& observe() const;
  bool is_in_service;

  // Makes the host's Files return that code; kOk makes them work again.
  void fail_files(plugin::Code code) const;
  // Whether a call of the plugin has met such a failure.
  bool has_met_failure() const;

  template <typename Interface>
  Interface* find() const {
    return static_cast<Interface*>(root_->query(Interface::kId));
  }
  // Skips the check if the plugin lacks the interface.
  template <typename Interface>
  Interface* need() const {
    auto* found = find<Interface>();
    if (found == nullptr) skip_not_offered(std::string("the plugin does not offer ") + Interface::kId);
    return found;
  }
  plugin::Object* root() const { return root_.get(); }

 private:
  WatchedFiles* const files_;
  plugin::Ref<plugin::Object> root_;
  mutable Figures figures_;
};

// The value of --NAME, or `fallback`.
std::string setting(const Target& target, const std::string& name, const std::string& fallback = "");

// A user or a key, which a plugin may log. It is none of the passwords and tokens that distinct_text() makes.
inline std::string distinct_name(uint64_t number) { return distinct_text(number + (uint64_t{1} << 40)); }

// Every kind of request that the plugin takes, on a worker thread and on the loop. They accept any verdict,
// and borrow the instance.
using Workloads = std::vector<Workload>;
Workloads credential_workloads(const Target& target, const Instance& instance);
Workloads policy_workloads(const Target& target, const Instance& instance);
// The plugin's verdicts on the credentials and keys of the settings. Empty: there are none.
std::string credential_verdicts(const Target& target, const Instance& instance);
std::string policy_verdicts(const Target& target, const Instance& instance);

// Each adds its checks and settings to the suite.
void add_credential_checks(Suite* suite);
void add_policy_checks(Suite* suite);
void add_lifecycle_checks(Suite* suite);
void add_channel_checks(Suite* suite);
void add_resource_checks(Suite* suite);

}  // namespace quorate::check::auth
