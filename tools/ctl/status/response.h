// A member's Status response. No I/O.
#pragma once

#include "quorate/client/proto/rpc.pb.h"
#include "tools/ctl/status/cluster.h"

namespace quorate::ctl::status {

// Completes a report that was made from the metrics, or from the failure to fetch them.
void add_status(const etcdserverpb::StatusResponse& response, Report* report);

}  // namespace quorate::ctl::status
