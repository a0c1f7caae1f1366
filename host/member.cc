#include "host/member.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <mutex>

#include "host/auth/bcrypt.h"
#include "host/process/memory.h"
#include "host/serve/collector_dialer.h"
#include "host/serve/http_routes.h"
#include "host/serve/shutdown.h"
#include "host/start.h"
#include "libs/io/base/descriptors.h"
#include "libs/io/base/sha256.h"
#include "libs/io/watchdog/exit_permit.h"
#include "libs/io/watchdog/wal_watchdog.h"
#include "libs/process/notify.h"
#include "libs/process/signals.h"
#include "libs/settings/config_auth.h"
#include "libs/settings/config_tls.h"
#include "quorate/backup.h"
#include "quorate/offline.h"
#include "telemetry/monitor.h"

namespace quorate::host {

using plugin::LogLevel;
using plugin::Status;

namespace {

class Member {
 public:
  Member(Config& config, const PluginsConfig& plugins, LogSink* log) : parts_{config, plugins, log} {}

  int run() {
    handle_signals(
        host_log_, [this](const char* name) { on_signal(name); }, [this] { on_hangup(); });
    Status status;
    try {
      status = start();
    } catch (const std::exception& e) {  // the system has no descriptor, thread or memory for a library
      status = Status(plugin::Code::kIo, e.what());
    }
    if (!status.ok()) {
      fatal("cannot start", error_fields(config_, status.text()));
      return leave(1);
    }
    executor_->run();
    return leave(exit_code_);
  }

 private:
  void say(LogLevel level, std::string_view message, const std::string& fields = "{}") {
    parts_.log->write(level, kMainCaller, message, fields);
  }
  void fatal(std::string_view message, const std::string& fields) { say(LogLevel::kFatal, message, fields); }

  Status start() {
    if (Status s = prepare(&parts_); !s.ok()) return s;
    make_loop();
    make_dialer();
    make_net();
    make_collector_dialer();
    make_auth();
    // A client that comes while the node starts waits in the system's queue. One that is refused would back
    // off, and stay away longer than the start takes.
    Listeners& listeners = *parts_.listeners;
    Status addresses = listeners.open_for_clients(net_.get(), &router_);
    // A new member's peer URLs stay in its data for good, and are likely to change if an address cannot be
    // had.
    if (parts_.is_new && addresses.ok()) addresses = listeners.open_for_peers(net_.get(), &router_);
    if (parts_.is_new && !addresses.ok()) return addresses;
    // Another process on the same data has the addresses too, and then the error should name the data.
    if (Status s = start_node(); !s.ok()) return s;
    connect_node();
    if (!parts_.is_new && addresses.ok()) addresses = listeners.open_for_peers(net_.get(), &router_);
    if (!addresses.ok()) return addresses;
    // Until here a failed start leaves etcd able to run on its files.
    mark_stale_files(machine().files, host_log_, config_.node);
    listeners.log_addresses(parts_.log);
    std::lock_guard lock(mutex_);
    phase_ = Phase::kRunning;
    if (has_early_hangup_) auth_->reload();
    executor_->post([this] { node_->begin(); });
    return {};
  }

  void make_loop() {
    LoopOptions loop;
    loop.log = host_log_;
    loop.read_threads = config_.read_threads;
    loop.cpu_threads = std::max(config_.node.worker_threads, 2u);
    executor_ = std::make_unique<AsioExecutor>(loop);
  }

  void make_dialer() {
    dialer_ =
        std::make_unique<PeerDialer>(executor_.get(), find_transport(parts_.plugin_config.peer_transport),
                                     parts_.peer_limits, parts_.plugin_config.peer_transport);
    dialer_->secure_with(parts_.channel.get());
    dialer_->dial_from(config_.peer_source);
    // As in etcd. Whoever forges the records can name a host for which a public CA gives them a certificate.
    if (parts_.has_discovered && !has_peer_ca(parts_.plugin_config))
      dialer_->expect_name(config_.discovery_domain);
  }

