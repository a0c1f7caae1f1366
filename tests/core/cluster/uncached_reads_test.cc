// Lists, replays and gets of values that only a slow engine has (ADR 42).
#include "core/cluster/rig_test.h"

namespace quorate::test::uncached_reads {
namespace {

using test::kSecond;

constexpr uint64_t kLookupNs = 10'000'000;
constexpr size_t kKeys = 1500;
constexpr const char* kList = "/etcdserverpb.KV/Range";
constexpr const char* kStream = "/etcdserverpb.KV/RangeStream";

class UncachedReads : public RigTest {
 protected:
  UncachedReads() : RigTest(1) {}

  void start(uint64_t cache_bytes = 0) {
    rig.member(0).options.cache_bytes = cache_bytes;
    start_all();
    rig.member(0).lies.on_lookup = [this] {
      ++lookups_;
      rig.member(0).machine->spend(lookup_ns_ + std::exchange(hang_ns_, 0));
    };
    write("k", kKeys);
  }
  void TearDown() override { EXPECT_GT(server(0).env().metrics->store.cache_misses, 0u); }
  // Returns the first revision.
  int64_t write(const std::string& prefix, size_t keys) {
    const int64_t first = server(0).state().store().revision() + 1;
    for (size_t i = 0; i < keys; ++i) EXPECT_TRUE(put(0, prefix + std::to_string(i), value_));
    rig.time.run_for(11 * kSecond);
    return first;
  }
  plugin::Ref<RemoteCall> list(const char* method) {
    return rig.client().call(rig.member(0).client_url, method,
                             api::RangeRequest{.key = "k", .range_end = "l"}, 100 * kSecond);
  }
  void expect_list(const char* method, uint64_t within_ns) {
    const auto call = list(method);
    EXPECT_TRUE(runs_until([&] { return call->ok(); }, within_ns)) << call->text;
    size_t bytes = 0;
    for (const std::string& message : call->messages) bytes += message.size();
    EXPECT_GT(bytes, kKeys * value_.size());
  }
  void replay(int64_t from, std::string_view end = "l") {
    const auto stream = rig.client().open(rig.member(0).client_url, "/etcdserverpb.Watch/Watch");
    const api::WatchCreateRequest create{
        .key = "k", .range_end = end, .start_revision = from, .prev_kv = true};
    api::WatchRequest request;
    request.set_create_request(&create);
    stream->send(request);
    stream->on_answer = [this](std::string_view message) {
      wire::Arena memory;
      api::WatchResponse response;
      ASSERT_EQ(wire::decode(&response, message, memory), wire::DecodeError::kNone);
      for (const auto& event : response.events) events_ += event.prev_kv != nullptr ? 1 : 0;
    };
  }

