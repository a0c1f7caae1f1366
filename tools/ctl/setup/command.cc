#include "tools/ctl/setup/command.h"

#include <algorithm>
#include <array>
#include <ctime>

#include "tools/ctl/commands.h"
#include "tools/ctl/setup/files.h"
#include "tools/ctl/setup/instructions.h"
#include "tools/ctl/setup/inventory.h"
#include "tools/ctl/setup/renewal.h"
#include "tools/ctl/setup/request.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::setup {
namespace {

// Whether the call names all founders of the member's cluster. Otherwise a named founder is being replaced,
// as is the only founder of a cluster that has grown.
bool is_founding(const Record& record, const Request& request, const Holder& member) {
  std::vector<Holder> founders = record.members(member.cluster);
  const size_t others = std::erase_if(founders, [](const Holder& one) { return !one.is_founder; });
  return member.is_founder && (founders.size() > 1 || others == 0) &&
         std::ranges::all_of(founders, [&](const Holder& one) { return request.named.contains(one.name); });
}

bool is_service(const Holder& holder) { return holder.is_member() || holder.is_backup(); }

// Returns the playbooks that carry out the request, with their arguments.
std::vector<std::string> playbook_runs(Record& record, const Request& request, const Changes& changes,
                                       bool founds_cluster) {
  std::vector<std::string> runs;
  bool delivers =
      std::ranges::any_of(changes.lines, [](const auto& one) { return is_service(one.second[0]); });
  for (const Holder* holder : record.active()) {
    const bool is_named = request.named.contains(holder->name);
    if (!is_service(*holder) || (!is_named && !request.reissued.contains(holder->name))) continue;
    delivers = true;
    if (!is_named || !holder->is_member()) continue;
    if (founds_cluster) return {"deploy.yml -e quorate_create=" + holder->cluster};
    const auto is_predecessor = [&](const Holder& one) {
      return one.revoked_at != 0 && one.name == holder->name && one.cluster == holder->cluster;
    };
    if (std::ranges::any_of(record.holders, is_predecessor))
      runs.push_back("replace.yml -e quorate_replace=" + holder->name);
  }
  if (runs.empty() && delivers) runs.emplace_back("deploy.yml");
  return runs;
}

void add(Directory& directory, const Arguments& arguments, bool is_new) {
  const Request request = apply_request(arguments, &directory.record());
  const Changes changes = directory.update_settings();
  directory.save();
  const auto runs = playbook_runs(directory.record(), request, changes, is_new || request.founds_cluster);
  // The playbooks do not move a member.
  if (!runs.empty() && !arguments.boolean("move")) explain_playbook(directory, kTakesAllSteps, runs, is_new);
  std::vector<Holder> founders, joiners, clients;
  std::vector<Holder*> reissued;
  for (Holder* holder : directory.record().active()) {
    const bool is_named = request.named.contains(holder->name);
    const bool is_written = is_named && directory.write_folder(*holder);
    if (!is_written && request.reissued.contains(holder->name))
      reissued.push_back(holder);
    else if (!is_written && is_named)
      print_line({directory.folder_of(*holder), " exists, and its certificates are unchanged."});
    if (is_named && is_founding(directory.record(), request, *holder))
      founders.push_back(*holder);
    else if (is_named)
      (holder->is_member() ? joiners : clients).push_back(*holder);
  }
  if (arguments.boolean("move")) {
    const Holder& member = holder_named(directory.record(), split(arguments.operands[0], '=')[0]);
    print_line(
        {"If its cluster has started already, run this there, and then stop and move the member:\n  "
         "quoratectl member update ",
         member.name, " --peer-urls=", member.url(member.peer_port)});
  }
  renew(directory, reissued);
  if (!joiners.empty()) explain_members(directory, joiners, false);
  if (!founders.empty() && !is_new && !request.founds_cluster)
    print(
        "If this cluster has ever started, see docs/operate/members.md to replace a member, or "
        "docs/operate/recovery.md if it has lost its majority.\nOnly if this cluster has never started:\n");
  if (!founders.empty()) explain_members(directory, founders, true);
  for (const Holder& client : clients) explain_client(directory, client);
  if (!founders.empty()) explain_end_of_founding(founders);
  explain_changes(directory, changes);
  if (request.named.empty() && reissued.empty() && changes.lines.empty())
    print("No member's settings have changed.\n");
}

std::vector<Holder*> holders_named(Record& record, const std::vector<std::string>& names) {
  std::vector<Holder*> holders;
  holders.reserve(names.size());
  for (const std::string& name : names) holders.push_back(&holder_named(record, name));
  return holders;
}

void revoke(Directory& directory, const std::vector<Holder*>& holders) {
  for (Holder* holder : holders) holder->revoked_at = std::time(nullptr);
  const Changes changes = directory.update_settings();
  directory.revoke(holders);
  explain_playbook(directory,
                   "That delivers the files and settings below to the members and the backup service. Take "
                   "the other steps yourself.");
  explain_revocation(directory, holders);
  explain_changes(directory, changes);
}

void choose_primary(Directory& directory, const std::string& cluster) {
  Record& record = directory.record();
  if (record.members(cluster).empty())
    throw Failure(kError,
                  go_quote(cluster) + " has no members; the clusters are " + join(record.clusters(), ", "));
  directory.set_primary(cluster);
  const Changes changes = directory.update_settings();
  directory.save();
  explain_playbook(directory,
                   "That delivers the settings below to the members and the backup service. After the "
                   "promotion, it also stops and disables the old members. Take the other steps yourself.");
  print_line(
      {"Clients, new members and new standbys now use ", cluster, ". Only `standby promote` promotes it."});
  explain_changes(directory, changes);
  for (const std::string& former : record.former_primaries()) explain_retirement(record, former);
}

enum class Action : uint8_t { kAdd, kRenew, kRenewAll, kRevoke, kChangeCa, kChoosePrimary };

Action action_of(const Arguments& arguments) {
  std::vector<Action> actions;
  if (!arguments.operands.empty() || !arguments.list("client").empty() ||
      std::ranges::any_of(std::array{"backup", "metrics-port", "san", "standby", "move"},
                          [&](const char* flag) { return arguments.given(flag); }))
    actions.push_back(Action::kAdd);
  if (!arguments.list("renew").empty()) actions.push_back(Action::kRenew);
  if (arguments.boolean("renew-all")) actions.push_back(Action::kRenewAll);
  if (!arguments.list("revoke").empty()) actions.push_back(Action::kRevoke);
  if (arguments.given("change-ca") || arguments.given("only")) actions.push_back(Action::kChangeCa);
  if (arguments.given("primary")) actions.push_back(Action::kChoosePrimary);
  if (actions.size() == 1) return actions[0];
  // A bare call updates the alert rules. One with `--revoke=$UNSET` must not pass for that.
  const auto is_given = [&](const Flag& flag) { return flag.name != "dir" && arguments.given(flag.name); };
  if (actions.empty() && std::ranges::none_of(arguments.command->flags, is_given)) return Action::kAdd;
  throw Failure(kBadArguments,
                "do one thing at a time: name members or a --client, or --renew, --revoke, --change-ca or "
                "choose the --primary");
}

int run(const Arguments& arguments) {
  const std::string& path = arguments.text("dir");
  if (path.empty()) throw Failure(kBadArguments, "--dir is empty; name a directory");
  const bool is_new = !Directory::has_cluster(path);
  if (is_new && (arguments.operands.empty() || arguments.boolean("move")))
    throw Failure(kBadArguments,
                  "there is no cluster in " + go_quote(path) +
                      "; name its --dir, or the members of a new one: setup n1=10.0.0.1 n2=...");
  const Action action = action_of(arguments);
  Record first;
  if (is_new) apply_request(arguments, &first);  // a mistake must leave no directory behind

  Directory directory(path, first, static_cast<int>(number_between(arguments, "days", 1, 3650)));
  Record& record = directory.record();
  if (is_new)
    print_line({"Created a new cluster in ", path,
                ". Keep that folder safe: it has the CAs' keys. Its .gitignore keeps all keys out of Git."});
  explain_withdrawn_password(directory.withdraw_root_password());
  explain_limits(directory, update_limits(directory.path(), record));
  switch (action) {
    case Action::kAdd:
      add(directory, arguments, is_new);
      break;
    case Action::kRenew:
    case Action::kRenewAll: {
      const std::vector<Holder*> holders =
          action == Action::kRenew ? holders_named(record, arguments.list("renew")) : record.active();
      if (std::ranges::any_of(holders, [](const Holder* one) { return is_service(*one); }))
        explain_playbook(directory);
      renew(directory, holders);
      break;
    }
    case Action::kRevoke:
      revoke(directory, holders_named(record, arguments.list("revoke")));
      break;
    case Action::kChangeCa:
      change_ca(directory, arguments.text("change-ca"), arguments.text("only"));
      break;
    case Action::kChoosePrimary:
      choose_primary(directory, arguments.text("primary"));
      break;
  }
  write_files(directory.path(), {{"restore.env", restore_environment(record)}});
  if (!directory.update_inventory())
    print_error("Warning: " + directory.path() + "/" + kInventoryFolder +
                " is not from setup; to use the playbooks, move it away, and run setup again\n");
  if (directory.update_rules()) explain_rules(directory, is_new);
  for (const std::string& warning : directory.authorities().warnings())
    print_error("Warning: " + warning + "\n");
  return 0;
}

}  // namespace

