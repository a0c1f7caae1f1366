#include "support/cluster_rig.h"

#include <stdexcept>
#include <utility>

#include "quorate/backup.h"
#include "server/server.h"
#include "support/zero_digest.h"

namespace quorate::test {

using plugin::Ref;
using plugin::Status;

namespace {

constexpr uint64_t kSecond = 1'000'000'000;

// A plugin's root object, of the interface T.
template <typename T>
Ref<T> create(const std::string& name, plugin::HostServices* host) {
  plugin::Object* object = nullptr;
  const plugin::Descriptor& descriptor = load_plugin(plugin_path(QUORATE_BINARY_DIR, name));
  if (Status s = descriptor.create(host, {}, &object); !s.ok()) throw std::runtime_error(s.text());
  return Ref<T>::adopt(static_cast<T*>(object->query(T::kId)));
}

class MemberLog final : public plugin::Counted<plugin::Log> {
 public:
  MemberLog(Timeline* timeline, std::string name) : timeline_(timeline), name_(std::move(name)) {}
  bool enabled(plugin::LogLevel level) noexcept override { return level >= plugin::LogLevel::kInfo; }
  void write(plugin::LogLevel level, plugin::ByteView message, plugin::ByteView fields) noexcept override {
    if (!enabled(level)) return;
    timeline_->add(name_, std::string(message.chars(), message.size).append(fields.chars(), fields.size));
  }

 private:
  Timeline* const timeline_;
  const std::string name_;
};

// The rig has no HTTP, so metrics are read from the other node directly, unless the network is cut.
class RigSourceDialer final : public SourceDialer {
 public:
  RigSourceDialer(ClusterRig* rig, ClusterRig::Member* self) : rig_(*rig), self_(*self) {}

  void dial(const std::string& url, plugin::Lane lane, plugin::DialEvents* events, Connected connected,
            Closed closed) override {
    self_.dialer->dial(url, lane, events, std::move(connected), std::move(closed));
  }
  void fetch_metrics(const std::string& url, Fetched done) override {
    self_.machine->post([this, url, done = std::move(done)]() mutable {
      for (size_t i = 0; i < rig_.size(); ++i) {
        ClusterRig::Member& other = rig_.member(i);
        if (other.client_url != url || !other.running() || rig_.net.direction(self_.name, other.name).blocked)
          continue;
        telemetry::MetricsWriter page;
        other.node->monitor().write_metrics(&page);
        return done({}, page.text());
      }
      done(Status(plugin::Code::kRetryable, "timed out"), {});
    });
  }

