// Flow control with small budgets (ADR 37). One client keeps many gets and a watch on a slow connection, a
// second makes every other kind of large call, and others freeze. The pool's invariants hold after every
// event, the clients that read are served within a bound, and in the end all memory is free.
#include <gtest/gtest.h>

#include <deque>
#include <list>
#include <sstream>

#include "api/messages.h"
#include "server/server.h"
#include "support/cache_misses.h"
#include "support/cluster_rig.h"
#include "support/flow_invariants.h"
#include "system/sim/seeds.h"

namespace quorate::sim::flow_control {
namespace {

using test::RemoteCall;
using test::VirtualClient;

constexpr uint64_t kMs = 1'000'000, kSecond = 1000 * kMs, kK = 1u << 10, kM = 1u << 20;
constexpr uint64_t kRunNs = 7 * kSecond;

struct Coverage {
  uint64_t seeds_with_waits = 0, evictions = 0;
};

class Scenario {
 public:
  Scenario(uint64_t seed, Coverage* coverage)
      : dice_(seed),
        coverage_(*coverage),
        is_reader_short_(seed % 10 == 0),
        rig_({.seed = seed,
              .members = dice_.chance(150'000) ? 3u : 1u,
              .transport = dice_.chance(750'000) || is_reader_short_ ? "grpc" : "tcp"}) {}

  // What went wrong first. Empty: nothing.
  std::string run() {
    if (!start()) return "the cluster did not start";
    VirtualClient& slow = add_client("slow");
    rig_.net.direction(member().name, "slow").read_bytes_per_second = rate_;
    watch(slow);
    for (uint64_t n = 0; n < gets_; ++n) keep_getting(slow);
    VirtualClient& mixed = add_client("mixed");
    for (int n = 0; n < 3; ++n) keep_calling(mixed);
    for (uint64_t n = dice_.below(7); n != 0; --n)
      after(dice_.below(kRunNs / 2), [this, n] { freeze("frozen" + std::to_string(n)); });
    keep_writing();
    run_until([] { return false; }, kRunNs);

    is_over_ = true;
    if (!run_until([&] { return open_.empty() && unseen_.empty(); }, 4 * bound_ns())) fail("a call hangs");
    if (!run_until([&] { return pool().totals().granted == 0; }, kSecond)) fail("a grant is held in vain");
    if (member().options.cache_bytes == 0 && test::cache_misses(*member().node) == 0)
      fail("no read has missed the cache");
    coverage_.seeds_with_waits += has_waited_;
    coverage_.evictions += pool().closed_as_stalled();
    check_that_all_is_released();
    return problem_;
  }

 private:
  test::ClusterRig::Member& member() { return rig_.member(0); }
  const flow::BufferPool& pool() { return *rig_.net.client_buffers(member().name); }
  const server::Limits& limits() { return static_cast<server::Server&>(*member().node).context().limits(); }
  // Twice the time to read all gets and what the socket holds, and to close the frozen clients.
  uint64_t bound_ns() const {
    return 2 * (gets_ * value_bytes_ + kM / 2) * kSecond / rate_ + 25 * review_ns_;
  }
  void fail(const std::string& what) {
    if (!problem_.empty() || what.empty()) return;
    std::ostringstream text;
    text << what << "; " << rig_.options().transport << ", open " << open_.size() << ", unseen "
         << unseen_.size() << ", budgets " << pool().limits().total_budget << " and "
         << pool().limits().unread_budget;
    for (const flow::Account& account : pool().accounts()) {
      const flow::Usage& usage = account.usage();
      text << "; charged " << usage.charged << " unread " << account.unread() << " blocked " << usage.blocked
           << " granted " << usage.granted << (account.has_waiters() ? " waits" : "");
    }
    problem_ = text.str();
  }
  void after(uint64_t ns, Task task) {
    rig_.client_machine().at(rig_.client_machine().now() + ns, std::move(task));
  }
  template <typename Done>
  bool run_until(Done done, uint64_t timeout_ns) {
    return rig_.time.run_until(
        [&] {
          fail(test::broken_invariant(pool()));
          for (const flow::Account& account : pool().accounts())
            has_waited_ = has_waited_ || account.has_waiters();
          return !problem_.empty() || done();
        },
        timeout_ns);
  }
  VirtualClient& add_client(const std::string& name) { return rig_.add_client(name, member().client_limits); }

  bool start() {
    member().buffers = {.connection_budget = dice_.between(6, 24) * kM,
                        .total_budget = dice_.between(4, 16) * kM,
                        .unread_budget = 32 * kK << dice_.below(7),
                        .review_ns = review_ns_};
    if (is_reader_short_)
      member().buffers = {.total_budget = 4 * kM, .unread_budget = 4 * kM, .review_ns = review_ns_};
    // Otherwise pings would end the frozen connections.
    member().client_limits.keepalive_interval_ns = member().client_limits.keepalive_timeout_ns =
        600 * kSecond;
    for (size_t i = 0; i < rig_.size(); ++i) rig_.member(i).options.max_request_bytes = 512 * kK;
    member().options.worker_threads = dice_.chance(500'000) ? 2 : 0;
    member().options.cache_bytes = dice_.chance(500'000) ? 64 * kM : 0;
    rig_.start_all();
    if (!rig_.run_until_ready(30 * kSecond)) return false;
    const auto put = [&](const std::string& key, uint64_t bytes) {
      const std::string value(bytes, 'v');
      const auto made = rig_.call(0, "/etcdserverpb.KV/Put", api::PutRequest{.key = key, .value = value});
      if (!made->ok()) fail("a put failed: " + made->text);
    };
    for (int i = 0; i < 10; ++i) put("list/" + std::to_string(i), dice_.heavy(2 * kK, 5));
    put("list/large", dice_.between(40, 300) * kK);
    put("value", value_bytes_);
    put("small", 10);
    rig_.time.run_for(6 * kSecond);  // until the engine has synced, memory serves every read
    return true;
  }

  template <typename Request>
  plugin::Ref<RemoteCall> call(VirtualClient& client, const std::string& method, const Request& request,
                               uint64_t bound_ns, Task then) {
    auto made = client.call(member().client_url, "/etcdserverpb." + method, request);
    made->on_answer = [](std::string_view) {};
    made->on_over = [this, at = open_.insert(open_.end(), made), began = rig_.time.now(), method, bound_ns,
                     then = std::move(then)]() mutable {
      const plugin::Ref<RemoteCall> ended = *at;
      open_.erase(at);
      if (!ended->ok() && ended->code != api::GrpcCode::kCanceled) fail(method + " failed: " + ended->text);
      if (rig_.time.now() - began > bound_ns)
        fail(method + " took " + std::to_string((rig_.time.now() - began) / kMs) + " ms of " +
             std::to_string(bound_ns / kMs));
      if (!is_over_ && problem_.empty()) then();
    };
    return made;
  }
  void keep_getting(VirtualClient& client) {
    call(client, "KV/Range", api::RangeRequest{.key = "value"}, bound_ns(),
         [this, &client] { keep_getting(client); });
  }
  plugin::Ref<RemoteCall> call_any(VirtualClient& client, Task then) {
    api::RangeRequest list{.key = "list/", .range_end = "list0"};
    if (dice_.chance(300'000)) return call(client, "KV/RangeStream", list, bound_ns(), std::move(then));
    if (dice_.chance(300'000)) list.sort_target = api::RangeRequest::SortTarget::kValue;
    if (dice_.chance(600'000)) return call(client, "KV/Range", list, bound_ns(), std::move(then));
    wire::Arena arena;
    const api::RangeRequest get{.key = "list/1"};
    const api::PutRequest put{.key = "small"};
    api::TxnRequest txn;
    api::RequestOp op;
    op.set_request_range(&get);
    for (int i = 0; i < 17; ++i) txn.success.push_back(arena, op);
    op = {};
    op.set_request_put(&put);
    if (dice_.chance(500'000)) txn.success.push_back(arena, op);
    return call(client, "KV/Txn", txn, bound_ns(), std::move(then));
  }
  void keep_calling(VirtualClient& client) {
    const auto made = call_any(client, [this, &client] {
      after(dice_.below(kSecond), [this, &client] {
        if (!is_over_) keep_calling(client);
      });
    });
    if (dice_.chance(200'000)) after(dice_.below(3 * kMs), [made] { made->cancel(); });
  }

  plugin::Ref<RemoteCall> open_watch(VirtualClient& client, const api::WatchCreateRequest& create) {
    auto stream = client.open(member().client_url, "/etcdserverpb.Watch/Watch");
    api::WatchRequest request;
    request.set_create_request(&create);
    stream->send(request);
    streams_.push_back(stream);
    return stream;
  }
  void watch(VirtualClient& client) {
    const auto stream = open_watch(client, {.key = "watched", .start_revision = 2});
    stream->on_over = [this] {
      if (!is_over_) fail("the watch has ended");
    };
    stream->on_answer = [this](std::string_view message) {
      wire::Arena arena;
      api::WatchResponse response;
      if (wire::decode(&response, message, arena) != wire::DecodeError::kNone)
        return fail("a wrong response");
      for (const api::Event& event : response.events) {
        if (unseen_.empty() || event.kv->version != ++version_) return fail("a wrong event");
        if (rig_.time.now() - unseen_.front() > 2 * bound_ns()) fail("an event came late");
        unseen_.pop_front();
      }
    };
  }
  void keep_writing() {
    if (is_over_) return;
    unseen_.push_back(rig_.time.now());
    const std::string value(dice_.chance(30'000) ? 150 * kK : dice_.heavy(2 * kK, 3), 'e');
    call(rig_.client(), "KV/Put", api::PutRequest{.key = "watched", .value = value}, kSecond,
         [this] { after(dice_.below(400 * kMs), [this] { keep_writing(); }); });
  }

  // It reads nothing from just after its connection is made.
  void freeze(const std::string& name) {
    VirtualClient& client = add_client(name);
    const std::string& url = member().client_url;
    client.call(url, "/etcdserverpb.KV/Range", api::RangeRequest{.key = "small"})->on_over = [this, name,
                                                                                              &client, &url] {
      rig_.net.block(member().name, name);
      for (uint64_t n = dice_.below(4); n != 0; --n)
        open_watch(client, {.key = "a", .range_end = "z", .start_revision = 2});
      const api::RangeRequest get{.key = dice_.chance(500'000) ? "value" : "list/large"};
      for (uint64_t n = dice_.below(60); n != 0; --n) client.call(url, "/etcdserverpb.KV/Range", get);
    };
    frozen_.push_back(name);
  }

  // The connections that stay open show leaks, which closing would hide.
  void check_that_all_is_released() {
    for (const auto& stream : streams_) stream->cancel();
    for (const std::string& name : frozen_) rig_.net.reset(name, member().name);
    run_until([] { return false; }, kSecond);
    const flow::Totals& totals = pool().totals();
    if (totals.unread != 0 || totals.granted != 0 || totals.planned != 0) fail("memory is still held");
    for (const flow::Account& account : pool().accounts())
      if (account.usage().kept != 0 || account.usage().long_lived_calls != 0)
        fail("a reservation has leaked");
    if (limits().kept_records->used() != 0 || limits().kept_requests->used() != 0)
      fail("a budget has leaked");
    for (size_t i = 0; i < flow::kWaitReasons.size(); ++i)
      if (limits().waits.of(static_cast<flow::WaitReason>(i), 0).waiting != 0) fail("a call still waits");
  }

  test::Dice dice_;
  Coverage& coverage_;
  const bool is_reader_short_;  // the slow client alone makes memory short, and must not be closed for it
  const uint64_t rate_ = dice_.between(1500, 2500) * kK, gets_ = dice_.between(20, 50);
  const uint64_t value_bytes_ = is_reader_short_ ? 4 * kM / gets_ : dice_.between(10, 30) * kK;
  const uint64_t review_ns_ = dice_.between(25, 50) * kMs;
  std::list<plugin::Ref<RemoteCall>> open_, streams_;
  std::vector<std::string> frozen_;
  std::deque<uint64_t> unseen_;  // when each put began whose event has not come
  int64_t version_ = 0;
  bool is_over_ = false, has_waited_ = false;
  std::string problem_;
  test::ClusterRig rig_;  // calls end with it
};

TEST(Flow, ClientsThatReadAreServedBesideFrozenOnes) {
  Coverage coverage;
  const std::vector<uint64_t> all = seeds(50, 20);
  for (const uint64_t seed : all) ASSERT_EQ(Scenario(seed, &coverage).run(), "") << "QUORATE_SEED=" << seed;
  if (all.size() < 20) return;
  EXPECT_GT(coverage.seeds_with_waits, all.size() / 2);
  EXPECT_GT(coverage.evictions, 0u);
}

}  // namespace
}  // namespace quorate::sim::flow_control
