#include "telemetry/log.h"

#include "api/ids.h"
#include "quorate/plugin/json_string.h"

namespace quorate::telemetry {

LogField::LogField(std::string_view name, std::string_view text) : name_(name) {
  plugin::append_json_string(text, &json_);
}

LogField::LogField(std::string_view name, std::span<const std::string> texts) : name_(name), json_("[") {
  for (const std::string& text : texts) {
    if (json_.size() > 1) json_ += ',';
    plugin::append_json_string(text, &json_);
  }
  json_ += ']';
}

LogField::LogField(std::string_view name, MemberId member) : LogField(name, api::to_hex(member.value)) {}

LogField LogField::if_present(std::string_view name, std::string_view text) {
  LogField field(name, text);
  if (text.empty()) field.json_.clear();
  return field;
}

void LogField::append_to(std::string* object) const {
  if (json_.empty()) return;
  if (object->back() != '{') *object += ',';
  plugin::append_json_string(name_, object);
  *object += ':';
  *object += json_;
}

std::string to_json_object(LogFields fields) {
  std::string object = "{";
  for (const LogField& field : fields) field.append_to(&object);
  object += '}';
  return object;
}

void log_at(Log* log, LogLevel level, std::string_view message, LogFields fields) {
  if (log == nullptr || !log->enabled(level)) return;
  const std::string object = fields.size() == 0 ? std::string() : to_json_object(fields);
  log->write(level, {message.data(), message.size()}, {object.data(), object.size()});
}

}  // namespace quorate::telemetry
