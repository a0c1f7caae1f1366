// The HostNameCheck service of auth plugins. A certificate often lists the names of all members, so the
// look-ups run at the same time: the name of an absent member must not delay the others. [thread-safe]
#pragma once

#include <iosfwd>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "quorate/plugin/auth_channel.h"

namespace quorate::host {

// Nothing: the name servers did not respond, or failed.
using LookupResult = std::optional<std::vector<std::string>>;

// The addresses of a name, or with `reverse` all names of an address. Blocks; empty if there is none.
LookupResult lookup_name_or_address(const std::string& text, bool reverse);

// Every name that the contents of a hosts file give to `ip`, which is in the form of inet_ntop().
std::vector<std::string> names_in_hosts(std::istream& hosts, const std::string& ip);
// The names in the PTR records of a DNS response, as far as it is intact.
std::vector<std::string> names_in_response(std::span<const unsigned char> response);

class SystemHostNames final : public plugin::HostNameCheck {
 public:
  using Lookup = LookupResult (*)(const std::string& text, bool reverse);
  explicit SystemHostNames(Lookup lookup = lookup_name_or_address);

  plugin::Status check_address(plugin::ByteView ip, plugin::View<plugin::ByteView> names) noexcept override;

 private:
  struct Shared;
  const std::shared_ptr<Shared> shared_;  // look-ups cannot be interrupted, and may outlive this
};

}  // namespace quorate::host
