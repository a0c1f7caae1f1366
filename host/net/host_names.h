// The HostNames service of auth plugins. A certificate often lists the names of all members, so the look-ups
// run at the same time: the name of an absent member must not delay the others. [thread-safe]
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "quorate/plugin/auth_channel.h"

namespace quorate::host {

// The addresses of a name, or with `reverse` the name of an address. Blocks; empty if there is none.
std::vector<std::string> lookup_name_or_address(const std::string& text, bool reverse);

class SystemHostNames final : public plugin::HostNames {
 public:
  using Lookup = std::vector<std::string> (*)(const std::string& text, bool reverse);
  explicit SystemHostNames(Lookup lookup = lookup_name_or_address);

  bool address_has_name(plugin::ByteView ip, plugin::View<plugin::ByteView> names) noexcept override;

 private:
  struct Shared;
  const std::shared_ptr<Shared> shared_;  // look-ups cannot be interrupted, and may outlive this
};

}  // namespace quorate::host
