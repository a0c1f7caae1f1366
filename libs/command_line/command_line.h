// The flag syntax of quoratectl, quorate-bench, quorate-plugin-check and `quorate gateway`. Each program
// checks values and words errors itself. Uses only the standard library. [thread-safe]
//
//   --name=VALUE, --name VALUE     the value may be empty or start with a dash
//   --switch, --switch=false       a switch never takes the next word
//   -n VALUE, -n=VALUE, -nVALUE    for a flag with a letter
//   --                             all later words are operands
//
// Flags may stand anywhere, and are not abbreviated.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::command_line {

struct FlagSyntax {
  std::string_view name;  // without dashes
  bool takes_value = false;
  char letter = 0;
};

enum class Style {
  kDoubleDash,
  kEitherDash,  // as in etcdctl v2: -name means --name, -5 is an operand, and there is no -nVALUE
};

struct Token {
  enum Kind { kOperand, kFlag, kUnknownFlag, kMissingValue, kEndOfFlags };
  Kind kind = kOperand;
  size_t position = 0;     // of its first word
  std::string word = {};   // that word
  std::string name = {};   // of kFlag and kMissingValue, as in FlagSyntax
  std::string value = {};  // of kFlag; "true" for a switch without one

  // The word up to "=". For messages, since a value may be a password.
  std::string spelling() const { return word.substr(0, word.find('=')); }
};

// Splits the words into flags and operands. Of two flags with the same name or letter, the first counts. An
// unknown flag takes no value.
std::vector<Token> scan(std::span<const std::string> words, std::span<const FlagSyntax> flags,
                        Style style = Style::kDoubleDash);

// The value of a switch, in any of Go's spellings: true, True, TRUE, t, T, 1, and the same for false.
std::optional<bool> parse_switch(std::string_view value);

}  // namespace quorate::command_line
