// The settings that follow from the record: environment files, and the jobs for Prometheus. No I/O.
#pragma once

#include "tools/ctl/setup/record.h"

namespace quorate::ctl::setup {

using Files = std::map<std::string, std::string>;  // contents by name

// Where the machine of a member or of the backup service has the files of its folder.
inline constexpr char kMemberFolder[] = "/etc/quorate/member", kBackupFolder[] = "/etc/quorate/backup";
inline constexpr char kPrometheusFolder[] = "/etc/prometheus/quorate";
inline constexpr char kRulesFile[] = "prometheus-alerts.yml";
inline constexpr char kOldRulesFile[] = "prometheus-alerts.yml.old";
// Where our package has that file. The prometheus.yml of 0.8.0 names it there.
inline constexpr char kPackagedRulesFolder[] = "/usr/share/quorate/monitoring";
// Lines of a job in prometheus.yml. Grafana assumes this interval, and takes rates over four of them. With
// Prometheus's default of a minute, that range has a single sample.
inline constexpr char kScrapeInterval[] = "    scrape_interval: 15s\n";
inline constexpr char kTargetFiles[] = "    file_sd_configs:\n      - files: [";
inline constexpr char kMemberList[] = "ETCD_INITIAL_CLUSTER=";
inline constexpr int64_t kBackupMetricsPort = 2382;

std::string environment_name(const Holder& holder);
std::string environment(const Record& record, const Holder& holder);

// Returns the lines of a holder's environment that differ between two records, and puts them into `file`,
// except in place of a line that the operator has edited. A variable that is gone gets an empty value.
// The member list stays: founders derive the cluster's ID from it, by which others notice that one was wiped.
std::vector<std::string> update_environment(const Record& before, const Record& after, size_t holder,
                                            std::string* file);

// The lines that a restore of the primary cluster needs, among them its current members.
std::string restore_environment(const Record& record);

std::string job_of(const std::string& cluster);
// prometheus.yml, and a list of targets for each of its jobs.
Files prometheus_files(const Record& record);
// The contents of kRulesFile.
std::string alert_rules();

}  // namespace quorate::ctl::setup
