// The load report as text and as JSON. docs/reference/load.md describes both. No I/O.
#pragma once

#include <string>
#include <string_view>

#include "inspect.pb.h"
#include "tools/ctl/json.h"

namespace quorate::ctl {

inline constexpr size_t kMaxCellWidth = 48;  // one long name shifts only its own line

// The names of LoadRequest.Order's values, in their order.
inline constexpr std::string_view kLoadOrders =
    "load calls reads writes bytes scanned watches events leases wait limited behind";

// These are for a cell of a table. A name is quoted if it could be taken for a label such as "(total)", or
// for several columns.
std::string name_cell(const std::string& name);
std::string key_cell(const std::string& key);
std::string member_cell(const std::string& name, uint64_t id);
// Returns the members that have not responded, as an array.
Json missing_json(const quoratepb::LoadResponse& response);

// Drops columns, but not that of `order`, until the lines fit into `width`. A width of 0 keeps all.
std::string load_text(const quoratepb::LoadResponse& response, quoratepb::LoadRequest::Order order,
                      size_t width);
// Returns one line, without its end.
std::string load_json(const quoratepb::LoadResponse& response);

}  // namespace quorate::ctl
