#include "tools/ctl/setup/instructions.h"

#include <algorithm>
#include <cctype>
#include <cstring>
#include <filesystem>

#include "tools/ctl/setup/inventory.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::setup {
namespace {

std::string shell_word(const std::string& text) { return "'" + join(split(text, '\''), R"('\'')") + "'"; }

// Those of this installation. The playbooks are a package of their own, so they may be in /usr instead.
std::string playbook_folder() {
  std::error_code error;
  const std::filesystem::path prefix =
      std::filesystem::read_symlink("/proc/self/exe", error).parent_path().parent_path();
  const std::string folder = prefix / "share/quorate/ansible";
  if (error || !std::filesystem::is_directory(folder, error)) return "/usr/share/quorate/ansible";
  const auto is_plain = [](unsigned char c) {
    return std::isalnum(c) != 0 || std::strchr("/._-", c) != nullptr;
  };
  return std::ranges::all_of(folder, is_plain) ? folder : shell_word(folder);
}

void print_member_install(const std::string& files) {
  print_line({"  install -D -m 640 -g quorate -t ", kMemberFolder, " ", files});
}

void print_backup_install(const std::string& files) {
  print_line({"  install -D -m 640 -g quorate-backup -t ", kBackupFolder, " ", files});
}

void print_user(const std::string& name, const std::string& role) {
  print_line(
      {"  quoratectl user add ", name, " --no-password\n  quoratectl user grant-role ", name, " ", role});
}

// A built-in role unlocks methods, and only its permission gives keys.
void print_service_user(const std::string& name, const std::string& role, const std::string& access) {
  print_line({"  quoratectl role add ", role, "\n  quoratectl role grant-permission ", role, " ", access,
              " '' --prefix"});
  print_user(name, role);
  print_line({"Skip `role add` if that role exists. While any member runs 0.10.0 or earlier, also grant ",
              name, " the role root."});
}

void explain_seed(const std::string& cluster) {
  print("A new standby needs a user on its source:\n");
  print_service_user(standby_user_of(cluster), "quorate:standby", "readwrite");
  print(
      "Then save a snapshot of the source:\n"
      "  quoratectl snapshot save backup.db\n"
      "Copy the snapshot to each member, and run there:\n"
      "  install -D -m 640 -g quorate backup.db /var/backups/quorate.db\n"
      "  echo QUORATE_RESTORE_FROM=/var/backups/quorate.db >>/etc/default/quorate\n");
}

void explain_join(const Holder& member) {
  const std::string operands = member.name + " --peer-urls=" + member.url(member.peer_port);
  print_line(
      {"If the cluster has started already, run one of these, and append the variables that it prints to ",
       "/etc/default/quorate:\n", "  quoratectl member add ", operands,
       " --learner\n  quoratectl member replace ", operands});
}

// Not with LoadCredential=, whose copies of the files would miss a renewal.
void explain_backup(const std::string& folder, const Holder& service) {
  print("The backup service needs a user:\n");
  print_service_user(service.name, "quorate:backup", "read");
  print_line({"Copy ", folder, " to ", service.backup_host, ". There, run as root in that folder:\n",
              "  systemd-sysusers --inline 'u quorate-backup -'"});
  print_backup_install("*");
  print_line(
      {"  mv -b ", kBackupFolder, "/quorate-backup.env /etc/default/quorate-backup\n",
       "  systemctl enable --now quorate-backup\nKeep a copy of backup.key: no restore works without it."});
}

void explain_lines(const std::vector<std::string>& lines, const std::vector<Holder>& holders) {
  if (holders[0].is_member()) {
    print_line(
        {"On ", names_of(holders), ", append to /etc/default/quorate, and restart, one member at a time:"});
  } else if (holders[0].is_backup()) {
    print_line({"On ", holders[0].backup_host,
                ", append to /etc/default/quorate-backup, and restart that service:"});
  } else {
    print_line({"Give these endpoints to the clients (", names_of(holders), "):"});
  }
  for (const std::string& line : lines) print_line({"  ", line});
}

}  // namespace

void print_line(const std::vector<std::string>& parts) { print(join(parts, "") + "\n"); }

