// Structured logging for core: a message and typed fields, written to the host's Log as one line.
//
//   log_warn(runtime.log, "lost the connection to a member", {{"remote-peer-id", id}, {"detail", why}});
//
// Field values are escaped, so text from a client or a peer stays text. [thread-safe, no-block]
#pragma once

#include <concepts>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

#include "base/types.h"
#include "quorate/runtime.h"

namespace quorate::telemetry {

// One named value of a log line. The name is borrowed; the value is copied.
class LogField {
 public:
  LogField(std::string_view name, std::string_view text);
  LogField(std::string_view name, std::span<const std::string> texts);
  LogField(std::string_view name, MemberId member);  // in hexadecimal, as etcd prints ids
  LogField(std::string_view name, Index index) : LogField(name, index.value) {}
  LogField(std::string_view name, Term term) : LogField(name, term.value) {}
  template <std::integral T>
  LogField(std::string_view name, T value) : name_(name) {
    if constexpr (std::same_as<T, bool>) {
      json_ = value ? "true" : "false";
    } else {
      json_ = std::to_string(value);
    }
  }
  // A text field that is left out of the line if it is empty.
  static LogField if_present(std::string_view name, std::string_view text);

  // Appends `"name":value` to a JSON object that is still open.
  void append_to(std::string* object) const;

 private:
  std::string_view name_;
  std::string json_;  // empty: the field is left out
};

using LogFields = std::initializer_list<LogField>;

// The fields as one JSON object.
std::string to_json_object(LogFields fields);

// A null `log` discards the line.
void log_at(Log* log, LogLevel level, std::string_view message, LogFields fields = {});
inline void log_info(Log* log, std::string_view message, LogFields fields = {}) {
  log_at(log, LogLevel::kInfo, message, fields);
}
inline void log_warn(Log* log, std::string_view message, LogFields fields = {}) {
  log_at(log, LogLevel::kWarn, message, fields);
}
inline void log_error(Log* log, std::string_view message, LogFields fields = {}) {
  log_at(log, LogLevel::kError, message, fields);
}

}  // namespace quorate::telemetry

namespace quorate {
using telemetry::log_at;
using telemetry::log_error;
using telemetry::log_info;
using telemetry::log_warn;
using telemetry::LogField;
}  // namespace quorate
