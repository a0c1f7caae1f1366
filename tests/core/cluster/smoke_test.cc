// A cluster of whole nodes on virtual time, disks and network: the shortest story of each kind. What happens
// under faults is for tests/system/sim.
#include <gtest/gtest.h>

#include "api/messages.h"
#include "support/cluster_rig.h"

namespace quorate::test {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;

struct Shape {
  size_t members;
  const char* transport;
};

class Cluster : public testing::TestWithParam<Shape> {
 protected:
  Cluster() : rig({.seed = 7, .members = GetParam().members, .transport = GetParam().transport}) {}

  int64_t put(size_t member, std::string_view key, std::string_view value) {
    auto call = rig.call(member, "/etcdserverpb.KV/Put", api::PutRequest{.key = key, .value = value});
    EXPECT_TRUE(call->ok()) << call->text << "\n" << rig.logs();
    if (!call->ok()) return 0;
    wire::Arena arena;
    return call->reply<api::PutResponse>(arena).header->revision;
  }
  std::string get(size_t member, std::string_view key) {
    auto call = rig.call(member, "/etcdserverpb.KV/Range", api::RangeRequest{.key = key});
    // As client libraries do: a connection to an earlier life of the member breaks when it is used.
    if (!call->answered()) call = rig.call(member, "/etcdserverpb.KV/Range", api::RangeRequest{.key = key});
    EXPECT_TRUE(call->ok()) << call->text << "\n" << rig.logs();
    if (!call->ok()) return "";
    wire::Arena arena;
    auto response = call->reply<api::RangeResponse>(arena);
    return response.kvs.empty() ? "" : std::string(response.kvs[0].value);
  }
  void start_all() {
    rig.start_all();
    ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
    ASSERT_LT(rig.leader(), rig.size());
  }

  ClusterRig rig;
};

TEST_P(Cluster, AWriteThroughAnyMemberIsReadThroughEveryMember) {
  start_all();
  if (HasFatalFailure()) return;
  for (size_t writer = 0; writer < rig.size(); ++writer) {
    const std::string value = "by " + std::to_string(writer);
    const int64_t revision = put(writer, "key", value);
    EXPECT_EQ(revision, static_cast<int64_t>(writer) + 2);
    for (size_t reader = 0; reader < rig.size(); ++reader) EXPECT_EQ(get(reader, "key"), value);
  }
}

TEST_P(Cluster, KeepsWhatWasAcknowledgedWhenAllLosePower) {
  start_all();
  if (HasFatalFailure()) return;
  for (int i = 0; i < 20; ++i) put(i % rig.size(), "k" + std::to_string(i), "v" + std::to_string(i));
  for (size_t i = 0; i < rig.size(); ++i) rig.power_cut(i, PowerCut::keep_none());
  start_all();
  if (HasFatalFailure()) return;
  for (int i = 0; i < 20; ++i)
    EXPECT_EQ(get(i % rig.size(), "k" + std::to_string(i)), "v" + std::to_string(i));
}

TEST_P(Cluster, SleepsWhenThereIsNothingToDo) {
  start_all();
  if (HasFatalFailure()) return;
  rig.time.run_for(5 * kSecond);
  const uint64_t before = rig.time.events();
  rig.time.run_for(10 * kSecond);
  // Ten heartbeats a second with their answers, and what is done once a second; not a hundred ticks.
  EXPECT_LT((rig.time.events() - before) / 10 / rig.size(), 50u);
}

TEST_P(Cluster, GoesOnWithoutAMinority) {
  start_all();
  if (HasFatalFailure() || rig.size() < 3) return;
  put(0, "key", "before");
  const size_t old_leader = rig.leader();
  rig.kill(old_leader);
  rig.time.run_for(2 * kSecond);
  const size_t other = (old_leader + 1) % rig.size();
  put(other, "key", "without");
  EXPECT_EQ(get((old_leader + 2) % rig.size(), "key"), "without");
  ASSERT_TRUE(rig.start(old_leader).ok());
  ASSERT_TRUE(rig.run_until_ready());
  EXPECT_EQ(get(old_leader, "key"), "without");
}

TEST_P(Cluster, SaysGoodbyeInOrder) {
  start_all();
  if (HasFatalFailure()) return;
  put(0, "key", "value");
  for (size_t i = 0; i < rig.size(); ++i) EXPECT_TRUE(rig.stop(i)) << rig.logs();
  start_all();
  if (HasFatalFailure()) return;
  EXPECT_EQ(get(0, "key"), "value");
}

TEST_P(Cluster, TheSameSeedIsTheSameRun) {
  uint64_t first = 0;
  for (int round = 0; round < 2; ++round) {
    ClusterRig twin({.seed = 11, .members = GetParam().members, .transport = GetParam().transport});
    twin.start_all();
    ASSERT_TRUE(twin.run_until_ready());
    for (int i = 0; i < 10; ++i) {
      (void)twin.call(0, "/etcdserverpb.KV/Put", api::PutRequest{.key = "key", .value = std::to_string(i)});
    }
    if (round == 0) first = twin.time.trace().hash();
    EXPECT_EQ(twin.time.trace().hash(), first);
  }
}

INSTANTIATE_TEST_SUITE_P(
    Shapes, Cluster, testing::Values(Shape{1, "grpc"}, Shape{1, "tcp"}, Shape{3, "grpc"}, Shape{3, "tcp"}),
    [](const auto& info) { return std::string(info.param.transport) + std::to_string(info.param.members); });

}  // namespace
}  // namespace quorate::test
