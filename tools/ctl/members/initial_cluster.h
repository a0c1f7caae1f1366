// The --initial-cluster with which a new member joins.
#pragma once

#include <string>
#include <vector>

namespace quorate::ctl::members {

struct Listed {
  std::string id, name;  // the ID in hexadecimal
  std::vector<std::string> peer_urls;
};

// Throws a Failure if --initial-cluster cannot hold that name.
void check_name(const std::string& name);

// For the member `id`, which joins as `name`. The flag takes all URLs of one name for one member, so a member
// whose name is taken is listed under its ID.
std::string initial_cluster(const std::vector<Listed>& members, const std::string& id,
                            const std::string& name);

}  // namespace quorate::ctl::members
