#include "host/serve/channel_metrics.h"

#include <map>
#include <set>

#include "quorate/plugin/auth_channel_health.h"
#include "telemetry/root_samples.h"

namespace quorate::host {
namespace {

// Collects the report, because the samples of a family must follow each other, and none may be repeated.
class HealthSamples final : public plugin::ChannelHealthSink {
 public:
  using ByteView = plugin::ByteView;

  explicit HealthSamples(plugin::Channel* channel) {
    if (void* health = channel != nullptr ? channel->query(plugin::ChannelHealth::kId) : nullptr)
      static_cast<plugin::ChannelHealth*>(health)->report(this);
  }

  void file(ByteView option, ByteView path, plugin::FileProblem problem) noexcept override {
    problems_[{text(option), text(path)}] = problem;
  }
  void expiry(ByteView option, ByteView path, int64_t due_unix_s, int64_t end_unix_s) noexcept override {
    due_times_[{text(option), text(path)}] = due_unix_s;
    end_times_[{text(option), text(path)}] = end_unix_s;
  }
  void revocations(ByteView option, uint64_t count, ByteView digest) noexcept override {
    revocations_[{text(option), text(digest)}] = count;
  }
  void peer_authority(ByteView key_id) noexcept override { authorities_.insert(text(key_id)); }
  void peer_issuer(ByteView option, ByteView key_id) noexcept override {
    issuers_.emplace(text(option), text(key_id));
  }
  void due_client(ByteView user, ByteView key_id, int64_t end_unix_s, bool is_connected) noexcept override {
    if (due_clients_.size() == kMaxClients) return;
    due_clients_.try_emplace({text(key_id), is_connected ? "true" : "false"}, end_unix_s);
    users_.try_emplace(text(key_id), text(user));
  }
  void renewed_client(ByteView key_id) noexcept override {
    if (renewed_clients_.size() < kMaxClients) renewed_clients_.insert(text(key_id));
  }

  void add_standby_files(const HealthSamples& to_source) {
    for (const auto& [name, problem] : to_source.problems_)
      if (problem == plugin::FileProblem::kNotLoaded) problems_[{"standby-of", name.second}] = problem;
  }

  void write_files(telemetry::MetricsWriter* out) const {
    for (const auto& [name, problem] : problems_)
      out->gauge("quorate_tls_file_problem",
                 "0: none; 1: not loaded; 2: refused by peers; 3: for another host.",
                 static_cast<uint32_t>(problem), {{"option", name.first}, {"path", name.second}});
    for (const auto& [name, time] : due_times_)
      out->gauge("quorate_tls_file_due_timestamp_seconds", "Unix time from which a file needs renewal.", time,
                 {{"option", name.first}, {"path", name.second}});
    for (const auto& [name, time] : end_times_)
      out->gauge("quorate_tls_file_expiry_timestamp_seconds",
                 "Unix time of a file's first expiry, without the CAs that have a successor.", time,
                 {{"option", name.first}, {"path", name.second}});
    for (const auto& [list, count] : revocations_)
      out->gauge("quorate_tls_revoked_certificates", "Serial numbers in a revocation list.", count,
                 {{"option", list.first}, {"digest", list.second}});
    for (const std::string& key : authorities_)
      out->gauge("quorate_tls_peer_authority_info", "1 for each CA that is trusted for peers.", 1,
                 {{"key", key}});
    for (const auto& [option, key] : issuers_)
      out->gauge("quorate_tls_peer_issuer_info", "1 for each key by which peers can trust this member.", 1,
                 {{"option", option}, {"key", key}});
  }

  void write_clients(telemetry::MetricsWriter* out) const {
    for (const auto& [client, time] : due_clients_)
      out->gauge("quorate_client_certificate_expiry_timestamp_seconds",
                 "Unix time at which a client's certificate expires, if it needs renewal.", time,
                 {{"key", client.first}, {"connected", client.second}});
    for (const std::string& key : renewed_clients_)
      out->gauge("quorate_client_certificate_renewed_info", "1 for the newest certificates of clients.", 1,
                 {{"key", key}});
  }

  void write_users(telemetry::MetricsWriter* out) const {
    for (const auto& [key, user] : users_)
      out->gauge(telemetry::kCertificateUserMetric, "The user of a certificate that needs renewal.", 1,
                 {{"key", key}, {"user", user}});
  }

 private:
  using TwoLabels = std::pair<std::string, std::string>;
  static constexpr size_t kMaxClients = 32;

  static std::string text(ByteView bytes) { return {bytes.chars(), bytes.size}; }

  std::map<TwoLabels, plugin::FileProblem> problems_;
  std::map<TwoLabels, int64_t> due_times_, end_times_, due_clients_;
  std::map<TwoLabels, uint64_t> revocations_;
  std::set<TwoLabels> issuers_;
  std::set<std::string> authorities_, renewed_clients_;
  std::map<std::string, std::string> users_;  // by key
};

}  // namespace

void write_channel_health(plugin::Channel* channel, plugin::Channel* to_source,
                          telemetry::MetricsWriter* out) {
  HealthSamples samples(channel);
  samples.add_standby_files(HealthSamples(to_source));
  samples.write_files(out);
  samples.write_clients(out);
}

void write_certificate_users(plugin::Channel* channel, telemetry::MetricsWriter* out) {
  HealthSamples(channel).write_users(out);
}

}  // namespace quorate::host
