#include "host/commands/main_run.h"

#include <netinet/in.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <mutex>

#include "host/auth/bcrypt.h"
#include "host/base/sha256.h"
#include "host/commands/data_folders.h"
#include "host/commands/http_routes.h"
#include "host/commands/limits_file.h"
#include "host/commands/main_check.h"
#include "host/commands/main_output.h"
#include "host/commands/main_plugins.h"
#include "host/commands/main_signals.h"
#include "host/commands/main_tls.h"
#include "host/commands/memory.h"
#include "host/commands/notify.h"
#include "host/commands/peer_dialer.h"
#include "host/commands/restore.h"
#include "host/commands/source_dialer.h"
#include "host/commands/startup_errors.h"
#include "host/commands/wal_watchdog.h"
#include "host/config/config_auth.h"
#include "host/config/config_discovery.h"
#include "host/loader/exit_permit.h"
#include "host/loop/loop.h"
#include "host/net/address.h"
#include "host/net/descriptors.h"
#include "host/net/net.h"
#include "quorate/node.h"
#include "server/disk/data_dir.h"

namespace quorate::host {

using plugin::ListenerRole;
using plugin::LogLevel;
using plugin::Ref;
using plugin::Status;

namespace {

constexpr char kCaller[] = "host/main";

std::string error_fields(const Config& config, const Status& status) {
  return json_fields({{"error", with_cure(config.values.with_place(status.text()))}});
}

bool serves(const PluginChoice& transport, ListenerRole role) {
  return std::find(transport.roles.begin(), transport.roles.end(), role) != transport.roles.end();
}

// 0700, as etcd makes it and the folders above it that are missing; another process may make them, too.
Status make_folder(const char* flag, const std::string& path) {
  const auto made = [&path] { return mkdir(path.c_str(), 0700) == 0 || errno == EEXIST; };
  if (made()) return {};
  const std::string parent = path.substr(0, path.rfind('/'));
  if (errno == ENOENT && parent.size() > 1 && make_folder(flag, parent).ok() && made()) return {};
  return folder_error(flag, path, errno);
}

// Flags are among the options of auth-tls by now.
bool has_peer_ca(const PluginsConfig& plugins) {
  for (const PluginChoice& auth : plugins.auth)
    for (const auto& [name, value] : auth.request.options)
      if (name == "peer-trusted-ca-file" && !value.empty()) return true;
  return false;
}

class Run {
 public:
  Run(Config config, const PluginsConfig& plugins, LogSink* log)
      : config_(std::move(config)),
        plugin_config_(plugins),
        sink_(log),
        log_(lasting(log->named("core"))),
        host_log_(lasting(log->named(kCaller))) {}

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
      fatal("cannot start", error_fields(config_, status));
      return leave(1);
    }
    executor_->run();
    return leave(exit_code_);
  }

 private:
  void say(LogLevel level, std::string_view message, const std::string& fields = "{}") {
    sink_->write(level, kCaller, message, fields);
  }
  void fatal(std::string_view message, const std::string& fields) { say(LogLevel::kFatal, message, fields); }

