#include "tools/ctl/setup/settings.h"

#include <sstream>

#include "tools/ctl/text.h"

namespace quorate::ctl::setup {
namespace {

std::string listen_address(const std::string& host, int64_t port) {
  return host_and_port(is_ip_address(host) ? host : "0.0.0.0", port);
}

std::string standby_lines(const Record& record, const std::string& cluster) {
  const std::string source =
      record.standbys.contains(cluster) ? record.endpoints(record.standbys.at(cluster)) : "";
  if (source.empty()) return "";
  return "\nQUORATE_STANDBY_OF=" + source + "\nQUORATE_STANDBY_TRUSTED_CA_FILE=" + kMemberFolder +
         "/ca.crt\nQUORATE_STANDBY_CERT_FILE=" + kMemberFolder +
         "/standby.crt\nQUORATE_STANDBY_KEY_FILE=" + kMemberFolder + "/standby.key\n";
}

std::string member_environment(const Record& record, const Holder& member) {
  std::ostringstream text;
  text << "# /etc/default/quorate. If a variable is set twice, the later line wins.\n"
       << "ETCD_NAME=" << member.name << "\nETCD_INITIAL_CLUSTER=" << record.initial_cluster(member.cluster)
       << "\nETCD_INITIAL_CLUSTER_STATE=" << (member.is_founder ? "new" : "existing")
       << "\nETCD_INITIAL_CLUSTER_TOKEN=" << record.token
       << (member.cluster == kFirstCluster ? "" : "-" + member.cluster)
       << "\nETCD_LISTEN_CLIENT_URLS=https://" << listen_address(member.host, member.client_port)
       << "\nETCD_ADVERTISE_CLIENT_URLS=" << member.url(member.client_port)
       << "\nETCD_LISTEN_PEER_URLS=https://" << listen_address(member.host, member.peer_port)
       << "\nETCD_INITIAL_ADVERTISE_PEER_URLS=" << member.url(member.peer_port) << "\n";
  if (member.metrics_port != 0)
    text << "# Metrics and probes, without TLS or a login.\nETCD_LISTEN_METRICS_URLS=http://"
         << listen_address(member.host, member.metrics_port) << "\n";
  if (is_ip_address(member.host))
    text << "# Connect to the others from the address in the "
            "certificate.\nETCD_FEATURE_GATES=SetMemberLocalAddr=true\n";
  text << "\n# Size these two for your data: docs/operate/sizing.md.\n"
          "ETCD_AUTO_COMPACTION_RETENTION=1h\nETCD_QUOTA_BACKEND_BYTES=8GiB\n\n"
          "ETCD_CLIENT_CERT_AUTH=true\nETCD_PEER_CLIENT_CERT_AUTH=true\n";
  constexpr std::pair<const char*, const char*> kFiles[] = {{"ETCD_CERT_FILE", "server.crt"},
                                                            {"ETCD_KEY_FILE", "server.key"},
                                                            {"ETCD_TRUSTED_CA_FILE", "ca.crt"},
                                                            {"ETCD_CLIENT_CRL_FILE", "revoked.crl"},
                                                            {"ETCD_PEER_CERT_FILE", "peer.crt"},
                                                            {"ETCD_PEER_KEY_FILE", "peer.key"},
                                                            {"ETCD_PEER_TRUSTED_CA_FILE", "peer-ca.crt"},
                                                            {"ETCD_PEER_CRL_FILE", "revoked.crl"},
                                                            {"QUORATE_LIMITS_FILE", "limits.toml"}};
  for (const auto& [variable, file] : kFiles) text << variable << "=" << kMemberFolder << "/" << file << "\n";
  if (member.gets_root_password())
    text << "ETCD_ROOT_PASSWORD_FILE=" << kMemberFolder << "/" << kRootPasswordFile << "\n";
  return text.str() + standby_lines(record, member.cluster);
}

std::string client_environment(const Record& record) {
  return "# Read this file with `source`, in bash or zsh.\nexport ETCDCTL_ENDPOINTS='" +
         record.endpoints(record.primary) +
         R"sh('
quorate_folder=$(dirname -- "$(realpath -- "${BASH_SOURCE:-$0}")")
export ETCDCTL_CACERT="$quorate_folder/ca.crt"
export ETCDCTL_CERT="$quorate_folder/client.crt"
export ETCDCTL_KEY="$quorate_folder/client.key"
)sh";
}

std::string backup_environment(const Record& record, const Holder& service) {
  std::ostringstream text;
  text << "# /etc/default/quorate-backup. For S3, change --to, and add the AWS_* variables.\n"
       << "BACKUP_FLAGS=\"--to=/var/lib/quorate-backup --key-file=" << kBackupFolder << "/backup.key"
       << " --metrics-addr=" << listen_address(service.backup_host, kBackupMetricsPort) << "\"\n"
       << "ETCDCTL_ENDPOINTS=" << record.endpoints(record.primary) << "\n"
       << "ETCDCTL_CACERT=" << kBackupFolder << "/ca.crt\n"
       << "ETCDCTL_CERT=" << kBackupFolder << "/client.crt\n"
       << "ETCDCTL_KEY=" << kBackupFolder << "/client.key\n";
  return text.str();
}

// The first line that sets each variable, by its text up to and including "=".
std::map<std::string, std::string> assignments(const std::string& text) {
  std::map<std::string, std::string> lines;
  for (const std::string& line : split(text, '\n')) {
    if (!line.starts_with('#') && line.find('=') != line.npos)
      lines.emplace(line.substr(0, line.find('=') + 1), trimmed(line));
  }
  return lines;
}

// Appends if `old_line` is empty.
void replace_line(const std::string& old_line, const std::string& new_line, std::string* file) {
  if (old_line.empty())
    file->append(file->ends_with('\n') ? "" : "\n").append(new_line).append("\n");
  else
    file->replace(("\n" + *file).find("\n" + old_line), old_line.size(), new_line);
}

}  // namespace

