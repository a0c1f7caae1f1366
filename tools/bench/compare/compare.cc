#include "compare/compare.h"

#include "client/proto.h"
#include "compare/backup.h"
#include "compare/compaction_figures.h"
#include "compare/disk.h"
#include "compare/engine_figures.h"
#include "compare/large_store.h"
#include "compare/machine.h"
#include "compare/rounds.h"
#include "compare/servers.h"
#include "load.h"
#include "user_data/user_workloads.h"
#include "workloads/workloads.h"

namespace quorate::bench {
namespace {

constexpr const char* kDefaultWorkloads = "put,get,overwrite-4k,ycsb-a,ycsb-e,kubernetes";
constexpr const char* kLargeCluster = "kubernetes-large";
constexpr const char* kPublishedCluster = "kubernetes-130k";
constexpr uint64_t kStartTimeout = 600 * kSecond;
constexpr double kMebibyte = 1 << 20;

const std::vector<NamedWorkload>& named_workloads() {
  const auto put = [](const char* flags) {
    return format("put --key-space-size=1000000 --val-size=256 %s", flags);
  };
  const auto get = [](const char* keys) {
    return format("get --keys=%s --prefix= --conns=100 --clients=100", keys);
  };
  const auto ycsb = [](char mix, const char* description) {
    return NamedWorkload{format("ycsb-%c", mix),
                         format("YCSB %c on 100,000 keys: %s", toupper(mix), description),
                         format("ycsb %c --conns=10 --clients=100", mix)};
  };
  const auto list = [](const char* flags) {
    return format("list --keys=20000 --val-size=4096 --limit=500 --conns=4 --clients=4%s", flags);
  };
  const auto replay = [](const char* flags) {
    return format("watch-replay --keys=10000 --val-size=10000 --timeout=10m %s", flags);
  };
  static const std::vector<NamedWorkload> workloads = {
      {"put", "256-byte puts from 100 clients", put("--conns=100 --clients=100")},
      {"put-1", "256-byte puts from one client", put("--conns=1 --clients=1")},
      {"put-rate", "256-byte puts at a fixed 1,000 a second", put("--conns=10 --clients=1000 --rate=1000")},
      {"put-tls", "256-byte puts from 100 clients over TLS", put("--conns=100 --clients=100 --tls")},
      {"put-json", "256-byte puts from 100 clients over JSON", put("--clients=100 --protocol=json")},
      {"put-16k", "16 KiB puts from 100 clients",
       "put --key-space-size=2000 --val-size=16384 --conns=10 --clients=100 --warmup=2s --duration=2s"},
      {"put-100k", "100 kB puts from 16 clients",
       "put --key-space-size=2000 --val-size=100000 --conns=4 --clients=16"},
      {"overwrite-4k", "4 KiB overwrites of 20,000 keys, 100 in flight, compacted every 2 s",
       "put --preload --key-space-size=20000 --val-size=4096 --conns=10 --clients=100 --compact-interval=2s "
       "--warmup=1s --duration=6s"},
      {"overwrite-16k", "16 KiB overwrites of 20,000 keys, 100 in flight, compacted every 4 s",
       "put --preload --key-space-size=20000 --val-size=16384 --conns=10 --clients=100 --compact-interval=4s "
       "--warmup=1s --duration=12s"},
      {"get", "Point reads of 100,000 keys from 100 clients", get("100000")},
      {"get-tls", "Point reads of 100,000 keys from 100 clients over TLS", get("100000") + " --tls"},
      {"get-cold", "10,000 point reads of 1 million keys, with empty caches",
       "get --keys=1000000 --val-size=1000 --prefix= --conns=4 --clients=8 --total=10000 --no-cache --cold"},
      {"get-1m", "Point reads of 1 million keys from 100 clients", get("1000000")},
      {"get-10m", "Point reads of 10 million keys from 100 clients", get("10000000")},
      {"list-4k", "Pages of 500 values of 4 KiB, from 600 MB",
       "list --keys=150000 --val-size=4096 --limit=500 --conns=4 --clients=4"},
      {"list-cached", "Pages of 500 values of 4 KiB, from 80 MB", list("")},
      {"list-uncached", "The same without Quorate's record cache", list(" --no-cache")},
      {"list-stream", "A RangeStream of 150,000 values of 4 KiB, without Quorate's record cache",
       "list --keys=150000 --val-size=4096 --limit=150000 --stream --conns=1 --clients=1 --total=5 "
       "--no-cache"},
      {"list-stream-cached", "A repeated RangeStream of 50,000 values of 4 KiB, which fit that cache",
       "list --keys=50000 --val-size=4096 --limit=50000 --stream --conns=1 --clients=1 --total=10"},
      {"list-json", "The same as list-cached, over JSON", list(" --protocol=json")},
      {"list-sparse", "Lists of 4,000 uncached values of 200 bytes, written between values of 16 kB",
       "list --keys=4000 --limit=4000 --val-size=200 --filler-size=16000 --conns=4 --clients=4 --no-cache"},
      {"watch-16k", "16 KiB puts, each with an event for one prev_kv watcher",
       "watch-latency --streams=1 --watchers-per-stream=1 --clients=100 --put-rate=0 --val-size=16384 "
       "--prevkv"},
      {"watch-busy",
       "8 kB puts from 1,000 clients, and the share of events that a prev_kv watcher gets meanwhile",
       "watch-busy --conns=16 --clients=1000 --duration=4s"},
      {"watch-busy-late", "The same with a watcher that begins 3,000 revisions behind",
       "watch-busy --conns=16 --clients=1000 --duration=4s --late=3000"},
      {"watch-latency", "Events for 100 watchers on 10 connections, at 500 puts a second",
       "watch-latency --conns=10 --streams=100 --watchers-per-stream=1 --clients=100 --put-rate=500 "
       "--val-size=256"},
      {"watch-conns", "Events for 100 watchers on 100 connections, at 500 puts a second",
       "watch-latency --conns=100 --streams=100 --watchers-per-stream=1 --clients=100 --put-rate=500 "
       "--val-size=256"},
      {"lease-expiry", "100,000 leases that expire together, beside 1,000 puts a second",
       "lease-expiry --leases=100000 --conns=10 --clients=1000"},
      {"kubernetes", "A Kubernetes-like mix on 30,000 pods: 300,000 operations, and 11 compactions",
       "kubernetes --pods=30000 --nodes=1000 --total=300000 --compact-every=25000 "
       "--compact-index-delta=20000 "
       "--conns=4 --clients=100"},
      {"kubernetes-16k", "The same with pods of 16 kB, over TLS: 60,000 operations",
       "kubernetes --pods=30000 --nodes=1000 --total=60000 --compact-every=25000 --compact-index-delta=20000 "
       "--conns=4 --clients=100 --pod-size=16000 --tls"},
      {kLargeCluster,
       "The same on a million pods and 130,000 nodes, at 13,000 operations a second for 15 minutes. Not in "
       "`all`",
       "kubernetes --pods=1000000 --nodes=130000 --watchers=3 --list-interval=5m --list-streams --rate=13000 "
       "--duration=15m --compact-interval=5m --compact-index-delta=3000000 --conns=4 --clients=1000"},
      {kPublishedCluster,
       "That cluster with the writes that Google published for it, for 10 minutes; --duration=18m has three "
       "compactions. Not in `all`",
       "kubernetes --pods=1000000 --nodes=130000 --mix=scheduling --watchers=3 --list-interval=10m "
       "--list-limit=10000 --rate=15000 --duration=10m --compact-interval=5m --compact-index-delta=2000000 "
       "--conns=4 --clients=1000"},
      ycsb('a', "50 % reads, 50 % updates"),
      ycsb('b', "95 % reads, 5 % updates"),
      ycsb('c', "reads"),
      ycsb('d', "95 % reads of recent keys, 5 % inserts"),
      ycsb('e', "95 % scans, 5 % inserts"),
      ycsb('f', "50 % reads, 50 % read-modify-write"),
      {"replay-key", "A watch replays one key of ten versions, from 1 GB of history", replay("--total=5")},
      {"replay-prefix", "A watch replays 16 adjacent keys, from 1 GB of history",
       replay("--total=5 --watched-keys=16")},
      {"replay-all", "A watch replays 1 GB of history", replay("--total=1 --watched-keys=0")},
      {"replay-prevkv", "A watch replays 1 GB of history with prev_kv",
       replay("--total=1 --watched-keys=0 --prevkv")},
      {"replay-hot-key", "A watch replays one key with prev_kv, after 100,000 puts of another",
       "watch-replay --keys=1 --hot-puts=100000 --val-size=256 --timeout=10m --total=3 --prevkv"},
      {"snapshot-replay", "The snapshot's history in a loop, with a watch and compactions",
       "snapshot-replay --conns=4 --clients=32 --compact-interval=2s --compact-index-delta=2000 --warmup=1s "
       "--duration=6s"},
      {"snapshot-space", "The same history five times over on each server, to compare disk space",
       "snapshot-replay --conns=4 --clients=32 --passes=5"},
      {"snapshot-get", "Reads of random keys of the snapshot", "snapshot-get --conns=4 --clients=32"},
      {"snapshot-list", "Pages of up to 500 keys, from a random one to the end of its directory",
       "snapshot-list --conns=4 --clients=4"},
      {"snapshot-get-uncached", "Reads without Quorate's record cache",
       "snapshot-get --conns=4 --clients=32 --no-cache"},
      {"snapshot-get-cold", "1,000 reads with empty caches, the page cache included",
       "snapshot-get --conns=4 --clients=8 --total=1000 --no-cache --cold"},
      {"snapshot-list-uncached", "Pages without Quorate's record cache",
       "snapshot-list --conns=4 --clients=4 --no-cache"},
      {kLargeStore,
       "20 GB in 20 million keys: fill, restart, add a member, hash, compact, back up, restore. Not in `all`",
       "put --key-space-size=20000000 --val-size=1000 --conns=10 --clients=1000 --rate=1000 --duration=20s"},
  };
  return workloads;
}

// The name that selects a workload together with others. The slow ones are not in `all`.
std::string_view group_of(const NamedWorkload& workload) {
  if (workload.name == kLargeStore || workload.name == kLargeCluster || workload.name == kPublishedCluster)
    return workload.name;
  if (workload.name.starts_with(kSnapshotGroup)) return kSnapshotGroup;
  return workload.name.starts_with("replay-") ? "watch-replay" : "all";
}

// The default workloads compare engines, and all of their data would fit into the record cache. They have the
// same set-up whether or not they are named.
void turn_cache_off_for_defaults(const Arguments& arguments, std::vector<NamedWorkload>* workloads) {
  std::vector<std::string> flags = arguments.all("quorate-flag");
  for (const char* name : {"vary", "server-flag"})
    std::ranges::copy(arguments.all(name), std::back_inserter(flags));
  const auto sets_cache = [](const std::string& flag) { return flag.find("cache-bytes") != flag.npos; };
  if (arguments.given("etcd") || arguments.given("no-cache") || std::ranges::any_of(flags, sets_cache))
    return;
  for (NamedWorkload& workload : *workloads) {
    if (std::ranges::count(split(kDefaultWorkloads, ','), workload.name) == 0) continue;
    workload.command += " --no-cache";
    workload.description += "; without the record cache";
  }
}

std::vector<NamedWorkload> workloads_of(const Arguments& arguments) {
  std::vector<NamedWorkload> chosen;
  if (arguments.given("workloads") || !arguments.given("custom")) {
    const bool only_snapshot = arguments.given("from-snapshot") && !arguments.given("workloads");
    for (const std::string& name : split(only_snapshot ? kSnapshotGroup : arguments.text("workloads"), ',')) {
      const size_t before = chosen.size();
      for (const NamedWorkload& workload : named_workloads())
        if (workload.name == name || group_of(workload) == name) chosen.push_back(workload);
      if (chosen.size() == before) throw UsageError(format("unknown workload '%s'", name.c_str()));
    }
  }
  turn_cache_off_for_defaults(arguments, &chosen);
  for (const std::string& text : arguments.all("custom")) {
    const size_t equals = text.find('=');
    if (equals == 0 || equals == std::string::npos || text.find(" --") < equals)
      throw UsageError("--custom takes NAME=COMMAND, as in --custom='big=put --val-size=65536'");
    chosen.push_back({text.substr(0, equals), text.substr(equals + 1), text.substr(equals + 1)});
  }
  if (chosen.empty()) throw UsageError("--workloads is empty");
  return chosen;
}

// A workload's own command line, with what the flags of `compare` add to it.
struct Plan {
  Plan(const NamedWorkload& workload, const Arguments& compare, size_t round, const UserData& data)
      : commands(all_commands(data)),
        arguments(parse(workload, round)),
        is_large_store(workload.name == kLargeStore && arguments.command->name == "put") {
    if (arguments.command->name.starts_with(kSnapshotGroup)) {
      if (!compare.given("from-snapshot")) throw UsageError(workload.name + " needs --from-snapshot");
      restores = true;
    }
    for (const char* flag : {"keys", "key-space-size", "pods", "nodes", "leases", "total", "put-total",
                             "compact-every", "compact-index-delta", "hot-puts"})
      arguments.scale(flag, compare.real("scale"));
    shape = shape_of(arguments);
    if (arguments.has("passes") && arguments.given("passes")) {
      // As Kubernetes does, each compaction goes up to the revision at which the last one was made.
      shape.total = arguments.number("passes") * data.transactions;
      shape.compact_every = data.transactions;
      shape.compact_keep = std::max<uint64_t>(data.transactions, 2000);
      return;
    }
    if (!arguments.has("duration") || arguments.given("total") || arguments.given("put-total")) return;
    shape.total = 0;
    if (compare.given("duration") || !arguments.given("duration"))
      shape.duration = compare.duration("duration");
    if (compare.given("warmup") || !arguments.given("warmup")) shape.warmup = compare.duration("warmup");
  }

