// A release's limits file keeps its meaning. make-data runs these tests with the release's own server.
#include <gtest/gtest.h>

#include "libs/settings/limits_toml.h"
#include "system/release/client.h"

namespace quorate::test {
namespace {

class ReleasedLimits : public testing::TestWithParam<std::string> {
 protected:
  void TearDown() override { set_default_token(""); }
  static std::string path() {
    return QUORATE_SOURCE_DIR "/tests/system/release/testdata/" + GetParam() + "/limits.toml";
  }
};

TEST_P(ReleasedLimits, KeepTheirValues) {
  using enum CallerLimit::Subject;
  const std::vector<CallerLimit> expected = {
      {.subject = kUser, .name = "reader", .reads = 1000, .writes = 0, .bytes = 5e6, .watches = 10},
      {.subject = kRole, .name = "producer", .reads = 0, .bytes = 1'572'864},
      {.subject = kUser, .name = "*", .writes = 2500.5, .bytes = 8e6},
      {.subject = kAddress, .name = "127.0.0.0/8", .writes = 0, .enforce = false},
      {.subject = kAddress, .name = "192.0.2.7", .watches = 0},
      {.subject = kAddress, .name = "2001:db8::/32"}};
  const auto fields = [](const CallerLimit& limit) {
    return std::tuple(limit.subject, limit.name, limit.reads, limit.writes, limit.bytes, limit.watches,
                      limit.enforce);
  };
  CallerLimits parsed;
  const plugin::Status status = host::parse_limits(read_text(path()), path(), &parsed);
  ASSERT_TRUE(status.ok()) << status.text();
  ASSERT_EQ(parsed.limits.size(), expected.size());
  for (size_t i = 0; i < expected.size(); ++i) EXPECT_EQ(fields(parsed.limits[i]), fields(expected[i]));
  EXPECT_EQ(parsed.find_address("192.0.2.7"), 4u);
  EXPECT_EQ(parsed.find_address("192.0.2.8"), std::nullopt);
  EXPECT_EQ(parsed.find_address("2001:db8::1"), 5u);
}

TEST_P(ReleasedLimits, AreEnforced) {
  Server server(quorate(),
                {.flags = {"--limits-file=" + path(), "--bcrypt-cost=4"}, .engine = "storage-memory"});
  ASSERT_TRUE(server.start()) << server.log();
  call_text(server, "RoleAdd", "name: 'producer'");
  call_text(server, "RoleGrantPermission", "name: 'producer' perm { permType: READWRITE key: 'k' }");
  for (const char* user : {"reader", "writer"}) add_user(server, user, "producer");
  enable_auth(server);
  const auto call_as = [&](const std::string& user, const std::string& method) {
    return try_as(log_in(server, user, password_of(user)), server, method, "key: 'k'");
  };
  // A user's own table replaces that of its role, and the table for loopback only reports.
  EXPECT_EQ(call_as("reader", "Range"), "ok");
  EXPECT_EQ(call_as("reader", "Put"), "etcdserver: too many requests");
  EXPECT_EQ(call_as("writer", "Range"), "etcdserver: too many requests");
  EXPECT_EQ(call_as("writer", "Put"), "ok");
}

class ReleasedQuotas : public ReleasedLimits {};

TEST_P(ReleasedQuotas, AreEnforced) {
  Server server(quorate(), {.flags = {"--limits-file=" + path()}, .engine = "storage-memory"});
  ASSERT_TRUE(server.start()) << server.log();
  const auto accepted_of_five = [&](const std::string& prefix) {
    int accepted = 0;
    for (int i = 0; i < 5; ++i) {
      const std::string request =
          "key: '" + prefix + std::to_string(i) + "' value: '" + std::string(800, 'v') + "'";
      accepted += try_as("", server, "Put", request) == "ok" ? 1 : 0;
    }
    return accepted;
  };
  EXPECT_EQ(accepted_of_five("/few/"), 2);
  EXPECT_EQ(accepted_of_five("/small/"), 3);
  EXPECT_EQ(accepted_of_five("/reported/"), 5);
}

INSTANTIATE_TEST_SUITE_P(Release_0_5_0, ReleasedQuotas, testing::Values("0.5.0"));
INSTANTIATE_TEST_SUITE_P(Release_0_4_0, ReleasedLimits, testing::Values("0.4.0"));
INSTANTIATE_TEST_SUITE_P(Release_0_5_0, ReleasedLimits, testing::Values("0.5.0"));

}  // namespace
}  // namespace quorate::test
