#include "sites.h"

#include <filesystem>
#include <fstream>
#include <sstream>
#include <string_view>
#include <unordered_map>

#include "base/assert.h"
#include "base/buggify.h"
#include "support/dice.h"

namespace quorate::sim {

namespace {

struct Site {
  test::Dice dice{0};
  bool on = false;
  uint64_t happened = 0;
};

uint64_t seed_of_run = 0;
uint32_t chance_of_site = 0;
std::unordered_map<const char*, Site> sites;  // by the literal that names them
std::map<std::string, uint32_t, std::less<>> pressed;

Site begin(const char* name) {
  uint64_t hash = seed_of_run;
  for (const char* c = name; *c != 0; ++c) hash = (hash ^ static_cast<uint8_t>(*c)) * 0x100000001b3;
  Site site{test::Dice(hash)};
  site.on = site.dice.chance(chance_of_site);
  return site;
}

bool decide(const char* name, uint32_t per_million) {
  auto at = sites.find(name);
  if (at == sites.end()) at = sites.emplace(name, begin(name)).first;
  Site& site = at->second;
  const auto fault = pressed.find(name);
  const bool is_pressed = fault != pressed.end();
  if (!(site.on || is_pressed) || !site.dice.chance(is_pressed ? fault->second : per_million)) return false;
  ++site.happened;
  return true;
}

}  // namespace

Sites::Sites(uint64_t seed, uint32_t per_million) {
  QUORATE_ASSERT(buggify_decides == nullptr, "one run at a time");
  seed_of_run = seed;
  chance_of_site = per_million;
  sites.clear();
  pressed.clear();
  buggify_decides = decide;
}

Sites::~Sites() { end(); }

void Sites::end() { buggify_decides = nullptr; }

Happened Sites::happened() const {
  Happened all;
  for (const auto& [name, site] : sites) {
    if (site.happened != 0) all[name] += site.happened;
  }
  return all;
}

void press_site(const std::string& name, uint32_t per_million) {
  if (per_million == 0)
    pressed.erase(name);
  else
    pressed[name] = per_million;
}

std::vector<std::string> all_sites() {
  constexpr std::string_view kCall = "buggify(\"";
  std::vector<std::string> names;
  for (const auto& file : std::filesystem::recursive_directory_iterator(QUORATE_SOURCE_DIR "/core/src")) {
    if (file.path().extension() != ".cc") continue;
    std::ostringstream text;
    text << std::ifstream(file.path()).rdbuf();
    const std::string code = text.str();
    for (size_t at = code.find(kCall); at != std::string::npos; at = code.find(kCall, at)) {
      at += kCall.size();
      names.push_back(code.substr(at, code.find('"', at) - at));
    }
  }
  return names;
}

}  // namespace quorate::sim
