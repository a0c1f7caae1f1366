// Decides for the core's buggify sites (base/buggify.h) during a run. Each is switched on for the whole run
// with a chance of a quarter, and then happens as often as it says itself. The seed and a site's name decide,
// nothing else: a new site changes nothing about the others.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace quorate::sim {

using Happened = std::map<std::string, uint64_t>;  // site → how often

// One at a time in a process.
class Sites {
 public:
  // `per_million`: another chance than that. With 0, only pressed sites happen.
  explicit Sites(uint64_t seed, uint32_t per_million = 250'000);
  ~Sites();
  Sites(const Sites&) = delete;
  Sites& operator=(const Sites&) = delete;

  // Nothing rare happens from now on.
  void end();
  Happened happened() const;
};

// A fault that is one of the sites: it happens so often from now on, whether it is switched on or not; 0: as
// before. REQUIRES: there are Sites.
void press_site(const std::string& name, uint32_t per_million);

// The names of all sites, read from the core's sources.
std::vector<std::string> all_sites();

}  // namespace quorate::sim
