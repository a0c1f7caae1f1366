#include "tools/ctl/local_cluster/command.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <set>

#include "libs/loader/loader.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/local_cluster/directory.h"
#include "tools/ctl/local_cluster/supervisor.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::local_cluster {
namespace {

namespace fs = std::filesystem;

// The one of this installation, not whichever is on the PATH.
std::string find_server() {
  std::string path = fs::read_symlink("/proc/self/exe").parent_path() / "quorate";
  if (access(path.c_str(), X_OK) != 0)
    throw Failure(kError,
                  "cannot run " + go_quote(path) + "; quoratectl needs the server in its own directory");
  return path;
}

std::vector<std::string> installed_engines() {
  constexpr std::string_view kPrefix = "libstorage-";
  std::set<std::string> engines;
  for (const std::string& folder : host::default_plugin_folders()) {
    std::error_code missing;
    for (const fs::directory_entry& entry : fs::directory_iterator(folder, missing)) {
      const std::string stem = entry.path().stem();
      if (stem.starts_with(kPrefix) && entry.path().extension() == ".so")
        engines.insert(stem.substr(kPrefix.size()));
    }
  }
  return {engines.begin(), engines.end()};
}

Request read_request(const Arguments& arguments) {
  constexpr std::string_view kPrefix = "storage-";
  if (!arguments.operands.empty() && arguments.operands_before_dashes != 0)
    throw Failure(kBadArguments, "unexpected argument " + go_quote(arguments.operands[0]) +
                                     "; flags for the members go after --");
  Request request;
  if (arguments.given("members")) request.members = arguments.integer("members");
  if (arguments.given("tls")) request.tls = arguments.boolean("tls");
  if (arguments.given("port")) request.port = arguments.integer("port");
  for (std::string engine : arguments.list("engines")) {
    if (engine.starts_with(kPrefix)) engine.erase(0, kPrefix.size());
    choose("an engine", engine, installed_engines());
    request.engines.push_back(engine);
  }
  check_request(request);
  return request;
}

bool is_free(uint16_t port) {
  const host::OpenFile probe(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int on = 1;
  setsockopt(probe.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);  // as the member will
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return bind(probe.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
}

// The members' URLs are part of their data, so an existing cluster can move to no other ports.
void check_existing(const Plan& plan, const Request& request, const Directory& directory) {
  const std::string cluster = "the cluster in " + go_quote(directory.path().string());
  const std::string cure = ", or choose another --data-dir for a new cluster";
  if (const std::string flags = conflicts(plan, request); !flags.empty())
    throw Failure(kBadArguments, cluster + " was created with " + flags + "; keep that" + cure);
  for (const Plan::Member& member : plan.members) {
    for (const uint16_t port : {member.client_port, member.peer_port}) {
      if (!is_free(port))
        throw Failure(kError, join({cluster, " needs port ", std::to_string(port),
                                    ", which is in use; stop the program that has it", cure},
                                   ""));
    }
  }
}

std::string shell_quote(const std::string& text) {
  const auto is_plain = [](unsigned char c) { return isalnum(c) != 0 || c == '/' || c == '.' || c == '-'; };
  return std::ranges::all_of(text, is_plain) ? text : "'" + join(split(text, '\''), "'\\''") + "'";
}

std::string greeting(const Plan& plan, const Directory& directory) {
  std::vector<Row> rows;
  for (size_t i = 0; i < plan.members.size(); ++i) {
    const Plan::Member& member = plan.members[i];
    rows.push_back({Plan::name(i), member.engine, plan.url(member.client_port), directory.log(i)});
  }
  return format_table({"NAME", "ENGINE", "ENDPOINT", "LOG"}, rows) +
         "The cluster is ready. In another shell, run:\n\n  export ETCDCTL_ENDPOINTS=" + plan.endpoints() +
         "\n" + (plan.tls ? "  export ETCDCTL_CACERT=" + shell_quote(directory.certificate()) + "\n" : "") +
         "  quoratectl status\n\nTo see it in a browser, run \"quoratectl console\" there, and open the URL "
         "that it prints.\n"
         "Ctrl-C stops the cluster and keeps its data.\n";
}

}  // namespace

int run(const Arguments& arguments) {
  const Request request = read_request(arguments);
  if (arguments.text("data-dir").empty())
    throw Failure(kBadArguments, "--data-dir is empty; name a directory");
  const std::string server = find_server();
  const Directory directory(arguments.text("data-dir"));
  const std::optional<Plan> existing = directory.load();
  const Plan plan = existing ? *existing : make_plan(request, is_free);
  if (existing)
    check_existing(plan, request, directory);
  else
    directory.create(plan);
  print((existing ? "Restarting the cluster in " : "Creating a cluster in ") + directory.path().string() +
        "\n");
  if (!existing && plan.members[0].client_port != plan.first_port)
    print("Port " + std::to_string(plan.first_port) +
          " is not available, so this cluster has other ports.\n");

  std::vector<MemberProcess> members;
  for (size_t i = 0; i < plan.members.size(); ++i) {
    std::vector<std::string> argv = directory.flags(plan, i);
    argv.insert(argv.begin(), server);
    argv.insert(argv.end(), arguments.operands.begin(), arguments.operands.end());
    members.emplace_back(Plan::name(i), std::move(argv), directory.log(i));
  }
  // An existing cluster may have lost a member for good, as by `member remove`.
  return supervise(std::move(members), !existing, greeting(plan, directory));
}

}  // namespace quorate::ctl::local_cluster
