// The procedure "Moving a running cluster to TLS" of docs/operate/tls.md.
#include <gtest/gtest.h>

#include "support/member_process.h"
#include "support/tls/pki.h"

namespace quorate::test {
namespace {

class MoveToTls : public testing::Test {
 protected:
  void SetUp() override {
    ca_.write(dir_ / "ca");
    for (MemberProcess& member : members_) restart(member);
    expect_all_serve();
  }
  void restart(MemberProcess& member) {
    member.launch(members_[0].cluster_entry() + "," + members_[1].cluster_entry() + "," +
                  members_[2].cluster_entry());
  }
  void add_tls_flags(MemberProcess& member) {
    member.use_peer_certificate(ca_.issue().write(member.dir / "peer"), dir_ / "ca.crt");
  }
  static void update_url(MemberProcess& member) {
    std::string id;
    for (const std::string& line : split_lines(member.ctl({"member", "list"}).out))
      if (line.find(member.peer_url() + ",") != line.npos) id = line.substr(0, line.find(','));
    member.scheme = "https";
    const Ended ended = member.ctl({"member", "update", id, "--peer-urls=" + member.peer_url()});
    ASSERT_EQ(ended.code, 0) << ended.err;
  }
  // Each member takes a write, and has the previous one.
  void expect_all_serve() {
    for (const MemberProcess& member : members_) {
      ASSERT_TRUE(member.is_ready()) << member.log();
      const std::string expected = writes_ == 0 ? "OK\n" : "OK\nk\n" + std::to_string(writes_) + "\n";
      const Ended ended = member.ctl({"put", "--prev-kv", "k", std::to_string(++writes_)});
      ASSERT_EQ(ended.out, expected) << ended.err << member.log();
    }
  }

  const TempDir dir_;
  const Credential ca_ = Credential::authority("ca");
  MemberProcess members_[3];
  int writes_ = 0;
};

TEST_F(MoveToTls, AllMembersServeAfterEachStep) {
  for (MemberProcess& member : members_) {
    add_tls_flags(member);
    restart(member);
    ASSERT_NO_FATAL_FAILURE(expect_all_serve());
  }
  for (MemberProcess& member : members_) {
    update_url(member);
    ASSERT_NO_FATAL_FAILURE(expect_all_serve());
    restart(member);
    ASSERT_NO_FATAL_FAILURE(expect_all_serve());
    EXPECT_FALSE(TlsClient("127.0.0.1:" + std::to_string(member.peer_port), {}).is_served(http2_preface()));
  }
}

TEST_F(MoveToTls, WithoutTheFirstStepEveryLogNamesTheProcedure) {
  update_url(members_[0]);
  add_tls_flags(members_[0]);
  restart(members_[0]);
  for (const MemberProcess& member : members_)
    ASSERT_TRUE(member.logs("follow docs/operate/tls.md")) << member.log();
  for (const int i : {1, 2}) {
    add_tls_flags(members_[i]);
    restart(members_[i]);
    ASSERT_TRUE(members_[i].is_ready()) << members_[i].log();
  }
  expect_all_serve();
}

}  // namespace
}  // namespace quorate::test
