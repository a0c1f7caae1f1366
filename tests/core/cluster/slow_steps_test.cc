// A step that always takes a little longer than its first timeout must still succeed.
#include <list>

#include "core/cluster/rig_test.h"
#include "peer/methods.h"

namespace quorate::test::slow_steps {
namespace {

constexpr uint64_t kMs = 1'000'000;

class LateWriter final : public plugin::Counted<plugin::ServerWriter> {
 public:
  LateWriter(Machine& machine, uint64_t delay_ns, plugin::ServerWriter* inner)
      : machine_(machine), delay_ns_(delay_ns), inner_(plugin::Ref<plugin::ServerWriter>::share(inner)) {}
  void write(plugin::View<plugin::Buffer> pieces) noexcept override {
    machine_.at(machine_.now() + delay_ns_,
                [inner = inner_, copy = std::vector(pieces.begin(), pieces.end())] {
                  inner->write({copy.data(), copy.size()});
                });
  }
  void finish(uint32_t code, plugin::ByteView, plugin::View<plugin::Header>) noexcept override {
    machine_.at(machine_.now() + delay_ns_ + kMs, [inner = inner_, code] { inner->finish(code, {}, {}); });
  }
  uint64_t queued_bytes() noexcept override { return inner_->queued_bytes(); }
  void request(uint64_t messages) noexcept override { inner_->request(messages); }
  void headers(plugin::View<plugin::Header> metadata) noexcept override { inner_->headers(metadata); }

