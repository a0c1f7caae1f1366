// One run: a new cluster, the bystander, and one or more disturbances.
#pragma once

#include "system/bystander/disturbances.h"

namespace quorate::test::bystander {

// Among the disturbances of a report, this name has the error that ended the run.
constexpr char kRunTask[] = "run";

// Taken while the disturbances still go on. A hung step is among the errors of its task.
struct Report {
  std::vector<TaskStats> activities, disturbances;
  int64_t elections = 0;  // the growth of the Raft term
  int failovers = 0;
  Millis lease_lost_after{-1}, expiry_delay{0};  // see Bystander
  // With Settings::ends_with_restart: why member 0 served no read after a SIGTERM and a start. Empty: it did.
  std::string restart_error;
  std::string server_logs;

  bool has_errors() const;
  // Lines of tab-separated fields, which table.py reads.
  std::string text() const;
};

Report run_beside(const Disturbances& disturbances, const Settings& settings);

}  // namespace quorate::test::bystander
