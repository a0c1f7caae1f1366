#include "libs/settings/srv.h"

#include <arpa/nameser.h>
#include <netdb.h>
#include <resolv.h>

#include <algorithm>
#include <map>

#include "base/strings.h"
#include "libs/settings/flags_values.h"

namespace quorate::host {
namespace {

using plugin::Code;
using plugin::Status;

std::string record_name(const SrvQuery& query, bool is_secure) {
  return "_" + query.service + (is_secure ? "-ssl" : "") + (query.suffix.empty() ? "" : "-" + query.suffix) +
         "._tcp." + query.domain;
}

}  // namespace

std::optional<std::vector<std::string>> parse_srv_response(const std::string& response) {
  constexpr int kNameOffset = 6;  // after priority, weight and port
  ns_msg message;
  const auto* bytes = reinterpret_cast<const unsigned char*>(response.data());
  if (ns_initparse(bytes, static_cast<int>(response.size()), &message) != 0) return std::nullopt;
  std::multimap<unsigned, std::string> by_priority;
  for (int i = 0; i < ns_msg_count(message, ns_s_an); ++i) {
    ns_rr record;
    if (ns_parserr(&message, ns_s_an, i, &record) != 0) return std::nullopt;
    if (ns_rr_type(record) != ns_t_srv) continue;
    const unsigned char* data = ns_rr_rdata(record);
    char name[NS_MAXDNAME];
    if (ns_rr_rdlen(record) <= kNameOffset ||
        dn_expand(bytes, bytes + response.size(), data + kNameOffset, name, sizeof name) < 0)
      return std::nullopt;
    // Members compute their ids from the URLs, and name servers need not agree on the case.
    const std::string host = lower_case(name);
    // The target "." says that the domain does not offer the service.
    if (!host.empty()) by_priority.emplace(ns_get16(data), host + ":" + std::to_string(ns_get16(data + 4)));
  }
  std::vector<std::string> targets;
  targets.reserve(by_priority.size());
  for (const auto& entry : by_priority) targets.push_back(entry.second);
  return targets;
}

std::optional<std::vector<std::string>> system_srv_lookup(const std::string& name) {
  std::string response(NS_MAXMSG, '\0');
  const int size = res_query(name.c_str(), ns_c_in, ns_t_srv,
                             reinterpret_cast<unsigned char*>(response.data()), NS_MAXMSG);
  if (size < 0 && (h_errno == HOST_NOT_FOUND || h_errno == NO_DATA)) return std::vector<std::string>();
  response.resize(std::clamp(size, 0, NS_MAXMSG));
  return parse_srv_response(response);
}

std::string SrvQuery::names() const {
  return in_quotes(record_name(*this, true)) +
         (also_plaintext ? " or " + in_quotes(record_name(*this, false)) : "");
}

Status discover_urls(const SrvQuery& query, std::vector<std::string>* urls, const SrvLookup& lookup) {
  urls->clear();
  std::string failed;
  for (const bool is_secure : {true, false}) {
    if (!is_secure && !query.also_plaintext) break;
    const std::string name = record_name(query, is_secure);
    const std::optional<std::vector<std::string>> targets = lookup(name);
    if (!targets) {
      failed = name;
      continue;
    }
    for (const std::string& target : *targets) {
      const std::string url = (is_secure ? "https://" : "http://") + target;
      if (std::ranges::count(*urls, url) == 0) urls->push_back(url);
    }
  }
  if (urls->empty())
    return {Code::kNotFound, "DNS has no usable SRV record for " + query.names() +
                                 (failed.empty() ? "; check the domain and its records"
                                                 : "; the lookup failed, so check the name server")};
  if (query.needs_all && !failed.empty())
    return {Code::kRetryable, "the lookup of the SRV records " + in_quotes(failed) +
                                  " failed, so the list may be incomplete; check the name server"};
  return {};
}

}  // namespace quorate::host
