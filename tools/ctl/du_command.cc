#include "tools/ctl/du_command.h"

#include <algorithm>
#include <thread>

#include "inspect.pb.h"
#include "mvcc/usage/tree.h"
#include "tools/ctl/context.h"
#include "tools/ctl/du/tree.h"
#include "tools/ctl/json.h"
#include "tools/ctl/status/cluster.h"

namespace quorate::ctl {
namespace {

using quoratepb::UsageEntry;
using quoratepb::UsageRequest;
using quoratepb::UsageResponse;
using std::to_string;

uint64_t bounded(const Arguments& arguments, const std::string& flag, size_t max) {
  const int64_t value = arguments.integer(flag);
  if (value < 1 || static_cast<uint64_t>(value) > max)
    throw Failure(kBadArguments, "--" + flag + " must be from 1 to " + to_string(max));
  return value;
}

UsageRequest request_of(const Arguments& arguments) {
  UsageRequest request;
  if (!arguments.operands.empty()) request.set_prefix(arguments.operands[0]);
  request.set_delimiter(arguments.text("delimiter"));
  if (request.delimiter().size() != 1)
    throw Failure(kBadArguments, "--delimiter must be one byte, such as /");
  request.set_depth(bounded(arguments, "depth", mvcc::UsageQuery::kMaxDepth));
  request.set_limit(bounded(arguments, "limit", mvcc::UsageQuery::kMaxLimit));
  return request;
}

UsageResponse scan(const Context& context, const UsageRequest& request, const client::CallOptions& options) {
  UsageResponse response;
  const client::Status status =
      context.connection()->call("/quoratepb.Inspect/Usage", request, response, options);
  if (status.code == client::Code::kUnimplemented)
    throw Failure(kError,
                  "this server cannot sum sizes by prefix: like etcd, it lacks the call Inspect.Usage");
  check_permitted(status, "read permission on the whole prefix, or the role quorate:monitor");
  return response;
}

// The first `limit` entries by size, or by writes if they were counted.
std::vector<UsageEntry> ranked(const UsageResponse& response, size_t limit) {
  std::vector<UsageEntry> entries(response.entries().begin(), response.entries().end());
  std::ranges::stable_sort(entries, du::outranks);
  entries.resize(std::min(entries.size(), limit));
  return entries;
}

// Quoted also if it would look like indentation, a group or a sum.
std::string label_of(const du::Node& node) {
  const std::string& name = node.entry.name();
  const bool is_ambiguous = name.starts_with(' ') || name.starts_with('(') || name.ends_with('*');
  return (is_ambiguous ? go_quote(name) : status::printable(name)) + (node.is_group ? "*" : "");
}

using Lines = std::vector<std::pair<std::string, UsageEntry>>;

void add_children(const du::Node& node, const std::string& indent, Lines* lines) {
  for (const du::Node& child : node.children) {
    lines->emplace_back(indent + label_of(child), child.entry);
    if (!child.children.empty()) add_children(child, indent + "  ", lines);
  }
  if (const UsageEntry rest = du::rest_of(node); du::bytes_of(rest) != 0)
    lines->emplace_back(indent + "(other)", rest);
}

// `seconds`: for how long writes were counted; 0: they were not.
std::string to_text(const du::Node& root, double seconds) {
  constexpr size_t kWidth = 11;
  std::string text;
  const auto add_line = [&](const Row& numbers, const std::string& name) {
    for (size_t i = 0; i < numbers.size() - (seconds > 0 ? 0 : 1); ++i)
      text.append(kWidth - std::min(numbers[i].size(), kWidth - 1), ' ').append(numbers[i]);
    text.append("  ").append(name).append("\n");
  };
  add_line({"SIZE", "CURRENT", "HISTORY", "KEYS", "WRITES/S"}, "NAME");
  Lines lines;
  add_children(root, "", &lines);
  lines.emplace_back("(total)", root.entry);
  for (const auto& [label, entry] : lines) {
    add_line({format_bytes(du::bytes_of(entry)), format_bytes(entry.current_bytes()),
              format_bytes(entry.history_bytes()), to_string(entry.keys()),
              seconds > 0 ? format_fixed(static_cast<double>(entry.writes()) / seconds, 1) : ""},
             label);
  }
  return text;
}

std::string quotas_text(const UsageResponse& response) {
  std::string text = response.quotas().empty() ? "" : "\nQuotas:\n";
  for (const quoratepb::QuotaUsage& quota : response.quotas()) {
    std::vector<std::string> parts;
    const auto add = [&](uint64_t used, int64_t limit, const std::string& used_text,
                         const std::string& limit_text) {
      if (limit >= 0)
        parts.push_back(join(
            {used_text, " of ", limit_text, " (", to_string(limit == 0 ? 100 : 100 * used / limit), " %)"},
            ""));
    };
    const uint64_t bytes = quota.current_bytes() + quota.history_bytes();
    add(bytes, quota.max_bytes(), format_bytes(bytes), format_quota(std::max<int64_t>(quota.max_bytes(), 0)));
    add(quota.keys(), quota.max_keys(), to_string(quota.keys()), to_string(quota.max_keys()) + " keys");
    if (!quota.is_enforced()) parts.emplace_back("not enforced");
    if (quota.is_counting()) parts.emplace_back("still counting");
    text += join({"  ", status::printable(quota.prefix()), "  ", join(parts, ", "), "\n"}, "");
  }
  return text;
}

Json quota_json(const quoratepb::QuotaUsage& quota) {
  return {{"prefix", base64(quota.prefix())},       {"keys", quota.keys()},
          {"current_bytes", quota.current_bytes()}, {"history_bytes", quota.history_bytes()},
          {"max_bytes", quota.max_bytes()},         {"max_keys", quota.max_keys()},
          {"is_enforced", quota.is_enforced()},     {"is_counting", quota.is_counting()}};
}

Json usage_json(const UsageEntry& entry) {
  return {{"name", base64(entry.name())},
          {"is_key", entry.is_key()},
          {"keys", entry.keys()},
          {"current_bytes", entry.current_bytes()},
          {"history_bytes", entry.history_bytes()},
          {"writes", entry.writes()}};
}

void add_groups(const du::Node& node, Json* groups) {
  if (node.is_group) groups->push_back(usage_json(node.entry));
  for (const du::Node& child : node.children) add_groups(child, groups);
}

std::string to_json(const std::vector<UsageEntry>& entries, const du::Node& root,
                    const UsageResponse& response) {
  Json all = {{"revision", response.header().revision()},
              {"total", usage_json(response.total())},
              {"entries", json_array(entries, usage_json)},
              {"groups", Json::array()},
              {"other", usage_json(du::rest_of(root))}};
  add_groups(root, &all["groups"]);
  if (!response.quotas().empty()) all["quotas"] = json_array(response.quotas(), quota_json);
  return dump(all);
}

int run_du(const Arguments& arguments) {
  using Clock = std::chrono::steady_clock;
  UsageRequest request = request_of(arguments);
  const std::chrono::nanoseconds window = arguments.duration("writes");
  if (window.count() < 0) throw Failure(kBadArguments, "--writes must not be negative");
  const Context context(arguments);
  check(context.connection()->wait_connected());
  client::CallOptions options{.require_leader = false};
  if (!arguments.given("command-timeout")) options.timeout = client::kNoTimeout;

  double seconds = 0;
  if (window.count() > 0) {
    // Only for the revision, and to fail before the wait. It names hardly any key, and none outside the
    // prefix.
    UsageRequest first;
    std::string& probe = *first.mutable_prefix() = request.prefix();
    probe.resize(std::max<size_t>(probe.size(), mvcc::UsageQuery::kMaxNameBytes), '\xff');
    request.set_since_revision(scan(context, first, options).header().revision());
    const Clock::time_point start = Clock::now();
    std::this_thread::sleep_for(window);
    seconds = std::chrono::duration<double>(Clock::now() - start).count();
  }
  const UsageResponse response = scan(context, request, options);
  const std::vector<UsageEntry> entries = ranked(response, request.limit());
  const auto tree = [&] {
    return du::make_tree(request, response.total(), entries,
                         [&](const UsageRequest& further) { return scan(context, further, options); });
  };
  Printer::Forms forms{.message = &response};
  forms.simple = forms.table = [&] { return to_text(tree(), seconds) + quotas_text(response); };
  forms.json = [&] { return to_json(entries, tree(), response); };
  context.printer().show(forms);
  return 0;
}

}  // namespace

// clang-format off
Command du_command() {
  using enum FlagType;
  return {"du", "[PREFIX]", 0, 1, "Print which prefixes and keys hold the most bytes",
    "The sizes are those that count against the quota. HISTORY is what a compaction would remove. A prefix "
    "includes the lines indented below it, and (other) is what they leave. NAME* stands for many small keys that "
    "begin with NAME. Needs read permission on the prefix or the role quorate:monitor, and a server that is "
    "Quorate. Has no time limit unless --command-timeout is given.",
    "quoratectl du\n"
    "quoratectl du /registry/ --depth=1\n"
    "quoratectl du --writes=10s",
    {{"depth", kInt, "3", "Levels below PREFIX to list"},
     {"limit", kInt, "20", "Prefixes and keys to list"},
     {"delimiter", kString, "/", "The byte that ends a level"},
     {"writes", kDuration, "", "Count writes for this long, and print the most written instead"}}, run_du};
}
// clang-format on

}  // namespace quorate::ctl
