// What the calls in flight get when their member stops.
#include <csignal>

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

}  // namespace
}  // namespace quorate::test
