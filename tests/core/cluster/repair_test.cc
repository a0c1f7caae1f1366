// What one member's disk has lost or changed comes back from the others.
#include <algorithm>
#include <map>

#include "core/cluster/rig_test.h"

namespace quorate::test {
namespace {

class RepairTest : public RigTest {
 protected:
  using RigTest::RigTest;
  // Three members with some data, of which one that does not lead has stopped.
  size_t stop_one() {
    start_all();
    for (int i = 0; i < 50; ++i) EXPECT_TRUE(put(i % 3, "k" + std::to_string(i), std::string(100, 'v')));
    rig.time.run_for(8 * kSecond);  // the engine has synced
    const size_t one = (rig.leader() + 1) % 3;
    rig.kill(one);
    return one;
  }
  void heals(size_t one) {
    const plugin::Status started = rig.start(one);
    ASSERT_TRUE(started.ok()) << started.text();
    ASSERT_TRUE(runs_until([&] { return rig.member(one).ready; }, 10 * kSecond)) << rig.logs();
    for (int i = 0; i < 50; ++i)
      EXPECT_EQ(get(one, "k" + std::to_string(i)), std::string(100, 'v')) << last_text;
    // And for good: it counts again, as a voter and after a restart.
    rig.time.run_for(kSecond / 2);
    rig.kill(rig.leader());
    EXPECT_TRUE(put(one, "after", "x")) << last_text << rig.logs();
    rig.kill(one);
    ASSERT_TRUE(rig.start(one).ok());
    ASSERT_TRUE(runs_until([&] { return rig.member(one).ready; })) << rig.logs();
    EXPECT_EQ(get(one, "after"), "x");
  }
  void lose_engine(size_t one) {
    FaultFiles& files = *rig.member(one).files;
    for (const std::string& name : files.names("/data/member")) {
      if (!name.starts_with("log-")) continue;
      ASSERT_TRUE(server::remove_tree(files, "/data/member/" + name).ok());
      files.make_dirs("/data/member/" + name);
    }
  }
  std::string wal_file(size_t one) {
    for (const std::string& name : rig.member(one).files->names("/data/member/wal")) {
      if (name.ends_with(".wal")) return "/data/member/wal/" + name;
    }
    return "";
  }
};

TEST_F(RepairTest, ADamagedLogIsBegunAnew) {
  const size_t one = stop_one();
  // In the middle of a batch that others stand behind.
  rig.member(one).files->flip_bit(wal_file(one), 16384 + 100, 3);
  heals(one);
}

class PairTest : public RepairTest {
 protected:
  PairTest() : RepairTest(2) {}
  // Of a member that has been away for so long that the other one leads no more.
  size_t damage_a_log() {
    start_all();
    for (int i = 0; i < 50; ++i) EXPECT_TRUE(put(i % 2, "k" + std::to_string(i), std::string(100, 'v')));
    const size_t one = 1 - rig.leader();
    rig.kill(one);
    rig.time.run_for(4 * kSecond);
    EXPECT_EQ(rig.leader(), rig.size());
    rig.member(one).files->flip_bit(wal_file(one), 16384 + 100, 3);
    return one;
  }
};

TEST_F(PairTest, WhoHasLostItsLogElectsTheOther) {
  const size_t one = damage_a_log();
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(runs_until([&] { return rig.member(one).ready; }, 10 * kSecond)) << rig.logs();
  for (int i = 0; i < 50; ++i)
    EXPECT_EQ(get(one, "k" + std::to_string(i)), std::string(100, 'v')) << last_text;
}

TEST_F(PairTest, TwoThatHaveLostTheirLogsElectNobody) {
  const size_t other = 1 - damage_a_log();
  rig.kill(other);
  rig.member(other).files->flip_bit(wal_file(other), 16384 + 100, 3);
  rig.start_all();
  EXPECT_FALSE(runs_until([&] { return rig.leader() != rig.size(); })) << rig.logs();
}

// What no longer says who wrote it.
class SilentLogTest : public RepairTest {
 protected:
  FaultFiles& files(size_t one) { return *rig.member(one).files; }
  void lose_headers(size_t one) {
    const std::string path = wal_file(one);
    std::string bytes = files(one).get(path);
    ASSERT_FALSE(bytes.empty());
    std::fill_n(bytes.begin(), 8192, '\0');
    files(one).put(path, {bytes.data(), bytes.size()});
  }
  void lose_segments(size_t one) {
    while (!wal_file(one).empty()) ASSERT_TRUE(files(one).remove(wal_file(one).c_str()).ok());
  }
  // Refuses, says so, and leaves everything as it is.
  void refuses(size_t one, const std::string& why) {
    const auto before = contents(one);
    const plugin::Status started = rig.start(one);
    EXPECT_EQ(started.code(), plugin::Code::kCorruption) << started.text();
    const std::string text = started.text();
    EXPECT_NE(text.find(why), std::string::npos) << text;
    EXPECT_NE(text.find("nothing was changed"), std::string::npos) << text;
    EXPECT_TRUE(contents(one) == before);
  }
  size_t start_alone() {
    rig.member(0).options.initial_cluster.resize(1);
    EXPECT_TRUE(rig.start(0).ok());
    EXPECT_TRUE(rig.run_until_ready());
    EXPECT_TRUE(put(0, "k", "v"));
    rig.time.run_for(8 * kSecond);
    rig.kill(0);
    return 0;
  }

