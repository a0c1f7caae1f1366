#include "support/case_selection.h"

#include <fnmatch.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <sstream>
#include <string>
#include <vector>

namespace quorate::test {
namespace {

bool matches_any(const std::string& patterns, const std::string& name) {
  std::istringstream list(patterns);
  for (std::string pattern; std::getline(list, pattern, ':');)
    if (fnmatch(pattern.c_str(), name.c_str(), 0) == 0) return true;
  return false;
}

std::vector<std::string> all_cases() {
  std::vector<std::string> names;
  const testing::UnitTest& all = *testing::UnitTest::GetInstance();
  for (int s = 0; s < all.total_test_suite_count(); ++s) {
    const testing::TestSuite& suite = *all.GetTestSuite(s);
    for (int c = 0; c < suite.total_test_count(); ++c)
      names.push_back(std::string(suite.name()).append(".").append(suite.GetTestInfo(c)->name()));
  }
  return names;
}

// Ends the program at a pattern that matches nothing, because a renamed case would drop out of a release's
// steps.
std::string soak_patterns(const std::string& program, const std::vector<std::string>& cases) {
  std::ifstream file(QUORATE_SOAK_CASES);
  std::string patterns;
  for (std::string line; std::getline(file, line);) {
    std::string folder, pattern;
    std::istringstream(line) >> folder >> pattern;
    if (program != "test_" + folder) continue;
    if (std::ranges::none_of(cases, [&](const std::string& name) { return matches_any(pattern, name); })) {
      std::cerr << QUORATE_SOAK_CASES ": no case matches " << pattern << "; update the line\n";
      std::exit(2);
    }
    patterns.append(pattern).append(":");
  }
  return patterns;
}

}  // namespace

void select_cases(int argc, char** argv) {
  const std::vector<std::string> cases = all_cases();
  const std::string soak_cases = soak_patterns(std::filesystem::path(argv[0]).filename(), cases);
  std::string filter = GTEST_FLAG_GET(filter);
  bool leaves_out_soak_cases = filter.starts_with('-') && std::getenv("QUORATE_SOAK") == nullptr;
  std::string only = "*", except;
  int shard = 1, shards = 1;
  for (int i = 1; i < argc; ++i) {
    const std::string flag = argv[i], value = flag.substr(flag.find('=') + 1);
    if (flag.starts_with("--only=")) only = value;
    if (flag.starts_with("--except=")) except = value;
    if (flag == "--soak-cases") {
      only = soak_cases;
      leaves_out_soak_cases = false;
    }
    if (flag.starts_with("--shard=")) {
      shard = std::stoi(value);
      shards = std::stoi(value.substr(value.find('/') + 1));
    }
  }
  if (leaves_out_soak_cases) except.insert(0, soak_cases);
  for (int dealt = 0; const std::string& name : cases) {
    if (matches_any(only, name) && !matches_any(except, name) && dealt++ % shards == shard - 1) continue;
    filter.append(filter.find('-') == filter.npos ? "-" : ":").append(name);
  }
  GTEST_FLAG_SET(filter, filter);
}

}  // namespace quorate::test
