// DNS SRV records, as etcd's discovery names them. The member, the gateway and quoratectl share this.
//
// [thread-safe] A lookup blocks for as long as the system's resolver takes.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "quorate/plugin/base.h"

namespace quorate::host {

// The HOST:PORT of each SRV record in a DNS response, by priority, in lower case. Nothing if the response is
// malformed.
std::optional<std::vector<std::string>> parse_srv_response(const std::string& response);

// The targets of the records of that name: none if DNS says that there are none, and nothing if it does not
// respond.
using SrvLookup = std::function<std::optional<std::vector<std::string>>(const std::string& name)>;
std::optional<std::vector<std::string>> system_srv_lookup(const std::string& name);

struct SrvQuery {
  std::string service;  // "etcd-server" or "etcd-client"
  std::string domain;
  std::string suffix;          // --discovery-srv-name
  bool also_plaintext = true;  // otherwise only the -ssl records are looked up
  bool needs_all = false;      // one failed lookup is an error, even if the other has records

  // The names that are looked up, quoted, for messages.
  std::string names() const;
};

// Sets *urls to an https URL for each record of _SERVICE-ssl[-SUFFIX]._tcp.DOMAIN, and an http URL for each
// of _SERVICE[-SUFFIX]._tcp.DOMAIN. It is an error if there are none. Errors name the records.
plugin::Status discover_urls(const SrvQuery& query, std::vector<std::string>* urls,
                             const SrvLookup& lookup = system_srv_lookup);

}  // namespace quorate::host
