#include <gtest/gtest.h>

#include <set>

#include "support/process.h"

namespace quorate::test {
namespace {

// A cluster takes all of its ports before the first member listens on any.
TEST(FreePort, IsNotGivenTwice) {
  for (int round = 0; round < 50; ++round) {
    std::set<uint16_t> ports;
    for (size_t i = 1; i <= 100; ++i) {
      ports.insert(free_port());
      ASSERT_EQ(ports.size(), i);
    }
  }
}

TEST(FreePort, IsNotGivenToAnotherProcess) {
  std::set<std::string> ours;
  for (int i = 0; i < 1000; ++i) ours.insert(std::to_string(free_port()));
  const Ended other =
      run({{find_program("python3"), "-Bc", "import member; print(*member.free_ports(1000), sep='\\n')"},
           {"PYTHONPATH=" QUORATE_SOURCE_DIR "/tests/support/python"}});
  ASSERT_EQ(split_lines(other.out).size(), 1000u) << other.err;
  for (const std::string& port : split_lines(other.out)) EXPECT_FALSE(ours.contains(port)) << port;
}

}  // namespace
}  // namespace quorate::test
