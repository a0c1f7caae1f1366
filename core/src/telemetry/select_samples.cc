#include "telemetry/select_samples.h"

#include <algorithm>

#include "telemetry/root_samples.h"

namespace quorate::telemetry {

std::string select_samples(std::string_view page, std::span<const std::string_view> prefixes) {
  std::string selected;
  while (!page.empty()) {
    const std::string_view line = page.substr(0, std::min(page.find('\n'), page.size() - 1) + 1);
    const std::string_view name = line.substr(0, line.find('{'));
    const auto selects = [&](std::string_view prefix) {
      return is_root_sample(name) ? prefix == name : line.starts_with(prefix);
    };
    if (std::ranges::any_of(prefixes, selects)) selected += line;
    page.remove_prefix(line.size());
  }
  return selected;
}

}  // namespace quorate::telemetry
