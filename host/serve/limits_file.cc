#include "host/serve/limits_file.h"

#include <chrono>
#include <condition_variable>
#include <filesystem>
#include <mutex>
#include <sstream>
#include <utility>

#include "base/strings.h"
#include "libs/io/base/sha256.h"
#include "libs/io/loop/lanes.h"
#include "libs/settings/config_file.h"
#include "libs/settings/flags_values.h"
#include "libs/settings/limits_toml.h"

namespace quorate::host {
namespace {

constexpr char kLimitsCaller[] = "host/limits";

std::string short_digest_of(std::string_view text) {
  const std::unique_ptr<Sha256> hash = new_sha256();
  hash->add(text);
  return hex_bytes(hash->finish().substr(0, 6));
}

}  // namespace

plugin::Status LimitsFile::open(const std::string& path) {
  path_ = path;
  const plugin::Status status = path.empty() ? plugin::Status() : parse(read());
  return status.ok() ? plugin::Status()
                     : plugin::Status(status.code(), std::string("--limits-file: ") + status.text());
}

void LimitsFile::start(std::function<void(CallerLimits)> apply) {
  if (path_.empty()) return;
  apply_ = std::move(apply);
  publish();
  thread_ = std::jthread([this](const std::stop_token& stop) { keep_reloading(stop); });
}

std::string LimitsFile::digest() const {
  const std::lock_guard lock(digest_mutex_);
  return digest_.empty() ? "none" : digest_;
}

std::string LimitsFile::describe() const {
  if (path_.empty()) return "";
  std::ostringstream text;
  text.precision(15);
  const auto add = [&text](const auto& value, const char* unit) {
    if (value) text << ", " << *value << " " << unit;
  };
  const auto end_line = [&text](bool enforce) { text << (enforce ? "\n" : ", only reported\n"); };
  text << "\n# Limits in " << in_quotes(path_)
       << (limits_.limits.empty() && limits_.quotas.empty() ? ": none\n" : ":\n");
  for (const CallerLimit& limit : limits_.limits) {
    constexpr const char* kSubjects[] = {"user", "role", "address"};
    text << "#   " << kSubjects[static_cast<size_t>(limit.subject)] << " " << in_quotes(limit.name);
    add(limit.reads, "reads/s");
    add(limit.writes, "writes/s");
    add(limit.bytes, "bytes/s");
    add(limit.watches, "watches");
    end_line(limit.enforce);
  }
  for (const PrefixQuota& quota : limits_.quotas) {
    text << "#   prefix " << in_quotes(quota.prefix);
    add(quota.size, "bytes");
    add(quota.keys, "keys");
    end_line(quota.enforce);
  }
  return text.str();
}

LimitsFile::Contents LimitsFile::read() const {
  // A pipe could not be read again.
  if (std::error_code ignored; std::filesystem::is_other(path_, ignored))
    return {.error = path_ + ": is not a regular file"};
  Contents contents;
  const plugin::Status status = read_text_file(path_, &contents.text);
  return status.ok() ? contents : Contents{.error = status.text()};
}

plugin::Status LimitsFile::parse(const Contents& contents) {
  contents_ = contents;
  if (!contents.error.empty()) return {plugin::Code::kIo, contents.error};
  if (plugin::Status s = parse_limits(contents.text, path_, &limits_); !s.ok()) return s;
  for (const std::string& warning : std::exchange(limits_.warnings, {}))
    log_->write(plugin::LogLevel::kWarn, kLimitsCaller, "a table of the limits may be a mistake",
                json_fields({{"detail", warning}}));
  const std::lock_guard lock(digest_mutex_);
  digest_ = limits_.limits.empty() && limits_.quotas.empty() ? "" : short_digest_of(contents.text);
  return {};
}

void LimitsFile::publish() {
  apply_(limits_);
  log_->write(plugin::LogLevel::kInfo, kLimitsCaller, "loaded the limits",
              json_fields({{"file", path_},
                           {"limits", std::to_string(limits_.limits.size())},
                           {"quotas", std::to_string(limits_.quotas.size())}}));
}

void LimitsFile::keep_reloading(const std::stop_token& stop) {
  constexpr std::chrono::milliseconds kInterval(500);
  become_helper_thread("limits-reload");
  std::mutex mutex;
  std::condition_variable_any wake;
  std::unique_lock lock(mutex);
  Contents previous = contents_;
  while (!wake.wait_for(lock, stop, kInterval, [&stop] { return stop.stop_requested(); })) {
    // Only what is the same twice: a file that is being written may be empty, which would lift all limits.
    const Contents current = read();
    if (std::exchange(previous, current) != current || current == contents_) continue;
    const plugin::Status status = parse(current);
    is_invalid_ = !status.ok();
    if (status.ok()) {
      publish();
    } else {
      log_->write(plugin::LogLevel::kError, kLimitsCaller,
                  "cannot reload the limits; the earlier ones stay in force",
                  json_fields({{"error", status.text()}}));
    }
  }
}

}  // namespace quorate::host
