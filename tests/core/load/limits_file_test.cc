// The text of --limits-file, and which limit applies to whom.
#include <gtest/gtest.h>

#include "libs/settings/limits_toml.h"
#include "load/limiter.h"

namespace quorate::test {
namespace {

CallerLimits parsed(const std::string& text) {
  CallerLimits limits;
  const plugin::Status status = host::parse_limits(text, "l.toml", &limits);
  EXPECT_TRUE(status.ok()) << status.text();
  return limits;
}

TEST(LimitsFile, IsReadAsPeopleSaveIt) {
  const CallerLimits read =
      parsed("\xef\xbb\xbf# " + std::string(70, '.') +
             "\r\n[[limit]]\r\nuser = 'zoë' \r\nreads = 0.5\r\nwrites = 1_000\r\nbytes = \"1.5 MiB\"\r\n"
             "[[limit]]\r\n\trole = \"r\"\r\nbytes = 5e6\r\nwatches = 0\r\nenforce = false");
  ASSERT_EQ(read.limits.size(), 2u);
  const CallerLimit &user = read.limits[0], &role = read.limits[1];
  EXPECT_EQ(std::tuple(user.name, user.reads, user.writes, user.bytes, user.watches, user.enforce),
            std::tuple("zoë", 0.5, 1000., 1572864., std::nullopt, true));
  EXPECT_EQ(std::tuple(role.subject, role.reads, role.bytes, role.watches, role.enforce),
            std::tuple(CallerLimit::Subject::kRole, std::nullopt, 5e6, uint64_t{0}, false));
  EXPECT_TRUE(parsed("").limits.empty());
  EXPECT_TRUE(parsed("limit = []").limits.empty());
  std::string many;
  for (int n = 0; n < 10'000; ++n)
    many.append("[[limit]]\nuser = \"tenant-").append(std::to_string(n)).append("\"\nreads = 100\n");
  EXPECT_EQ(parsed(many).limits.size(), 10'000u);
}

TEST(LimitsFile, AWrongOneIsRefusedWithItsLine) {
  std::string deep = "a";
  for (int n = 0; n < 100'000; ++n) deep += ".a";
  std::string quotas;
  for (int n = 0; n < 257; ++n)
    quotas.append("[[quota]]\nkeys=1\nprefix='").append(std::to_string(n)).append("/'\n");
  const std::pair<std::string, std::string> cases[] = {
      {"[[limits]]", "l.toml:1: limits: there is no such key; did you mean limit?"},
      {"[quota]\nkeys=1", "l.toml:1: quota: is not a list of tables; write [[quota]]"},
      {"[[quota]]\nkeys=1", "l.toml:1: quota: needs a prefix"},
      {"[[quota]]\nprefix=''", "l.toml:2: quota.prefix: is empty"},
      {"[[quota]]\nprefix='a'", "l.toml:1: quota: limits nothing"},
      {"[[quota]]\nprefix='a'\nsize='much'", "l.toml:3: quota.size: must be a number of bytes"},
      {"[[quota]]\nprefix='a'\nsize=-1", "l.toml:3: quota.size: must be"},
      {"[[quota]]\nprefix='a'\nsize=nan", "l.toml:3: quota.size: must be"},
      {"[[quota]]\nprefix='a'\nkeys=1.5", "l.toml:3: quota.keys: must be a whole number"},
      {"[[quota]]\nprefix='ab'\nkeys=1\n[[quota]]\nprefix='a'",
       R"(l.toml:5: quota.prefix: "a" overlaps "ab")"},
      {quotas, "l.toml:769: quota: there may be at most 256"},
      {"[limit]\nuser='a'", "l.toml:1: limit: is not a list of tables; write [[limit]]"},
      {"\n[[limit]]\nreads=1", "l.toml:2: limit: must name exactly one of"},
      {"[[limit]]\nuser='a'\nrole='b'", "l.toml:1: limit: must name exactly one of"},
      {"[[limit]]\nuser = bob", "l.toml:2: is not TOML"},
      {"[[limit]]\nrole='*'", "l.toml:2: limit.role: has no wildcard"},
      {"[[limit]]\nuser=''", "l.toml:2: limit.user: is empty"},
      {"[[limit]]\nuser='a'\nread=1",
       "l.toml:3: limit.read: there is no such key; did you mean limit.reads?"},
      {"[[limit]]\nuser='a'\nreads='1'", "l.toml:3: limit.reads: must be the calls per second"},
      {"[[limit]]\nuser='a'\nreads=true", "l.toml:3: limit.reads: must be"},
      {"[[limit]]\nuser='a'\nwrites=-1", "l.toml:3: limit.writes: must be"},
      {"[[limit]]\nuser='a'\nwrites=nan", "l.toml:3: limit.writes: must be"},
      {"[[limit]]\nuser='a'\nbytes='5 Mbit'", "l.toml:3: limit.bytes: must be the bytes per second"},
      {"[[limit]]\nuser='a'\nwatches=1.5", "l.toml:3: limit.watches: must be a whole number"},
      {"[[limit]]\nuser='a'\nenforce='no'", "l.toml:3: limit.enforce: must be true or false"},
      {"[[limit]]\naddress='db.example'", "l.toml:2: limit.address: \"db.example\" is not of the form"},
      {"[[limit]]\naddress='10.0.0.1:2379'", "l.toml:2: limit.address:"},
      {"[[limit]]\naddress='10.0.0.0/33'", "l.toml:2: limit.address:"},
      {"[[limit]]\naddress='10'", "l.toml:2: limit.address:"},
      {"[[limit]]\nuser='a'\n[[limit]]\nuser='a'", "l.toml:4: limit.user: \"a\" is listed twice"},
      {"[[limit]]\naddress='10.0.0.0/8'\n[[limit]]\naddress='10.1.0.0/8'",
       "l.toml:4: limit.address: \"10.1.0.0/8\" is listed"},
      {"\n[=", "l.toml:2: is not TOML"},
      {"\n" + deep + "=1", "l.toml:2: has more than 32 dots"}};
  for (const auto& [text, error] : cases) {
    CallerLimits limits{.limits = {{.name = "earlier"}}};
    const plugin::Status status = host::parse_limits(text, "l.toml", &limits);
    EXPECT_EQ(std::string(status.text()).substr(0, error.size()), error);
    EXPECT_EQ(limits.limits.at(0).name, "earlier");
  }
}

class Matching : public testing::Test {
 protected:
  // Each limit allows no reads, so the verdict names it.
  void limit(std::initializer_list<std::string_view> subjects) {
    std::string text;
    for (const std::string_view subject : subjects)
      text.append("[[limit]]\nreads=0\n").append(subject).append("\n");
    limiter_.set_limits(parsed(text));
  }
  std::string applied(std::string_view user, const std::vector<std::string>& roles,
                      std::string_view address = "") {
    load::Estimates estimates = load::kNotCharged;
    const load::Verdict verdict = limiter_.acquire(1, {user, roles, address}, {}, 0, &estimates);
    return verdict.is_allowed ? "" : verdict.exceeded->name;
  }
  load::Limiter limiter_;
};

TEST_F(Matching, AUsersOwnLimitComesBeforeItsRolesAndTheDefault) {
  limit({"user='*'", "role='b'", "role='a'", "user='u'"});
  EXPECT_EQ(applied("u", {"a", "b"}), "u");
  EXPECT_EQ(applied("v", {"a", "b"}), "b");
  EXPECT_EQ(applied("a", {"u"}), "*");
  EXPECT_EQ(applied("", {}), "");
}

TEST_F(Matching, TheNarrowestNetworkApplies) {
  limit({"address='10.0.0.0/8'", "address='10.1.2.3'", "address='10.1.0.0/17'", "address='FD00::/8'"});
  EXPECT_EQ(applied("", {}, "10.1.2.3"), "10.1.2.3");
  EXPECT_EQ(applied("u", {}, "10.1.127.3"), "10.1.0.0/17");
  EXPECT_EQ(applied("", {}, "10.1.128.3"), "10.0.0.0/8");
  EXPECT_EQ(applied("", {}, "fd12::1"), "FD00::/8");
  for (const char* other : {"11.0.0.1", "fe00::1", "unix", ""})
    EXPECT_EQ(applied("", {}, other), "") << other;
}

TEST_F(Matching, AnAddressIsLimitedEvenIfItsUserIsNot) {
  limiter_.set_limits(
      parsed("[[limit]]\nuser='u'\n[[limit]]\nuser='*'\nreads=0\n[[limit]]\naddress='10.0.0.1'\nreads=0"));
  EXPECT_EQ(applied("u", {}, "10.0.0.2"), "");
  EXPECT_EQ(applied("u", {}, "10.0.0.1"), "10.0.0.1");
}

TEST_F(Matching, ATableThatOnlyReportsLiftsNoLimit) {
  limit({"user='a'\nenforce=false", "role='r'", "address='10.0.0.1'\nenforce=false", "address='10.0.0.0/8'"});
  EXPECT_EQ(applied("a", {}), "");
  EXPECT_EQ(applied("a", {"r"}), "r");
  EXPECT_NE(applied("", {}, "10.0.0.1"), "");
}

TEST(LimitsFile, WarnsOfPatternsAndLists) {
  for (const std::string table :
       {"[[limit]]\nuser='tenant-*'", "[[limit]]\nrole='a, b'", "[[quota]]\nprefix='/a/*'\nkeys=1"})
    EXPECT_TRUE(parsed(table).warnings.at(0).starts_with("l.toml:2: ")) << table;
  EXPECT_TRUE(parsed("[[limit]]\nuser='*'\n[[limit]]\nuser='cn=a,dc=b'").warnings.empty());
}

}  // namespace
}  // namespace quorate::test
