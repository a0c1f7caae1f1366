// What --check-config prints: the configuration as it takes effect.
#include "libs/settings/config_auth.h"

namespace quorate::host {

namespace {

std::string members(const Config& config) {
  std::vector<std::string> parts;
  for (const auto& [name, urls] : config.node.initial_cluster)
    for (const std::string& url : urls) parts.emplace_back(name).append("=").append(url);
  return join_list(parts);
}

// A number alone is one of hours.
std::string retention(const Config& config) {
  const std::string& text = config.values.text("auto-compaction-retention");
  if (config.node.compaction_retention == 0) return "0";
  if (config.node.compaction_mode == CompactionMode::kRevision)
    return std::to_string(config.node.compaction_retention);
  constexpr int64_t kHour = 3'600'000'000'000;
  const bool is_hours = text.find_first_not_of("+0123456789") == std::string::npos;
  return is_hours ? std::to_string(config.node.compaction_retention / kHour) + "h" : text;
}

std::string log_outputs(const Config& config) {
  std::vector<std::string> outputs = config.log.outputs;
  for (std::string& output : outputs)
    if (output == "default") output = "stderr";
  return join_list(outputs);
}

// As it was written, unless another one takes effect.
std::string duration(const Config& config, std::string_view flag, uint64_t ns) {
  const std::string& text = config.values.text(flag);
  if (parse_duration(text) == static_cast<int64_t>(ns)) return text;
  return ns % 1'000'000'000 == 0 ? std::to_string(ns / 1'000'000'000) + "s"
                                 : std::to_string(ns / 1'000'000) + "ms";
}

// Flags whose text leaves something open, or is put in order before it is used.
struct Effect {
  std::string_view flag;
  std::string (*value)(const Config& config);
};
constexpr Effect kEffects[] = {
    {"data-dir", [](const Config& c) { return c.node.data_directory; }},
    {"wal-dir",
     [](const Config& c) {
       return c.node.wal_directory.empty() ? c.node.data_directory + "/member/wal" : c.node.wal_directory;
     }},
    {"listen-peer-urls", [](const Config& c) { return join_list(texts_of(c.listen_peer)); }},
    {"listen-client-urls", [](const Config& c) { return join_list(texts_of(c.listen_client)); }},
    {"initial-advertise-peer-urls", [](const Config& c) { return join_list(c.node.peer_urls); }},
    {"advertise-client-urls", [](const Config& c) { return join_list(c.node.client_urls); }},
    {"initial-cluster", members},
    {"quota-backend-bytes",
     [](const Config& c) {
       return std::to_string(c.node.quota_bytes == 0 ? kDefaultQuotaBytes : c.node.quota_bytes);
     }},
    {"snapshot-count", [](const Config& c) { return std::to_string(c.node.snapshot_entries); }},
    {"compaction-batch-limit", [](const Config& c) { return std::to_string(c.node.compaction_batch_limit); }},
    {"cache-bytes", [](const Config& c) { return std::to_string(c.node.cache_bytes); }},
    {"memory-bytes", [](const Config& c) { return std::to_string(c.memory_bytes); }},
    {"cpus", [](const Config& c) { return std::to_string(c.cpus); }},
    {"index-records",
     [](const Config& c) { return std::string(c.node.keeps_index_records() ? "on" : "off"); }},
    {"io-threads", [](const Config& c) { return std::to_string(c.io_threads); }},
    {"snapshot-bytes-per-second",
     [](const Config& c) { return std::to_string(c.node.snapshot_bytes_per_second); }},
    {"max-request-bytes", [](const Config& c) { return std::to_string(c.node.max_request_bytes); }},
    {"max-txn-ops", [](const Config& c) { return std::to_string(c.node.max_txn_ops); }},
    {"max-learners", [](const Config& c) { return std::to_string(c.node.max_learners); }},
    {"warning-unary-request-duration",
     [](const Config& c) { return duration(c, "warning-unary-request-duration", c.node.warning_unary_ns); }},
    {"auto-compaction-retention", retention},
    {"bcrypt-cost", [](const Config& c) { return std::to_string(bcrypt_cost(c)); }},
    {"auth-token-ttl",
     [](const Config& c) { return std::to_string(c.node.auth_token_ttl_ns / 1'000'000'000); }},
    {"log-outputs", log_outputs},
    {"watch-progress-notify-interval",
     [](const Config& c) {
       return duration(c, "watch-progress-notify-interval", c.node.watch_progress_interval_ns);
     }},
    {"raft-read-timeout",
     [](const Config& c) { return duration(c, "raft-read-timeout", c.peer_silence_ns); }},
    {"grpc-keepalive-interval",
     [](const Config& c) { return duration(c, "grpc-keepalive-interval", c.limits.keepalive_interval_ns); }},
    {"log-format",
     [](const Config& c) -> std::string { return c.log.format == LogFormat::kConsole ? "console" : "json"; }},
};

std::string effective(const Config& config, const FlagRow& row) {
  for (const Effect& effect : kEffects)
    if (effect.flag == row.name) return effect.value(config);
  switch (row.type) {
    case FlagType::kBool:
      return config.values.boolean(row.name) ? "true" : "false";
    case FlagType::kUnsigned:
    case FlagType::kUnsigned32:
      return std::to_string(config.values.number(row.name));
    case FlagType::kSigned:
      return std::to_string(config.values.signed_number(row.name));
    default:
      return shown(row, config.values.text(row.name));
  }
}

std::string derived_from_cpus(const Config& config) {
  const uint32_t workers = config.node.worker_threads;
  const std::pair<const char*, uint64_t> rows[] = {
      {"I/O threads", config.io_threads},
      {"threads that build long responses", workers},
      {"bytes of long responses being built", config.node.budget.long_responses(workers)},
      {"threads that read uncached values", config.read_threads},
      {"threads for TLS handshakes of clients", config.handshake_threads},
      {"threads for password checks", config.bcrypt_threads}};
  std::string text = "\n# Sized by cpus and memory-bytes:\n";
  for (const auto& [name, value] : rows)
    text += std::string("#   ") + name + ": " + std::to_string(value) + "\n";
  return text;
}

}  // namespace

std::string describe(const Config& config) {
  std::string text;
  for (const FlagRow& row : kFlags) {
    if (row.type == FlagType::kIgnored) continue;
    const FlagValue& value = config.values.get(row.name);
    text += std::string(row.name) + ": " + in_quotes(effective(config, row));
    text += "  # " + (value.given() ? value.where : std::string("default"));
    if (row.verdict == Verdict::kNoEffect) text += std::string(", without effect: ") + row.why;
    text += "\n";
  }
  return text + derived_from_cpus(config);
}

}  // namespace quorate::host
