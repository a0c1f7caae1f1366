// The JSON escapers, base64 and the duration parser that the server, the tools and the plugins share.
#include <gtest/gtest.h>

#include <boost/locale/utf.hpp>

#include "quorate/plugin/base64.h"
#include "quorate/plugin/duration.h"
#include "quorate/plugin/json_string.h"
#include "wire/go_json.h"
#include "wire/primitive.h"

namespace quorate::plugin {
namespace {

constexpr char kAwkward[] = "\"\\/\b\f\n\r\t\x01\x7f<>&\xc3\xa9\xe2\x80\xa8\xff\xe2\x80";

TEST(JsonString, PlainEscapesOnlyWhatJsonRequires) {
  std::string json = "x";
  append_json_string(kAwkward, &json);
  EXPECT_EQ(json,
            "x\"\\\"\\\\/\\b\\f\\n\\r\\t\\u0001\x7f<>&\xc3\xa9\xe2\x80\xa8"
            "\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd\"");
  json.clear();
  append_json_string(std::string_view("\"\\\n\0", 4), &json, "");
  EXPECT_EQ(json, "\"\\u0022\\u005c\\u000a\\u0000\"");
}

TEST(JsonString, GosAlsoEscapesHtmlAndLineSeparators) {
  const std::string rest = "\\n\\r\\t\\u0001\x7f\\u003c\\u003e\\u0026\xc3\xa9\\u2028\\ufffd\\ufffd\\ufffd\"";
  std::string etcdctl, v2;
  wire::append_go_json_string(kAwkward, wire::GoJson::kEtcdctl, &etcdctl);
  wire::append_go_json_string(kAwkward, wire::GoJson::kV2Api, &v2);
  EXPECT_EQ(etcdctl, "\"\\\"\\\\/\\b\\f" + rest);
  EXPECT_EQ(v2, "\"\\\"\\\\/\\u0008\\u000c" + rest);
}

TEST(JsonString, AgreesWithBoostOnWhatIsUtf8) {
  namespace utf = boost::locale::utf;
  EXPECT_EQ(utf8_character_size(""), 0u);
  for (int start = 0x8000; start <= 0xffff; ++start) {
    for (const char* tail : {"", "\x80", "\xbf\xbf", "\x7f\x80", "\x80\xc0"}) {
      const std::string text = std::string{static_cast<char>(start >> 8), static_cast<char>(start)} + tail;
      auto next = text.begin();
      const bool is_valid = utf::is_valid_codepoint(utf::utf_traits<char>::decode(next, text.end()));
      ASSERT_EQ(utf8_character_size(text), is_valid ? next - text.begin() : 0)
          << testing::PrintToString(text);
    }
  }
}

std::string encoded(std::string_view bytes, Base64 form) {
  std::string text = ">";
  append_base64(bytes, &text, form);
  return text.substr(1);
}

std::optional<std::string> decoded(std::string_view text) {
  std::vector<char> bytes(max_decoded_size(text));
  const std::optional<size_t> size = decode_base64(text, bytes.data());
  return size ? std::optional(std::string(bytes.data(), *size)) : std::nullopt;
}

TEST(Base64Codec, WritesBothForms) {
  const char* const cases[][3] = {{"", "", ""},
                                  {"f", "Zg==", "Zg"},
                                  {"fo", "Zm8=", "Zm8"},
                                  {"foo", "Zm9v", "Zm9v"},
                                  {"foob", "Zm9vYg==", "Zm9vYg"},
                                  {"\xfb\xff", "+/8=", "-_8"}};
  for (const auto& [bytes, standard, url] : cases) {
    EXPECT_EQ(encoded(bytes, Base64::kStandard), standard);
    EXPECT_EQ(encoded(bytes, Base64::kUrl), url);
  }
}

TEST(Base64Codec, ReadsWhatItWrites) {
  std::string bytes;
  for (int i = 0; i < 770; ++i) {  // each byte at each place of a group
    ASSERT_EQ(decoded(encoded(bytes, Base64::kStandard)), bytes);
    ASSERT_EQ(decoded(encoded(bytes, Base64::kUrl)), bytes);
    bytes += static_cast<char>(i);
  }
}

TEST(Base64Codec, SkipsLineBreaksAndRefusesTheRest) {
  EXPECT_EQ(decoded("Zm9vY\r\nmFyZg=\r\n="), "foobarf");
  for (const char* text :
       {"Z", "Zg=", "Z===", "====", "Zg==Zg==", "Zm9v====", "Zm8=Zm9v", "+_8=", "Zm 9", "Zm9\xff"})
    EXPECT_EQ(decoded(text), std::nullopt) << text;
}

TEST(Duration, HasGosSyntaxWithoutTheSign) {
  const std::pair<const char*, uint64_t> cases[] = {{"0", 0},
                                                    {"7ns", 7},
                                                    {"1us1\xc2\xb5s1\xce\xbcs", 3'000},
                                                    {"0.3s", 300'000'000},
                                                    {".5ms", 500'000},
                                                    {"1.s", 1'000'000'000},
                                                    {"1h1.5m", 3'690'000'000'000},
                                                    {"1.9ns", 1}};
  for (const auto& [text, ns] : cases) EXPECT_EQ(parse_duration(text), ns) << text;
  for (const char* text :
       {"", "5", "00", "s", ".s", "1.2.3s", "1s2", "1d", "1 s", "-1s", "+1s", "1e3s", "1_0s"})
    EXPECT_EQ(parse_duration(text), std::nullopt) << text;
}

TEST(Duration, StopsAtTheLimit) {
  EXPECT_EQ(parse_duration("2562047h47m16.854775807s"), uint64_t{INT64_MAX});
  EXPECT_EQ(parse_duration("2562047h47m16.854775808s"), std::nullopt);
  EXPECT_EQ(parse_duration("18446744073709551615ns", UINT64_MAX), UINT64_MAX);
  for (const char* text : {"18446744073709551616ns", "18446744073709551615ns1ns", "99999999999999999999h"})
    EXPECT_EQ(parse_duration(text, UINT64_MAX), std::nullopt) << text;
  EXPECT_EQ(parse_duration("1us", 1000), 1000u);
  EXPECT_EQ(parse_duration("1.001us", 1000), std::nullopt);
}

}  // namespace
}  // namespace quorate::plugin
