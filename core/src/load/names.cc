#include "load/names.h"

#include <algorithm>

namespace quorate::load {
namespace {

bool ends_level(char c) { return c == '/' || c == ':'; }

}  // namespace

std::string_view without_port(std::string_view remote) {
  if (remote.starts_with("unix:")) return remote.substr(0, 4);
  if (remote.starts_with('[')) return remote.substr(1, remote.find(']') - 1);
  return remote.substr(0, remote.rfind(':'));
}

std::string_view prefix_of(std::string_view key) {
  key = key.substr(0, kMaxPrefixBytes);
  size_t end = 0, levels = 0;
  // A leading slash ends no level.
  for (size_t at = 1; at < key.size(); ++at) {
    if (!ends_level(key[at])) continue;
    const bool is_group = levels == 1 && key.substr(end, at - end).find('.') != std::string_view::npos;
    end = at + 1;
    if (++levels >= 2 && !is_group) break;
  }
  if (end != 0 || key.empty()) return key.substr(0, end);
  const auto varies = [](unsigned char c) { return (c >= '0' && c <= '9') || c < ' '; };
  return {key.begin(), std::find_if(key.begin() + 1, key.end(), varies)};
}

std::string_view first_level(std::string_view prefix) {
  if (prefix.empty()) return prefix;
  const auto* const end = std::find_if(prefix.begin() + 1, prefix.end(), ends_level);
  return end == prefix.end() ? prefix : std::string_view(prefix.begin(), end + 1);
}

}  // namespace quorate::load