  const std::string value_ = std::string(4000, 'v');
  uint64_t lookup_ns_ = kLookupNs, hang_ns_ = 0;
  size_t lookups_ = 0, events_ = 0;
};

TEST_F(UncachedReads, OfAListOverlap) {
  start();
  expect_list(kList, 4 * kSecond);
  expect_list(kStream, 4 * kSecond);
  EXPECT_LE(lookups_, 2 * kKeys * 11 / 10);
}

TEST_F(UncachedReads, OfThreeReplaysOverlapAndAreShared) {
  start();
  const int64_t from = write("k", kKeys);
  for (int i = 0; i < 3; ++i) replay(from);
  EXPECT_TRUE(runs_until([&] { return events_ == 3 * kKeys; }, 4 * kSecond)) << events_;
  EXPECT_LE(lookups_, kKeys * 11 / 10);
}

TEST_F(UncachedReads, AGetWaitsForNoListAndNoReplay) {
  start();
  const int64_t from = write("k", kKeys);
  for (int i = 0; i < 20; ++i) {
    replay(from, "l" + std::to_string(i));
    list(kList);
  }
  rig.time.run_for(3 * kSecond);
  const uint64_t began_ns = rig.time.now();
  for (int i = 0; i < 50; ++i) ASSERT_EQ(get(0, "k7"), value_) << last_text;
  EXPECT_LT((rig.time.now() - began_ns) / 50, kLookupNs * 3 / 2);
}

TEST_F(UncachedReads, AShortListOrReplayTakesTurnsWithLongReplays) {
  lookup_ns_ = 1'000'000;
  start();
  const int64_t from = write("k", kKeys);
  write("short", 20);
  const int64_t short_from = write("short", 20);
  const uint64_t began_ns = rig.time.now();
  for (int i = 0; i < 6; ++i) replay(from, "l" + std::to_string(i));
  rig.time.run_for(kSecond / 10);
  const mvcc::ChangeQuery changes{
      .interval = api::Interval::from("short"), .from = {short_from, 0}, .max_bytes = 1 << 20};
  for (int i = 0; i < 5; ++i) {
    const uint64_t asked_ns = rig.time.now();
    EXPECT_EQ(ask<api::RangeResponse>(0, kList, api::RangeRequest{.key = "short", .range_end = "t"}).count,
              20);
    size_t events = 0;
    server(0).state().store().changes(changes,
                                      [&](const mvcc::Changes& found) { events = found.changes.size(); });
    ASSERT_TRUE(runs_until([&] { return events == 20; }));
    EXPECT_LT(rig.time.now() - asked_ns, 2 * 45 * lookup_ns_);
  }
  EXPECT_LT(events_, 6 * kKeys) << "the replays have ended too early";
  ASSERT_TRUE(runs_until([&] { return events_ == 6 * kKeys; }));
  EXPECT_LT(rig.time.now() - began_ns, 6 * kKeys * lookup_ns_ / 7);
}

TEST_F(UncachedReads, AreNotLimitedByTheIterationsOfABusyLoop) {
  lookup_ns_ = 10'000;
  start();
  rig.member(0).machine->turn_ns = kSecond / 100;
  size_t done = 0;
  for (size_t i = 0; i < kKeys; ++i) {
    const std::string key = "k" + std::to_string(i);
    server(0).state().store().fetch({*server(0).state().store().get(key)},
                                    [&](const mvcc::Fetched&) { ++done; });
  }
  EXPECT_TRUE(runs_until([&] { return done == kKeys; }, kSecond / 10)) << done;
}

TEST_F(UncachedReads, ACancelledListStartsNoMore) {
  start();
  for (const char* method : {kList, kStream}) {
    const auto call = list(method);
    rig.time.run_for(kSecond);
    call->cancel();
    rig.time.run_for(kLookupNs);
    const size_t before = lookups_;
    rig.time.run_for(5 * kSecond);
    EXPECT_EQ(lookups_, before);
  }
}

TEST_F(UncachedReads, OneThatHangsShowsBesideOthersThatEnd) {
  start();
  const auto waited_ns = [this] {
    const uint64_t now = rig.member(0).machine->now();
    return now - std::min(now, server(0).state().store().reading_since_ns());
  };
  for (int i = 0; i < 10; ++i) list(kList);
  EXPECT_FALSE(runs_until([&] { return waited_ns() > kSecond / 2; }, 2 * kSecond));
  hang_ns_ = 60 * kSecond;
  const size_t before = lookups_;
  rig.time.run_for(3 * kSecond);
  EXPECT_GT(lookups_, before + 100);
  EXPECT_GT(waited_ns(), 2 * kSecond);
}

TEST_F(UncachedReads, ALongStreamLeavesTheCacheToOtherKeys) {
  lookup_ns_ = 0;
  start(2 << 20);
  write("hot", 100);
  expect_list(kStream, kSecond);
  const size_t before = lookups_;
  for (int i = 0; i < 100; ++i) ASSERT_EQ(get(0, "hot" + std::to_string(i)), value_);
  EXPECT_EQ(lookups_, before);
}

TEST_F(UncachedReads, AStreamThatIsReadOutlastsACompaction) {
  start();
  const auto call = list(kStream);
  rig.time.run_for(kSecond / 2);
  ASSERT_TRUE(put(0, "k999", "new"));
  ASSERT_TRUE(rig.call(0, "/etcdserverpb.KV/Compact",
                       api::CompactionRequest{.revision = server(0).state().store().revision()})
                  ->ok());
  ASSERT_TRUE(runs_until([&] { return call->ok(); })) << call->text;
  wire::Arena memory;
  const auto& last =
      call->reply<api::RangeStreamResponse>(memory, call->messages.size() - 1).range_response->kvs;
  EXPECT_EQ(last[last.size() - 1].value, value_);
}

}  // namespace
}  // namespace quorate::test::uncached_reads