std::string environment_name(const Holder& holder) {
  return holder.is_member() ? "quorate.env" : holder.is_backup() ? "quorate-backup.env" : "quoratectl.env";
}

std::string environment(const Record& record, const Holder& holder) {
  if (holder.is_member()) return member_environment(record, holder);
  return holder.is_backup() ? backup_environment(record, holder) : client_environment(record);
}

std::vector<std::string> update_environment(const Record& before, const Record& after, size_t holder,
                                            std::string* file) {
  auto old_lines = assignments(environment(before, before.holders.at(holder)));
  auto new_lines = assignments(environment(after, after.holders.at(holder)));
  auto file_lines = assignments(*file);
  for (const auto& [variable, line] : old_lines) new_lines.emplace(variable, variable);
  std::vector<std::string> changed;
  for (const auto& [variable, line] : new_lines) {
    if (line == old_lines[variable] || variable == kMemberList) continue;
    changed.push_back(line);
    const std::string& present = file_lines[variable];
    if (present.empty() || present == variable || present == old_lines[variable])
      replace_line(present, line, file);
  }
  return changed;
}

std::string restore_environment(const Record& record) {
  std::string text = "# For a restore, append this to /etc/default/quorate on every member.\n";
  text += kMemberList + record.initial_cluster(record.primary) + "\n";
  // A promoted standby must not follow its old source again.
  if (record.standbys.contains(record.primary))
    for (const char* name : {"OF", "TRUSTED_CA_FILE", "CERT_FILE", "KEY_FILE"})
      text.append("QUORATE_STANDBY_").append(name).append("=\n");
  return text;
}

// The alert rules select the jobs by "quorate" and "backup", and etcd's dashboard by "etcd".
std::string job_of(const std::string& cluster) {
  return cluster == kFirstCluster ? "quorate-etcd" : "quorate-etcd-" + cluster;
}

Files prometheus_files(const Record& record) {
  std::map<std::string, std::vector<std::string>> jobs = {{"backup", {}}};
  for (const std::string& cluster : record.clusters()) {
    std::vector<std::string>& targets = jobs[job_of(cluster)];
    for (const Holder& one : record.members(cluster))
      if (one.metrics_port != 0) targets.push_back(json_quote(host_and_port(one.host, one.metrics_port)));
  }
  for (const Holder& one : record.holders) {
    if (one.is_backup() && one.revoked_at == 0)
      jobs["backup"].push_back(json_quote(host_and_port(one.backup_host, kBackupMetricsPort)));
  }
  Files files;
  std::ostringstream config;
  config << "rule_files:\n  - " << kPrometheusFolder << "/" << kRulesFile << "\nscrape_configs:\n";
  for (const auto& [job, targets] : jobs) {
    config << "  - job_name: " << job << "\n"
           << kScrapeInterval << kTargetFiles << kPrometheusFolder << "/" << job << ".json]\n";
    files[job + ".json"] = R"([{"targets": [)" + join(targets, ", ") + "]}]\n";
  }
  files["prometheus.yml"] = config.str();
  return files;
}

std::string alert_rules() {
  static constexpr char kRules[] =
#include "prometheus_alerts.inc"
      ;
  return kRules;
}

}  // namespace quorate::ctl::setup
