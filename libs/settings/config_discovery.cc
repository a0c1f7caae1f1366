#include "libs/settings/config_discovery.h"

#include "libs/settings/flags_values.h"

namespace quorate::host {
namespace {

using plugin::LogLevel;
using plugin::Status;

// A member whose host name does not resolve yet stays in the list. If it were left out, this member would
// found another cluster than the others.
Status members_of(const Config& config, const SrvQuery& query, const std::vector<std::string>& urls,
                  const Lookup& lookup, Members* out) {
  std::vector<std::string> own;
  std::string unresolved;
  for (const std::string& text : urls) {
    Url url;
    if (!parse_url(text, &url).ok() || url.port == "0")
      return invalid("an SRV record for " + query.names() + " has the invalid target " + in_quotes(text) +
                     "; correct the record");
    const bool is_own = same_places({url}, config.advertise_peer, lookup, &unresolved);
    if (is_own) own.push_back(text);
    // The others publish their names once they run.
    out->push_back({is_own ? config.node.name : text, {url}});
  }
  const std::string advertised = "--initial-advertise-peer-urls=" + config.advertise_peer[0].text;
  if (own.size() > 1)
    return invalid("several SRV records for " + query.names() + " lead to " + advertised + " (" +
                   join_list(own) + "); keep one record for each member");
  if (!own.empty()) return {};
  return invalid("cannot find local etcd member " + in_quotes(config.node.name) +
                 " in SRV records: those for " + query.names() + " list " + join_list(urls) +
                 ", and none has the scheme, address and port of " + advertised +
                 (unresolved.empty() ? "; add its record, or correct that flag"
                                     : "; the host name " + in_quotes(unresolved) + " does not resolve"));
}

Status discover(Config* config, LogSink* log, const DiscoveryLookups& lookups) {
  const SrvQuery query{.service = "etcd-server",
                       .domain = config->values.text("discovery-srv"),
                       .suffix = config->values.text("discovery-srv-name"),
                       .needs_all = true};
  if (config->advertise_peer.size() != 1)
    return invalid("each SRV record is one member; give --initial-advertise-peer-urls a single URL");
  std::vector<std::string> urls;
  if (Status s = discover_urls(query, &urls, lookups.records); !s.ok()) return s;
  Members members;
  if (Status s = members_of(*config, query, urls, lookups.addresses, &members); !s.ok()) return s;
  const bool is_single_member = members.size() == 1;
  if (is_single_member && config->node.join_existing && config->values.text("restore-from").empty())
    return invalid("the SRV records for " + query.names() +
                   " list only this member; with --initial-cluster-state=existing they must also list the "
                   "running members");
  if (log != nullptr)
    log->write(is_single_member ? LogLevel::kWarn : LogLevel::kInfo, "host/main",
               is_single_member ? "DNS lists only this member, which forms a cluster of its own"
                                : "got the initial cluster from DNS",
               json_fields({{"records", query.names()}, {"peer-urls", join_list(urls)}}));
  for (const auto& [name, member_urls] : members)
    config->node.initial_cluster.emplace_back(name, texts_of(member_urls));
  config->initial_cluster = std::move(members);
  return {};
}

}  // namespace

Status discover_members(Config* config, LogSink* log, const DiscoveryLookups& lookups) {
  const Status status = discover(config, log, lookups);
  return status.ok() ? Status()
                     : Status(status.code(), config->values.where("discovery-srv") + ": " + status.text());
}

}  // namespace quorate::host
