// The addresses on which a member listens, and what each of them serves.
#pragma once

#include <string>
#include <vector>

#include "gateway/router.h"
#include "host/serve/peer_dialer.h"
#include "host/serve/secure_channel.h"

namespace quorate::host {

// [serial] Errors begin with the flag.
class Listeners {
 public:
  // Opens nothing. `transports` are those of `plugins`. They, `config` and `channel` are borrowed.
  Listeners(const Config& config, const PluginsConfig& plugins,
            const std::vector<plugin::Ref<plugin::Transport>>& transports, plugin::Channel* channel,
            const PeerLimits& peer_limits);

  // Whether all could be opened, if they were free: the member whose next configuration this is may have
  // them.
  plugin::Status probe() const;
  // Clients are held in the system's queue until Net::admit().
  plugin::Status open_for_clients(Net* net, gateway::Router* router) { return open(false, net, router); }
  plugin::Status open_for_peers(Net* net, gateway::Router* router) { return open(true, net, router); }

  void log_addresses(LogSink* log) const;
  void log_ready(LogSink* log) const;

 private:
  struct Entry {
    const char* flag;
    Url url;
    ListenOptions options;
    std::string bound{};
  };
  void add(const char* flag, const std::vector<Url>& urls, ListenOptions options);
  plugin::Status open(bool for_peers, Net* net, gateway::Router* router);

  const Config& config_;
  plugin::Channel* const channel_;
  std::string client_protocols_;  // "grpc+http"
  std::vector<Entry> entries_;
};

}  // namespace quorate::host
