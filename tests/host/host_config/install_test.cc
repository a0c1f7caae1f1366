// What `cmake --install` makes.
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

#include "support/process.h"

namespace quorate::test {
namespace {

TEST(Install, APrefixMayBeMoved) {
  TempDir folder;
  const std::string first = folder / "first", moved = folder / "moved", out = folder / "out";
  const std::string install = "cmake --install '" QUORATE_BINARY_DIR "' --prefix '" + first + "' >/dev/null";
  ASSERT_EQ(std::system(install.c_str()), 0);
  std::filesystem::rename(first, moved);
  const std::string check =
      "'" + moved + "/bin/quorate' --check-config --data-dir='" + (folder / "data") + "' >'" + out + "' 2>&1";
  ASSERT_EQ(std::system(check.c_str()), 0) << read_text(out);
  const std::string text = read_text(out);
  for (const char* part : {"/lib/quorate/plugins/libstorage-rocksdb.so", "/etc/quorate/plugins.toml"})
    EXPECT_NE(text.find(moved + part), std::string::npos) << part << "\n" << text;
  for (const char* document : {"NOTICE", "docs/operate/operations.md", "plugins/storage-rocksdb/README.md"})
    EXPECT_TRUE(std::filesystem::exists(moved + "/share/doc/quorate/" + document)) << document;
  for (const char* file : {"prometheus-alerts.yml", "grafana-dashboard.json"})
    EXPECT_TRUE(std::filesystem::exists(moved + "/share/quorate/monitoring/" + file)) << file;
}

// getifaddrs() opens a netlink socket.
TEST(Install, TheUnitAllowsEveryAddressFamilyInUse) {
  const std::string unit = read_text(QUORATE_SOURCE_DIR "/packaging/quorate.service");
  const size_t at = unit.find("\nRestrictAddressFamilies=");
  ASSERT_NE(at, std::string::npos);
  const std::string line = unit.substr(at, unit.find('\n', at + 1) - at) + " ";
  for (const char* family : {"AF_INET ", "AF_INET6 ", "AF_UNIX ", "AF_NETLINK "})
    EXPECT_NE(line.find(family), std::string::npos) << family;
}

// LogsDirectory= stops a member whose folder for logs is a link or a mount.
TEST(Install, TheUnitMayWriteItsLogsAndLeavesTheirFolderAsItIs) {
  const std::string unit = read_text(QUORATE_SOURCE_DIR "/packaging/quorate.service");
  EXPECT_NE(unit.find("\nReadWritePaths=-/var/log/quorate\n"), std::string::npos);
  EXPECT_EQ(unit.find("\nLogsDirectory="), std::string::npos);
}

// From systemd 257 on, DynamicUser= alone puts /var/tmp on a tmpfs that is too small for a snapshot.
TEST(Install, EveryUnitKeepsItsTemporaryFilesOnDisk) {
  int units = 0;
  for (const auto& entry : std::filesystem::directory_iterator(QUORATE_SOURCE_DIR "/packaging")) {
    if (entry.path().extension() != ".service") continue;
    ++units;
    EXPECT_NE(read_text(entry.path()).find("\nPrivateTmp=yes\n"), std::string::npos) << entry.path();
  }
  EXPECT_GE(units, 2);
}

}  // namespace
}  // namespace quorate::test
