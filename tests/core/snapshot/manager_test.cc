// Snapshots from one member to another: what the managers on both sides do, on virtual time, over a wire that
// loses, damages and delays.
#include "server/replication/snapshots.h"

#include <gtest/gtest.h>

#include <set>

#include "peer/methods.h"
#include "snapshot/loader.h"
#include "snapshot/receiver.h"
#include "snapshot/request.h"

#include "support/snapshot/rig.h"

namespace quorate::server {
namespace {

using namespace test;
using api::GrpcCode;

constexpr uint64_t kMillisecond = 1'000'000;
constexpr uint64_t kSecond = 1000 * kMillisecond;

// Members 1 (which leads) to 3.
class Managers : public ::testing::Test {
 protected:
  struct Member {
    Member(ManualExecutor* executor, const std::string& engine, uint64_t id) : rig(executor, engine, id) {}
    MemberRig rig;
    std::unique_ptr<Snapshots> snapshots;
    std::set<uint64_t> in_want;  // of the leader: Progress in kSnapshot
    std::vector<std::pair<uint64_t, raft::SnapshotMeta>> offers;
    std::vector<uint64_t> refused;
    std::vector<raft::SnapshotOffer> failed;
    std::vector<Received> received;
  };

  ~Managers() override {
    for (auto& [id, m] : members) m->snapshots->stop();
    executor.run_until_idle();
    executor.kill();
  }

  Member& start(uint64_t id, const std::string& engine) {
    Member& m = *(members[id] = std::make_unique<Member>(&executor, engine, id));
    m.rig.create();
    SnapshotsOptions options{.engine = m.rig.engine.get(), .engine_name = engine, .store = m.rig.options};
    options.chunk_bytes = 8192;
    if (adjust) adjust(options.store);
    options.bytes_per_second = bytes_per_second;
    Snapshots::Hooks hooks;
    hooks.store = [&m] { return m.rig.store.get(); };
    hooks.base_members = [] { return three_members(); };
    hooks.offer = [&m](MemberId to, const raft::SnapshotMeta& meta) {
      m.offers.emplace_back(to.value, meta);
    };
    hooks.refuse = [&m](MemberId to) { m.refused.push_back(to.value); };
    hooks.wants = [&m](MemberId to) { return m.in_want.count(to.value) != 0; };
    hooks.call = [this, id](MemberId to, std::string_view method, plugin::Buffer request, uint64_t,
                            peer::Reply reply) {
      carry(id, to.value, std::string(method), std::move(request), std::move(reply));
    };
    hooks.failed = [&m](const raft::SnapshotOffer& offer) { m.failed.push_back(offer); };
    hooks.install = [&m](Received r) { m.received.push_back(std::move(r)); };
    hooks.store_events = [] { return mvcc::Store::Events(); };
    m.snapshots =
        std::make_unique<Snapshots>(m.rig.runtime, m.rig.directory, std::move(options), std::move(hooks));
    return m;
  }

  // A call on the bulk lane: two trips of a millisecond, and what goes wrong on them.
  void carry(uint64_t from, uint64_t to, std::string method, plugin::Buffer request, peer::Reply reply) {
    ++calls;
    auto shared = std::make_shared<peer::Reply>(std::move(reply));
    if (cut || (lose_every != 0 && calls % lose_every == 0)) {
      return later([shared] { (*shared)({GrpcCode::kUnavailable, "lost"}, {}); });
    }
    later([this, from, to, method, request, shared] {
      peer::Answer answer = [this, shared](const api::RpcError& error, plugin::Buffer bytes) {
        if (damage_every != 0 && ++answers % damage_every == 0 && bytes.size() > 50) {
          std::string wrong(bytes.chars(), bytes.size());
          wrong[40] = static_cast<char>(wrong[40] ^ 1);
          bytes = plugin::Buffer::copy_of({wrong.data(), wrong.size()});
        }
        later([shared, error, bytes] { (*shared)(error, bytes); });
      };
      peer::Request asked{MemberId(from), method, request};
      EXPECT_TRUE(members[to]->snapshots->on_request(asked, answer));
    });
  }
  void later(Task task) { executor.at(executor.now() + kMillisecond, std::move(task)); }

