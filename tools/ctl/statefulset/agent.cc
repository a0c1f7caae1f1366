#include "tools/ctl/statefulset/agent.h"

#include <signal.h>

#include <condition_variable>
#include <future>
#include <mutex>
#include <random>

#include "libs/settings/config_file.h"
#include "tools/common/probe_server.h"
#include "tools/ctl/agent_log.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/members/cluster.h"
#include "tools/ctl/offline.h"
#include "tools/ctl/statefulset/probes.h"
#include "tools/ctl/statefulset/server_flags.h"
#include "tools/ctl/statefulset/volume.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::statefulset {
namespace {

using members::Cluster;
using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

// With the server's own shutdown, this fits into the chart's grace period of 60 s.
constexpr auto kLeaveTimeout = 30s;
constexpr auto kShortTimeout = 3s, kLongTimeout = 15s;

// The server as a child process. [serial]
class Server {
 public:
  // Calls `on_exit` on another thread.
  Server(const std::vector<std::string>& argv, const std::function<void()>& on_exit) {
    const auto started = std::make_shared<std::promise<int>>();
    std::future<int> pid = started->get_future();
    exit_code_ = std::async(std::launch::async, [this, argv, on_exit, started] {
      int code = 0;
      try {
        code = run_process(argv, {}, [&](int child) { started->set_value(child); });
      } catch (const Failure&) {
        started->set_exception(std::current_exception());
      }
      has_exited_ = true;
      on_exit();
      return code;
    });
    pid_ = pid.get();
  }
  ~Server() {
    if (exit_code_.valid()) stop();
  }

  bool has_exited() const { return has_exited_; }
  // Returns the exit code. Call it only once.
  int stop() {
    if (!has_exited_) kill(pid_, SIGTERM);
    return exit_code_.get();
  }

 private:
  int pid_ = 0;
  std::atomic<bool> has_exited_ = false;
  std::future<int> exit_code_;
};

int port_of(const Arguments& arguments, const std::string& flag) {
  const int64_t port = arguments.integer(flag);
  if (port < 1 || port > 65535) throw Failure(kBadArguments, "--" + flag + " must be between 1 and 65535");
  return static_cast<int>(port);
}

int ordinal_of(const std::string& pod) {
  const size_t dash = pod.rfind('-');
  const std::optional<uint64_t> ordinal = dash == pod.npos ? std::nullopt : to_uint(pod.substr(dash + 1));
  if (!ordinal) throw Failure(kBadArguments, "--pod must be the name of a StatefulSet's pod, such as db-0");
  if (*ordinal >= kMaxReplicas)
    throw Failure(kBadArguments,
                  "scale the StatefulSet to at most " + std::to_string(kMaxReplicas) + " pods");
  return static_cast<int>(*ordinal);
}

Pods pods_of(const Arguments& arguments) {
  if (arguments.text("host").find("{n}") == std::string::npos)
    throw Failure(kBadArguments, "--host must contain {n}, as in db-{n}.db-headless.default.svc");
  const std::string& pod = arguments.text("pod");
  return {pod.substr(0, pod.rfind('-')),     arguments.text("host"),
          !arguments.text("cacert").empty(), port_of(arguments, "client-port"),
          port_of(arguments, "peer-port"),   port_of(arguments, "health-port")};
}

std::string api_server_of(const Arguments& arguments) {
  if (arguments.given("api-server")) return arguments.text("api-server");
  const char *host = getenv("KUBERNETES_SERVICE_HOST"), *port = getenv("KUBERNETES_SERVICE_PORT");
  if (host == nullptr || port == nullptr)
    throw Failure(kBadArguments, "this is no Kubernetes pod; name the API server with --api-server");
  return Pods::url(true, host, static_cast<int>(to_int(port).value_or(0)));
}

class Agent {
 public:
  explicit Agent(const Arguments& arguments)
      : arguments_(arguments),
        ordinal_(ordinal_of(arguments.text("pod"))),
        pods_(pods_of(arguments)),
        api_server_(api_server_of(arguments)),
        volume_(arguments.text("volume")) {}