  Status start() {
    if (Status s = check_folders(config_); !s.ok()) return s;
    if (Status s = limits_file_.open(config_.values.text("limits-file")); !s.ok()) return s;
    bool is_old = is_initialized(config_);
    const bool discovers = !is_old && needs_discovery(config_);
    if (Status s = is_old ? Status() : prepare_new_member(&config_, sink_); !s.ok()) return s;
    // A restore makes the folders itself, so that one that fails leaves none.
    if (Status s = config_.values.text("restore-from").empty() ? make_folders() : Status(); !s.ok()) return s;
    // Whose data it is shows when it is opened.
    say(LogLevel::kInfo, is_old ? "opening the data directory" : "initializing a new member",
        json_fields({{"data-dir", config_.node.data_directory}}));
    if (Status s = plugins_.load(plugin_config_); !s.ok()) return s;
    if (Status s = plugins_.create(plugin_config_, &engine_, &transports_); !s.ok()) return s;
    if (Status s = channel_.open(plugins_, config_, false); !s.ok()) return s;
    if (Status s = source_.open(config_, plugin_config_, &plugins_, transports_, false); !s.ok()) return s;
    if (Status s = open_audit_log(); !s.ok()) return s;
    const PluginRequest& storage = plugin_config_.storage.request;
    const EngineChoice engine{engine_, plugins_.engine_capabilities(), storage.options};
    if (Status s = prepare_data(config_, storage.name, engine, sink_); !s.ok()) return s;
    LoopOptions loop;
    loop.log = host_log_;
    loop.read_threads = config_.read_threads;
    loop.cpu_threads = std::max(config_.node.worker_threads, 2u);
    executor_ = std::make_unique<AsioExecutor>(loop);
    peer_limits_ = peer_limits(config_.peer_silence_ns, config_.node.election_ms * 1'000'000);
    dialer_ = std::make_unique<PeerDialer>(executor_.get(), peer_transport(), peer_limits_,
                                           plugin_config_.peer_transport);
    dialer_->secure_with(channel_.get());
    dialer_->dial_from(config_.peer_source);
    // As in etcd. Whoever forges the records can name a host for which a public CA gives them a certificate.
    if (discovers && !has_peer_ca(plugin_config_)) dialer_->expect_name(config_.values.text("discovery-srv"));
    plugins_.auth_offload()->start(executor_.get(), config_.handshake_threads);
    NetOptions net;
    net.offload = plugins_.auth_offload();
    net.log = host_log_;
    net.max_connections = max_connections();
    // The largest request must fit, and other members may accept larger ones than this one does.
    net.buffers.total_budget =
        std::max(config_.node.budget.connections(), 4 * config_.node.max_request_bytes);
    net.buffers.unread_budget = config_.node.budget.slow_clients();
    net.min_peer_budget = 2 * peer_limits_.budget;
    net.upload_budget = config_.node.budget.uploads();
    net.io_threads = config_.io_threads;
    net.eager_io_threads = config_.values.boolean("io-threads-eager");
    net_ = std::make_unique<Net>(executor_.get(), nullptr, net);
    source_.use(executor_.get(), net_.get());
    // Who comes while the node starts waits in the system's queue until it can answer: client libraries use
    // other members meanwhile. Those that are refused try again less and less often, and would stay away
    // longer than the start took.
    Status addresses = listen(config_.listen_client, ListenerRole::kClient);
    if (addresses.ok()) addresses = listen(config_.listen_client_http, ListenerRole::kClient, true);
    if (addresses.ok()) addresses = listen(config_.listen_metrics, ListenerRole::kMetrics, true);
    // What a new member is made with stays in its data for good, and its peer URLs are likely to change when
    // an address cannot be had. Nor has it anything to read before it can answer others.
    if (!is_old && addresses.ok()) addresses = listen(config_.listen_peer, ListenerRole::kPeer);
    if (!is_old && !addresses.ok()) return addresses;
    // Another process on the same data has the address, too: the data is what is to be named then.
    if (Status s = start_node(); !s.ok()) return s;
    limits_file_.start([this](CallerLimits limits) {
      executor_->post([this, limits = std::move(limits)]() mutable { node_->set_limits(std::move(limits)); });
    });
    net_->serve(node_.get());
    add_http_routes(&router_, config_, node_.get(), executor_.get(),
                    HostMetrics(&plugins_, auth_.get(), channel_.get(), net_.get(), &limits_file_));
    dialer_->use(net_.get());
    if (is_old && addresses.ok()) addresses = listen(config_.listen_peer, ListenerRole::kPeer);
    if (!addresses.ok()) return addresses;
    for (const auto& [message, address] : listening_)
      say(LogLevel::kInfo, message, json_fields({{"address", address}}));
    std::lock_guard lock(mutex_);
    phase_ = Phase::kRunning;
    executor_->post([this] { node_->begin(); });
    return {};
  }

