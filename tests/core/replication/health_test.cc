// What a member does in each condition, and how MemberHealth arrives at the facts.
#include "fixture.h"

namespace quorate::server {
namespace {

namespace rules = health_rules;

std::string actions(const rules::Facts& f, const rules::LeaderFacts& l) {
  const std::pair<bool, const char*> all[] = {
      {rules::admit_write(f) == rules::Admission::kBusy, "delays writes"},
      {rules::admit_write(f) == rules::Admission::kNoSpace, "refuses writes"},
      {rules::admit_write(f) == rules::Admission::kStopped, "stops"},
      {rules::must_pause_apply(f), "pauses apply"},
      {!rules::may_delay_acks(f), "acks at once"},
      {rules::must_proxy(f), "proxies"},
      {rules::must_end_calls(f), "ends calls"},
      {rules::must_refuse_streams(f), "refuses streams"},
      {rules::must_proxy(f) && !rules::is_unready(f), "stays ready"},
      {!rules::may_campaign(f), "never campaigns"},
      {rules::declines_leadership(f), "declines"},
      {rules::must_pause_leases(f, l), "pauses leases"},
      {rules::transfer_reason(f, l) == rules::TransferReason::kSlowDisk, "transfers for speed"},
      {rules::transfer_reason(f, l) == rules::TransferReason::kFullDisk, "transfers for space"},
      {rules::must_resign(f, l), "resigns"}};
  std::string text;
  for (const auto& [holds, name] : all) {
    if (holds) text.append(text.empty() ? "" : ", ").append(name);
  }
  return text;
}

TEST(HealthRules, EachConditionHasItsActions) {
  struct Row {
    const char* condition;
    rules::Facts facts;
    rules::LeaderFacts leader_facts;
    const char *as_follower, *as_leader;  // null: the condition cannot hold
  };
  const rules::Facts blocked{.disk_is_blocked = true}, slow{.disk_is_blocked = true, .disk_is_slow = true};
  const rules::Facts sick{.disk_is_blocked = true, .disk_is_sick = true};
  const rules::LeaderFacts faster{.has_faster_successor = true, .has_faster_majority = true};
  const auto commit_waits = [](uint64_t ns, uint64_t bytes = 0, bool others_can_elect = true) {
    return rules::LeaderFacts{.others_can_elect = others_can_elect,
                              .has_uncommitted = true,
                              .has_unapplied = true,
                              .commit_wait_ns = ns,
                              .entry_bytes = bytes};
  };
  // clang-format off
  const Row rows[] = {
      {"healthy", {}, {}, "", ""},
      {"healthy, and the others are faster", {}, faster, "", ""},
      {"an election is under way", {.knows_leader = false}, {}, "", nullptr},
      {"no leader for long", {.knows_leader = false, .is_leaderless = true}, {}, "pauses leases", nullptr},
      {"has just resigned", {.has_just_resigned = true}, {}, "declines", "declines"},

      {"log full", {.log_is_full = true}, {},
       "refuses writes, proxies, refuses streams, never campaigns, declines",
       "refuses writes, never campaigns, declines, transfers for space"},
      {"log full, no leader", {.knows_leader = false, .log_is_full = true}, {},
       "refuses writes, never campaigns, declines", nullptr},
      {"log full, entries uncommitted", {.log_is_full = true}, {.has_uncommitted = true},
       nullptr, "refuses writes, never campaigns, declines"},
      {"engine full", {.engine_is_full = true}, {},
       "acks at once, declines", "refuses writes, acks at once, declines, transfers for space"},
      {"engine full, no successor", {.engine_is_full = true}, {.has_successor = false},
       nullptr, "refuses writes, acks at once, declines"},
      {"engine full, just transferred", {.engine_is_full = true}, {.has_just_transferred = true},
       nullptr, "refuses writes, acks at once, declines"},
      {"engine full, much unsynced", {.engine_is_full = true, .unsynced_is_high = true}, {},
       "refuses writes, acks at once, proxies, refuses streams, declines",
       "refuses writes, acks at once, declines, transfers for space"},
      {"engine failed", {.engine_has_failed = true}, {}, "stops", "stops"},
      {"much unsynced", {.unsynced_is_high = true}, {}, "", "delays writes"},
      {"unsynced at the limit", {.unsynced_is_high = true, .unsynced_is_at_limit = true}, {},
       "delays writes, pauses apply, never campaigns", "delays writes"},

      {"much log in memory", {.log_memory_is_high = true}, {}, "", ""},
      {"all disks blocked", blocked, {}, "declines", "declines"},
      {"a hiccup, a majority is faster", slow, faster, "declines", "declines"},
      {"disk sick, a minority is faster", sick, {.has_faster_successor = true}, nullptr, "declines"},
      {"disk sick, the faster ones decline", sick, {.has_faster_majority = true}, nullptr, "declines"},
      {"disk sick, a majority is faster", sick, faster, "declines", "declines, transfers for speed"},
      {"disk sick, like the last leader's", sick,
       {.has_faster_successor = true, .has_faster_majority = true, .must_endure_slowness = true}, nullptr, "declines"},
      {"disk blocked, much log in memory", {.log_memory_is_high = true, .disk_is_blocked = true}, {},
       "declines", "delays writes, declines"},
      {"all disks slow, no writes", slow, {}, "declines", "declines"},
      {"all disks slow, writes wait", slow, {.has_unapplied = true}, "declines", "declines, pauses leases"},
      {"disk was just slower than the leader's", {.is_slower_than_leader = true}, {}, "proxies", nullptr},
      {"all disks stalled", {.disk_is_blocked = true, .disk_is_slow = true, .disk_is_stalled = true}, {},
       "declines", "declines"},
      {"only this disk stalled",
       {.disk_is_blocked = true, .disk_is_slow = true, .disk_is_stalled = true, .is_slower_than_leader = true}, {},
       "proxies, ends calls, refuses streams, declines", nullptr},
      {"disk stalled, and the others cannot serve",
       {.disk_is_blocked = true, .disk_is_stalled = true, .is_slower_than_leader = true, .others_can_serve = false}, {},
       "proxies, stays ready, declines", nullptr},

      {"awaits a snapshot", {.awaits_snapshot = true}, {}, "proxies, refuses streams", ""},
      {"state lost", {.state_is_lost = true}, {},
       "acks at once, never campaigns", "acks at once, never campaigns"},

      {"hears no majority", {}, {.hears_majority = false}, nullptr, "pauses leases"},
      {"a commit waits for 1 s", {}, commit_waits(kSec), nullptr, ""},
      {"a commit waits for 9 s", {}, commit_waits(9 * kSec), nullptr, "pauses leases"},
      {"a commit waits for 10 s", {}, commit_waits(10 * kSec), nullptr, "pauses leases, resigns"},
      {"1 MiB waits for 25 s", {}, commit_waits(25 * kSec, 1 << 20), nullptr, "pauses leases"},
      {"a commit waits, and no other can win", {}, commit_waits(60 * kSec, 0, false), nullptr, "pauses leases"},
  };
  // clang-format on
  for (Row row : rows) {
    for (const bool is_leader : {false, true}) {
      const char* expected = is_leader ? row.as_leader : row.as_follower;
      if (expected == nullptr) continue;
      row.facts.is_leader = is_leader;
      EXPECT_EQ(actions(row.facts, row.leader_facts), expected) << row.condition << "; leader: " << is_leader;
    }
  }
}

class MemberHealthTest : public ComponentTest {
 protected:
  void run_for(uint64_t ns, uint64_t delay_of_third_ms = 0) {
    for (const uint64_t end = executor.now() + ns; executor.now() < end;) {
      executor.advance(100 * kMs);
      health.disks().on_report(other, {}, executor.now());
      health.disks().on_report(third, {delay_of_third_ms}, executor.now());
      health.sample_disks();
      health.sample_commits();
      health.sample_members();
    }
  }
};

TEST_F(MemberHealthTest, AFollowerWhoseLogHangsDeclinesThenProxiesThenEndsCalls) {
  follow();
  executor.hold(Lane::kWal);
  replicate(put_entry("a"));
  for (const auto& [ms, expected] : {std::pair(400, ""),
                                     {400, "declines"},
                                     {800, "proxies, declines"},
                                     {2000, "proxies, ends calls, refuses streams, declines"}}) {
    run_for(ms * kMs);
    EXPECT_EQ(actions(health.facts(), {}), expected);
  }
  executor.resume(Lane::kWal);
  run_for(2 * kSec);
  EXPECT_EQ(actions(health.facts(), {}), "");
}

TEST_F(MemberHealthTest, ALeaderWhoseLogHangsTransfersOnlyToAFasterMajority) {
  lead();
  executor.hold(Lane::kWal);
  propose(put_entry("a"));
  submit();
  run_for(1200 * kMs, 1000);
  EXPECT_FALSE(health.wanted_transfer().target);
  run_for(100 * kMs);
  EXPECT_EQ(health.wanted_transfer().target, other) << "it has the longest log";
  health.on_transfer_started();
  EXPECT_FALSE(health.wanted_transfer().target);
  run_for(2 * kSec);
  EXPECT_EQ(health.wanted_transfer().target, other);
}

TEST_F(MemberHealthTest, ABusyEngineIsComparedWithTheOthersEngines) {
  DiskHealth& disks = health.disks();
  const uint64_t began_ns = executor.now();
  for (uint64_t ms = 100; ms <= 3000; ms += 100) {
    const uint64_t now_ns = began_ns + ms * kMs;
    disks.update({.now_ns = now_ns, .engine_write_since_ns = began_ns, .writes_wait_for_engine = ms >= 1500});
    disks.on_report(other, {.engine_write_ms = 1200}, now_ns);
    disks.on_report(third, {.engine_write_ms = 200}, now_ns);
    EXPECT_EQ(disks.is_sick(), ms > 2500) << "only the time that clients wait counts";
  }
  EXPECT_FALSE(disks.is_healthier(other));
  EXPECT_TRUE(disks.is_healthier(third));
}

TEST_F(MemberHealthTest, TheLackOfALeaderIsReportedOnceAfterThreeElectionTimeouts) {
  for (int second = 0; second < 6; ++second) {
    EXPECT_EQ(health.sample_leader(), second == 3);
    EXPECT_EQ(health.is_leaderless(), second >= 3);
    executor.advance(kSec);
  }
  follow();
  EXPECT_FALSE(health.sample_leader());
  EXPECT_FALSE(health.is_leaderless());
}

}  // namespace
}  // namespace quorate::server
