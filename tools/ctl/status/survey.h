// Asks all members of a cluster for their state, at once and without a quorum.
#pragma once

#include <chrono>

#include "tools/ctl/context.h"
#include "tools/ctl/status/cluster.h"
#include "tools/ctl/status/metrics.h"

namespace quorate::ctl::status {

struct SurveyOptions {
  // No call lasts beyond this. One that is cut short is reported like any other timeout.
  std::chrono::steady_clock::time_point deadline = std::chrono::steady_clock::time_point::max();
  MetricsFilter filter = {};
};

struct Survey {
  Cluster cluster;
  client::Options options;  // the context's, with a token in place of a password if the login succeeded
};

// Throws a Failure if no endpoint accepts a connection (kError), or if the password is wrong
// (kBadConnection).
Survey survey(const Context& context, const SurveyOptions& how = {});

}  // namespace quorate::ctl::status
