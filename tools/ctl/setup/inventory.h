// The inventory for the playbooks in packaging/ansible. No I/O.
#pragma once

#include "tools/ctl/setup/record.h"

namespace quorate::ctl::setup {

// Ansible reads the folder's files in the order of their names, so the operator's variables win.
inline constexpr char kInventoryFolder[] = "inventory";
inline constexpr char kHostsFile[] = "hosts.yml", kVariablesFile[] = "variables.yml";
inline constexpr char kHostsHeader[] = "# Each call of `quoratectl setup` rewrites this file.";

// A host for each member and for the backup service, and `quorate_layout`, which describes them all.
std::string inventory_hosts(const Record& record);
// The operator's file as it begins, with examples.
std::string inventory_variables();

}  // namespace quorate::ctl::setup
