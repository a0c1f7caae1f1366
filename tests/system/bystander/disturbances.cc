#include "system/bystander/disturbances.h"

#include <algorithm>
#include <sstream>

#include "support/dice.h"

namespace quorate::test::bystander {

const Disturbances& all_disturbances() {
  static const Disturbances all = [] {
    Disturbances rows = {{"none", "None", [](Scenario&) {}}};
    rows[0].pairable = false;
    for (const Disturbances& group :
         {watch_disturbances(), lock_disturbances(), flood_disturbances(), auth_disturbances(),
          maintenance_disturbances(), disk_disturbances(), reader_disturbances()})
      rows.insert(rows.end(), group.begin(), group.end());
    return rows;
  }();
  return all;
}

Disturbances find_disturbances(const std::string& names) {
  Disturbances found;
  std::istringstream list(names);
  for (std::string name; std::getline(list, name, '+');) {
    const auto row = std::ranges::find(all_disturbances(), name, &Disturbance::name);
    require(row != all_disturbances().end(), "no disturbance is named " + name);
    found.push_back(*row);
  }
  return found;
}

std::vector<std::string> draw_pairs(uint64_t seed, size_t count) {
  std::vector<std::string> names, pairs;
  for (const Disturbance& row : all_disturbances())
    if (row.pairable) names.push_back(row.name);
  Dice dice(seed);
  for (size_t i = names.size(); i > 1; --i) std::swap(names[i - 1], names[dice.below(i)]);
  for (size_t i = 0; i + 1 < names.size() && pairs.size() < count; i += 2)
    pairs.push_back(std::string(names[i]).append("+").append(names[i + 1]));
  return pairs;
}

}  // namespace quorate::test::bystander
