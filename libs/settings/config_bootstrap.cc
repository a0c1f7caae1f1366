// What must hold before a member is made: etcd's rules, in its words.
#include <algorithm>
#include <chrono>
#include <set>
#include <thread>

#include "libs/settings/config.h"

namespace quorate::host {

using plugin::Status;

namespace {

// "a=http://1.1.1.1:2380,b=...", in order.
std::string cluster_text(const Members& members) {
  std::vector<std::string> pairs;
  for (const auto& [name, urls] : members)
    for (const Url& url : urls) pairs.push_back(name + "=" + url.text);
  std::sort(pairs.begin(), pairs.end());
  return join(pairs, ",");
}

Status check_urls(const Config& config) {
  std::set<std::string> seen;
  for (const auto& [name, urls] : config.initial_cluster) {
    for (const Url& url : urls) {
      if (!seen.insert(url.text).second)
        return invalid("--initial-cluster: initial cluster " + cluster_text(config.initial_cluster) +
                       " has duplicate url; give each member its own peer URL");
    }
  }
  return {};
}

// Those of `a` that are not in `b`, each with `prefix` before it.
std::string missing(const std::vector<Url>& a, const std::vector<Url>& b, const std::string& prefix) {
  std::string text;
  for (const Url& url : a) {
    auto same = [&](const Url& other) { return other.text == url.text; };
    if (std::none_of(b.begin(), b.end(), same)) text += (text.empty() ? "" : ",") + prefix + url.text;
  }
  return text;
}

// Repeats the comparison for as long as a name does not resolve. *unresolved: that name, after the timeout.
bool wait_until_same(const std::vector<Url>& a, const std::vector<Url>& b, const NameWait& wait,
                     std::string* unresolved) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(wait.timeout_ms);
  for (bool is_first = true;; is_first = false) {
    unresolved->clear();
    if (same_places(a, b, wait.lookup, unresolved)) return true;
    if (unresolved->empty() || std::chrono::steady_clock::now() >= deadline) return false;
    if (is_first && wait.log != nullptr)
      wait.log->write(
          plugin::LogLevel::kWarn, "host/main", "waiting for this member's host name to resolve",
          json_fields({{"host", *unresolved}, {"timeout", std::to_string(wait.timeout_ms / 1000) + "s"}}));
    std::this_thread::sleep_for(std::chrono::milliseconds(wait.retry_ms));
  }
}

std::string mismatch_advice(const Config& config, const std::vector<Url>& own) {
  for (const Url& url : own)
    for (const Url& client : config.listen_client)
      if (!url.is_unix() && url.port == client.port)
        return "; " + url.port + " is the client port: --initial-cluster takes peer URLs";
  return "; give this member the same peer URLs in both flags";
}

Status check_advertised(const Config& config, const std::vector<Url>& own, const NameWait& wait) {
  const std::vector<Url>& advertised = config.advertise_peer;
  std::string unresolved;
  if (wait_until_same(own, advertised, wait, &unresolved)) return {};
  if (!unresolved.empty())
    return invalid("--initial-cluster: the host name " + in_quotes(unresolved) + " did not resolve within " +
                   std::to_string(wait.timeout_ms / 1000) +
                   " s; check DNS, or write this member's URL as in --initial-advertise-peer-urls");
  const std::string& name = config.node.name;
  const std::string advice = mismatch_advice(config, own);
  if (std::string text = missing(own, advertised, name + "="); !text.empty())
    return invalid("--initial-cluster has " + text +
                   " but missing from --initial-advertise-peer-urls=" + missing(advertised, {}, "") + advice);
  return invalid("--initial-advertise-peer-urls has " + missing(advertised, own, "") +
                 " but missing from --initial-cluster=" + cluster_text({{name, own}}) + advice);
}

// If discovery were ignored, each new member would form a cluster of its own and accept writes there.
Status check_discovery(const FlagValues& values) {
  if (!values.text("initial-cluster").empty() || values.text("discovery-endpoints").empty()) return {};
  return invalid(values.where("discovery-endpoints") +
                 ": discovery is not supported, and without it this new member would form a separate "
                 "cluster; list all members in --initial-cluster, or in DNS for --discovery-srv");
}

}  // namespace

Status check_bootstrap(const Config& config, const NameWait& wait) {
  if (Status s = check_discovery(config.values); !s.ok()) return s;
  const std::string& name = config.node.name;
  auto own = std::find_if(config.initial_cluster.begin(), config.initial_cluster.end(),
                          [&](const auto& member) { return member.first == name; });
  if (own == config.initial_cluster.end())
    return invalid("--initial-cluster: couldn't find local name " + in_quotes(name) +
                   " in the initial cluster configuration; set --name to one of the names there");
  if (Status s = check_urls(config); !s.ok()) return s;
  if (!config.node.join_existing) return check_advertised(config, own->second, wait);
  // The cluster has been told this member's peer URLs; those of others say whom to ask about it.
  if (config.initial_cluster.size() == 1)
    return invalid(
        "--initial-cluster: lists only this member; with --initial-cluster-state=existing it must also list "
        "the running members, as `member add` prints them. If there are none, use --restore-from");
  return {};
}

Status read_restore_flags(const Config& config, RestoreOptions* out) {
  const FlagValues& values = config.values;
  *out = {.path = values.text("restore-from"),
          .mark_compacted = values.boolean("mark-compacted"),
          .skip_hash_check = values.boolean("skip-hash-check")};
  if (values.get("bump-revision").given()) out->bump_revision = values.number("bump-revision");
  // Ignoring it would serve an empty store in place of the restored one.
  if (out->path.empty() && values.get("restore-from").source == FlagSource::kFlag)
    return {plugin::Code::kInvalid, "--restore-from is empty; name a snapshot, or remove the flag"};

  if (!out->path.empty()) return {};
  if (out->skip_hash_check) return {plugin::Code::kInvalid, "--skip-hash-check requires --restore-from"};
  if (!config.node.force_new_cluster && (out->bump_revision.value_or(0) != 0 || out->mark_compacted))
    return {plugin::Code::kInvalid,
            "--bump-revision and --mark-compacted require --restore-from or --force-new-cluster"};
  return {};
}

}  // namespace quorate::host
