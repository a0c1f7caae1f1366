// The server on storage-lmdb. The kill loop is in tests/system/e2e, and a cluster of three engines in
// tests/system/cluster_e2e.
#include <gtest/gtest.h>

#include "support/process_server/etcdctl.h"
#include "support/process_server/server.h"

namespace quorate::test {
namespace {

std::string ctl(Server& server, std::vector<std::string> words, const std::string& input = "") {
  words.insert(words.begin(), {etcdctl(), "--command-timeout=30s", "--endpoints", server.endpoint()});
  const Ended ended = run({words, {}, input});
  EXPECT_EQ(ended.code, 0) << words[4] << ": " << ended.err << server.log();
  return ended.out;
}

TEST(LmdbServer, MigratesBothWays) {
  if (etcdctl().empty()) GTEST_SKIP() << "needs etcdctl";
  Server server(quorate(), {{}, "storage-rocksdb"});
  ASSERT_TRUE(server.start()) << server.log();
  ctl(server, {"put", "large"}, std::string(1 << 20, 'v'));
  ctl(server, {"lease", "grant", "600"});
  for (const char* last : {"a", "b"})  // the engine's keys for them exceed LMDB's limit
    ctl(server, {"role", "add", std::string(600, 'r') + last});
  const auto everything = [&] {
    return ctl(server, {"endpoint", "hashkv"}) + ctl(server, {"get", "", "--prefix"}) +
           ctl(server, {"lease", "list"}) + ctl(server, {"role", "list"});
  };
  for (const std::string engine : {"storage-lmdb", "storage-leveldb", "storage-lmdb", "storage-rocksdb"}) {
    ctl(server, {"put", "before", engine});
    ctl(server, {"defrag"});
    const std::string before = everything();
    ASSERT_EQ(server.stop(), 0) << server.log();
    const Ended moved = run({{quorate().binary, "migrate", "--to", engine, "--data-dir", server.data_dir(),
                              "--plugins", server.folder() + "/plugins.toml"},
                             {},
                             {}});
    ASSERT_EQ(moved.code, 0) << moved.err;
    server.setup().engine = engine;
    ASSERT_TRUE(server.start()) << server.log();
    EXPECT_TRUE(everything() == before) << engine;
  }
}

}  // namespace
}  // namespace quorate::test
