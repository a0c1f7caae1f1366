// What CMake makes of the options for the parts. Soak steps 51 and 52 also compile such builds.
#include <gtest/gtest.h>

#include <cstdlib>

#include "support/process.h"

namespace quorate::test::build {
namespace {

class Configure : public testing::Test {
 protected:
  // Returns whether it has succeeded.
  bool configure(const std::string& flags, const std::string& source = QUORATE_SOURCE_DIR) {
    const std::string command = "cmake -G Ninja -S '" + source + "' -B '" + (folder_ / "build") + "' " +
                                flags + " >'" + (folder_ / "log") + "' 2>&1";
    const bool ok = std::system(command.c_str()) == 0;
    log_ = read_text(folder_ / "log");
    return ok;
  }
  static bool has(const std::string& text, const std::string& part) { return text.find(part) != text.npos; }

  TempDir folder_;
  std::string log_;
};

// A library's variable that is OFF stands for one that was not found.
TEST_F(Configure, APartWithoutItsLibraryIsLeftOutUnlessItIsAskedFor) {
  ASSERT_TRUE(
      configure("-D QUORATE_JWT=OFF -D CMAKE_DISABLE_FIND_PACKAGE_gRPC=ON -D QUORATE_WITH_CONSOLE=OFF"))
      << log_;
  for (const char* line : {"auth-jwt: it needs the library libjwt", "client: it needs the package gRPC",
                           "ctl: it needs the part client", "console: QUORATE_WITH_CONSOLE is OFF",
                           "tests: it needs every other part"})
    EXPECT_PRED2(has, log_, std::string("Quorate leaves out ") + line);
  EXPECT_FALSE(has(log_, "leaves out storage-"));

  EXPECT_FALSE(configure("-D QUORATE_WITH_AUTH_JWT=ON"));
  EXPECT_PRED2(has, log_, "auth-jwt needs the library libjwt");
  EXPECT_FALSE(configure("-D QUORATE_WITH_AUTH_JWT=AUTO -D QUORATE_WITH_ALL=ON"));
  EXPECT_PRED2(has, log_, "auth-jwt needs the library libjwt");
}

TEST_F(Configure, TheDefaultProfileIsRequiredUnlessItIsSwitchedOff) {
  EXPECT_FALSE(configure("-D ROCKSDB_LIBRARY=OFF -D QUORATE_WITH_CLIENT=OFF"));
  EXPECT_PRED2(has, log_, "QUORATE_WITH_STORAGE_ROCKSDB=OFF");
  EXPECT_TRUE(configure("-D QUORATE_WITH_STORAGE_ROCKSDB=OFF")) << log_;
  EXPECT_TRUE(configure("-D QUORATE_WITH_SERVER=OFF")) << log_;
}

TEST_F(Configure, AProjectThatFetchesTheLibrariesNeedsNothingOfTheServer) {
  const std::string flags =
      "-D FETCHCONTENT_SOURCE_DIR_QUORATE='" QUORATE_SOURCE_DIR
      "' -D QUORATE_URL=unused -D CMAKE_DISABLE_FIND_PACKAGE_Boost=ON -D ROCKSDB_LIBRARY=OFF";
  ASSERT_TRUE(configure(flags, QUORATE_SOURCE_DIR "/tests/host/host_config/testdata/fetching-project"))
      << log_;
  EXPECT_PRED2(has, log_, "Quorate builds: sdk, client, raft\n");
}

TEST(Dev, RefusesOtherSystemsThanLinuxAndNamesTheDockerfile) {
  const TempDir folder;
  const std::string command = "bash -c 'OSTYPE=darwin24; source \"$0\" run' '" QUORATE_SOURCE_DIR
                              "/dev' 2>'" +
                              (folder / "log") + "'";
  EXPECT_NE(std::system(command.c_str()), 0);
  EXPECT_NE(read_text(folder / "log").find("Linux only. Here, use the Dockerfile"), std::string::npos);
}

}  // namespace
}  // namespace quorate::test::build