  void make_net() {
    parts_.auth_offload->start(executor_.get(), config_.handshake_threads);
    NetOptions net;
    net.offload = parts_.auth_offload;
    net.log = host_log_;
    net.max_connections = max_connections();
    // The largest request must fit, and other members may accept larger ones than this one does.
    net.buffers.total_budget =
        std::max(config_.node.budget.connections(), 4 * config_.node.max_request_bytes);
    net.buffers.unread_budget = config_.node.budget.slow_clients();
    net.min_peer_budget = 2 * parts_.peer_limits.budget;
    net.upload_budget = config_.node.budget.uploads();
    net.io_threads = config_.io_threads;
    net.eager_io_threads = config_.eager_io_threads;
    net_ = std::make_unique<Net>(executor_.get(), nullptr, net);
    parts_.source.use(executor_.get(), net_.get());
  }

  void make_collector_dialer() {
    const std::string& url = config_.node.tracing.url;
    if (url.empty()) return;
    plugin::Transport* const grpc = find_grpc(parts_.transports);
    if (grpc == nullptr)
      return say(LogLevel::kWarn, "traces are not exported; add transport-grpc to plugins.toml");
    collector_ = std::make_unique<CollectorDialer>(executor_.get(), grpc);
    collector_->use(net_.get());
    say(LogLevel::kInfo, "exporting traces", json_fields({{"collector", url}}));
  }

  // Raises the limit on open files, and returns how many of them connections may use.
  uint64_t max_connections() {
    uint64_t engine_files =
        (parts_.plugins.engine_capabilities() & plugin::kCapVolatile) != 0 ? 0 : kDefaultEngineFiles;
    for (const auto& [key, value] : parts_.plugin_config.storage.request.options)
      if (key == "open_files") engine_files = std::strtoul(value.c_str(), nullptr, 10);
    const uint64_t limit = raise_open_file_limit();
    const DescriptorPlan plan = plan_descriptors(limit, engine_files, config_.io_threads);
    if (limit < plan.wanted)
      say(LogLevel::kWarn, "the limit on open files is low; raise the hard limit (LimitNOFILE=, ulimit -Hn)",
          json_fields({{"limit", std::to_string(limit)},
                       {"recommended-minimum", std::to_string(plan.wanted)},
                       {"max-client-connections", std::to_string(plan.max_clients)}}));
    return plan.max_clients;
  }

  void make_auth() {
    AuthBackendOptions auth;
    auth.bcrypt_cost = bcrypt_cost(config_);
    auth.bcrypt_threads = config_.bcrypt_threads;
    auth.plugins = parts_.plugins.auth();
    auth.log = parts_.log;
    if (!config_.audit.output.empty()) auth.audit_log = &parts_.audit_log;
    auth.audits_reads = config_.audit.has_reads;
    auth.audits_results = config_.audit.has_results;
    auth_ = HostAuthBackend::make(executor_.get(), auth);
  }

  NodeEnvironment node_environment() {
    NodeEnvironment environment;
    environment.auth = auth_.get();
    environment.runtime = {executor_.get(), &machine().files, &machine().random,
                           lasting(parts_.log->named("core")), extend_systemd_timeout};
    environment.engine = parts_.engine.get();
    environment.engine_capabilities = parts_.plugins.engine_capabilities();
    environment.stopwatch = &machine().clock;
    environment.dialer = dialer_.get();
    environment.source = &parts_.source;
    environment.collector = collector_.get();
    environment.loop_idle_ns = &executor_->idle_ns();
    environment.new_sha256 = new_sha256;
    environment.log_write_began = wal_watchdog_->write_began();
    environment.running_ns = wal_watchdog_->running_ns();
    environment.may_exit_until_ns = &may_exit_until_ns;
    environment.stuck_read_ns = &stuck_read_ns;
    return environment;
  }