  Plan(const Plan&) = delete;  // `arguments` points into `commands`

  static std::vector<Command> all_commands(const UserData& data) {
    std::vector<Command> all = load_commands();
    for (Command& command : snapshot_commands(&data)) all.push_back(std::move(command));
    return all;
  }

  Server configured(Server server) const {
    if (!restores) server.snapshot.clear();
    if (arguments.on("no-cache") && !server.plugins.empty()) server.flags.emplace_back("--cache-bytes=0");
    return server;
  }

  Arguments parse(const NamedWorkload& workload, size_t round) const {
    Flags flags = {{"tls", Flag::kSwitch, "false", ""},
                   {"no-cache", Flag::kSwitch, "false", ""},
                   {"cold", Flag::kSwitch, "false", ""}};
    for (const Flag& flag : connection_flags())
      for (const char* name : {"conns", "clients", "protocol", "dial-timeout", "timeout", "seed"})
        if (flag.name == name) flags.push_back(flag);
    std::vector<std::string> words = split(workload.command, ' ');
    words.insert(words.begin(), format("--seed=%zu", round + 1));
    Arguments parsed(words, commands, flags);
    if (parsed.help || parsed.version) throw UsageError("--custom needs a load command");
    return parsed;
  }

  const std::vector<Command> commands;
  Arguments arguments;
  bool is_large_store;
  LoadShape shape;
  bool restores = false;  // the cluster starts from the snapshot
};

// Measures one workload on a new cluster.
class Trial {
 public:
  Trial(const Plan& plan, const Arguments& compare, const Server& server, const std::string& scratch)
      : plan_(plan),
        snapshot_(server.snapshot),
        members_(compare.number("members")),
        settle_(compare.duration("settle")),
        restarts_(compare.on("restart") && plan.arguments.command->name != "lease-expiry"),
        has_event_loop_(!server.plugins.empty()),
        workload_(plan.arguments.command->make_workload(plan.arguments)),
        cluster_(plan.configured(server), members_, plan.arguments.on("tls"), scratch) {}

