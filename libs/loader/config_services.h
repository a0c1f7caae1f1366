// What the host gives plugins: files, clock, randomness, and a log that bears the plugin's name.
#pragma once

#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "libs/io/log/log.h"
#include "quorate/plugin/auth_channel.h"
#include "quorate/plugin/options.h"

namespace quorate::host {

class Services final : public plugin::Counted<plugin::HostServices>,
                       public plugin::ConfigFolder,
                       public plugin::SecretOptions {
 public:
  // All borrowed; they outlive the process' plugins.
  Services(plugin::Files* files, plugin::Clock* clock, plugin::Random* random, plugin::Ref<plugin::Log> log)
      : files_(files), clock_(clock), random_(random), log_(std::move(log)) {}

  // What only auth plugins get. Borrowed as well.
  void offer_to_auth(plugin::Offload* offload, plugin::HostNameCheck* name_check) {
    offload_ = offload;
    name_check_ = name_check;
  }

  // Empty: the plugin's options come from no file.
  void set_config_folder(std::string folder) { config_folder_ = std::move(folder); }
  plugin::ByteView folder() noexcept override { return {config_folder_.data(), config_folder_.size()}; }

  void mark_secret(plugin::ByteView name) noexcept override {
    const std::lock_guard lock(mutex_);
    secrets_.emplace(name.chars(), name.size);
  }
  std::set<std::string> secrets() const {
    const std::lock_guard lock(mutex_);
    return secrets_;
  }

  void* query(const char* id) noexcept override {
    std::string_view wanted = id;
    if (wanted == plugin::HostServices::kId) return static_cast<plugin::HostServices*>(this);
    if (wanted == plugin::Files::kId) return files_;
    if (wanted == plugin::Clock::kId) return clock_;
    if (wanted == plugin::Random::kId) return random_;
    if (wanted == plugin::Log::kId) return log_.get();
    if (wanted == plugin::Offload::kId) return offload_;
    if (wanted == plugin::HostNameCheck::kId) return name_check_;
    if (wanted == ConfigFolder::kId && !config_folder_.empty()) return static_cast<ConfigFolder*>(this);
    if (wanted == SecretOptions::kId) return static_cast<SecretOptions*>(this);
    return nullptr;
  }

 private:
  plugin::Files* files_;
  plugin::Clock* clock_;
  plugin::Random* random_;
  plugin::Ref<plugin::Log> log_;
  plugin::Offload* offload_ = nullptr;
  plugin::HostNameCheck* name_check_ = nullptr;
  std::string config_folder_;
  mutable std::mutex mutex_;  // a plugin may parse its options again on any thread
  std::set<std::string> secrets_;
};

}  // namespace quorate::host
