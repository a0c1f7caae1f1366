// Warnings about set-ups in which a client unexpectedly has a user, or none. [serial]
#pragma once

#include "policy.h"

namespace quorate::tls {

// Of `uri=` rules, unless a URI names the user.
void warn_of_uri_rules(const Options& options, plugin::Log* log);

// If names other than SPIFFE IDs have stopped counting, or only some roots name a domain. `before` is null at
// the start.
void warn_of_trust_domains(const Policy* before, const Policy& now, plugin::Log* log);

}  // namespace quorate::tls