  Status start_node() {
    NodeOptions options = config_.node;
    const DirectoryInfo directory = inspect_directory(machine().files, options);
    is_restored_or_imported_ = directory.is_restored_or_imported;
    machine().files.pins().add(directory.member_directory);
    machine().files.pins().add(directory.wal_directory);
    wal_watchdog_.emplace(parts_.log,
                          options.wal_directory.empty() ? options.data_directory : options.wal_directory,
                          std::chrono::nanoseconds(config_.storage_timeout_ns));
    if (!config_.root_password.empty()) {
      if (Status s = bcrypt_hash(config_.root_password, bcrypt_cost(config_), &options.root_password_hash);
          !s.ok())
        return s;
    }
    NodeEvents events;
    events.on_serving = [this] {
      // A start sorts all keys and goes through the log: it frees more than a node that runs allocates again.
      return_memory();
      if (!lacks_logins()) return net_->admit();
      say(LogLevel::kInfo,
          "a variable asks for authentication, which is off here; clients wait until the "
          "member has caught up");
    };
    events.on_ready = [this] { on_ready(); };
    events.on_fatal = [this](const std::string& why) { on_fatal(why); };
    events.on_removed = [this] { on_removed(); };
    return Node::start(node_environment(), std::move(options), std::move(events), &node_);
  }

  void connect_node() {
    parts_.limits_file.start([this](CallerLimits limits) {
      executor_->post([this, limits = std::move(limits)]() mutable { node_->set_limits(std::move(limits)); });
    });
    net_->serve(node_.get());
    add_http_routes(
        &router_, config_, node_.get(), executor_.get(),
        HostMetrics(&parts_.plugins, auth_.get(), parts_.channel.get(), parts_.source.channel().get(),
                    net_.get(), &parts_.limits_file, parts_.plugin_config.peer_transport));
    dialer_->use(net_.get());
    shutdown_.emplace(
        Shutdown::Parts{config_.node, *parts_.log, *executor_, *net_, *node_, [this] { stop_dialing(); }});
  }

  // Null if it is not loaded. plugins.toml was refused without the one that [peer] names.
  plugin::Transport* find_transport(std::string_view name) const {
    for (size_t i = 0; i < parts_.transports.size(); ++i) {
      const PluginRequest& request = parts_.plugin_config.transports[i].request;
      if (full_plugin_name(request.kind, request.name) == name) return parts_.transports[i].get();
    }
    return nullptr;
  }

  // Before the member is ready, its cluster may have enabled authentication without it.
  bool lacks_logins() const {
    const telemetry::NodeStatus status = node_->monitor().status();
    // `quoratectl setup` gives the root password to members that are restored or imported, too.
    return (status.has_late_root_password && !is_restored_or_imported_) ||
           (!config_.asks_for_logins.empty() && !status.auth_enabled);
  }

  void on_ready() {
    if (lacks_logins()) {
      fatal("cannot start", json_fields({{"error", missing_logins(config_)}}));
      exit_code_ = 1;
      return executor_->stop();
    }
    net_->admit();
    parts_.listeners->log_ready(parts_.log);
    if (!notify_systemd("READY=1"))
      say(LogLevel::kWarn, "failed to notify systemd of readiness; check NOTIFY_SOCKET");
  }

  void on_fatal(const std::string& why) {
    fatal("stopping after an unrecoverable error", json_fields({{"error", why}}));
    exit_code_ = 1;
    executor_->stop();
  }

  // As etcd does: the process ends as if it had been asked to, so that nobody starts it again and again.
  void on_removed() {
    say(LogLevel::kWarn, "the member has been permanently removed from the cluster",
        json_fields({{"name", config_.node.name}}));
    say(LogLevel::kWarn, "data-dir used by this member must be removed",
        json_fields({{"data-dir", config_.node.data_directory},
                     {"to-rejoin",
                      "check with `quoratectl status` that the remaining members are healthy and have the "
                      "data; then move the data directory aside, add the member again, and start it with "
                      "--initial-cluster-state=existing"}}));
    // To systemd, any exit before READY is a failure, after which it would restart the member for ever.
    notify_systemd("READY=1\nSTATUS=This member was removed from its cluster");
    shutdown_->begin(/*can_serve=*/false);
  }

