#include "gateway/json_syntax.h"

#include <algorithm>

#include "wire/primitive.h"

namespace quorate::gateway {
namespace {

constexpr std::string_view kSpace = " \t\r\n", kSpaceOrBom = " \t\r\n\xef\xbb\xbf";
constexpr std::string_view kDigits = "0123456789", kHexDigits = "0123456789abcdefABCDEF";

std::string quoted(char c) {
  constexpr std::string_view kEscaped = "'\\\a\b\f\n\r\t\v", kLetters = "'\\abfnrtv";
  const auto byte = static_cast<uint8_t>(c);
  std::string out = "'";
  if (const size_t at = kEscaped.find(c); at != std::string_view::npos) {
    out += {'\\', kLetters[at]};
  } else if (byte < ' ' || byte > '~') {
    out += {'\\', 'x', kHexDigits[byte >> 4], kHexDigits[byte & 15]};
  } else {
    out += c;
  }
  return out + "'";
}

// Each method returns false at the first error.
class Checker {
 public:
  explicit Checker(std::string_view text) : rest_(text) {}
  const std::string& error() const { return error_; }

  bool value(int depth) {
    if (depth == 0) return false;
    skip(kSpace);
    if (take("{")) return object(depth);
    if (take("[")) return array(depth);
    if (take("\"")) return string();
    if (rest_.starts_with('t')) return literal("true");
    if (rest_.starts_with('f')) return literal("false");
    if (rest_.starts_with('n')) return literal("null");
    return number();
  }

 private:
  bool object(int depth) {
    if (token("}")) return true;
    do {
      if (!token("\"")) return fail("looking for beginning of object key string");
      if (!string()) return false;
      if (!token(":")) return fail("after object key");
      if (!value(depth - 1)) return false;
    } while (token(","));
    return token("}") || fail("after object key:value pair");
  }

  bool array(int depth) {
    if (token("]")) return true;
    do {
      if (!value(depth - 1)) return false;
    } while (token(","));
    return token("]") || fail("after array element");
  }

  bool string() {
    while (!take("\"")) {
      if (rest_.empty() || static_cast<uint8_t>(rest_[0]) < ' ') return fail("in string literal");
      if (!take("\\")) {
        rest_.remove_prefix(1);
      } else if (take("u")) {
        for (int i = 0; i < 4; ++i)
          if (!take(kHexDigits)) return fail("in \\u hexadecimal character escape");
      } else if (!take("\"\\/bfnrt")) {
        return fail("in string escape code");
      }
    }
    return true;
  }

  bool number() {
    const bool is_negative = take("-");
    if (!take("0") && !skip(kDigits))
      return fail(is_negative ? "in numeric literal" : "looking for beginning of value");
    if (take(".") && !skip(kDigits)) return fail("after decimal point in numeric literal");
    if (!take("eE")) return true;
    take("+-");
    return skip(kDigits) || fail("in exponent of numeric literal");
  }

  bool literal(std::string_view word) {
    const auto wrong = std::mismatch(word.begin(), word.end(), rest_.begin(), rest_.end()).first;
    rest_.remove_prefix(static_cast<size_t>(wrong - word.begin()));
    return wrong == word.end() ||
           fail("in literal " + std::string(word) + " (expecting " + quoted(*wrong) + ")");
  }

  bool take(std::string_view any) {
    if (rest_.empty() || any.find(rest_[0]) == std::string_view::npos) return false;
    rest_.remove_prefix(1);
    return true;
  }
  bool skip(std::string_view any) {
    const size_t count = std::min(rest_.find_first_not_of(any), rest_.size());
    rest_.remove_prefix(count);
    return count != 0;
  }
  bool token(std::string_view any) {
    skip(kSpace);
    return take(any);
  }
  bool fail(const std::string& where) {
    error_ = rest_.empty() ? "unexpected EOF" : "invalid character " + quoted(rest_[0]) + " " + where;
    return false;
  }

  std::string_view rest_;
  std::string error_;
};

}  // namespace

std::string_view skip_blank(std::string_view text) {
  return text.substr(std::min(text.find_first_not_of(kSpaceOrBom), text.size()));
}

uint64_t JsonSplitter::find_end(std::string_view data) {
  if (depth_ == 0 && !data.starts_with('{')) {
    const size_t blank = data.size() - skip_blank(data).size();
    return blank != 0 ? blank : data.size();
  }
  for (size_t i = 0; i < data.size(); ++i) {
    const char c = data[i];
    if (in_string_) {
      in_string_ = is_escaped_ || c != '"';
      is_escaped_ = !is_escaped_ && c == '\\';
    } else if (c == '"') {
      in_string_ = true;
    } else if (c == '{') {
      ++depth_;
    } else if (c == '}' && --depth_ == 0) {
      return i + 1;
    }
  }
  return 0;
}

std::string syntax_error(std::string_view text) {
  Checker checker(text);
  checker.value(wire::kMaxDepth);
  return checker.error();
}

}  // namespace quorate::gateway