  void run(Sample& sample) {
    if (plan_.restores)
      restore();
    else
      cluster_.start(kStartTimeout);
    try {
      if (plan_.is_large_store)
        figures_ = measure_large_store(cluster_, plan_.arguments, plan_.shape, settle_);
      else
        measure(sample);
    } catch (const Failure&) {
      sleep_ns(100 * kMillisecond);  // a crash closes the connections before the process has ended
      cluster_.check_alive();
      throw;
    }
    sample.figures = std::move(figures_);
  }

 private:
  // Preparation and checks always use gRPC.
  Session helper_session() const { return Session(cluster_.target({.timeout = kStartTimeout})); }
  void add(const char* id, const char* label, double value) { figures_.push_back({id, label, value}); }

  uint64_t count_keys() const {
    std::string request;
    RangeRequest{.key = kAllKeys, .end = kAllKeys, .count_only = true}.append_to(request);
    return number_of(helper_session().call(Method::kRange, request), 4);
  }

  void restore() {
    add("restore_s", "Restore, s", cluster_.start_from(snapshot_, 6 * kStartTimeout));
    cluster_.settle(settle_);
    add("restored_disk_mib", "Restored, disk without the WAL, MiB",
        cluster_.disk_bytes(false) / kMebibyte / members_);
    add("restored_memory_mib", "Restored, memory, MiB",
        cluster_.memory_bytes("RssAnon") / kMebibyte / members_);
  }