Command command() {
  using enum FlagType;
  return {
      "setup",
      "[NAME=HOST...]",
      0,
      kAnyNumber,
      "Write the certificates and settings of a secured cluster",
      "The first call writes a folder for each member, the administrator and Prometheus. Later calls add to "
      "them, renew or revoke. Every call, also one without arguments, updates the alert rules, the "
      "inventory for Ansible, and the members' copies of limits.toml. It only "
      "writes files, and prints what to copy or change where.",
      "quoratectl setup n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3\n"
      "quoratectl setup --client=app\n"
      "quoratectl setup --san=db.example.com,n1=db1.example.com\n"
      "quoratectl setup --standby=dr s1=10.0.1.1 s2=10.0.1.2 s3=10.0.1.3\n"
      "quoratectl setup --renew-all\n"
      "quoratectl setup --revoke=app",
      {{"dir", kPath, "quorate-cluster", "Directory of the cluster's files"},
       {"client", kList, "", "Users to issue a client certificate for"},
       {"backup", kString, "", "Write a folder for the backup service, which runs on this host"},
       {"standby", kString, "", "Name of the standby cluster that the named members belong to"},
       {"primary", kString, "", "Cluster that clients use from now on: a standby's name, or main"},
       {"move", kBool, "", "Give the named member a new address"},
       {"san", kList, "", "Add HOST to all members' certificates, or NAME=HOST to one's; empty: remove all"},
       {"renew", kList, "", "Members and clients whose certificates to renew"},
       {"renew-all", kBool, "", "Renew all certificates"},
       {"revoke", kList, "", "Members and clients whose certificates to revoke"},
       {"change-ca", kString, "", "Take this stage of changing to new CAs", 0, "trust issue retire"},
       {"only", kString, "", "With --change-ca: only the CA of this port", 0, "client peer"},
       {"days", kInt, "365", "Days for which new certificates are valid, up to 3650"},
       {"client-port", kInt, "2379", "Client port of the named members"},
       {"peer-port", kInt, "2380", "Peer port of the named members"},
       {"metrics-port", kInt, "",
        "Port for metrics and probes, which needs no login, of the named members or else of all; 0: none "
        "(default: as the other members, or 2381 with the default ports)"}},
      run};
}

}  // namespace quorate::ctl::setup
