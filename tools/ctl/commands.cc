// The table of the v3 commands.
#include "tools/ctl/commands.h"

#include <algorithm>
#include <cerrno>

#include "quorate/options.h"
#include "tools/ctl/access/commands.h"
#include "tools/ctl/archive/commands.h"
#include "tools/ctl/bundle/command.h"
#include "tools/ctl/console/command.h"
#include "tools/ctl/du_command.h"
#include "tools/ctl/help.h"
#include "tools/ctl/keys/commands.h"
#include "tools/ctl/local_cluster/command.h"
#include "tools/ctl/restore_keys/command.h"
#include "tools/ctl/setup/command.h"
#include "tools/ctl/standby_commands.h"
#include "tools/ctl/statefulset/agent.h"
#include "tools/ctl/status/command.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"
#include "tools/ctl/top_command.h"

namespace quorate::ctl {
namespace {

using enum FlagType;

int version(const Arguments&) {
  print(version_text("3.7"));
  return 0;
}

int options(const Arguments&) {
  print(global_flags_text(v3_program()));
  return 0;
}

int completion(const Arguments& arguments) {
  choose("the shell", arguments.operands[0], split(arguments.command->operands, '|'), kError);
  print(completion_script(arguments.operands[0]));
  return 0;
}

// For a command that only reads, and whose extra operands etcdctl ignores.
Command lenient(Command command) {
  command.ignores_extra_operands = true;
  return command;
}

// For a command that etcdctl lacks, so that the abbreviations in scripts keep their meaning.
Command added(Command command) {
  command.is_added = true;
  return command;
}

std::vector<Command> backup_commands() {
  std::vector<Command> commands = archive::commands();
  std::transform(commands.begin(), commands.end(), commands.begin(),
                 [](Command command) { return added(std::move(command)); });
  return commands;
}

// clang-format off
const std::vector<Flag> kGlobalFlags = {
    {"endpoints", kList, "127.0.0.1:2379", "Members to connect to, as HOST:PORT or URLs"},
    {"write-out", kString, "simple", "Output format", 'w', "simple json fields table protobuf"},
    {"hex", kBool, "", "Print keys, values and IDs in hexadecimal"},
    {"command-timeout", kDuration, "5s", "Time limit of a request, including retries"},
    {"dial-timeout", kDuration, "2s", "Time limit of one attempt to connect"},
    {"keepalive-time", kDuration, "2s", "Interval of pings on a silent connection; gRPC raises it to 10s"},
    {"keepalive-timeout", kDuration, "6s", "Time to wait for the reply to a ping"},
    {"max-request-bytes", kInt, "", "Largest request to send (default 2 MiB)"},
    {"max-recv-bytes", kInt, "", "Largest response to accept (default 2 GiB)"},
    {"user", kString, "", "NAME or NAME:PASSWORD to log in with; prompts for a missing password"},
    {"password", kString, "", "Password of --user, whose name may then contain a colon"},
    {"password-file", kPath, "", "File with the password of --user, read again for each login"},
    {"auth-jwt-token", kString, "", "Token to send instead of logging in"},
    {"cacert", kPath, "", "CA certificates that verify the servers"},
    {"cert", kPath, "", "Client certificate"},
    {"key", kPath, "", "Private key of the client certificate"},
    {"insecure-transport", kBool, "true", "Use no TLS for endpoints without a scheme, unless another TLS flag is set"},
    {"insecure-skip-tls-verify", kBool, "", "Accept any server certificate"},
    {"discovery-srv", kString, "", "Domain whose DNS SRV records list the endpoints", 'd'},
    {"discovery-srv-name", kString, "", "Suffix of the service name in those records"},
    {"insecure-discovery", kBool, "true", "If false, discovered endpoints need a certificate for the domain"},
    {"debug", kBool, "", "Print the settings in effect to standard error"}};

constexpr char kMemberOperand[] = "MEMBER is a hexadecimal ID, or the name of a member that has started.";
constexpr Flag kPrefix{"prefix", kBool, "", "Select all keys that start with KEY"};
constexpr Flag kFromKey{"from-key", kBool, "", "Select all keys from KEY on, in byte order"};
constexpr Flag kConsistency{"consistency", kString, "l", "Linearizable, or serializable and possibly stale", 0, "l s"};
constexpr Flag kCluster{"cluster", kBool, "", "Use the client URLs of all members"};
constexpr Flag kPeerUrls{"peer-urls", kList, "", "URLs at which the other members reach this one (required)"};
constexpr Flag kPrompt{"interactive", kBool, "true", "Prompt for the password; if false, read it from standard input"};
constexpr Flag kStoppedData{"data-dir", kPath, "", "Use this directory of a stopped member in place of an endpoint"};
constexpr Flag kStoppedWal{"wal-dir", kPath, "", "That member's separate directory for the write-ahead log"};
constexpr Flag kStoppedPlugins{"plugins", kPath, "", "That member's plugins.toml"};
constexpr Flag kLockTimeout{"timeout", kDuration, "", "Accepted for etcdutl's scripts; has no effect"};
constexpr Flag kLoad{"load", kString, "s", "Size of the load", 0, "s m l xl"};
constexpr Flag kAutoCompact{"auto-compact", kBool, "", "Afterwards, discard the history of all keys"};
constexpr Flag kAutoDefrag{"auto-defrag", kBool, "", "Afterwards, defragment each endpoint"};

std::vector<Command> key_commands() {
  return {
    {"put", "KEY [VALUE]", 1, 2, "Set a key to a value",
     "Without VALUE, all of standard input is the value. Put -- before a key or value that starts with a dash.",
     "quoratectl put greeting hello\n"
     "quoratectl put /app/config < config.json\n"
     "quoratectl put --lease=694d77aa9e38260f /services/web/1 10.0.0.7:80",
     {{"lease", kString, "0", "Delete the key when the lease with this hexadecimal ID ends"},
      {"ttl", kInt, "", "Delete the key after this many seconds, with a new lease"},
      {"prev-kv", kBool, "", "Print the replaced key and value"},
      {"ignore-value", kBool, "", "Keep the key's value"},
      {"ignore-lease", kBool, "", "Keep the key's lease"}}, put},
    lenient({"get", "KEY [RANGE_END]", 1, 2, "Print a key or a range of keys",
     "A range runs from KEY up to but not including RANGE_END. A missing key prints nothing and is no error.",
     "quoratectl get greeting --print-value-only\n"
     "quoratectl get /app/ --prefix -w json\n"
     "quoratectl get '' --prefix --keys-only",
     {kPrefix, kFromKey,
      {"limit", kInt, "", "Print at most this many keys"},
      {"rev", kInt, "", "Read the keys as of this revision"},
      {"sort-by", kString, "", "Sort by", 0, "KEY VALUE VERSION CREATE MODIFY"},
      {"order", kString, "", "Direction of the sort", 0, "ASCEND DESCEND"},
      {"keys-only", kBool, "", "Leave out the values"},
      {"print-value-only", kBool, "", "Leave out the keys; requires the simple format"},
      {"count-only", kBool, "", "Only count the keys; requires -w fields"},
      {"min-create-rev", kInt, "", "Skip keys created before this revision"},
      {"max-create-rev", kInt, "", "Skip keys created after this revision"},
      {"min-mod-rev", kInt, "", "Skip keys last changed before this revision"},
      {"max-mod-rev", kInt, "", "Skip keys last changed after this revision"},
      kConsistency,
      {"stream", kBool, "", "Receive the keys in pieces, which takes less memory on the server"}}, get}),
    {"del", "KEY [RANGE_END]", 1, 2, "Delete a key or a range of keys", "Prints the number of deleted keys.",
     "quoratectl del greeting\n"
     "quoratectl del /app/ --prefix --prev-kv",
     {kPrefix, kFromKey,
      {"prev-kv", kBool, "", "Print the deleted keys and values"},
      {"range", kBool, "", "On a terminal, delete up to RANGE_END without a warning and a delay"}}, del},
    added(keys::ls_command()),
    added(keys::export_command()),
    added(keys::import_command()),
    {"watch", "[KEY [RANGE_END]] [-- COMMAND...]", 0, kAnyNumber, "Print changes of keys as they happen",
     "If its member fails, the watch resumes on another endpoint. ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END may "
     "stand for the arguments.\n\n"
     "COMMAND runs after each event, with ETCD_WATCH_REVISION and the quoted ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY "
     "and ETCD_WATCH_VALUE in its environment. If it fails, the watch ends.",
     "quoratectl watch /app/ --prefix\n"
     "quoratectl watch greeting --rev=2 --prev-kv\n"
     "quoratectl watch /app/config -- systemctl reload app",
     {kPrefix,
      {"rev", kInt, "", "Start at this revision"},
      {"prev-kv", kBool, "", "Also print the key and value before each change"},
      {"progress-notify", kBool, "", "Print the revision now and then while nothing changes"},
      {"interactive", kBool, "", R"(Read lines "watch ARGUMENT..." and "progress" from standard input)", 'i'}}, watch},
    {"txn", "", 0, 0, "Run requests atomically, depending on comparisons",
     "Standard input has three sections, each ended by a blank line: comparisons, the requests to run if all of "
     "them hold, and those to run otherwise.\n\n"
     "A comparison is TARGET(\"KEY\") OPERATOR \"VALUE\". The targets are value, version, create, mod and lease, and "
     "the operators =, !=, < and >. A request is a get, put or del with its arguments and flags.",
     R"(printf '%s\n' 'version("owner") = "0"' '' 'put owner me' '' 'get owner' '' | quoratectl txn)",
     {{"interactive", kBool, "", "Prompt for each section", 'i'}}, txn},
    {"compaction", "REVISION", 1, 1, "Discard the history before a revision",
     "It waits for as long as the member responds and has a leader, unless --command-timeout is given.",
     "quoratectl compaction 1200",
     {{"physical", kBool, "", "Wait until the old revisions are removed from storage"}}, compaction},

    {"lease", "", 0, 0, "Manage leases, which delete their keys when they expire"},
    {"lease grant", "SECONDS", 1, 1, "Create a lease and print its ID", "", "quoratectl lease grant 60", {},
     lease_grant},
    {"lease keep-alive", "ID", 1, 1, "Renew a lease until interrupted", "Exits with 2 when the lease has ended.",
     "quoratectl lease keep-alive 694d77aa9e38260f", {{"once", kBool, "", "Renew it once and exit"}}, lease_keep_alive},
    {"lease timetolive", "ID", 1, 1, "Print the time that a lease has left", "",
     "quoratectl lease timetolive 694d77aa9e38260f --keys", {{"keys", kBool, "", "Also print its keys"}},
     lease_timetolive},
    {"lease revoke", "ID", 1, 1, "End a lease and delete its keys", "", "quoratectl lease revoke 694d77aa9e38260f", {},
     lease_revoke},
    lenient({"lease list", "", 0, 0, "Print the IDs of all leases", "", "quoratectl lease list", {}, lease_list}),

    {"lock", "NAME [-- COMMAND...]", 1, kAnyNumber, "Wait for a lock and hold it",
     "Without COMMAND, prints the lock's key and holds it until interrupted.\n\n"
     "COMMAND runs with ETCD_LOCK_KEY and the fencing revision ETCD_LOCK_REV in its environment. The lock is "
     "released when it ends, and its exit code is returned. Until then quoratectl ignores SIGINT, "
     "SIGTERM, SIGHUP, SIGQUIT, SIGUSR1 and SIGUSR2: stop COMMAND with Ctrl-C, or signal the process group.\n\n"
     "If the lock is lost or quoratectl is killed, COMMAND and its children get SIGTERM. SIGKILL follows after two "
     "seconds, or after half of --ttl if that is less.",
     "quoratectl lock migration -- ./migrate.sh --all",
     {{"ttl", kInt, "10", "Seconds after which the lock of a dead holder expires"},
      {"keep-running", kBool, "", "Let COMMAND go on without the lock, beside the next holder"}}, lock},
    {"elect", "NAME [PROPOSAL]", 1, 2, "Campaign in an election, or observe it",
     "With PROPOSAL, waits to become the leader, prints its key and PROPOSAL, and leads until interrupted.",
     "quoratectl elect scheduler node1\n"
     "quoratectl elect --listen scheduler",
     {{"listen", kBool, "", "Print each leader instead of campaigning", 'l'}}, elect}};
}

std::vector<Command> cluster_commands() {
  return {
    added({"status", "", 0, 0, "Print the state of all members, and what needs attention",
     "One endpoint is enough: it names the others. Exits with 1 if something does not work, such as a member that "
     "is unreachable or an active alarm. Warnings alone exit with 0.",
     "quoratectl status\n"
     "quoratectl --endpoints=10.0.0.1:2379 status -w json", {}, status::run}),
    added(du_command()),
    added(top_command()),
    added(bundle::command()),
    added(console::command()),

    {"member", "", 0, 0, "List and change the members of the cluster"},
    lenient({"member list", "", 0, 0, "Print the members", "", "quoratectl member list -w table", {kConsistency},
     member_list}),
    {"member add", "NAME", 1, 1, "Add a member and print the settings to start it with", "",
     "quoratectl member add node4 --peer-urls=http://10.0.0.4:2380 --learner",
     {kPeerUrls, {"learner", kBool, "", "Add it without a vote, to be promoted when it has caught up"}}, member_add},
    {"member promote", "MEMBER", 1, 1, "Give a learner a vote", kMemberOperand,
     "quoratectl member promote node4 --wait",
     {{"wait", kBool, "", "Wait until the learner has started and caught up"}}, member_promote},
    added({"member replace", "NAME", 1, 1, "Replace a failed member with a new one of the same name",
     "Checks that the quorum survives, removes the member, and adds a learner. It prints how to start that learner, "
     "waits for it, and promotes it. After an interruption, repeat the command as the same user on the same machine.",
     "quoratectl member replace node3\nquoratectl member replace node3 --peer-urls=https://10.0.0.9:2380",
     {{"peer-urls", kList, "", "Peer URLs of the new member (default: those of the old one)"},
      {"force", kBool, "", "Replace a member that responds, or beside another learner"},
      {"no-wait", kBool, "", "End once the learner is added; `member promote NAME --wait` does the rest"}},
     member_replace}),
    {"member update", "MEMBER", 1, 1, "Change a member's peer URLs", kMemberOperand,
     "quoratectl member update 8e9e05c52164694d --peer-urls=http://10.0.0.9:2380", {kPeerUrls}, member_update},
    {"member remove", "MEMBER", 1, 1, "Remove a member", kMemberOperand,
     "quoratectl member remove node4\n"
     "quoratectl member remove 8e9e05c52164694d", {}, member_remove},

    {"endpoint", "", 0, 0, "Inspect each endpoint", "", "", {kCluster}},
    lenient({"endpoint health", "", 0, 0, "Check that each endpoint has a quorum and no alarm", "",
     "quoratectl endpoint health --cluster", {}, endpoint_health}),
    lenient({"endpoint status", "", 0, 0, "Print each endpoint's version, size and Raft state", "",
     "quoratectl endpoint status --cluster -w table", {}, endpoint_status}),
    lenient({"endpoint hashkv", "", 0, 0, "Print a hash of each endpoint's keys and history",
     "It waits for as long as the member responds, unless --command-timeout is given.",
     "quoratectl endpoint hashkv --cluster --rev=1200", {{"rev", kInt, "", "Hash up to this revision"}},
     endpoint_hashkv}),

    {"alarm", "", 0, 0, "List and clear alarms"},
    {"alarm list", "", 0, 0, "Print the active alarms", "", "quoratectl alarm list", {}, alarm_list},
    {"alarm disarm", "", 0, 0, "Clear all alarms but a standby's fence",
     "A CORRUPT alarm for an ID that is no member is a fence. The command leaves it, and exits with 1.",
     "quoratectl alarm disarm",
     {{"fence", kBool, "", "Also lift a fence and its seal. If the standby is the primary, both then take writes"}},
     alarm_disarm},
    {"defrag", "", 0, 0, "Return unused storage of each endpoint to the file system",
     "It waits for as long as the member responds, unless --command-timeout is given.",
     "quoratectl defrag --cluster\nquoratectl defrag --data-dir=/var/lib/quorate",
     {kCluster, kStoppedData, kStoppedWal, kStoppedPlugins, kLockTimeout}, defrag},
    added(restore_keys::command()),
    added({"hashkv", "FILE", 1, 1, "Print the hash of a snapshot's keys and history",
     "Needs no server. FILE may also be etcd's database, or the data directory of a stopped member.",
     "quoratectl hashkv backup.db",
     {{"rev", kInt, "", "Hash up to this revision"}, kStoppedWal, kStoppedPlugins, kLockTimeout}, hashkv}),
    {"move-leader", "MEMBER", 1, 1, "Transfer leadership to a member",
     "MEMBER is a hexadecimal ID or a name. The leader must be among the endpoints.",
     "quoratectl --endpoints=10.0.0.1:2379,10.0.0.2:2379 move-leader node2", {}, move_leader},

    {"snapshot", "", 0, 0, "Save, inspect and restore backups"},
    {"snapshot save", "FILE", 1, 1, "Save a snapshot of one member",
     "Of several endpoints, it takes the first that is healthy. A single endpoint's member must have a leader. "
     "Writes FILE.part, checks its SHA-256, and renames it when it is on disk. Has no time limit unless "
     "--command-timeout is given. The FILE - is standard output. --data-dir needs no quorum and no login, and room "
     "for a copy of that directory beside FILE.",
     "quoratectl snapshot save backup.db\nquoratectl snapshot save --data-dir=/var/lib/quorate backup.db",
     {kStoppedData, kStoppedWal, kStoppedPlugins,
      {"allow-stale", kBool, "", "Save a member that has no leader, and so may lack acknowledged writes"},
      {"salvage", kBool, "", "If --data-dir is damaged, save what is intact; exit with 7 if that has holes"},
      {"accept-auth-loss", kBool, "", "Salvage even if users and roles may be lost, or authentication off"}},
     snapshot_save},
    {"snapshot status", "FILE", 1, 1, "Check a snapshot and print its hash, revision and size", "Needs no server.",
     "quoratectl snapshot status backup.db -w table",
     {kLockTimeout, {"details", kBool, "", "Also print its members, its users, and whether authentication is on"}},
     snapshot_status},
    {"snapshot restore", "FILE", 1, 1, "Make a data directory for quorate from a snapshot",
     "Needs no server. Run it for each member of the new cluster, with the same FILE and that member's flags.",
     "quoratectl snapshot restore backup.db --data-dir=restored",
     {{"name", kString, "default", "Name of the member"},
      {"data-dir", kPath, "", "Directory to create (default NAME.etcd)"},
      {"wal-dir", kPath, "", "Separate directory for the write-ahead log"},
      {"initial-cluster", kString, "", "All members, as NAME=PEER_URL,... (default: only this one)"},
      {"initial-cluster-token", kString, "etcd-cluster", "Name that sets this cluster apart from others"},
      {"initial-advertise-peer-urls", kString, "http://localhost:2380", "Peer URLs of the member"},
      {"bump-revision", kInt, "", "Add this to the revision instead of 1000000000; 0 keeps revision and history"},
      {"mark-compacted", kBool, "", "Compact at the new revision; required with a --bump-revision above 0"},
      {"skip-hash-check", kBool, "", "Accept a wrong or missing SHA-256"},
      {"plugins", kPath, "", "The plugins.toml that names the storage engine (default: as for quorate)"},
      {"initial-memory-map-size", kInt, "", "Accepted for etcdutl's scripts; has no effect"},
      kLockTimeout}, snapshot_restore},

    {"make-mirror", "DESTINATION", 1, 1, "Copy keys to another cluster and keep them up to date",
     "Runs until interrupted, and prints the number of mirrored changes every 30 seconds. Leases are not mirrored.",
     "quoratectl make-mirror --prefix=/app/ 10.1.0.1:2379",
     {{"prefix", kString, "", "Mirror only the keys with this prefix"},
      {"dest-prefix", kString, "", "Replace the prefix with this one"},
      {"no-dest-prefix", kBool, "", "Remove the prefix"},
      {"rev", kInt, "", "Skip the copy, and mirror the changes from this revision on"},
      {"max-txn-ops", kInt, "128", "Most operations in one transaction at the destination"},
      {"dest-user", kString, "", "--user for the destination"},
      {"dest-password", kString, "", "--password for the destination"},
      {"dest-cacert", kPath, "", "--cacert for the destination"},
      {"dest-cert", kPath, "", "--cert for the destination"},
      {"dest-key", kPath, "", "--key for the destination"},
      {"dest-insecure-transport", kBool, "true", "--insecure-transport for the destination"}}, make_mirror},

    {"check", "", 0, 0, "Measure the cluster under a write load"},
    {"check perf", "", 0, 0, "Check that the cluster sustains a rate of writes",
     "The loads are 150, 1000, 8000 and 15000 writes a second. The check passes at over 90% of that rate, if no "
     "write takes over 0.5 s and their standard deviation is at most 0.1 s.",
     "quoratectl check perf --load=m",
     {kLoad, {"duration", kDuration, "60s", "Length of the check"},
      {"prefix", kString, "/etcdctl-check-perf/", "Prefix of the keys, which are deleted afterwards"},
      kAutoCompact, kAutoDefrag}, check_perf},
    {"check datascale", "", 0, 0, "Measure the memory that the first endpoint needs for many keys",
     "The loads are 10,000, 100,000, 1,000,000 and 3,000,000 keys of 1 KiB with their values.",
     "quoratectl check datascale --load=s",
     {kLoad, {"prefix", kString, "/etcdctl-check-datascale/", "Prefix of the keys, which are deleted afterwards"},
      kAutoCompact, kAutoDefrag}, check_datascale},

    {"downgrade", "", 0, 0, "Move an etcd cluster to an older version; Quorate refuses this"},
    {"downgrade validate", "VERSION", 1, 1, "Check that a downgrade is possible", "",
     "quoratectl downgrade validate 3.6", {}, downgrade},
    {"downgrade enable", "VERSION", 1, 1, "Start a downgrade", "", "quoratectl downgrade enable 3.6", {}, downgrade},
    {"downgrade cancel", "", 0, 0, "Stop a downgrade", "", "quoratectl downgrade cancel", {}, downgrade}};
}

std::vector<Command> auth_commands() {
  return {
    {"auth", "", 0, 0, "Turn authentication on or off"},
    {"auth enable", "", 0, 0, "Require authentication", "The user root must exist. It is given the role root.",
     "quoratectl auth enable", {}, auth_enable},
    {"auth disable", "", 0, 0, "Stop requiring authentication", "", "quoratectl --user=root auth disable", {},
     auth_disable},
    {"auth status", "", 0, 0, "Print whether authentication is on", "", "quoratectl auth status", {}, auth_status},

    {"user", "", 0, 0, "Manage users"},
    {"user add", "NAME[:PASSWORD]", 1, 1, "Create a user",
     "If the password is empty, the user cannot log in with one until `user passwd` sets it.",
     "quoratectl user add root\n"
     "quoratectl user add app --interactive=false < password.txt",
     {kPrompt, {"new-user-password", kString, "", "The password; NAME may then contain a colon"},
      {"no-password", kBool, "", "Create a user that cannot log in with a password"}}, user_add},
    {"user get", "NAME", 1, 1, "Print a user's roles", "", "quoratectl user get app --detail",
     {{"detail", kBool, "", "Also print their permissions"}}, user_get},
    {"user list", "", 0, 0, "Print the names of all users", "", "quoratectl user list", {}, user_list},
    {"user passwd", "NAME", 1, 1, "Change a user's password", "", "quoratectl user passwd app", {kPrompt}, user_passwd},
    {"user grant-role", "NAME ROLE", 2, 2, "Give a user a role", "", "quoratectl user grant-role app writer", {},
     user_grant_role},
    {"user revoke-role", "NAME ROLE", 2, 2, "Take a role from a user", "", "quoratectl user revoke-role app writer", {},
     user_revoke_role},
    {"user delete", "NAME", 1, 1, "Delete a user", "", "quoratectl user delete app", {}, user_delete},

    {"role", "", 0, 0, "Manage roles and their permissions"},
    {"role add", "ROLE", 1, 1, "Create a role", "", "quoratectl role add writer", {}, role_add},
    {"role get", "ROLE", 1, 1, "Print a role's permissions", "", "quoratectl role get writer", {}, role_get},
    {"role list", "", 0, 0, "Print the names of all roles", "", "quoratectl role list", {}, role_list},
    {"role grant-permission", "ROLE read|write|readwrite KEY [RANGE_END]", 3, 4, "Let a role use keys", "",
     "quoratectl role grant-permission writer readwrite /app/ --prefix", {kPrefix, kFromKey}, role_grant_permission},
    {"role revoke-permission", "ROLE KEY [RANGE_END]", 2, 3, "Take a permission from a role",
     "Name the keys exactly as they were granted.",
     "quoratectl role revoke-permission writer /app/ --prefix", {kPrefix, kFromKey}, role_revoke_permission},
    {"role delete", "ROLE", 1, 1, "Delete a role", "", "quoratectl role delete writer", {}, role_delete}};
}

std::vector<Command> local_commands() {
  return {
    added(setup::command()),
    added(statefulset::agent_command()),
    added({"local-cluster", "[-- FLAG...]", 0, kAnyNumber, "Run a cluster on this machine, to try things out",
     "Runs until interrupted. A later start with the same --data-dir continues with the same members and data. "
     "Each FLAG is passed to every member.\n\n"
     "If you kill a member, the others keep running. SIGUSR1 starts it again.",
     "quoratectl local-cluster\n"
     "quoratectl local-cluster --members=5 --engines=rocksdb,lmdb --tls\n"
     "quoratectl local-cluster -- --quota-backend-bytes=1000000",
     {{"members", kInt, "", "Number of members, from 1 to 9 (default 3)"},
      {"engines", kList, "", "Storage engines, which the members take in turn (default rocksdb)", 0,
       "rocksdb leveldb lmdb memory"},
      {"tls", kBool, "", "Encrypt all connections, with a self-signed certificate"},
      {"port", kInt, "", "First port to use; busy ones are skipped (default 2379)"},
      {"data-dir", kPath, "local-cluster.etcd", "Directory for the members' data and logs"}}, local_cluster::run}),
    {"completion", "bash|zsh|fish|powershell", 1, 1, "Print a completion script for a shell", "",
     "source <(quoratectl completion bash)", {}, completion},
    lenient({"options", "", 0, 0, "Print the global flags", "", "quoratectl options", {}, options}),
    lenient({"version", "", 0, 0, "Print the version of quoratectl", "", "quoratectl version", {}, version})};
}
// clang-format on

Program make_program() {
  Program program{
      "quoratectl", "Command-line client for Quorate and etcd",
      "It has the commands, flags and output of etcdctl. A unique prefix stands for a command. "
      "Each global flag "
      "can be set by a variable instead, such as ETCDCTL_ENDPOINTS or ETCDCTL_DIAL_TIMEOUT. "
      "ETCDCTL_API=2 selects "
      "the commands of the v2 API.\n\n"
      "Exit codes: 0 success, 1 error, 2 login or lease request failed, 3 invalid input, 4 unsupported "
      "value or format, 5 interrupted, 6 I/O error, 7 salvaged with holes, 8 a plan found a difference, 128 "
      "wrong arguments.",
      kGlobalFlags};
  std::vector<Command> standby = standby_commands();
  standby.front() = added(standby.front());
  std::vector<Command> access_commands = access_control::commands();
  access_commands.front() = added(access_commands.front());
  for (const auto& part : {key_commands(), cluster_commands(), backup_commands(), standby, auth_commands(),
                           access_commands, local_commands()})
    program.commands.insert(program.commands.end(), part.begin(), part.end());
  program.operands_exit_code = kBadArguments;
  program.environment_prefix = "ETCDCTL_";
  return program;
}

}  // namespace

const Program& v3_program() {
  static const Program program = make_program();
  return program;
}

std::string version_text(std::string_view api) {
  const std::string own = "quoratectl version: " QUORATE_VERSION "\n";
  const std::string api_line = "API version: " + std::string(api) + "\n";
  for (const std::string name : {"etcdctl", "etcdutl"}) {
    if (std::string_view(program_invocation_short_name).starts_with(name))
      return join({name, " version: ", kEtcdVersion, "\n", api_line, own}, "");
  }
  return own + api_line;
}

Program line_program(const std::vector<std::string_view>& names) {
  Program program{"quoratectl"};
  program.operands_exit_code = kInvalidInput;
  for (std::string_view name : names)
    program.commands.push_back(*find_subcommand(v3_program(), nullptr, name));
  return program;
}

size_t choose(std::string_view what, std::string_view word, const std::vector<std::string>& names,
              int exit_code) {
  const auto found = std::find(names.begin(), names.end(), word);
  if (found != names.end()) return found - names.begin();
  const std::string hint = suggestion(word, names);
  throw Failure(exit_code, std::string(what) + " cannot be " + go_quote(word) +
                               (hint.empty() ? "; choose one of " + join(names, ", ") : hint));
}

void forbid_both(const Arguments& arguments, std::string_view one, std::string_view other) {
  if (arguments.boolean(one) && arguments.boolean(other))
    throw Failure(kBadArguments,
                  std::string("--").append(one).append(" cannot be combined with --").append(other));
}

int64_t parse_lease(std::string_view text) {
  if (const std::optional<int64_t> id = to_int(text, 16)) return *id;
  throw Failure(kBadArguments, "the lease ID " + go_quote(text) + " is not a hexadecimal number below 2^63");
}

std::string format_lease(int64_t id) {
  return id >= 0 ? hex(id, 16) : "-" + hex(0 - static_cast<uint64_t>(id), 15);
}

}  // namespace quorate::ctl
