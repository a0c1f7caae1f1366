// Runs quorate-plugin-check as a user does.
#pragma once

#include <filesystem>
#include <set>

#include "plugins/conformance/engine.h"

namespace quorate::check {

using Names = std::set<std::string>;
using test::Ended;

inline std::string shipped(const std::string& name) { return test::plugin_path(QUORATE_BINARY_DIR, name); }
inline std::string broken(const std::string& name) {
  return QUORATE_BINARY_DIR "/tests/plugins/conformance/plugins/lib" + name + ".so";
}

inline Ended run_checker(std::vector<std::string> arguments) {
  const test::TempDir scratch;
  arguments.insert(arguments.begin(), QUORATE_BINARY_DIR "/bin/quorate-plugin-check");
  Ended ended = test::run({arguments, {"TMPDIR=" + scratch.path()}}, std::chrono::hours(1));
  EXPECT_TRUE(std::filesystem::is_empty(scratch.path())) << "it left files behind";
  return ended;
}

inline Names with_verdict(const Ended& ended, const std::string& verdict) {
  constexpr size_t kNameColumn = 12;
  Names names;
  for (const std::string& line : test::split_lines(ended.out)) {
    if (line.starts_with(verdict)) names.insert(line.substr(kNameColumn, line.find(':') - kNameColumn));
  }
  return names;
}

// Passes, and leaves exactly these checks unproved.
inline void expect_pass(std::vector<std::string> arguments, const Names& not_proved) {
  arguments.emplace_back("--timeout=120");  // the machine may be busy, or the build instrumented
  if (!test::env_or("QUORATE_SOAK", "").empty()) arguments.emplace_back("--long");
  const Ended ended = run_checker(arguments);
  const size_t finding = ended.out.find("BROKEN");
  EXPECT_EQ(ended.code, 0) << ended.out.substr(finding == std::string::npos ? 0 : finding) << ended.err;
  EXPECT_EQ(with_verdict(ended, "not proved"), not_proved) << ended.out;
  EXPECT_FALSE(with_verdict(ended, "proved").empty());
}

inline void expect_broken(const std::vector<std::string>& arguments, const std::string& contract,
                          const std::string& text) {
  const Ended ended = run_checker(arguments);
  ASSERT_EQ(ended.code, 1) << ended.out << ended.err;
  EXPECT_EQ(with_verdict(ended, "BROKEN"), Names{contract}) << ended.out;
  EXPECT_NE(ended.out.find(text), std::string::npos) << ended.out;
  EXPECT_EQ(ended.out.find("passes"), std::string::npos) << ended.out;
}

inline void expect_refused(const std::vector<std::string>& arguments, const std::string& text) {
  const Ended ended = run_checker(arguments);
  EXPECT_EQ(ended.code, 2) << text;
  EXPECT_NE(ended.err.find(text), std::string::npos) << ended.err;
  EXPECT_EQ(ended.out, "");
}

}  // namespace quorate::check
