// How a line looks, and the words of the log's flags.
#include <algorithm>

#include "base/time_text.h"
#include "libs/io/log/log_file.h"
#include "quorate/plugin/json_string.h"

namespace quorate::host {

using plugin::Code;
using plugin::LogLevel;
using plugin::Status;

namespace {

// The members of a JSON object, without its braces. What is not an object on one line becomes a member
// "fields".
std::string members_of(std::string_view json) {
  if (json.empty() || json == "{}") return {};
  bool is_object = json.size() >= 2 && json.front() == '{' && json.back() == '}';
  bool is_line =
      std::none_of(json.begin(), json.end(), [](char c) { return static_cast<unsigned char>(c) < 0x20; });
  if (!is_object || !is_line) return "\"fields\":" + json_string(json);
  return std::string(json.substr(1, json.size() - 2));
}

// Text of a console line: on one line, whatever is in it.
std::string one_line(std::string_view text) {
  std::string escaped = json_string(text);
  std::string out;
  for (size_t i = 1; i + 1 < escaped.size(); ++i) {
    if (escaped[i] == '\\' && (escaped[i + 1] == '"' || escaped[i + 1] == '\\')) ++i;
    out += escaped[i];
  }
  return out;
}

// Without JSON's punctuation. Control characters stay escaped.
std::string plain_fields(std::string_view members) {
  std::string out = members.empty() ? "" : "\n  ";
  bool in_string = false;
  for (size_t i = 0; i < members.size(); ++i) {
    const char c = members[i];
    if (c == '\\' && members.find_first_of("\"\\", i + 1) == i + 1)
      out += members[++i];
    else if (c == '"')
      in_string = !in_string;
    else if (!in_string && (c == ',' || c == ':'))
      out += c == ',' ? "\n  " : ": ";
    else
      out += c;
  }
  return out;
}

}  // namespace

std::string json_string(std::string_view text) {
  std::string out;
  plugin::append_json_string(text, &out, "\"\\\n\r\t");
  return out;
}

namespace {

// Of a value that is too long for a line its begin and its end: an error says there what it is about, and
// why.
std::string shortened(const std::string& value) {
  constexpr size_t kBegin = 6000, kEnd = 2000;
  if (value.size() <= kBegin + kEnd) return value;
  return value.substr(0, kBegin) + "...(" + std::to_string(value.size() - kBegin - kEnd) + " bytes)..." +
         value.substr(value.size() - kEnd);
}

}  // namespace

std::string json_fields(const std::vector<std::pair<std::string, std::string>>& fields) {
  std::string out = "{";
  for (const auto& [name, value] : fields) {
    if (out.size() > 1) out += ',';
    out += json_string(name);
    out += ':';
    out += json_string(shortened(value));
  }
  return out + "}";
}

std::string format_line(LogFormat format, LogLevel level, uint64_t unix_ns, std::string_view caller,
                        std::string_view message, std::string_view fields_json) {
  std::string members = members_of(fields_json);
  if (format == LogFormat::kPlain) {
    const char* label = level > LogLevel::kWarn ? "Error: " : level == LogLevel::kWarn ? "Warning: " : "";
    return label + one_line(message) + plain_fields(members);
  }
  if (format == LogFormat::kConsole) {
    std::string line = utc_time_of_ns(unix_ns, 6) + "\t" + level_name(level) + "\t" + one_line(caller) +
                       "\t" + one_line(message);
    if (!members.empty()) line += "\t{" + members + "}";
    return line;
  }
  std::string line = std::string("{\"level\":\"") + level_name(level) + "\",\"ts\":\"" +
                     utc_time_of_ns(unix_ns, 6) + "\",\"caller\":" + json_string(caller) +
                     ",\"msg\":" + json_string(message);
  if (!members.empty()) line += "," + members;
  return line + "}";
}

// As zap reads them, which etcd leaves them to.
bool parse_level(const std::string& text, LogLevel* out) {
  std::string name = text;
  for (char& c : name)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  if (name.empty()) name = "info";
  if (name == "warning") name = "warn";
  if (name == "dpanic") name = "panic";
  for (LogLevel level : {LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarn, LogLevel::kError,
                         LogLevel::kPanic, LogLevel::kFatal}) {
    if (name != level_name(level)) continue;
    *out = level;
    return true;
  }
  return false;
}

const char* level_name(LogLevel level) {
  switch (level) {
    case LogLevel::kDebug:
      return "debug";
    case LogLevel::kInfo:
      return "info";
    case LogLevel::kWarn:
      return "warn";
    case LogLevel::kError:
      return "error";
    case LogLevel::kPanic:
      return "panic";
    case LogLevel::kFatal:
      return "fatal";
  }
  return "error";
}

Status check_outputs(LogOptions* options) {
  auto invalid = [](const std::string& text) { return Status(Code::kInvalid, text); };
  std::vector<std::string> outputs;
  size_t files = 0;
  for (const std::string& output : options->outputs) {
    if (output.empty()) return invalid("an output is empty; use stderr, stdout or a file path");
    if (output == "default" && options->outputs.size() > 1)
      return invalid("multi logoutput for \"default\" is not supported yet; use stderr");
    if (output == "/dev/null") {  // with whatever beside it, as in etcd
      options->outputs = {"/dev/null"};
      return {};
    }
    if (output != "default" && output != "stderr" && output != "stdout") ++files;
    if (std::find(outputs.begin(), outputs.end(), output) == outputs.end()) outputs.push_back(output);
  }
  if (outputs.empty()) outputs.emplace_back("default");
  if (options->rotate && files != 1)
    return invalid("--enable-log-rotation needs exactly one file among --log-outputs");
  options->outputs = std::move(outputs);
  return {};
}

}  // namespace quorate::host
