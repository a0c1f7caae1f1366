// Writes keys as one JSON or YAML map, in which only line ends and tabs are not printable. Text is UTF-8
// without a zero byte; anything else is written in base64. [serial]
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace quorate::ctl::keys {

// Whole lines around exported YAML, which could otherwise be cut off unnoticed.
inline constexpr std::string_view kOpeningMarker = "# quoratectl export: begin";
inline constexpr std::string_view kClosingMarker = "# quoratectl export: end";
// JSON has no !!binary, and its keys must be strings. No text begins like this.
inline constexpr std::string_view kBinaryPrefix{"\0base64:", 8};

// A longer scalar needs a ? before it to be the key of a map. YAML allows 1,024 characters.
inline constexpr size_t kMaxImplicitKey = 1000;

// One line of YAML that stands for these bytes, also within braces or brackets.
std::string yaml_flow_scalar(std::string_view bytes);

class Encoder {
 public:
  enum Syntax { kYaml, kJson };
  using Output = std::function<void(std::string_view)>;

  Encoder(Syntax syntax, Output output);
  void add(std::string_view key, std::string_view value);
  // Without this call, no import accepts the output.
  void finish();

 private:
  const Syntax syntax_;
  const Output output_;
  std::string buffer_;
  bool is_empty_ = true;
};

}  // namespace quorate::ctl::keys
