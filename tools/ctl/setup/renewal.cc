#include "tools/ctl/setup/renewal.h"

#include <algorithm>

#include "tools/ctl/commands.h"
#include "tools/ctl/setup/instructions.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::setup {
namespace {

enum class Stage : uint8_t { kTrust, kIssue, kRetire };
using CaNames = std::set<std::string>;

Stage parse_stage(const std::string& text) {
  if (text == "trust") return Stage::kTrust;
  if (text == "issue") return Stage::kIssue;
  if (text == "retire") return Stage::kRetire;
  throw Failure(kBadArguments, "--change-ca takes the stages trust, issue and retire, in this order");
}

// The later stages take the CAs whose change is under way, or else repeat the last stage.
CaNames select_cas(const Record& record, Stage stage, const std::string& only) {
  if (!only.empty() && only != "client" && only != "peer")
    throw Failure(kBadArguments, "--only must be client or peer");
  CaNames all, changing, changed;
  for (const std::string& ca : record.cas()) {
    if (only == (ca == kClientCa ? "peer" : "client")) continue;
    const Generations generations = record.generations(ca);
    all.insert(ca);
    if (generations.newest > 1) (generations.oldest < generations.newest ? changing : changed).insert(ca);
  }
  if (stage == Stage::kTrust) return all;
  if (!changing.empty()) return changing;
  if (stage == Stage::kRetire && !changed.empty()) return changed;
  throw Failure(kError, "no change of a CA is under way; begin with --change-ca=trust");
}

bool uses_ca(const Holder& holder, const std::string& ca) {
  return ca == kClientCa || (holder.is_member() && ca == peer_ca_of(holder.cluster));
}

void advance(Record& record, const std::string& ca, Stage stage) {
  Generations& generations = record.changed_cas[ca];
  if (stage == Stage::kTrust) {
    if (generations.oldest < generations.issuing)
      throw Failure(kError, "the last change of a CA is unfinished; end it with --change-ca=retire");
    generations.newest = generations.issuing + 1;
  } else if (stage == Stage::kIssue) {
    generations.issuing = generations.newest;
  } else {
    for (const Holder* holder : record.active()) {
      if (uses_ca(*holder, ca) && !holder->serials.contains(generation_name(ca, generations.newest)))
        throw Failure(kError,
                      holder->name + " has no certificate from the new CA; run --change-ca=issue first");
    }
    generations.oldest = generations.issuing = generations.newest;
  }
}

void explain_check(const Record& record, const std::string& cluster, const CaNames& cas, Stage stage) {
  if (record.members(cluster).empty() || !(cas.contains(kClientCa) || cas.contains(peer_ca_of(cluster))))
    return;
  print_line({"Check on ", names_of(record.members(cluster)), " that each of these prints ",
              stage == Stage::kRetire ? "nothing:" : "a line:"});
  const auto check = [&](const std::string& ca, const char* bundle, const char* certificate) {
    if (!cas.contains(ca)) return;
    const int generation = record.generations(ca).newest - (stage == Stage::kRetire ? 1 : 0);
    print_line({"  openssl storeutl -noout -text ", kMemberFolder, "/",
                stage == Stage::kIssue ? certificate : bundle, " | grep 'Issuer.*",
                generation_name(ca, generation), " ", record.token, "'"});
  };
  check(kClientCa, "ca.crt", "server.crt");
  check(peer_ca_of(cluster), "peer-ca.crt", "peer.crt");
  print_line({"Check here that nothing needs attention:\n  ETCDCTL_ENDPOINTS='", record.endpoints(cluster),
              "' quoratectl status"});
}

// Once the old CA is retired, a client that still has its old certificate is locked out.
void explain_clients(const Directory& directory, const std::vector<Holder*>& holders) {
  std::string folders;
  for (const Holder* holder : holders)
    if (!holder->is_member() && !holder->is_backup()) folders += "  " + directory.folder_of(*holder) + "\n";
  if (!folders.empty())
    print(
        "Deliver these folders to their clients before --change-ca=retire, which locks out those that lack "
        "them:\n" +
        folders);
}

void explain_next(Stage stage, bool affects_clients, const std::string& only) {
  if (stage == Stage::kRetire)
    return print(
        "The checks cannot see open connections, which outlast the old CA. If its key has leaked, restart "
        "the members one at a time. The old keys and revocations stay in the folder ca.\n");
  const bool is_first = stage == Stage::kTrust;
  if (affects_clients)
    print_line({"The checks cannot see the clients. Restart those that read their ",
                is_first ? "CA" : "certificate",
                " only once, or their next connection fails after the next stage."});
  print_line({"When all machines are done, go on with --change-ca=", is_first ? "issue" : "retire",
              only.empty() ? "" : " --only=" + only, "."});
}

}  // namespace

void renew(Directory& directory, const std::vector<Holder*>& holders) {
  bool has_new_keys = false;
  for (Holder* holder : holders) {
    // A folder that was given away is written again, with new keys.
    const bool is_new = directory.write_folder(*holder);
    has_new_keys = has_new_keys || (is_new && (holder->is_member() || holder->is_backup()));
    if (!is_new) directory.renew(*holder);
    print_line({"Renewed. Copy ", directory.folder_of(*holder),
                is_new ? "/*.crt and the new *.key to " : "/*.crt to ", machine_of(*holder), "."});
  }
  explain_install(holders, has_new_keys ? "*.crt *.key" : "*.crt");
}

void change_ca(Directory& directory, const std::string& stage_name, const std::string& only) {
  Record& record = directory.record();
  const Stage stage = parse_stage(stage_name);
  const CaNames cas = select_cas(record, stage, only);
  for (const std::string& ca : cas) advance(record, ca, stage);
  directory.save();
  explain_playbook(directory);
  std::vector<Holder*> holders = record.active();
  std::erase_if(holders, [&](const Holder* holder) {
    return std::ranges::none_of(cas, [&](const std::string& ca) { return uses_ca(*holder, ca); });
  });
  for (const Holder* holder : holders) {
    const std::string folder =
        directory.write_bundles(*holder);  // at each stage, in case one was interrupted
    if (stage != Stage::kIssue) print_line({"Copy ", folder, "/*.crt to ", machine_of(*holder), "."});
  }
  if (stage == Stage::kIssue)
    renew(directory, holders);
  else
    explain_install(holders, "*.crt");
  for (const std::string& cluster : record.clusters()) explain_check(record, cluster, cas, stage);
  if (stage == Stage::kIssue) explain_clients(directory, holders);
  explain_next(stage, cas.contains(kClientCa), only);
}

}  // namespace quorate::ctl::setup
