// A healthy cluster stays calm. Its disks are as slow as a cloud's and have hiccups below the election
// timeout, its memory is small, and clients list uncached keys and write in bulk. There must be no election
// after the first, no failed call and no ended watch, and an abandoned lease must end on time.
#include <gtest/gtest.h>

#include "api/messages.h"
#include "server/server.h"
#include "support/cache_misses.h"
#include "support/cluster_rig.h"
#include "system/sim/seeds.h"

namespace quorate::sim::calm {
namespace {

using test::ClusterRig;
using test::RemoteCall;

constexpr uint64_t kMs = 1'000'000, kSecond = 1000 * kMs;
constexpr int64_t kAbandoned = 1, kRenewed = 2;

class Scenario {
 public:
  explicit Scenario(uint64_t seed)
      : dice_(seed),
        rig_({.seed = seed,
              .members = dice_.chance(850'000) ? 3u : 5u,
              .transport = dice_.chance(500'000) ? "grpc" : "tcp"}) {}

  // What went wrong first. Empty: nothing.
  std::string run() {
    if (!start()) return "the cluster did not start";
    const Term term = replica(0).storage().raft->term();
    write_cold_keys();
    for (const int64_t id : {kAbandoned, kRenewed})
      call(any_member(), "Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = ttl_, .ID = id});
    finish_calls();
    const uint64_t expiry_ns = rig_.time.now() + ttl_ * kSecond;
    for (size_t i = 0; i < rig_.size(); ++i) {
      if (dice_.chance(800'000)) watch(i);  // a follower without clients syncs on its loop
    }
    renew(any_member());
    write_lightly();
    for (uint64_t n = dice_.between(1, 3); n != 0; --n) after(dice_.below(5 * kSecond), [this] { list(); });
    after(dice_.below(3 * election_ns_), [this] { hiccup(); });

    // The time of leases stops while writes wait for more than a second.
    while (problem_.empty() && rig_.time.now() < expiry_ns + hiccups_ns_ + 2 * kSecond)
      rig_.time.run_for(100 * kMs);
    server::Server& leader = replica(rig_.leader() % rig_.size());
    if (leader.state().lessor.exists(kAbandoned)) fail("the abandoned lease still exists");
    if (!leader.state().lessor.exists(kRenewed)) fail("the renewed lease has ended");
    is_over_ = true;
    finish_calls();
    for (size_t i = 0; i < rig_.size(); ++i) {
      if (replica(i).storage().raft->term() != term) fail("there was an election");
    }
    // Three replays of 4,000 records at 5 ms each take a minute.
    if (!rig_.time.run_until([this] { return events_ == watches_ * light_writes_; }, 120 * kSecond))
      fail("a watcher lacks events");
    double misses = 0;
    for (size_t i = 0; i < rig_.size(); ++i) misses += test::cache_misses(*rig_.member(i).node);
    if (misses == 0) fail("no read has missed the cache");
    return problem_;
  }
  std::string logs() const { return rig_.logs(); }

 private:
  server::Server& replica(size_t i) { return static_cast<server::Server&>(*rig_.member(i).node); }
  size_t any_member() {
    return dice_.chance(300'000) ? rig_.leader() % rig_.size() : dice_.below(rig_.size());
  }
  void fail(const std::string& what) {
    if (problem_.empty()) problem_ = what;
  }
  void after(uint64_t ns, Task task) {
    rig_.client_machine().at(rig_.client_machine().now() + ns, [this, task = std::move(task)]() mutable {
      if (!is_over_) task();
    });
  }
  template <typename Request>
  void call(size_t member, const std::string& method, const Request& request,
            UniqueFunction<void(RemoteCall&)> done = nullptr) {
    ++open_calls_;
    const auto made = rig_.client().call(rig_.member(member).client_url, "/etcdserverpb." + method, request);
    made->requires_leader = true;
    made->on_over = [this, method, made = made.get(), done = std::move(done)]() mutable {
      --open_calls_;
      if (!made->ok()) return fail(method + " failed: " + made->text);
      if (done) done(*made);
    };
  }
  void finish_calls() {
    if (!rig_.time.run_until([this] { return open_calls_ == 0; }, 120 * kSecond)) fail("a call hangs");
  }

  bool start() {
    const uint64_t sync_ns = dice_.between(1, 10) * kMs;
    for (size_t i = 0; i < rig_.size(); ++i) {
      ClusterRig::Member& member = rig_.member(i);
      member.options.election_ms = election_ns_ / kMs;
      member.options.heartbeat_ms = election_ns_ / kMs / 10;
      member.options.cache_bytes = 0;
      member.options.worker_threads = i % 2 * 2;
      member.options.budget.memory = 128 << 20;
      member.disk.sync_ns = sync_ns + dice_.below(sync_ns);
    }
    rig_.start_all();
    return rig_.run_until_ready(30 * kSecond);
  }

  void write_cold_keys() {
    for (uint64_t n = 0; n < cold_keys_;) {
      wire::Arena arena;
      api::TxnRequest txn;
      std::array<api::PutRequest, 100> puts;
      for (api::PutRequest& put : puts) {
        put = {.key = arena.copy("cold/" + std::to_string(n++)), .value = "a value"};
        api::RequestOp op;
        op.set_request_put(&put);
        txn.success.push_back(arena, op);
      }
      call(0, "KV/Txn", txn);
    }
    finish_calls();
    rig_.time.run_for(6 * kSecond);  // the engines are synced, and memory has none of the keys
    const uint64_t read_ns = dice_.between(kMs, 5 * kMs);
    for (size_t i = 0; i < rig_.size(); ++i)
      rig_.member(i).lies.on_read = [&machine = *rig_.member(i).machine, read_ns] { machine.spend(read_ns); };
  }

  void list() {
    const bool replays = dice_.chance(250'000);
    const size_t member = any_member();
    if (replays) {
      watch(member, 2);  // scans the same records, but bypasses the cache
      return call(member, "KV/Range", api::RangeRequest{.key = "cold/0"});
    }
    call(member, "KV/Range", api::RangeRequest{.key = "cold/", .range_end = "cold0"},
         [this](RemoteCall& made) {
           wire::Arena arena;
           if (made.reply<api::RangeResponse>(arena).kvs.size() != cold_keys_) fail("a list is incomplete");
         });
  }

  void watch(size_t member, int64_t from = 0) {
    ++watches_;
    const auto stream = rig_.client().open(rig_.member(member).client_url, "/etcdserverpb.Watch/Watch");
    const api::WatchCreateRequest create{
        .key = "cold/",
        .range_end = "m",
        .start_revision = from != 0 ? from : replica(member).state().store().revision() + 1};
    api::WatchRequest request;
    request.set_create_request(&create);
    stream->send(request);
    stream->on_over = [this, stream = stream.get()] { fail("a watch has ended: " + stream->text); };
    stream->on_answer = [this](std::string_view message) {
      wire::Arena arena;
      api::WatchResponse response;
      if (wire::decode(&response, message, arena) != wire::DecodeError::kNone || response.canceled)
        return fail("a watch was cancelled");
      for (const api::Event& event : response.events) events_ += event.kv->key == "light";
    };
  }

  void renew(size_t member) {
    call(member, "Lease/LeaseKeepAlive", api::LeaseKeepAliveRequest{.ID = kRenewed},
         [this, member](RemoteCall&) { after(ttl_ * kSecond / 3, [this, member] { renew(member); }); });
  }

  void write_lightly() {
    ++light_writes_;
    call(any_member(), "KV/Put", api::PutRequest{.key = "light", .prev_kv = true},
         [this](RemoteCall&) { after(dice_.below(election_ns_ / 2), [this] { write_lightly(); }); });
  }

  void write_bulk(size_t member) {
    if (bulk_writes_ == 0) return;
    --bulk_writes_;
    call(member, "KV/Put", api::PutRequest{.key = "bulk", .value = std::string(60'000, 'v')},
         [this, member](RemoteCall&) { write_bulk(member); });
  }

  // Of one member's disks, or of storage that all share.
  void hiccup() {
    const uint64_t ns = dice_.between(election_ns_ / 5, election_ns_ * 9 / 10);
    hiccups_ns_ += ns;
    const bool is_shared = dice_.chance(200'000);
    const auto part = static_cast<ClusterRig::Disk::Part>(dice_.below(3));
    for (size_t i = 0, one = any_member(); i < rig_.size(); ++i) {
      if (i != one && !is_shared) continue;
      rig_.member(i).disk.faulty = part;
      rig_.member(i).disk.stalled_until_ns = rig_.time.now() + ns;
      rig_.timeline.add(rig_.member(i).name, "hiccup of " + std::to_string(ns / kMs) + " ms");
    }
    for (int writer = 0; writer < 12; ++writer) write_bulk(any_member());
    after(dice_.between(3 * election_ns_, 6 * election_ns_), [this] { hiccup(); });
  }

  test::Dice dice_;
  const uint64_t election_ns_ = dice_.chance(300'000) ? 5 * kSecond : kSecond;
  const int64_t ttl_ = static_cast<int64_t>(dice_.between(6, 10) * election_ns_ / kSecond);
  const uint64_t cold_keys_ = 100 * dice_.between(5, 40);
  uint64_t bulk_writes_ = dice_.chance(250'000) ? 280 : 0;  // more than may be unsynced
  uint64_t hiccups_ns_ = 0, open_calls_ = 0, light_writes_ = 0, watches_ = 0, events_ = 0;
  bool is_over_ = false;
  std::string problem_;
  ClusterRig rig_;  // last: calls end with it
};

TEST(Calm, AHealthyClusterKeepsItsLeaderAndServesEveryCall) {
  for (const uint64_t seed : seeds(35, 15)) {
    Scenario scenario(seed);
    ASSERT_EQ(scenario.run(), "") << "QUORATE_SEED=" << seed << "\n" << scenario.logs();
  }
}

// With this seed, more is written during a follower's hiccup than the leader keeps in memory.
TEST(Calm, AFollowerCatchesUpFromTheLeadersDiskAfterAHiccup) {
  Scenario scenario(144);
  EXPECT_EQ(scenario.run(), "") << scenario.logs();
  EXPECT_EQ(scenario.logs().find("snapshot"), std::string::npos);
}

TEST(Calm, ARunWithReplaysAndNoListMissesTheCache) {
  Scenario scenario(121);
  EXPECT_EQ(scenario.run(), "") << scenario.logs();
}

}  // namespace
}  // namespace quorate::sim::calm