  double restart() {
    const uint64_t keys = count_keys();
    cluster_.stop(kStartTimeout);
    const double seconds = cluster_.start(kStartTimeout);
    restart_read_bytes_ = cluster_.read_bytes();
    if (const uint64_t after = count_keys(); after != keys)
      throw Failure(format("%lu keys before the restart, but %lu after it", keys, after));
    return seconds;
  }

  void measure(Sample& sample) {
    {
      Session session = helper_session();
      workload_->preload(session, false);
    }
    if (workload_->puts > 0) cluster_.settle(settle_);
    // Reads follow the restart: they then depend neither on what the preload left in memory, nor on its
    // backlog.
    const std::string& command = plan_.arguments.command->name;
    const bool restarts_first = restarts_ && (command == "get" || command == "list" ||
                                              command == "snapshot-get" || command == "snapshot-list");
    double restart_seconds = 0;
    if (restarts_first) {
      restart_seconds = restart();
      cluster_.settle(settle_);
    }

    if (command == "list" && plan_.shape.total != 0 && !plan_.arguments.on("cold")) list_once();

    const WrittenBytes before{cluster_.device_written_bytes(), cluster_.written_bytes()};
    const uint64_t put_before = workload_->put_bytes;
    const EngineFigures engine(cluster_);
    Result result = plan_.arguments.on("cold") ? load_from_device() : load();
    add_load_figures(result);
    engine.add_reads(figures_);
    add("memory_mib", "Memory, MiB", cluster_.memory_bytes("RssAnon") / kMebibyte / members_);
    add("peak_rss_mib", "Peak RSS, MiB", cluster_.memory_bytes("VmHWM") / kMebibyte / members_);
    cluster_.settle(settle_);
    const uint64_t written = cluster_.written_bytes();
    const double disk = cluster_.disk_bytes();
    const uint64_t put = sample.put_bytes = workload_->put_bytes - put_before;
    if (put > 0 && written > before.by_process)
      add_write_amplification(before, {cluster_.device_written_bytes(), written}, members_ * put, figures_,
                              result.warnings);
    add("disk_mib", "Disk, MiB", disk / kMebibyte / members_);
    engine.add_state(sample);
    const uint64_t live = workload_->live_bytes(count_keys());
    if (live > 0) add("live_mib", "Live data, MiB", live / kMebibyte);
    if (live > 0) add("space_amplification", "Space amplification", disk / members_ / live);
    if (restarts_) add("restart_s", "Restart, s", restarts_first ? restart_seconds : restart());
    // After the restart, because an engine may have held the last seconds of writes in memory.
    add("engine_disk_mib", "Disk without the WAL, MiB", cluster_.disk_bytes(false) / kMebibyte / members_);
    if (restarts_ && !cluster_.maps_data())
      add("restart_read_mib", "Read by the restart, MiB", restart_read_bytes_ / kMebibyte / members_);
    sample.timeline = result.timeline;
    sample.warnings = std::move(result.warnings);
    try {
      Session session = helper_session();
      measure_compaction(session, figures_);
    } catch (const Failure& failure) {  // the other figures stand
      sample.warnings.push_back(format("no figures for compaction: %s", failure.what()));
    }
    cluster_.check_alive();
  }

