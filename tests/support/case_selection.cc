#include "support/case_selection.h"

#include <fnmatch.h>
#include <gtest/gtest.h>

#include <sstream>
#include <string>

namespace quorate::test {
namespace {

bool matches_any(const std::string& patterns, const std::string& name) {
  std::istringstream list(patterns);
  for (std::string pattern; std::getline(list, pattern, ':');)
    if (fnmatch(pattern.c_str(), name.c_str(), 0) == 0) return true;
  return false;
}

}  // namespace

void select_cases(int argc, char** argv) {
  std::string only = "*", except;
  int shard = 1, shards = 1;
  for (int i = 1; i < argc; ++i) {
    const std::string flag = argv[i], value = flag.substr(flag.find('=') + 1);
    if (flag.starts_with("--only=")) only = value;
    if (flag.starts_with("--except=")) except = value;
    if (flag.starts_with("--shard=")) {
      shard = std::stoi(value);
      shards = std::stoi(value.substr(value.find('/') + 1));
    }
  }
  std::string filter = GTEST_FLAG_GET(filter);
  const testing::UnitTest& all = *testing::UnitTest::GetInstance();
  for (int s = 0, dealt = 0; s < all.total_test_suite_count(); ++s) {
    const testing::TestSuite& suite = *all.GetTestSuite(s);
    for (int c = 0; c < suite.total_test_count(); ++c) {
      const std::string name = std::string(suite.name()).append(".").append(suite.GetTestInfo(c)->name());
      if (matches_any(only, name) && !matches_any(except, name) && dealt++ % shards == shard - 1) continue;
      filter.append(filter.find('-') == filter.npos ? "-" : ":").append(name);
    }
  }
  GTEST_FLAG_SET(filter, filter);
}

}  // namespace quorate::test
