// The table of disturbances. To add one, write its function (see scenario.h) in one of the files
// *_disturbances.cc, and add a row at the end of that file.
#pragma once

#include "system/bystander/scenario.h"

namespace quorate::test::bystander {

struct Disturbance {
  std::string name;
  std::string description;  // of the full size, for the table of results
  std::function<void(Scenario&)> prepare;
  bool with_auth = false;
  bool at_follower = false;  // otherwise the disturbed member leads
  bool pairable = true;      // false: it takes members or history away that another one may need
  // Called for each member before it starts, to add flags or a launcher such as that of a slow disk.
  std::function<void(Server&)> configure;
  // The same, called once.
  std::function<void(Testbed&)> set_up;
};
using Disturbances = std::vector<Disturbance>;

Disturbances watch_disturbances();
Disturbances lock_disturbances();
Disturbances flood_disturbances();
Disturbances auth_disturbances();
Disturbances maintenance_disturbances();
Disturbances disk_disturbances();
Disturbances reader_disturbances();

const Disturbances& all_disturbances();
// "name", or "name+name" for a pair. Throws if one is unknown.
Disturbances find_disturbances(const std::string& names);
std::vector<std::string> draw_pairs(uint64_t seed, size_t count);

}  // namespace quorate::test::bystander
