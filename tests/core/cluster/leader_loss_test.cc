// How long writing stops when the leader is lost, over a thousand losses on virtual time. The same is
// measured with real processes in tests/system/cluster_e2e.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>

#include "api/messages.h"
#include "server/server.h"
#include "support/cluster_rig.h"

namespace quorate::test {
namespace {

constexpr uint64_t kMillisecond = 1'000'000;

struct Loss {
  const char* name;
  int losses;
  uint64_t p99_ms;  // of the gap, with etcd's default timers
};

void PrintTo(const Loss& loss, std::ostream* out) { *out << loss.name; }

// A client that puts one key after another, at the next member when one fails or does not answer in time.
class Writer {
 public:
  Writer(ClusterRig* rig, size_t member, std::vector<uint64_t>* acknowledged_ns)
      : rig_(rig), member_(member), acknowledged_ns_(acknowledged_ns) {
    write();
  }
  ~Writer() {
    rig_->client_machine().cancel(timer_);
    if (call_) call_->on_over = nullptr;
  }
  Writer(const Writer&) = delete;

 private:
  static constexpr uint64_t kPatience = 150 * kMillisecond;
  static constexpr uint64_t kPause = 5 * kMillisecond;

  void write() {
    call_ = rig_->client().call(rig_->member(member_).client_url, "/etcdserverpb.KV/Put",
                                api::PutRequest{.key = "key", .value = "value"}, kPatience);
    call_->on_over = [this] {
      if (call_->ok())
        acknowledged_ns_->push_back(rig_->time.now());
      else
        member_ = (member_ + 1) % rig_->size();
      timer_ = rig_->client_machine().at(rig_->client_machine().now() + kPause, [this] { write(); });
    };
  }

  ClusterRig* const rig_;
  size_t member_;
  std::vector<uint64_t>* const acknowledged_ns_;
  plugin::Ref<RemoteCall> call_;
  TimerId timer_ = 0;
};

// Loses one leader after another. A cluster of its own for every few, so that no log grows long.
class Losses {
 public:
  Losses(std::string_view kind, uint64_t seed) : kind_(kind), rig_({.seed = seed}), dice_(seed) {
    rig_.start_all();
    EXPECT_TRUE(rig_.run_until_ready() && runs_until([&] { return is_whole(); })) << rig_.logs();
  }

  // The longest time without an acknowledged write, from the last one before the loss on.
  uint64_t gap_ms() {
    std::vector<uint64_t> acknowledged_ns;
    std::vector<std::unique_ptr<Writer>> writers;
    for (size_t i = 0; i < rig_.size(); ++i)
      writers.push_back(std::make_unique<Writer>(&rig_, i, &acknowledged_ns));
    // Any moment between two heartbeats.
    rig_.time.run_for(30 * kMillisecond + dice_.below(100 * kMillisecond));
    const size_t leader = rig_.leader();
    const size_t before = acknowledged_ns.size();
    const uint64_t lost_ns = rig_.time.now();
    EXPECT_LT(leader, rig_.size());
    EXPECT_GT(before, 0u);
    if (testing::Test::HasFailure()) return 0;
    lose(leader);
    // A second stumble belongs to it.
    EXPECT_TRUE(runs_until([&] {
      return rig_.time.now() > lost_ns + 300 * kMillisecond && acknowledged_ns.size() >= before + 20;
    })) << rig_.logs();
    writers.clear();
    uint64_t longest = 0;
    for (size_t i = before; i < acknowledged_ns.size(); ++i)
      longest = std::max(longest, acknowledged_ns[i] - acknowledged_ns[i - 1]);
    heal(leader);
    return longest / kMillisecond;
  }

  std::string log() const {
    const std::string log = rig_.logs();
    return log.substr(log.size() - std::min<size_t>(log.size(), 5000));
  }

 private:
  void lose(size_t leader) {
    if (kind_ == "Kill") return rig_.kill(leader);
    if (kind_ == "Stop") {
      EXPECT_TRUE(rig_.stop(leader)) << rig_.logs();
      return;
    }
    // In silence: the process stands still, the power is cut, or the network is.
    const uint64_t how = dice_.below(3);
    if (how == 0) return rig_.member(leader).machine->pause();
    if (how == 1) return rig_.power_cut(leader, PowerCut::random(dice_.next()));
    for (const char* other : {"n0", "n1", "n2", "client"}) {
      rig_.net.block(other, rig_.member(leader).name);
      rig_.net.block(rig_.member(leader).name, other);
    }
  }
  void heal(size_t lost) {
    rig_.member(lost).machine->resume();
    rig_.net.unblock_all();
    if (!rig_.member(lost).running()) {
      EXPECT_TRUE(rig_.start(lost).ok());
    }
    EXPECT_TRUE(runs_until([&] { return rig_.member(lost).ready && is_whole(); })) << rig_.logs();
  }

  bool runs_until(const std::function<bool()>& condition) {
    return rig_.time.run_until(condition, 20'000 * kMillisecond);
  }
  server::Server& server(size_t i) { return static_cast<server::Server&>(*rig_.member(i).node); }
  // All follow one leader, have what it has, and are connected to each other.
  bool is_whole() {
    const size_t leader = rig_.leader();
    if (leader == rig_.size()) return false;
    for (size_t i = 0; i < rig_.size(); ++i) {
      const raft::RaftCore& raft = *server(i).storage().raft;
      if (raft.leader() != server(leader).storage().raft->id()) return false;
      if (raft.applied_index() < server(leader).storage().raft->commit_index()) return false;
      if (server(i).replication().cluster->connected_voters(rig_.member(i).machine->now()) != rig_.size())
        return false;
    }
    return true;
  }

  const std::string_view kind_;
  ClusterRig rig_;
  Dice dice_;
};

class LeaderLoss : public testing::TestWithParam<Loss> {};

TEST_P(LeaderLoss, WritingGoesOnSoon) {
  constexpr int kPerCluster = 20;
  const char* soak = std::getenv("QUORATE_SOAK");
  const int count = soak != nullptr && *soak != 0 ? 3000 : GetParam().losses;
  std::unique_ptr<Losses> losses;
  std::vector<uint64_t> gaps;
  int slow = 0;
  for (int i = 0; i < count; ++i) {
    const int seed = 1 + i / kPerCluster;
    if (i % kPerCluster == 0) losses = std::make_unique<Losses>(GetParam().name, seed);
    gaps.push_back(losses->gap_ms());
    ASSERT_FALSE(HasFailure()) << "seed " << seed << ", loss " << i % kPerCluster;
    if (gaps.back() > GetParam().p99_ms && ++slow <= 3)
      std::printf("seed %d, loss %d: %lu ms\n%s\n", seed, i % kPerCluster,
                  static_cast<unsigned long>(gaps.back()), losses->log().c_str());
  }
  std::sort(gaps.begin(), gaps.end());
  auto percentile = [&](size_t percent) {
    return static_cast<unsigned long>(gaps[(gaps.size() * percent + 99) / 100 - 1]);
  };
  std::printf("%d leaders lost: writing stopped for p50 %lu, p90 %lu, p99 %lu, p100 %lu ms\n", count,
              percentile(50), percentile(90), percentile(99), percentile(100));
  EXPECT_LE(percentile(99), GetParam().p99_ms);
}

INSTANTIATE_TEST_SUITE_P(By, LeaderLoss,
                         testing::Values(Loss{"Kill", 100, 600}, Loss{"Silence", 100, 1300},
                                         Loss{"Stop", 100, 150}),
                         [](const auto& info) { return std::string(info.param.name); });

}  // namespace
}  // namespace quorate::test