  // The leader is asked for a snapshot for `to`; the offer that comes of it.
  raft::SnapshotOffer offer(uint64_t to) {
    Member& leader = *members[1];
    leader.in_want.insert(to);
    const size_t before = leader.offers.size();
    leader.snapshots->need(MemberId(to));
    for (int i = 0; i < 1000 && leader.offers.size() == before; ++i) executor.advance(kMillisecond);
    EXPECT_GT(leader.offers.size(), before);
    if (leader.offers.size() == before) return {};
    EXPECT_EQ(leader.offers.back().first, to);
    return {MemberId(1), leader.offers.back().second};
  }
  void wait(Member& m, uint64_t limit = 60 * kSecond) {
    for (uint64_t t = 0; t < limit && m.received.empty() && m.failed.empty(); t += kMillisecond)
      executor.advance(kMillisecond);
  }
  // What came is what the leader had when it applied that index.
  void expect_equal(Member& m, const std::string& contents, uint64_t state_hash) {
    ASSERT_EQ(m.received.size(), 1u) << (m.rig.log->lines().empty() ? "" : m.rig.log->lines().back());
    Received& r = m.received[0];
    EXPECT_EQ(r.recovered.applied, r.meta.index);
    EXPECT_EQ(r.members, three_members());
    EXPECT_EQ(r.store->state_hash(), state_hash);
    EXPECT_EQ(m.rig.contents(*r.store), contents);
  }
  std::vector<std::string> directories(Member& m) {
    std::vector<std::string> out;
    for (const std::string& name : m.rig.files->names("/data/member"))
      if (name.find('-') != name.npos) out.push_back(name);
    return out;
  }

