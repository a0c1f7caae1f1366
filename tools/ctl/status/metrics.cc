#include "tools/ctl/status/metrics.h"

#include <algorithm>
#include <charconv>
#include <memory>
#include <stdexcept>

#include "client/internal/address.h"
#include "inspect.pb.h"
#include "quorate/client/connection.h"
#include "telemetry/root_samples.h"
#include "tools/common/curl.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::status {
namespace {

constexpr size_t kMaxPageBytes = 16 << 20;
constexpr int64_t kLongestNotice = int64_t{14} * 86400;

// The expiries in a member's metrics.
class ExpiryReader {
 public:
  void add(Sample& sample) {
    const auto time = static_cast<int64_t>(sample.value);
    if (sample.name == "quorate_certificate_expiry_timestamp_seconds")
      earliest_.push_back({time, sample.labels["path"], time - kLongestNotice});
    if (sample.name == "quorate_tls_file_expiry_timestamp_seconds") file_of(sample).unix_s = time;
    if (sample.name == "quorate_tls_file_due_timestamp_seconds") file_of(sample).due_unix_s = time;
  }
  std::vector<Expiry> result() const {
    std::vector<Expiry> expiries;
    expiries.reserve(by_option_.size());
    for (const auto& [option, expiry] : by_option_) expiries.push_back(expiry);
    return expiries.empty() ? earliest_ : expiries;
  }

 private:
  Expiry& file_of(Sample& sample) {
    return by_option_.try_emplace(sample.labels["option"], Expiry{0, sample.labels["path"]}).first->second;
  }

