#include "tools/ctl/setup/command.h"

#include <algorithm>
#include <array>

#include "tools/ctl/commands.h"
#include "tools/ctl/setup/directory.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::setup {
namespace {

void print_line(const std::vector<std::string>& parts) { print(join(parts, "") + "\n"); }

void print_install(const std::string& files) {
  print_line({"  install -D -m 640 -g quorate -t ", kInstalledFolder, " ", files});
}

std::string shell_word(const std::string& text) { return "'" + join(split(text, '\''), R"('\'')") + "'"; }

int64_t number_up_to(const Arguments& arguments, const std::string& flag, int64_t max) {
  const int64_t number = arguments.integer(flag);
  if (number >= 1 && number <= max) return number;
  throw Failure(kBadArguments, "--" + flag + " must be from 1 to " + std::to_string(max));
}

// Asking for the same holder again is no error.
void add_holder(const Holder& wanted, Record* record) {
  for (const Holder* other : record->active()) {
    const bool shares_host = other->host == wanted.host;
    if (other->name == wanted.name) {
      if (shares_host && other->client_port == wanted.client_port && other->peer_port == wanted.peer_port)
        return;
      throw Failure(kError,
                    "the name " + wanted.name + " is taken by " +
                        (other->is_member() ? "the member at " + other->url(other->peer_port) : "a client") +
                        "; choose another, or --revoke it first");
    }
    if (wanted.is_member() && shares_host &&
        (other->client_port == wanted.client_port || other->peer_port == wanted.peer_port))
      throw Failure(kError, wanted.name + " has the address of " + other->name +
                                "; give each member its own. For a trial on one machine, use local-cluster");
  }
  record->holders.push_back(wanted);
}

std::vector<Holder> read_holders(const Arguments& arguments, bool is_new) {
  const int64_t client_port = number_up_to(arguments, "client-port", UINT16_MAX);
  const int64_t peer_port = number_up_to(arguments, "peer-port", UINT16_MAX);
  if (client_port == peer_port) throw Failure(kBadArguments, "--client-port and --peer-port must differ");
  Record wanted;
  if (is_new) add_holder({kAdministrator}, &wanted);
  for (const std::string& operand : arguments.operands) {
    Holder member = parse_member(operand, client_port, peer_port);
    member.is_founder = is_new;
    add_holder(member, &wanted);
  }
  for (const std::string& name : arguments.list("client")) add_holder(parse_client(name), &wanted);
  return wanted.holders;
}

void explain_members(Directory& directory, const std::vector<Holder>& members) {
  for (const Holder& member : members)
    print_line({"Copy ", directory.folder_of(member), " to ", member.host, "."});
  print("There, run as root in that folder:\n");
  print_install("*");
  print_line({"  mv ", kInstalledFolder, "/quorate.env /etc/default/quorate"});
  for (const Holder& member : members) {
    if (member.is_founder) continue;
    const std::string operands = member.name + " --peer-urls=" + member.url(member.peer_port);
    print_line({"Then run one of these, and append the variables that it prints to /etc/default/quorate:\n",
                "  quoratectl member add ", operands, " --learner\n  quoratectl member replace ", operands});
  }
  print("Start it:\n  systemctl enable --now --no-block quorate\n");
  if (!std::ranges::all_of(members, &Holder::is_founder))
    print_line({"Put these endpoints into each quoratectl.env, and give them to all clients: ",
                directory.record().endpoints()});
}

void explain_client(const Directory& directory, const Holder& client) {
  const std::string folder = directory.folder_of(client);
  if (client.name == kAdministrator)
    return print_line({"To administer the cluster:\n  source ", shell_word(folder + "/quoratectl.env"),
                       "\n  quoratectl status"});
  print_line({"Give ", folder, " to the client. It needs a user with a role:\n  quoratectl user add ",
              client.name, " --no-password\n  quoratectl user grant-role ", client.name, " ROLE"});
}

void add(Directory& directory, const std::vector<Holder>& wanted) {
  for (const Holder& holder : wanted) add_holder(holder, &directory.record());
  std::vector<Holder> members, clients;
  for (Holder* holder : directory.record().active()) {
    const bool is_wanted = std::ranges::count(wanted, holder->name, &Holder::name) != 0;
    // An interrupted first call may have left the administrator without a folder.
    const bool is_implied =
        holder->name == kAdministrator && std::ranges::any_of(wanted, [&](const Holder& one) {
          return directory.record().find(one.name)->is_founder;
        });
    if (!is_wanted && !is_implied) continue;
    if (!directory.write_folder(*holder))
      print_line({directory.folder_of(*holder), " exists, and is unchanged."});
    (holder->is_member() ? members : clients).push_back(*holder);
  }
  if (!members.empty()) explain_members(directory, members);
  for (const Holder& client : clients) explain_client(directory, client);
}

std::vector<Holder*> holders_named(Record& record, const std::vector<std::string>& names) {
  std::vector<std::string> known;
  for (const Holder* holder : record.active()) known.push_back(holder->name);
  std::vector<Holder*> holders;
  for (const std::string& name : names) {
    if (holders.emplace_back(record.find(name)) == nullptr)
      throw Failure(kError, go_quote(name) + " is unknown or revoked; the names are " + join(known, ", "));
  }
  return holders;
}

void renew(Directory& directory, const std::vector<Holder*>& holders) {
  bool has_new_keys = false;
  for (Holder* holder : holders) {
    // A folder that was given away is written again, with new keys.
    const bool is_new = directory.write_folder(*holder);
    has_new_keys = has_new_keys || (is_new && holder->is_member());
    if (!is_new) directory.renew(*holder);
    print_line({"Renewed. Copy ", directory.folder_of(*holder),
                is_new ? "/*.crt and the new *.key to " : "/*.crt to ",
                holder->is_member() ? holder->host : "the client", "."});
  }
  if (std::ranges::none_of(holders, &Holder::is_member)) return;
  print("A member needs no restart. There, run as root:\n");
  print_install(has_new_keys ? "*.crt *.key" : "*.crt");
}

void revoke(Directory& directory, const std::string& path, const std::vector<Holder*>& holders) {
  for (Holder* holder : holders) directory.revoke(*holder);
  print_line(
      {"The revocation takes effect when every member has ", path, "/revoked.crl. There, run as root:"});
  print_install("revoked.crl");
  if (std::ranges::any_of(holders, &Holder::is_member))
    print("Clients read no revocation list. Stop the revoked member, and remove it from their endpoints.\n");
  if (std::ranges::any_of(holders,
                          [](const Holder* one) { return one->is_member() || one->name == kAdministrator; }))
    print("That folder also held root's password. If it may have leaked:\n  quoratectl user passwd root\n");
}

int run(const Arguments& arguments) {
  const std::string& path = arguments.text("dir");
  if (path.empty()) throw Failure(kBadArguments, "--dir is empty; name a directory");
  const bool is_new = !Directory::has_cluster(path), renews_all = arguments.boolean("renew-all");
  if (is_new && arguments.operands.empty())
    throw Failure(kBadArguments,
                  "there is no cluster in " + go_quote(path) +
                      "; name its --dir, or the members of a new one: setup n1=10.0.0.1 n2=...");
  const std::vector<Holder> wanted = read_holders(arguments, is_new);
  const std::vector<std::string> renewed = arguments.list("renew"), revoked = arguments.list("revoke");
  if (std::ranges::count(std::array{!wanted.empty(), renews_all, !renewed.empty(), !revoked.empty()}, true) !=
      1)
    throw Failure(kBadArguments,
                  "do one thing at a time: name members or a --client, or --renew, or --revoke");

  Directory directory(path, wanted, static_cast<int>(number_up_to(arguments, "days", 3650)));
  Record& record = directory.record();
  if (is_new)
    print_line({"Created a new cluster in ", path, ". Keep that folder safe: it has the CAs' keys."});
  if (!wanted.empty())
    add(directory, wanted);
  else if (!revoked.empty())
    revoke(directory, path, holders_named(record, revoked));
  else
    renew(directory, renews_all ? record.active() : holders_named(record, renewed));
  return 0;
}

}  // namespace

Command command() {
  using enum FlagType;
  return {"setup",
          "[NAME=HOST...]",
          0,
          kAnyNumber,
          "Write the certificates and settings of a secured cluster",
          "The first call writes a folder for each member, and one for the administrator. Later calls add "
          "members or "
          "clients, renew or revoke. It only writes files, and prints what to copy where.",
          "quoratectl setup n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3\n"
          "quoratectl setup --client=app\n"
          "quoratectl setup --renew-all\n"
          "quoratectl setup --revoke=app",
          {{"dir", kPath, "quorate-cluster", "Directory of the cluster's files"},
           {"client", kList, "", "Users to issue a client certificate for"},
           {"renew", kList, "", "Members and clients whose certificates to renew"},
           {"renew-all", kBool, "", "Renew all certificates"},
           {"revoke", kList, "", "Members and clients whose certificates to revoke"},
           {"days", kInt, "365", "Days for which new certificates are valid, up to 3650"},
           {"client-port", kInt, "2379", "Client port of the named members"},
           {"peer-port", kInt, "2380", "Peer port of the named members"}},
          run};
}

}  // namespace quorate::ctl::setup
