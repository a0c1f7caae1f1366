#include "tools/ctl/load_report.h"

#include <algorithm>

#include "base/strings.h"
#include "tools/ctl/status/cluster.h"
#include "tools/ctl/text.h"

namespace quorate::ctl {
namespace {

using quoratepb::LoadEntry;
using quoratepb::LoadRequest;
using quoratepb::LoadResponse;

Row load_row(std::string name, const LoadEntry& entry, uint64_t window_seconds, std::string other_name) {
  const auto seconds = static_cast<double>(std::max<uint64_t>(window_seconds, 1));
  const auto rate = [&](uint64_t count) {
    const double value = static_cast<double>(count) / seconds;
    return format_fixed(value, window_seconds != 0 && count != 0 && value < 10 ? 1 : 0);
  };
  const double wait_ms =
      static_cast<double>(entry.time_ns()) / 1e6 / static_cast<double>(std::max<uint64_t>(entry.calls(), 1));
  return {std::move(name),
          rate(entry.calls()),
          rate(entry.writes()),
          format_bytes(entry.bytes() / std::max<uint64_t>(window_seconds, 1)),
          rate(entry.scanned_keys()),
          std::to_string(entry.watches()),
          rate(entry.events()),
          rate(entry.lease_grants()),
          rate(entry.limited()),
          format_fixed(wait_ms, wait_ms < 10 ? 1 : 0) + "ms",
          std::to_string(entry.behind()),
          std::move(other_name)};
}

Row load_headings(const char* first, const char* last) {
  return {first,    "CALLS",  "WRITES",  "BYTES", "SCANNED", "WATCHES",
          "EVENTS", "LEASES", "LIMITED", "WAIT",  "BEHIND",  last};
}

// Names stand at the left, numbers at the right. An empty row is a blank line.
std::string aligned(const std::vector<Row>& rows) {
  const auto is_number = [&](size_t column) { return column != 0 && rows[0][column] != "MAIN PREFIX"; };
  return join(command_line::align_columns(rows, is_number, kMaxCellWidth), "\n") + "\n";
}

// Drops columns until the table fits the width: first those without any count, and never the sorted one.
std::string fitted(std::vector<Row> rows, LoadRequest::Order order, size_t width) {
  const std::string sorted = upper_case(split(kLoadOrders, ' ').at(order));
  const auto fits = [&] {
    return width == 0 || std::ranges::all_of(split(aligned(rows), '\n'), [&](const std::string& line) {
             return columns_of(line) <= width;
           });
  };
  for (const bool only_empty : {true, false}) {
    for (const char* heading :
         {"LEASES", "WAIT", "EVENTS", "SCANNED", "MAIN PREFIX", "WRITES", "WATCHES", "BEHIND", "LIMITED"}) {
      const ptrdiff_t column = std::ranges::find(rows[0], heading) - rows[0].begin();
      if (column == std::ssize(rows[0]) || sorted == heading || fits()) continue;
      const auto has_count = [&](const Row& row) {
        return !row.empty() && row[column] != "0" && row[column] != heading;
      };
      if (only_empty && std::ranges::any_of(rows, has_count)) continue;
      for (Row& row : rows)
        if (!row.empty()) row.erase(row.begin() + column);
    }
  }
  return aligned(rows);
}

Json entry_json(const LoadEntry& entry) {
  return {{"caller", entry.caller()},
          {"is_address", entry.is_address()},
          {"prefix", base64(entry.prefix())},
          {"is_other", entry.is_other()},
          {"calls", entry.calls()},
          {"reads", entry.reads()},
          {"writes", entry.writes()},
          {"bytes", entry.bytes()},
          {"scanned_keys", entry.scanned_keys()},
          {"watches", entry.watches()},
          {"events", entry.events()},
          {"lease_grants", entry.lease_grants()},
          {"time_ns", entry.time_ns()},
          {"limited", entry.limited()},
          {"behind", entry.behind()}};
}

}  // namespace

std::string name_cell(const std::string& name) {
  if (name.empty()) return "-";
  const bool is_ambiguous = name == "-" || name[0] == '(' || name.find_first_of(" \"") != std::string::npos;
  return is_ambiguous ? go_quote(name) : status::printable(name);
}

std::string key_cell(const std::string& key) {
  return key == std::string_view("\0", 1) ? "(all keys)" : name_cell(key);
}

std::string member_cell(const std::string& name, uint64_t id) {
  return name.empty() ? hex(id) : name_cell(name);
}

Json missing_json(const LoadResponse& response) {
  return json_array(response.missing(), [](const quoratepb::LoadGap& gap) {
    return Json{{"id", hex(gap.id())}, {"name", gap.name()}, {"error", gap.error()}};
  });
}

std::string load_text(const LoadResponse& response, LoadRequest::Order order, size_t width) {
  const uint64_t window = response.window_seconds();
  std::string text = window == 0 ? "Totals since each member's start."
                                 : "Per second, over the last " + std::to_string(window) + " s.";
  text += " WATCHES are open now; WAIT is for each call.\n";
  for (const quoratepb::LoadGap& gap : response.missing())
    text += join({"Warning: the clients of ", member_cell(gap.name(), gap.id()),
                  " are not counted: ", status::printable(gap.error()), ".\n"},
                 "");
  std::vector<Row> rows = {load_headings("CALLER", "MAIN PREFIX")};
  for (const LoadEntry& entry : response.callers())
    rows.push_back(load_row(entry.is_other() ? "(other)" : name_cell(entry.caller()), entry, window,
                            key_cell(entry.prefix())));
  rows.push_back(load_row("(total)", response.total(), window, ""));
  rows.emplace_back();
  rows.push_back(load_headings("PREFIX", "MAIN CALLER"));
  for (const LoadEntry& entry : response.prefixes())
    rows.push_back(load_row(entry.is_other() ? "(other)" : key_cell(entry.prefix()), entry, window,
                            name_cell(entry.caller())));
  return text + fitted(std::move(rows), order, width);
}

std::string load_json(const LoadResponse& response) {
  return dump({{"window_seconds", response.window_seconds()},
               {"total", entry_json(response.total())},
               {"callers", json_array(response.callers(), entry_json)},
               {"prefixes", json_array(response.prefixes(), entry_json)},
               {"missing", missing_json(response)}});
}

}  // namespace quorate::ctl
