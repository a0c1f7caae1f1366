#include "libs/command_line/command_line.h"

namespace quorate::command_line {
namespace {

const FlagSyntax* find_flag(std::span<const FlagSyntax> flags, std::string_view name) {
  for (const FlagSyntax& flag : flags)
    if (flag.name == name || (name.size() == 1 && flag.letter == name[0])) return &flag;
  return nullptr;
}

bool is_operand(std::string_view word, Style style) {
  return word.size() < 2 || word[0] != '-' ||
         (style == Style::kEitherDash && word[1] >= '0' && word[1] <= '9');
}

// Leaves the kind kMissingValue if the value is the next word.
void read_flag(std::span<const FlagSyntax> flags, Style style, Token* token) {
  const std::string_view word = token->word;
  const size_t dashes = word[1] == '-' ? 2 : 1, equals = word.find('=');
  const std::string_view name = word.substr(dashes, equals - dashes);
  const FlagSyntax* flag = find_flag(flags, name);
  token->kind = Token::kUnknownFlag;
  if (flag != nullptr) {
    // So "-write-out" is a mistake, and not -w with the value "rite-out".
    if (style == Style::kDoubleDash && (dashes == 1) != (name.size() == 1)) return;
    token->kind = flag->takes_value && equals == word.npos ? Token::kMissingValue : Token::kFlag;
    if (token->kind == Token::kFlag) token->value = equals != word.npos ? word.substr(equals + 1) : "true";
  } else {
    if (style == Style::kDoubleDash && dashes == 1) flag = find_flag(flags, word.substr(1, 1));
    if (flag == nullptr || !flag->takes_value) return;
    token->kind = Token::kFlag;
    token->value = word.substr(2);
  }
  token->name = flag->name;
}

}  // namespace

std::vector<Token> scan(std::span<const std::string> words, std::span<const FlagSyntax> flags, Style style) {
  std::vector<Token> tokens;
  bool only_operands = false;
  for (size_t at = 0; at < words.size(); ++at) {
    Token& token = tokens.emplace_back(Token{.position = at, .word = words[at]});
    if (only_operands || is_operand(token.word, style)) continue;
    if (token.word == "--") {
      token.kind = Token::kEndOfFlags;
      only_operands = true;
      continue;
    }
    read_flag(flags, style, &token);
    if (token.kind == Token::kMissingValue && at + 1 < words.size()) {
      token.kind = Token::kFlag;
      token.value = words[++at];
    }
  }
  return tokens;
}

std::optional<bool> parse_switch(std::string_view value) {
  for (const std::string_view yes : {"1", "t", "T", "TRUE", "true", "True"})
    if (value == yes) return true;
  for (const std::string_view no : {"0", "f", "F", "FALSE", "false", "False"})
    if (value == no) return false;
  return std::nullopt;
}

}  // namespace quorate::command_line
