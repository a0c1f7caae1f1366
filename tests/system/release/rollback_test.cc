// Release 0.1.0 would ignore users and v2 keys. It refuses a log that has a segment of any version but 1.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "support/cluster/cluster.h"
#include "support/process_server/api_client.h"
#include "wal/format.h"

namespace quorate::test {
namespace {
namespace api = etcdserverpb;

using HeaderVisitor = std::function<void(wal::SegmentHeader&, std::fstream&)>;

void for_each_header(const Server& server, const HeaderVisitor& visit) {
  for (const auto& entry : std::filesystem::directory_iterator(server.data_dir() + "/member/wal")) {
    if (entry.path().extension() != ".wal") continue;
    std::fstream file(entry.path(), std::ios::in | std::ios::out | std::ios::binary);
    std::string bytes(wal::kHeaderPage, '\0');
    file.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
    wal::SegmentHeader header;
    ASSERT_EQ(wal::decode_segment_header({bytes.data(), bytes.size()}, 0, &header), wal::HeaderCheck::kGood);
    visit(header, file);
  }
}

// Kills the member.
bool first_release_opens(Server& server) {
  server.kill9();
  bool opens = true;
  for_each_header(server, [&](const wal::SegmentHeader& header, std::fstream&) {
    opens = opens && header.version == wal::kFormatVersion;
  });
  return opens;
}

// Release 0.2.0 wrote users into segments of version 1.
void rewrite_as_second_release(const Server& server) {
  for_each_header(server, [](wal::SegmentHeader& header, std::fstream& file) {
    header.version = wal::kFormatVersion;
    const std::vector<uint8_t> bytes = wal::encode_segment_header(&header);
    file.seekp(0);
    file.write(reinterpret_cast<const char*>(bytes.data()), static_cast<std::streamsize>(bytes.size()));
  });
}

bool add_role(const Server& server) {
  api::AuthRoleAddRequest request;
  request.set_name("reader");
  return UnaryCaller(server.connect()).call("RoleAdd", request).status.ok();
}

TEST(Rollback, IsPossibleUntilTheFirstRole) {
  Server server(quorate());
  ASSERT_TRUE(server.start()) << server.log();
  api::PutRequest put;
  put.set_key("k");
  EXPECT_TRUE(UnaryCaller(server.connect()).call("Put", put).status.ok());
  EXPECT_EQ(UnaryCaller(server.connect()).call("AuthEnable", api::AuthEnableRequest()).status.error_message(),
            "etcdserver: root user does not exist");
  EXPECT_TRUE(first_release_opens(server));
  ASSERT_TRUE(server.start()) << server.log();
  ASSERT_TRUE(add_role(server));
  EXPECT_FALSE(first_release_opens(server));
}

TEST(Rollback, IsRefusedAfterTheFirstV2Key) {
  Server server(quorate(), {.flags = {"--enable-v2"}});
  if (find_program("etcdctl").empty()) GTEST_SKIP() << "needs etcdctl 3.4";
  ASSERT_TRUE(server.start()) << server.log();
  const Ended set = run({{find_program("etcdctl"), "--endpoints", server.client_url(), "set", "k", "v"},
                         {"ETCDCTL_API=2"},
                         {}});
  ASSERT_EQ(set.code, 0) << set.err;
  EXPECT_FALSE(first_release_opens(server));
}

// The memory engine has the role only in its log.
TEST(Rollback, IsRefusedOnceOlderDataWithRolesWasOpenedOrMigrated) {
  for (const char* engine : {"storage-memory", "storage-leveldb"}) {
    SCOPED_TRACE(engine);
    Server server(quorate(), {.engine = engine});
    ASSERT_TRUE(server.start()) << server.log();
    ASSERT_TRUE(add_role(server));
    ASSERT_EQ(server.stop(), 0);
    rewrite_as_second_release(server);
    ASSERT_TRUE(first_release_opens(server));
    ASSERT_TRUE(server.start()) << server.log();
    EXPECT_FALSE(first_release_opens(server));

    rewrite_as_second_release(server);
    const Ended migrated =
        run({{quorate().binary, "migrate", "--to=rocksdb", "--data-dir", server.data_dir()}, {}, {}});
    ASSERT_EQ(migrated.code, 0) << migrated.err;
    EXPECT_FALSE(first_release_opens(server));
  }
}

// A new member's log has no entry of the role.
TEST(Rollback, IsRefusedAfterASnapshotWithRoles) {
  Cluster cluster(quorate(), std::vector<ServerSetup>(1));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  ASSERT_TRUE(add_role(cluster[0]));
  ASSERT_EQ(cluster.add({}), "") << cluster.log();
  EXPECT_FALSE(first_release_opens(cluster[1]));
  rewrite_as_second_release(cluster[1]);
  ASSERT_TRUE(cluster.restart(1)) << cluster.log();
  EXPECT_FALSE(first_release_opens(cluster[1]));
}

}  // namespace
}  // namespace quorate::test
