#include "tools/check/auth/near_misses.h"

#include <algorithm>

namespace quorate::check::auth {
namespace {

constexpr std::string_view kSeparators = ".:|,;$~";

std::string with_other_byte(std::string text, size_t at) {
  const bool ends_a_part =
      at + 1 == text.size() || text[at + 1] == '=' || kSeparators.find(text[at + 1]) != kSeparators.npos;
  // Of the last character in base64, only the two highest bits are sure to mean something.
  const bool is_high = std::string_view("wxyz0123456789+/-_").find(text[at]) != std::string_view::npos;
  text[at] = ends_a_part ? (is_high ? 'G' : 'w') : (text[at] == '7' ? '2' : '7');
  return text;
}

std::string with_other_case(std::string text) {
  for (char& c : text)
    if (std::isalpha(static_cast<unsigned char>(c)) != 0) c = static_cast<char>(c ^ 0x20);
  return text;
}

std::string_view without_padding(std::string_view text) {
  return text.substr(0, text.find_last_not_of('=') + 1);
}

std::vector<NearMiss> common_misses(const std::string& text, int random_count, std::mt19937_64& random) {
  const size_t size = text.size(), last = std::max<size_t>(without_padding(text).size(), 1) - 1;
  std::vector<NearMiss> misses = {{"with another first byte", with_other_byte(text, 0)},
                                  {"with another last byte", with_other_byte(text, last)},
                                  {"without its last byte", text.substr(0, last)},
                                  {"with a NUL and one more byte", text + std::string("\0x", 2)},
                                  {"with 256 more bytes", text + std::string(256, 'A')},
                                  {"replaced by a NUL", std::string(1, '\0')}};
  // Two equal changes cancel out in a comparison that adds or XORs the differences.
  if (std::string swapped = text; size >= 6) {
    std::swap(swapped[size - 5], swapped[size - 6]);
    misses.push_back({"with two bytes swapped", swapped});
  }
  if (std::ranges::any_of(text, [](char c) { return (c | 0x20) > 'f' && (c | 0x20) <= 'z'; }))
    misses.push_back({"in the other case", with_other_case(text)});
  for (int i = 0; i < random_count; ++i) {
    const size_t at = random() % (last + 1);
    if (i % 2 == 0)
      misses.push_back({"with another byte at offset " + std::to_string(at), with_other_byte(text, at)});
    else
      misses.push_back({"cut off after " + std::to_string(at) + " bytes", text.substr(0, at)});
  }
  return misses;
}

void remove_non_misses(const std::string& text, std::vector<NearMiss>* misses) {
  std::erase_if(*misses, [&](const NearMiss& miss) {
    return miss.text.empty() || without_padding(miss.text) == without_padding(text);
  });
}

std::vector<size_t> separators_in(const std::string& text) {
  std::vector<size_t> places;
  for (size_t at = 0; (at = text.find_first_of(kSeparators, at)) != std::string::npos && places.size() < 16;
       ++at)
    places.push_back(at);
  return places;
}

}  // namespace

std::vector<NearMiss> near_passwords(const std::string& password, int random_count, std::mt19937_64& random) {
  std::vector<NearMiss> misses = {{"and one more byte", password + "x"}};
  for (NearMiss& miss : common_misses(password, random_count, random)) misses.push_back(std::move(miss));
  remove_non_misses(password, &misses);
  return misses;
}

std::vector<NearMiss> near_tokens(const std::string& token, int random_count, std::mt19937_64& random) {
  std::vector<NearMiss> misses = {{"with four more bytes", token + "AAAA"}};
  for (NearMiss& miss : common_misses(token, random_count, random)) misses.push_back(std::move(miss));
  size_t part = 0;
  for (const size_t at : separators_in(token)) {
    const std::string number = std::to_string(++part);
    const size_t next = std::min(token.find_first_of(kSeparators, at + 1), token.size());
    misses.push_back({"cut off before separator " + number, token.substr(0, at)});
    misses.push_back(
        {"with nothing in the part after separator " + number, token.substr(0, at + 1) + token.substr(next)});
    misses.push_back({"with four bytes of the part after separator " + number,
                      token.substr(0, std::min(at + 5, next)) + token.substr(next)});
    // {"alg":"none"}, for a JWT.
    if (part == 1)
      misses.push_back({"with a header that names no algorithm", "eyJhbGciOiJub25lIn0" + token.substr(at)});
  }
  if (part == 2)
    misses.push_back({"with neither an algorithm nor a signature",
                      "eyJhbGciOiJub25lIn0" +
                          token.substr(0, separators_in(token)[1] + 1).substr(separators_in(token)[0])});
  remove_non_misses(token, &misses);
  return misses;
}

void add_splices(const std::string& token, const std::string& other, std::vector<NearMiss>* misses) {
  const std::vector<size_t> own = separators_in(token), others = separators_in(other);
  for (size_t i = 1; i <= std::min(own.size(), others.size()); ++i) {
    const size_t at = own[own.size() - i], other_at = others[others.size() - i];
    for (const std::string& text :
         {token.substr(0, at) + other.substr(other_at), other.substr(0, other_at) + token.substr(at)})
      if (text != token && text != other) misses->push_back({"joined with a part of another user's", text});
  }
}

std::string with_typing_error(const std::string& text) {
  return with_other_byte(text, text.size() - std::min<size_t>(text.size(), 5));
}

}  // namespace quorate::check::auth
