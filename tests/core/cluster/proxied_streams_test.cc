// RangeStreams that begin at a follower which proxies (ADR 40).
#include "core/cluster/rig_test.h"

namespace quorate::test::proxied_streams {
namespace {

using test::kSecond;

constexpr uint64_t kMs = kSecond / 1000;

class ProxiedStreams : public RigTest {
 protected:
  void start(size_t keys, size_t value_bytes) {
    for (size_t i = 0; i < rig.size(); ++i) {
      rig.member(i).options.max_request_bytes = NodeOptions().max_request_bytes;
      rig.member(i).options.wal_segment_bytes = 4 << 20;
      rig.member(i).client_limits.keepalive_interval_ns = 0;
    }
    start_all();
    leader_ = rig.leader();
    sick_ = (leader_ + 1) % rig.size();
    for (; keys_ < keys; ++keys_) ASSERT_TRUE(put(leader_, key(keys_), std::string(value_bytes, 'v')));
    rig.time.run_for(11 * kSecond);
    // A round trip takes 50 ms on average.
    const std::string &a = rig.member(leader_).name, &b = rig.member(sick_).name;
    rig.net.direction(a, b).more_delay_ns = rig.net.direction(b, a).more_delay_ns = 25 * kMs;
  }
  static std::string key(size_t i) { return "k" + std::to_string(10'000 + i); }
  bool proxies() { return server(sick_).replication().member_health->must_proxy(); }
  void write_until_it_proxies() {
    for (int i = 0; i < 100 && !proxies(); ++i) {
      ASSERT_TRUE(put(leader_, "other", "v"));
      rig.time.run_for(100 * kMs);
    }
    ASSERT_TRUE(proxies());
  }
  void fill_disk() {
    rig.member(sick_).files->fail(
        {.op = FileOp::kWrite, .path_part = "/wal/", .repeated = true, .code = plugin::Code::kNoSpace});
    write_until_it_proxies();
  }
  void open_stream(VirtualClient& client) {
    const auto call = client.call(rig.member(sick_).client_url, "/etcdserverpb.KV/RangeStream",
                                  api::RangeRequest{.key = "k", .range_end = "l"});
    call->on_answer = [this, next = size_t{0}](std::string_view message) mutable {
      wire::Arena memory;
      api::RangeStreamResponse response;
      ASSERT_EQ(wire::decode(&response, message, memory), wire::DecodeError::kNone);
      for (const api::KeyValue& kv : response.range_response->kvs) ASSERT_EQ(kv.key, key(next++));
      received_ += response.range_response->kvs.size();
    };
    streams_.push_back(call);
  }
  void expect_complete_within(uint64_t ns) {
    EXPECT_TRUE(
        runs_until([&] { return std::ranges::all_of(streams_, [](auto& s) { return s->ok(); }); }, ns));
    EXPECT_EQ(received_, streams_.size() * keys_);
  }

  size_t leader_ = 0, sick_ = 0, keys_ = 0, received_ = 0;
  std::vector<plugin::Ref<RemoteCall>> streams_;
};

TEST_F(ProxiedStreams, MoreThanThereArePermitsCompleteWhenTheMemberRecovers) {
  start(10, 200'000);
  fill_disk();
  for (int i = 0; i < 100; ++i)
    open_stream(rig.add_client("c" + std::to_string(i), ClusterRig::peer_limits()));
  rig.time.run_for(10 * kMs);
  rig.member(sick_).files->clear_faults();
  ASSERT_TRUE(runs_until([&] { return !proxies(); }));
  ASSERT_LT(received_, 50 * keys_);
  expect_complete_within(10 * kSecond);
}

TEST_F(ProxiedStreams, ASlowMemberTakesAllPagesFromTheLeader) {
  start(1000, 20'000);
  rig.member(sick_).disk.slow_sync_ns = 1300 * kMs;
  write_until_it_proxies();
  const uint64_t carried = rig.net.bytes_carried();
  open_stream(rig.client());
  for (int i = 0; i < 120 && !streams_[0]->ended; ++i) {
    ASSERT_TRUE(put(leader_, "other", "v"));  // keeps the disk busy
    rig.time.run_for(100 * kMs);
  }
  expect_complete_within(kMs);
  EXPECT_GT(rig.net.bytes_carried() - carried, 40'000'000u);
}

TEST_F(ProxiedStreams, OneThatWaitsForItsClientSurvivesAStalledDisk) {
  start(1000, 20'000);
  rig.member(sick_).disk.slow_sync_ns = 1300 * kMs;
  write_until_it_proxies();
  rig.net.direction(rig.member(sick_).name, "slow").bytes_per_second = 1'300'000;
  plugin::TransportLimits long_timeouts = ClusterRig::peer_limits();
  long_timeouts.keepalive_interval_ns = long_timeouts.keepalive_timeout_ns = 60 * kSecond;
  open_stream(rig.add_client("slow", long_timeouts, plugin::ListenerRole::kClient));
  rig.time.run_for(4 * kSecond);
  rig.net.block(rig.member(sick_).name, "slow");
  rig.time.run_for(kSecond);
  rig.member(sick_).disk.slow_sync_ns = 60 * kSecond;
  ASSERT_TRUE(put(leader_, "other", "v"));
  ASSERT_TRUE(runs_until([&] { return server(sick_).replication().member_health->must_end_calls(); }));
  rig.time.run_for(kSecond);
  rig.net.unblock_all();
  ASSERT_LT(received_, keys_);
  expect_complete_within(30 * kSecond);
}

TEST_F(ProxiedStreams, PagesGrowWhereTheRevisionIsNeverApplied) {
  start(1000, 20'000);
  fill_disk();
  open_stream(rig.client());
  expect_complete_within(12 * kSecond);
}

TEST_F(ProxiedStreams, APageEndsWithItsStream) {
  start(1, 1);
  fill_disk();
  for (uint64_t i = 0; i < 100; ++i) {
    open_stream(rig.client());
    rig.time.run_for(i * 2 * kMs);
    for (const auto& stream : std::exchange(streams_, {})) stream->cancel();
    rig.time.run_for(5 * kMs);
    ASSERT_TRUE(node(sick_).context().calls().empty()) << i;
    ASSERT_TRUE(node(sick_).context().limits().pages->is_idle()) << i;
  }
}

}  // namespace
}  // namespace quorate::test::proxied_streams
