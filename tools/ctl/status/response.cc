#include "tools/ctl/status/response.h"

#include <algorithm>

namespace quorate::ctl::status {

void add_status(const etcdserverpb::StatusResponse& response, Report* report) {
  if (report->id != 0 && report->id != response.header().member_id()) {  // a load balancer
    *report = {};
    report->metrics_error = "another member answered";
  }
  report->id = response.header().member_id();
  report->cluster_id = response.header().cluster_id();
  report->leader = response.leader();
  report->term = response.raftterm();
  report->has_leader = response.leader() != 0;
  report->is_leader = response.leader() == report->id;
  report->is_learner = response.islearner();
  report->committed = response.raftindex();
  report->applied = response.raftappliedindex();
  report->api_version = response.version();
  if (!report->metrics_error.empty()) {
    report->used = std::max<int64_t>(response.dbsizeinuse(), 0);
    report->quota = std::max<int64_t>(response.dbsizequota(), 0);
  }
  report->alarms.clear();
  for (const std::string& text : response.errors()) add_status_error(text, report);
}

}  // namespace quorate::ctl::status
