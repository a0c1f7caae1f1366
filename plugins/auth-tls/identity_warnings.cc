#include "identity_warnings.h"

#include "endpoint.h"

namespace quorate::tls {

void warn_of_uri_rules(const Options& options, plugin::Log* log) {
  if (options.client.has_uri_users()) return;
  for (const auto& [role, rules] : options.roles) {
    if (std::ranges::count(rules, "uri", &RoleRule::field) == 0) continue;
    write_log(log, plugin::LogLevel::kWarn,
              "a role has a uri= rule, but a certificate with only a URI names no user; add uri to user-from",
              {{"role", role}});
  }
}

void warn_of_trust_domains(const Policy* before, const Policy& now, plugin::Log* log) {
  if (now.trust_domains().is_partly_named() &&
      (before == nullptr || !before->trust_domains().is_partly_named()))
    write_log(log, plugin::LogLevel::kWarn,
              "a root of the bundle names no SPIFFE trust domain, so it can issue any ID; "
              "if you trust a partner, both its root and yours must name their domains",
              {{"option", now.options().ca.option}, {"path", now.options().ca.path}});
  const bool has_warned = before != nullptr && before->trust_domains().allows_only_ids();
  if (has_warned || !now.trust_domains().allows_only_ids()) return;
  write_log(log, plugin::LogLevel::kWarn,
            "the bundle has roots of several SPIFFE trust domains, so only SPIFFE IDs count under them; "
            "for users and rules by cn, dns, o or ou, use a CA that names no trust domain",
            {{"option", now.options().ca.option}, {"path", now.options().ca.path}});
}

}  // namespace quorate::tls
