// `quoratectl ls`: one level of keys. After the first keys of a prefix, the next call skips its others.
#include <algorithm>
#include <utility>

#include "base/strings.h"
#include "tools/ctl/keys/commands.h"
#include "tools/ctl/restore_keys/cluster.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::keys {
namespace {

using restore_keys::Cluster;
using restore_keys::KeyValue;

struct Child {
  std::string name;
  bool is_prefix = false;
  std::optional<int64_t> keys{}, size{}, ttl{};
};

pb::RangeRequest request_for_names(const std::string& prefix, int64_t revision, int64_t limit) {
  const client::KeyRange range = client::KeyRange::prefix(prefix);
  pb::RangeRequest request;
  request.set_key(range.key);
  request.set_range_end(range.end);
  request.set_revision(revision);
  request.set_limit(limit);
  request.set_keys_only(true);
  return request;
}

// Each call finds at least one more child, or is the last.
void list_level(const Cluster& cluster, const std::string& prefix, int64_t revision,
                const std::function<void(std::vector<Child>)>& visit) {
  constexpr int64_t kMinBatch = 8, kFirstBatch = 64, kMaxBatch = 1024;
  pb::RangeRequest request = request_for_names(prefix, revision, kFirstBatch);
  for (pb::RangeResponse page = cluster.range(request); !page.kvs().empty();) {
    std::vector<Child> children;
    for (const KeyValue& kv : page.kvs()) {
      const size_t slash = kv.key().find('/', prefix.size());
      const bool is_prefix = slash != std::string::npos;
      std::string name = is_prefix ? kv.key().substr(0, slash + 1) : kv.key();
      if (children.empty() || children.back().name != name) children.push_back({std::move(name), is_prefix});
      if (is_prefix) children.back().keys = children.back().keys.value_or(0) + 1;
    }
    if (!page.more()) return visit(std::move(children));
    Child& last = children.back();
    request.set_key(last.is_prefix ? client::KeyRange::prefix(last.name).end : last.name + '\0');
    // Large batches pay only where the prefixes are small.
    request.set_limit(
        std::clamp(children.size() > 1 ? request.limit() * 2 : request.limit() / 2, kMinBatch, kMaxBatch));
    const int64_t unread = page.count() - page.kvs_size();
    page = cluster.range(request);
    if (last.keys) *last.keys += unread - page.count();
    visit(std::move(children));
  }
}

void add_sizes_and_ttls(Cluster& cluster, int64_t revision, std::span<Child> children) {
  std::vector<KeyValue> keys;
  for (const Child& child : children) {
    if (!child.is_prefix) keys.emplace_back().set_key(child.name);
  }
  keys = cluster.look_up(keys, revision);
  std::map<int64_t, int64_t> ttls;
  size_t next = 0;
  for (Child& child : children) {
    if (child.is_prefix) continue;
    const KeyValue& kv = keys[next++];
    child.size = std::ssize(kv.value());
    if (kv.lease() == 0) continue;
    if (!ttls.contains(kv.lease())) {
      pb::LeaseTimeToLiveRequest request;
      request.set_id(kv.lease());
      ttls[kv.lease()] =
          cluster.context().call<pb::LeaseTimeToLiveResponse>("Lease/LeaseTimeToLive", request).ttl();
    }
    child.ttl = std::max<int64_t>(ttls[kv.lease()], 0);  // a lease that has ended has -1
  }
}

std::string format_columns(const Row& cells) {
  constexpr size_t kWidth = 9;
  std::string text;
  for (const std::string& cell : cells)
    text.append(kWidth - std::min(kWidth, cell.size()), ' ').append(cell).append("  ");
  return text;
}

std::string format_line(const Child& child, bool is_long, bool is_hex) {
  std::string line;
  if (is_long)
    line = format_columns({child.keys ? std::to_string(*child.keys) : "-",
                           child.size ? format_bytes(*child.size) : "-",
                           child.ttl ? std::to_string(*child.ttl) + "s" : "-"});
  if (is_hex) {
    for (const char byte : child.name) line.append("\\x").append(hex_bytes({&byte, 1}));
  } else {
    const std::string quoted = go_quote(child.name);
    line += quoted.size() == trimmed(child.name).size() + 2 ? child.name : quoted;
  }
  return line + "\n";
}

std::string format_object(const Child& child) {
  std::string text =
      R"({"name":")" + base64(child.name) + R"(","isPrefix":)" + (child.is_prefix ? "true" : "false");
  for (const auto& [name, number] :
       {std::pair("keys", child.keys), {"size", child.size}, {"ttl", child.ttl}}) {
    if (number) text.append(",\"").append(name).append("\":").append(std::to_string(*number));
  }
  return text + "}";
}

int run_ls(const Arguments& arguments) {
  const Context context(arguments);
  const bool is_json = choose("--write-out", arguments.text("write-out"), {"simple", "json"}) == 1;
  const bool is_long = arguments.boolean("long"), is_hex = arguments.boolean("hex");
  Cluster cluster(context,
                  {.needed_access = "read the whole prefix, so name one that its roles cover",
                   .if_compacted = "list a later one"},
                  std::chrono::seconds(0));
  std::string prefix = arguments.operands.empty() ? "" : arguments.operands[0];
  const std::string folder = prefix.empty() || prefix.ends_with('/') ? prefix : prefix + "/";
  const int64_t revision = arguments.integer("rev") > 0
                               ? arguments.integer("rev")
                               : cluster.current_revision(client::KeyRange::prefix(folder).key);
  if (folder != prefix && !cluster.range(request_for_names(folder, revision, 1)).kvs().empty())
    prefix = folder;

  std::string text = is_long ? format_columns({"KEYS", "SIZE", "TTL"}) + "NAME\n" : "";
  if (is_json) text = R"({"revision":)" + std::to_string(revision) + R"(,"entries":[)";
  const char* separator = "";
  list_level(cluster, prefix, revision, [&](std::vector<Child> children) {
    constexpr size_t kValuesAtOnce = 32;  // a size is known only from the value
    for (size_t at = 0; is_long && at < children.size(); at += kValuesAtOnce)
      add_sizes_and_ttls(cluster, revision, {&children[at], std::min(kValuesAtOnce, children.size() - at)});
    for (const Child& child : children)
      text += is_json ? std::exchange(separator, ",") + format_object(child)
                      : format_line(child, is_long, is_hex);
    print(std::exchange(text, ""));
  });
  if (is_json) print(text + "]}\n");
  return 0;
}

}  // namespace

// clang-format off
Command ls_command() {
  using enum FlagType;
  return {"ls", "[PREFIX]", 0, 1, "List the keys and prefixes one level down",
    "A level ends at a /. If there are keys below PREFIX/, the final / may be left out. All lines are of one "
    "revision. Names with special characters are quoted; with -w json, all names are in base64.",
    "quoratectl ls /\n"
    "quoratectl ls /app/ --long",
    {{"long", kBool, "", "Add each prefix's number of keys, and each value's size and remaining TTL", 'l'},
     {"rev", kInt, "", "List the keys as of this revision"}}, run_ls};
}
// clang-format on

}  // namespace quorate::ctl::keys
