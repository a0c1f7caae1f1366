// Endpoints as users write them, and as DNS lists them. Errors are thrown as Failure.
#pragma once

#include <string>
#include <vector>

namespace quorate::ctl {

// Returns `endpoint` in a form that the client library takes. If it is malformed, the message names it and
// suggests what was probably meant.
std::string check_endpoint(const std::string& endpoint, int exit_code);

// The URLs in the SRV records _etcd-client-ssl[-NAME]._tcp.DOMAIN and _etcd-client[-NAME]._tcp.DOMAIN.
// Without `insecure` only those of the first.
std::vector<std::string> discover_endpoints(const std::string& domain, const std::string& name,
                                            bool insecure);

}  // namespace quorate::ctl
