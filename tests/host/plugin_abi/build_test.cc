// What every plugin of this build exports and where it is found.
#include <cstdio>
#include <set>

#include "abi_fixture.h"

namespace quorate::host::test {
namespace {

std::vector<std::string> plugins_of_the_build() {
  std::vector<std::string> all = {fixture_folder() + "/libstorage-fixture.so",
                                  fixture_folder() + "/libstorage-debugstl.so"};
  if (fs::exists(fixture_folder() + "/libstorage-clang.so"))
    all.push_back(fixture_folder() + "/libstorage-clang.so");
  std::string built = std::string(QUORATE_BINARY_DIR) + "/lib/quorate/plugins";
  if (fs::exists(built))
    for (const auto& entry : fs::directory_iterator(built))
      if (entry.path().extension() == ".so") all.push_back(entry.path().string());
  return all;
}

// The last words of the lines that a tool of binutils prints.
std::vector<std::string> last_words(const std::string& command) {
  std::vector<std::string> words;
  FILE* out = popen(command.c_str(), "r");
  if (out == nullptr) return words;
  char line[512];
  while (fgets(line, sizeof line, out) != nullptr) {
    std::string text = line;
    text.erase(text.find_last_not_of('\n') + 1);
    words.push_back(text.substr(text.rfind(' ') + 1));
  }
  EXPECT_EQ(pclose(out), 0) << command << ": binutils are needed";
  return words;
}

TEST(Build, EveryPluginExportsOneSymbol) {
  for (const std::string& path : plugins_of_the_build()) {
    std::vector<std::string> expected{"quorate_plugin_v1"};
    std::vector<std::string> found = last_words("LC_ALL=C nm -D --defined-only '" + path + "'");
    // Replaces functions of RocksDB, which the host does not link. The second one only before RocksDB 8.1.
    if (path.ends_with("/libstorage-rocksdb.so")) {
      expected.insert(expected.begin(), "_ZN7rocksdb6crc32c6ExtendEjPKcm");
      std::erase(found,
                 "_ZN7rocksdb16ColumnFamilyData26RangesOverlapWithMemtables"
                 "ERKNS_10autovectorINS_5RangeELm8EEEPNS_12SuperVersionEbPb");
    }
    EXPECT_EQ(found, expected) << path;
  }
}

// The dynamic linker looks for a plugin's symbols in the program's libraries first: a plugin that brings
// another version of one of them would run on the program's.
TEST(Build, TheHostSharesOnlyTheRunTimeWithPlugins) {
  if (plugin::this_sanitizer()[0] != 0) GTEST_SKIP() << "a sanitizer brings libraries of its own";
  const std::set<std::string> shared = {"libjemalloc.so.2", "libstdc++.so.6", "libm.so.6",
                                        "libgcc_s.so.1",    "libc.so.6",      "ld-linux-x86-64.so.2",
                                        "libresolv.so.2"};  // part of the C library
  const std::string binary = std::string(QUORATE_BINARY_DIR) + "/bin/quorate";
  std::vector<std::string> needed = last_words("readelf -d '" + binary + "' | grep NEEDED");
  EXPECT_FALSE(needed.empty());
  for (const std::string& library : needed)
    EXPECT_EQ(shared.count(library.substr(1, library.size() - 2)), 1u) << library;
}

TEST(Build, EveryPluginIsNamedAsItsFile) {
  for (const std::string& path : plugins_of_the_build()) {
    DescriptorInfo info;
    std::string sha256;
    plugin::Status s = inspect_plugin(path, &info, &sha256);
    ASSERT_TRUE(s.ok()) << s.text();
    EXPECT_EQ("lib" + full_plugin_name(info.kind, info.name) + ".so", fs::path(path).filename()) << path;
    EXPECT_STREQ(info.architecture.c_str(), plugin::this_architecture());
    if (path.find("clang") == std::string::npos) {
      EXPECT_STREQ(info.sanitizer.c_str(), plugin::this_sanitizer());
    }
    EXPECT_EQ(info.machine, info.architecture);
    EXPECT_EQ(sha256.size(), 64u);
  }
}

TEST(Build, InspectPrintsTheDescriptor) {
  DescriptorInfo info;
  std::string sha256;
  ASSERT_TRUE(inspect_plugin(fixture_folder() + "/libstorage-fixture.so", &info, &sha256).ok());
  std::string sanitizer = plugin::this_sanitizer();
  EXPECT_EQ(describe_plugin(info, "cafe"),
            "plugin: storage-fixture\nversion: 1.2.3\nabi: 1.0\narchitecture: " + info.architecture +
                "\nsanitizer: " + (sanitizer.empty() ? "none" : sanitizer) +
                "\ncapabilities: delete-range volatile\nsha256: cafe\n");
}

TEST(Build, PluginsAreFoundBesideTheBinary) {
  std::vector<std::string> folders = default_plugin_folders();
  ASSERT_FALSE(folders.empty());
  EXPECT_TRUE(fs::path(folders[0]).is_absolute());
  EXPECT_EQ(fs::weakly_canonical(folders[0]),
            fs::weakly_canonical(std::string(QUORATE_BINARY_DIR) + "/lib/quorate/plugins"));
}

TEST(Build, PluginNames) {
  plugin::Kind kind{};
  std::string name;
  ASSERT_TRUE(split_plugin_name("transport-grpc", &kind, &name));
  EXPECT_EQ(kind, plugin::Kind::kTransport);
  EXPECT_EQ(name, "grpc");
  EXPECT_EQ(full_plugin_name(kind, name), "transport-grpc");
  for (const char* bad : {"", "rocksdb", "storage-", "storage", "disk-rocksdb", "storage-../x"})
    EXPECT_FALSE(split_plugin_name(bad, &kind, &name)) << bad;
}

}  // namespace
}  // namespace quorate::host::test
