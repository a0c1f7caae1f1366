#include "libs/settings/toml_reader.h"

#include <algorithm>
#include <stdexcept>

#include "libs/settings/config_file.h"
#include "libs/settings/flags_values.h"

namespace quorate::host {

using plugin::Code;
using plugin::Status;

namespace {

struct ParserFailed : std::logic_error {
  ParserFailed() : std::logic_error("Error while parsing: a key or a value was expected") {}
};

// Where a ParserFailed came from, which it does not record. The parser reads in order, so it fails with every
// beginning of the text that has the line, and with none that lacks it.
size_t line_of_failure(const std::string& toml) {
  std::vector<size_t> ends;  // of lines
  for (size_t at = toml.find('\n'); at != std::string::npos; at = toml.find('\n', at + 1))
    ends.push_back(at + 1);
  const auto is_before = [&toml](size_t end) {
    try {
      (void)toml::parse(std::string_view(toml).substr(0, end));
    } catch (const ParserFailed&) {
      return false;
    } catch (const std::exception&) {  // cut within a value, say
    }
    return true;
  };
  return std::partition_point(ends.begin(), ends.end(), is_before) - ends.begin() + 1;
}

// If line `number` is `key = word` without quotes, how to write it, after "; ". Else empty.
std::string quoting_advice(const std::string& toml, size_t number) {
  const std::vector<std::string> lines = split(toml, '\n');
  if (number == 0 || number > lines.size()) return {};
  const std::string_view line = std::string_view(lines[number - 1]).substr(0, lines[number - 1].find('#'));
  const size_t equals = line.find('=');
  if (equals == std::string_view::npos) return {};
  const std::string_view value = trimmed(line.substr(equals + 1));
  const bool is_bare = !value.empty() && value.find_first_of("\"'[]{}=") == std::string_view::npos &&
                       value != "true" && value != "false" && !parse_signed(value) &&
                       std::all_of(value.begin(), value.end(), [](char c) { return c >= ' ' && c <= '~'; });
  if (!is_bare) return {};
  const std::string key(trimmed(line.substr(0, equals)));
  // Any other value may be a secret.
  return "; the value needs quotes: " + key + " = " + in_quotes(key == "plugin" ? value : "...");
}

std::string repetition_advice(std::string_view error) {
  if (error.find("cannot redefine existing table") == std::string_view::npos) return {};
  return "; the file has this section already, so change that one, and remove this one";
}

}  // namespace

void fail_toml_parser() { throw ParserFailed(); }

Status parse_toml(const std::string& source, const std::string& file,
                  const std::function<Status(const toml::table&)>& read) {
  const std::string text = with_unix_line_ends(source);
  try {
    return read(toml::parse(text, file));
  } catch (const toml::parse_error& error) {
    return {Code::kInvalid, file + ":" + std::to_string(error.source().begin.line) +
                                ": is not TOML: " + std::string(error.description()) +
                                quoting_advice(text, error.source().begin.line) +
                                repetition_advice(error.description())};
  } catch (const ParserFailed& error) {
    return {Code::kInvalid,
            file + ":" + std::to_string(line_of_failure(text)) + ": is not TOML: " + error.what()};
  } catch (const std::exception& error) {
    return {Code::kInvalid, file + ": is not TOML: " + error.what()};
  }
}

std::string TomlReader::place(const toml::source_region& at) const {
  return at.begin.line == 0 ? file_ : file_ + ":" + std::to_string(at.begin.line);
}

Status TomlReader::wrong(const toml::source_region& at, const std::string& key,
                         const std::string& what) const {
  return {Code::kInvalid, place(at) + ": " + key + ": " + what};
}

Status TomlReader::check_keys(const toml::table& table, const std::string& prefix,
                              const std::vector<std::string>& known, const std::string& advice) const {
  for (const auto& [key, node] : table) {
    if (std::find(known.begin(), known.end(), key.str()) != known.end()) continue;
    const std::string near = nearest(key.str(), known);
    std::string what = "there is no such key";
    if (!near.empty()) what.append("; did you mean ").append(prefix).append(near).append("?");
    if (near.empty() && !advice.empty()) what.append("; ").append(advice);
    return wrong(key.source(), prefix + std::string(key.str()), what);
  }
  return {};
}

Status TomlReader::read_text(const toml::table& table, const std::string& section, const char* key,
                             std::string* out) const {
  const toml::node* node = table.get(key);
  if (node == nullptr) return {};
  const toml::value<std::string>* text = node->as_string();
  if (text == nullptr) return wrong(*node, section + "." + key, "is not a string; put it in quotes");
  if (text->get().empty()) return wrong(*node, section + "." + key, "is empty");
  *out = text->get();
  return {};
}

}  // namespace quorate::host