  ManualExecutor executor;
  uint64_t calls = 0, answers = 0;
  uint64_t lose_every = 0, damage_every = 0;
  bool cut = false;
  std::function<void(mvcc::StoreOptions&)> adjust;  // of the stores that later members open
  uint64_t bytes_per_second = 1 << 30;
  std::map<uint64_t, std::unique_ptr<Member>> members;
};

class ManagersOfEngines : public Managers,
                          public ::testing::WithParamInterface<std::pair<const char*, const char*>> {};

TEST_P(ManagersOfEngines, ASnapshotArrivesAndIsInstalledAsAStore) {
  Member& leader = start(1, GetParam().first);
  Member& follower = start(2, GetParam().second);
  leader.rig.write(2000);
  const std::string contents = leader.rig.contents(*leader.rig.store);
  const uint64_t state_hash = leader.rig.store->state_hash();
  const raft::SnapshotOffer o = offer(2);
  EXPECT_EQ(o.snapshot.index, Index(2000));
  EXPECT_EQ(o.snapshot.config.voters.size(), 3u);
  EXPECT_EQ(leader.snapshots->pinned(), Index(2000));
  leader.rig.write(500);
  follower.snapshots->fetch(o);
  EXPECT_TRUE(follower.snapshots->fetching());
  wait(follower);
  expect_equal(follower, contents, state_hash);
  EXPECT_FALSE(follower.snapshots->fetching());
  EXPECT_EQ(std::ranges::count_if(
                leader.rig.log->lines(),
                [](const std::string& line) { return line.find("sending a snapshot") != std::string::npos; }),
            1);
  EXPECT_EQ(leader.snapshots->pinned(), Index(2000)) << "until it is installed";
  leader.in_want.clear();
  executor.advance(2 * kSecond);
  EXPECT_EQ(leader.snapshots->pinned(), Index(UINT64_MAX));

  // The switch: the old store goes, the new one is there after a restart.
  Received& r = follower.received[0];
  const std::string old = follower.rig.current;
  follower.snapshots->discard(std::move(follower.rig.store), old);
  executor.run_until_idle();
  EXPECT_EQ(directories(follower), std::vector<std::string>{r.directory});
  follower.snapshots->stop();
  executor.run_until_idle();
  executor.kill();
  ASSERT_TRUE(r.store->close().ok());
  r.store.reset();
  if (follower.rig.is_volatile)
    follower.rig.options.load =
        snapshot::load_kept(follower.rig.files.get(), follower.rig.directory.path(r.directory), true);
  ASSERT_TRUE(follower.rig.open(r.directory).ok());
  EXPECT_EQ(follower.rig.contents(*follower.rig.store), contents);
}

INSTANTIATE_TEST_SUITE_P(Pairs, ManagersOfEngines,
                         ::testing::Values(std::pair("rocksdb", "leveldb"), std::pair("leveldb", "rocksdb"),
                                           std::pair("memory", "rocksdb"), std::pair("leveldb", "memory")),
                         [](const auto& info) {
                           return std::string(info.param.first) + "_to_" + info.param.second;
                         });

TEST_F(Managers, ABrokenConnectionIsResumedWhereItBroke) {
  Member& leader = start(1, "memory");
  Member& follower = start(2, "memory");
  leader.rig.write(4000);
  const std::string contents = leader.rig.contents(*leader.rig.store);
  const uint64_t state_hash = leader.rig.store->state_hash();
  const raft::SnapshotOffer o = offer(2);
  follower.snapshots->fetch(o);
  lose_every = 7;
  damage_every = 11;
  for (int i = 0; i < 20; ++i) {
    executor.advance(20 * kMillisecond);
    cut = i % 4 == 3;
    executor.advance(700 * kMillisecond);
    cut = false;
  }
  wait(follower, 300 * kSecond);
  expect_equal(follower, contents, state_hash);
  const uint64_t chunks =
      follower.rig.files->get(follower.rig.directory.path(follower.received[0].directory) + "/snapshot")
          .size() /
      8192;
  EXPECT_GT(chunks, 50u);
  EXPECT_LT(calls, 2 * chunks) << "it did not begin anew";
}

TEST_F(Managers, APaceIsKept) {
  bytes_per_second = 100'000;
  Member& leader = start(1, "memory");
  Member& follower = start(2, "memory");
  leader.rig.write(6000, 600);
  const raft::SnapshotOffer o = offer(2);
  const uint64_t began = executor.now();
  follower.snapshots->fetch(o);
  wait(follower, 300 * kSecond);
  ASSERT_EQ(follower.received.size(), 1u);
  const uint64_t size =
      follower.rig.files->get(follower.rig.directory.path(follower.received[0].directory) + "/snapshot")
          .size();
  ASSERT_GT(size, 500'000u);
  const double seconds = static_cast<double>(executor.now() - began) / kSecond;
  EXPECT_GT(seconds, 0.8 * static_cast<double>(size) / 100'000);
  EXPECT_LT(seconds, 1.3 * static_cast<double>(size) / 100'000 + 1);
}

TEST_F(Managers, WhatTheLeaderNoLongerHasIsGivenUp) {
  Member& leader = start(1, "memory");
  Member& follower = start(2, "leveldb");
  leader.rig.write(4000);
  const raft::SnapshotOffer o = offer(2);
  follower.snapshots->fetch(o);
  executor.advance(10 * kMillisecond);
  EXPECT_EQ(directories(follower).size(), 2u);
  leader.snapshots->release_all();
  EXPECT_EQ(leader.snapshots->pinned(), Index(UINT64_MAX));
  wait(follower);
  ASSERT_EQ(follower.failed.size(), 1u);
  EXPECT_EQ(follower.failed[0].snapshot.index, o.snapshot.index);
  executor.run_until_idle();
  EXPECT_EQ(directories(follower), std::vector<std::string>{follower.rig.current}) << "what came is deleted";
  EXPECT_EQ(leader.refused, std::vector<uint64_t>{2}) << "so that Raft asks again";
}

// The store is read between its two hooks.
TEST_F(Managers, TheLeaderWaitsWhileAMemberReadsItsNewStore) {
  Member& leader = start(1, "memory");
  leader.rig.write(100);
  const auto take = [this](uint64_t minutes) { executor.advance(minutes * 60 * kSecond); };
  // Not wait(), which would set the clock back afterwards.
  const auto fetch = [this](Member& member, uint64_t id) {
    member.snapshots->fetch(offer(id));
    while (member.snapshots->fetching())
      if (!executor.step()) executor.clock().set(executor.next_timer());
  };
  uint64_t minutes_before = 25, minutes_after = 25;
  adjust = [&](mvcc::StoreOptions& options) {
    options.load = [&](plugin::Store*) { return take(std::exchange(minutes_before, 0)), plugin::Status(); };
    options.accept = [&](const mvcc::Recovered&) { return take(minutes_after), plugin::Status(); };
  };
  Member& slow = start(2, "leveldb");
  fetch(slow, 2);
  EXPECT_EQ(slow.received.size(), 1u);
  EXPECT_TRUE(leader.refused.empty());

  leader.in_want.clear();
  minutes_after = 35;  // without progress
  fetch(start(3, "leveldb"), 3);
  EXPECT_EQ(leader.refused, std::vector<uint64_t>{3});
}

TEST_F(Managers, WhatFailsAgainAndAgainIsTriedLessOften) {
  Member& leader = start(1, "memory");
  Member& follower = start(2, "leveldb");
  leader.rig.write(4000);
  const raft::SnapshotOffer gone = offer(2);
  leader.snapshots->release_all();
  std::vector<uint64_t> took;
  for (int i = 0; i < 10; ++i) {
    const uint64_t began = executor.now();
    follower.snapshots->fetch(gone);
    wait(follower);
    took.push_back(executor.now() - began);
    ASSERT_EQ(follower.failed.size(), 1u);
    follower.failed.clear();
  }
  EXPECT_LT(took[0], 100 * kMillisecond) << "it may be chance";
  EXPECT_GT(took[9], 2 * kSecond);
  EXPECT_LT(took[9], 10 * kSecond);
  follower.snapshots->fetch(offer(2));
  wait(follower);
  EXPECT_EQ(follower.received.size(), 1u);
}

class ManagersWithoutRoom : public Managers, public ::testing::WithParamInterface<std::string> {};

TEST_P(ManagersWithoutRoom, ItIsSaidAndTriedLessAndLessOften) {
  Member& leader = start(1, "memory");
  Member& follower = start(2, GetParam());
  leader.rig.write(1500, 30'000);
  follower.rig.files->set_quota(follower.rig.files->used() + (200 << 10));
  const int attempts = GetParam() == "rocksdb" ? 1 : 7;  // it rests for a second of real time after each
  std::vector<uint64_t> took;
  for (int i = 0; i < attempts; ++i) {
    const raft::SnapshotOffer o = offer(2);
    const uint64_t began = executor.now();
    follower.snapshots->fetch(o);
    wait(follower);
    took.push_back(executor.now() - began);
    ASSERT_EQ(follower.failed.size(), 1u) << i << ": " << follower.rig.log->lines().back();
    EXPECT_EQ(follower.snapshots->no_room_for(), o.snapshot.index) << follower.rig.log->lines().back();
    EXPECT_EQ(directories(follower), std::vector<std::string>{follower.rig.current})
        << "what came is deleted";
    follower.failed.clear();
  }
  EXPECT_GT(took[0], kSecond / 2);
  EXPECT_GT(took.back(), attempts == 1 ? 0 : 20 * kSecond);
  EXPECT_LT(took.back(), 60 * kSecond) << "the leader would take it for gone";
  follower.rig.files->set_quota(1 << 30);
  follower.snapshots->fetch(offer(2));
  wait(follower);
  EXPECT_EQ(follower.received.size(), 1u);
  EXPECT_EQ(follower.snapshots->no_room_for(), Index());
}

INSTANTIATE_TEST_SUITE_P(Engines, ManagersWithoutRoom, ::testing::ValuesIn(kEngines),
                         [](const auto& info) { return info.param; });

// There may be less to fetch now; and what was deleted stays on the leader's disk as long as a view has it.
TEST_F(Managers, WhoFetchesInVainGetsALaterView) {
  Member& leader = start(1, "memory");
  Member& second = start(2, "leveldb");
  start(3, "leveldb");
  leader.rig.write(1500, 30'000);
  for (int i = 0; i < 10; ++i) {
    // What was deleted still counts, since no directory was synced.
    second.rig.files->set_quota(second.rig.files->used() + (200 << 10));
    second.snapshots->fetch(offer(2));
    wait(second);
    ASSERT_EQ(second.failed.size(), 1u) << i;
    second.failed.clear();
    leader.rig.write(10);
  }
  EXPECT_GE(leader.snapshots->pinned(), Index(1560));
  // Another member's view is not for who has had a later one.
  const Index third = offer(3).snapshot.index;
  executor.advance(10 * kSecond);
  leader.rig.write(10);
  const Index later = offer(2).snapshot.index;
  EXPECT_GT(later, third);
  leader.rig.write(10);
  EXPECT_GT(offer(2).snapshot.index, later);
  EXPECT_EQ(leader.snapshots->pinned(), third);
}

TEST_F(Managers, ALaterOfferTakesTheEarliersPlace) {
  Member& leader = start(1, "memory");
  Member& follower = start(2, "leveldb");
  leader.rig.write(4000);
  const raft::SnapshotOffer first = offer(2);
  follower.snapshots->fetch(first);
  executor.advance(15 * kMillisecond);
  leader.snapshots->release_all();
  leader.rig.write(100);
  const std::string contents = leader.rig.contents(*leader.rig.store);
  const uint64_t state_hash = leader.rig.store->state_hash();
  follower.snapshots->fetch(offer(2));
  wait(follower);
  EXPECT_TRUE(follower.failed.empty()) << "the first one is no failure";
  expect_equal(follower, contents, state_hash);
  executor.run_until_idle();
  EXPECT_EQ(directories(follower).size(), 2u) << "the one in force and the one that arrived";
}

TEST_F(Managers, MembersShareAViewAndTheSilentAreLeftBehind) {
  Member& leader = start(1, "memory");
  Member& second = start(2, "memory");
  start(3, "memory");
  leader.rig.write(1000);
  const raft::SnapshotOffer a = offer(2);
  leader.rig.write(10);
  const raft::SnapshotOffer b = offer(3);
  EXPECT_EQ(a.snapshot.index, b.snapshot.index);
  second.snapshots->fetch(a);
  wait(second);
  EXPECT_EQ(second.received.size(), 1u);
  leader.in_want.erase(2);
  executor.advance(30 * kSecond);
  EXPECT_EQ(leader.snapshots->pinned(), Index(1000)) << "the third may still come";
  executor.advance(40 * kSecond);
  EXPECT_EQ(leader.snapshots->pinned(), Index(UINT64_MAX));
  EXPECT_EQ(leader.refused, std::vector<uint64_t>{3});
  // One that had everything and needs another gets a new one.
  leader.in_want = {2};
  EXPECT_EQ(offer(2).snapshot.index, Index(1010));
}

// The log behind the snapshot is gone, and the member has more than was offered: it fetches nothing, and
// needs something else than the same again.
TEST_F(Managers, WhoHasWhatIsOfferedAndAsksAgainGetsALaterOne) {
  Member& leader = start(1, "memory");
  leader.rig.write(100);
  EXPECT_EQ(offer(2).snapshot.index, Index(100));
  leader.rig.write(50);
  EXPECT_EQ(offer(2).snapshot.index, Index(150));
}

TEST_F(Managers, ALeaderThatNeverAnswersIsGivenUp) {
  Member& leader = start(1, "memory");
  Member& follower = start(2, "memory");
  leader.rig.write(1000);
  const raft::SnapshotOffer o = offer(2);
  cut = true;
  follower.snapshots->fetch(o);
  executor.advance(50 * kSecond);
  EXPECT_TRUE(follower.failed.empty());
  executor.advance(20 * kSecond);
  EXPECT_EQ(follower.failed.size(), 1u);
}

TEST_F(Managers, NonsenseAndStrangersAreRefused) {
  Member& leader = start(1, "memory");
  leader.rig.write(100);
  offer(2);
  auto ask = [&](uint64_t from, std::string_view bytes) {
    peer::Request request{MemberId(from), peer::kSnapshotMethod,
                          plugin::Buffer::copy_of({bytes.data(), bytes.size()})};
    auto code = std::make_shared<std::optional<GrpcCode>>();
    peer::Answer answer = [code](const api::RpcError& error, plugin::Buffer) { *code = error.grpc_code; };
    EXPECT_TRUE(leader.snapshots->on_request(request, answer));
    executor.advance(100 * kMillisecond);
    EXPECT_TRUE(*code);
    return code->value_or(GrpcCode::kUnknown);
  };
  const std::string head = "\x08\x64\x10\x02";  // index 100, term 2: the head
  EXPECT_EQ(ask(2, head), GrpcCode::kOk);
  EXPECT_EQ(ask(3, head), GrpcCode::kNotFound) << "nothing was offered to it";
  EXPECT_EQ(ask(2, "\x08\x63\x10\x02"), GrpcCode::kNotFound);
  EXPECT_EQ(ask(2, head + "\x18\x05"), GrpcCode::kNotFound) << "another stream";
  EXPECT_EQ(ask(2, head + "\x20\xff\xff\xff\x7f"), GrpcCode::kOutOfRange);
  EXPECT_EQ(ask(2, "\x08"), GrpcCode::kInvalidArgument);
  peer::Request other{MemberId(2), "/quorate.Peer/Other", plugin::Buffer::copy_of({"x", 1})};
  peer::Answer answer = [](const api::RpcError&, plugin::Buffer) {};
  EXPECT_FALSE(leader.snapshots->on_request(other, answer));
  EXPECT_TRUE(answer) << "it is for somebody else to give";
  EXPECT_EQ(other.message.size(), 1u);
}

}  // namespace
}  // namespace quorate::server