  // On the signals' thread.
  void on_hangup() {
    parts_.log->reopen();
    say(LogLevel::kInfo, "received SIGHUP; reloading the TLS files and reopening the log files, if any");
    parts_.audit_log.reopen();
    parts_.channel.reload_now();
    parts_.source.channel().reload_now();
    std::lock_guard lock(mutex_);
    has_early_hangup_ = phase_ == Phase::kStarting;
    if (phase_ == Phase::kRunning) executor_->post([this] { auth_->reload(); });
  }

  // On the signals' thread.
  void on_signal(const char* name) {
    say(LogLevel::kInfo, "received signal; shutting down", json_fields({{"signal", name}}));
    notify_systemd("STOPPING=1");
    std::lock_guard lock(mutex_);
    if (phase_ == Phase::kRunning) executor_->post([this] { shutdown_->begin(/*can_serve=*/true); });
    if (phase_ != Phase::kStarting) return;
    // Nobody was promised anything yet, and what is on the disk is as good as after a crash.
    parts_.log->flush(200);
    _exit(0);
  }

  void stop_dialing() {
    if (dialer_) dialer_->use(nullptr);
    if (collector_) collector_->stop();
    parts_.source.stop();
  }

  // Everything in the order in which it leans on each other; then the log has the last word.
  int leave(int code) {
    {
      std::lock_guard lock(mutex_);
      phase_ = Phase::kLeaving;
    }
    stop_dialing();
    parts_.limits_file.stop();
    net_.reset();
    parts_.channel.stop();
    parts_.source.channel().stop();
    if (auth_) auth_->stop();
    parts_.auth_offload->stop();
    if (executor_) executor_->finish_lanes();  // a write to the engine may be under way
    if (node_) {
      // No reason to end with an error: a full disk, say, that the node lived with. The log has all of it.
      if (Status s = node_->close(); !s.ok())
        say(LogLevel::kWarn,
            "the storage engine did not close cleanly; the next start replays the write-ahead log",
            error_fields(config_, s.text()));
    }
    node_.reset();
    dialer_.reset();
    collector_.reset();
    executor_.reset();
    auth_.reset();
    parts_.audit_log.close();
    parts_.engine.reset();
    parts_.transports.clear();
    if (code == 0) say(LogLevel::kInfo, "closed server", json_fields({{"name", config_.node.name}}));
    return code;
  }

  Prepared parts_;
  const Config& config_ = parts_.config;
  plugin::Log* const host_log_ = lasting(parts_.log->named(kMainCaller));
  std::optional<WalWatchdog> wal_watchdog_;
  std::unique_ptr<AsioExecutor> executor_;
  std::unique_ptr<PeerDialer> dialer_;
  std::unique_ptr<CollectorDialer> collector_;
  std::unique_ptr<HostAuthBackend> auth_;
  std::unique_ptr<Node> node_;
  gateway::Router router_{http_access(config_)};
  std::unique_ptr<Net> net_;
  std::optional<Shutdown> shutdown_;
  enum class Phase : uint32_t { kStarting, kRunning, kLeaving };
  std::mutex mutex_;  // of phase_, which the signals' thread reads
  Phase phase_ = Phase::kStarting;
  bool has_early_hangup_ = false;  // under mutex_
  bool is_restored_or_imported_ = false;
  int exit_code_ = 0;
};

}  // namespace

int run_member(Config& config, const PluginsConfig& plugins, LogSink* log) {
  // For the life of the process: the signals' thread refers to it.
  auto* member = new Member(config, plugins, log);
  return member->run();
}

}  // namespace quorate::host
