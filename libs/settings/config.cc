#include "libs/settings/config.h"

#include <unistd.h>

#include <algorithm>
#include <climits>
#include <filesystem>
#include <map>

#include "base/assert.h"
#include "base/limits.h"
#include "base/numbers.h"
#include "libs/settings/config_auth.h"
#include "libs/settings/config_tls.h"
#include "libs/settings/system_info.h"
#include "libs/settings/tracing_flags.h"
#include "wire/primitive.h"

namespace quorate::host {

using plugin::Status;

namespace {

Status at(const FlagValues& values, const char* name, const Status& status) {
  return status.ok() ? status : invalid(values.where(name) + ": " + status.text());
}

// What is wrong with the value that a flag has.
Status wrong(const FlagValues& values, const char* name, const std::string& what) {
  return invalid(values.where(name) + ": " + in_quotes(values.text(name)) + " " + what);
}

// Logs that a value which etcd accepts is replaced by the nearest one that can be used.
void note_adjusted(Config* config, const char* name, const std::string& used) {
  config->notices.push_back({Notice::Level::kWarn,
                             "flag value is out of range; using another",
                             {{"flag", name}, {"value", config->values.text(name)}, {"used", used}}});
}

uint64_t at_most(Config* config, const char* name, uint64_t value, uint64_t max) {
  if (value > max) note_adjusted(config, name, std::to_string(max));
  return std::min(value, max);
}

bool is_default(const FlagRow& row, const FlagValue& value) {
  if (value.text.empty()) return true;  // asks for nothing
  if (row.type == FlagType::kBool) return parse_bool(value.text) == parse_bool(row.default_text);
  if (row.type == FlagType::kDuration) return parse_duration(value.text) == parse_duration(row.default_text);
  if (row.type == FlagType::kUnsigned) return parse_unsigned(value.text) == parse_unsigned(row.default_text);
  return value.text == row.default_text;
}

Status check_verdicts(Config* config) {
  for (size_t i = 0; i < kFlags.size(); ++i) {
    const FlagRow& row = kFlags[i];
    const FlagValue& value = config->values.at(i);
    if (!value.given() || row.type == FlagType::kIgnored) continue;
    if (row.verdict == Verdict::kRefused && !is_default(row, value))
      return invalid(config->values.where(row.name) + ": " + in_quotes(shown(row, value.text)) +
                     " is refused: " + row.why);
    if (row.verdict == Verdict::kNoEffect)
      config->notices.push_back({Notice::Level::kWarn,
                                 "flag is without effect",
                                 {{"flag", row.name}, {"value", shown(row, value.text)}, {"why", row.why}}});
  }
  return {};
}

Status one_of(const FlagValues& values, const char* name, std::initializer_list<const char*> words) {
  const std::string& value = values.text(name);
  std::string all;
  for (const char* word : words) {
    if (value == word) return {};
    if (*word != 0) all += (all.empty() ? "" : ", ") + std::string(word);  // "" stands for the default
  }
  return wrong(values, name, "is not one of " + all);
}

Status read_urls(const FlagValues& values, const char* name, bool to_listen, std::vector<Url>* out) {
  const bool is_only_published = std::string_view(name) == "advertise-client-urls";
  if (Status s = at(values, name, parse_urls(values.text(name), out, is_only_published)); !s.ok()) return s;
  for (const Url& url : *out) {
    Status host = to_listen                            ? check_bind_url(url)
                  : url.is_unix() || !url.host.empty() ? Status()
                                                       : invalid("unexpected empty host (" + url.text + ")");
    if (!host.ok()) return at(values, name, host);
  }
  return {};
}

Status check_listeners_apart(const Config& config) {
  const FlagValues& values = config.values;
  if (!values.boolean("socket-reuse-port")) {  // which lets the URLs of one list overlap
    const std::pair<const char*, std::vector<Url>> lists[] = {
        {"listen-peer-urls", config.listen_peer},
        {"listen-client-urls", one_per_socket(config.listen_client)},
        {"listen-client-http-urls", one_per_socket(config.listen_client_http)},
        {"listen-metrics-urls", config.listen_metrics}};
    for (const auto& [flag, urls] : lists)
      if (Status s = at(values, flag, check_apart(urls)); !s.ok()) return s;
  }
  for (const Url& peer : config.listen_peer)
    for (const Url& client : config.listen_client)
      if (Status s = at(values, "listen-client-urls", check_apart({peer, client})); !s.ok()) return s;
  for (const Url& http : config.listen_client_http)
    for (const std::vector<Url>* others : {&config.listen_client, &config.listen_peer})
      for (const Url& other : *others)
        if (Status s = at(values, "listen-client-http-urls", check_apart({other, http})); !s.ok()) return s;
  for (const Url& metrics : config.listen_metrics)
    for (const std::vector<Url>* others :
         {&config.listen_client, &config.listen_client_http, &config.listen_peer})
      for (const Url& other : *others)
        if (Status s = at(values, "listen-metrics-urls", check_apart({other, metrics})); !s.ok()) return s;
  return {};
}

// As etcd: a member that listens on 0.0.0.0 and is given no URL to advertise uses the default route's
// address.
void advertise_default_host(Config* config, const char* flag, const std::vector<Url>& listen,
                            std::vector<Url>* advertised) {
  if (config->values.get(flag).given() || listen.empty() || listen[0].host != "0.0.0.0") return;
  if (config->default_host.empty()) config->default_host = default_route_address();
  Url url;
  if (config->default_host.empty() ||
      !parse_url("http://" + config->default_host + ":" + listen[0].port, &url).ok())
    return;
  config->notices.push_back(
      {Notice::Level::kInfo, "detected default host for advertise", {{"flag", flag}, {"url", url.text}}});
  *advertised = {url};
}

// A client URL in --initial-cluster is a frequent mistake, after which the members never reach each other.
void warn_of_client_ports(Config* config) {
  const auto has_port = [](const std::vector<Url>& urls, const std::string& port) {
    return std::any_of(urls.begin(), urls.end(), [&](const Url& url) { return url.port == port; });
  };
  for (const auto& [name, urls] : config->initial_cluster)
    for (const Url& url : urls)
      if (!url.is_unix() && has_port(config->listen_client, url.port) &&
          !has_port(config->listen_peer, url.port))
        config->notices.push_back(
            {Notice::Level::kWarn,
             "a URL in --initial-cluster has this member's client port; use the ports of --listen-peer-urls",
             {{"member", name}, {"url", url.text}}});
}

Status read_places(Config* config) {
  const FlagValues& values = config->values;
  std::vector<Url> advertise_client;
  if (Status s = read_urls(values, "listen-peer-urls", true, &config->listen_peer); !s.ok()) return s;
  if (Status s = read_urls(values, "listen-client-urls", true, &config->listen_client); !s.ok()) return s;
  if (Status s = read_urls(values, "listen-client-http-urls", true, &config->listen_client_http); !s.ok())
    return s;
  if (Status s = read_urls(values, "listen-metrics-urls", true, &config->listen_metrics); !s.ok()) return s;
  if (Status s = check_listeners_apart(*config); !s.ok()) return s;
  if (Status s = read_urls(values, "initial-advertise-peer-urls", false, &config->advertise_peer); !s.ok())
    return s;
  bool listens_explicitly = values.get("listen-client-urls").given() && config->config_file.empty();
  if (listens_explicitly && !values.get("advertise-client-urls").given())
    return invalid("--advertise-client-urls is required when --listen-client-urls is set explicitly");
  if (Status s = read_urls(values, "advertise-client-urls", false, &advertise_client); !s.ok()) return s;
  advertise_default_host(config, "advertise-client-urls", config->listen_client, &advertise_client);
  config->node.client_urls = texts_of(advertise_client);
  config->node.peer_urls = texts_of(config->advertise_peer);
  return {};
}

Status read_cluster(Config* config) {
  const FlagValues& values = config->values;
  NodeOptions& node = config->node;
  node.name = values.text("name");
  node.cluster_token = values.text("initial-cluster-token");
  if (node.name.empty()) return invalid(values.where("name") + ": is empty; give the member a name");
  // The list of members is protobuf, whose texts are UTF-8: nobody could read it.
  if (!wire::valid_utf8(node.name)) return wrong(values, "name", "is not UTF-8");
  // Nor could a member that joins later name it.
  if (node.name.find_first_of("=,") != std::string::npos)
    return wrong(values, "name",
                 "contains = or a comma, which --initial-cluster cannot hold; choose another name");
  if (Status s = one_of(values, "initial-cluster-state", {"new", "existing"}); !s.ok()) return s;
  node.join_existing = values.text("initial-cluster-state") == "existing";
  node.force_new_cluster = values.boolean("force-new-cluster");
  node.force_bump = values.number("bump-revision");
  node.found_with_majority = values.boolean("found-with-majority");
  node.strict_reconfig = values.boolean("strict-reconfig-check");
  node.snapshot_bytes_per_second = values.number("snapshot-bytes-per-second");
  // At a lower rate the pauses between chunks would look like a member that has stopped.
  if (node.snapshot_bytes_per_second != 0 && node.snapshot_bytes_per_second < 65536)
    return wrong(values, "snapshot-bytes-per-second", "is too low; use at least 65536, or 0 for no limit");
  const int64_t priority = values.signed_number("leader-priority");
  if (priority < 0 || priority > 9)
    return wrong(values, "leader-priority",
                 "is out of range; use 0 to 9, and the highest for the preferred leader");
  node.leader_priority = static_cast<uint32_t>(priority);
  const int64_t learners = values.signed_number("max-learners");
  if (learners < 0) return wrong(values, "max-learners", "is negative; use 0 to allow no learners");
  node.max_learners =
      static_cast<uint32_t>(at_most(config, "max-learners", static_cast<uint64_t>(learners), UINT32_MAX));
  // etcd treats its default, which many files spell out, as if the flag were not set.
  const std::string& cluster = values.text("initial-cluster");
  const bool is_default = cluster.empty() || cluster == "default=http://localhost:2380";
  const bool has_domain = !values.text("discovery-srv").empty();
  if (has_domain && !is_default)
    config->notices.push_back(
        {Notice::Level::kWarn,
         "--discovery-srv is ignored because --initial-cluster is set; remove one of them",
         {}});
  if (has_domain && is_default) {
    // The list stays empty until discover_members(), which only a member without data calls.
    advertise_default_host(config, "initial-advertise-peer-urls", config->listen_peer,
                           &config->advertise_peer);
  } else if (cluster.empty() || (is_default && node.name != "default")) {
    config->initial_cluster = {{node.name, config->advertise_peer}};
  } else if (Status s = parse_members(values.text("initial-cluster"), &config->initial_cluster); !s.ok()) {
    return at(values, "initial-cluster", s);
  }
  for (const auto& [name, urls] : config->initial_cluster) {
    node.initial_cluster.emplace_back(name, texts_of(urls));
    // The same places, as check_bootstrap() sees to, in the words from which every member computes the ids.
    if (name != node.name) continue;
    node.peer_urls = texts_of(urls);
    if (urls[0].host != "localhost" && urls[0].host != "127.0.0.1")
      advertise_default_host(config, "initial-advertise-peer-urls", config->listen_peer,
                             &config->advertise_peer);
  }
  warn_of_client_ports(config);
  return {};
}

Status absolute(const std::string& path, std::string* out) {
  std::error_code error;
  std::filesystem::path full = std::filesystem::absolute(path, error).lexically_normal();
  if (error) return invalid(in_quotes(path) + ": " + error.message());
  if (full.filename().empty()) full = full.parent_path();  // "folder/"
  *out = full.string();
  return {};
}

// What an environment file leaves in a value. A member would start empty in such a directory, beside its
// data. A name that exists is taken as it is.
Status check_new_path(const FlagValues& values, const char* flag, const std::string& path) {
  std::filesystem::path walked;
  for (const std::filesystem::path& part : std::filesystem::path(path)) {
    walked /= part;
    const std::string name = part.string();
    const char* slip = name.find(" #") != std::string::npos || name.find("\t#") != std::string::npos
                           ? "a comment"
                       : name.starts_with('"') || name.starts_with('\'') ? "quotes"
                       : path.ends_with(name) && name.ends_with('\r')    ? "a carriage return at its end"
                       : path.ends_with(name) && name.ends_with(' ')     ? "a blank at its end"
                                                                         : nullptr;
    if (slip == nullptr || access(walked.c_str(), F_OK) == 0) continue;
    return invalid(values.where(flag) + ": " + in_quotes(path) + " does not exist, and its name has " + slip +
                   "; correct the file that sets it, or create the path if it is meant");
  }
  return {};
}

Status read_directories(Config* config) {
  const FlagValues& values = config->values;
  std::string data = values.text("data-dir");
  if (data.empty()) {
    data = config->node.name + ".etcd";
    if (std::string usual; config->container && absolute(data, &usual).ok()) {
      if (Status s = config->container->check_default_data_directory(usual); !s.ok()) return s;
      if (std::string chosen = config->container->default_data_directory(usual); chosen != usual)
        data = chosen;
    }
    config->notices.push_back(
        {Notice::Level::kWarn, "'data-dir' was empty; using default", {{"data-dir", data}}});
  }
  if (Status s = check_new_path(values, "data-dir", data); !s.ok()) return s;
  for (const char* flag : {"wal-dir", "audit-log"})
    if (Status s = check_new_path(values, flag, values.text(flag)); !s.ok()) return s;
  if (Status s = at(values, "data-dir", absolute(data, &config->node.data_directory)); !s.ok()) return s;
  const std::string& wal = values.text("wal-dir");
  if (wal.empty()) return {};
  std::string& folder = config->node.wal_directory;
  if (Status s = at(values, "wal-dir", absolute(wal, &folder)); !s.ok()) return s;
  const std::string member = config->node.data_directory + "/member";
  const bool is_within = folder == member || folder.rfind(member + "/", 0) == 0;
  if (!is_within || folder == member + "/wal") return {};
  return invalid(values.where("wal-dir") + ": " + folder +
                 " is reserved for the data directory's own files; choose another directory");
}

Status read_times(Config* config) {
  const FlagValues& values = config->values;
  NodeOptions& node = config->node;
  node.heartbeat_ms = values.number("heartbeat-interval");
  node.election_ms = values.number("election-timeout");
  node.early_first_election = values.boolean("initial-election-tick-advance");
  std::string election = values.where("election-timeout") + "[" + values.text("election-timeout") + "ms]";
  std::string heartbeat =
      values.where("heartbeat-interval") + "[" + values.text("heartbeat-interval") + "ms]";
  if (node.heartbeat_ms == 0) return invalid(values.where("heartbeat-interval") + " must be >0 (set to 0ms)");
  if (node.election_ms == 0) return invalid(values.where("election-timeout") + " must be >0 (set to 0ms)");
  if (node.election_ms > 50000)
    return invalid(election + " is too long, and should be set less than 50000ms");
  if (node.heartbeat_ms > node.election_ms / 5)
    return invalid(election + " should be at least as 5 times as " + heartbeat +
                   "; raise the timeout to five heartbeats or more, or shorten the interval");
  if (node.election_ms < 50)
    config->notices.push_back({Notice::Level::kWarn,
                               "the election timeout is in milliseconds, and so short that a brief delay "
                               "deposes the leader; the default is 1000",
                               {{"election-timeout", values.text("election-timeout")}}});
  int64_t progress = values.signed_number("watch-progress-notify-interval");
  // As etcd: 0 says nothing, and too little becomes what is allowed.
  constexpr int64_t kUsualProgress = 600'000'000'000, kLeastProgress = 100'000'000;
  if (progress <= 0) progress = kUsualProgress;
  if (progress < kLeastProgress) {
    progress = kLeastProgress;
    config->notices.push_back(
        {Notice::Level::kWarn, "watch-progress-notify-interval increased to minimum value: 100ms", {}});
  }
  node.watch_progress_interval_ns = static_cast<uint64_t>(progress);
  constexpr int64_t kLeastSilence = 5'000'000'000;
  int64_t silence = values.signed_number("raft-read-timeout");
  if (silence < kLeastSilence) {
    silence = kLeastSilence;
    config->notices.push_back({Notice::Level::kInfo, "raft-read-timeout increased to minimum value: 5s", {}});
  }
  config->peer_silence_ns = static_cast<uint64_t>(silence);
  struct {
    const char* name;
    uint64_t* into;
  } const kNotNegative[] = {
      {"compaction-sleep-interval", &node.compaction_sleep_ns},
      {"warning-apply-duration", &node.warning_apply_ns},
      {"warning-unary-request-duration", &node.warning_unary_ns},
      {"grpc-keepalive-min-time", &config->limits.keepalive_min_time_ns},
      {"grpc-keepalive-interval", &config->limits.keepalive_interval_ns},
      {"grpc-keepalive-timeout", &config->limits.keepalive_timeout_ns},
  };
  for (const auto& [name, into] : kNotNegative) {
    int64_t ns = values.signed_number(name);
    if (ns < 0) note_adjusted(config, name, "0");
    *into = static_cast<uint64_t>(std::max<int64_t>(ns, 0));
  }
  if (values.signed_number("warning-unary-request-duration") == 0)  // as etcd
    node.warning_unary_ns = NodeOptions().warning_unary_ns;
  // As etcd documents the two zeros, and as grpc-go takes an interval of less than a second.
  uint64_t& interval = config->limits.keepalive_interval_ns;
  if (config->limits.keepalive_timeout_ns == 0) interval = 0;
  if (interval != 0) interval = std::max<uint64_t>(interval, 1'000'000'000);
  return {};
}

// Too large a cache is no error: it fills only with data, and the same flags may serve machines of several
// sizes.
void read_cache(Config* config) {
  if (config->memory_bytes == 0) {
    const AvailableMemory available = available_memory();
    config->memory_bytes = available.bytes;
    config->has_memory_limit = available.is_limit;
  }
  if (const uint64_t given = config->values.number("memory-bytes"); given != 0) {
    config->memory_bytes = given;
    config->has_memory_limit = true;
  }
  config->node.budget.memory = config->memory_bytes;
  const std::string memory = std::to_string(config->memory_bytes);
  uint64_t& cache = config->node.cache_bytes;
  cache = config->values.number("cache-bytes");
  // The key index, the engine and the connections need the rest.
  const uint64_t share = config->memory_bytes / 4;
  if (!config->values.get("cache-bytes").given() && cache > share) {
    cache = share;
    config->notices.push_back({Notice::Level::kInfo,
                               "reduced the default cache size to a quarter of the memory limit",
                               {{"cache-bytes", std::to_string(cache)}, {"memory", memory}}});
  } else if (!config->values.get("cache-bytes").given()) {
    // Without a limit, other programs may share the memory. Kubernetes evicts a pod that exceeds its request.
    const uint64_t most = config->has_memory_limit ? UINT64_MAX
                          : config->is_in_pod      ? cache
                                                   : MemoryBudget::kGiB;
    config->node.min_cache_bytes = cache;
    cache = std::clamp(config->memory_bytes / 16, cache, most);
  } else if (cache >= config->memory_bytes) {
    config->notices.push_back(
        {Notice::Level::kWarn,
         "the cache can outgrow the memory of the machine or cgroup; lower --cache-bytes",
         {{"cache-bytes", std::to_string(cache)}, {"memory", memory}}});
  }
}

// The threads and the loop share the CPUs with the log, the engine and the kernel. Four keep the loop busy.
Status read_io_threads(Config* config) {
  constexpr uint64_t kMost = 32;
  const std::string& text = config->values.text("io-threads");
  constexpr uint64_t kBytesPerThread = 128u << 20;  // its buffers may take a tenth of that
  const auto suitable = std::min<uint64_t>({config->cpus / 3, config->memory_bytes / kBytesPerThread, 4});
  const std::optional<uint64_t> count =
      text == "auto" ? (config->cpus < 4 ? 0 : suitable) : parse_unsigned(text);
  if (!count || *count > kMost)
    return invalid(config->values.where("io-threads") + ": " + in_quotes(text) +
                   " is neither auto nor a number from 0 to " + std::to_string(kMost));
  config->io_threads = static_cast<uint32_t>(*count);
  return {};
}

// Everything that depends on the number of CPUs is derived here, so that --cpus stands for a whole machine.
Status read_threads(Config* config) {
  if (const uint64_t given = config->values.number("cpus"); given != 0)
    config->cpus = static_cast<uint32_t>(given);
  if (config->cpus == 0) config->cpus = available_cpus();
  if (Status s = read_io_threads(config); !s.ok()) return s;
  constexpr uint64_t kMostWorkers = 16, kBytesPerWorker = 64u << 20;
  const uint64_t workers = std::max(config->cpus < 4 ? 0 : config->cpus / 2, config->io_threads);
  config->node.worker_threads =
      static_cast<uint32_t>(std::min({workers, kMostWorkers, config->memory_bytes / kBytesPerWorker}));
  config->read_threads = std::max(2 * config->node.worker_threads, 16u);  // they wait for a device
  // In a flood of handshakes or logins, half of the CPUs stay with the loop and the disk. A lower priority
  // would make logins time out on a busy machine.
  config->handshake_threads = std::clamp(config->cpus / 2, 2u, 8u);
  config->bcrypt_threads = std::clamp(config->cpus / 2, 1u, 4u);
  return {};
}

Status read_index_records(Config* config) {
  if (Status s = one_of(config->values, "index-records", {"auto", "on", "off"}); !s.ok()) return s;
  if (const std::string& text = config->values.text("index-records"); text != "auto")
    config->node.index_records = text == "on";
  return {};
}

Status read_retention(Config* config) {
  constexpr char kFlag[] = "auto-compaction-retention";
  NodeOptions& node = config->node;
  const std::string& text = config->values.text(kFlag);
  const Status status = parse_retention(node.compaction_mode, text, &node.compaction_retention);
  // etcd starts with any duration in either mode. It reads "1h" as 3.6e12 revisions, and so never compacts.
  const bool etcd_starts = parse_duration(text).has_value() || parse_signed(text).value_or(-1) >= 0;
  if (status.ok() || !etcd_starts) return at(config->values, kFlag, status);
  config->notices.push_back({Notice::Level::kWarn,
                             "flag is without effect",
                             {{"flag", kFlag},
                              {"value", text},
                              {"why", std::string(status.text()) + "; history is not compacted"}}});
  return {};
}

Status read_limits(Config* config) {
  const FlagValues& values = config->values;
  NodeOptions& node = config->node;
  node.max_txn_ops =
      static_cast<uint32_t>(at_most(config, "max-txn-ops", values.number("max-txn-ops"), UINT32_MAX));
  if (node.max_txn_ops == 0)
    config->notices.push_back(
        {Notice::Level::kWarn, "--max-txn-ops=0 refuses every transaction; the default is 128", {}});
  node.quota_bytes = values.signed_number("quota-backend-bytes");
  read_cache(config);
  if (Status s = read_threads(config); !s.ok()) return s;
  if (Status s = read_index_records(config); !s.ok()) return s;
  constexpr uint64_t kUsualEntries = 10000;  // what etcd takes 0 for
  node.snapshot_entries = values.number("snapshot-count");
  if (node.snapshot_entries == 0) node.snapshot_entries = kUsualEntries;
  node.snapshot_pause_ns = 2'000'000'000;
  node.unsafe_no_fsync = values.boolean("unsafe-no-fsync");
  node.pre_vote = values.boolean("pre-vote");
  int64_t batch = values.signed_number("compaction-batch-limit");
  if (batch < 0) note_adjusted(config, "compaction-batch-limit", std::to_string(node.compaction_batch_limit));
  node.compaction_follows_writes =
      !values.get("compaction-batch-limit").given() && !values.get("compaction-sleep-interval").given();
  if (batch > 0)
    node.compaction_batch_limit = static_cast<uint32_t>(
        at_most(config, "compaction-batch-limit", static_cast<uint64_t>(batch), UINT32_MAX));
  constexpr uint64_t kOverhead = 512u << 10;  // what etcd adds for the frame around a request
  node.max_request_bytes =
      at_most(config, "max-request-bytes", values.number("max-request-bytes"), kRequestCeilingBytes);
  if (node.max_request_bytes == 0)  // etcd never becomes ready with it
    return wrong(values, "max-request-bytes", "would refuse every write; the default is 1572864");
  if (node.max_request_bytes < (16u << 10))
    config->notices.push_back({Notice::Level::kWarn,
                               "the request limit is in bytes, and so low that ordinary writes fail; the "
                               "default is 1572864",
                               {{"max-request-bytes", values.text("max-request-bytes")}}});
  if (node.max_request_bytes > (10u << 20))
    config->notices.push_back({Notice::Level::kWarn,
                               "exceeded recommended request limit",
                               {{"max-request-bytes", values.text("max-request-bytes")}}});
  config->limits.max_receive_message = node.max_request_bytes + kOverhead;
  config->limits.max_header_bytes = 64u << 10;  // large tokens (JWT, Kerberos) have up to 48 KB
  config->limits.send_mark = 64u << 10;  // of a hundred that read nothing, too, that much may wait for each
  config->limits.max_concurrent_streams = static_cast<uint32_t>(values.number("max-concurrent-streams"));
  config->reuse_port = values.boolean("socket-reuse-port");
  if (Status s = one_of(values, "auto-compaction-mode", {"periodic", "revision"}); !s.ok()) return s;
  node.compaction_mode = values.text("auto-compaction-mode") == "revision" ? CompactionMode::kRevision
                                                                           : CompactionMode::kPeriodic;
  return read_retention(config);
}

// By the names of Go's crypto/tls, and two that etcd adds.
constexpr std::string_view kCipherSuites[] = {
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
};

Status check_cipher_suites(const FlagValues& values) {
  for (const std::string& suite : values.list("cipher-suites")) {
    if (std::find(std::begin(kCipherSuites), std::end(kCipherSuites), suite) == std::end(kCipherSuites))
      return invalid(values.where("cipher-suites") + ": unexpected TLS cipher suite " + in_quotes(suite));
  }
  return {};
}

// As etcd: the first advertised IP address that is not loopback. Failing that, a loopback address, so that
// members on one machine can be told apart, too.
void choose_peer_source(Config* config) {
  SocketAddress& source = config->peer_source;
  for (Url url : config->advertise_peer) {
    url.port = "0";
    std::vector<SocketAddress> found;
    if (url.is_unix() || url.host == "0.0.0.0" || url.host == "::" || needs_lookup(url.address()) ||
        !resolve(url.address(), false, &found).ok())
      continue;
    if (source.size == 0 || (source.is_loopback() && !found[0].is_loopback())) source = found[0];
  }
  if (source.size != 0)
    config->notices.push_back(
        {Notice::Level::kInfo, "setting member local address", {{"address", source.text()}}});
  else
    config->notices.push_back({Notice::Level::kWarn,
                               "feature gate is without effect",
                               {{"gate", "SetMemberLocalAddr=true"},
                                {"why", "no URL of --initial-advertise-peer-urls has an IP address"}}});
}

Status read_feature_gates(Config* config) {
  constexpr uint64_t kCheckpointIntervalNs = 300'000'000'000;  // as in etcd
  FeatureGates gates;
  const Status status = check_feature_gates(config->values.text("feature-gates"), &config->notices, &gates);
  if (gates.local_address) choose_peer_source(config);
  if (gates.lease_checkpoint) config->node.lease_checkpoint_interval_ns = kCheckpointIntervalNs;
  return at(config->values, "feature-gates", status);
}

Status read_words(Config* config) {
  const FlagValues& values = config->values;
  for (const char* name : {"tls-min-version", "tls-max-version"})
    if (Status s = one_of(values, name, {"TLS1.2", "TLS1.3", ""}); !s.ok()) return s;
  if (Status s = check_cipher_suites(values); !s.ok()) return s;
  // etcd checks the flag, but not the file's key.
  if (values.get("v2-deprecation").source != FlagSource::kFile && values.list("v2-deprecation").size() < 2) {
    Status s = one_of(values, "v2-deprecation",
                      {"not-yet", "write-only", "write-only-skip-check", "write-only-drop-data", "gone"});
    if (!s.ok()) return s;
  }
  if (values.boolean("enable-console") && !values.boolean("enable-grpc-gateway"))
    return invalid("--enable-console needs the JSON gateway; set --enable-grpc-gateway=true");
  if (const std::string& level = values.text("metrics"); level != "basic" && level != "extensive")
    config->notices.push_back({Notice::Level::kWarn,
                               "the value is neither basic nor extensive; using basic",
                               {{"flag", "metrics"}, {"value", level}}});
  return read_feature_gates(config);
}

Status read_log(Config* config) {
  const FlagValues& values = config->values;
  if (values.text("logger") == "capnslog") return invalid("--logger=capnslog is removed in v3.5");
  if (Status s = one_of(values, "logger", {"zap"}); !s.ok()) return s;
  if (Status s = one_of(values, "log-format", {"json", "console", ""}); !s.ok()) return s;
  config->log.format = values.text("log-format") == "console" ? LogFormat::kConsole : LogFormat::kJson;
  if (!parse_level(values.text("log-level"), &config->log.level))
    return wrong(values, "log-level", "is not one of debug, info, warn, error, panic, fatal");
  for (const std::string& output : values.list("log-outputs"))
    if (Status s = check_new_path(values, "log-outputs", output); !s.ok()) return s;
  config->log.outputs = values.list("log-outputs");
  // A file may have an empty list; on the command line that is an output without a name.
  if (config->log.outputs.empty() && values.get("log-outputs").source == FlagSource::kFlag)
    config->log.outputs.emplace_back();
  for (std::string& output : config->log.outputs) {
    if (output.starts_with("file:///")) output.erase(0, std::string_view("file://").size());
    if (output != "systemd/journal") continue;
    output = "stderr";
    config->notices.push_back({Notice::Level::kInfo,
                               "logging to stderr for systemd/journal; systemd forwards it to the journal",
                               {}});
  }
  config->log.rotate = values.boolean("enable-log-rotation");
  if (Status s = at(values, "log-outputs", check_outputs(&config->log)); !s.ok()) return s;
  if (!config->log.rotate) return {};
  std::vector<std::string> ignored;
  const Status status =
      parse_rotation(values.text("log-rotation-config-json"), &config->log.rotation, &ignored);
  for (const std::string& key : ignored)
    config->notices.push_back({Notice::Level::kWarn,
                               "key is without effect",
                               {{"key", key}, {"at", "--log-rotation-config-json"}}});
  return at(values, "log-rotation-config-json", status);
}

// These need no check here.
Status read_plain_values(Config* config) {
  const FlagValues& values = config->values;
  config->has_log_level = values.get("log-level").given();
  config->has_log_format = values.get("log-format").given();
  config->http = {
      .has_json_api = values.boolean("enable-grpc-gateway"),
      .has_v2_api = values.boolean("enable-v2"),
      .has_console = values.boolean("enable-console"),
      .has_extensive_metrics = values.text("metrics") == "extensive",
      .asks_for_certificates = values.boolean("client-cert-auth") || !values.text("trusted-ca-file").empty(),
      .allowed_origins = values.list("cors"),
      .allowed_hosts = values.list("host-whitelist")};
  config->limits_file = values.text("limits-file");
  config->restore_from = values.text("restore-from");
  config->discovery_domain = values.text("discovery-srv");
  config->standby_password_file = values.text("standby-password-file");
  config->storage_timeout_ns = std::max<int64_t>(values.signed_number("storage-call-timeout"), 0);
  config->makes_certificates = values.boolean("auto-tls") || values.boolean("peer-auto-tls");
  config->eager_io_threads = values.boolean("io-threads-eager");
  return {};
}

// In decimal, also behind a zero: other numbers among the flags are octal then.
std::optional<int64_t> parse_decimal(std::string_view text) {
  if (text.starts_with('+')) text.remove_prefix(1);
  int64_t value = 0;
  return parse_number(text, &value) ? std::optional(value) : std::nullopt;
}

}  // namespace

Status parse_retention(CompactionMode mode, const std::string& text, int64_t* out) {
  *out = 0;
  if (text.empty()) return {};
  const std::optional<int64_t> number = parse_decimal(text);
  if (mode == CompactionMode::kRevision) {
    if (!number || *number < 0) return invalid(in_quotes(text) + " is not a number of revisions");
    *out = *number;
    return {};
  }
  constexpr int64_t kHour = 3'600'000'000'000;
  if (number) {
    if (*number < 0 || *number > INT64_MAX / kHour)
      return invalid(in_quotes(text) + " is not a number of hours");
    *out = *number * kHour;
    return {};
  }
  std::optional<int64_t> duration = parse_duration(text);
  if (!duration && text.ends_with('d') && parse_decimal(text.substr(0, text.size() - 1)))
    return invalid(in_quotes(text) + " is in days, which etcd's flags do not have; write hours, such as 24h");
  if (!duration || *duration < 0)
    return invalid(in_quotes(text) + " is neither a duration nor a number of hours");
  *out = *duration;
  return {};
}

Status check_feature_gates(const std::string& text, std::vector<Notice>* notices, FeatureGates* gates) {
  struct Gate {
    const char* name;
    bool default_value;
    const char* why = "";
  };
  static constexpr char kCompared[] = "members always compare their state every second";
  constexpr Gate kGates[] = {
      {"StopGRPCServiceOnDefrag", false, "defragmentation does not change the gRPC health status"},
      {"InitialCorruptCheck", false, kCompared},
      {"CompactHashCheck", false, kCompared},
      {"TxnModeWriteWithSharedBuffer", true},
      {"LeaseCheckpoint", false},
      {"LeaseCheckpointPersist", false},
      {"SetMemberLocalAddr", false},
      {"FastLeaseKeepAlive", true},
      {"PriorityRequest", false, "LeaseRevoke requests have no priority over others"},
      {"AllAlpha", false},
      {"AllBeta", true},
  };
  // The gates that have an effect. Each overrides AllAlpha, in any order.
  std::map<std::string, std::optional<bool>> honoured = {
      {"SetMemberLocalAddr", {}}, {"LeaseCheckpoint", {}}, {"LeaseCheckpointPersist", {}}};
  bool all_alpha = false;
  for (const std::string& item : split_list(text)) {
    const std::string part(trimmed(item));
    if (part.empty()) continue;
    size_t equals = part.find('=');
    const std::string name(trimmed(std::string_view(part).substr(0, equals)));
    auto gate =
        std::find_if(std::begin(kGates), std::end(kGates), [&](const Gate& g) { return name == g.name; });
    if (gate == std::end(kGates)) {
      std::vector<std::string> names;
      for (const Gate& g : kGates) names.emplace_back(g.name);
      std::string near = nearest(name, names);
      return invalid("unrecognized feature gate: " + name +
                     (near.empty() ? "" : "; did you mean " + near + "?"));
    }
    std::optional<bool> on = equals == std::string::npos
                                 ? std::nullopt
                                 : parse_bool(trimmed(std::string_view(part).substr(equals + 1)));
    if (!on) {
      std::string text = in_quotes(part);
      text.append(" is not of the form ").append(name).append("=true or ").append(name).append("=false");
      return invalid(text);
    }
    if (name == "AllAlpha") all_alpha = *on;
    if (honoured.contains(name)) honoured[name] = on;
    if (honoured.contains(name) || *on == gate->default_value) continue;
    Notice notice{Notice::Level::kWarn, "feature gate is without effect", {{"gate", part}}};
    if (name == "AllAlpha")
      notice.message =
          "of the alpha feature gates, only SetMemberLocalAddr and LeaseCheckpoint have an effect";
    if (*on && *gate->why != 0) notice.fields.emplace_back("why", gate->why);
    notices->push_back(std::move(notice));
  }
  const FeatureGates on{.local_address = honoured["SetMemberLocalAddr"].value_or(all_alpha),
                        .lease_checkpoint = honoured["LeaseCheckpoint"].value_or(all_alpha)};
  // As in etcd since 3.6, checkpoints are always persisted.
  if (honoured["LeaseCheckpointPersist"].value_or(false) && !on.lease_checkpoint)
    notices->push_back({Notice::Level::kWarn,
                        "feature gate is without effect",
                        {{"gate", "LeaseCheckpointPersist=true"}, {"why", "it needs LeaseCheckpoint=true"}}});
  if (gates != nullptr) *gates = on;
  return {};
}

Status build_config(Config* config) {
  for (Status (*step)(Config*) :
       {read_plain_values, read_log, check_verdicts, read_places, read_cluster, read_directories, read_times,
        read_limits, read_words, read_auth, read_tracing_flags})
    if (Status s = step(config); !s.ok()) return s;
  if (!config->will_serve) return {};
  warn_of_plaintext_listeners(config);
  warn_in_container(config);
  return {};
}

}  // namespace quorate::host
