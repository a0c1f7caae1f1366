#include "tools/ctl/access/plan_text.h"

#include "tools/ctl/access/file.h"
#include "tools/ctl/restore_keys/key_list.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::access_control {
namespace {

// The lines for what `one` has and `other` lacks.
std::string surplus_lines(const char* sign, const Role& one, const Role& other) {
  std::string text;
  for (const auto& [range, allow] : one.permissions)
    if (other.allowed(range) != allow) text.append(sign).append(format_permission(range, allow)).append("\n");
  return text;
}

std::string surplus_lines(const char* sign, const std::set<std::string>& one,
                          const std::set<std::string>& other) {
  std::string text;
  for (const std::string& role : one)
    if (!other.contains(role)) text.append(sign).append("role ").append(go_quote(role)).append("\n");
  return text;
}

template <typename Value>
void print_differences(const char* noun, const std::map<std::string, Value>& current,
                       const std::map<std::string, Value>& target, size_t limit) {
  restore_keys::KeyList created, changed, deleted;
  const auto add = [&](restore_keys::KeyList& list, const std::string& name, const Value& before,
                       const Value& after) {
    std::string lines = surplus_lines("    - ", before, after) + surplus_lines("    + ", after, before);
    if (&list == &changed && lines.empty()) return;
    if (list.add(name, limit)) list.keys[name] = std::move(lines);
  };
  for (const auto& [name, after] : target) {
    if (const auto before = current.find(name); before != current.end())
      add(changed, name, before->second, after);
    else
      add(created, name, {}, after);
  }
  for (const auto& [name, before] : current)
    if (!target.contains(name)) add(deleted, name, before, {});
  restore_keys::print_list("Create", created, "", noun);
  restore_keys::print_list("Change", changed, "", noun);
  restore_keys::print_list("Delete", deleted, "", noun);
}

}  // namespace

void print_changes(const State& current, const State& target, size_t limit) {
  print_differences("role", current.roles, target.roles, limit);
  print_differences("user", current.users, target.users, limit);
}

}  // namespace quorate::ctl::access_control
