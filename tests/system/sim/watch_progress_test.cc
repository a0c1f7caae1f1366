// Progress of watches, checked during the run. The history exceeds the cache, and other watchers keep
// arriving at old revisions or stop reading. Every watcher that reads must advance within kFarNs, and one
// that is nearly current must get each event within kNearNs.
#include <gtest/gtest.h>

#include <list>
#include <map>

#include "api/messages.h"
#include "api/ranges.h"
#include "server/server.h"
#include "support/cache_misses.h"
#include "support/cluster_rig.h"
#include "system/sim/seeds.h"

namespace quorate::sim::watch_progress {
namespace {

constexpr uint64_t kMs = 1'000'000, kSecond = 1000 * kMs;
constexpr uint64_t kReadNs = 20 * kMs;  // what the one worker thread needs for any read
constexpr uint64_t kNearNs = 20 * kReadNs, kFarNs = 75 * kReadNs, kRunNs = 150 * kReadNs;
constexpr uint64_t kOwnKeys = 40;  // that only the nearly current watchers watch

struct Write {
  std::string key;
  size_t bytes;
  int64_t previous;   // revision; 0: none
  uint64_t ended_ns;  // UINT64_MAX: not acknowledged yet
};

struct Watch {
  std::string key, end;
  bool previous = false, is_near = false;
  int64_t next = 0;       // every event before it has arrived
  uint64_t since_ns = 0;  // of its start or, unless it is near, of its last response
  plugin::Ref<test::RemoteCall> call;
};

class Scenario {
 public:
  explicit Scenario(uint64_t seed)
      : dice_(seed),
        rig_({.seed = seed,
              .members = dice_.chance(250'000) ? 3u : 1u,
              .transport = dice_.chance(700'000) ? "grpc" : "tcp"}),
        member_(dice_.below(rig_.size())) {}

  // What went wrong first. Empty: nothing.
  std::string run() {
    for (size_t i = 0; i < rig_.size(); ++i) {
      rig_.member(i).options.cache_bytes = dice_.below(3) << 16;
      rig_.member(i).options.max_request_bytes = 128 << 10;
      rig_.member(i).options.worker_threads = i % 2 * 2;
    }
    rig_.start_all();
    if (!rig_.run_until_ready(30 * kSecond)) return "the cluster did not start";
    write_history();
    rig_.member(member_).machine->read_ns = kReadNs;

    open({.key = "own/", .end = "own0", .previous = true, .is_near = true, .next = revision() + 1});
    for (uint64_t n = dice_.between(1, 3); n != 0; --n) open(old_watch());
    const bool has_stalled = dice_.chance(500'000);
    if (has_stalled) stall();
    for (uint64_t n = dice_.between(1, 6); n != 0; --n) reopen(dice_.between(1, 8) * kReadNs);
    resume();
    write_on();
    for (const uint64_t end = rig_.time.now() + kRunNs; rig_.time.now() < end && problem_.empty();) {
      rig_.time.run_for(kReadNs);
      for (Watch& watch : watches_) check_progress(watch);
    }
    if (near_events_ < 20) fail("too few events");
    if (test::cache_misses(*rig_.member(member_).node) == 0) fail("no read has missed the cache");
    const watch::Hub& hub = static_cast<server::Server&>(*rig_.member(member_).node).hub();
    if (has_stalled && hub.lag_ns() < kRunNs / 2) fail("the stream that stopped reading is not behind");
    return problem_;
  }

 private:
  int64_t revision() const { return static_cast<int64_t>(writes_.size()) + 1; }
  Write& write_at(int64_t revision) { return writes_.at(static_cast<size_t>(revision - 2)); }
  std::string own_key() { return "own/" + std::to_string(dice_.below(kOwnKeys)); }
  std::string bulk_key() { return "bulk/" + std::to_string(dice_.below(bulk_keys_)); }
  void fail(const std::string& what) {
    if (problem_.empty()) problem_ = what;
  }
  void after(uint64_t ns, Task task) {
    rig_.client_machine().at(rig_.client_machine().now() + ns, std::move(task));
  }

  // One at a time, so that each revision is known in advance.
  void put(const std::string& key, size_t bytes, Task done) {
    writes_.push_back({key, bytes, std::exchange(last_write_[key], revision() + 1), UINT64_MAX});
    const auto call = rig_.client().call(rig_.member(member_).client_url, "/etcdserverpb.KV/Put",
                                         api::PutRequest{.key = key, .value = std::string(bytes, 'v')});
    call->on_over = [this, call = call.get(), done = std::move(done)]() mutable {
      if (!call->ok()) return fail("a put failed: " + call->text);
      writes_.back().ended_ns = rig_.time.now();
      done();
    };
  }
  void write_history() {
    for (uint64_t n = dice_.between(600, 1200); n != 0; --n) {
      dice_.chance(100'000) ? put(own_key(), 100, [] {})
                            : put(bulk_key(), std::min<size_t>(dice_.heavy(200, 9), 100'000), [] {});
      rig_.time.run_until([&] { return writes_.back().ended_ns != UINT64_MAX; }, 10 * kSecond);
    }
    rig_.time.run_for(6 * kSecond);  // the engine is synced, and memory has only the cache
  }
  void write_on() {
    put(dice_.chance(600'000) ? own_key() : bulk_key(), dice_.heavy(100, 6),
        [this] { after(dice_.below(4 * kReadNs), [this] { write_on(); }); });
  }

  Watch old_watch() {
    Watch watch{.key = "bulk/", .end = "bulk0", .previous = dice_.chance(500'000)};
    if (dice_.chance(300'000)) watch.key = bulk_key();
    if (dice_.chance(100'000)) watch.end.clear();
    watch.next = 2 + static_cast<int64_t>(dice_.chance(500'000) ? 0 : dice_.below(writes_.size()));
    return watch;
  }
  // Its watchers together need more than the client's window of 8 MiB, and one response beyond it.
  void stall() {
    const auto call = open(old_watch()).call;
    call->stops_reading = true;
    const api::WatchCreateRequest create{.key = "a", .range_end = "z", .start_revision = 2};
    api::WatchRequest request;
    request.set_create_request(&create);
    for (uint64_t bytes = 0; bytes < (16u << 20);) {
      call->send(request);
      for (const Write& write : writes_) bytes += write.bytes;
    }
  }
  void reopen(uint64_t period_ns) {
    after(period_ns, [this, period_ns, call = open(old_watch()).call] {
      call->cancel();
      reopen(period_ns);
    });
  }
  void resume() {
    const int64_t from = revision() - static_cast<int64_t>(dice_.below(5));
    const Watch& watch = open(
        {.key = "own/", .end = "own0", .previous = dice_.chance(500'000), .is_near = true, .next = from});
    after(2 * kNearNs, [this, call = watch.call] {
      call->cancel();
      resume();
    });
  }

  Watch& open(Watch what) {
    Watch& watch = watches_.emplace_back(std::move(what));
    watch.since_ns = rig_.time.now();
    watch.call = rig_.client().open(rig_.member(member_).client_url, "/etcdserverpb.Watch/Watch");
    watch.call->on_answer = [this, &watch](std::string_view message) { check_response(watch, message); };
    const api::WatchCreateRequest create{
        .key = watch.key, .range_end = watch.end, .start_revision = watch.next, .prev_kv = watch.previous};
    api::WatchRequest request;
    request.set_create_request(&create);
    watch.call->send(request);
    return watch;
  }

  // Null: it has every event.
  const Write* next_event(Watch& watch) {
    for (; watch.next <= revision(); ++watch.next) {
      const Write& write = write_at(watch.next);
      if (api::Interval::of(watch.key, watch.end).contains(write.key)) return &write;
    }
    return nullptr;
  }
  void check_response(Watch& watch, std::string_view message) {
    wire::Arena arena;
    api::WatchResponse response;
    if (wire::decode(&response, message, arena) != wire::DecodeError::kNone || response.canceled)
      return fail("a watch was cancelled");
    for (const api::Event& event : response.events) {
      const Write* write = next_event(watch);
      if (write == nullptr || event.kv->mod_revision != watch.next++ || event.kv->key != write->key ||
          event.kv->value.size() != write->bytes ||
          (event.prev_kv == nullptr ? 0 : event.prev_kv->mod_revision) !=
              (watch.previous ? write->previous : 0))
        return fail("a wrong event at revision " + std::to_string(event.kv->mod_revision));
      if (watch.is_near)
        ++near_events_;
      else
        watch.since_ns = rig_.time.now();
    }
  }
  void check_progress(Watch& watch) {
    if (watch.call->ended && watch.call->code != api::GrpcCode::kCanceled)
      return fail("a watch has ended: " + watch.call->text);
    const Write* write = watch.call->ended || watch.call->stops_reading ? nullptr : next_event(watch);
    if (write == nullptr || write->ended_ns == UINT64_MAX) return;
    if (rig_.time.now() - std::max(write->ended_ns, watch.since_ns) > (watch.is_near ? kNearNs : kFarNs))
      fail("the watcher of " + watch.key + " waits at revision " + std::to_string(watch.next) + " of " +
           std::to_string(revision()));
  }

  test::Dice dice_;
  const uint64_t bulk_keys_ = dice_.chance(500'000) ? 50 : 600;  // a narrow range, or a wide one
  std::vector<Write> writes_;
  std::map<std::string, int64_t> last_write_;
  std::list<Watch> watches_;
  uint64_t near_events_ = 0;
  std::string problem_;
  test::ClusterRig rig_;  // calls end with it
  const size_t member_;
};

TEST(Progress, EveryWatcherThatReadsAdvances) {
  for (const uint64_t seed : seeds(20, 8)) ASSERT_EQ(Scenario(seed).run(), "") << "QUORATE_SEED=" << seed;
}

}  // namespace
}  // namespace quorate::sim::watch_progress