  int run() {
    root_password();  // a bad Secret stops the pod before it changes anything
    const SignalHandler handler([this](int) { wake(&is_stopping_); });
    if (!is_survivor_) volume_.set_recovered(false);
    if (volume_.has_recovered())
      log_.warn("recovery.survivor is used up; clear it. To recover again, first start this pod without it");
    const std::optional<std::string> initial_cluster = become_member();
    if (!initial_cluster) return 0;

    const std::string& ip = arguments_.text("listen-ip");
    // With the state `existing` the server never creates a cluster, whatever is left of its data.
    Server server = start({"--data-dir=" + volume_.data().string(), "--initial-cluster=" + *initial_cluster,
                           "--initial-cluster-state=existing",
                           "--listen-client-urls=" + Pods::url(pods_.tls, ip, pods_.client_port),
                           "--listen-metrics-urls=" + Pods::url(false, ip, pods_.health_port)});
    while (pause(&server)) {
      if (!log_.attempt("cannot manage the members", [this] { supervise(); })) own_member_.reset();
      ++round_;
    }
    if (!server.has_exited()) leave_if_surplus(server);
    return server.stop();
  }

 private:
  // ---- Before the server runs

  // Returns the server's --initial-cluster, or nothing if the pod is stopped first.
  std::optional<std::string> become_member() {
    std::optional<tools::ProbeServer> placeholder;
    for (bool is_waiting = false; !is_stopping_ && (!is_waiting || pause());) {
      if (!volume_.has_data() && !placeholder)
        placeholder.emplace(arguments_.text("listen-ip"), pods_.health_port,
                            [this](std::string_view path) { return respond_while_empty(path); });
      std::optional<Cluster> cluster;
      View view = look(&cluster);
      ++round_;
      const Step step = next_start_step(pods_, view);
      if (step.kind == Step::kRefuse) throw Failure(kError, step.reason);
      if (!step.reason.empty()) log_.info(step.reason);
      is_waiting = true;
      switch (step.kind) {
        case Step::kFound:
          if (!found()) return std::nullopt;
          return only_this_pod();
        case Step::kRecover:
          if (!migrate() || !set_up({"--data-dir=" + volume_.data().string(), "--force-new-cluster"}))
            return std::nullopt;
          volume_.set_recovered(true);
          return only_this_pod();
        case Step::kStart:
          if (!migrate()) return std::nullopt;
          // The list matters only if a join was interrupted.
          if (!view.cluster || pods_.member_of(ordinal_, *view.cluster) == nullptr) return only_this_pod();
          return pods_.initial_cluster(*view.cluster);
        case Step::kDiscardData:
          volume_.discard_data();
          is_waiting = false;
          break;
        case Step::kRemoveMember:
          is_waiting =
              !log_.attempt("cannot remove the former member", [&] { cluster->remove(step.member); });
          break;
        case Step::kJoin:
          discard_log(flags_.wal_dir.empty() ? wal_dir_of_environment() : flags_.wal_dir);
          if (log_.attempt("cannot join yet", [&] { view.cluster = join_as_learner(*cluster); }))
            return pods_.initial_cluster(*view.cluster);
          break;
        default:
          break;
      }
    }
    return std::nullopt;
  }

  // [thread-safe] The kubelet shall neither restart a waiting pod nor send it clients.
  tools::ProbeServer::Response respond_while_empty(std::string_view path) const {
    return {path == "/livez" || path == kStatePath ? 200 : 503, empty_state(pods_, ordinal_)};
  }

  // Sets `cluster` to the other pods that run a server, if there are any.
  View look(std::optional<Cluster>* cluster) {
    View view{ordinal_, volume_.has_data(), volume_.identity()};
    // A pod with data must start even if Kubernetes is down, and three pods are enough to ask.
    view.is_survivor = is_survivor_ && !volume_.has_recovered();
    const bool needs_all = !view.has_data || view.is_survivor;
    if (needs_all) view.replicas = replicas();
    view.pods = probe_pods(std::clamp(view.replicas.value_or(3), 1, kMaxReplicas));
    // Pods that are still leaving can hold all the data.
    const auto is_running = [](PodState state) { return state == PodState::kRunning; };
    if (needs_all && std::none_of(view.pods.begin(), view.pods.end(), is_running))
      view.pods = probe_pods(kMaxReplicas);

    std::vector<std::string> endpoints;
    for (int ordinal = 0; ordinal < std::ssize(view.pods); ++ordinal)
      if (is_running(view.pods[ordinal])) endpoints.push_back(pods_.client_url(ordinal));
    if (endpoints.empty()) return view;
    log_.attempt("cannot list the members", [&] {
      cluster->emplace(options(endpoints));
      view.cluster = (*cluster)->members();
    });
    return view;
  }

