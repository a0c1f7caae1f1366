// Tables without lines, for a terminal. [thread-safe]
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::command_line {

// How many characters this UTF-8 has.
size_t columns_of(std::string_view text);

// Returns a line for each row, with two spaces between its cells and none at its end. A cell stands at the
// left unless `is_right` is true of its column. One that is wider than `max_width` shifts only its own line.
std::vector<std::string> align_columns(const std::vector<std::vector<std::string>>& rows,
                                       const std::function<bool(size_t)>& is_right = {},
                                       size_t max_width = SIZE_MAX);

}  // namespace quorate::command_line