std::string names_of(const std::vector<Holder>& holders, const std::string& separator) {
  std::vector<std::string> names(holders.size());
  std::ranges::transform(holders, names.begin(), &Holder::name);
  return join(names, separator);
}

std::string machine_of(const Holder& holder) {
  return holder.is_member() ? holder.host : holder.is_backup() ? holder.backup_host : "the client";
}

void explain_members(Directory& directory, const std::vector<Holder>& members, bool founds_cluster) {
  const Record& record = directory.record();
  const std::string& cluster = members[0].cluster;
  for (const Holder& member : members)
    print_line({"Copy ", directory.folder_of(member), " to ", member.host, "."});
  print("There, run as root in that folder:\n");
  print_member_install("*");
  print_line({"  mv ", kMemberFolder, "/quorate.env /etc/default/quorate"});
  const bool needs_seed = members[0].is_founder && cluster != record.primary && cluster != kFirstCluster;
  if (needs_seed) explain_seed(cluster);
  if (cluster != record.primary) {
    print_line(
        {"To administer ", cluster, ":\n  export ETCDCTL_ENDPOINTS=", shell_word(record.endpoints(cluster))});
  }
  if (!founds_cluster) std::ranges::for_each(members, explain_join);
  print("Start it, with an empty data directory:\n  systemctl enable --now --no-block quorate\n");
  if (needs_seed) print("When it serves:\n  sed -i /^QUORATE_RESTORE_FROM=/d /etc/default/quorate\n");
  if (!founds_cluster) {
    print("After `member add`:\n");
    for (const Holder& member : members) print_line({"  quoratectl member promote ", member.name, " --wait"});
  }
  if (members[0].metrics_port == 0)
    print("It has no port for metrics and probes; --metrics-port adds one.\n");
}

void explain_end_of_founding(const std::vector<Holder>& founders) {
  print_line({"Once `quoratectl status` shows a healthy cluster, run as root on ", names_of(founders),
              ". Members that lose their disks then cannot found a second cluster. It needs no restart:\n",
              "  sed -i /^ETCD_INITIAL_CLUSTER_STATE=/s/new/existing/ /etc/default/quorate"});
}

void explain_client(const Directory& directory, const Holder& client) {
  const std::string folder = directory.folder_of(client);
  if (client.is_backup()) return explain_backup(folder, client);
  if (client.name == kAdministrator)
    return print_line({"To administer the cluster:\n  source ", shell_word(folder + "/quoratectl.env"),
                       "\n  quoratectl status"});
  print_line({"Give ", folder, " to the client. It needs a user with a role:"});
  print_user(client.name, "ROLE");
}

void explain_install(const std::vector<Holder*>& holders, const std::string& files) {
  if (std::ranges::any_of(holders, &Holder::is_member)) {
    print("A member reloads these files. There, run as root:\n");
    print_member_install(files);
  }
  if (std::ranges::any_of(holders, &Holder::is_backup)) {
    print("The backup service reloads these files. There, run as root:\n");
    print_backup_install(files);
  }
}

void explain_changes(const Directory& directory, const Changes& changes) {
  for (const auto& [lines, holders] : changes.lines) explain_lines(lines, holders);
  if (changes.has_new_targets)
    print_line({"The ports for metrics and probes need no login, and have no TLS. To scrape them, copy ",
                directory.path(), "/prometheus to Prometheus, and run there:\n  install -D -m 644 -t ",
                kPrometheusFolder, " *.json"});
  if (changes.has_new_jobs)
    print_line({"Add what is new in ", directory.path(),
                "/prometheus/prometheus.yml to Prometheus's configuration."});
}

void explain_withdrawn_password(const std::vector<Holder>& members) {
  if (members.empty()) return;
  print_line({"The folders of ", names_of(members), " had root's password, which a standby does not need. ",
              "Run deploy.yml, or run this as root on their machines, in this order. It needs no restart:\n",
              "  sed -i /^ETCD_ROOT_PASSWORD_FILE=/d /etc/default/quorate\n  rm -f ", kMemberFolder, "/",
              kRootPasswordFile, "\nThen change that password:\n  quoratectl user passwd root"});
}