  std::vector<PodState> probe_pods(int count) const {
    std::vector<std::future<PodState>> probes(count);
    for (int ordinal = 0; ordinal < count; ++ordinal)
      if (ordinal != ordinal_)
        probes[ordinal] = std::async(std::launch::async, probe, pods_, ordinal, timeout());
    std::vector<PodState> states(count, PodState::kAbsent);
    for (int ordinal = 0; ordinal < count; ++ordinal)
      if (ordinal != ordinal_) states[ordinal] = probes[ordinal].get();
    return states;
  }

  pb::MemberListResponse join_as_learner(const Cluster& cluster) const {
    pb::MemberListResponse list = cluster.add_learner({pods_.peer_url(ordinal_)});
    const pb::Member* member = pods_.member_of(ordinal_, list);
    if (member == nullptr) throw Failure(kError, "the new member was removed at once");
    volume_.set_identity({list.header().cluster_id(), member->id()});
    return list;
  }

  // Moves the data to the engine that plugins.toml names now. False if the pod is stopped first.
  bool migrate() {
    const std::string engine = engine_to_migrate_to(flags_.plugins, volume_.data());
    if (engine.empty()) return true;
    std::vector<std::string> argv = {flags_.common[0], "migrate", "--to=" + engine,
                                     "--data-dir=" + volume_.data().string()};
    if (!flags_.plugins.empty()) argv.push_back("--plugins=" + flags_.plugins);
    if (!flags_.wal_dir.empty()) argv.push_back("--wal-dir=" + flags_.wal_dir);
    Server migration(argv, [this] { wake(nullptr); });
    while (pause(&migration)) continue;
    if (migration.stop() != 0 && !is_stopping_)
      throw Failure(kError, "cannot migrate the data to " + engine +
                                ", and it is unchanged; remove the cause above, or set the engine back");
    return !is_stopping_;
  }

  // False if the pod is stopped first.
  bool found() {
    // The cluster ID derives from the token, and must differ from that of any earlier cluster in these pods.
    std::random_device random;
    std::vector<std::string> flags = {"--data-dir=" + volume_.scratch().string(),
                                      "--initial-cluster-token=" + hex(random()) + hex(random())};
    if (std::filesystem::exists(volume_.snapshot()))
      flags.push_back("--restore-from=" + volume_.snapshot().string());
    flags.insert(flags.end(), flags_.restore.begin(), flags_.restore.end());
    if (!set_up(flags)) return false;
    volume_.commit_scratch();
    return true;
  }

  // Runs a single-member cluster once where no client can reach it, so that none ever sees it without its
  // root password. False if the pod is stopped first.
  bool set_up(std::vector<std::string> flags) {
    const std::string socket = "unix://" + (volume_.data().parent_path() / "setup.sock").string();
    flags.insert(flags.end(), {"--initial-cluster=" + only_this_pod(), "--initial-cluster-state=new",
                               "--listen-client-urls=" + socket});
    Server server = start(flags);
    const auto prepare = [&] {
      client::Options local = options({socket});
      local.tls = {};
      const Cluster cluster(std::move(local));
      cluster.members();
      enable_auth(cluster);
    };
    bool is_done = false;
    while (!is_done && pause(&server)) is_done = log_.attempt("cannot set the cluster up yet", prepare);
    const int exit_code = server.stop();
    if (is_stopping_) return false;
    if (exit_code != 0 || !is_done) throw Failure(kError, "cannot create the cluster; see the server's log");
    return true;
  }

  // ---- While the server runs