 private:
  Machine& machine_;
  const uint64_t delay_ns_;
  const plugin::Ref<plugin::ServerWriter> inner_;
};

// Delays a member's responses to one method.
struct SlowPort final : plugin::CallHandler {
  SlowPort(ClusterRig::Member& member, std::string_view method, uint64_t delay_ns)
      : member(member), method(method), delay_ns(delay_ns) {}
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
               plugin::StreamReader** out) noexcept override {
    const bool is_slow = std::string_view(info.method.chars(), info.method.size) == method;
    const auto late = plugin::make<LateWriter>(*member.machine, delay_ns, writer);
    member.node->on_call(info, is_slow ? late.get() : writer, out);
  }
  ClusterRig::Member& member;
  const std::string_view method;
  const uint64_t delay_ns;
};

struct SlowPorts {
  std::list<SlowPort> ports;  // they outlive the rig
};

class SlowSteps : public SlowPorts, public RigTest {
 protected:
  explicit SlowSteps(size_t members = 3) : RigTest(members) {}
  void TearDown() override {
    if (HasFailure()) std::cerr << rig.logs();
  }
  // Before the start.
  void delay(std::string_view method, uint64_t ns) {
    for (size_t i = 0; i < rig.size(); ++i)
      rig.member(i).peer_proxy = &ports.emplace_back(rig.member(i), method, ns);
  }
  void set_round_trip(uint64_t ns) { rig.net.min_delay_ns = rig.net.max_delay_ns = ns / 2; }
  void set_syncs(uint64_t ns) {
    for (size_t i = 0; i < rig.size(); ++i) rig.member(i).disk.slow_sync_ns = ns;
  }
  size_t follower(size_t nth = 1) { return (rig.leader() + nth) % rig.size(); }
  bool learner_joins() {
    rig.time.run_for(6 * kSecond);
    return rig.start(add(true, 0)).ok() && rig.run_until_ready(600 * kSecond);
  }
  void keep_writing(size_t i) {
    rig.client().call(rig.member(i).client_url, "/etcdserverpb.KV/Put", api::PutRequest{.key = "k"});
    rig.client_machine().at(rig.client_machine().now() + 100 * kMs, [this, i] { keep_writing(i); });
  }
  void move_leader(size_t to) {
    ask<api::MoveLeaderResponse>(rig.leader(), "/etcdserverpb.Maintenance/MoveLeader",
                                 api::MoveLeaderRequest{.targetID = rig.member(to).node->member_id()});
  }
};

class SlowStepsOfFive : public SlowSteps {
 protected:
  SlowStepsOfFive() : SlowSteps(5) {}
};

TEST_F(SlowSteps, MoveLeaderSucceedsUnderLoadWhenAllDisksAreSlow) {
  start_all();
  keep_writing(0);
  for (const uint64_t sync_ms : {700, 1200, 2000, 3000}) {
    set_syncs(sync_ms * kMs);
    rig.time.run_for(15 * kSecond);
    const size_t target = follower();
    move_leader(target);
    // The call may time out first.
    ASSERT_TRUE(runs_until([&] { return rig.leader() == target; })) << sync_ms << ": " << last_text;
  }
}

TEST_F(SlowSteps, MoveLeaderStillRefusesTheOnlySlowMember) {
  start_all();
  rig.time.run_for(kSecond + 500 * kMs);  // a busy follower would sync on its loop, and fall silent
  keep_writing(rig.leader());
  rig.member(follower()).disk.slow_sync_ns = 10 * kSecond;
  rig.time.run_for(3 * kSecond);
  move_leader(follower());
  EXPECT_EQ(last_text, api::rpc_error(api::Error::kBadLeaderTransferee).text);
}

TEST_F(SlowSteps, AFollowerReadsWhenTwoRoundTripsExceedTheElectionTimeout) {
  start_all();
  ASSERT_TRUE(put(0, "k", "v"));
  set_round_trip(520 * kMs);
  EXPECT_EQ(get(follower(), "k"), "v") << last_text;
}

TEST_F(SlowSteps, ALargeWriteIsForwardedOverANarrowLink) {
  for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.max_request_bytes = 2 << 20;
  start_all();
  rig.net.direction(rig.member(follower()).name, rig.member(rig.leader()).name).bytes_per_second = 300'000;
  const uint64_t before = rig.net.bytes_carried();
  EXPECT_TRUE(put(follower(), "k", std::string(1'500'000, 'v'))) << last_text;
  rig.time.run_for(10 * kSecond);
  EXPECT_LT(rig.net.bytes_carried() - before, 6'750'000u) << "once from the client, up, and to two followers";
}

TEST_F(SlowSteps, PeersConnectWithSlowHandshakes) {
  delay(peer::kHelloMethod, 6 * kSecond);
  rig.start_all();
  EXPECT_TRUE(rig.run_until_ready(60 * kSecond));
}

TEST_F(SlowSteps, AMemberJoinsWithASlowMemberList) {
  delay("/etcdserverpb.Cluster/MemberList", 6 * kSecond);
  start_all();
  EXPECT_TRUE(learner_joins());
}

TEST_F(SlowSteps, ASlowJoinIsNoErrorAtTheOthers) {
  delay("/etcdserverpb.Cluster/MemberList", 2 * kSecond);
  start_all();
  EXPECT_TRUE(learner_joins());
  EXPECT_EQ(rig.logs().find("a member refuses this one"), std::string::npos);
  EXPECT_NE(rig.logs().find("a new member is still joining"), std::string::npos);
}

TEST_F(SlowSteps, ASnapshotArrivesInSlowChunks) {
  delay(peer::kSnapshotMethod, 32 * kSecond);
  start_all();
  EXPECT_TRUE(learner_joins());
}

TEST_F(SlowSteps, StatesAreComparedWithSlowResponses) {
  delay(peer::kStateHashMethod, 1500 * kMs);
  start_all();
  EXPECT_TRUE(runs_until([&] { return node(0).self_check().count(server::Verdict::kAgreed) >= 3; }));
}

// With a voter down, only the leader can tell it what the copy may lack.
TEST_F(SlowStepsOfFive, ADistantMemberRecoversFromACopiedDisk) {
  start_all();
  const size_t copied = follower();
  rig.kill(follower(2));
  rig.kill(copied);
  rig.member(copied).files->copy_in_place();
  set_round_trip(520 * kMs);
  ASSERT_TRUE(rig.start(copied).ok());
  ASSERT_TRUE(runs_until([&] { return server(copied).replication().vote_guard->is_unchecked_copy(); }));
  EXPECT_TRUE(runs_until([&] { return !server(copied).replication().vote_guard->is_recovering(); }));
}

TEST_F(SlowSteps, ALeaderDoesNotResignOverSyncsThatFitTheElectionTimeout) {
  for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.election_ms = 10'000;
  start_all();
  set_syncs(11 * kSecond);
  for (int i = 0; i < 10; ++i) rig.call(0, "/etcdserverpb.KV/Put", api::PutRequest{.key = "k"}, 30 * kSecond);
  EXPECT_EQ(rig.logs().find("stepping down"), std::string::npos);
}

TEST_F(SlowSteps, ARenewalAtALeaderWithoutAQuorumFailsWithNoLeader) {
  start_all();
  const size_t leader = rig.leader();
  ask<api::LeaseGrantResponse>(leader, "/etcdserverpb.Lease/LeaseGrant",
                               api::LeaseGrantRequest{.TTL = 60, .ID = 1});
  for (const size_t nth : {1, 2}) rig.kill(follower(nth));
  const auto call = rig.client().call(rig.member(leader).client_url, "/etcdserverpb.Lease/LeaseKeepAlive",
                                      api::LeaseKeepAliveRequest{.ID = 1});
  // The loop is late, so a tick finds the read barrier expired before the request's own timer runs.
  rig.time.run_for(server(leader).env().request_timeout_ns() - 50 * kMs);
  rig.member(leader).machine->pause();
  rig.time.run_for(100 * kMs);
  rig.member(leader).machine->resume();
  ASSERT_TRUE(runs_until([&] { return call->ended; }));
  EXPECT_EQ(call->text, "etcdserver: no leader");
}

}  // namespace
}  // namespace quorate::test::slow_steps
