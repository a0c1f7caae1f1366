// The build refuses the libraries that cmake/QuorateEngines.cmake names.
#include <gtest/gtest.h>

#include <filesystem>

#include "support/process.h"

namespace quorate::check {
namespace {

bool build_accepts(const std::string& library, int major, int minor, int patch) {
  const test::TempDir folder;
  const bool is_lmdb = library == "lmdb";
  const auto define = [&](const std::string& part, int number) {
    return (is_lmdb ? "#define MDB_VERSION_" + part + "\t" : "#define ROCKSDB_" + part + " ") +
           std::to_string(number) + "\n";
  };
  std::filesystem::create_directory(folder / "rocksdb");
  test::write_text(folder / (is_lmdb ? "lmdb.h" : "rocksdb/version.h"),
                   define("MAJOR", major) + define("MINOR", minor) + define("PATCH", patch));
  test::write_text(folder / "check.cmake",
                   "include(\"" QUORATE_SOURCE_DIR "/cmake/QuorateEngines.cmake\")\nquorate_check_" +
                       library + "(${CMAKE_CURRENT_LIST_DIR} needed)\nmessage(\"${needed}\")\n");
  const test::Ended ended = test::run({{QUORATE_CMAKE, "-P", folder / "check.cmake"}});
  EXPECT_EQ(ended.code, 0) << ended.err;
  return ended.err == "\n";
}

TEST(LibraryVersions, RocksDbIsRefusedWhereACompactionIgnoresAReadError) {
  for (const auto& [minor, fixed] : {std::pair{3, 3}, {4, 4}, {5, 1}, {6, 3}}) {
    EXPECT_FALSE(build_accepts("rocksdb", 8, minor, fixed - 1)) << minor;
    EXPECT_TRUE(build_accepts("rocksdb", 8, minor, fixed)) << minor;
  }
  for (const int minor : {0, 1, 2, 7, 10, 11})
    EXPECT_EQ(build_accepts("rocksdb", 8, minor, 1), minor == 0 || minor > 2) << minor;
  EXPECT_TRUE(build_accepts("rocksdb", 7, 8, 3) && build_accepts("rocksdb", 11, 8, 1));
}

TEST(LibraryVersions, LmdbIsRefusedWhereItsPagesDiffer) {
  EXPECT_TRUE(build_accepts("lmdb", 0, 9, 24) && build_accepts("lmdb", 0, 9, 70));
  EXPECT_FALSE(build_accepts("lmdb", 0, 9, 90) || build_accepts("lmdb", 1, 0, 0));
}

}  // namespace
}  // namespace quorate::check