 private:
  ClusterRig& rig_;
  ClusterRig::Member& self_;
};

}  // namespace

void Timeline::add(const std::string& who, std::string_view what) {
  time_->trace().add(who, "log", what);
  const uint64_t us = time_->now() / 1000;
  std::string at = std::to_string(us / 1000) + "." + std::to_string(1000 + us % 1000).substr(1);
  lines_.push_back(at + " ms " + who + ": " + std::string(what));
  if (lines_.size() > kLines) lines_.pop_front();
}

std::string Timeline::text() const {
  std::string all;
  for (const std::string& line : lines_) all += line + "\n";
  return all;
}

plugin::TransportLimits ClusterRig::peer_limits() {
  plugin::TransportLimits limits;
  limits.handshake_timeout_ns = 2 * kSecond;
  limits.keepalive_interval_ns = 2 * kSecond;
  limits.keepalive_timeout_ns = 2 * kSecond;
  limits.keepalive_min_time_ns = 0;
  limits.max_receive_message = 32u << 20;
  return limits;
}

ClusterRig::ClusterRig(Options options)
    : time(options.seed, options.traced_seed),
      net(options.seed),
      options_(std::move(options)),
      dice_(options_.seed) {
  net.on_carried = [this](const std::string& from, const std::string& to, plugin::ByteView bytes) {
    time.trace().add(to, "receive from", from, {bytes.chars(), bytes.size});
  };
  for (size_t i = 0; i < options_.members; ++i) new_machine();
  std::vector<std::pair<std::string, std::vector<std::string>>> cluster;
  for (auto& m : members_) cluster.push_back({m->name, {m->peer_url}});
  for (auto& m : members_) m->options.initial_cluster = cluster;

  client_machine_ = std::make_unique<Machine>(&time, "client", dice_.next());
  client_random_ = plugin::make<SeededRandom>(dice_.next());
  client_host_ = plugin::make<PluginHost>(nullptr, nullptr, &client_machine_->clock(), client_random_.get());
  client_transport_ = create<plugin::Transport>("transport-" + options_.transport, client_host_.get());
  client_ = std::make_unique<VirtualClient>(
      &net, VirtualNet::Caller{"client", client_machine_.get(), client_transport_.get(), peer_limits()});
}

ClusterRig::~ClusterRig() {
  for (size_t i = 0; i < members_.size(); ++i) {
    if (members_[i]->running()) kill(i);
  }
  net.kill("client");
  for (const auto& [name, client] : more_clients_) net.kill(name);
  client_machine_->kill();
  client_.reset();
  more_clients_.clear();
}

VirtualClient& ClusterRig::add_client(const std::string& name, const plugin::TransportLimits& limits,
                                      plugin::ListenerRole role) {
  const VirtualNet::Caller caller{name, client_machine_.get(), client_transport_.get(), limits, role};
  return *(more_clients_[name] = std::make_unique<VirtualClient>(&net, caller));
}

ClusterRig::Member& ClusterRig::new_machine() {
  auto m = std::make_unique<Member>();
  m->number = members_.size();
  m->name = "n" + std::to_string(m->number);
  m->peer_url = "http://" + m->name + ":2380";
  m->client_url = "http://" + m->name + ":2379";
  m->machine = std::make_unique<Machine>(&time, m->name, dice_.next());
  m->auth = std::make_unique<FakeAuth>(m->machine.get());
  m->random = plugin::make<SeededRandom>(dice_.next());
  m->log = plugin::make<MemberLog>(&timeline, m->name);
  m->engine = options_.engine;
  m->lies.dice = dice_.fork();
  m->options.name = m->name;
  m->options.data_directory = "/data";
  m->options.peer_urls = {m->peer_url};
  m->options.client_urls = {m->client_url};
  m->options.engine_name = m->engine;
  m->options.max_request_bytes = 64 << 10;
  m->options.wal_segment_bytes = 256 << 10;
  m->options.cache_bytes = 1 << 20;
  m->options.warning_apply_ns = m->options.warning_unary_ns = 3600 * kSecond;  // slow is normal here
  members_.push_back(std::move(m));
  set_disk(members_.size() - 1, plugin::make<FaultFiles>());
  return *members_.back();
}

void ClusterRig::set_disk(size_t i, Ref<FaultFiles> files) {
  Member& m = member(i);
  m.files = std::move(files);
  m.files->make_dirs("/data");
  m.files->set_hook([this, &m](FileOp op, const std::string& path) { spend_on_disk(m, op, path); });
  m.files->set_write_hook([this, &m](const std::string& path, plugin::ByteView bytes) {
    if (m.engine == "log") time.trace().add(m.name, "data for", path, {bytes.chars(), bytes.size});
  });
}

void ClusterRig::spend_on_disk(Member& m, FileOp op, const std::string& path) {
  if (m.engine == "log") time.trace().add(m.name, file_op_name(op), path);
  uint64_t ns = 0;
  switch (op) {
    case FileOp::kSync:
    case FileOp::kSyncDir:
      ns = m.disk.sync_ns / 2 + dice_.below(m.disk.sync_ns);
      break;
    case FileOp::kRead:
    case FileOp::kList:
      ns = m.disk.read_ns;
      break;
    default:
      ns = m.disk.write_ns;
  }
  m.machine->spend(ns * m.disk.slower);
  if (m.disk.faulty != Disk::Part::kAll &&
      (m.disk.faulty == Disk::Part::kLog) != path.starts_with("/data/member/wal"))
    return;
  if (op == FileOp::kSync) m.machine->spend(m.disk.slow_sync_ns);
  const uint64_t now = time.now() + m.machine->spent();
  if (now < m.disk.stalled_until_ns) m.machine->spend(m.disk.stalled_until_ns - now);
}

uint64_t ClusterRig::make_engine(Member& m) {
  if (m.engine == "log") {
    m.engine_object =
        make_log_engine(m.files.get(), create<plugin::Engine>("storage-memory", m.host.get()), &m.lies);
    return kLogEngineCapabilities;
  }
  time.trace().set_unrepeatable();
  m.engine_object = create<plugin::Engine>("storage-" + m.engine, m.host.get());
  return load_plugin(plugin_path(QUORATE_BINARY_DIR, "storage-" + m.engine)).capabilities;
}

ClusterRig::Member& ClusterRig::add_machine() { return new_machine(); }

Status ClusterRig::restore(size_t i, const std::string& snapshot) {
  Member& m = member(i);
  m.host = plugin::make<PluginHost>(m.files.get(), m.log.get(), &m.machine->clock(), m.random.get());
  const uint64_t capabilities = make_engine(m);
  const RestoreOptions options{.path = "/snapshot.db", .bump_revision = 0};
  m.files->put(options.path, {snapshot.data(), snapshot.size()});
  const RestoreEnvironment environment{
      .runtime = {m.machine.get(), m.files.get(), m.random.get(), m.log.get()},
      .turn = [this] { time.step(time.now() + kSecond); },
      .engine = {m.engine_object, capabilities, {}},
      .new_sha256 = new_zero_digest};
  Restored restored;
  const Status status = quorate::restore(environment, m.options, options, &restored);
  end_process(m);
  return status;
}

Status ClusterRig::start(size_t i) {
  Member& m = member(i);
  if (m.running()) return Status(plugin::Code::kBusy, m.name + " runs already");
  net.power_on(m.name);
  ++m.starts;
  m.serving = m.ready = m.removed = false;
  m.fatal.clear();
  m.host = plugin::make<PluginHost>(m.files.get(), m.log.get(), &m.machine->clock(), m.random.get());
  const uint64_t capabilities = make_engine(m);
  m.transport = create<plugin::Transport>("transport-" + options_.transport, m.host.get());
  m.dialer = std::make_unique<VirtualDialer>(
      &net, VirtualNet::Caller{m.name, m.machine.get(), m.transport.get(), peer_limits()});
  m.source = std::make_unique<RigSourceDialer>(this, &m);
  NodeEnvironment environment;
  environment.source = m.source.get();
  environment.runtime = {m.machine.get(), m.files.get(), m.random.get(), m.log.get()};
  environment.engine = m.engine_object.get();
  environment.engine_capabilities = capabilities;
  environment.stopwatch = &m.machine->stopwatch();
  environment.dialer = environment.collector = m.dialer.get();
  environment.loop_idle_ns = &m.machine->idle_ns();
  environment.new_sha256 = new_zero_digest;
  environment.auth = m.auth.get();
  NodeEvents events;
  events.on_serving = [&m] { m.serving = true; };
  events.on_ready = [&m] { m.ready = true; };
  events.on_removed = [&m] { m.removed = true; };
  events.on_fatal = [&m](const std::string& why) { m.fatal = why; };
  if (Status s = Node::start(environment, m.options, std::move(events), &m.node); !s.ok()) {
    end_process(m);
    return s;
  }
  m.node->set_limits(m.limits);
  listen(m);
  m.machine->post([node = m.node.get()] { node->begin(); });
  return {};
}

void ClusterRig::listen(Member& m) {
  for (auto role : {plugin::ListenerRole::kPeer, plugin::ListenerRole::kClient}) {
    const bool peers = role == plugin::ListenerRole::kPeer;
    net.listen(peers ? m.peer_url : m.client_url,
               {m.name,
                m.machine.get(),
                peers && m.peer_proxy != nullptr ? m.peer_proxy : m.node.get(),
                {m.transport.get()},
                role,
                peers ? peer_limits() : m.client_limits,
                !peers && m.options.worker_threads != 0,  // a large machine has both
                m.buffers});
  }
}

void ClusterRig::start_all() {
  for (size_t i = 0; i < members_.size(); ++i) {
    if (Status s = start(i); !s.ok()) throw std::runtime_error(member(i).name + ": " + s.text());
  }
}

// Nothing that its destructors do reaches the disk or the other machines.
void ClusterRig::end_process(Member& m) {
  m.files->begin_kill();
  m.machine->kill();
  m.node.reset();
  m.source.reset();
  m.dialer.reset();
  m.transport.reset();
  m.engine_object.reset();
  m.host.reset();
  m.machine->kill();
  m.files->end_kill();
}

void ClusterRig::kill(size_t i) {
  Member& m = member(i);
  m.files->begin_kill();
  net.kill(m.name);
  end_process(m);
}

void ClusterRig::power_cut(size_t i, PowerCut cut) {
  Member& m = member(i);
  m.files->begin_kill();
  net.power_off(m.name);
  end_process(m);
  m.files->power_cut(std::move(cut));
}

bool ClusterRig::stop(size_t i, uint64_t patience_ns) {
  Member& m = member(i);
  bool drained = false;
  m.machine->post([&] { m.node->drain([&] { drained = true; }); });
  if (!time.run_until([&] { return drained; }, patience_ns)) {
    kill(i);
    return false;
  }
  return close(i);
}

bool ClusterRig::close(size_t i) {
  Member& m = member(i);
  net.kill(m.name);
  m.machine->kill();
  const bool closed = m.node->close().ok();
  end_process(m);
  return closed;
}

bool ClusterRig::run_until_ready(uint64_t patience_ns) {
  return time.run_until(
      [&] {
        for (auto& m : members_) {
          if (m->running() && !m->ready) return false;
        }
        return true;
      },
      patience_ns);
}

size_t ClusterRig::leader(size_t first, size_t end) {
  size_t best = size();
  uint64_t term = 0;
  for (auto& m : members_) {
    if (!m->joined() || m->number < first || m->number >= end) continue;
    raft::RaftCore& raft = *static_cast<server::Server&>(*m->node).storage().raft;
    if (!raft.is_leader() || raft.term().value < term) continue;
    term = raft.term().value;
    best = m->number;
  }
  return best;
}

}  // namespace quorate::test
