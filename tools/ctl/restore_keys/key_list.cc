#include "tools/ctl/restore_keys/key_list.h"

#include <algorithm>
#include <deque>

#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"
#include "tools/ctl/unicode.h"

namespace quorate::ctl::restore_keys {
namespace {

// With their line ends. An empty or binary value is one line.
std::deque<std::string_view> lines_of(const std::string* value) {
  if (value == nullptr) return {};
  if (value->empty() || find_non_text(*value) != value->npos) return {*value};
  std::deque<std::string_view> lines;
  for (std::string_view rest = *value; !rest.empty(); rest.remove_prefix(lines.back().size()))
    lines.push_back(rest.substr(0, std::min(rest.find('\n'), rest.size()) + 1));
  return lines;
}

}  // namespace

std::string count_of(uint64_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

void print_list(const std::string& before, const KeyList& list, const std::string& after,
                const std::string& noun) {
  if (list.count == 0) return;
  std::string text = before + " " + count_of(list.count, noun) + after + ":\n";
  for (const auto& [key, details] : list.keys)
    text.append("  ").append(go_quote(key)).append("\n").append(details);
  if (list.count > list.keys.size())
    text += "  and " + std::to_string(list.count - list.keys.size()) + " more (--limit=0 lists all)\n";
  print(text);
}

std::string format_change(const std::string* before, const std::string* after) {
  std::deque<std::string_view> removed = lines_of(before), added = lines_of(after);
  size_t first_line = 1;
  for (; !removed.empty() && !added.empty() && removed.front() == added.front(); ++first_line) {
    removed.pop_front();
    added.pop_front();
  }
  while (!removed.empty() && !added.empty() && removed.back() == added.back()) {
    removed.pop_back();
    added.pop_back();
  }
  std::string text = first_line == 1 ? "" : "    at line " + std::to_string(first_line) + ":\n";
  for (const std::string_view line : removed) text.append("    - ").append(go_quote(line)).append("\n");
  for (const std::string_view line : added) text.append("    + ").append(go_quote(line)).append("\n");
  return text;
}

}  // namespace quorate::ctl::restore_keys
