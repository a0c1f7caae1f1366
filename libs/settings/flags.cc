#include "libs/settings/flags.h"

#include <algorithm>

#include "base/assert.h"
#include "base/strings.h"
#include "quorate/plugin/options.h"

namespace quorate::host {

size_t flag_index(std::string_view name) {
  for (size_t i = 0; i < kFlags.size(); ++i)
    if (name == kFlags[i].name) return i;
  return kNoFlag;
}

const FlagRow& flag_row(std::string_view name) {
  size_t i = flag_index(name);
  QUORATE_ASSERT(i != kNoFlag, "a flag that is not in the table");
  return kFlags[i];
}

const FormerFlag* find_former_flag(std::string_view name) {
  for (const FormerFlag& former : kFormerFlags)
    if (name == std::string("experimental-") + former.name) return &former;
  return nullptr;
}

std::string env_name(const FlagRow& row) {
  std::string name = row.section == std::string_view("Quorate") ? "QUORATE_" : "ETCD_";
  for (const char* c = row.name; *c != 0; ++c) name += *c == '-' ? '_' : static_cast<char>(std::toupper(*c));
  return name;
}

std::string yaml_key(const FlagRow& row) { return row.yaml == nullptr ? row.name : row.yaml; }

std::string shown(const FlagRow& row, const std::string& value) {
  const std::string_view name = row.name;
  const bool is_secret = name == "discovery-password" || name == "discovery-user";
  return is_secret && !value.empty() ? "(not shown)" : value;
}

std::string nearest(std::string_view word, const std::vector<std::string>& known) {
  std::string best;
  size_t least = word.size() / 2 + 1;  // farther than half of the word is no likeness
  for (const std::string& k : known) {
    if (size_t d = plugin::OptionTable::distance(lower_case(word), lower_case(k)); d < least) {
      least = d;
      best = k;
    }
  }
  return best;
}

std::string nearest_flag(std::string_view word) {
  std::vector<std::string> names;
  for (const FlagRow& row : kFlags)
    if (row.type != FlagType::kIgnored) names.emplace_back(row.name);
  return nearest(word, names);
}

std::string usage_text() {
  return "usage: quorate [--flag=value ...]       start a node\n"
         "       quorate --config-file FILE       start it from an etcd YAML file\n"
         "       quorate --check-config [...]     check and print the effective configuration\n"
         "       quorate migrate --to ENGINE      move a stopped node's data to another storage engine\n"
         "       quorate gateway start [...]      forward a local address to the members of a cluster\n"
         "       quorate plugin list [FLAG...]    print the plugins that a start with these flags would "
         "load\n"
         "       quorate plugin list --all        print all installed plugins, with kind and version\n"
         "       quorate plugin inspect FILE      print a plugin's name, version and ABI\n"
         "       quorate plugin seal FILE...      write a plugin's checksum into its file\n"
         "       quorate --version | --help\n";
}

std::string help_text() {
  std::string text = usage_text();
  const char* section = "";
  for (const FlagRow& row : kFlags) {
    if (row.type == FlagType::kIgnored) continue;
    if (std::string_view(section) != row.section) {
      section = row.section;
      text += std::string("\n") + section + ":\n";
    }
    text += std::string("  --") + row.name + " '" + row.default_text + "'\n    " + row.help;
    if (row.verdict == Verdict::kNoEffect) text += std::string(" Without effect: ") + row.why + ".";
    if (row.verdict == Verdict::kRefused) text += std::string(" Refused: ") + row.why + ".";
    text += "\n";
  }
  return text;
}

}  // namespace quorate::host
