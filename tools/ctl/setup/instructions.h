// Prints what the operator must do with the files. Commands and lines to append are indented.
#pragma once

#include "tools/ctl/setup/directory.h"
#include "tools/ctl/setup/limits.h"

namespace quorate::ctl::setup {

void print_line(const std::vector<std::string>& parts);
std::string names_of(const std::vector<Holder>& holders, const std::string& separator = ", ");
std::string machine_of(const Holder& holder);

// For folders that are yet to be installed.
void explain_members(Directory& directory, const std::vector<Holder>& members, bool founds_cluster);
// For founders whose cluster has become healthy.
void explain_end_of_founding(const std::vector<Holder>& founders);
void explain_client(const Directory& directory, const Holder& client);

// For those that are installed.
void explain_install(const std::vector<Holder*>& holders, const std::string& files);
void explain_withdrawn_password(const std::vector<Holder>& members);
void explain_limits(const Directory& directory, const LimitsUpdate& update);
void explain_changes(const Directory& directory, const Changes& changes);
void explain_rules(const Directory& directory, bool is_first_call);
// For the source of a standby that has become the primary.
void explain_retirement(const Record& record, const std::string& cluster);
inline constexpr char kTakesAllSteps[] =
    "That takes the steps below for the members and the backup service, but none for clients or Prometheus.";
// It comes before the manual steps, and `effect` says which of them it takes. Each of `runs` is a playbook's
// file name and its arguments.
void explain_playbook(const Directory& directory, const std::string& effect = kTakesAllSteps,
                      const std::vector<std::string>& runs = {"deploy.yml"}, bool needs_package = false);
void explain_revocation(const Directory& directory, const std::vector<Holder*>& holders);

}  // namespace quorate::ctl::setup
