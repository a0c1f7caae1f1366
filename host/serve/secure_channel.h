// The channel that secures https and unixs URLs, and the thread that reloads its files.
#pragma once

#include <condition_variable>
#include <mutex>
#include <thread>

#include "host/plugins/plugins.h"
#include "libs/settings/config.h"
#include "quorate/plugin/auth_channel.h"

namespace quorate::host {

class SecureChannel {
 public:
  ~SecureChannel() { stop(); }

  // Takes the first auth plugin that is a channel, has it read its files, and checks that it can serve the
  // listen URLs that need it. With `check_only` nothing is written and no thread starts. `plugins` outlives
  // this.
  plugin::Status open(const Plugins& plugins, const Config& config, bool check_only);
  // The same for a plugin's root that only dials. It is borrowed.
  plugin::Status open(plugin::Object* root, bool check_only);
  void stop();

  plugin::Channel* get() const { return channel_; }  // null: no auth plugin is a channel
  void reload_now();                                 // [thread-safe, no-block]

 private:
  plugin::Status choose(const Plugins& plugins, plugin::ChannelFiles** files);
  plugin::Status check(const char* flag, const std::vector<Url>& urls, plugin::ListenerRole role) const;
  void keep_reloading(plugin::ChannelFiles* files);

  plugin::Channel* channel_ = nullptr;
  std::mutex mutex_;  // guards the two flags
  std::condition_variable wake_;
  bool is_forced_ = false, is_stopping_ = false;
  std::thread thread_;
};

}  // namespace quorate::host