  std::map<std::string, Expiry> by_option_;
  std::vector<Expiry> earliest_;  // all that some channel plugins report
};

void add_tls_sample(Sample& sample, TlsReport* tls) {
  const std::string_view name = sample.name;
  auto& labels = sample.labels;
  if (name == "quorate_tls_file_problem" && sample.value != 0)
    tls->file_problems[labels["path"]] = sample.value;
  if (name == "quorate_tls_revoked_certificates")
    tls->revocations[labels["option"]] = {labels["digest"], sample.value};
  if (name == "quorate_tls_peer_authority_info") tls->peer_authorities.insert(labels["key"]);
  if (name == "quorate_tls_peer_issuer_info") tls->peer_issuers[labels["option"]].insert(labels["key"]);
  if (name == "quorate_client_certificate_expiry_timestamp_seconds")
    tls->due_clients.push_back(
        {labels["key"], static_cast<int64_t>(sample.value), labels["connected"] == "true"});
  if (name == "quorate_client_certificate_renewed_info") tls->renewed_keys.insert(labels["key"]);
  if (name == telemetry::kCertificateUserMetric) tls->users[labels["key"]] = labels["user"];
}

struct Page {
  std::string body, error;
  std::optional<Expiry> expiry;
  bool is_unreachable = false;  // so another protocol would fail as well
};

// 0 if the certificate's fields lack it.
int64_t date_of(const curl_slist* fields, std::string_view name) {
  for (const curl_slist* field = fields; field != nullptr; field = field->next) {
    if (std::string_view(field->data).starts_with(name))
      return std::max<int64_t>(QUORATE_CURL(getdate)(field->data + name.size(), nullptr), 0);
  }
  return 0;
}

std::optional<Expiry> expiry_of_chain(CURL* curl) {
  curl_certinfo* chain = nullptr;
  if (QUORATE_CURL(easy_getinfo)(curl, CURLINFO_CERTINFO, &chain) != CURLE_OK || chain == nullptr)
    return std::nullopt;
  std::vector<Expiry> expiries;
  for (int i = 0; i < chain->num_of_certs; ++i) {
    const int64_t begin = date_of(chain->certinfo[i], "Start date:");
    if (const int64_t end = date_of(chain->certinfo[i], "Expire date:"); end != 0)
      expiries.push_back({end, "", end - std::min(kLongestNotice, (end - begin) / 4)});
  }
  return earliest_of(expiries);
}

void set_tls(tools::Curl& curl, const client::TlsOptions& tls) {
  curl.set(CURLOPT_CERTINFO, 1L);
  curl.set_tls_files(tls.ca_file, tls.cert_file, tls.key_file);
  if (tls.insecure_skip_verify) {
    curl.set(CURLOPT_SSL_VERIFYPEER, 0L);
    curl.set(CURLOPT_SSL_VERIFYHOST, 0L);
  }
}

Page get(const std::string& endpoint, const client::Address& address, const client::Options& options,
         long http_version) try {
  Page page;
  tools::Curl curl;
  std::string authority = "localhost";
  if (address.host.empty()) {
    std::string path = endpoint.substr(endpoint.find(':') + 1);
    if (path.starts_with("//")) path.erase(0, 2);
    curl.set(CURLOPT_UNIX_SOCKET_PATH, path.c_str());
  } else {
    authority = address.host.find(':') == std::string::npos ? address.host : "[" + address.host + "]";
    authority += ":" + std::to_string(address.port);
    curl.connect_to(authority);
  }
  if (address.tls) set_tls(curl, options.tls);
  if (address.tls && !address.server_name.empty()) authority = address.server_name;
  curl.set(CURLOPT_URL, ((address.tls ? "https://" : "http://") + authority + "/metrics").c_str());
  curl.set(CURLOPT_PROXY, "");  // as for the gRPC calls
  curl.set(CURLOPT_HTTP_VERSION, http_version);
  curl.set(CURLOPT_TIMEOUT_MS, static_cast<long>(options.request_timeout.count()));
  curl.set(CURLOPT_FAILONERROR, 1L);
  curl.collect_body(&page.body, kMaxPageBytes);

  const CURLcode code = curl.perform();
  if (code != CURLE_OK) page.error = curl.error_text(code);
  page.is_unreachable =
      code == CURLE_OPERATION_TIMEDOUT || code == CURLE_COULDNT_CONNECT || code == CURLE_COULDNT_RESOLVE_HOST;
  page.expiry = expiry_of_chain(curl.handle());
  return page;
} catch (const std::runtime_error& error) {
  // libcurl cannot be loaded. The callers do much else that does not need it.
  Page page;
  page.error = error.what();
  return page;
}

bool uses_tls(const std::string& endpoint, const client::Options& options) {
  const client::Result<client::Address> address = client::parse_endpoint(endpoint, options.tls);
  return address.ok() && address->tls;
}

// The samples whose names begin with `prefix`, over gRPC. Needs a login where keys do; etcd lacks this call.
std::optional<std::string> inspect(const std::string& endpoint, const client::Options& options,
                                   std::string_view prefix) {
  const auto connection = client::Connection::open(options_for_endpoint(options, endpoint));
  quoratepb::MemberRequest request;
  request.add_metrics(std::string(prefix));
  quoratepb::MemberResponse response;
  client::CallOptions call;
  call.require_leader = false;
  if (!connection.ok() || !(*connection)->call("/quoratepb.Inspect/Member", request, response, call).ok())
    return std::nullopt;
  return response.metrics();
}

Page fetch_page(const std::string& endpoint, client::Options options) {
  const client::Result<client::Address> address = client::parse_endpoint(endpoint, options.tls);
  Page page;
  if (!address.ok()) {
    page.error = address.status().message;
    return page;
  }
  const auto deadline = std::chrono::steady_clock::now() + options.request_timeout;
  const auto in_time_left = [&]() -> const client::Options& {
    const auto left = std::chrono::ceil<client::Duration>(deadline - std::chrono::steady_clock::now());
    options.request_timeout = std::max(left, client::Duration(1));
    return options;
  };
  page = get(endpoint, *address, options, CURL_HTTP_VERSION_2TLS);
  if (page.error.empty() || page.is_unreachable) return page;
  // A member without transport-http speaks only HTTP/2, which a plain connection cannot negotiate.
  if (!address->tls) {
    Page second = get(endpoint, *address, in_time_left(), CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE);
    if (second.error.empty()) return second;
  }
  // With --listen-client-http-urls, the client URL serves only gRPC.
  if (std::optional<std::string> samples = inspect(endpoint, in_time_left(), "")) {
    page.body = std::move(*samples);
    page.error.clear();
  }
  return page;
}

// Where keys need a login, the metrics have the names of quotas. Only root and monitors get their prefixes.
void resolve_quota_names(const std::string& endpoint, const client::Options& options, Report* report) {
  const std::string samples = inspect(endpoint, options, telemetry::kQuotaPrefixMetric).value_or("");
  decltype(report->prefix_quotas) resolved;
  for (const std::string& line : split(samples, '\n')) {
    std::optional<Sample> sample = parse_sample(line);
    if (!sample) continue;
    if (const auto quota = report->prefix_quotas.extract(sample->labels["name"]))
      resolved[sample->labels["prefix"]] = quota.mapped();
  }
  report->prefix_quotas.merge(resolved);
}

}  // namespace

