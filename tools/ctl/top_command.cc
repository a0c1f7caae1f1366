#include "tools/ctl/top_command.h"

#include <algorithm>
#include <thread>

#include "inspect.pb.h"
#include "tools/ctl/context.h"
#include "tools/ctl/status/cluster.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl {
namespace {

using quoratepb::LoadEntry;
using quoratepb::LoadRequest;
using quoratepb::LoadResponse;
using LoadEntries = google::protobuf::RepeatedPtrField<LoadEntry>;

constexpr int64_t kMaxTopRows = 100;
// In the order of LoadRequest.Order.
constexpr std::string_view kSortChoices =
    "load calls reads writes bytes scanned watches events leases wait limited behind";

LoadRequest load_request_of(const Arguments& arguments) {
  const std::vector<std::string> choices = split(kSortChoices, ' ');
  const auto choice = std::ranges::find(choices, arguments.text("sort"));
  if (choice == choices.end()) throw Failure(kBadArguments, "--sort must be one of " + join(choices, ", "));
  const int64_t limit = arguments.integer("limit");
  if (limit < 1 || limit > kMaxTopRows)
    throw Failure(kBadArguments, "--limit must be from 1 to " + std::to_string(kMaxTopRows));
  LoadRequest request;
  request.set_order(static_cast<LoadRequest::Order>(choice - choices.begin()));
  request.set_limit(limit);
  request.set_totals(arguments.boolean("totals"));
  return request;
}

LoadResponse fetch_load(const Context& context, const LoadRequest& request) {
  LoadResponse response;
  const auto ask = [&](const Context& asked) {
    return asked.connection()->call("/quoratepb.Inspect/Load", request, response, {.require_leader = false});
  };
  const client::Status status = ask(context);
  // During an upgrade, another member may have the call.
  if (status.code == client::Code::kUnimplemented && context.endpoints().size() > 1) {
    for (const std::string& endpoint : context.endpoints())
      if (ask(context.at(endpoint)).ok()) return response;
  }
  if (status.code == client::Code::kUnimplemented)
    throw Failure(
        kError,
        "this server does not count its callers: it lacks the call Inspect.Load, as etcd and Quorate "
        "before 0.4.0 do");
  if (status.code == client::Code::kDeadlineExceeded || status.code == client::Code::kUnavailable)
    throw Failure(kError, status.message +
                              "; if the cluster has no quorum, a password cannot log in: use root's "
                              "certificate (--cert, --key) instead of --user");
  check_permitted(status, "the role root");
  return response;
}

// Quoted if it could be taken for a label such as "(total)", or for several columns.
std::string name_cell(const std::string& name) {
  if (name.empty()) return "-";
  const bool is_ambiguous = name == "-" || name[0] == '(' || name.find_first_of(" \"") != std::string::npos;
  return is_ambiguous ? go_quote(name) : status::printable(name);
}

std::string prefix_cell(const LoadEntry& entry) {
  return entry.prefix() == std::string_view("\0", 1) ? "(all keys)" : name_cell(entry.prefix());
}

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
  constexpr size_t kMaxPadded = 48;  // one long name shifts only its own line
  std::vector<size_t> widths(rows.front().size());
  for (const Row& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::clamp(columns_of(row[i]), widths[i], kMaxPadded);
  }
  std::string text;
  for (const Row& row : rows) {
    std::string line;
    for (size_t i = 0; i < row.size(); ++i) {
      const std::string padding(widths[i] - std::min(widths[i], columns_of(row[i])), ' ');
      line.append(i == 0 || rows[0][i] == "MAIN PREFIX" ? row[i] + padding : padding + row[i]).append("  ");
    }
    text.append(trim(line)).append("\n");
  }
  return text;
}

