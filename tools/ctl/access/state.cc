#include "tools/ctl/access/state.h"

namespace quorate::ctl::access_control {

void Role::add(const Range& range, Allow allow) {
  const bool is_void = range.is_empty() || allow == kNothing;
  const auto first = permissions.lower_bound({range.key, ""});
  if (is_void || (first != permissions.end() && first->first.key == range.key)) shared_keys.insert(range.key);
  if (!is_void) permissions[range] = static_cast<Allow>(allowed(range) | allow);
}

Allow Role::allowed(const Range& range) const {
  const auto found = permissions.find(range);
  return found == permissions.end() ? kNothing : found->second;
}

}  // namespace quorate::ctl::access_control
