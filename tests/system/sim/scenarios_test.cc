// What the random faults rarely reach, under a load of writers. Each scenario checks that it has taken its
// path. At the end every remaining member has each acknowledged write exactly once, at its revision.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>

#include "api/messages.h"
#include "server/server.h"
#include "support/cluster_rig.h"
#include "support/process.h"
#include "support/sanitizer.h"

namespace quorate::sim::scenarios {
namespace {

constexpr uint64_t kMs = 1'000'000, kSecond = 1000 * kMs;

class Scenario {
 public:
  explicit Scenario(uint64_t seed)
      : dice_(seed),
        rig_({.seed = seed,
              .members = dice_.chance(750'000) ? 3u : 5u,
              .transport = dice_.chance(500'000) ? "grpc" : "tcp"}) {}

  void run(void (Scenario::*body)()) {
    rig_.start_all();
    ASSERT_TRUE(rig_.run_until_ready());
    leader_ = rig_.leader();
    follower_ = (leader_ + dice_.between(1, rig_.size() - 1)) % rig_.size();
    ASSERT_NO_FATAL_FAILURE((this->*body)());
    const size_t before = acknowledged_.size();
    ASSERT_TRUE(wait([&] { return acknowledged_.size() > before + 10; })) << "writes do not go on";
    stop_writers();
    for (size_t i = 0; i < rig_.size(); ++i) {
      if (rig_.member(i).running()) check_contents(i);
    }
  }
  std::string logs() const { return rig_.logs(); }

  // A member that is cut off meanwhile learns of its removal only from the others' refusals.
  void remove_running_member() {
    rig_.time.run_for(6 * kSecond);  // members must have been connected for a while
    start_writers(4, 100, 200 * kMs);
    const size_t victim = dice_.chance(400'000) ? leader_ : follower_;
    if (victim == follower_ && dice_.chance(600'000)) isolate(victim);
    const auto call = rig_.call((victim + 1) % rig_.size(), "/etcdserverpb.Cluster/MemberRemove",
                                api::MemberRemoveRequest{.ID = rig_.member(victim).node->member_id()});
    ASSERT_TRUE(call->ok()) << call->text;
    if (!rig_.member(victim).removed && victim == follower_) rig_.time.run_for(dice_.below(5 * kSecond));
    rig_.net.unblock_all();
    ASSERT_TRUE(wait([&] { return rig_.member(victim).removed; }));
    EXPECT_TRUE(rig_.stop(victim));
  }

  void force_new_cluster() {
    start_writers(4, 100, 100 * kMs);
    stop_writers();  // the survivor must have everything
    for (size_t i = 0; i < rig_.size(); ++i) rig_.kill(i);
    const size_t survivor = dice_.below(rig_.size());
    rig_.member(survivor).options.force_new_cluster = true;
    ASSERT_TRUE(rig_.start(survivor).ok());
    ASSERT_TRUE(rig_.run_until_ready());
    start_writers(4, 100, 100 * kMs);
    for (size_t i = 0; i < rig_.size(); ++i) ASSERT_TRUE(i == survivor || rig_.start(i).ok());
    for (size_t i = 0; i < rig_.size(); ++i) {
      if (i == survivor) continue;
      ASSERT_TRUE(wait([&] { return rig_.member(i).removed; }));
      rig_.kill(i);
    }
  }

  // All founders but one lose their disks while that one is away. The follower may instead have been cut off
  // since before the first election, and so remember every log as empty.
  void wipe_founders() {
    const bool has_stale_founder = dice_.chance(500'000);
    if (has_stale_founder) {
      ASSERT_NO_FATAL_FAILURE(found_again_without_follower());
    }
    start_writers(4, 100, 100 * kMs);
    stop_writers();
    ASSERT_FALSE(acknowledged_.empty());
    const size_t survivor = has_stale_founder || dice_.chance(500'000) ? leader_ : follower_;
    std::vector<size_t> others;
    for (size_t i = 0; i < rig_.size(); ++i) {
      if (i != survivor) others.push_back(i);
      if (i != survivor && !absent_.contains(i)) rig_.kill(i);
    }
    rig_.net.unblock_all();
    // The entries that waited on this link must not reach the empty follower.
    if (has_stale_founder) rig_.net.block(rig_.member(survivor).name, rig_.member(follower_).name);
    const uint64_t absence = dice_.below(3);
    if (absence == 0) rig_.kill(survivor);
    if (absence == 1) rig_.member(survivor).machine->pause();
    if (absence == 2) isolate(survivor);
    for (const size_t i : others) {
      if (!rig_.member(i).running()) wipe_and_start(i);
      rig_.time.run_for(dice_.below(kSecond));
    }
    absent_.clear();
    const auto is_founded_again = [&] {
      return std::ranges::any_of(others, [&](size_t i) { return replica(i).storage().raft->is_leader(); });
    };
    ASSERT_FALSE(rig_.time.run_until(is_founded_again, dice_.between(3, 20) * kSecond));

    // The cure of the manual.
    if (absence == 1) rig_.member(survivor).machine->resume();
    for (size_t i = 0; i < rig_.size(); ++i) {
      if (rig_.member(i).running()) rig_.kill(i);
    }
    rig_.member(survivor).options.force_new_cluster = true;
    ASSERT_TRUE(rig_.start(survivor).ok());
    ASSERT_TRUE(rig_.run_until_ready());
    start_writers(4, 100, 100 * kMs);
  }

  void move_directories_away_and_back() {
    start_writers(4, 100, 100 * kMs);
    for (int round = 0; round < 8; ++round) {
      server::LogAppender& appender =
          *replica(round == 0 ? leader_ : dice_.below(rig_.size())).replication().appender;
      appender.set_directory_error(appender.directory_error().empty() ? "gone" : "");
      ASSERT_TRUE(round != 0 || wait([&] { return rig_.leader() != leader_; }));
      rig_.time.run_for(dice_.below(2 * kSecond));
    }
    for (size_t i = 0; i < rig_.size(); ++i) replica(i).replication().appender->set_directory_error("");
  }

  void lose_the_leaders_large_packets() {
    start_writers(3, 4000, 400 * kMs);
    const auto limit_packets = [&](uint64_t bytes) {
      for (size_t i = 0; i < rig_.size(); ++i)
        rig_.net.direction(rig_.member(leader_).name, rig_.member(i).name).largest_chunk = bytes;
    };
    limit_packets(1400);
    ASSERT_TRUE(wait([&] { return rig_.leader() != leader_ && rig_.leader() != rig_.size(); }));
    EXPECT_NE(logs().find("stepping down as leader"), std::string::npos);
    limit_packets(UINT64_MAX);
    rig_.time.run_for(10 * kSecond);  // for the connections that are stuck to be replaced
  }

  void write_a_large_log() {
    constexpr uint64_t kValueBytes = 48 << 10, kRecentBytes = 2 << 20;
    const auto write_bytes = [&](uint64_t bytes) {
      const size_t target = acknowledged_.size() + bytes / kValueBytes;
      return wait([&] { return acknowledged_.size() >= target; });
    };
    absent_.insert(follower_);
    isolate(follower_);
    start_writers(2, kValueBytes, 60 * kMs);
    ASSERT_TRUE(write_bytes(kRecentBytes));
    EXPECT_GT(replica(leader_).storage().raft->log().bytes(), kRecentBytes)
        << "the follower needs these entries";
    rig_.net.unblock_all();
    EXPECT_TRUE(wait([&] { return replica(leader_).storage().raft->log().bytes() <= kRecentBytes; }));
    EXPECT_EQ(replica(follower_).env().metrics->installed_snapshots, 0u);
  }

  void run_hundreds_of_writers() {
    for (size_t i = 0; i < rig_.size(); ++i) rig_.member(i).disk.sync_ns = dice_.between(2, 6) * kMs;
    rig_.member(leader_).machine->turn_ns = 500'000;
    start_writers(500, 20, 0);
    uint64_t largest_batch = 0;
    Index last = replica(leader_).storage().raft->log().last().index;
    ASSERT_TRUE(wait([&] {
      const Index before = std::exchange(last, replica(leader_).storage().raft->log().last().index);
      largest_batch = std::max(largest_batch, last - before);
      return acknowledged_.size() > 2000;
    }));
    EXPECT_GT(largest_batch, 64u);
    const size_t victim = dice_.chance(700'000) ? leader_ : follower_;
    rig_.kill(victim);
    ASSERT_TRUE(wait([&] { return acknowledged_.size() > 3500; }));
  }

 private:
  server::Server& replica(size_t i) { return static_cast<server::Server&>(*rig_.member(i).node); }
  bool wait(const std::function<bool()>& condition) { return rig_.time.run_until(condition, 90 * kSecond); }
  void isolate(size_t member) {
    for (size_t i = 0; i < rig_.size(); ++i) {
      rig_.net.block(rig_.member(member).name, rig_.member(i).name);
      rig_.net.block(rig_.member(i).name, rig_.member(member).name);
    }
  }

  void wipe_and_start(size_t member) {
    rig_.set_disk(member, plugin::make<test::FaultFiles>());
    EXPECT_TRUE(rig_.start(member).ok());
  }
  void found_again_without_follower() {
    for (size_t i = 0; i < rig_.size(); ++i) rig_.kill(i);
    for (size_t i = 0; i < rig_.size(); ++i) {
      rig_.member(i).options.early_first_election = false;
      wipe_and_start(i);
    }
    ASSERT_TRUE(wait([&] {
      for (size_t i = 0; i < rig_.size(); ++i) {
        const server::Replication& parts = replica(i).replication();
        if (parts.cluster->connected_voters(UINT64_MAX) < rig_.size() ||
            !parts.vote_guard->missing_founders().empty())
          return false;
      }
      return true;
    }));
    absent_.insert(follower_);
    isolate(follower_);
    ASSERT_TRUE(wait([&] { return rig_.leader() != rig_.size() && rig_.member(rig_.leader()).ready; }));
    leader_ = rig_.leader();
  }

  void start_writers(size_t count, size_t value_bytes, uint64_t max_pause_ns) {
    value_.assign(value_bytes, 'v');
    max_pause_ns_ = max_pause_ns;
    is_writing_ = true;
    for (writers_ = 0; writers_ < count; ++writers_) write();
    rig_.time.run_for(5 * max_pause_ns);
  }
  void stop_writers() {
    is_writing_ = false;
    EXPECT_TRUE(wait([&] { return writers_ == 0; }));
    rig_.time.run_for(2 * kSecond);
  }
  void write() {
    size_t member = dice_.below(rig_.size());
    while (!rig_.member(member).running() || absent_.contains(member)) member = (member + 1) % rig_.size();
    const std::string key = "k" + std::to_string(++keys_);
    const auto call = rig_.client().call(rig_.member(member).client_url, "/etcdserverpb.KV/Put",
                                         api::PutRequest{.key = key, .value = value_}, 10 * kSecond);
    call->on_over = [this, key, call = call.get()] {
      wire::Arena arena;
      if (call->ok()) acknowledged_[key] = call->reply<api::PutResponse>(arena).header->revision;
      test::Machine& client = rig_.client_machine();
      client.at(client.now() + (call->ok() ? dice_.between(0, max_pause_ns_) : 100 * kMs), [this] {
        if (is_writing_) return write();
        --writers_;
      });
    };
  }

  void check_contents(size_t member) {
    EXPECT_EQ(rig_.member(member).fatal, "");
    EXPECT_FALSE(rig_.member(member).removed);
    const auto call = rig_.call(member, "/etcdserverpb.KV/Range",
                                api::RangeRequest{.key = "k", .range_end = "l", .keys_only = true});
    ASSERT_TRUE(call->ok()) << call->text;
    wire::Arena arena;
    std::map<std::string_view, int64_t> found;
    const auto response = call->reply<api::RangeResponse>(arena);
    for (const api::KeyValue& kv : response.kvs) {
      ASSERT_EQ(kv.version, 1) << kv.key << " was written twice";
      found[kv.key] = kv.mod_revision;
    }
    for (const auto& [key, revision] : acknowledged_) ASSERT_EQ(found[key], revision) << key;
    EXPECT_EQ(replica(member).state().store().state_hash(),
              replica(rig_.leader()).state().store().state_hash());
  }

  test::Dice dice_;
  size_t leader_ = 0, follower_ = 0, writers_ = 0;
  uint64_t keys_ = 0, max_pause_ns_ = 0;
  bool is_writing_ = false;
  std::string value_;
  std::set<size_t> absent_;  // get no writes
  std::map<std::string, int64_t> acknowledged_;
  test::ClusterRig rig_;  // last: calls end with it
};

void run_seeds(void (Scenario::*body)()) {
  const char* usual = !test::env_or("QUORATE_SOAK", "").empty() ? "400" : test::kSanitized ? "4" : "20";
  const uint64_t first = std::stoull(test::env_or("QUORATE_SEED", "1"));
  const uint64_t count = std::stoull(test::env_or("QUORATE_SIM_SEEDS", usual));
  for (uint64_t seed = first; seed < first + count; ++seed) {
    Scenario scenario(seed);
    scenario.run(body);
    ASSERT_FALSE(testing::Test::HasFailure()) << "QUORATE_SEED=" << seed << "\n" << scenario.logs();
  }
}

TEST(Scenarios, ARunningMemberThatIsRemovedStops) { run_seeds(&Scenario::remove_running_member); }
TEST(Scenarios, OldMembersStopBesideAForcedCluster) { run_seeds(&Scenario::force_new_cluster); }
TEST(Scenarios, WipedFoundersFoundNoSecondHistory) { run_seeds(&Scenario::wipe_founders); }
TEST(Scenarios, MembersResumeWhenTheirDirectoriesReturn) {
  run_seeds(&Scenario::move_directories_away_and_back);
}
TEST(Scenarios, ALeaderThatCommitsNothingResigns) { run_seeds(&Scenario::lose_the_leaders_large_packets); }
TEST(Scenarios, ALargeLogIsTrimmedOnceNoMemberNeedsIt) { run_seeds(&Scenario::write_a_large_log); }
TEST(Scenarios, HundredsOfWritersShareBatchesAndSurviveACrash) {
  run_seeds(&Scenario::run_hundreds_of_writers);
}

}  // namespace
}  // namespace quorate::sim::scenarios
