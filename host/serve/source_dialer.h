// How the member of a standby reaches its source: by gRPC, whatever its peers speak, and with the
// certificates of the --standby-* flags.
#pragma once

#include <optional>

#include "host/serve/peer_dialer.h"
#include "host/serve/secure_channel.h"

namespace quorate::host {

class HostSourceDialer final : public SourceDialer {
 public:
  // Before the loop runs; does nothing without --standby-of. `transports` are those of `plugin_config`. They
  // and `plugins` outlive the loop. With `check_only` no thread starts.
  plugin::Status open(const Config& config, const PluginsConfig& plugin_config, Plugins* plugins,
                      const std::vector<plugin::Ref<plugin::Transport>>& transports, bool check_only);
  // Both are borrowed. Before the first dial.
  void use(Executor* executor, Net* net);
  // No more dials.
  void stop();
  SecureChannel& channel() { return channel_; }

  void dial(const std::string& url, plugin::Lane lane, plugin::DialEvents* events, Connected connected,
            Closed closed) override;
  void fetch_metrics(const std::string& url, Fetched done) override;
  std::string reread_password() override;

 private:
  PeerDialer dialer_for(plugin::Transport* transport) const;

  std::string password_file_;
  plugin::Transport* grpc_ = nullptr;
  plugin::Ref<plugin::Object> tls_;
  SecureChannel channel_;
  Executor* executor_ = nullptr;
  Net* net_ = nullptr;
  const std::shared_ptr<SlowHandshakes> slow_ = std::make_shared<SlowHandshakes>();
  // For a page of metrics. It grows when one times out, and is shared with the fetches in progress.
  const std::shared_ptr<uint64_t> page_timeout_ns_ = std::make_shared<uint64_t>(2'000'000'000);
};

}  // namespace quorate::host