  void supervise() {
    if (!own_member_) own_member_.emplace(options({pods_.client_url(ordinal_)}));
    const Cluster& cluster = *own_member_;
    const pb::StatusResponse status = cluster.status();
    const Identity identity{status.header().cluster_id(), status.header().member_id()};
    if (volume_.identity() != identity) volume_.set_identity(identity);
    if (is_survivor_ && status.leader() != 0) volume_.set_recovered(true);  // so that it is not done later
    if (status.leader() != identity.member_id) return;

    enable_auth(cluster);
    const pb::MemberListResponse list = cluster.members();
    const MemberChanges changes = member_changes(pods_, list, replicas());
    for (const uint64_t member : changes.promote)
      if (log_.attempt("cannot promote the learner " + hex(member) + " yet",
                       [&] { cluster.promote(member); }))
        log_.info("promoted the learner " + hex(member));
    for (const uint64_t member : changes.remove)
      if (log_.attempt("cannot remove the surplus member " + hex(member), [&] { cluster.remove(member); }))
        log_.info("removed the surplus member " + hex(member));
    if (!has_backup_user_)
      has_backup_user_ = log_.attempt("cannot add the backup's user yet", [&] { add_backup_user(cluster); });
  }

  void add_backup_user(const Cluster& cluster) {
    const std::string password = password_in("backup-password-file", "the backup's password");
    if (!password.empty() && cluster.add_reader("quorate-backup", password, "quorate:backup"))
      log_.info("gave the user quorate-backup the role quorate:backup");
  }

  void enable_auth(const Cluster& cluster) {
    const std::string password = root_password();
    if (password.empty() || cluster.is_auth_enabled()) return;
    cluster.enable_auth(password);
    log_.info("enabled authentication with the root password");
  }

  // The server must still vote for its own removal: the pods that stay may be no majority.
  void leave_if_surplus(const Server& server) {
    const std::optional<int> count = replicas();
    if (!is_surplus(ordinal_, count)) return;
    log_.info("the StatefulSet was scaled down; leaving the cluster");
    std::vector<std::string> endpoints;
    endpoints.reserve(*count);
    for (int ordinal = 0; ordinal < *count; ++ordinal) endpoints.push_back(pods_.client_url(ordinal));
    std::optional<Cluster> others;  // kept, so that a slow look-up serves the next attempt
    const auto leave = [&] {
      const Cluster& cluster = others ? *others : others.emplace(options(endpoints));
      const pb::MemberListResponse list = cluster.members();
      if (const pb::Member* member = pods_.member_of(ordinal_, list)) cluster.remove(member->id());
    };
    for (const Clock::time_point deadline = Clock::now() + kLeaveTimeout; Clock::now() < deadline;) {
      if (server.has_exited() || log_.attempt("cannot leave the cluster yet", leave)) return;
      std::this_thread::sleep_for(arguments_.duration("interval"));
    }
    log_.warn("stopping as a member; if the other pods have no quorum now, scale up again");
  }

  // ---- Shared

  // Most requests that time out go to absent pods. Every second round allows for a slow network or name
  // server.
  std::chrono::seconds timeout() const {
    return round_ % 2 == 1 && !is_stopping_ ? kLongTimeout : kShortTimeout;
  }

  std::string only_this_pod() const { return pods_.name(ordinal_) + "=" + pods_.peer_url(ordinal_); }

  Server start(const std::vector<std::string>& flags) {
    std::vector<std::string> argv = flags_.common;
    argv.insert(
        argv.end(),
        {"--name=" + pods_.name(ordinal_), "--advertise-client-urls=" + pods_.client_url(ordinal_),
         "--initial-advertise-peer-urls=" + pods_.peer_url(ordinal_),
         "--listen-peer-urls=" + Pods::url(pods_.tls, arguments_.text("listen-ip"), pods_.peer_port)});
    const std::vector<std::string> priorities = split(arguments_.text("leader-priorities"), ',');
    if (std::cmp_less(ordinal_, priorities.size()) && !priorities[ordinal_].empty())
      argv.push_back("--leader-priority=" + priorities[ordinal_]);
    argv.insert(argv.end(), flags.begin(), flags.end());
    return {argv, [this] { wake(nullptr); }};
  }

  // Empty if none is configured. The file is read each time, because a Secret can change.
  std::string password_in(const std::string& flag, const std::string& what) const {
    const std::string& path = arguments_.text(flag);
    if (path.empty()) return {};
    std::string password = host::read_line_file(path).value_or("");
    if (password.empty())
      throw Failure(kError, what + " in " + path + " is empty or unreadable; check the Secret");
    return password;
  }

