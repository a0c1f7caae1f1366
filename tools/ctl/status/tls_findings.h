// The findings about certificates and other TLS files. No I/O.
#pragma once

#include "tools/ctl/status/findings.h"

namespace quorate::ctl::status {

std::vector<Finding> find_tls_problems(const Cluster& cluster, int64_t now_unix_s);

}  // namespace quorate::ctl::status
