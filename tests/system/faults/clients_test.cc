// A slow or heavy client delays only itself.
#include "system/faults/fixture.h"

namespace quorate::test {
namespace {

using HeavyClients = FaultyCluster;

TEST_F(HeavyClients, SlowUploadsHoldUpNeitherPutsNorRenewals) {
  create({"--memory-bytes=268435456"}, 1);  // the smallest budget for uploads
  start();
  const uint16_t port = free_port();
  links_.emplace_back(port, member(0).port()).bytes_per_second = 62'500;
  const Channel channel = member(0).connect();
  const KeptLease lease(channel, 3);
  std::atomic<int> uploaded = 0, puts = 0;
  std::vector<std::jthread> threads(12);
  for (std::jthread& thread : threads) {
    thread = std::jthread([&] {
      EXPECT_EQ(put(connect_to("127.0.0.1:" + std::to_string(port)), "slow", std::string(1'400'000, 'v')),
                "");
      ++uploaded;
    });
  }
  threads.push_back(repeat(Millis(200), [&] {
    EXPECT_EQ(put(channel, "quick", std::string(++puts % 4 == 0 ? 1'000'000 : 100'000, 'v')), "");
  }));
  // The uploads fill the budget within 7 s, and none can end before 22 s.
  for (int round = 0; round < 3; ++round) {
    const int before = puts;
    EXPECT_TRUE(lease.outlives_its_ttl());
    EXPECT_GT(puts, before + 4);
  }
  EXPECT_EQ(uploaded, 0);
  links_[0].bytes_per_second = 0;
}

TEST_F(HeavyClients, EventsArriveBetweenLongTransactions) {
  create({"--max-txn-ops=1000", "--election-timeout=30000"}, 1);
  start();
  const Channel channel = member(0).connect();
  for (int batch = 0; batch < (kSanitized ? 5 : 50); ++batch) {
    etcdserverpb::TxnRequest txn;
    for (int i = 0; i < 1000; ++i) {
      etcdserverpb::PutRequest& request = *txn.add_success()->mutable_request_put();
      request.set_key("many/" + std::to_string(batch * 1000 + i));
      request.set_value("v");
    }
    ASSERT_TRUE(UnaryCaller(channel).call("Txn", txn).status.ok());
  }
  const auto watch = open_watch(channel, "watched");
  std::atomic<int> compared = 0;
  std::vector<std::jthread> writers(16);
  for (std::jthread& writer : writers)
    writer = repeat({}, [&] { compared += compare_and_put(channel, "many/", "many0").empty(); });
  ASSERT_TRUE(wait_until(kEventually, [&] { return compared > 20; }));
  for (int i = 0; i < 3; ++i) {
    ASSERT_EQ(put(channel, "watched"), "");
    etcdserverpb::WatchResponse response;
    ASSERT_TRUE(watch->next(&response)) << "the load has not ended";
    EXPECT_EQ(response.events_size(), 1);
  }
  for (std::jthread& writer : writers) writer.request_stop();
}

}  // namespace
}  // namespace quorate::test