 private:
  std::map<std::string, std::string> contents(size_t one) {
    std::map<std::string, std::string> all;
    for (const char* folder : {"/data/member", "/log"}) {
      for (const std::string& name : files(one).names(folder)) {
        const std::string path = std::string(folder) + "/" + name;
        all[path] = files(one).get(path);
        for (const std::string& inner : files(one).names(path))
          all[path + "/" + inner] = files(one).get(path + "/" + inner);
      }
    }
    std::erase_if(all, [](const auto& file) { return file.second.empty(); });
    return all;
  }
};

TEST_F(SilentLogTest, ItsFirstPageIsGone) {
  const size_t one = stop_one();
  lose_headers(one);
  heals(one);
}

TEST_F(SilentLogTest, ItIsCutShort) {
  const size_t one = stop_one();
  const std::string path = wal_file(one);
  const std::string front = files(one).get(path).substr(0, 8192);
  files(one).put(path, {front.data(), front.size()});
  heals(one);
}

TEST_F(SilentLogTest, ItIsEmpty) {
  const size_t one = stop_one();
  files(one).put(wal_file(one), {});
  heals(one);
}

TEST_F(SilentLogTest, ItIsGone) {
  const size_t one = stop_one();
  lose_segments(one);
  heals(one);
}

TEST_F(SilentLogTest, ItsDirectoryIsGone) {
  const size_t one = stop_one();
  ASSERT_TRUE(server::remove_tree(files(one), "/data/member/wal").ok());
  heals(one);
}

// The next member may be lost a moment after its snapshot has come. When the leader next says something to it
// decides what it does first.
TEST_F(SilentLogTest, WhoHasLostItVotesOnceItsStateIsThere) {
  start_all();
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(put(0, "k" + std::to_string(i), std::string(50'000, 'v')));
  for (uint64_t ms = 0; ms < 100; ms += 10) {
    SCOPED_TRACE(ms);
    rig.time.run_for(8 * kSecond);
    const size_t leader = rig.leader(), one = (leader + 1) % 3;
    rig.kill(one);
    lose_segments(one);
    rig.time.run_for(ms * kSecond / 1000);
    auto& way = rig.net.direction(rig.member(leader).name, rig.member(one).name);
    way.bytes_per_second = 500'000;
    ASSERT_TRUE(rig.start(one).ok());
    ASSERT_TRUE(runs_until([&] { return rig.member(one).ready; }, 3 * kSecond)) << rig.logs();
    way = {};
    rig.time.run_for(kSecond / 5);
    rig.kill(leader);
    ASSERT_TRUE(put(one, "after", std::to_string(ms))) << last_text << rig.logs();
    ASSERT_TRUE(rig.start(leader).ok());
    ASSERT_TRUE(runs_until([&] { return rig.member(leader).ready; })) << rig.logs();
  }
}

// The power fails at any point of the repair.
TEST_F(SilentLogTest, ItIsBegunAnewOnce) {
  const size_t one = stop_one();
  lose_segments(one);
  const auto lost = files(one).clone();
  for (uint64_t operation = 1, whole = 0; whole < 10; ++operation) {
    SCOPED_TRACE(operation);
    rig.set_disk(one, lost->clone());
    files(one).fail_power_at(operation);
    whole += rig.start(one).ok();
    rig.power_cut(one, PowerCut::random(operation));
    ASSERT_TRUE(rig.start(one).ok());
    ASSERT_TRUE(runs_until([&] { return rig.member(one).ready; }, 10 * kSecond)) << rig.logs();
    ASSERT_EQ(get(one, "k7"), std::string(100, 'v')) << last_text;
    rig.kill(one);
  }
}

TEST_F(SilentLogTest, TheRecordOfAnotherMemberIsNotBelieved) {
  const size_t one = stop_one(), other = (one + 1) % 3;
  const std::string record = "/data/member/identity", foreign = files(other).get(record);
  ASSERT_FALSE(foreign.empty());
  files(one).put(record, {foreign.data(), foreign.size()});
  lose_segments(one);
  refuses(one, "there is no write-ahead log in /data/member/wal");
}

TEST_F(SilentLogTest, ADamagedRecordIsNotBelieved) {
  const size_t one = stop_one();
  const auto whole = files(one).clone();
  files(one).flip_bit("/data/member/identity", 9, 1);
  lose_headers(one);
  refuses(one, "both copies of the segment header are damaged");
  // The log is right, and mends it.
  rig.set_disk(one, whole);
  files(one).flip_bit("/data/member/identity", 9, 1);
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(runs_until([&] { return rig.member(one).ready; })) << rig.logs();
  rig.kill(one);
  lose_headers(one);
  heals(one);
}

// Who has been alone at its last start is not any more.
TEST_F(SilentLogTest, TheRecordKnowsWhoHasJoined) {
  start_alone();
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_TRUE(rig.run_until_ready());
  for (int i = 0; i < 2; ++i) {
    const size_t fresh = add(false, 0);
    ASSERT_NE(added, 0u) << last_text;
    ASSERT_TRUE(rig.start(fresh).ok());
    ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
    rig.time.run_for(6 * kSecond);
  }
  rig.kill(0);
  lose_segments(0);
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_TRUE(runs_until([&] { return rig.member(0).ready; }, 10 * kSecond)) << rig.logs();
  EXPECT_EQ(get(0, "k"), "v");
}

// It may be where it always was, and nobody has said so.
TEST_F(SilentLogTest, ALogThatIsElsewhereIsNotLost) {
  for (size_t i = 0; i < 3; ++i) {
    files(i).make_dirs("/log");
    rig.member(i).options.wal_directory = "/log";
  }
  const size_t one = stop_one();
  const auto whole = files(one).clone();
  rig.member(one).options.wal_directory.clear();
  refuses(one, "The log is in /log: give --wal-dir");
  rig.member(one).options.wal_directory = "/log";
  ASSERT_TRUE(server::remove_tree(files(one), "/log").ok());
  files(one).make_dirs("/log");
  refuses(one, "is its disk mounted?");
  rig.set_disk(one, whole);
  heals(one);
}

// Nobody is left to learn from, and an empty store is no store to go on with.
TEST_F(SilentLogTest, WhoHasLostItIsNotForcedToGoOnWithNothing) {
  const size_t one = stop_one();
  for (size_t i = 0; i < 3; ++i) {
    if (rig.member(i).running()) rig.kill(i);
  }
  lose_segments(one);
  ASSERT_TRUE(rig.start(one).ok());
  rig.time.run_for(kSecond);
  rig.kill(one);
  rig.member(one).options.force_new_cluster = true;
  const plugin::Status started = rig.start(one);
  EXPECT_EQ(started.code(), plugin::Code::kInvalid) << started.text();
}

TEST_F(SilentLogTest, WhoIsAloneRefuses) {
  const size_t one = start_alone();
  const auto whole = files(one).clone();
  lose_headers(one);
  refuses(one, "both copies of the segment header are damaged");
  rig.set_disk(one, whole->clone());
  lose_segments(one);
  refuses(one, "there is no write-ahead log in /data/member/wal");
  rig.set_disk(one, whole);
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(rig.run_until_ready());
  EXPECT_EQ(get(one, "k"), "v");
}

// Until the others have answered, everything that was there can still be looked at.
TEST_F(RepairTest, WhatWasDamagedIsKeptUntilTheStateIsWhole) {
  const size_t one = stop_one();
  rig.member(one).files->flip_bit(wal_file(one), 16384 + 100, 3);
  for (size_t i = 0; i < 3; ++i) {
    if (rig.member(i).running()) rig.kill(i);
  }
  ASSERT_TRUE(rig.start(one).ok());
  rig.time.run_for(3 * kSecond);
  auto damaged = [&] {
    size_t count = 0;
    for (const char* folder : {"/data/member", "/data/member/wal"}) {
      for (const std::string& name : rig.member(one).files->names(folder))
        count += name.ends_with(".damaged");
    }
    return count;
  };
  EXPECT_GE(damaged(), 2u) << "the engine's directory and the log";
  for (size_t i = 0; i < 3; ++i) {
    if (i == one) continue;
    ASSERT_TRUE(rig.start(i).ok());
  }
  ASSERT_TRUE(runs_until([&] { return rig.member(one).ready && damaged() == 0; })) << rig.logs();
  EXPECT_EQ(get(one, "k7"), std::string(100, 'v'));
}

// Its removal was not on the disk yet when the power went.
TEST_F(RepairTest, WhatWasDamagedDoesNotStayWhenItComesBack) {
  const size_t one = stop_one();
  ASSERT_TRUE(rig.member(one).files->make_dir("/data/member/log-0000000000000001.damaged").ok());
  ASSERT_TRUE(rig.start(one).ok());
  EXPECT_TRUE(runs_until([&] {
    const auto names = rig.member(one).files->names("/data/member");
    return std::none_of(names.begin(), names.end(),
                        [](const std::string& n) { return n.ends_with(".damaged"); });
  })) << rig.logs();
}

// Serializable reads may be old, but not older than what the member had when it went.
TEST_F(RepairTest, WhoComesBackSaysNothingOlderThanBefore) {
  const size_t one = stop_one();
  rig.member(one).files->flip_bit(wal_file(one), 16384 + 100, 3);
  ASSERT_TRUE(rig.start(one).ok());
  std::string got;
  do got = get(one, "k7", true);
  while (last_text == "etcdserver: leader changed");  // the snapshot came in between: a client asks again
  EXPECT_EQ(got, std::string(100, 'v')) << last_text;
  rig.time.run_for(3 * kSecond);
  for (size_t i = 0; i < 3; ++i) rig.kill(i);
  ASSERT_TRUE(rig.start(one).ok());
  EXPECT_EQ(get(one, "k7", true), std::string(100, 'v')) << "nobody else is there: " << last_text;
  EXPECT_EQ(get(one, "k7"), "") << "there is no majority";
}

// The engine is behind the log after a crash, and who is alone does not know how much of the log is
// committed.
TEST_F(RepairTest, WhoIsLeftAloneByACrashSaysNothingOlderEither) {
  start_all();
  rig.time.run_for(kSecond);
  ASSERT_TRUE(put(0, "key", "value")) << last_text;
  rig.time.run_for(kSecond / 10);
  for (size_t i = 0; i < 3; ++i) rig.power_cut(i, PowerCut::keep_none());
  ASSERT_TRUE(rig.start(0).ok());
  EXPECT_EQ(get(0, "key", true), "");
  EXPECT_EQ(last_text, "etcdserver: no leader");
  ASSERT_TRUE(rig.start(1).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(get(0, "key", true), "value") << last_text;
}

// It may have voted already, and nobody has told it yet what it had promised.
TEST_F(RepairTest, WhoLostItsLogVotesForNobodyFromTheFirstMoment) {
  const size_t one = stop_one();
  rig.member(one).files->flip_bit(wal_file(one), 16384 + 100, 3);
  for (size_t i = 0; i < 3; ++i) {
    if (rig.member(i).running()) rig.kill(i);
  }
  ASSERT_TRUE(rig.start(one).ok());
  rig.time.run_for(kSecond / 1000);  // less than a tick
  raft::RaftCore& core = *server(one).storage().raft;
  MemberId other;
  for (const auto& [id, info] : server(one).state().membership.members()) {
    if (id != server(one).state().membership.self) other = MemberId(id);
  }
  const Term next = core.term() + 1;
  core.step(other, raft::VoteRequest{next, Index(1000), core.term(), true});
  EXPECT_EQ(core.term(), next) << "the request was looked at";
  EXPECT_EQ(core.hard_state().vote, MemberId());
}

// A leader has stood still, and does not know that it is over. The follower that voted for the next one has
// forgotten that, and hears the old one first: the two would be a majority.
TEST_F(RepairTest, WhoForgotItsVoteTakesNothingFromTheLeaderBefore) {
  start_all();
  for (int i = 0; i < 50; ++i) ASSERT_TRUE(put(i % 3, "k" + std::to_string(i), std::string(100, 'v')));
  rig.time.run_for(8 * kSecond);
  const size_t before = rig.leader();
  rig.member(before).machine->pause();
  ASSERT_TRUE(runs_until([&] { return rig.leader() != before; })) << rig.logs();
  const size_t now = rig.leader(), one = 3 - before - now;
  ASSERT_TRUE(put(now, "newer", "x")) << last_text;

  const std::string names[] = {rig.member(before).name, rig.member(now).name, rig.member(one).name};
  rig.kill(one);
  rig.member(one).files->flip_bit(wal_file(one), 16384 + 100, 3);
  rig.net.block(names[0], names[1]);
  rig.net.block(names[1], names[0]);
  rig.net.direction(names[1], names[2]).more_delay_ns = rig.net.direction(names[2], names[1]).more_delay_ns =
      kSecond / 12;
  rig.member(before).machine->resume();
  ASSERT_TRUE(rig.start(one).ok());
  const auto write =
      rig.call(before, "/etcdserverpb.KV/Put", api::PutRequest{.key = "older", .value = "x"}, 2 * kSecond);
  EXPECT_FALSE(write->ok()) << "a leader that is over has committed something\n" << rig.logs();

  rig.net.unblock_all();
  ASSERT_TRUE(runs_until([&] { return rig.member(one).ready && rig.leader() != rig.size(); })) << rig.logs();
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(get(i, "newer"), "x") << last_text << rig.logs();
}

// An older copy of the log came back, or its end is gone: the engine beside it knows more. With a member that
// lacks the same, it must not be a majority.
TEST_F(RepairTest, WhoseEngineIsAheadOfItsLogVotesForNobody) {
  start_all();
  ASSERT_TRUE(put(0, "a", "1"));
  rig.time.run_for(8 * kSecond);
  const size_t leader = rig.leader(), one = (leader + 1) % 3, late = (leader + 2) % 3;
  const std::string path = wal_file(one), before = rig.member(one).files->get(path);
  rig.kill(late);
  ASSERT_TRUE(put(leader, "newer", "x")) << last_text;
  rig.time.run_for(8 * kSecond);  // the engine has synced
  rig.kill(one);
  rig.kill(leader);
  rig.member(one).files->put(path, {before.data(), before.size()});
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(rig.start(late).ok());
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(rig.leader(), rig.size()) << "what was acknowledged is lost\n" << rig.logs();
  ASSERT_TRUE(rig.start(leader).ok());
  ASSERT_TRUE(runs_until([&] { return rig.member(one).ready && rig.member(late).ready; })) << rig.logs();
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(get(i, "newer"), "x") << last_text << rig.logs();
}

// Nobody else can tell what it has promised: the leader alone needs it, and its word is enough.
TEST_F(RepairTest, WhoLostItsLogGoesOnWithTheLeaderAlone) {
  const size_t one = stop_one();
  const size_t leader = rig.leader(), dead = 3 - leader - one;
  rig.member(one).files->flip_bit(wal_file(one), 16384 + 100, 3);
  rig.member(dead).machine->pause();
  ASSERT_TRUE(rig.start(one).ok());
  EXPECT_TRUE(put(leader, "after", "x")) << last_text << rig.logs();
  EXPECT_TRUE(runs_until([&] { return rig.member(one).ready; }, 3 * kSecond)) << rig.logs();
  EXPECT_EQ(rig.leader(), leader);
}

// Its new log says that it relearns, and it has a snapshot already: it must ask once more what it had
// promised.
TEST_F(RepairTest, WhoStopsWhileItRelearnsVotesAgain) {
  const size_t one = stop_one();
  rig.member(one).files->flip_bit(wal_file(one), 16384 + 100, 3);
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(runs_until([&] { return !server(one).storage().raft->config().voters.empty(); })) << rig.logs();
  rig.time.run_for(kSecond / 500);  // it is on the disk; less than a tick
  ASSERT_TRUE(server(one).replication().vote_guard->is_recovering());
  rig.kill(one);
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(runs_until([&] { return rig.member(one).ready; })) << rig.logs();
  EXPECT_TRUE(runs_until([&] { return !server(one).replication().vote_guard->is_recovering(); }, 5 * kSecond))
      << rig.logs();
  rig.kill(rig.leader());
  EXPECT_TRUE(put(one, "after", "x")) << last_text << rig.logs();
}

TEST_F(RepairTest, ALostEngineIsFilledFromTheOthers) {
  const size_t one = stop_one();
  lose_engine(one);
  heals(one);
}

// A member that loses its engine again and again is never offered what was made for another one before its
// own log begins.
TEST_F(RepairTest, ASnapshotFitsTheLogOfWhoAsks) {
  start_all();
  const size_t leader = rig.leader(), one = (leader + 1) % 3, other = (leader + 2) % 3;
  auto comes_back = [&](size_t i, const std::function<void()>& damage) {
    for (int n = 0; n < 50; ++n) ASSERT_TRUE(put(leader, "k" + std::to_string(n), std::string(100, 'v')));
    rig.time.run_for(kSecond / 2);
    rig.kill(i);
    damage();
    ASSERT_TRUE(rig.start(i).ok());
    ASSERT_TRUE(runs_until([&] { return rig.member(i).ready; }, 3 * kSecond)) << rig.logs();
    ASSERT_EQ(rig.leader(), leader);
  };
  for (size_t i : {one, other})  // so that their logs begin behind a snapshot
    comes_back(i, [&] { rig.member(i).files->flip_bit(wal_file(i), 16384 + 100, 3); });
  rig.time.run_for(20 * kSecond);
  for (size_t i : {other, one, one, one}) {
    comes_back(i, [&] { lose_engine(i); });
    if (HasFatalFailure()) return;
  }
}

TEST_F(RepairTest, ASnapshotMayTakeItsTime) {
  start_all();
  const size_t leader = rig.leader(), one = (leader + 1) % 3;
  for (int i = 0; i < 120; ++i)
    ASSERT_TRUE(put(leader, "large" + std::to_string(i), std::string(50'000, 'v'))) << last_text;
  auto comes_back = [&](uint64_t patience) {
    ASSERT_TRUE(rig.start(one).ok());
    ASSERT_TRUE(runs_until([&] { return rig.member(one).ready; }, patience)) << rig.logs();
  };
  rig.time.run_for(8 * kSecond);
  rig.kill(one);
  rig.member(one).files->flip_bit(wal_file(one), 16384 + 100, 3);  // so that its log begins behind a snapshot
  comes_back(10 * kSecond);
  rig.time.run_for(20 * kSecond);
  rig.kill(one);
  lose_engine(one);
  rig.net.direction(rig.member(leader).name, rig.member(one).name).bytes_per_second = 50'000;
  const uint64_t began = rig.time.now();
  comes_back(200 * kSecond);
  EXPECT_GT(rig.time.now() - began, 45 * kSecond) << "this is about a long one";
  EXPECT_EQ(rig.logs().find("the handshake stream ended", rig.logs().rfind("fetching a snapshot")),
            std::string::npos)
      << rig.logs();
}

TEST_F(RepairTest, ASnapshotComesFromWhoLeads) {
  start_all();
  const size_t leader = rig.leader(), one = (leader + 1) % 3, other = (leader + 2) % 3;
  for (int i = 0; i < 60; ++i)
    ASSERT_TRUE(put(leader, "large" + std::to_string(i), std::string(50'000, 'v'))) << last_text;
  auto loses = [&](const std::function<void()>& damage) {
    rig.time.run_for(8 * kSecond);
    rig.kill(one);
    damage();
    ASSERT_TRUE(rig.start(one).ok());
  };
  loses([&] { rig.member(one).files->flip_bit(wal_file(one), 16384 + 100, 3); });
  ASSERT_TRUE(runs_until([&] { return rig.member(one).ready; })) << rig.logs();
  rig.net.direction(rig.member(leader).name, rig.member(one).name).bytes_per_second = 130'000;
  loses([&] { lose_engine(one); });
  rig.time.run_for(3 * kSecond);
  ASSERT_FALSE(rig.member(one).ready);
  rig.kill(leader);
  EXPECT_TRUE(runs_until([&] { return rig.member(one).ready; }, 10 * kSecond)) << rig.logs();
  EXPECT_EQ(rig.leader(), other);
  EXPECT_EQ(get(one, "large7").size(), 50'000u) << last_text;
}

// One member comes to another result than the two others. It says so, serves nobody, and takes their state.
TEST_F(RepairTest, AMemberThatDivergedSaysSoAndComesBack) {
  start_all();
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(put(0, "k" + std::to_string(i), "v"));
  const size_t one = rig.leader(), other = (one + 1) % 3;
  auto health = rig.client().open(rig.member(one).client_url, "/grpc.health.v1.Health/Watch");
  health->send(api::HealthCheckRequest{});
  health->half_close();
  ASSERT_TRUE(runs_until([&] { return health->messages.size() == 1; }));
  const Index last = server(one).state().store().applied();
  node(one).self_check().applied(last, server(one).state().store().state_hash() ^ 1);
  ASSERT_TRUE(runs_until([&] { return !server(one).status().is_state_good(); })) << rig.logs();
  (void)get(one, "k1");
  EXPECT_EQ((api::RpcError{last_code, last_text}), server::member_is_repairing());
  auto status = ask<api::StatusResponse>(one, "/etcdserverpb.Maintenance/Status", api::StatusRequest{});
  ASSERT_FALSE(status.errors.empty());
  EXPECT_NE(status.errors[status.errors.size() - 1].find("alarm:CORRUPT"), std::string_view::npos);
  const char* alarm = "/etcdserverpb.Maintenance/Alarm";
  EXPECT_EQ(ask<api::AlarmResponse>(one, alarm, api::AlarmRequest()).alarms.size(), 1u);
  (void)ask<api::AlarmResponse>(one, alarm,
                                api::AlarmRequest{.action = api::AlarmRequest::AlarmAction::kDeactivate});
  EXPECT_EQ((api::RpcError{last_code, last_text}), server::member_is_repairing())
      << "it cannot do that, and must not say that it has (simulator, seed 1072850)";
  EXPECT_EQ(get(other, "k1"), "v") << "the majority serves on: " << last_text;
  ASSERT_TRUE(runs_until([&] { return server(one).status().is_state_good(); }, 10 * kSecond)) << rig.logs();
  EXPECT_EQ(get(one, "k1"), "v") << last_text;
  EXPECT_NE(rig.leader(), one);
  using Serving = api::HealthCheckResponse::ServingStatus;
  ASSERT_EQ(health->messages.size(), 3u);
  for (size_t i = 0; i < 3; ++i) {
    wire::Arena bytes;
    EXPECT_EQ(health->reply<api::HealthCheckResponse>(bytes, i).status,
              i == 1 ? Serving::kNotServing : Serving::kServing);
  }
}

// While the others cannot follow it, nobody takes the lead from it. It tries again.
TEST_F(RepairTest, ALeaderWithoutAStateGivesWayInTheEnd) {
  start_all();
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(put(0, "k" + std::to_string(i), "v"));
  const size_t one = rig.leader();
  rig.time.run_for(kSecond);
  const Index last = server(one).state().store().applied();
  auto speed = [&](uint64_t bytes_per_second) {
    for (size_t i = 0; i < 3; ++i)
      rig.net.direction(rig.member(one).name, rig.member(i).name).bytes_per_second = bytes_per_second;
  };
  speed(10'000);
  const std::string large(50'000, 'v');
  const auto write = rig.client().call(rig.member(one).client_url, "/etcdserverpb.KV/Put",
                                       api::PutRequest{.key = "later", .value = large}, 10 * kSecond);
  ASSERT_TRUE(runs_until([&] { return server(one).storage().raft->log().last().index > last; }))
      << write->text;
  node(one).self_check().applied(last, server(one).state().store().state_hash() ^ 1);
  ASSERT_TRUE(runs_until([&] { return !server(one).status().is_state_good(); })) << rig.logs();
  rig.time.run_for(kSecond + kSecond / 2);
  ASSERT_EQ(rig.leader(), one) << "nobody has everything";
  speed(0);
  EXPECT_TRUE(runs_until([&] { return server(one).status().is_state_good(); }, 10 * kSecond)) << rig.logs();
  EXPECT_NE(rig.leader(), one);
}

// An engine says that it has written what it has dropped, and nobody reads it.
class SwallowTest : public RepairTest {
 protected:
  // Some changes of which that member's engine makes only a part.
  void swallow(size_t one) {
    EngineLies& lies = rig.member(one).lies;
    for (int i = 0; i < 20; ++i) ASSERT_TRUE(put(one, "k" + std::to_string(i), "old"));
    lies.lost_writes = 300'000;
    for (int i = 0; i < 30; ++i) ASSERT_TRUE(put(one, "k" + std::to_string(i), "new"));
    rig.time.run_for(kSecond / 20);
    lies.lost_writes = 0;
    ASSERT_GT(lies.lost, 5u);
    ASSERT_TRUE(put(one, "behind", "it"));  // whose batch says where the engine is
    rig.time.run_for(kSecond / 20);
  }
  void has_everything(size_t one) {
    auto hash = [&](size_t i) {
      return ask<api::HashKVResponse>(i, "/etcdserverpb.Maintenance/HashKV", api::HashKVRequest{}).hash;
    };
    EXPECT_EQ(hash(one), hash((one + 1) % 3)) << last_text << rig.logs();
    EXPECT_EQ(last_code, api::GrpcCode::kOk);
    for (int i = 0; i < 30; ++i) EXPECT_EQ(get(one, "k" + std::to_string(i)), "new") << last_text;
  }
  bool said(std::string_view what) const { return rig.logs().find(what) != std::string::npos; }
  // Nothing stays in memory for long.
  void forget_everything() {
    for (size_t i = 0; i < rig.size(); ++i) {
      rig.member(i).options.cache_bytes = 0;
      rig.member(i).options.snapshot_entries = 1;
    }
  }
  static constexpr const char* kMended = "were written again from memory";
};

TEST_F(SwallowTest, WhatIsStillInMemoryIsWrittenAgain) {
  start_all();
  const size_t one = rig.leader();
  swallow(one);
  ASSERT_TRUE(runs_until([&] { return said(kMended); }, 10 * kSecond)) << rig.logs();
  EXPECT_TRUE(server(one).status().is_state_good());
  EXPECT_EQ(rig.leader(), one) << "nobody has noticed";
  rig.time.run_for(kSecond);
  has_everything(one);
}

TEST_F(SwallowTest, TheOthersHaveTheRest) {
  forget_everything();
  start_all();
  const size_t one = rig.leader();
  swallow(one);
  ASSERT_TRUE(server(one).status().is_state_good()) << "found before anybody looked";
  ASSERT_TRUE(runs_until([&] { return !server(one).status().is_state_good(); }, 10 * kSecond)) << rig.logs();
  ASSERT_TRUE(runs_until([&] { return server(one).status().is_state_good(); }, 10 * kSecond)) << rig.logs();
  has_everything(one);
}

TEST_F(SwallowTest, ItIsFoundOutAtTheNextStart) {
  start_all();
  const size_t one = rig.leader();
  swallow(one);
  rig.kill(one);
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(runs_until([&] { return rig.member(one).ready; }, 10 * kSecond)) << rig.logs();
  has_everything(one);
}

TEST_F(SwallowTest, WhoIsAloneSaysWhatIsMissing) {
  forget_everything();
  rig.member(0).options.initial_cluster.resize(1);
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_TRUE(rig.run_until_ready());
  swallow(0);
  ASSERT_TRUE(runs_until([&] { return said("has lost data: the engine "); }, 10 * kSecond)) << rig.logs();
  EXPECT_EQ(get(0, "behind"), "it") << "what it has, it serves: " << last_text;
  auto status = ask<api::StatusResponse>(0, "/etcdserverpb.Maintenance/Status", api::StatusRequest());
  ASSERT_EQ(status.errors.size(), 1u);
  EXPECT_NE(status.errors[0].find("has lost data: the engine "), std::string::npos) << status.errors[0];
  rig.kill(0);
  const plugin::Status started = rig.start(0);
  EXPECT_EQ(started.code(), plugin::Code::kCorruption);
  EXPECT_NE(std::string(started.text()).find("the engine "), std::string::npos) << started.text();
}

TEST_F(RepairTest, WhoIsAloneRefusesADamagedLog) {
  rig.member(0).options.initial_cluster.resize(1);
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_TRUE(rig.run_until_ready());
  for (int i = 0; i < 50; ++i) ASSERT_TRUE(put(0, "k", std::string(100, 'v')));
  rig.time.run_for(3 * kSecond);
  rig.kill(0);
  rig.member(0).files->flip_bit(wal_file(0), 16384 + 100, 3);
  const plugin::Status started = rig.start(0);
  EXPECT_EQ(started.code(), plugin::Code::kCorruption) << started.text();
  EXPECT_NE(std::string(started.text()).find("nothing was changed"), std::string::npos) << started.text();
}

}  // namespace
}  // namespace quorate::test
