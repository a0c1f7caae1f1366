// What plugins answer to options that their table does not have.
#include "quorate/plugin/options.h"

#include <gtest/gtest.h>

#include "libs/loader/config_services.h"

namespace quorate::plugin {
namespace {

std::string answer(const OptionTable& table, const std::string& key, const std::string& value = "1") {
  const Option option{{key.data(), key.size()}, {value.data(), value.size()}};
  return table.apply(View<Option>(&option, 1)).text();
}

TEST(Options, AnUnknownNameIsAnsweredWithTheNearestOrAll) {
  uint64_t size = 0;
  bool verify = false;
  OptionTable table;
  table.size("write_buffer", &size, 0, 9).boolean("verify", &verify);
  EXPECT_EQ(answer(table, "write-bufer"), "unknown option 'write-bufer'; did you mean 'write_buffer'?");
  EXPECT_EQ(answer(table, "verfy"), "unknown option 'verfy'; did you mean 'verify'?");
  EXPECT_EQ(answer(table, "memory"), "unknown option 'memory'; known: write_buffer, verify");
  EXPECT_EQ(answer(table, ""), "unknown option ''; known: write_buffer, verify");
  EXPECT_EQ(answer(OptionTable(), "memory"), "unknown option 'memory'; there are none");
  EXPECT_EQ(answer(table, "write_buffer", "7"), "");
  EXPECT_EQ(size, 7u);
}

TEST(Options, SizesHaveTheSyntaxOfFlagsAndLimits) {
  uint64_t size = 0;
  OptionTable table;
  table.size("size", &size, 0, UINT64_MAX).integer("count", &size, 0, 9999);
  const std::pair<const char*, uint64_t> good[] = {{"010", 10},
                                                   {"16MiB", 16 << 20},
                                                   {"64 MiB", 64 << 20},
                                                   {"64MB", 64'000'000},
                                                   {"5\xc2\xa0MB\r", 5'000'000},
                                                   {"1.1 kB", 1100},
                                                   {".5KiB", 512},
                                                   {"2e3 B", 2000},
                                                   {"25e-1KB", 2500},
                                                   {"18446744073709551615", UINT64_MAX}};
  for (const auto& [text, bytes] : good) {
    EXPECT_EQ(answer(table, "size", text), "");
    EXPECT_EQ(size, bytes) << text;
  }
  for (const char* text : {"", "MB", ".MB", "1.5", "-1MB", "1,5MB", "5M", "5mb", "1 2MB", "1eB", "1e99999B",
                           "16777216TiB", "18446744073709551616"})
    EXPECT_NE(answer(table, "size", text), "") << text;
  EXPECT_NE(answer(table, "count", "1kB"), "");
}

TEST(Options, TextsAndListsArriveAsGiven) {
  std::string text;
  uint64_t number = 0;
  std::vector<std::string> list = {"default"};
  std::map<std::string, std::vector<std::string>> roles;
  OptionTable table;
  table.text("text", &text).list("list", &list).lists("roles", &roles).integer("number", &number, 0, 9);
  const std::string items("a,b\0\0'c'\0", 9);
  const std::vector<std::string> expected = {"a,b", "", "'c'"};
  EXPECT_EQ(answer(table, "text", "'quoted'"), "");
  EXPECT_EQ(text, "'quoted'");
  EXPECT_EQ(answer(table, "list[]", items), "");
  EXPECT_EQ(list, expected);
  EXPECT_EQ(answer(table, "list", "a,b"), "");
  EXPECT_EQ(list, std::vector<std::string>{"a,b"});
  EXPECT_EQ(answer(table, "list[]", ""), "");
  EXPECT_TRUE(list.empty());
  EXPECT_EQ(answer(table, "roles.a.b[]", items), "");
  EXPECT_EQ(roles["a.b"], expected);
  EXPECT_EQ(answer(table, "roles[]", items), "option roles: is a table; write roles.NAME = ...");
  EXPECT_EQ(answer(table, "text[]", items), "option text: is a list; give a single value");
  EXPECT_EQ(answer(table, "number[]", ""), "option number: is a list; give a single value");
  EXPECT_EQ(answer(table, "text", items), "option text: has a NUL byte");
  EXPECT_EQ(answer(table, "lst[]", items), "unknown option 'lst'; did you mean 'list'?");
}

TEST(Options, ARelativePathStartsAtTheConfigFolder) {
  const auto services = make<host::Services>(nullptr, nullptr, nullptr, nullptr);
  const auto resolved = [&](const std::string& value) {
    std::string path;
    const Option option{{"file", 4}, {value.data(), value.size()}};
    const Status status = OptionTable().path("file", &path).apply({&option, 1}, services.get());
    return status.ok() ? path : status.text();
  };
  EXPECT_EQ(resolved("a/b"), "a/b");
  services->set_config_folder("/etc/q");
  EXPECT_EQ(resolved("a/b"), "/etc/q/a/b");
  EXPECT_EQ(resolved("/a"), "/a");
  EXPECT_EQ(resolved(""), "option file: is empty; name a file");
}

}  // namespace
}  // namespace quorate::plugin
