// The installed SDK, as the author of a plugin uses it outside this tree.
#include <gtest/gtest.h>

#include <filesystem>

#include "quorate/plugin/abi.h"
#include "support/process.h"

namespace quorate::test {
namespace {

class Template : public testing::TestWithParam<std::string> {};
INSTANTIATE_TEST_SUITE_P(, Template,
                         testing::Values("sqlite", "token", "storage", "auth", "authorizer", "transport",
                                         "raft"),
                         [](const auto& info) { return info.param; });

TEST_P(Template, BuildsPassesAndServesFromAMovedPrefix) {
  const TempDir folder;
  const std::string first = folder / "first", moved = folder / "moved prefix";
  for (const char* component : {"node", "sdk", "raft"}) {
    const Ended installed =
        run({{QUORATE_CMAKE, "--install", QUORATE_BINARY_DIR, "--prefix", first, "--component", component}});
    ASSERT_EQ(installed.code, 0) << installed.err;
  }
  std::filesystem::rename(first, moved);
  for (const auto& file : std::filesystem::directory_iterator(moved + "/lib/cmake/QuorateSDK")) {
    const std::string text = read_text(file.path());
    for (const std::string& path : {std::string(QUORATE_SOURCE_DIR "/"), first})
      EXPECT_EQ(text.find(path), std::string::npos) << file.path() << " names " << path;
  }

  Command command{{QUORATE_SOURCE_DIR "/tests/plugins/templates.sh", moved, GetParam()}};
  if (plugin::this_sanitizer()[0] != 0) command.env = {"UNSEALED=1"};
  // The soak optimises them as the guide does, and runs the checks that repeat thousands of operations.
  if (env_or("QUORATE_SOAK", "").empty()) {
    command.env.insert(command.env.end(),
                       {"CMAKE_BUILD_TYPE=None",
                        "STORAGE_CHECKS=create,options,reads,scan-order,marks,reopen,synced-writes"});
  }
  const Ended ended = run(command, std::chrono::minutes(15));
  EXPECT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_NE(ended.out.find("the " + GetParam() + " template passed"), std::string::npos);
}

}  // namespace
}  // namespace quorate::test
