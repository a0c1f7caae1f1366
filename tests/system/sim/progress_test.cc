// Progress during faults. While a minority is sick, every write through a healthy member commits within
// kBound election timeouts, leases that are renewed there live, and one that nobody renews ends.
#include <gtest/gtest.h>

#include <list>

#include "api/messages.h"
#include "support/cache_misses.h"
#include "support/cluster_rig.h"
#include "support/fake_connection.h"
#include "system/sim/seeds.h"

namespace quorate::sim::progress {
namespace {

using test::ClusterRig;
using test::RemoteCall;
using Part = ClusterRig::Disk::Part;

constexpr uint64_t kMs = 1'000'000, kSecond = 1000 * kMs;
constexpr uint64_t kBound = 3;
constexpr int64_t kAbandonedLease = 100;

enum class Fault { kSlowLog, kHungLog, kSlowEngine, kHungEngine, kAllLogsThenOne, kDeaf, kMute, kCount };

// An HTTP/2 proxy as a member sees it: each call comes on any connection of a small pool.
class PoolingProxy final : public plugin::CallHandler {
 public:
  PoolingProxy(ClusterRig::Member* member, uint64_t seed) : member_(*member), dice_(seed) {
    for (uint64_t id = dice_.between(1, 3); id != 0; --id) {
      pool_.push_back(plugin::make<test::FakeConnection>(plugin::TransportLimits(), id));
      pool_.back()->set_role(plugin::ListenerRole::kPeer);
    }
  }
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
               plugin::StreamReader** out) noexcept override {
    plugin::CallInfo moved = info;
    moved.connection = pool_[dice_.below(pool_.size())].get();
    member_.node->on_call(moved, writer, out);
  }