void explain_limits(const Directory& directory, const LimitsUpdate& update) {
  const std::string file = directory.path() + "/" + kLimitsFile;
  if (update.is_adopted)
    print_line(
        {"The members' limits agree, and are now in ", file,
         ". From now on, edit only that file. Add to it any limits that you have set only on the machines."});
  if (update.has_changed) {
    print_line({"The members' folders now have a copy of ", file,
                ". Unless the members have it already, run ",
                "deploy.yml, or copy it to each, also of a standby, and run there as root:"});
    print_member_install(kLimitsFile);
  }
  if (update.is_lost)
    print_error("Warning: " + file +
                " is missing, and the copies in the members' folders may be older. Put it back, or copy "
                "/etc/quorate/member/limits.toml from a member\n");
  if (update.differing.empty()) return;
  print_error("Warning: these files differ from " + (std::filesystem::exists(file) ? file : "each other") +
              ", and are left alone: " + join(update.differing, ", ") + ". To give all members the same " +
              "limits, put those into " + file + ", delete these files, and run setup again" +
              (std::filesystem::exists(file) ? "\n" : ". Until then, a new member gets no limits\n"));
}

void explain_rules(const Directory& directory, bool is_first_call) {
  const std::string old_rules = directory.path() + "/prometheus/" + kOldRulesFile;
  if (std::filesystem::exists(old_rules))
    print_line({"The earlier alert rules, with any edits of yours, are in ", old_rules});
  print_line({"To load the alert rules, copy ", directory.path(),
              "/prometheus to Prometheus, and run there:\n", "  install -D -m 644 -t ", kPrometheusFolder,
              " ", kRulesFile});
  if (!is_first_call)
    print_line({"  sed -i 's|", kPackagedRulesFolder, "/", kRulesFile, "|", kPrometheusFolder, "/",
                kRulesFile, "|' /etc/prometheus/prometheus.yml"});
  print_line({"Check that this finds the rules in ", kPrometheusFolder, ", and then reload Prometheus:\n",
              "  promtool check config /etc/prometheus/prometheus.yml"});
}

void explain_retirement(const Record& record, const std::string& cluster) {
  const std::vector<Holder> members = record.members(cluster);
  if (members.empty()) return;
  print(
      "After the promotion, save a snapshot and keep it. A backup agent pauses for a minute when it moves to "
      "another cluster, and only "
      "this snapshot has the revisions of that time:\n  quoratectl snapshot save promotion.db\n");
  print_line({"Then run as root on ", names_of(members), ":\n  systemctl disable --now quorate"});
  print_line(
      {"Once all of them are down for good, revoke them. That also removes them from Prometheus's targets:\n "
       " quoratectl setup --revoke=",
       names_of(members, ",")});
  print_line(
      {"QuorateQuorumLost fires for a day after a cluster's last scrape. To silence it:\n  amtool silence "
       "add --duration=25h --comment=retired job=",
       job_of(cluster)});
}

void explain_playbook(const Directory& directory, const std::string& effect,
                      const std::vector<std::string>& runs, bool needs_package) {
  const std::string inventory = directory.path() + "/" + kInventoryFolder;
  print_line({"With Ansible (docs/operate/playbooks.md), ",
              needs_package ? "name the package in " + inventory + "/" + kVariablesFile + ", and " : "",
              "run:"});
  for (const std::string& run : runs)
    print_line({"  ansible-playbook -i ", shell_word(inventory), " ", playbook_folder(), "/", run});
  print_line({effect});
}

void explain_revocation(const Directory& directory, const std::vector<Holder*>& holders) {
  print_line({"The revocation takes effect when every member, also of a standby, has ", directory.path(),
              "/revoked.crl. There, run as root:"});
  print_member_install("revoked.crl");
  if (std::ranges::any_of(holders, &Holder::is_member))
    print(
        "Clients read no revocation list. Stop the revoked member, and `member remove` or `member replace` "
        "it. deploy.yml does neither.\n");
  if (std::ranges::any_of(holders,
                          [](const Holder* one) { return one->is_member() || one->gets_root_password(); }))
    print(
        "That folder may also have held root's password. If it may have leaked:\n  quoratectl user passwd "
        "root\n");
}

}  // namespace quorate::ctl::setup
