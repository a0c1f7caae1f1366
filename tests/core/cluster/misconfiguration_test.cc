// What operators and clients see when a cluster is misconfigured or a member is damaged.
#include "core/cluster/rig_test.h"
#include "support/log_texts.h"

namespace quorate::test {
namespace {

class MisconfigurationTest : public RigTest {
 protected:
  bool logged(const char* text) { return rig.logs().find(text) != std::string::npos; }
};

constexpr char kIgnored[] = "--initial-cluster is ignored";

TEST_F(MisconfigurationTest, DifferentTokensAreNamedAsACauseOfTheMismatch) {
  rig.member(2).options.cluster_token = "another";
  rig.start_all();
  ASSERT_TRUE(runs_until([&] { return logged("a member refuses this one"); })) << rig.logs();
  for (const char* text : {"cluster ID mismatch", "--initial-cluster-token",
                           "--initial-cluster-state existing", "ran alone", "move the data directory aside"})
    EXPECT_TRUE(logged(text)) << text << "\n" << rig.logs();
}

TEST_F(MisconfigurationTest, AFormerSingleMemberWarnsThatInitialClusterIsIgnored) {
  auto& flag = rig.member(0).options.initial_cluster;
  const auto three = flag;
  flag.resize(1);
  ASSERT_TRUE(rig.start(0).ok());
  rig.time.run_for(kSecond);
  rig.kill(0);
  EXPECT_FALSE(logged(kIgnored));
  flag = three;
  ASSERT_TRUE(rig.start(0).ok());
  EXPECT_TRUE(logged(kIgnored)) << rig.logs();
  EXPECT_TRUE(logged("stored-peer-urls"));
}

TEST_F(MisconfigurationTest, ARestartWithTheSameFlagsDoesNotWarn) {
  start_all();
  rig.kill(0);
  ASSERT_TRUE(rig.start(0).ok());
  EXPECT_FALSE(logged(kIgnored)) << rig.logs();
}

TEST_F(MisconfigurationTest, AWatchEndsWithUnavailableWhileItsMemberRepairsItself) {
  start_all();
  ASSERT_TRUE(put(0, "key", "value"));
  const size_t one = (rig.leader() + 1) % 3;
  const api::WatchCreateRequest create{.key = "key"};
  api::WatchRequest request;
  request.set_create_request(&create);
  auto watch = rig.client().open(rig.member(one).client_url, "/etcdserverpb.Watch/Watch");
  watch->send(request);
  ASSERT_TRUE(runs_until([&] { return watch->messages.size() == 1; }));
  node(one).self_check().applied(server(one).state().store().applied(),
                                 server(one).state().store().state_hash() ^ 1);
  ASSERT_TRUE(runs_until([&] { return watch->answered(); })) << rig.logs();
  EXPECT_EQ(watch->code, api::GrpcCode::kUnavailable) << watch->text;
  EXPECT_EQ(node(one).context().to_error(mvcc::ReadError::kCorrupt, "").grpc_code,
            api::GrpcCode::kUnavailable)
      << "the read that finds the damage is retried, too";
}

TEST_F(MisconfigurationTest, MembersThatCannotAgreeLogIt) {
  start_all();
  ASSERT_TRUE(put(0, "key", "value"));
  rig.time.run_for(kSecond);
  for (size_t i = 1; i < 3; ++i)
    node(i).self_check().applied(server(i).state().store().applied(),
                                 server(i).state().store().state_hash() ^ i);
  EXPECT_TRUE(runs_until([&] { return logged(kLogNoMajorityAgrees); })) << rig.logs();
}

}  // namespace
}  // namespace quorate::test
