#include "quorate/client/client.h"
#include "tools/ctl/access/file.h"
#include "tools/ctl/keys/encoder.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::access_control {
namespace {

std::string format_range(const Range& range) {
  const auto field = [](const char* name, const std::string& value) {
    return name + (": " + keys::yaml_flow_scalar(value));
  };
  if (range.end.empty()) return field("key", range.key);
  if (range.is_open()) return range.key == range.end ? field("prefix", "") : field("from-key", range.key);
  if (client::KeyRange::prefix(range.key).end == range.end) return field("prefix", range.key);
  return field("key", range.key) + ", " + field("range-end", range.end);
}

// The beginning of a user's or a role's entry, up to its colon.
std::string format_name(const std::string& name) {
  const std::string scalar = keys::yaml_flow_scalar(name);
  return scalar.size() > keys::kMaxImplicitKey ? "  ? " + scalar + "\n  :" : "  " + scalar + ":";
}

}  // namespace

std::string format_permission(const Range& range, Allow allow) {
  const char* const name = allow == kRead ? "read" : allow == kWrite ? "write" : "readwrite";
  return join({"{allow: ", name, ", ", format_range(range), "}"}, "");
}

std::string format_state(const State& state) {
  std::string text(keys::kOpeningMarker);
  text += state.roles.empty() ? "\nroles: {}\n" : "\nroles:\n";
  for (const auto& [name, role] : state.roles) {
    text.append(format_name(name)).append(role.permissions.empty() ? " []\n" : "\n");
    for (const auto& [range, allow] : role.permissions)
      text.append("    - ").append(format_permission(range, allow)).append("\n");
  }
  text += state.users.empty() ? "users: {}\n" : "users:\n";
  for (const auto& [name, roles] : state.users) {
    std::vector<std::string> scalars;
    scalars.reserve(roles.size());
    for (const std::string& role : roles) scalars.push_back(keys::yaml_flow_scalar(role));
    text.append(format_name(name)).append(" {roles: [").append(join(scalars, ", ")).append("]}\n");
  }
  return text.append(keys::kClosingMarker).append("\n");
}

}  // namespace quorate::ctl::access_control
