// What scripts/package makes. scripts/soak.d/50-packages installs both in a minimal system.
#include <gtest/gtest.h>

#include <cstdlib>

#include "support/process.h"

namespace quorate::test {
namespace {

TEST(Package, TheTarballRunsAnywhereAndTheDebHasItsParts) {
  TempDir folder;
  const auto output_of = [&](const std::string& command) {
    const std::string script = "cd '" + (folder / "") + "' && (" + command + ") >out 2>&1";
    EXPECT_EQ(std::system(script.c_str()), 0) << command << "\n" << read_text(folder / "out");
    return read_text(folder / "out");
  };
  const auto expect_parts = [](const std::string& text, std::initializer_list<const char*> parts) {
    for (const char* part : parts) EXPECT_NE(text.find(part), std::string::npos) << part << "\n" << text;
  };
  output_of("GZIP=-1 DPKG_DEB_COMPRESSOR_LEVEL=1 '" QUORATE_SOURCE_DIR
            "/scripts/package' '" QUORATE_BINARY_DIR "' .");

  output_of(
      "mkdir 'a b' links && tar -C 'a b' --strip-components=1 -xf *.tar.gz && ln -s '../a b/quorate' "
      "links/etcd");
  expect_parts(output_of("LD_DEBUG=libs PATH=\"$PWD/links\" etcd --check-config --data-dir data"),
               {"a b/lib/quorate/plugins/libstorage-rocksdb.so", "a b/etc/quorate/plugins.toml"});
  expect_parts(
      output_of("LD_DEBUG=libs links/etcd --check-config --data-dir data 2>&1 | grep 'calling init'"),
      {"/lib/quorate/deps/librocksdb", "/lib/quorate/deps/libsnappy", "/lib/quorate/deps/libnghttp2"});

  EXPECT_EQ(output_of("ls 'a b'/lib/quorate/deps").find("libm.so"), std::string::npos)
      << "it must match the system's libc";

  output_of("'" QUORATE_SOURCE_DIR "/scripts/package-sbom' *.tar.gz >bom");
  EXPECT_EQ(output_of("jq -r '.components[].evidence.occurrences[]?.location' bom | sed 's,.*/,,' | sort"),
            output_of("ls 'a b'/lib/quorate/deps | grep -v libquorate- | sort"));
  EXPECT_EQ(output_of("jq -j '.components[] | select(.name == \"libssl-dev\") | .version' bom"),
            output_of("dpkg-query -W -f '${Version}' libssl-dev"));
  EXPECT_EQ(output_of("jq -j '.components[] | select(.name == \"libssl-dev\") | .properties[].value' bom"),
            output_of("dpkg-query -W -f 'openssl${source:Version}' libssl-dev"));

  // A later build system makes a tarball for its own glibc.
  if (!__GLIBC_PREREQ(2, 37)) {
    EXPECT_EQ(output_of("readelf -WV 'a b'/bin/* 'a b'/lib/quorate/*/* | grep -o 'Name: GLIBC_[^ ]*' | sort "
                        "-V | tail -n 1"),
              "Name: GLIBC_2.34\n");
  }
  expect_parts(output_of("cat 'a b'/lib/systemd/system/quorate.service"), {"StartLimitIntervalSec=0"});

  expect_parts(output_of("dpkg-deb -f *.deb Depends"), {"adduser", "librocksdb", "libssl3"});
  expect_parts(
      output_of(
          "dpkg-deb -x *.deb deb && cat $(find deb -name quorate.service) deb/etc/quorate/plugins.toml"),
      {"User=quorate", "[storage]"});
  // The plugins are stripped, and have the checksums of the stripped files.
  const std::string sections = output_of("readelf -WS deb/usr/lib/quorate/plugins/libstorage-rocksdb.so");
  EXPECT_EQ(sections.find(".symtab"), std::string::npos);
  expect_parts(sections, {".quorate.checksum"});
  output_of("deb/usr/bin/quorate --check-config --data-dir data --plugins deb/etc/quorate/plugins.toml");
  expect_parts(output_of("zcat deb/usr/share/man/man1/quorate.1.gz"),
               {".TP\n.B \\-\\-data\\-dir", ".SS Member"});
  expect_parts(output_of("zcat deb/usr/share/man/man1/quoratectl.1.gz"), {"quoratectl lease grant SECONDS"});
  expect_parts(output_of("cat deb/usr/share/bash-completion/completions/quoratectl"), {"complete -F"});
  expect_parts(output_of("LD_DEBUG=libs 'a b/quoratectl' version 2>&1 | grep -E 'calling init|^quoratectl'"),
               {"/lib/quorate/deps/libssl", "quoratectl version: "});
  // The libraries that are loaded at their first use.
  EXPECT_EQ(output_of("LD_DEBUG=libs 'a b/quoratectl' version 2>&1").find("libcurl"), std::string::npos);
  expect_parts(output_of("ETCDCTL_API=2 LD_DEBUG=libs 'a b/quoratectl' --endpoints unix://absent:1 ls 2>&1 | "
                         "grep 'calling init'; ls 'a b/lib/quorate/deps'"),
               {"/lib/quorate/deps/libcurl", "libmicrohttpd.so.12"});
  expect_parts(output_of("dpkg-deb --field quorate_*.deb Depends"), {"libcurl4", "libmicrohttpd12 (>= "});
}

TEST(Package, TheProgramAndItsPluginsAreHardened) {
  TempDir folder;
  if (read_text(QUORATE_BINARY_DIR "/CMakeCache.txt").find("CMAKE_BUILD_TYPE:STRING=Debug") !=
      std::string::npos)
    GTEST_SKIP() << "debug builds are not hardened";
  for (const char* file : {"/bin/quorate", "/lib/quorate/plugins/libtransport-grpc.so"}) {
    const std::string command =
        "readelf -Wlhd --dyn-syms '" QUORATE_BINARY_DIR + (file + ("' >" + (folder / "out")));
    ASSERT_EQ(std::system(command.c_str()), 0);
    const std::string text = read_text(folder / "out");
    for (const char* part : {"DYN (", "GNU_RELRO", "BIND_NOW", "__stack_chk_fail"})
      EXPECT_NE(text.find(part), std::string::npos) << part << " in " << file;
    EXPECT_NE(text.find("_chk@"), std::string::npos) << "_FORTIFY_SOURCE in " << file;
  }
}

}  // namespace
}  // namespace quorate::test
