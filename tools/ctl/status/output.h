// The two output formats of `quoratectl status`. docs/reference/quoratectl.md describes both.
#pragma once

#include <string>
#include <vector>

#include "tools/ctl/status/findings.h"

namespace quorate::ctl::status {

std::string to_text(const Cluster& cluster, const std::vector<Finding>& findings);
std::string to_json(const Cluster& cluster,
                    const std::vector<Finding>& findings);  // one line, without its end

}  // namespace quorate::ctl::status
