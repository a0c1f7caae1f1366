// A learner that is stopped during its snapshot while the cluster takes more than its leader keeps in memory.
#include <gtest/gtest.h>

#include <csignal>
#include <filesystem>
#include <iostream>
#include <random>

#include "support/cluster/cluster.h"
#include "support/cluster/rounds.h"
#include "support/process_server/api_client.h"
#include "support/sanitizer.h"

namespace quorate::test {
namespace {

namespace api = etcdserverpb;

constexpr uint64_t kMiB = 1u << 20;
constexpr Millis kLimit(240'000);

struct Scale {
  size_t voters;
  uint64_t cache_mib;
  uint64_t stored_mib;  // before the learner joins; fills the cache
  uint64_t written_mib;
  uint64_t growth_mib;  // of the leader's memory, at most
};
constexpr Scale kQuick{.voters = 1, .cache_mib = 16, .stored_mib = 24, .written_mib = 288, .growth_mib = 250};
constexpr Scale kSoak{
    .voters = 3, .cache_mib = 224, .stored_mib = 256, .written_mib = 1024, .growth_mib = 300};

// The highest of the samples of a process's resident memory.
class Peak {
 public:
  explicit Peak(pid_t pid) : pid_(pid), first_(resident_bytes(pid)), peak_(first_) {}
  void sample() { peak_ = std::max(peak_, resident_bytes(pid_)); }
  uint64_t growth_mib() const { return (peak_ - first_) / kMiB; }

 private:
  pid_t pid_;
  uint64_t first_;
  uint64_t peak_;
};

// Puts of new keys with 512 KiB that do not compress.
class BulkWriter {
 public:
  explicit BulkWriter(const Server& server) : caller_(server.connect()) {
    std::mt19937_64 random(seed());
    for (uint64_t i = 0; i < kMiB / 2; ++i) request_.mutable_value()->push_back(static_cast<char>(random()));
  }
  bool write_mib() { return put() && put(); }

 private:
  bool put() {
    request_.set_key("key" + std::to_string(keys_++));
    return wait_until(kLimit, [&] { return caller_.call("Put", request_).status.ok(); });
  }
  UnaryCaller caller_;
  api::PutRequest request_;
  uint64_t keys_ = 0;
};

size_t count_in_log(const Server& server, std::string_view text) {
  const std::string log = server.log();
  size_t count = 0;
  for (size_t at = log.find(text); at != std::string::npos; at = log.find(text, at + 1)) ++count;
  return count;
}

size_t retained_segments(const Server& server) {
  size_t count = 0;
  for (const auto& file : std::filesystem::directory_iterator(server.data_dir() + "/member/wal"))
    count += file.path().filename().string().starts_with("retained-") ? 1 : 0;
  return count;
}

// Starts the learner, and stops its process once chunks of its snapshot take up memory there.
void stop_during_snapshot(Server& learner) {
  learner.launch();
  ASSERT_TRUE(wait_until(kLimit, [&] { return count_in_log(learner, "fetching a snapshot") != 0; }));
  Peak memory(learner.process().pid());
  ASSERT_TRUE(wait_until(kLimit, [&] {
    memory.sample();
    return memory.growth_mib() >= 4;
  }));
  learner.process().signal(SIGSTOP);
  ASSERT_EQ(count_in_log(learner, "a snapshot has arrived"), 0u);
}

TEST(CatchUp, ALearnerThatIsPausedUnderLoadNeedsOneSnapshot) {
  if (kThreadSanitized) GTEST_SKIP() << "it measures memory, and whether a learner is faster than the load";
  const Scale scale = env_or("QUORATE_SOAK", "").empty() ? kQuick : kSoak;
  ServerSetup setup;
  // A new leader would begin a new transfer, so a busy machine must not cause an election.
  setup.flags = {"--cache-bytes=" + std::to_string(scale.cache_mib * kMiB), "--election-timeout=20000",
                 "--snapshot-bytes-per-second=" + std::to_string(scale.stored_mib * kMiB / 4)};
  Cluster cluster(quorate(), std::vector<ServerSetup>(scale.voters, setup));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  const std::optional<size_t> leads = cluster.leader();
  ASSERT_TRUE(leads) << cluster.log();
  Server& leader = cluster[leads.value_or(0)];
  BulkWriter writer(leader);
  for (uint64_t i = 0; i < scale.stored_mib; ++i) ASSERT_TRUE(writer.write_mib()) << cluster.log();

  Peak leader_memory(leader.process().pid());
  ASSERT_EQ(cluster.announce(setup, true), "") << cluster.log();
  Server& learner = cluster[scale.voters];
  ASSERT_NO_FATAL_FAILURE(stop_during_snapshot(learner)) << cluster.log();
  Peak learner_memory(learner.process().pid());
  for (uint64_t i = 0; i < scale.written_mib; ++i) {
    ASSERT_TRUE(writer.write_mib()) << cluster.log();
    leader_memory.sample();
  }
  const size_t retained = retained_segments(leader);
  EXPECT_GT(retained, 0u);

  const uint64_t committed =
      cluster.status(leads.value_or(0), kLimit).value_or(api::StatusResponse()).raftindex();
  ASSERT_GT(committed, 2 * scale.written_mib);
  learner.process().signal(SIGCONT);
  ASSERT_TRUE(wait_until(kLimit, [&] {
    leader_memory.sample();
    learner_memory.sample();
    const auto status = cluster.status(scale.voters, Millis(100));
    return status && status->raftappliedindex() >= committed;
  })) << cluster.log();
  EXPECT_EQ(count_in_log(learner, "fetching a snapshot"), 1u) << cluster.log();
  EXPECT_TRUE(wait_until(kLimit, [&] { return retained_segments(leader) == 0; })) << cluster.log();
  std::cout << "seed " << seed() << "; " << retained << " retained segments; memory grew by "
            << leader_memory.growth_mib() << " MiB on the leader and " << learner_memory.growth_mib()
            << " MiB on the learner\n";
  if (kSanitized) return;  // a sanitizer keeps freed memory
  EXPECT_LT(leader_memory.growth_mib(), scale.growth_mib);
  // The learner also fills its cache, and the batches that its engine has not synced.
  EXPECT_LT(learner_memory.growth_mib(), scale.growth_mib + scale.cache_mib + 128);
}

}  // namespace
}  // namespace quorate::test
