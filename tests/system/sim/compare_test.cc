// The trace of a run, and scripts/sim-compare.
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "support/cluster_rig.h"
#include "support/process.h"

namespace quorate::sim::trace_comparison {
namespace {

namespace fs = std::filesystem;

// The run that the tests below compare. A variable stands for a change of the code.
TEST(ComparedRun, Starts) {
  const std::string change = test::env_or("SIM_CHANGE", "");
  test::ClusterRig rig({.seed = 1});
  rig.start_all();
  ASSERT_TRUE(rig.run_until_ready());
  test::ClusterRig::Member& member = rig.member(1);
  member.machine->at(member.machine->now() + (change == "timer" ? 5'001'000 : 5'000'000), [] {});
  rig.time.run_for(10'000'000);
  rig.timeline.add(member.name, change == "log" ? "another text" : "a text");
  File* file = nullptr;
  ASSERT_TRUE(member.files->open("/data/extra", plugin::kOpenWrite | plugin::kOpenCreate, &file).ok());
  EXPECT_TRUE(plugin::Ref<File>::adopt(file)->write_at(0, {change == "disk" ? "b" : "a", 1}).ok());
  EXPECT_NE(change, "failure");
}

// Returns the script's output, and its exit code as the last line.
std::string compare_with(const std::string& change) {
  std::string root = fs::temp_directory_path() / "quorate-compare.XXXXXX";
  EXPECT_NE(mkdtemp(root.data()), nullptr);
  for (const std::string side : {"old", "new"}) {
    const fs::path binary = fs::path(root) / side / "bin/test_sim";
    fs::create_directories(binary.parent_path());
    std::ofstream(binary) << "#!/bin/sh\nSIM_CHANGE=" << (side == "new" ? change : "") << " exec "
                          << fs::read_symlink("/proc/self/exe")
                          << " --gtest_filter=" << (change == "empty" ? "None" : "ComparedRun.Starts")
                          << "\n";
    fs::permissions(binary, fs::perms::owner_all);
  }
  const std::string command = "cd '" + root +
                              "' && { '" QUORATE_SOURCE_DIR
                              "/scripts/sim-compare' old new --suite=progress; echo $?; } >output 2>&1";
  EXPECT_EQ(std::system(command.c_str()), 0);
  std::ostringstream output;
  output << std::ifstream(root + "/output").rdbuf();
  fs::remove_all(root);
  return output.str();
}

TEST(Compare, EqualRunsPass) { EXPECT_EQ(compare_with(""), "progress: 1 of 1 runs are equal\n0\n"); }

TEST(Compare, NamesTheFirstDifference) {
  for (const auto& [change, expected] : {std::pair("timer", "\nnew: event "),
                                         {"log", "\nnew:   n1: log another text"},
                                         {"disk", "\nnew:   n1: data for /data/extra, 1 bytes"}}) {
    const std::string output = compare_with(change);
    EXPECT_NE(output.find("ComparedRun.Starts, seed 1:"), std::string::npos) << output;
    EXPECT_NE(output.find(expected), std::string::npos) << output;
    EXPECT_TRUE(output.ends_with("\n1\n")) << output;
  }
}

TEST(Compare, FailedOrMissingRunsAreNotEqual) {
  for (const char* change : {"failure", "empty"}) {
    const std::string output = compare_with(change);
    EXPECT_TRUE(output.ends_with("\n2\n")) << output;
  }
}

}  // namespace
}  // namespace quorate::sim::trace_comparison
