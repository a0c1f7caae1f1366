// Optional interfaces of an auth plugin's root object: reloading, stopping and counters. Each is asked for
// with query(), and lives as long as the root.
#pragma once

#include "quorate/plugin/base.h"

namespace quorate::plugin {

class AuthReload {
 public:
  static constexpr const char* kId = "quorate.auth.reload/1";
  // [serial] Called after SIGHUP, on a thread of its own and beside requests. May block. After an error,
  // which the host logs, the plugin must go on with the state that it had. A success counts as a change of
  // policy.
  virtual Status reload() noexcept = 0;

 protected:
  ~AuthReload() = default;
};

inline constexpr uint64_t kStopSeconds = 2;

class AuthStop {
 public:
  static constexpr const char* kId = "quorate.auth.stop/1";
  // [serial] Called once, on the thread of reload(), when the member serves no more clients. Verifications
  // may still be running or begin. The host waits for kStopSeconds at most. A plugin may also be released
  // without it, as by --check-config.
  virtual void stop() noexcept = 0;

 protected:
  ~AuthStop() = default;
};

inline constexpr uint64_t kMaxCounters = 64;

// 1 to 64 of a-z, 0-9 and _.
inline bool is_counter_name(ByteView name) {
  for (uint64_t i = 0; i < name.size; ++i) {
    const uint8_t c = name.data[i];
    if ((c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '_') return false;
  }
  return name.size != 0 && name.size <= 64;
}

class CounterSink {
 public:
  virtual void counter(ByteView name, uint64_t value) noexcept = 0;

 protected:
  ~CounterSink() = default;
};

class AuthCounters {
 public:
  static constexpr const char* kId = "quorate.auth.counters/1";
  // [loop, no-block] Gives `sink` up to kMaxCounters values that never fall, each name once. They become the
  // metric quorate_auth_plugin_events_total. The host leaves out what is_counter_name() refuses.
  virtual void counters(CounterSink* sink) noexcept = 0;

 protected:
  ~AuthCounters() = default;
};

}  // namespace quorate::plugin