  // A load that counts its lists has no warm-up by time. Each server's first list fills its caches.
  void list_once() {
    Session session(cluster_.target(target_options(plan_.arguments)));
    const Result result = bench::run(session, *workload_, {.total = 1});
    if (!result.errors.empty()) throw Failure("the first list failed: " + result.errors.begin()->first);
  }

  Result load() {
    LoadShape shape = plan_.shape;
    CpuTimes before, after;
    shape.server_cpu = [&] {  // at the start and at the end of the measured time
      before = std::exchange(after, CpuTimes::now());
      loop_cpu_before_ = std::exchange(loop_cpu_after_, cluster_.loop_cpu_ns());
      merge_cpu_before_ = std::exchange(merge_cpu_after_, cluster_.merge_cpu_ns());
      return cluster_.cpu_ns();
    };
    CompactionFigures compactions(cluster_, shape.compact_interval);
    if (shape.duration != 0 && shape.duration <= CompactionFigures::kMaxCompactions * shape.compact_interval)
      shape.on_period_end = std::bind_front(&CompactionFigures::end_period, &compactions);
    Session session(cluster_.target(target_options(plan_.arguments)));
    Result result = bench::run(session, *workload_, shape);
    if (!result.errors.empty()) {
      const auto& [error, count] = *result.errors.begin();
      throw Failure(format("%lu times: %s", count, error.c_str()));
    }
    if (result.latency.count() == 0) throw Failure("no operation was measured; raise --duration");
    std::ranges::copy(compactions.figures(), std::back_inserter(result.figures));
    if (const std::string busy = busy_warning(before, after, result.server_cpu + result.client_cpu);
        !busy.empty()) {
      fprintf(stderr, "warning: %s\n", busy.c_str());
      result.warnings.push_back(busy);
    }
    return result;
  }

