// Remembers the counters and certificates that an auth plugin reports, to find contradictions.
#pragma once

#include <set>

#include "tools/check/suite.h"

namespace quorate::check::auth {

class Figures {
 public:
  using Counters = std::map<std::string, uint64_t>;
  using Expiries = std::map<std::string, std::multiset<int64_t>>;  // by option and path

  // [loop] Asks the plugin for all its figures. Fails the check if one is malformed, holds a secret, or
  // contradicts an earlier one. The plugin's files must not have changed.
  void observe(plugin::Object* root);
  const Counters& counters() const { return counters_; }

 private:
  void update(const Counters& now);
  void update(const Expiries& now);

  Counters counters_;
  Expiries expiries_;
};

}  // namespace quorate::check::auth
