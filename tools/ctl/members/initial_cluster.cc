#include "tools/ctl/members/initial_cluster.h"

#include <set>

#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::members {

void check_name(const std::string& name) {
  if (name.find_first_of(",=") != name.npos)
    throw Failure(kBadArguments, "the name " + go_quote(name) +
                                     " has a comma or an equals sign, which --initial-cluster cannot hold");
}

std::string initial_cluster(const std::vector<Listed>& members, const std::string& id,
                            const std::string& name) {
  std::set<std::string> taken = {name};
  std::vector<std::string> pairs;
  for (const Listed& member : members) {
    const std::string& label = member.id == id                    ? name
                               : taken.insert(member.name).second ? member.name
                                                                  : member.id;
    for (const std::string& url : member.peer_urls) pairs.push_back(join({label, url}, "="));
  }
  return join(pairs, ",");
}

}  // namespace quorate::ctl::members
