// Slow and hung disks. tests/system/sim checks the bounds on time.
#include "system/faults/fixture.h"

namespace quorate::test {
namespace {

class BadDisk : public FaultyCluster {
 protected:
  std::jthread write_lightly(size_t through) {
    return repeat(Millis(100), [channel = member(through).connect()] { put(channel, "light"); });
  }
  bool leadership_moves() {
    return wait_until(kEventually, [&] { return cluster_->leader().value_or(0) != 0; });
  }
  // The log, Status, a metric and quoratectl name the disk.
  void expect_reported(size_t i, const std::string& folder) {
    const std::string text = member(i).folder() + "/" + folder + ") is slow or hangs";
    ASSERT_TRUE(logs(i, text));
    const Ended status = run({{kCtl, "--endpoints", member(i).endpoint(), "status", "-w", "json"}});
    EXPECT_NE(status.code, 0);
    EXPECT_PRED_FORMAT2(testing::IsSubstring, text, status.out);
    const std::string page =
        run({{find_program("curl"), "-s", "--noproxy", "*", member(i).client_url() + "/metrics"}}).out;
    const std::string metric =
        std::string("quorate_disk_delay_seconds{disk=\"") + (folder == "wal" ? "wal" : "engine") + "\"} ";
    ASSERT_NE(page.find(metric), page.npos);
    EXPECT_GT(std::stod(page.substr(page.find(metric) + metric.size())), 1);
  }
  void write_megabytes(size_t through, int count) {
    const Channel channel = member(through).connect();
    const std::string value(1 << 20, 'v');
    for (int i = 0; i < count; ++i) {
      ASSERT_TRUE(wait_until(kEventually, [&] { return put(channel, "large", value).empty(); })) << i;
    }
  }
};

TEST_F(BadDisk, LeasesLiveWhenAllLogsHangAndTheLeadersStaysHung) {
  create();
  start();
  const KeptLease one(member(1).connect(), 3), two(member(2).connect(), 3);
  const std::jthread writer = write_lightly(1);
  for (const size_t i : {0, 1, 2}) delay_disk(i, "wal", kHung);
  EXPECT_TRUE(one.outlives_its_ttl());
  for (const size_t i : {1, 2}) delay_disk(i, "wal", {});
  EXPECT_TRUE(leadership_moves());
  EXPECT_TRUE(two.outlives_its_ttl());
  expect_reported(0, "wal");
}

TEST_F(BadDisk, LeasesLiveAndTheLeaderStaysWhileAllLogsHang) {
  create();
  start();
  const KeptLease one(member(1).connect(), 3), two(member(2).connect(), 3);
  const std::jthread writer = write_lightly(0);
  for (const size_t i : {2, 1, 0}) delay_disk(i, "wal", kHung);
  EXPECT_TRUE(one.outlives_its_ttl() && two.outlives_its_ttl());  // longer than a request may take
  EXPECT_EQ(cluster_->leader(), 0u);
  for (const size_t i : {0, 1, 2}) delay_disk(i, "wal", {});
  EXPECT_EQ(put(member(1).connect(), "after"), "");
  EXPECT_TRUE(one.outlives_its_ttl());
}

TEST_F(BadDisk, TheLeaderStaysIfNoMajorityCouldElectASuccessor) {
  create();
  start();
  const KeptLease lease(member(2).connect(), 3);
  for (const size_t i : {1, 0}) delay_disk(i, "wal", kHung);
  const std::jthread writer = write_lightly(0);
  // Longer than the 10 s after which a leader that commits nothing may step down.
  for (int round = 0; round < 3; ++round) EXPECT_TRUE(lease.outlives_its_ttl());
  EXPECT_EQ(cluster_->leader(), 0u);
  delay_disk(1, "wal", {});
  EXPECT_TRUE(leadership_moves());
  delay_disk(0, "wal", {});
}

TEST_F(BadDisk, LeasesLiveBesideASlowLeaderWithALongElectionTimeout) {
  create({"--election-timeout=5000"});
  start();
  const KeptLease lease(member(1).connect(), 8);
  const std::jthread writer = write_lightly(1);
  delay_disk(0, "wal", Millis(1300));
  EXPECT_TRUE(lease.outlives_its_ttl());
  EXPECT_TRUE(leadership_moves());
}

TEST_F(BadDisk, ALeaderThatCannotReadItsEngineStepsAside) {
  create({"--index-records=on"});  // so that a start leaves the cache empty
  start();
  ASSERT_EQ(put(member(0).connect(), "cold"), "");
  ASSERT_EQ(member(0).stop(), 0);
  member(0).setup().flags.push_back("--plugins=" + member(0).folder() + "/uncached.toml");
  write_text(member(0).folder() + "/uncached.toml",
             "[storage]\nplugin = 'storage-rocksdb'\n[storage.options]\nblock_cache = 0\n");
  ASSERT_TRUE(cluster_->restart(0));
  ASSERT_EQ(cluster_->move_leader(0), "");
  const KeptLease lease(member(1).connect(), 3);
  delay_disk(0, "data", kHung);
  EXPECT_EQ(compare_and_put(member(1).connect(), "cold"), "");
  EXPECT_TRUE(lease.outlives_its_ttl());
  EXPECT_NE(cluster_->leader(), 0u);
  expect_reported(0, "data");
  EXPECT_EQ(put(member(0).connect(), "proxied"), "");
}

TEST_F(BadDisk, AMemberWithAHungEngineStepsAsideStaysSmallAndCatchesUp) {
  create({"--memory-bytes=268435456"});
  start();
  delay_disk(0, "data", kHung);
  write_megabytes(1, kSanitized ? 70 : 400);
  EXPECT_NE(cluster_->leader(), 0u);
  EXPECT_TRUE(kSanitized || peak_memory_mib(0) < 256);
  delay_disk(0, "data", {});
  EXPECT_TRUE(cluster_->caught_up(2 * kEventually));
  EXPECT_TRUE(logs(0, "is fast again"));
}

TEST_F(BadDisk, AFollowerWithAHungLogEndsItsWatchesAndStillRenews) {
  create();
  start();
  const KeptLease lease(member(1).connect(), 3);
  const auto watch = open_watch(member(1).connect(), "key");
  delay_disk(1, "wal", kHung);
  ASSERT_EQ(put(member(0).connect(), "key"), "");
  EXPECT_TRUE(lease.outlives_its_ttl());
  ASSERT_TRUE(wait_until(Millis(20'000), [&] { return watch->ended(); }));
  EXPECT_EQ(watch->finish().error_code(), grpc::StatusCode::UNAVAILABLE);
  expect_reported(1, "wal");
}

TEST_F(BadDisk, AQuietFollowerWithoutClientsReportsItsHungLog) {
  create();
  start();
  const KeptLease lease(member(0).connect(), 2);
  ASSERT_TRUE(lease.outlives_its_ttl());  // renewals write nothing
  delay_disk(1, "wal", kHung);
  ASSERT_EQ(put(member(0).connect(), "key"), "");
  expect_reported(1, "wal");
}

TEST_F(BadDisk, AMemberExitsIfItsLogStaysHung) {
  create({"--storage-call-timeout=3s"}, 1);
  start();
  delay_disk(0, "wal", kHung);
  EXPECT_NE(put(member(0).connect(), "key"), "");
  EXPECT_EQ(member(0).process().wait(kEventually), 1);
  EXPECT_TRUE(logs(0, "the disk of the write-ahead log hangs"));
}

TEST_F(BadDisk, MembersOutlastAPauseOfAllDisksAndOneThatStaysHungExits) {
  create({"--storage-call-timeout=6s"});
  start();
  const KeptLease one(member(1).connect(), 3), two(member(2).connect(), 3);
  const std::jthread writer = write_lightly(0);
  for (const size_t i : {2, 1, 0}) {
    for (const char* folder : {"wal", "data"}) delay_disk(i, folder, kHung);
  }
  for (const size_t i : {0, 1, 2}) ASSERT_TRUE(logs(i, "the member stays"));
  EXPECT_TRUE(two.outlives_its_ttl());
  for (const size_t i : {0, 1}) {
    for (const char* folder : {"wal", "data"}) delay_disk(i, folder, {});
  }
  EXPECT_EQ(put(member(1).connect(), "after"), "");
  EXPECT_EQ(member(2).process().wait(kEventually), 1);
  EXPECT_TRUE(one.outlives_its_ttl());
}

TEST_F(BadDisk, IdleMembersOutlastAPauseThatOnlyBackgroundReadsMeet) {
  create({"--storage-call-timeout=20s"});
  start();
  ASSERT_EQ(put(member(0).connect(), "key"), "");
  for (const size_t i : {0, 1, 2}) {
    ASSERT_TRUE(wait_until(kEventually, [&] {
      const std::string page =
          run({{find_program("curl"), "-s", "--noproxy", "*", member(i).client_url() + "/metrics"}}).out;
      return page.find("\nquorate_engine_unsynced_bytes 0\n") != page.npos;
    }));
  }
  for (const size_t i : {0, 1, 2}) {
    for (const char* folder : {"wal", "data"}) delay_disk(i, folder, kHung);
  }
  for (const size_t i : {0, 1, 2}) ASSERT_TRUE(logs(i, "the member stays"));
}

// The next three are run by scripts/soak.d/46-sick-members.
TEST_F(BadDisk, BenchmarkMemoryUnderKubernetesWhileAMemberHangs) {
  create({"--memory-bytes=268435456"});
  start();
  delay_disk(2, "data", kHung);
  const Ended bench = run({{kBench, "--endpoints=" + member(0).endpoint() + "," + member(1).endpoint(),
                            "--conns=10", "--clients=100", "--duration=30s", "kubernetes"}},
                          5 * kEventually);
  std::cout << bench.out;
  EXPECT_EQ(bench.code, 0) << bench.err;
  for (const size_t i : {0, 1, 2}) EXPECT_LT(peak_memory_mib(i), 256u);
}

TEST_F(BadDisk, BenchmarkTransfersUnderBulkWritesOnEqualDisks) {
  create({"--memory-bytes=268435456"});
  start();
  for (const size_t i : {0, 1, 2}) delay_disk(i, "data", Millis(300));
  std::vector<std::jthread> writers(8);
  for (size_t n = 0; n < writers.size(); ++n) {
    writers[n] = std::jthread([channel = member(n % 3).connect()] {
      for (int i = 0; i < 100; ++i) ASSERT_EQ(put(channel, "bulk", std::string(250'000, 'v')), "");
    });
  }
  writers.clear();
  for (const size_t i : {0, 1, 2})
    EXPECT_EQ(member(i).log().find("stalled; transferring"), std::string::npos);
}

TEST_F(BadDisk, BenchmarkThePauseOfWritesWhenTheLeaderHangs) {
  for (const char* folder : {"wal", "data"}) {
    create();
    start();
    delay_disk(0, folder, kHung);
    std::chrono::duration<double> longest{};
    for (int i = 0; i < 400; ++i) {
      const auto began = std::chrono::steady_clock::now();
      write_megabytes(1 + i % 2, 1);
      longest = std::max<std::chrono::duration<double>>(longest, std::chrono::steady_clock::now() - began);
    }
    std::cout << folder << ": the longest write took " << longest.count() << " s\n";
    EXPECT_LT(longest.count(), 3);
  }
}

// A single member syncs on its loop, until a slow sync moves that to a worker thread.
TEST_F(BadDisk, APauseOfTheProcessIsNotChargedToTheDiskButASlowSyncIs) {
  constexpr char kSlow[] = "is slow or hangs";
  create({}, 1);
  start();
  const Channel channel = member(0).connect();
  for (int pause = 0; pause < 2; ++pause) {
    delay_disk(0, "wal", Millis(400));  // so that the pause begins during a sync
    std::jthread writer([&] { EXPECT_EQ(put(channel, "key"), ""); });
    std::this_thread::sleep_for(Millis(150));
    kill(member(0).process().pid(), SIGSTOP);
    std::this_thread::sleep_for(Millis(2500));
    delay_disk(0, "wal", {});
    kill(member(0).process().pid(), SIGCONT);
  }
  // The member samples its disks at least twice a second, and so before this lease ends.
  const KeptLease lease(channel, 2);
  EXPECT_TRUE(lease.outlives_its_ttl());
  EXPECT_EQ(member(0).log().find(kSlow), std::string::npos);
  delay_disk(0, "wal", Millis(1500));
  EXPECT_EQ(put(channel, "key"), "");
  delay_disk(0, "wal", {});
  EXPECT_TRUE(logs(0, kSlow));
  EXPECT_TRUE(logs(0, R"("etcd-msg":"slow fdatasync")"));
}

}  // namespace
}  // namespace quorate::test
