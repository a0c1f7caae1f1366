#include "tools/ctl/top_command.h"

#include <algorithm>
#include <thread>

#include "tools/ctl/context.h"
#include "tools/ctl/load_report.h"
#include "tools/ctl/slow_report.h"
#include "tools/ctl/status/cluster.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl {
namespace {

using quoratepb::LoadRequest;
using quoratepb::LoadResponse;

constexpr int64_t kMaxTopRows = 100;

LoadRequest load_request_of(const Arguments& arguments) {
  const std::vector<std::string> choices = split(kLoadOrders, ' ');
  const auto choice = std::ranges::find(choices, arguments.text("sort"));
  if (choice == choices.end()) throw Failure(kBadArguments, "--sort must be one of " + join(choices, ", "));
  const int64_t limit = arguments.integer("limit");
  if (limit < 1 || limit > kMaxTopRows)
    throw Failure(kBadArguments, "--limit must be from 1 to " + std::to_string(kMaxTopRows));
  LoadRequest request;
  request.set_order(static_cast<LoadRequest::Order>(choice - choices.begin()));
  request.set_limit(limit);
  request.set_totals(arguments.boolean("totals"));
  request.set_slow(arguments.boolean("slow"));
  if (request.slow() && (arguments.given("sort") || request.totals()))
    throw Failure(kBadArguments,
                  "--slow prints the slowest requests first, and takes neither --sort nor --totals");
  if (!request.slow() && arguments.given("since")) throw Failure(kBadArguments, "--since needs --slow");
  if (arguments.duration("since").count() < 0) throw Failure(kBadArguments, "--since must not be negative");
  return request;
}

LoadResponse fetch_load(const Context& context, const LoadRequest& request) {
  LoadResponse response;
  const client::Status status =
      context.connection()->call("/quoratepb.Inspect/Load", request, response, {.require_leader = false});
  if (status.code == client::Code::kUnimplemented)
    throw Failure(kError,
                  "this server does not count its callers: like etcd, it lacks the call Inspect.Load");
  if (status.code == client::Code::kDeadlineExceeded || status.code == client::Code::kUnavailable)
    throw Failure(kError, status.message +
                              "; if the cluster has no quorum, a password cannot log in: use a "
                              "certificate (--cert, --key) instead of --user");
  check_permitted(status, "the role quorate:monitor");
  if (request.slow() && !response.slow())
    throw Failure(kError,
                  "the member that responded is too old to list slow requests; give --endpoints of an "
                  "upgraded one, or search the logs for "
                  "\"request stats\"");
  return response;
}

std::string report_text(const LoadResponse& response, const LoadRequest& request,
                        std::chrono::nanoseconds since) {
  return request.slow() ? slow_text(response, {since, request.limit()}, terminal_columns())
                        : load_text(response, request.order(), terminal_columns());
}

// Until a signal ends the process.
[[noreturn]] void refresh_load(const Context& context, LoadRequest request, std::chrono::nanoseconds since,
                               std::chrono::nanoseconds interval) {
  constexpr uint64_t kOtherLines = 8;
  const uint64_t limit = request.limit();
  for (bool is_first = true;; is_first = false) {
    const uint64_t lines = std::max<uint64_t>(terminal_lines(), kOtherLines + 2);
    request.set_limit(std::min(limit, (lines - kOtherLines) / 2));
    try {
      redraw(report_text(fetch_load(context, request), request, since));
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
  const std::chrono::nanoseconds since = arguments.duration("since");
  const Context context(arguments);
  check(context.connection()->wait_connected());
  const Printer::Format format = context.printer().format();
  const bool is_text = format == Printer::Format::kSimple || format == Printer::Format::kTable;
  if (is_text && interval.count() > 0 && terminal_lines() != 0)
    refresh_load(context, request, since, interval);

  const LoadResponse response = fetch_load(context, request);
  Printer::Forms forms{.message = &response};
  forms.simple = forms.table = [&] { return report_text(response, request, since); };
  forms.json = [&] {
    return request.slow() ? slow_json(response, {since, request.limit()}) : load_json(response);
  };
  context.printer().show(forms);
  return 0;
}

}  // namespace

// clang-format off
Command top_command() {
  using enum FlagType;
  return {"top", "", 0, 0, "Show which callers and prefixes cause the most load",
    "Sums the last 10 seconds of all members. A caller is a user, else the name in a certificate, else an address. "
    "Refreshes on a terminal, and prints once to a pipe or with -w json. Needs the role quorate:monitor, and a server "
    "that is Quorate. To stop a caller, see the server's --limits-file.\n\n"
    "With --slow, lists the latest slow requests of all members instead, with the steps in which each has spent its "
    "time.",
    "quoratectl top\n"
    "quoratectl top --sort=watches\n"
    "quoratectl top --totals -w json\n"
    "quoratectl top --slow",
    {{"sort", kString, "load", "What to sort by; load is an estimate from all counts", 0, kLoadOrders},
     {"limit", kInt, "10", "Callers to print, and as many prefixes; with --slow, requests"},
     {"totals", kBool, "", "Count since each member's start"},
     {"slow", kBool, "", "List the latest slow requests, the slowest first"},
     {"since", kDuration, "10m", "With --slow, leave out older requests; 0 leaves out none"},
     {"interval", kDuration, "2s", "Time between refreshes on a terminal; 0 prints once"}}, top};
}
// clang-format on

}  // namespace quorate::ctl
