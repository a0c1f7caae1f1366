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
  if (key.empty()) return key;
  const char* end = nullptr;
  size_t levels = 0;
  bool has_dot = false;
  // A leading slash ends no level. This runs for every call, so a letter costs one comparison.
  for (const char* at = key.begin() + 1; at != key.end(); ++at) {
    if (*at > ':') continue;
    has_dot = has_dot || *at == '.';
    if (!ends_level(*at)) continue;
    end = at + 1;
    if (++levels == 3 || (levels == 2 && !has_dot)) break;
    has_dot = false;
  }
  if (end != nullptr) return {key.begin(), end};
  const auto varies = [](unsigned char c) { return (c >= '0' && c <= '9') || c < ' '; };
  return {key.begin(), std::find_if(key.begin() + 1, key.end(), varies)};
}

std::string_view first_level(std::string_view prefix) {
  if (prefix.empty()) return prefix;
  const auto* const end = std::find_if(prefix.begin() + 1, prefix.end(), ends_level);
  return end == prefix.end() ? prefix : std::string_view(prefix.begin(), end + 1);
}

}  // namespace quorate::load
