#include "host/serve/secure_channel.h"

#include <algorithm>

#include "libs/io/loop/lanes.h"
#include "libs/io/net/net.h"
#include "quorate/plugin/auth_channel_health.h"

namespace quorate::host {

using plugin::Code;
using plugin::ListenerRole;
using plugin::Status;

namespace {

void add_advertised_hosts(plugin::Channel* channel, ListenerRole role, const std::vector<std::string>& urls) {
  void* health = channel != nullptr ? channel->query(plugin::ChannelHealth::kId) : nullptr;
  if (health == nullptr) return;
  for (const std::string& text : urls) {
    Url url;
    if (!parse_url(text, &url).ok() || !url.is_secure()) continue;
    const std::string host = url.server_name();
    static_cast<plugin::ChannelHealth*>(health)->add_host(role, {host.data(), host.size()});
  }
}

}  // namespace

Status SecureChannel::open(const Plugins& plugins, const Config& config, bool check_only) {
  plugin::ChannelFiles* files = nullptr;
  Status status = choose(plugins, &files);
  add_advertised_hosts(channel_, ListenerRole::kClient, config.node.client_urls);
  add_advertised_hosts(channel_, ListenerRole::kPeer, config.node.peer_urls);
  if (status.ok() && files != nullptr) status = files->load(check_only);
  if (status.ok()) status = check("--listen-client-urls", config.listen_client, ListenerRole::kClient);
  if (status.ok())
    status = check("--listen-client-http-urls", config.listen_client_http, ListenerRole::kClient);
  if (status.ok()) status = check("--listen-metrics-urls", config.listen_metrics, ListenerRole::kMetrics);
  if (status.ok()) status = check("--listen-peer-urls", config.listen_peer, ListenerRole::kPeer);
  if (status.ok() && !check_only && files != nullptr && files->reload_interval_ns() != 0)
    thread_ = std::thread([this, files] { keep_reloading(files); });
  return status;
}

Status SecureChannel::open(plugin::Object* root, bool check_only) {
  channel_ = static_cast<plugin::Channel*>(root->query(plugin::Channel::kId));
  auto* const files = static_cast<plugin::ChannelFiles*>(root->query(plugin::ChannelFiles::kId));
  if (files == nullptr) return {};
  const Status status = files->load(check_only);
  if (status.ok() && !check_only && files->reload_interval_ns() != 0)
    thread_ = std::thread([this, files] { keep_reloading(files); });
  return status;
}

Status SecureChannel::choose(const Plugins& plugins, plugin::ChannelFiles** files) {
  std::string chosen;
  for (const AuthPlugin& auth : plugins.auth()) {
    auto* channel = auth.query<plugin::Channel>();
    if (channel == nullptr) continue;
    if (channel_ == nullptr) {
      channel_ = channel;
      *files = auth.query<plugin::ChannelFiles>();
      chosen = auth.name;
    } else if (auth.has_options) {
      return Status(Code::kInvalid, auth.name + " is configured (by flags or options), but " + chosen +
                                        " comes first in the [[auth]] list and would secure all connections; "
                                        "configure only one of them");
    }
  }
  return {};
}

Status SecureChannel::check(const char* flag, const std::vector<Url>& urls, ListenerRole role) const {
  const auto url = std::find_if(urls.begin(), urls.end(), [](const Url& u) { return u.is_secure(); });
  if (url == urls.end()) return {};
  ListenOptions options;
  options.role = role;
  options.channel = channel_;
  if (channel_ == nullptr)
    return {Code::kInvalid,
            std::string(flag) + ": " + url->text + " needs TLS, but the plugin auth-tls is not installed"};
  const Status status = check_channel(options);
  return status.ok() ? Status()
                     : Status(status.code(), std::string(flag) + ": " + url->text + ": " + status.text());
}

void SecureChannel::keep_reloading(plugin::ChannelFiles* files) {
  become_helper_thread("tls-reload");
  const std::chrono::nanoseconds interval(files->reload_interval_ns());
  for (;;) {
    std::unique_lock lock(mutex_);
    wake_.wait_for(lock, interval, [this] { return is_forced_ || is_stopping_; });
    if (is_stopping_) return;
    const bool force = std::exchange(is_forced_, false);
    lock.unlock();
    files->reload(force);
  }
}

void SecureChannel::reload_now() {
  const std::lock_guard lock(mutex_);
  is_forced_ = true;
  wake_.notify_one();
}

void SecureChannel::stop() {
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
    wake_.notify_one();
  }
  if (thread_.joinable()) thread_.join();
}

}  // namespace quorate::host
