#include "host/serve/listeners.h"

#include <netinet/in.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>

#include "base/assert.h"
#include "host/serve/http_routes.h"

namespace quorate::host {
namespace {

using plugin::ListenerRole;
using plugin::Status;

// 0 if this machine has the address, or the folder of the socket. Otherwise an errno value.
int try_address(const Url& url, SocketAddress address) {
  if (address.is_unix()) {
    const std::string folder = url.path.substr(0, url.path.rfind('/') + 1);
    return access(folder.empty() ? "." : folder.c_str(), W_OK | X_OK) == 0 ? 0 : errno;
  }
  reinterpret_cast<sockaddr_in*>(&address.storage)->sin_port = 0;  // at the same place in both families
  const int fd = socket(address.family(), SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int error = fd >= 0 && bind(fd, address.raw(), address.size) == 0 ? 0 : errno;
  if (fd >= 0) close(fd);
  return error;
}

Status try_url(const Url& url) {
  std::vector<SocketAddress> addresses;
  if (Status s = resolve(url.address(), true, &addresses); !s.ok()) return s;
  int error = 0;
  for (const SocketAddress& address : addresses) {
    error = try_address(url, address);
    if (error == 0) return {};
  }
  return {plugin::Code::kIo, "listen " + url.address() + ": bind: " + std::strerror(error)};
}

void log_listener(LogSink* log, const char* message,
                  const std::vector<std::pair<std::string, std::string>>& fields) {
  log->write(plugin::LogLevel::kInfo, kMainCaller, message, json_fields(fields));
}

}  // namespace

Listeners::Listeners(const Config& config, const PluginsConfig& plugins,
                     const std::vector<plugin::Ref<plugin::Transport>>& transports, plugin::Channel* channel,
                     const PeerLimits& peer_limits)
    : config_(config), channel_(channel) {
  ListenOptions client, peer;
  for (size_t i = 0; i < transports.size(); ++i) {
    const PluginChoice& choice = plugins.transports[i];
    if (std::ranges::count(choice.roles, ListenerRole::kPeer) != 0)
      peer.transports.push_back(transports[i].get());
    if (std::ranges::count(choice.roles, ListenerRole::kClient) == 0) continue;
    client.transports.push_back(transports[i].get());
    client_protocols_.append(client_protocols_.empty() ? "" : "+").append(choice.request.name);
  }
  client.role = ListenerRole::kClient;
  client.limits = config.limits;
  add("--listen-client-urls", one_per_socket(config.listen_client), client);

  ListenOptions http = client;
  http.http_only = true;
  std::erase_if(http.transports,
                [](plugin::Transport* t) { return t->query(plugin::HttpTransport::kId) == nullptr; });
  add("--listen-client-http-urls", one_per_socket(config.listen_client_http), http);
  http.role = ListenerRole::kMetrics;
  add("--listen-metrics-urls", config.listen_metrics, http);

  peer.role = ListenerRole::kPeer;
  peer.limits = peer_limits.transport;
  peer.budget = peer_limits.budget;
  add("--listen-peer-urls", config.listen_peer, peer);
}

void Listeners::add(const char* flag, const std::vector<Url>& urls, ListenOptions options) {
  options.reuse_port = config_.reuse_port;
  options.held = options.role == ListenerRole::kClient;  // probes are served while the member catches up
  for (const Url& url : urls) {
    QUORATE_ASSERT(!url.is_secure() || channel_ != nullptr, "SecureChannel::open() has refused such a URL");
    options.address = url.address();
    options.channel = url.is_secure() ? channel_ : nullptr;
    options.also_plaintext = url.also_plaintext;
    entries_.push_back({flag, url, options});
  }
}

Status Listeners::probe() const {
  for (const Entry& entry : entries_) {
    Status status = check_listener(entry.options);
    if (status.ok()) status = try_url(entry.url);
    if (!status.ok()) return {status.code(), std::string(entry.flag) + ": " + status.text()};
  }
  return {};
}

Status Listeners::open(bool for_peers, Net* net, gateway::Router* router) {
  for (Entry& entry : entries_) {
    if ((entry.options.role == ListenerRole::kPeer) != for_peers) continue;
    // As in etcd, --listen-client-http-urls takes HTTP away from --listen-client-urls.
    if (for_peers || entry.options.http_only || config_.listen_client_http.empty())
      entry.options.http = router;
    if (const Status s = net->listen(entry.options, &entry.bound); !s.ok())
      return {s.code(), std::string(entry.flag) + ": " + s.text()};
  }
  return {};
}

void Listeners::log_addresses(LogSink* log) const {
  for (const Entry& entry : entries_) {
    const char* message = entry.options.role == ListenerRole::kPeer      ? "serving peer traffic"
                          : entry.options.role == ListenerRole::kMetrics ? "serving metrics"
                                                                         : "serving client traffic";
    log_listener(log, message, {{"address", entry.bound}});
  }
}

void Listeners::log_ready(LogSink* log) const {
  const auto log_each = [&](const char* message, bool (*applies)(const Url&)) {
    for (const Entry& entry : entries_) {
      if (entry.options.role == ListenerRole::kClient && applies(entry.url))
        log_listener(log, message, {{"traffic", client_protocols_}, {"address", entry.bound}});
    }
  };
  log_listener(log, "ready to serve client requests", {{"etcd-msg", "now serving peer/client/metrics"}});
  log_each("serving client traffic insecurely; this is strongly discouraged!",
           [](const Url& url) { return !url.is_unix() && (!url.is_secure() || url.also_plaintext); });
  log_each("serving client traffic securely", [](const Url& url) { return url.is_secure(); });
  if (!config_.http.has_console) return;
  const std::vector<std::string> urls = console_urls(config_);
  for (const std::string& url : urls)
    log_listener(log, "serving the web console; open it in a browser", {{"url", url}});
  if (urls.empty())
    log_listener(log, "a browser cannot open the web console at a Unix socket; run quoratectl console", {});
}

}  // namespace quorate::host
