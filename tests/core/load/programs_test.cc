// Runs programs.py.
#include <gtest/gtest.h>

#include "support/process.h"

namespace quorate::test {
namespace {

void expect_programs_pass(const std::string& test_class) {
  const std::string script = QUORATE_SOURCE_DIR "/tests/core/load/programs.py",
                    programs = QUORATE_BINARY_DIR "/bin";
  const Ended ended = run({{"/usr/bin/python3", "-B", script, programs, test_class}}, Millis(200'000));
  EXPECT_EQ(ended.code, 0) << ended.out << ended.err;
}

TEST(Programs, Limits) { expect_programs_pass("Limits"); }
TEST(Programs, Top) { expect_programs_pass("Top"); }
TEST(Programs, Tracing) { expect_programs_pass("Tracing"); }

}  // namespace
}  // namespace quorate::test