 private:
  ClusterRig::Member& member_;
  test::Dice dice_;
  std::vector<plugin::Ref<test::FakeConnection>> pool_;
};

class Scenario {
 public:
  explicit Scenario(uint64_t seed)
      : dice_(seed),
        fault_(static_cast<Fault>(seed % static_cast<uint64_t>(Fault::kCount))),
        rig_({.seed = seed,
              .members = dice_.chance(750'000) ? 3u : 5u,
              .transport = dice_.chance(500'000) ? "grpc" : "tcp"}) {}

  // What went wrong first. Empty: nothing.
  std::string run() {
    if (!start()) return "the cluster did not start";
    const size_t first_sick = dice_.chance(800'000) ? rig_.leader() : dice_.below(rig_.size());
    const auto nth = [&](size_t n) { return (first_sick + n) % rig_.size(); };
    const size_t sick = rig_.size() / 2;
    grant(nth(sick), kAbandonedLease);
    for (size_t n = sick; n < rig_.size(); ++n) start_client(nth(n));
    rig_.time.run_for(dice_.between(kSecond, 2 * kSecond));
    for (size_t n = 0; n < rig_.size(); ++n) inject(nth(n), n < sick);
    // A new leader gives the abandoned lease its whole time again.
    rig_.time.run_for((2 * ttl_ + 3) * kSecond + 3 * election_ns_ + 3 * outage_ns_);
    for (size_t n = sick; n < rig_.size(); ++n) {
      if (!exists(nth(sick), lease_of(nth(n)))) fail("a renewed lease has ended");
    }
    if (exists(nth(sick), kAbandonedLease)) fail("the abandoned lease still exists");
    if (writes_ < 20) fail("too few writes");
    double misses = 0;
    for (size_t i = 0; i < rig_.size(); ++i) misses += test::cache_misses(*rig_.member(i).node);
    if (misses == 0) fail("no read has missed the cache");
    return problem_;
  }
  std::string logs() const { return rig_.logs(); }

 private:
  static int64_t lease_of(size_t member) { return static_cast<int64_t>(member) + 1; }
  static std::string key_of(int64_t lease) { return "lease" + std::to_string(lease); }
  void fail(const std::string& what) {
    if (!problem_.empty()) return;
    problem_ = what;
    rig_.timeline.add("check", what);
  }

  bool start() {
    const bool is_proxied = dice_.chance(300'000);
    for (size_t i = 0; i < rig_.size(); ++i) {
      ClusterRig::Member& member = rig_.member(i);
      member.options.election_ms = election_ns_ / kMs;
      member.options.cache_bytes = 0;  // so that a compare needs the engine
      member.options.snapshot_entries = 4;
      if (is_proxied) member.peer_proxy = &proxies_.emplace_back(&member, dice_.next());
    }
    rig_.start_all();
    return rig_.run_until_ready(30 * kSecond);
  }

  void inject(size_t i, bool is_sick) {
    ClusterRig::Member& member = rig_.member(i);
    member.disk.faulty =
        fault_ == Fault::kSlowEngine || fault_ == Fault::kHungEngine ? Part::kEngine : Part::kLog;
    member.disk.stalled_until_ns = outage_ends_ns_ = rig_.time.now() + outage_ns_;
    if (!is_sick) return;
    rig_.timeline.add(member.name, "fault " + std::to_string(static_cast<int>(fault_)));
    if (fault_ == Fault::kSlowLog || fault_ == Fault::kSlowEngine) {
      member.disk.slow_sync_ns = dice_.between(100, 2500) * kMs;
    } else if (fault_ == Fault::kDeaf || fault_ == Fault::kMute) {
      for (size_t other = 0; other < rig_.size(); ++other) {
        const std::string& name = rig_.member(other).name;
        fault_ == Fault::kDeaf ? rig_.net.block(name, member.name) : rig_.net.block(member.name, name);
      }
    } else {
      member.disk.stalled_until_ns += 3600 * kSecond;
      if (fault_ == Fault::kHungEngine) member.machine->hold(Lane::kRead);
    }
  }

  void grant(size_t member, int64_t lease) {
    const std::string key = key_of(lease);
    if (!rig_.call(member, "/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = ttl_, .ID = lease})
             ->ok() ||
        !rig_.call(member, "/etcdserverpb.KV/Put", api::PutRequest{.key = key, .value = "v", .lease = lease})
             ->ok())
      fail("no lease was granted");
  }
  bool exists(size_t member, int64_t lease) {
    wire::Arena arena;
    const auto call = rig_.call(member, "/etcdserverpb.KV/Range", api::RangeRequest{.key = key_of(lease)});
    if (!call->ok()) fail("a read failed: " + call->text);
    return call->ok() && call->reply<api::RangeResponse>(arena).count != 0;
  }

  void start_client(size_t member) {
    grant(member, lease_of(member));
    renew(member);
    write(member);
  }
  void after(uint64_t ns, Task task) {
    rig_.client_machine().at(rig_.client_machine().now() + ns, std::move(task));
  }

  // A client gives its lease up if a renewal gets no response. A healthy majority must respond to it.
  void renew(size_t member) {
    const auto call = rig_.client().call(rig_.member(member).client_url, "/etcdserverpb.Lease/LeaseKeepAlive",
                                         api::LeaseKeepAliveRequest{.ID = lease_of(member)}, 15 * kSecond);
    call->on_over = [this, member, call = call.get(), began = rig_.time.now()] {
      judge(*call, began, "renewal");
      after(ttl_ * kSecond / 3, [this, member] { renew(member); });
    };
  }

  void write(size_t member) {
    const std::string key = key_of(lease_of(member));
    api::Compare compare{.target = api::Compare::CompareTarget::kValue, .key = key};
    compare.set_value("v");
    api::PutRequest put{.key = "written", .value = key};
    api::RequestOp op;
    op.set_request_put(&put);
    const auto call =
        rig_.client().call(rig_.member(member).client_url, "/etcdserverpb.KV/Txn",
                           api::TxnRequest{.compare = {&compare, 1}, .success = {&op, 1}}, 15 * kSecond);
    call->on_over = [this, member, call = call.get(), began = rig_.time.now()] {
      judge(*call, began, "write");
      ++writes_;
      after(dice_.between(50, 500) * kMs, [this, member] { write(member); });
    };
  }

  void judge(const RemoteCall& call, uint64_t began_ns, const std::string& what) {
    if (!call.ok()) fail("a " + what + " failed: " + call.text);
    // A leader that hears nobody notices within two election timeouts, and the others wait for one more.
    const uint64_t bound = (fault_ == Fault::kDeaf ? kBound + 1 : kBound) * election_ns_;
    if (rig_.time.now() > std::max(began_ns, outage_ends_ns_) + bound)
      fail("a " + what + " took " + std::to_string((rig_.time.now() - began_ns) / kMs) + " ms");
  }

  test::Dice dice_;
  const Fault fault_;
  const uint64_t election_ns_ = fault_ == Fault::kSlowLog && dice_.chance(500'000) ? 5 * kSecond : kSecond;
  const int64_t ttl_ = static_cast<int64_t>(dice_.between(3, 5) + election_ns_ / kSecond);
  const uint64_t outage_ns_ = fault_ == Fault::kAllLogsThenOne ? 3 * kSecond : 0;  // of every log
  uint64_t outage_ends_ns_ = 0, writes_ = 0;
  std::string problem_;
  std::list<PoolingProxy> proxies_;
  ClusterRig rig_;  // last: calls end with it
};

TEST(Progress, AHealthyMajorityCommitsAndKeepsItsLeases) {
  for (const uint64_t seed : seeds(70, 35)) {
    Scenario scenario(seed);
    ASSERT_EQ(scenario.run(), "") << "QUORATE_SEED=" << seed << "\n" << scenario.logs();
  }
}

}  // namespace
}  // namespace quorate::sim::progress
