// Reads TOML files that people write, with errors that name the file and the line. Include toml++ only
// through this header. [thread-safe]
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "quorate/plugin/base.h"

namespace quorate::host {
[[noreturn]] void fail_toml_parser();
}
// Some malformed files, "[=" for one, reach the parser's checks of itself, which would end the process.
#define TOML_ASSERT(expr) (static_cast<bool>(expr) ? void() : ::quorate::host::fail_toml_parser())
#include <toml++/toml.h>

namespace quorate::host {

// Parses `source` and returns what `read` makes of it. The parser recurses for each part of a dotted key, so
// the caller must bound their number.
plugin::Status parse_toml(const std::string& source, const std::string& file,
                          const std::function<plugin::Status(const toml::table&)>& read);

// A base for the reader of one kind of file.
class TomlReader {
 protected:
  // `file` is borrowed.
  explicit TomlReader(const std::string& file) : file_(file) {}

  std::string place(const toml::source_region& at) const;
  plugin::Status wrong(const toml::source_region& at, const std::string& key, const std::string& what) const;
  plugin::Status wrong(const toml::node& at, const std::string& key, const std::string& what) const {
    return wrong(at.source(), key, what);
  }
  // `prefix` precedes a key in messages. `advice` is given for a key that resembles no known one.
  plugin::Status check_keys(const toml::table& table, const std::string& prefix,
                            const std::vector<std::string>& known, const std::string& advice = {}) const;
  // Leaves *out alone if the key is absent.
  plugin::Status read_text(const toml::table& table, const std::string& section, const char* key,
                           std::string* out) const;

  const std::string& file_;
};

}  // namespace quorate::host