  Status make_folders() const {
    if (Status s = make_folder("--data-dir", config_.node.data_directory); !s.ok()) return s;
    const std::string& log = config_.node.wal_directory;
    return log.empty() ? Status() : make_folder("--wal-dir", log);
  }

  // Raises the limit on open files, and returns how many of them connections may use.
  uint64_t max_connections() {
    uint64_t engine_files =
        (plugins_.engine_capabilities() & plugin::kCapVolatile) != 0 ? 0 : kDefaultEngineFiles;
    for (const auto& [key, value] : plugin_config_.storage.request.options)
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

  Status open_audit_log() {
    const std::string& path = config_.values.text("audit-log");
    const Status status = path.empty() ? Status() : audit_log_.open(path, sink_->named("host/audit"));
    return status.ok() ? Status() : Status(status.code(), std::string("--audit-log: ") + status.text());
  }

  Status start_node() {
    AuthBackendOptions auth;
    auth.bcrypt_cost = bcrypt_cost(config_);
    auth.bcrypt_threads = config_.bcrypt_threads;
    auth.plugins = plugins_.auth();
    auth.log = sink_;
    if (!config_.values.text("audit-log").empty()) auth.audit_log = &audit_log_;
    auth_ = HostAuthBackend::make(executor_.get(), auth);
    NodeEnvironment environment;
    environment.auth = auth_.get();
    environment.runtime = {executor_.get(), &machine().files, &machine().random, log_,
                           extend_systemd_timeout};
    environment.engine = engine_.get();
    environment.engine_capabilities = plugins_.engine_capabilities();
    environment.stopwatch = &machine().clock;
    environment.dialer = dialer_.get();
    environment.source = &source_;
    environment.new_sha256 = new_sha256;
    const NodeOptions& node = config_.node;
    PosixFiles& files = machine().files;
    files.pins().add(server::DataDir::member_of(files, node.data_directory));
    files.pins().add(server::DataDir::wal_of(files, node.data_directory, node.wal_directory));
    wal_watchdog_ = std::make_unique<WalWatchdog>(
        sink_, node.wal_directory.empty() ? node.data_directory : node.wal_directory,
        std::chrono::nanoseconds(config_.values.signed_number("storage-call-timeout")));
    environment.log_write_began = wal_watchdog_->write_began();
    environment.may_exit_until_ns = &may_exit_until_ns;
    environment.stuck_read_ns = &stuck_read_ns;
    NodeOptions options = config_.node;
    options.engine_name = plugin_config_.storage.request.name;
    options.plugins_file = config_.plugins_file;
    options.engine_options = plugin_config_.storage.request.options;
    if (!config_.root_password.empty()) {
      if (Status s = bcrypt_hash(config_.root_password, auth.bcrypt_cost, &options.root_password_hash);
          !s.ok())
        return s;
    }
    NodeEvents events;
    events.on_serving = [this] {
      // A start sorts all keys and goes through the log: it frees more than a node that runs allocates again.
      return_memory();
      net_->admit();
    };
    events.on_ready = [this] { on_ready(); };
    events.on_fatal = [this](const std::string& why) { on_fatal(why); };
    events.on_removed = [this] { on_removed(); };
    return Node::start(environment, std::move(options), std::move(events), &node_);
  }

  Status listen(const std::vector<Url>& urls, ListenerRole role, bool http_only = false) {
    bool is_peer = role == ListenerRole::kPeer;
    const bool is_metrics = role == ListenerRole::kMetrics;
    for (const Url& url : role == ListenerRole::kClient ? one_per_socket(urls) : urls) {
      ListenOptions options;
      options.address = url.address();
      options.role = role;
      if (Status s = channel_.for_url(url, &options.channel); !s.ok()) return s;
      options.also_plaintext = url.also_plaintext;
      options.limits = is_peer ? peer_limits_.transport : config_.limits;
      if (is_peer) options.budget = peer_limits_.budget;
      options.reuse_port = config_.reuse_port;
      options.held = role == ListenerRole::kClient;  // probes are answered while the member catches up
      for (size_t i = 0; i < transports_.size(); ++i)
        if (serves(plugin_config_.transports[i], is_metrics ? ListenerRole::kClient : role))
          options.transports.push_back(transports_[i].get());
      // As in etcd, --listen-client-http-urls takes HTTP away from --listen-client-urls.
      if (is_peer || http_only || config_.listen_client_http.empty()) options.http = &router_;
      options.http_only = http_only;
      if (http_only)
        std::erase_if(options.transports,
                      [](plugin::Transport* t) { return t->query(plugin::HttpTransport::kId) == nullptr; });
      const char* flag = is_peer      ? "--listen-peer-urls: "
                         : is_metrics ? "--listen-metrics-urls: "
                         : http_only  ? "--listen-client-http-urls: "
                                      : "--listen-client-urls: ";
      std::string bound;
      if (Status s = net_->listen(options, &bound); !s.ok())
        return Status(s.code(), std::string(flag) + s.text());
      listening_.emplace_back(is_peer      ? "serving peer traffic"
                              : is_metrics ? "serving metrics"
                                           : "serving client traffic",
                              bound);
      if (role != ListenerRole::kClient) continue;
      if (!url.is_unix() && (!url.is_secure() || url.also_plaintext)) insecure_.push_back(bound);
      if (url.is_secure()) secure_.push_back(bound);
    }
    return {};
  }

  // The one that [peer] names; plugins.toml was refused without it.
  plugin::Transport* peer_transport() const {
    for (size_t i = 0; i < transports_.size(); ++i) {
      const PluginRequest& request = plugin_config_.transports[i].request;
      if (full_plugin_name(request.kind, request.name) == plugin_config_.peer_transport)
        return transports_[i].get();
    }
    return nullptr;
  }

  // What clients may speak: "grpc+tcp".
  std::string client_traffic() const {
    std::string names;
    for (const PluginChoice& transport : plugin_config_.transports)
      if (serves(transport, ListenerRole::kClient))
        names += (names.empty() ? "" : "+") + transport.request.name;
    return names;
  }

  void on_ready() {
    say(LogLevel::kInfo, "ready to serve client requests");
    for (const std::string& address : insecure_)
      say(LogLevel::kInfo, "serving client traffic insecurely; this is strongly discouraged!",
          json_fields({{"traffic", client_traffic()}, {"address", address}}));
    for (const std::string& address : secure_)
      say(LogLevel::kInfo, "serving client traffic securely",
          json_fields({{"traffic", client_traffic()}, {"address", address}}));
    if (config_.values.boolean("enable-console")) {
      const std::vector<std::string> urls = console_urls(config_);
      for (const std::string& url : urls)
        say(LogLevel::kInfo, "serving the web console; open it in a browser", json_fields({{"url", url}}));
      if (urls.empty())
        say(LogLevel::kInfo,
            "a browser cannot open the web console at a Unix socket; run quoratectl console");
    }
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
    drain(0);  // what came meanwhile could not be answered
  }

  // On the signals' thread.
  void on_hangup() {
    sink_->reopen();
    say(LogLevel::kInfo, "received SIGHUP; reloading the TLS files and reopening the log files, if any");
    audit_log_.reopen();
    channel_.reload_now();
    source_.channel().reload_now();
  }

  // On the signals' thread.
  void on_signal(const char* name) {
    say(LogLevel::kInfo, "received signal; shutting down", json_fields({{"signal", name}}));
    notify_systemd("STOPPING=1");
    std::lock_guard lock(mutex_);
    if (phase_ == Phase::kRunning) executor_->post([this] { drain(); });
    if (phase_ != Phase::kStarting) return;
    // Nobody was promised anything yet, and what is on the disk is as good as after a crash.
    sink_->flush(200);
    _exit(0);
  }

  // Clients go elsewhere at once, and the node serves on until they have heard of it: what they had sent by
  // then is answered, so that restarting one member after the other costs nobody a call.
  static constexpr uint64_t kNotice = 200'000'000;  // a round trip, also of a client far away
  void drain(uint64_t notice_ns = kNotice) {
    if (std::exchange(draining_, true)) return;
    say(LogLevel::kInfo, "closing server", json_fields({{"name", config_.node.name}}));
    net_->stop_listening(ListenerRole::kClient);
    if (!net_->dismiss_clients() || notice_ns == 0) return drain_node();
    executor_->at(executor_->clock().monotonic_ns() + notice_ns, [this] { drain_node(); });
  }

  // The members' connections and listeners stay for as long as the node needs them to hand its duties over.
  void drain_node() {
    // A transfer of leadership is given up after an election timeout; then calls may need some time to end.
    const uint64_t patience = 5'000'000'000 + config_.node.election_ms * 1'000'000;
    executor_->at(executor_->clock().monotonic_ns() + patience, [this] {
      say(LogLevel::kWarn, "calls did not finish before the shutdown timeout; closing their connections");
      executor_->stop();
    });
    node_->drain([this] {
      dialer_->use(nullptr);  // or the node would call again whom it has just left
      source_.stop();
      net_->drain([this] { executor_->stop(); });
      // No call is left. A client that sits on an idle connection without reading does not answer the
      // goodbye.
      constexpr uint64_t kGoodbye = 300'000'000;
      executor_->at(executor_->clock().monotonic_ns() + kGoodbye, [this] { executor_->stop(); });
    });
  }

  // Everything in the order in which it leans on each other; then the log has the last word.
  int leave(int code) {
    {
      std::lock_guard lock(mutex_);
      phase_ = Phase::kLeaving;
    }
    if (dialer_) dialer_->use(nullptr);
    source_.stop();
    limits_file_.stop();
    net_.reset();
    channel_.stop();
    source_.channel().stop();
    if (auth_) auth_->stop();
    plugins_.auth_offload()->stop();
    if (executor_) executor_->finish_lanes();  // a write to the engine may be under way
    if (node_) {
      // No reason to end with an error: a full disk, say, that the node lived with. The log has all of it.
      if (Status s = node_->close(); !s.ok())
        say(LogLevel::kWarn,
            "the storage engine did not close cleanly; the next start replays the write-ahead log",
            error_fields(config_, s));
    }
    node_.reset();
    dialer_.reset();
    executor_.reset();
    auth_.reset();
    audit_log_.close();
    engine_.reset();
    transports_.clear();
    if (code == 0) say(LogLevel::kInfo, "closed server", json_fields({{"name", config_.node.name}}));
    return code;
  }

  Config config_;  // discovery completes it before anything else reads it
  const PluginsConfig& plugin_config_;
  LogSink* sink_;
  plugin::Log* log_;
  plugin::Log* host_log_;
  Plugins plugins_{sink_, static_cast<uint64_t>(
                              std::max<int64_t>(config_.values.signed_number("storage-call-timeout"), 0))};
  SecureChannel channel_;
  HostSourceDialer source_;
  Ref<plugin::Engine> engine_;
  std::vector<Ref<plugin::Transport>> transports_;
  std::unique_ptr<WalWatchdog> wal_watchdog_;
  std::unique_ptr<AsioExecutor> executor_;
  PeerLimits peer_limits_;
  std::unique_ptr<PeerDialer> dialer_;
  AuditLog audit_log_;
  LimitsFile limits_file_{sink_};
  std::unique_ptr<HostAuthBackend> auth_;
  std::unique_ptr<Node> node_;
  gateway::Router router_{http_access(config_)};
  std::unique_ptr<Net> net_;
  std::vector<std::pair<const char*, std::string>> listening_;  // what to say of each address
  std::vector<std::string> insecure_, secure_;
  enum class Phase : uint32_t { kStarting, kRunning, kLeaving };
  std::mutex mutex_;  // of phase_, which the signals' thread reads
  Phase phase_ = Phase::kStarting;
  bool draining_ = false;
  int exit_code_ = 0;
};

}  // namespace

int run_node(const Config& config, const PluginsConfig& plugins, LogSink* log) {
  // For the life of the process: the signals' thread refers to it.
  auto* run = new Run(config, plugins, log);
  return run->run();
}

}  // namespace quorate::host
