#include "libs/command_line/columns.h"

#include <algorithm>

namespace quorate::command_line {

size_t columns_of(std::string_view text) {
  return std::ranges::count_if(text, [](char c) { return (c & 0xc0) != 0x80; });
}

std::vector<std::string> align_columns(const std::vector<std::vector<std::string>>& rows,
                                       const std::function<bool(size_t)>& is_right, size_t max_width) {
  std::vector<size_t> widths;
  for (const auto& row : rows) {
    widths.resize(std::max(widths.size(), row.size()));
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::clamp(columns_of(row[i]), widths[i], max_width);
  }
  std::vector<std::string> lines;
  for (const auto& row : rows) {
    std::string& line = lines.emplace_back();
    for (size_t i = 0; i < row.size(); ++i) {
      const std::string padding(widths[i] - std::min(widths[i], columns_of(row[i])), ' ');
      line.append(is_right && is_right(i) ? padding + row[i] : row[i] + padding).append("  ");
    }
    line.erase(line.find_last_not_of(' ') + 1);
  }
  return lines;
}

}  // namespace quorate::command_line