  Result load_from_device() {
    cluster_.page_out();
    const uint64_t before = cluster_.device_read_bytes();
    Result result = load();
    const double kib = (cluster_.device_read_bytes() - before) / 1024.0 / result.latency.count();
    add("device_read_kib", "Read from the device, KiB/op", kib);
    if (kib < 1)
      result.warnings.emplace_back(
          "most reads did not reach the device: the data is too small, or the server maps its files, and "
          "only root "
          "can evict those");
    return result;
  }

  void add_load_figures(const Result& result) {
    figures_.insert(figures_.end(), result.figures.begin(), result.figures.end());
    for (const Figure& figure : result.common_figures()) figures_.push_back(figure);
    add("server_cpu_us", "Server CPU, us/op", result.per_operation_us(result.server_cpu));
    uint64_t loop_cpu = 0;  // of the busiest member; 0 if the kernel does not count it
    for (size_t i = 0; i < loop_cpu_before_.size(); ++i)
      loop_cpu = std::max(loop_cpu, loop_cpu_after_[i] - loop_cpu_before_[i]);
    if (has_event_loop_ && loop_cpu != 0)
      add("loop_cpu_us", "Event loop CPU, us/op", result.per_operation_us(loop_cpu));
    if (merge_cpu_after_ != merge_cpu_before_)
      add("merge_cpu_us", "CPU of merges, us/op",
          result.per_operation_us(merge_cpu_after_ - merge_cpu_before_));
    add("client_cpu_us", "Client CPU, us/op", result.per_operation_us(result.client_cpu));
  }

