// Elections with slow disks, and benchmarks of the pause in writes. tests/system/sim checks the bounds on
// time.
#include <csignal>

#include "support/cluster/rounds.h"
#include "system/faults/fixture.h"

namespace quorate::test {
namespace {

class Election : public FaultyCluster {
 protected:
  using Clock = std::chrono::steady_clock;

  void create_of(const ServerKind& kind) {
    links_.clear();
    cluster_.emplace(kind, std::vector<ServerSetup>(3));
  }

  // Starts a put at member 1 in each interval until one succeeds, because etcd loses those of an election.
  Millis wait_for_write(Clock::time_point since, Millis interval) {
    const Channel channel = member(1).connect();
    std::atomic<Millis> pause = kEventually;
    std::list<grpc::ClientContext> contexts;
    std::vector<std::jthread> calls;
    while (pause.load() == kEventually && Clock::now() < since + kEventually) {
      calls.emplace_back([&, context = &contexts.emplace_back()] {
        etcdserverpb::PutRequest request;
        etcdserverpb::PutResponse response;
        request.set_key("k");
        if (!etcdserverpb::KV::NewStub(channel)->Put(context, request, &response).ok()) return;
        Millis unset = kEventually;
        pause.compare_exchange_strong(unset, std::chrono::duration_cast<Millis>(Clock::now() - since));
      });
      std::this_thread::sleep_for(interval);
    }
    for (grpc::ClientContext& context : contexts) context.TryCancel();
    return pause;
  }

  // strace delays the syncs, because LD_PRELOAD does not reach Go's system calls.
  Millis pause_with_slow_syncs(const ServerKind& kind, int signal) {
    create_of(kind);
    start();
    std::list<Process> tracers;
    for (const size_t i : {1, 2}) {
      const std::string pid = std::to_string(member(i).process().pid());
      tracers.emplace_back(
          Command{{find_program("strace"), "-qfp", pid, "-o", "/dev/null", "-e", "trace=fsync,fdatasync",
                   "-e", "inject=fsync,fdatasync:delay_exit=700000"}},
          member(i).folder() + "/strace");
    }
    EXPECT_TRUE(
        wait_until(kEventually, [&] { return wait_for_write(Clock::now(), Millis(1000)) >= Millis(700); }));
    std::this_thread::sleep_for(Millis(3000));  // for the syncs of that write
    const uint64_t term = term_of(1);
    const auto began = Clock::now();
    member(0).process().signal(signal);
    // A write that the old leader still commits must not count.
    EXPECT_TRUE(wait_until(kEventually, [&] { return term_of(1) > term || term_of(2) > term; }));
    return wait_for_write(began, Millis(100));
  }

  Millis pause_after_partition(const ServerKind& kind) {
    create_of(kind);
    add_links();
    start();
    for (BadLink& link : links_) link.largest_packet = 0;
    std::this_thread::sleep_for(Millis(20'000));
    for (BadLink& link : links_) link.largest_packet = SIZE_MAX;
    return wait_for_write(Clock::now(), Millis(100));
  }

  uint64_t term_of(size_t i) {
    return cluster_->status(i, kEventually).value_or(etcdserverpb::StatusResponse()).raftterm();
  }

  // Interleaves this build and the etcd of QUORATE_ETCD_NEW, if there is one.
  static void measure(const std::string& what, const std::function<Millis(const ServerKind&)>& run) {
    std::map<std::string, std::vector<Millis>> pauses;
    for (int round = rounds(8, 8); round > 0; --round) {
      for (const ServerKind* kind : {&quorate(), &etcd_371()})
        if (!kind->binary.empty()) pauses[kind->label].push_back(run(*kind));
    }
    for (auto& [label, times] : pauses) {
      std::ranges::sort(times);
      std::cout << what << ", " << label << ": " << percentiles(times) << "\n";
    }
  }

  // The syncs are longer than the election timeout, so no attempt can succeed by luck.
  void expect_writes_after(int signal) {
    create();
    start();
    const uint64_t term = term_of(1);
    for (const size_t i : {1, 2}) delay_disk(i, "wal", Millis(1300));
    member(0).process().signal(signal);
    ASSERT_TRUE(member(0).process().wait(kEventually));
    ASSERT_LT(wait_for_write(Clock::now(), Millis(500)), kEventually);
    EXPECT_LE(term_of(1), term + 4);  // a busy machine can split a vote
    for (const size_t i : {1, 2}) delay_disk(i, "wal", {});
  }
};

TEST_F(Election, SlowFollowersReplaceAKilledLeader) { expect_writes_after(SIGKILL); }
TEST_F(Election, SlowFollowersReplaceALeaderThatStops) { expect_writes_after(SIGTERM); }

TEST_F(Election, BenchmarkSlowSyncs) {
  if (find_program("strace").empty()) GTEST_SKIP() << "needs strace";
  measure("SIGKILL", [&](const ServerKind& kind) { return pause_with_slow_syncs(kind, SIGKILL); });
  measure("SIGTERM", [&](const ServerKind& kind) { return pause_with_slow_syncs(kind, SIGTERM); });
}

TEST_F(Election, BenchmarkLongPartition) {
  measure("after a partition of 20 s", [&](const ServerKind& kind) { return pause_after_partition(kind); });
}

}  // namespace
}  // namespace quorate::test