  std::string root_password() const { return password_in("root-password-file", "the root password"); }

  client::Options options(std::vector<std::string> endpoints) const {
    client::Options options{.endpoints = std::move(endpoints), .request_timeout = std::max(timeout(), 5s)};
    options.tls = {arguments_.text("cacert"), arguments_.text("cert"), arguments_.text("key")};
    options.password_file = arguments_.text("root-password-file");
    if (!options.password_file.empty()) options.user = "root";
    return options;
  }

  std::optional<int> replicas() {
    const client::Result<int> count =
        read_replicas(api_server_, arguments_.text("service-account"), pods_.set, timeout());
    if (count.ok()) return *count;
    log_.warn("cannot read the number of replicas", count.status().message);
    return std::nullopt;
  }

  // Waits for one interval. False if the pod is stopping or the server has exited.
  bool pause(const Server* server = nullptr) {
    std::unique_lock lock(mutex_);
    return !changed_.wait_for(lock, arguments_.duration("interval"),
                              [&] { return is_stopping_ || (server != nullptr && server->has_exited()); });
  }

  // [thread-safe] Ends a pause(), after setting `flag` if there is one.
  void wake(std::atomic<bool>* flag) {
    const std::lock_guard lock(mutex_);
    if (flag != nullptr) *flag = true;
    changed_.notify_all();
  }

  const Arguments& arguments_;
  const int ordinal_;
  const Pods pods_;
  const std::string api_server_;
  const Volume volume_;
  const ServerFlags flags_{arguments_.operands};
  const bool is_survivor_ = arguments_.given("survivor") && arguments_.integer("survivor") == ordinal_;
  uint64_t round_ = 0;
  bool has_backup_user_ = false;
  std::optional<Cluster> own_member_;
  AgentLog log_{"pod-agent"};
  std::mutex mutex_;
  std::condition_variable changed_;
  std::atomic<bool> is_stopping_ = false;
};

int run_agent(const Arguments& arguments) {
  if (arguments.duration("interval") < 10ms) throw Failure(kBadArguments, "--interval must be at least 10ms");
  client::capture_grpc_log();
  return Agent(arguments).run();
}

}  // namespace

Command agent_command() {
  using enum FlagType;
  // clang-format off
  return {"kubernetes-pod", "-- SERVER [FLAG...]", 1, kAnyNumber, "Run the server in a pod of a StatefulSet",
      "The Helm chart uses this as its pods' command. It creates or joins the cluster, replaces a member that "
      "has lost its volume, and follows the number of replicas. It adds the flags for the member's name, data "
      "directory and URLs to those given. With --cacert, --cert and --key the URLs use https.",
      "quoratectl kubernetes-pod --pod=db-0 --host='db-{n}.db-headless.default.svc' -- quorate",
      {{"pod", kString, "", "Name of this pod (required)"},
       {"host", kString, "", "Host name of each pod, with {n} for its ordinal (required)"},
       {"volume", kPath, "/var/lib/quorate", "Where the pod's volume is mounted"},
       {"root-password-file", kPath, "", "Keep authentication on, and log in as root with this password"},
       {"backup-password-file", kPath, "", "Add the user quorate-backup, with this password and its role"},
       {"leader-priorities", kString, "", "The --leader-priority of each pod, by ordinal, such as 9,5,0"},
       {"survivor", kInt, "", "Once, if a majority has lost its volumes: go on from the pod with this ordinal"},
       {"listen-ip", kString, "0.0.0.0", "Address to listen at"},
       {"client-port", kInt, "2379", "Port for clients"},
       {"peer-port", kInt, "2380", "Port for the other members"},
       {"health-port", kInt, "2381", "Port for probes and metrics"},
       {"api-server", kString, "", "URL of the Kubernetes API server (default: the pod's own)"},
       {"service-account", kPath, "/var/run/secrets/kubernetes.io/serviceaccount", "Credentials for it"},
       {"interval", kDuration, "2s", "Time between checks of the cluster"}}, run_agent};
  // clang-format on
}

}  // namespace quorate::ctl::statefulset