  const Plan& plan_;
  const std::string snapshot_;
  const size_t members_;
  const uint64_t settle_;
  const bool restarts_, has_event_loop_;
  const std::unique_ptr<Workload> workload_;
  Cluster cluster_;
  std::vector<Figure> figures_;
  std::vector<uint64_t> loop_cpu_before_, loop_cpu_after_;
  uint64_t merge_cpu_before_ = 0, merge_cpu_after_ = 0;
  uint64_t restart_read_bytes_ = 0;
};

// 0 if the sample has none.
double figure_of(const Sample& sample, std::string_view id) {
  for (const Figure& figure : sample.figures)
    if (figure.id == id) return figure.value;
  return 0;
}
double rate_of(const Sample& sample) { return figure_of(sample, "ops_per_s"); }

// The cores with which an etcd that scaled perfectly would reach the rate at which the event loop is full.
// With several members, etcd's CPU time is their sum and cannot be compared with one loop's.
void add_cores(const Comparison& comparison, Sample& sample) {
  const double loop_us = figure_of(sample, "loop_cpu_us");
  if (loop_us == 0 || comparison.members != 1 || !comparison.servers[0].plugins.empty()) return;
  for (const Sample& etcd : comparison.samples) {
    if (etcd.server == 0 && etcd.workload == sample.workload && etcd.round == sample.round &&
        etcd.error.empty())
      return sample.figures.push_back(
          {"cores", "Cores: etcd's CPU / event loop's", figure_of(etcd, "server_cpu_us") / loop_us});
  }
}

// Sets the rate of get-10m against that of get-1m on the same server in the same round.
void add_scaling(const Comparison& comparison, Sample& sample) {
  if (comparison.workloads[sample.workload].name != "get-10m" || rate_of(sample) == 0) return;
  for (const Sample& other : comparison.samples) {
    if (comparison.workloads[other.workload].name == "get-1m" && other.server == sample.server &&
        other.round == sample.round && rate_of(other) > 0)
      return sample.figures.push_back(
          {"rate_to_1m", "Rate / own rate in get-1m", rate_of(sample) / rate_of(other)});
  }
}

// Finds a wrong flag, engine, option or transport before any time is spent and anything is written.
void start_each_once(const std::vector<Server>& servers, const std::string& scratch) {
  for (const Server& server : servers) {
    try {
      Cluster(server, 1, false, scratch).start(kStartTimeout);
    } catch (const Failure& failure) {
      throw Failure(format("%s does not start: %s", server.name.c_str(), failure.what()));
    }
  }
}

// etcd restores a snapshot by using it as its database, so it would run on pages that another program has
// laid out.
void let_etcd_rewrite_snapshot(Server& etcd, const std::string& copy, const std::string& scratch) try {
  fprintf(stderr, "letting %s rewrite the snapshot\n", etcd.name.c_str());
  Cluster cluster(etcd, 1, false, scratch);
  cluster.start_from(etcd.snapshot, 6 * kStartTimeout);
  Session session(cluster.target({.timeout = 6 * kStartTimeout}));
  session.call(Method::kDefragment, "");
  Backup(copy).run(session);
  etcd.snapshot = copy;
} catch (const Failure& failure) {
  throw Failure(format("%s cannot rewrite the snapshot: %s", etcd.name.c_str(), failure.what()));
}

// The best rate of the first server in a closed loop.
double baseline_rate(const Comparison& comparison, const NamedWorkload& workload, const Arguments& arguments,
                     const std::string& scratch) {
  const Server& server = comparison.servers[0];
  fprintf(stderr, "finding the rate of %s in %s\n", server.name.c_str(), workload.name.c_str());
  const Plan plan(workload, arguments, 0, comparison.user_data);
  Sample sample{};
  Trial(plan, arguments, server, scratch).run(sample);
  return rate_of(sample);
}

// One workload for each value of --sweep.
std::vector<NamedWorkload> swept(const Comparison& comparison, const Arguments& arguments) {
  const std::vector<std::string> parts = split(arguments.text("sweep"), '=');
  if (parts.size() != 2 || (parts[0] != "clients" && parts[0] != "rate") || split(parts[1], ',').empty())
    throw UsageError("--sweep takes clients or rate with values, as in --sweep=clients=1,10,100");
  std::vector<std::string> values = split(parts[1], ',');
  // A curve follows the load. A rate of 0 means no limit.
  std::ranges::stable_sort(values, {},
                           [](const std::string& value) { return strtoull(value.c_str(), nullptr, 10) - 1; });
  std::vector<NamedWorkload> points;
  for (const NamedWorkload& workload : comparison.workloads) {
    const Plan plan(workload, arguments, 0, comparison.user_data);
    if (plan.is_large_store) throw UsageError("--sweep does not apply to large-store");
    const char* flag = parts[0] == "rate" && plan.arguments.has("put-rate") ? "put-rate" : parts[0].c_str();
    for (const std::string& value : values) {
      const std::string setting = format("%s=%s", flag, value.c_str());
      points.push_back({.name = workload.name + " " + setting,
                        .description = workload.description + "; but with " + setting,
                        .command = workload.command + " --" + setting,
                        .curve = workload.name,
                        .point = setting});
    }
  }
  return points;
}

}  // namespace

Command compare_command() {
  return {
      "compare",
      "",
      "Start clusters, run the same workloads on each, and write a report",
      0,
      0,
      with_round_flags(
          {{"transports", Flag::kRepeated, "", "Transports between members, in the same form: grpc, tcp"},
           {"etcd", Flag::kRepeated, "", "[LABEL=]PATH of an etcd to compare with; ratios are then to it"},
           {"quorate", Flag::kRepeated, "",
            "[LABEL=]PATH of a server; by default the one beside this program"},
           {"members", Flag::kPositive, "1", "Members of each cluster; the load goes to the leader"},
           {"no-cache", Flag::kSwitch, "false",
            "Turn Quorate's record cache off; writes that the engine has not synced are still read from "
            "memory"},
           {"server-flag", Flag::kRepeated, "",
            "A flag for all servers, as in --server-flag=--snapshot-count=500"},
           {"quorate-flag", Flag::kRepeated, "", "A flag for Quorate only"},
           {"vary", Flag::kText, "",
            "A flag of Quorate with values to compare, as in --vary=--io-threads=0,2"},
           {"etcd-flag", Flag::kRepeated, "", "A flag for etcd only"},
           {"workloads", Flag::kText, kDefaultWorkloads,
            "Names from the list below; watch-replay for replay-*; or all, which omits those"},
           {"from-snapshot", Flag::kText, "",
            "A snapshot of etcd or Quorate; the workloads are then snapshot-* by default"},
           {"custom", Flag::kRepeated, "",
            "NAME=COMMAND: a load command with its flags; --tls turns TLS on, and --cold empties the page "
            "cache"},
           {"sweep", Flag::kText, "",
            "Run each workload at several loads: clients=1,10,100 or rate=1000,5000"},
           {"duration", Flag::kDuration, "2s", "Measured time of each workload that has no fixed total"},
           {"warmup", Flag::kDuration, "500ms", "Time under load before that"},
           {"scale", Flag::kReal, "1", "Multiplies the numbers of keys, pods and leases, and fixed totals"},
           {"relative-rate", Flag::kReal, "1",
            "Load all servers at a fixed rate: this share of what the first one reaches, as in 0.7"},
           {"settle", Flag::kDuration, "5s",
            "Longest wait for background work after the preload and the load"},
           {"restart", Flag::kSwitch, "true", "With =false: do not restart the servers"}}),
      {}};
}

std::string describe_named_workloads() {
  std::string out;
  for (const NamedWorkload& workload : named_workloads())
    out += format("  %-15s %s\n%18s%s\n", workload.name.c_str(), workload.description.c_str(), "",
                  workload.command.c_str());
  return out;
}

int run_compare(const Arguments& arguments, const std::vector<std::string>& command_line) {
  Comparison comparison;
  comparison.members = arguments.number("members");
  if (comparison.members > 15) throw UsageError("--members must be at most 15");
  if (arguments.duration("duration") == 0) throw UsageError("--duration must be more than 0");
  comparison.workloads = workloads_of(arguments);
  if (arguments.given("sweep")) comparison.workloads = swept(comparison, arguments);
  for (const NamedWorkload& workload : comparison.workloads) {  // so that no usage error comes late
    const Plan plan(workload, arguments, 0, comparison.user_data);
    plan.arguments.command->make_workload(plan.arguments);
    target_options(plan.arguments);
    if (arguments.given("relative-rate") && (plan.shape.rate != 0 || !plan.arguments.has("rate")))
      throw UsageError(
          format("--relative-rate does not apply to %s, which has its own", workload.name.c_str()));
  }
  const ScratchDirectory scratch(arguments.text("work-dir"));
  comparison.servers = servers_of(arguments, scratch.path());
  Rounds rounds(comparison, arguments, command_line, scratch.path());
  if (arguments.given("transports") && comparison.members == 1)
    comparison.warnings.emplace_back("a single member uses no transport between members; add --members=3");
  if (arguments.real("scale") != 1)
    comparison.warnings.push_back(
        format("the workloads have %g times the stated sizes", arguments.real("scale")));
  if (arguments.given("from-snapshot")) {
    for (const Server& server : comparison.servers)
      if (server.plugins.empty()) restore_tool_of(server.binary, scratch.path());
    comparison.user_data = read_user_data(arguments.text("from-snapshot"), scratch.path());
    comparison.environment.emplace_back("snapshot_sha256", sha256_of_file(arguments.text("from-snapshot")));
    adapt_to(comparison.user_data, comparison);
  }
  rounds.print_warnings();
  start_each_once(comparison.servers, scratch.path());
  for (size_t i = 0; i < comparison.servers.size() && arguments.given("from-snapshot"); ++i) {
    Server& server = comparison.servers[i];
    server.snapshot = comparison.user_data.snapshot;
    if (server.plugins.empty())
      let_etcd_rewrite_snapshot(server, format("%s.%zu", server.snapshot.c_str(), i), scratch.path());
  }
  std::map<size_t, double> baseline_rates;  // by workload
  rounds.run([&](Sample& sample) {
    const NamedWorkload& workload = comparison.workloads[sample.workload];
    Plan plan(workload, arguments, sample.round, comparison.user_data);
    if (arguments.given("relative-rate")) {
      double& rate = baseline_rates[sample.workload];
      if (rate == 0) rate = baseline_rate(comparison, workload, arguments, scratch.path());
      plan.shape.rate = rate * arguments.real("relative-rate");
    }
    Trial(plan, arguments, comparison.servers[sample.server], scratch.path()).run(sample);
  });
  for (Sample& sample : comparison.samples) {
    add_scaling(comparison, sample);
    add_cores(comparison, sample);
  }
  comparison.check_data_sizes();
  comparison.check_equal_work();
  comparison.check_engine_reads();
  return rounds.report();
}

}  // namespace quorate::bench