// NAME{LABEL="VALUE",...} NUMBER
std::optional<Sample> parse_sample(std::string_view line) {
  if (line.starts_with('#')) return std::nullopt;
  Sample sample;
  sample.name = line.substr(0, line.find_first_of("{ "));
  line.remove_prefix(sample.name.size());
  while (line.starts_with('{') || line.starts_with(',')) {
    const size_t equals = line.find('=');
    if (equals == line.npos) return std::nullopt;
    const std::string label(line.substr(1, equals - 1));
    line.remove_prefix(equals + 1);
    const std::optional<std::string> value = take_quoted(&line);
    if (!value) return std::nullopt;
    sample.labels[label] = *value;
  }
  if (line.starts_with('}')) line.remove_prefix(1);
  line = trimmed(line);
  double number = 0;
  const auto [end, error] =
      std::from_chars(line.data() + (line.starts_with("+Inf") ? 1 : 0), line.data() + line.size(), number);
  if (error != std::errc()) return std::nullopt;
  sample.number = {line.data(), end};
  if (number > -0x1p63 && number < 0x1p63) sample.exact = number;
  if (sample.exact > 0) sample.value = static_cast<uint64_t>(sample.exact);
  return sample;
}

Report parse_metrics(std::string_view text) {
  constexpr std::string_view kStorage = "storage-";
  Report report;
  std::map<std::string, uint64_t, std::less<>> values;
  ExpiryReader expiries;
  for (const std::string& line : split(text, '\n')) {
    std::optional<Sample> sample = parse_sample(line);
    if (!sample) continue;
    const std::string_view name = sample->name;
    auto& labels = sample->labels;
    if (labels.empty()) values.emplace(name, sample->value);
    if (name == "etcd_server_id") report.id = to_uint(labels["server_id"], 16).value_or(0);
    if (name == "etcd_server_version") report.api_version = labels["server_version"];
    if (name == "etcd_server_go_version") report.is_etcd = true;
    if (name == "quorate_build_info") report.quorate_version = labels["version"];
    if (name == "quorate_plugin_info" && labels["plugin"].starts_with(kStorage))
      report.engine = labels["plugin"].substr(kStorage.size());
    if (name == "quorate_plugin_info") report.plugins[labels["plugin"]] = labels["version"];
    if (name == "quorate_peer_transport_info") report.peer_transport = labels["plugin"];
    if (name == "quorate_auth_plugin_call_seconds") report.plugin_call_s[labels["plugin"]] = sample->value;
    if (name == "quorate_auth_plugin_failing_seconds")
      report.plugin_failing_s[labels["plugin"]] = sample->value;
    if (name == "quorate_auth_plugin_latency_seconds")
      report.plugin_latency_s[labels["plugin"]] = sample->exact;
    if (name == "etcd_debugging_server_alarms" && sample->value != 0)
      report.alarms.insert({to_uint(labels["server_id"], 16).value_or(0), labels["alarm_type"]});
    if (name == "quorate_prefix_quota_used_ratio")
      report.prefix_quotas[labels["prefix"]] = {sample->exact, labels["enforced"] == "true"};
    if (name == "quorate_limits_file_info") report.limits_digest = labels["digest"];
    if (name == "quorate_membership_conflict")
      report.conflicts.push_back(to_uint(labels["member"], 16).value_or(0));
    if (name == "quorate_member_copy")
      report.copies.emplace(to_uint(labels["member"], 16).value_or(0), labels["address"]);
    if (name == "quorate_peer_clock_offset_seconds") report.clock_offsets_s.push_back(sample->exact);
    if (name == "quorate_peer_round_trip_seconds")
      report.round_trips_s[to_uint(labels["member"], 16).value_or(0)] = sample->exact;
    if (name == "quorate_heartbeat_interval_seconds") report.heartbeat_s = sample->exact;
    if (name == "quorate_longest_wait_seconds") report.longest_wait_s[labels["reason"]] = sample->value;
    if (name == "quorate_standby_role" && sample->value != 0) report.standby.role = labels["role"];
    if (name == "quorate_leader_priority") report.leader_priority = sample->value;
    if (name == "quorate_preferred_leader_wait_seconds")
      report.preferred.push_back(
          {to_uint(labels["member"], 16).value_or(0), labels["reason"], sample->value});
    expiries.add(*sample);
    add_tls_sample(*sample, &report.tls);
  }
  report.tls.expiries = expiries.result();
  report.has_leader = values["etcd_server_has_leader"] != 0;
  report.is_leader = values["etcd_server_is_leader"] != 0;
  report.is_learner = values["etcd_server_is_learner"] != 0;
  report.committed = values["etcd_server_proposals_committed_total"];
  report.applied = values["etcd_server_proposals_applied_total"];
  report.quota = values["etcd_server_quota_backend_bytes"];
  // etcd's quota limits its file, and Quorate's the data.
  report.used = values[report.is_etcd ? "etcd_mvcc_db_total_size_in_bytes" : "quorate_quota_used_bytes"];
  if (report.is_etcd) report.engine = "bbolt";
  report.history.revision = values["etcd_debugging_mvcc_current_revision"];
  report.history.compacted = values["etcd_debugging_mvcc_compact_revision"];
  report.history.keys = values["etcd_debugging_mvcc_keys_total"];
  report.history.start_unix_s = static_cast<int64_t>(values["process_start_time_seconds"]);
  if (const auto last = values.find("etcd_debugging_mvcc_db_compaction_last"); last != values.end())
    report.history.compaction_unix_s = static_cast<int64_t>(last->second);
  if (const auto set = values.find("quorate_auto_compaction"); set != values.end())
    report.history.compacts_itself = set->second != 0;
  report.limited_callers = values["quorate_limited_callers"];
  report.unenforced_callers = values["quorate_limited_callers_unenforced"];
  report.has_invalid_limits = values["quorate_limits_file_invalid"] != 0;
  report.has_unused_root_password = values["quorate_root_password_unused"] != 0;
  report.has_inactive_authorizer = values["quorate_authorizer_inactive"] != 0;
  report.connections = values["quorate_client_connections"];
  report.connection_limit = values["quorate_client_connections_limit"];
  report.standby.lag_revisions = values["quorate_standby_lag_revisions"];
  report.standby.lag_s = values["quorate_standby_lag_seconds"];
  report.watch_lag_s = values["quorate_watch_lag_seconds"];
  return report;
}

client::Options options_for_endpoint(client::Options options, const std::string& endpoint) {
  const auto is_secure = [&](const std::string& other) { return uses_tls(other, options); };
  if (std::ranges::all_of(options.endpoints, is_secure) && !is_secure(endpoint))
    options.token = options.user = options.password = options.password_file = "";
  options.endpoints = {endpoint};
  return options;
}

Report fetch_metrics(const std::string& endpoint, const client::Options& options,
                     const MetricsFilter& filter) {
  const Page page = fetch_page(endpoint, options);
  Report report;
  if (page.error.empty()) report = parse_metrics(filter ? filter(page.body) : page.body);
  if (report.id == 0) report.metrics_error = page.error.empty() ? "the page names no member" : page.error;
  if (page.expiry) report.tls.expiries.push_back(*page.expiry);
  if (!filter && !report.prefix_quotas.empty()) resolve_quota_names(endpoint, options, &report);
  return report;
}

std::string fetch_metrics_text(const std::string& endpoint, const client::Options& options,
                               std::string* error) {
  Page page = fetch_page(endpoint, options);
  if (error != nullptr) *error = page.error;
  return page.error.empty() ? std::move(page.body) : "";
}

}  // namespace quorate::ctl::status
