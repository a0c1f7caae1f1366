// What must hold before a member is made: etcd's rules, in its words.
#include <algorithm>
#include <set>

#include "host/config/config.h"

namespace quorate::host {

using plugin::Status;

namespace {

Status invalid(const std::string& text) { return Status(plugin::Code::kInvalid, text); }

// "a=http://1.1.1.1:2380,b=...", in order.
std::string cluster_text(const Members& members) {
  std::vector<std::string> pairs;
  for (const auto& [name, urls] : members)
    for (const Url& url : urls) pairs.push_back(name + "=" + url.text);
  std::sort(pairs.begin(), pairs.end());
  std::string text;
  for (const std::string& pair : pairs) text += (text.empty() ? "" : ",") + pair;
  return text;
}

Status check_urls(const Config& config) {
  std::set<std::string> seen;
  const bool is_alone = config.initial_cluster.size() == 1;
  for (const auto& [name, urls] : config.initial_cluster) {
    for (const Url& url : urls) {
      if (!seen.insert(url.text).second)
        return invalid("--initial-cluster: initial cluster " + cluster_text(config.initial_cluster) +
                       " has duplicate url");
      if (url.is_secure() && !is_alone)
        return invalid("--initial-cluster: " + name + "=" + url.text +
                       ": there is no TLS yet; use http or unix");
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

Status check_advertised(const Config& config, const std::vector<Url>& own) {
  const std::vector<Url>& advertised = config.advertise_peer;
  if (same_places(own, advertised)) return {};
  const std::string& name = config.node.name;
  if (std::string text = missing(own, advertised, name + "="); !text.empty())
    return invalid("--initial-cluster has " + text +
                   " but missing from --initial-advertise-peer-urls=" + missing(advertised, {}, ""));
  return invalid("--initial-advertise-peer-urls has " + missing(advertised, own, "") +
                 " but missing from --initial-cluster=" + cluster_text({{name, own}}));
}

}  // namespace

Status check_bootstrap(const Config& config) {
  const std::string& name = config.node.name;
  auto own = std::find_if(config.initial_cluster.begin(), config.initial_cluster.end(),
                          [&](const auto& member) { return member.first == name; });
  if (own == config.initial_cluster.end())
    return invalid("--initial-cluster: couldn't find local name " + in_quotes(name) +
                   " in the initial cluster configuration (--name)");
  if (Status s = check_urls(config); !s.ok()) return s;
  if (!config.node.join_existing) return check_advertised(config, own->second);
  // The cluster has been told this member's peer URLs; those of others say whom to ask about it.
  if (config.initial_cluster.size() == 1)
    return invalid(
        "--initial-cluster: names nobody but this member; with --initial-cluster-state=existing it must name "
        "the members that run, as `member add` prints them");
  return {};
}

}  // namespace quorate::host
