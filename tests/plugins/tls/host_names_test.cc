// The system's look-ups, by which a peer's certificate is compared with its address.
#include "libs/io/address/host_names.h"

#include <gtest/gtest.h>

#include <sstream>

#include "libs/io/address/slow_results.h"

namespace quorate::host {
namespace {

using Names = std::vector<std::string>;
using namespace std::string_literals;

TEST(HostNames, TheSystemResolvesLocalhost) {
  SystemHostNames names;
  const plugin::ByteView localhost("localhost", 9);
  EXPECT_TRUE(names.check_address({"127.0.0.1", 9}, {&localhost, 1}).ok());
}

TEST(SlowResults, OnlySlowOnesAreKeptAndNotForLong) {
  using Results = SlowResults<int, int>;
  Results results;
  const Results::Clock::time_point began, late = began + Results::kSlow;
  results.record(1, 7, began, late);
  results.record(1, 8, began, late);
  ASSERT_NE(results.find(1, late), nullptr);
  EXPECT_EQ(*results.find(1, late), 8);
  EXPECT_EQ(results.find(1, late + Results::kLifetime), nullptr);
  results.record(1, 9, late, late);
  EXPECT_EQ(results.find(1, late), nullptr) << "the resolver is fast again";
}

TEST(HostNames, EveryLineAndAliasOfTheHostsFileCounts) {
  const auto names_of = [](const std::string& ip) {
    std::istringstream hosts(
        "10.0.0.1 a\tb.kv # c\n#10.0.0.1 d\n\n10.0.0.11 e\n 10.0.0.1 f\r\nFD00:0::1 g\n10.0.0.1");
    return names_in_hosts(hosts, ip);
  };
  EXPECT_EQ(names_of("10.0.0.1"), (Names{"a", "b.kv", "f"}));
  EXPECT_EQ(names_of("fd00::1"), Names{"g"});
  EXPECT_EQ(names_of("10.0.0.2"), Names{});
}

TEST(HostNames, EveryPtrRecordCounts) {
  const auto record = [](char type, const std::string& data) {
    return "\xc0\x0c\0"s + type + "\0\1\0\0\0\0\0"s + static_cast<char>(data.size()) + data;
  };
  // One question, whose name is at offset 12; then a CNAME and two PTR records.
  const std::string text = "\0\0\x81\x80\0\1\0\3\0\0\0\0"s + "\2kv\0\0\x0c\0\1"s + record(5, "\1x\0"s) +
                           record(12, "\3one\0"s) + record(12, "\3two\xc0\x0c");
  const std::vector<unsigned char> response(text.begin(), text.end());
  EXPECT_EQ(names_in_response(response), (Names{"one", "two.kv"}));
  for (auto end = response.begin(); end != response.end(); ++end)
    EXPECT_LE(names_in_response(std::vector(response.begin(), end)).size(), 1u);
}

}  // namespace
}  // namespace quorate::host
