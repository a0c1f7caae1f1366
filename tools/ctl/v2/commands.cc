#include "tools/ctl/v2/commands.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstring>
#include <deque>
#include <thread>

#include "tools/ctl/commands.h"
#include "tools/ctl/endpoints.h"
#include "tools/ctl/members/initial_cluster.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"
#include "tools/ctl/v2/client.h"

namespace quorate::ctl::v2 {
namespace {

constexpr int kBadArguments = 1;
constexpr int kBadConnection = 2;
constexpr int kServerError = 4;
constexpr int kNotHealthy = 5;

constexpr char kDefaultEndpoints[] = "http://127.0.0.1:2379,http://127.0.0.1:4001";

// etcdctl's v2 commands print two blanks after "Error:".
[[noreturn]] void fail(int exit_code, const std::string& text) { throw Failure(exit_code, " " + text); }

// Some of them print no "Error:" at all.
[[noreturn]] void fail_plainly(const std::string& text) {
  print_error(text + "\n");
  throw Failure(kBadArguments, "");
}

const char* to_text(bool value) { return value ? "true" : "false"; }

// ---- Connecting

std::string endpoint_url(const std::string& text) {
  std::string url = check_endpoint(text, kBadArguments);
  if (url.find("://") != std::string::npos) return url;
  const bool is_unix = url.starts_with("unix:") || url.starts_with("unixs:");
  return is_unix ? url.insert(url.find(':') + 1, "//") : "http://" + url;
}

void choose_endpoints(const Arguments& arguments, ClientOptions* options) {
  std::vector<std::string>& endpoints = options->endpoints;
  if (const std::string& domain = arguments.text("discovery-srv"); !domain.empty()) {
    const bool insecure = arguments.boolean("insecure-discovery");
    endpoints = discover_endpoints(domain, "", insecure);
    // DNS is not authenticated, so a certificate for a name that it gave would prove nothing.
    if (!insecure) options->server_name = domain;
  }
  for (const char* flag : {"endpoints", "endpoint", "peers"})
    if (endpoints.empty() && arguments.given(flag)) endpoints = arguments.list(flag);
  if (endpoints.empty()) endpoints = split(kDefaultEndpoints, ',');
  for (std::string& endpoint : endpoints) endpoint = endpoint_url(endpoint);
}

const std::string& readable_file(const Arguments& arguments, const std::string& flag) {
  const std::string& path = arguments.text(flag);
  if (!path.empty() && access(path.c_str(), R_OK) != 0)
    fail(kBadArguments, "--" + flag + ": cannot read " + go_quote(path) + ": " + std::strerror(errno));
  return path;
}

ClientOptions client_options(const Arguments& arguments) {
  ClientOptions options;
  options.ca_file = readable_file(arguments, "ca-file");
  options.cert_file = readable_file(arguments, "cert-file");
  options.key_file = readable_file(arguments, "key-file");
  if (options.cert_file.empty() != options.key_file.empty())
    fail(kBadArguments, "--cert-file and --key-file must be given together");
  choose_endpoints(arguments, &options);
  const std::string& login = arguments.text("username");
  const size_t colon = login.find(':');
  options.user = login.substr(0, colon);
  if (!login.empty())
    options.password = colon == std::string::npos ? read_password("Password: ") : login.substr(colon + 1);
  options.timeout = arguments.duration("timeout");
  options.total_timeout = arguments.duration("total-timeout");
  options.debug = arguments.boolean("debug");
  return options;
}

Client connect(const Arguments& arguments, bool may_sync = true) {
  Client client(client_options(arguments));
  const auto debug = [&](const char* before, const char* separator, const char* after) {
    if (arguments.boolean("debug")) print_error(before + join(client.endpoints(), separator) + after);
  };
  if (may_sync && !arguments.boolean("no-sync")) {
    debug("start to sync cluster using endpoints(", ",", ")\n");
    try {
      client.sync();
    } catch (const RequestError& error) {
      // After any other error the given endpoints are used, and the command reports what is wrong.
      if (error.unreachable()) fail(kBadConnection, error.with_details());
    }
    debug("got endpoints(", ",", ") after sync\n");
  }
  debug("Cluster-Endpoints: ", ", ", "\n");
  return client;
}

// ---- Output

void append_json(const Node& node, std::string* out) {
  *out += R"({"key":)" + json_quote(node.key) + (node.dir ? R"(,"dir":true)" : "");
  *out += R"(,"value":)" + json_quote(node.value) + R"(,"nodes":)";
  for (const Node& child : node.nodes) {
    *out += &child == &node.nodes.front() ? '[' : ',';
    append_json(child, out);
  }
  *out += node.nodes.empty() ? "null" : "]";
  *out += R"(,"createdIndex":)" + std::to_string(node.created_index);
  *out += R"(,"modifiedIndex":)" + std::to_string(node.modified_index);
  if (!node.expiration.empty()) *out += R"(,"expiration":)" + json_quote(node.expiration);
  if (node.ttl != 0) *out += R"(,"ttl":)" + std::to_string(node.ttl);
  *out += '}';
}

std::string as_json(const KeyResponse& response) {
  std::string text = R"({"action":)" + json_quote(response.action) + R"(,"node":)";
  append_json(response.node, &text);
  text += R"(,"prevNode":)";
  if (response.previous) append_json(*response.previous, &text);
  return text + (response.previous ? "}\n" : "null}\n");
}

std::string previous_line(const KeyResponse& response) {
  return response.previous ? "PrevNode.Value: " + response.previous->value + "\n" : "";
}

std::string as_extended(const KeyResponse& response) {
  const Node& node = response.node;
  const std::string text = "Key: " + node.key + "\nCreated-Index: " + std::to_string(node.created_index) +
                           "\nModified-Index: " + std::to_string(node.modified_index) + "\n" +
                           previous_line(response) + "TTL: " + std::to_string(node.ttl) +
                           "\nIndex: " + std::to_string(response.index) + "\n";
  return text + (response.action == "delete" ? "" : "\n" + node.value + "\n");
}

int print_response(const Arguments& arguments, const KeyResponse& response) {
  const std::string& format = arguments.text("output");
  if (format == "json")
    print(as_json(response));
  else if (format == "extended")
    print(as_extended(response));
  else if (!response.node.dir)
    print(response.action == "delete" ? previous_line(response) : response.node.value + "\n");
  return 0;
}

void append_listing(const Node& directory, bool mark_directories, std::string* out) {
  for (const Node& node : directory.nodes) {
    out->append(node.key).append(node.dir && mark_directories ? "/\n" : "\n");
    append_listing(node, mark_directories, out);
  }
}

// ---- Keys

const std::string& key_of(const Arguments& arguments) {
  if (arguments.operands.empty()) fail(kBadArguments, "key required");
  return arguments.operands.front();
}

Parameters ttl_form(const Arguments& arguments) {
  if (arguments.integer("ttl") <= 0) return {};
  return {{"ttl", std::to_string(arguments.integer("ttl"))}};
}

// The conditions of a compare-and-swap or compare-and-delete.
Parameters conditions(const Arguments& arguments, const char* value_flag, const char* index_flag) {
  Parameters query;
  // Usually an unset shell variable. The API cannot compare with an empty value.
  if (arguments.given(value_flag) && arguments.text(value_flag).empty() && arguments.integer(index_flag) == 0)
    fail(kBadArguments, join({"--", value_flag,
                              " is empty, so nothing would be compared; give a value, or use --", index_flag},
                             ""));
  if (!arguments.text(value_flag).empty()) query["prevValue"] = arguments.text(value_flag);
  if (const uint64_t index = arguments.integer(index_flag)) query["prevIndex"] = std::to_string(index);
  return query;
}

int write_value(const Arguments& arguments, const std::string& method, const Parameters& query) {
  const std::string& key = key_of(arguments);
  const bool is_on_stdin = arguments.operands.size() < 2;
  Client client = connect(arguments);  // first, because a password may come from stdin too
  Parameters form = ttl_form(arguments);
  form["value"] = is_on_stdin ? read_stdin() : arguments.operands[1];
  if (is_on_stdin && form["value"].empty()) fail(kBadArguments, "value required");
  return print_response(arguments, client.keys(method, key, query, form));
}

int set(const Arguments& arguments) {
  return write_value(arguments, "PUT", conditions(arguments, "swap-with-value", "swap-with-index"));
}

int mk(const Arguments& arguments) {
  if (arguments.boolean("in-order")) return write_value(arguments, "POST", {});
  return write_value(arguments, "PUT", {{"prevExist", "false"}});
}

int update(const Arguments& arguments) { return write_value(arguments, "PUT", {{"prevExist", "true"}}); }

int write_directory(const Arguments& arguments, Parameters query) {
  const std::string& key = key_of(arguments);
  query["dir"] = "true";
  return print_response(arguments, connect(arguments).keys("PUT", key, query, ttl_form(arguments)));
}

int mkdir(const Arguments& arguments) { return write_directory(arguments, {{"prevExist", "false"}}); }
int setdir(const Arguments& arguments) { return write_directory(arguments, {}); }
int updatedir(const Arguments& arguments) { return write_directory(arguments, {{"prevExist", "true"}}); }

int rm(const Arguments& arguments) {
  const std::string& key = key_of(arguments);
  Parameters query = conditions(arguments, "with-value", "with-index");
  for (const char* flag : {"dir", "recursive"})
    if (arguments.boolean(flag)) query[flag] = "true";
  return print_response(arguments, connect(arguments).keys("DELETE", key, query));
}

int rmdir(const Arguments& arguments) {
  const std::string& key = key_of(arguments);
  return print_response(arguments, connect(arguments).keys("DELETE", key, {{"dir", "true"}}));
}

KeyResponse read(const Arguments& arguments, const std::string& key, bool recursive) {
  return connect(arguments).keys("GET", key,
                                 {{"quorum", to_text(arguments.boolean("quorum"))},
                                  {"recursive", to_text(recursive)},
                                  {"sorted", to_text(arguments.boolean("sort"))}});
}

int get(const Arguments& arguments) {
  const KeyResponse response = read(arguments, key_of(arguments), false);
  if (response.node.dir) fail_plainly(response.node.key + ": is a directory");
  return print_response(arguments, response);
}

int ls(const Arguments& arguments) {
  const std::string key = arguments.operands.empty() ? "/" : arguments.operands.front();
  const KeyResponse response = read(arguments, key, arguments.boolean("recursive"));
  if (arguments.text("output") != "simple") return print_response(arguments, response);
  std::string text = response.node.dir ? "" : response.node.key + "\n";
  append_listing(response.node, arguments.boolean("slash"), &text);
  print(text);
  return 0;
}

// ---- Watches

// Output is unbuffered, so nothing is lost.
void succeed_on_interrupt() {
  std::signal(SIGINT, [](int) { _exit(0); });
}

// Calls `handle` for each event until it returns false.
int watch_events(const Arguments& arguments, const std::string& key,
                 const std::function<bool(const KeyResponse&)>& handle) {
  if (arguments.integer("after-index") < 0) fail(kBadArguments, "--after-index must not be negative");
  const uint64_t after = arguments.integer("after-index");
  Client client = connect(arguments);
  succeed_on_interrupt();
  for (uint64_t index = after == 0 ? 0 : after + 1;;) {
    const KeyResponse event = client.watch(key, arguments.boolean("recursive"), index);
    if (!handle(event)) return 0;
    index = event.node.modified_index + 1;
  }
}

int watch(const Arguments& arguments) {
  return watch_events(arguments, key_of(arguments), [&arguments](const KeyResponse& event) {
    if (event.node.dir) return true;
    if (arguments.boolean("recursive")) print("[" + event.action + "] " + event.node.key + "\n");
    print_response(arguments, event);
    return arguments.boolean("forever");
  });
}

int exec_watch(const Arguments& arguments) {
  std::vector<std::string> command = arguments.operands;
  if (command.size() < 2) fail(kBadArguments, "key and command to exec required");
  // etcdctl also takes "-- COMMAND... KEY".
  const auto key_word = arguments.operands_before_dashes == 0 ? command.end() - 1 : command.begin();
  const std::string key = std::move(*key_word);
  command.erase(key_word);
  return watch_events(arguments, key, [&command](const KeyResponse& event) {
    const Node& node = event.node;
    if (node.dir) {
      print_error("Ignored dir " + node.key + " change\n");
      return true;
    }
    if (node.key.find('\0') != std::string::npos || node.value.find('\0') != std::string::npos)
      fail(kBadArguments, go_quote(node.key) + ": a NUL byte cannot be passed in an environment variable");
    run_process(command, {"ETCD_WATCH_ACTION=" + event.action,
                          "ETCD_WATCH_MODIFIED_INDEX=" + std::to_string(node.modified_index),
                          "ETCD_WATCH_KEY=" + node.key, "ETCD_WATCH_VALUE=" + node.value});
    return true;
  });
}

// ---- Members

void print_line(const std::vector<std::string>& parts) { print(join(parts, "") + "\n"); }

bool check_member(const Client& client, const Member& member) {
  for (const std::string& url : member.client_urls) {
    try {
      const bool is_healthy = client.is_healthy(url);
      const char* state = is_healthy ? "healthy" : "unhealthy";
      print_line({"member ", member.id, " is ", state, ": got ", state, " result from ", url});
      return is_healthy;
    } catch (const RequestError& error) {
      print_line({"failed to check the health of member ", member.id, " on ", url, ": ", error.what()});
    }
  }
  print_line({"member ", member.id, " is unreachable: ",
              member.client_urls.empty() ? "no available published client urls"
                                         : "[" + join(member.client_urls, " ") + "] are all unreachable"});
  return false;
}

int cluster_health(const Arguments& arguments) {
  Client client = connect(arguments, false);
  if (arguments.boolean("forever")) succeed_on_interrupt();
  std::vector<Member> members;
  try {
    members = client.members();
  } catch (const RequestError&) {
    print("cluster may be unhealthy: failed to list members\n");
    throw;
  }
  for (;;) {
    size_t healthy = 0;
    for (const Member& member : members) healthy += check_member(client, member) ? 1 : 0;
    const bool all = healthy > 0 && healthy == members.size();
    print_line({"cluster is ", all ? "healthy" : healthy > 0 ? "degraded" : "unavailable"});
    if (!arguments.boolean("forever")) return all ? 0 : kNotHealthy;
    print("\nnext check after 10 second...\n\n");
    std::this_thread::sleep_for(std::chrono::seconds(10));
  }
}

int member_list(const Arguments& arguments) {
  Client client = connect(arguments);
  const std::vector<Member> members = client.members();
  const std::string leader = client.leader().id;
  for (const Member& member : members) {
    const std::string peers = join(member.peer_urls, ",");
    if (member.name.empty())
      print_line({member.id, "[unstarted]: peerURLs=", peers});
    else
      print_line({member.id, ": name=", member.name, " peerURLs=", peers,
                  " clientURLs=", join(member.client_urls, ","), " isLeader=", to_text(member.id == leader)});
  }
  return 0;
}

const std::string& check_peer_url(const std::string& url) {
  for (const char* scheme : {"http:", "https:", "unix:", "unixs:"})
    if (url.starts_with(scheme)) return url;
  fail_plainly("URL scheme must be http, https, unix, or unixs: " + url);
}

int member_add(const Arguments& arguments) {
  const std::string& name = arguments.operands[0];
  members::check_name(name);
  const std::string& peer_url = check_peer_url(arguments.operands[1]);
  Client client = connect(arguments);
  const std::string id = client.add_member(peer_url).id;
  print_line({"Added member named ", name, " with ID ", id, " to cluster"});
  std::vector<members::Listed> listed;
  for (const Member& member : client.members()) listed.push_back({member.id, member.name, member.peer_urls});
  print_line({"\nETCD_NAME=", go_quote(name),
              "\nETCD_INITIAL_CLUSTER=", go_quote(members::initial_cluster(listed, id, name)),
              "\nETCD_INITIAL_CLUSTER_STATE=\"existing\""});
  return 0;
}

int member_remove(const Arguments& arguments) {
  const std::string& id = arguments.operands[0];
  Client client = connect(arguments);
  std::vector<std::string> ids;
  std::string hint;
  for (const Member& member : client.members()) {
    ids.push_back(member.id);
    if (member.name == id) hint = " The member of that name has the ID " + member.id + ".";
  }
  if (std::count(ids.begin(), ids.end(), id) == 0)
    fail_plainly("Couldn't find a member in the cluster with an ID of " + id + "." + hint);
  client.remove_member(id);
  print_line({"Removed member ", id, " from cluster"});
  return 0;
}

int member_update(const Arguments& arguments) {
  const std::string& id = arguments.operands[0];
  const std::vector<std::string> peer_urls = split(arguments.operands[1], ',');
  for (const std::string& url : peer_urls) check_peer_url(url);
  connect(arguments).update_member(id, peer_urls);
  print_line({"Updated member with ID ", id, " in cluster"});
  return 0;
}

int version(const Arguments&) {
  print(version_text("2"));
  return 0;
}

// ---- The table

// Checks the output format before anything is written, and turns a failed request into etcdctl's exit code.
int run_checked(const std::function<int(const Arguments&)>& run, const Arguments& arguments) {
  const std::vector<std::string> formats = {"simple", "extended", "json"};
  const std::string& format = arguments.text("output");
  if (std::count(formats.begin(), formats.end(), format) == 0)
    fail(kBadArguments, "unknown output format " + go_quote(format) + "; expected " + join(formats, ", ") +
                            suggestion(format, formats));
  try {
    return run(arguments);
  } catch (const RequestError& error) {
    if (arguments.command->name.starts_with("member ")) fail_plainly(error.what());
    fail(kServerError, error.with_details());
  }
}

std::vector<Flag> global_flags() {
  using enum FlagType;
  return {
      {"endpoints", kString, kDefaultEndpoints, "client URLs of the members, comma-separated"},
      {"endpoint", kString, "", "an old name of --endpoints"},
      {"peers", kString, "", "an old name of --endpoints", 'C'},
      {"no-sync", kBool, "", "use only the given endpoints, not those that the members publish"},
      {"output", kString, "simple", "output format", 'o', "simple extended json"},
      {"ca-file", kPath, "", "CA certificates that the members' certificates are checked against"},
      {"cert-file", kPath, "", "client certificate"},
      {"key-file", kPath, "", "private key of the client certificate"},
      {"username", kString, "", "NAME:PASSWORD, or NAME to be asked for the password", 'u'},
      {"timeout", kDuration, "2s", "time for one endpoint to begin its response"},
      {"total-timeout", kDuration, "5s", "time for a request over all endpoints; watches have no limit"},
      {"discovery-srv", kString, "", "domain whose DNS SRV records name the endpoints", 'D'},
      {"insecure-discovery", kBool, "", "also use discovered endpoints without TLS"},
      {"debug", kBool, "", "print each request as a curl command"},
  };
}

std::vector<Command> key_commands() {
  using enum FlagType;
  const Flag ttl{"ttl", kInt, "0", "seconds until it expires; 0 means never"};
  const Flag sort{"sort", kBool, "", "sort by key"};
  const Flag quorum{"quorum", kBool, "", "read through the leader, so that the result is never stale", 'q'};
  const Flag after{"after-index", kInt, "0", "start with the first event after this index"};
  const Flag below{"recursive", kBool, "", "include all keys below KEY", 'r'};
  static constexpr char kStdin[] = "Without VALUE, the value is read from standard input.";
  // A missing key is reported by the command, in etcdctl's words.
  return {
      {"set",
       "KEY [VALUE]",
       0,
       2,
       "Set the value of a key",
       kStdin,
       "set /app/color blue --ttl 60\nset /app/color green --swap-with-value blue",
       {ttl,
        {"swap-with-value", kString, "", "only if this is the current value"},
        {"swap-with-index", kInt, "0", "only if the key was last modified at this index"}},
       set},
      {"get",
       "KEY",
       0,
       1,
       "Print the value of a key",
       "",
       "get /app/color\n-o extended get /app/color",
       {sort, quorum},
       get},
      {"mk",
       "KEY [VALUE]",
       0,
       2,
       "Create a key that does not exist",
       kStdin,
       "mk /app/owner alice\nmk --in-order /jobs resize",
       {ttl, {"in-order", kBool, "", "create the next numbered key in the directory KEY"}},
       mk},
      {"update",
       "KEY [VALUE]",
       0,
       2,
       "Change a key that exists",
       kStdin,
       "update /app/owner bob",
       {ttl},
       update},
      {"rm",
       "KEY",
       0,
       1,
       "Remove a key or a directory",
       "",
       "rm /app/color\nrm -r /app",
       {below,
        {"dir", kBool, "", "also remove an empty directory"},
        {"with-value", kString, "", "only if this is the current value"},
        {"with-index", kInt, "0", "only if the key was last modified at this index"}},
       rm},
      {"ls",
       "[KEY]",
       0,
       1,
       "List a directory",
       "",
       "ls -r -p --sort /app",
       {below, sort, quorum, {"slash", kBool, "", "append a slash to directories", 'p'}},
       ls},
      {"mkdir",
       "KEY",
       0,
       1,
       "Create a directory that does not exist",
       "",
       "mkdir /sessions/42 --ttl 30",
       {ttl},
       mkdir},
      {"setdir",
       "KEY",
       0,
       1,
       "Create a directory, replacing a key of that name",
       "",
       "setdir /app",
       {ttl},
       setdir},
      {"updatedir",
       "KEY",
       0,
       1,
       "Change the TTL of a directory",
       "",
       "updatedir /sessions/42 --ttl 30",
       {ttl},
       updatedir},
      {"rmdir", "KEY", 0, 1, "Remove an empty directory or a key", "", "rmdir /sessions/42", {}, rmdir},
      {"watch",
       "KEY",
       0,
       1,
       "Wait for a key to change",
       "",
       "watch /app/color\nwatch -f -r /app",
       {below, after, {"forever", kBool, "", "continue after the first event, until interrupted", 'f'}},
       watch},
      {"exec-watch",
       "KEY -- COMMAND [ARGUMENT...]",
       0,
       kAnyNumber,
       "Run a command whenever a key changes",
       "The command gets ETCD_WATCH_ACTION, ETCD_WATCH_KEY, ETCD_WATCH_VALUE and ETCD_WATCH_MODIFIED_INDEX. "
       "It runs for one event at a time, in order.",
       "exec-watch -r /app -- sh -c 'echo \"$ETCD_WATCH_KEY\"'",
       {below, after},
       exec_watch},
  };
}

std::vector<Command> cluster_commands() {
  return {
      {"cluster-health",
       "",
       0,
       0,
       "Check the health of every member",
       "Exits with 5 unless all are healthy.",
       "cluster-health",
       {{"forever", FlagType::kBool, "", "check every 10 seconds, until interrupted", 'f'}},
       cluster_health},
      {"member", "", 0, 0, "List and change the members"},
      {"member list", "", 0, 0, "List the members", "", "member list", {}, member_list},
      {"member add",
       "NAME PEER_URL",
       2,
       2,
       "Add a member",
       "",
       "member add n4 http://10.0.0.4:2380",
       {},
       member_add},
      {"member remove",
       "ID",
       1,
       1,
       "Remove a member",
       "",
       "member remove 8e9e05c52164694d",
       {},
       member_remove},
      {"member update",
       "ID PEER_URLS",
       2,
       2,
       "Change the peer URLs of a member",
       "",
       "member update 8e9e05c52164694d http://10.0.0.5:2380",
       {},
       member_update},
      {"version", "", 0, 0, "Print the version of quoratectl", "", "version", {}, version},
  };
}

// `examples` keeps the texts that the commands refer to.
Program make_program(std::deque<std::string>* examples) {
  constexpr std::string_view kIgnoreExtraOperands[] = {"get", "ls", "watch", "cluster-health", "version"};
  Program made{
      .invocation = "ETCDCTL_API=2 quoratectl",
      .summary = "A client of the v2 API",
      .details =
          "The members must run with --enable-v2. Keys of the v2 API are separate from those of the v3 "
          "API. Manage users and roles with the v3 commands.",
      .flags = global_flags(),
      .commands = key_commands(),
      .single_dash_flags = true,
      .environment_prefix = "ETCDCTL_",
      .flag_overrides_environment = true,
  };
  for (Command& command : cluster_commands()) made.commands.push_back(std::move(command));
  for (Command& command : made.commands) {
    if (!command.run) continue;
    command.ignores_extra_operands = std::ranges::count(kIgnoreExtraOperands, command.name) != 0;
    command.run = std::bind_front(run_checked, command.run);
    std::vector<std::string> lines = split(command.examples, '\n');
    for (std::string& line : lines) line = join({std::string(made.invocation), line}, " ");
    command.examples = examples->emplace_back(join(lines, "\n"));
  }
  return made;
}

}  // namespace

const Program& program() {
  static std::deque<std::string> examples;
  static const Program kProgram = make_program(&examples);
  return kProgram;
}

}  // namespace quorate::ctl::v2
