// What the calls in flight get when their member stops.
#include <csignal>

#include "support/process_server/etcdctl.h"
#include "system/faults/fixture.h"

namespace quorate::test {
namespace {

class Stopping : public FaultyCluster {
 protected:
  double metric(size_t i, const std::string& name) {
    const std::string page =
        run({{find_program("curl"), "-s", "--noproxy", "*", member(i).client_url() + "/metrics"}}).out;
    return std::stod(page.substr(page.find("\n" + name + " ") + name.size() + 2));
  }
};

TEST_F(Stopping, ALeaderWithoutAQuorumEndsAWaitingWriteItself) {
  create({"--election-timeout=2000"});
  start();
  const Channel channel = member(0).connect();
  ASSERT_EQ(put(channel, "key"), "");
  for (const size_t i : {1, 2}) kill(member(i).process().pid(), SIGSTOP);
  std::jthread writer([&] { EXPECT_EQ(put(channel, "key"), "etcdserver: server stopped"); });
  EXPECT_TRUE(wait_until(kEventually, [&] { return metric(0, "etcd_server_proposals_pending") > 0; }));
  EXPECT_EQ(member(0).stop(), 0);
  EXPECT_EQ(member(0).log().find("shutdown timeout"), std::string::npos);
  for (const size_t i : {1, 2}) kill(member(i).process().pid(), SIGCONT);
}

TEST_F(Stopping, EtcdctlRepeatsAListThatARestartHasCutShort) {
  create({}, 1);
  start();
  const Channel channel = member(0).connect();
  constexpr size_t kValues = 40, kValueBytes = 1'000'000;
  for (size_t i = 0; i < kValues; ++i)
    ASSERT_EQ(put(channel, "key" + std::to_string(i), std::string(kValueBytes, 'v')), "");
  const uint16_t port = free_port();
  BadLink& link = links_.emplace_back(port, member(0).port());
  link.bytes_per_second = 1'000'000;
  const double ranges = metric(0, "etcd_mvcc_range_total");
  const std::jthread client([&] {
    const auto got = run({{etcdctl(), "--endpoints=127.0.0.1:" + std::to_string(port),
                           "--command-timeout=60s", "get", "--prefix", "key"}},
                         kEventually);
    EXPECT_EQ(got.code, 0) << got.err;
    EXPECT_GT(got.out.size(), kValues * kValueBytes);
  });
  EXPECT_TRUE(wait_until(kEventually, [&] { return metric(0, "etcd_mvcc_range_total") > ranges; }));
  EXPECT_EQ(member(0).stop(), 0);
  EXPECT_TRUE(member(0).start());
  link.bytes_per_second = 0;
}

}  // namespace
}  // namespace quorate::test