// Drops columns until the table fits the terminal: first those without any count, and never the sorted one.
std::string fitted(std::vector<Row> rows, LoadRequest::Order order) {
  const size_t width = terminal_columns();
  std::string sorted = split(kSortChoices, ' ').at(order);
  for (char& c : sorted) c = static_cast<char>(std::toupper(c));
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

std::string load_text(const LoadResponse& response, LoadRequest::Order order) {
  const uint64_t window = response.window_seconds();
  std::string text = window == 0 ? "Totals since each member's start."
                                 : "Per second, over the last " + std::to_string(window) + " s.";
  text += " WATCHES are open now; WAIT is for each call.\n";
  for (const quoratepb::LoadGap& gap : response.missing())
    text += join({"Warning: the clients of ", gap.name().empty() ? hex(gap.id()) : name_cell(gap.name()),
                  " are not counted: ", status::printable(gap.error()), ".\n"},
                 "");
  std::vector<Row> rows = {load_headings("CALLER", "MAIN PREFIX")};
  for (const LoadEntry& entry : response.callers())
    rows.push_back(load_row(entry.is_other() ? "(other)" : name_cell(entry.caller()), entry, window,
                            prefix_cell(entry)));
  rows.push_back(load_row("(total)", response.total(), window, ""));
  rows.emplace_back();
  rows.push_back(load_headings("PREFIX", "MAIN CALLER"));
  for (const LoadEntry& entry : response.prefixes())
    rows.push_back(load_row(entry.is_other() ? "(other)" : prefix_cell(entry), entry, window,
                            name_cell(entry.caller())));
  return text + fitted(std::move(rows), order);
}

std::string load_json(const LoadEntry& entry) {
  std::string json = join(
      {"{\"caller\":", json_quote(entry.caller()), ",\"is_address\":", entry.is_address() ? "true" : "false",
       ",\"prefix\":\"", base64(entry.prefix()), "\",\"is_other\":", entry.is_other() ? "true" : "false"},
      "");
  for (const auto& [name, count] : {std::pair{"calls", entry.calls()},
                                    {"reads", entry.reads()},
                                    {"writes", entry.writes()},
                                    {"bytes", entry.bytes()},
                                    {"scanned_keys", entry.scanned_keys()},
                                    {"watches", entry.watches()},
                                    {"events", entry.events()},
                                    {"lease_grants", entry.lease_grants()},
                                    {"time_ns", entry.time_ns()},
                                    {"limited", entry.limited()},
                                    {"behind", entry.behind()}})
    json.append(",\"").append(name).append("\":").append(std::to_string(count));
  return json + "}";
}

std::string load_json(const LoadResponse& response) {
  const auto list = [](const LoadEntries& entries) {
    std::vector<std::string> objects;
    for (const LoadEntry& entry : entries) objects.push_back(load_json(entry));
    return join(objects, ",");
  };
  std::vector<std::string> gaps;
  for (const quoratepb::LoadGap& gap : response.missing())
    gaps.push_back(join({R"({"id":")", hex(gap.id()), R"(","name":)", json_quote(gap.name()),
                         ",\"error\":", json_quote(gap.error()), "}"},
                        ""));
  return join({"{\"window_seconds\":", std::to_string(response.window_seconds()),
               ",\"total\":", load_json(response.total()), ",\"callers\":[", list(response.callers()),
               "],\"prefixes\":[", list(response.prefixes()), "],\"missing\":[", join(gaps, ","), "]}"},
              "");
}

// Until a signal ends the process.
[[noreturn]] void refresh_load(const Context& context, LoadRequest request,
                               std::chrono::nanoseconds interval) {
  constexpr uint64_t kOtherLines = 8;
  const uint64_t limit = request.limit();
  for (bool is_first = true;; is_first = false) {
    const uint64_t lines = std::max<uint64_t>(terminal_lines(), kOtherLines + 2);
    request.set_limit(std::min(limit, (lines - kOtherLines) / 2));
    try {
      redraw(load_text(fetch_load(context, request), request.order()));
    } catch (const Failure& failure) {
      if (is_first) throw;
      redraw("Error: " + status::printable(failure.what()) + "\nTrying again.\n");
    }
    std::this_thread::sleep_for(interval);
  }
}

int top(const Arguments& arguments) {
  const LoadRequest request = load_request_of(arguments);
  const std::chrono::nanoseconds interval = arguments.duration("interval");
  if (interval.count() < 0) throw Failure(kBadArguments, "--interval must not be negative");
  const Context context(arguments);
  check(context.connection()->wait_connected());
  const Printer::Format format = context.printer().format();
  const bool is_text = format == Printer::Format::kSimple || format == Printer::Format::kTable;
  if (is_text && interval.count() > 0 && terminal_lines() != 0) refresh_load(context, request, interval);

  const LoadResponse response = fetch_load(context, request);
  Printer::Forms forms{.message = &response};
  forms.simple = forms.table = [&] { return load_text(response, request.order()); };
  forms.json = [&] { return load_json(response); };
  context.printer().show(forms);
  return 0;
}

}  // namespace

// clang-format off
Command top_command() {
  using enum FlagType;
  return {"top", "", 0, 0, "Show which callers and prefixes cause the most load",
    "Sums the last 10 seconds of all members. A caller is a user, else the name in a certificate, else an address. "
    "Refreshes on a terminal, and prints once to a pipe or with -w json. Needs the role root, and a server that is "
    "Quorate. To stop a caller, see the server's --limits-file.",
    "quoratectl top\n"
    "quoratectl top --sort=watches\n"
    "quoratectl top --totals -w json",
    {{"sort", kString, "load", "What to sort by; load is an estimate from all counts", 0, kSortChoices},
     {"limit", kInt, "10", "Callers to print, and as many prefixes"},
     {"totals", kBool, "", "Count since each member's start"},
     {"interval", kDuration, "2s", "Time between refreshes on a terminal; 0 prints once"}}, top};
}
// clang-format on

}  // namespace quorate::ctl
