#include "tools/ctl/slow_report.h"

#include <algorithm>
#include <map>
#include <vector>

#include "tools/ctl/load_report.h"
#include "tools/ctl/status/cluster.h"
#include "tools/ctl/text.h"

namespace quorate::ctl {
namespace {

using quoratepb::RequestStep;
using quoratepb::SlowRequest;
using SlowRequests = std::vector<const SlowRequest*>;

constexpr std::pair<std::string_view, std::string_view> kStepCauses[] = {
    {"admission", "the member's engine or its queue of writes was behind, or a quota made writes wait"},
    {"auth", "checking a password or a token was slow; check the auth plugins and their services"},
    {"limit", "the caller was over its limit in the --limits-file"},
    {"proxy", "the leader or a standby's source served the request; see its own slow requests"},
    {"propose", "the write was slow to reach the leader, because of a slow link or an election"},
    {"log sync", "the disk of that member's write-ahead log was slow, or the member had to wait for a CPU"},
    {"replication", "the other members' disks were slow, unless `status` names a slow link"},
    {"read index", "the leader was slow to confirm the read, because of a slow link or an election"},
    {"apply wait", "the member was still syncing or applying earlier writes"},
    {"raft",
     "the request ended before the cluster had responded; check for a leader, slow disks and slow links"},
    {"store", "the request read or deleted many keys, or the engine's disk was slow"},
    {"send", "the client read its response slowly, or its network was slow"},
    {"other", "the request was maintenance or administration, which may take long"},
};

// Returns those that are recent enough, the slowest first.
SlowRequests recent_requests(const quoratepb::LoadResponse& response, std::chrono::nanoseconds since) {
  SlowRequests requests;
  for (const SlowRequest& request : response.slow_requests()) {
    if (since.count() == 0 || request.age_ns() <= static_cast<uint64_t>(since.count()))
      requests.push_back(&request);
  }
  std::ranges::stable_sort(requests, std::greater(), &SlowRequest::time_ns);
  return requests;
}

std::string short_time(uint64_t ns) {
  const double ms = static_cast<double>(ns) / 1e6;
  return ms >= 1000 ? format_fixed(ms / 1000, 2) + "s" : format_fixed(ms, ms < 10 ? 1 : 0) + "ms";
}

std::string short_age(uint64_t ns) {
  const uint64_t seconds = ns / 1'000'000'000;
  if (seconds < 120) return std::to_string(seconds) + "s";
  return seconds < 7200 ? std::to_string(seconds / 60) + "m" : std::to_string(seconds / 3600) + "h";
}

std::string percent_of(uint64_t part, uint64_t whole) {
  return format_fixed(100 * static_cast<double>(part) / static_cast<double>(std::max<uint64_t>(whole, 1)),
                      0) +
         "%";
}

// The longest come first, and those below a twentieth of the time are left out.
std::string steps_cell(const SlowRequest& request) {
  std::vector<const RequestStep*> steps;
  for (const RequestStep& step : request.steps()) {
    if (step.time_ns() >= request.time_ns() / 20) steps.push_back(&step);
  }
  std::ranges::stable_sort(steps, std::greater(), &RequestStep::time_ns);
  std::vector<std::string> texts;
  texts.reserve(steps.size());
  for (const RequestStep* step : steps)
    texts.push_back(status::printable(step->name()) + " " + short_time(step->time_ns()));
  const std::string text = join(texts, ", ");
  return request.error().empty() ? text : text + "; failed: " + status::printable(request.error());
}

Row slow_row(const SlowRequest& request) {
  return {short_time(request.time_ns()),
          short_age(request.age_ns()),
          percent_of(request.loop_busy_ns(), request.time_ns()),
          member_cell(request.member_name(), request.member_id()),
          name_cell(request.caller()),
          name_cell(request.method().substr(request.method().rfind('/') + 1)),
          key_cell(request.key()),
          steps_cell(request)};
}

// With `wraps`, the last cell of each row stands on the next line.
std::string slow_table(const std::vector<Row>& rows, bool wraps) {
  std::vector<Row> cells = rows;
  for (Row& row : cells) row.resize(row.size() - (wraps ? 1 : 0));
  Row lines = command_line::align_columns(
      cells, [](size_t column) { return column < 3; }, kMaxCellWidth);
  const size_t indent = lines[0].find(rows[0][0]) + rows[0][0].size() + 2;
  for (size_t i = 0; wraps && i < lines.size(); ++i)
    lines[i].append("\n").append(indent, ' ').append(rows[i].back());
  return join(lines, "\n") + "\n";
}

// Each request counts the same, so that one very long request does not hide many others.
std::string diagnosis(const SlowRequests& requests) {
  std::map<std::string, size_t> counts;  // by the longest step
  size_t busy = 0;
  for (const SlowRequest* request : requests) {
    const auto longest = std::ranges::max_element(request->steps(), {}, &RequestStep::time_ns);
    if (longest != request->steps().end()) ++counts[longest->name()];
    if (request->loop_busy_ns() >= request->time_ns() / 4 * 3) ++busy;
  }
  if (counts.empty()) return {};
  const auto& [step, count] =
      *std::ranges::max_element(counts, {}, [](const auto& each) { return each.second; });
  const std::string of_all = " of " + std::to_string(requests.size());
  std::string text = "\nIn " + std::to_string(count) + of_all + ", the longest step was " + go_quote(step);
  for (const auto& [name, cause] : kStepCauses) {
    if (name == step) text.append(":\n").append(cause);
  }
  text += ".\n";
  if (2 * busy > requests.size()) {
    text += "In " + std::to_string(busy) + of_all +
            ", the event loop was busy, which lengthens every step.\n`quoratectl top` shows who causes the "
            "load.\n";
  }
  return text;
}

Json request_json(const SlowRequest& request) {
  Json steps = Json::object();
  for (const RequestStep& step : request.steps()) steps[step.name()] = step.time_ns();
  return {{"member_id", hex(request.member_id())},
          {"member", request.member_name()},
          {"age_ns", request.age_ns()},
          {"method", request.method()},
          {"caller", request.caller()},
          {"is_address", request.is_address()},
          {"key", base64(request.key())},
          {"error", request.error()},
          {"time_ns", request.time_ns()},
          {"steps_ns", steps},
          {"loop_busy_ns", request.loop_busy_ns()},
          {"trace_id", request.trace_id()}};
}

}  // namespace

std::string slow_text(const quoratepb::LoadResponse& response, const SlowSelection& selection, size_t width) {
  const SlowRequests requests = recent_requests(response, selection.since);
  const size_t older = response.slow_requests().size() - requests.size();
  const size_t shown = std::min<uint64_t>(requests.size(), selection.limit);
  std::string text = requests.empty() ? "No slow requests"
                                      : "The slowest " + std::to_string(shown) + " of " +
                                            std::to_string(requests.size()) + " slow requests";
  text += selection.since.count() == 0 ? "." : " in the last " + format_duration(selection.since) + ".";
  if (older != 0) text += " --since=0 adds " + std::to_string(older) + " older.";
  text += "\n";
  for (const quoratepb::LoadGap& gap : response.missing())
    text += join({"Warning: the requests of ", member_cell(gap.name(), gap.id()),
                  " are not listed: ", status::printable(gap.error()), ".\n"},
                 "");
  if (requests.empty()) return text;

  std::vector<Row> rows = {{"TIME", "AGO", "BUSY", "MEMBER", "CALLER", "METHOD", "KEY", "STEPS"}};
  for (size_t i = 0; i < shown; ++i) rows.push_back(slow_row(*requests[i]));
  const bool wraps =
      width != 0 && std::ranges::any_of(split(slow_table(rows, false), '\n'),
                                        [&](const auto& line) { return columns_of(line) > width; });
  return text + slow_table(rows, wraps) + diagnosis(requests);
}

std::string slow_json(const quoratepb::LoadResponse& response, const SlowSelection& selection) {
  Json objects = Json::array();
  for (const SlowRequest* request : recent_requests(response, selection.since)) {
    if (objects.size() < selection.limit) objects.push_back(request_json(*request));
  }
  return dump({{"requests", objects}, {"missing", missing_json(response)}});
}

}  // namespace quorate::ctl
