// Streams that a client does not read must not keep it from its other responses (ADR 37).
#include <functional>

#include "core/cluster/rig_test.h"
#include "support/flow_invariants.h"

namespace quorate::test::unread_streams {
namespace {

constexpr uint64_t kMiB = 1u << 20, kMs = kSecond / 1000;
// As the host sets them for members of 2 and 16 GiB.
constexpr flow::Limits kSmallMember{.total_budget = 512 * kMiB, .unread_budget = 4 * kMiB};
constexpr flow::Limits kLargeMember{.total_budget = 1024 * kMiB, .unread_budget = 32 * kMiB};

class UnreadStreams : public testing::Test {
 protected:
  void start(const flow::Limits& buffers, const std::string& transport = "grpc") {
    rig_ = std::make_unique<ClusterRig>(ClusterRig::Options{.members = 1, .transport = transport});
    member().buffers = buffers;
    member().client_limits.max_receive_message = 2 * kMiB;
    member().options.cache_bytes = 64 * kMiB;
    member().options.max_request_bytes = NodeOptions().max_request_bytes;
    member().client_limits.send_mark = 64u << 10;
    rig_->start_all();
    ASSERT_TRUE(rig_->run_until_ready());
    for (int i = 0; i < 20; ++i) put("list/" + std::to_string(i), 2000);
    put("byte", 1);
  }
  void TearDown() override { is_over_ = true; }

  ClusterRig::Member& member() { return rig_->member(0); }
  const flow::BufferPool& pool() { return *rig_->net.client_buffers(member().name); }
  VirtualClient& connect() {
    return rig_->add_client("c" + std::to_string(++clients_), ClusterRig::peer_limits(),
                            plugin::ListenerRole::kClient);
  }
  bool run_until(const std::function<bool()>& done, uint64_t timeout_ns) {
    std::string broken;
    const bool is_done = rig_->time.run_until(
        [&] { return !(broken = broken_invariant(pool())).empty() || done(); }, timeout_ns);
    EXPECT_EQ(broken, "");
    return is_done;
  }
  void run_for(uint64_t ns) {
    run_until([] { return false; }, ns);
  }
  void put(const std::string& key, uint64_t bytes) {
    const std::string value(bytes, 'v');
    const auto call = rig_->call(0, "/etcdserverpb.KV/Put", api::PutRequest{.key = key, .value = value});
    ASSERT_TRUE(call->ok()) << call->text;
  }

  plugin::Ref<RemoteCall> watch(VirtualClient& client, const api::WatchCreateRequest& create, bool reads) {
    auto stream = client.open(member().client_url, "/etcdserverpb.Watch/Watch");
    api::WatchRequest request;
    request.set_create_request(&create);
    stream->stops_reading = !reads;
    stream->send(request);
    EXPECT_TRUE(run_until([&] { return !stream->messages.empty(); }, kSecond));
    return stream;
  }
  plugin::Ref<RemoteCall> range(VirtualClient& client, const api::RangeRequest& request) {
    return client.call(member().client_url, "/etcdserverpb.KV/Range", request);
  }
  plugin::Ref<RemoteCall> list(VirtualClient& client) {
    return range(client, {.key = "list/", .range_end = "list0"});
  }
  bool is_served(const plugin::Ref<RemoteCall>& call, uint64_t within_ns) {
    return run_until([&] { return call->ended; }, within_ns) && call->ok();
  }
  // Every 50 ms, enough of them to free as much memory as a client that makes progress.
  void keep_getting(VirtualClient& client) {
    if (is_over_) return;
    for (int i = 0; i < 16; ++i) range(client, {.key = "small"});
    rig_->client_machine().at(rig_->client_machine().now() + 50 * kMs,
                              [this, &client] { keep_getting(client); });
  }

  std::unique_ptr<ClusterRig> rig_;
  int clients_ = 0;
  bool is_over_ = false;
};

TEST_F(UnreadStreams, SmallGetsDoNotKeepTheTurnWithUnreadWatches) {
  for (const flow::Limits& buffers : {kSmallMember, kLargeMember}) {
    start(buffers);
    put("small", 7000);
    VirtualClient& client = connect();
    for (int i = 0; i < 30; ++i) watch(client, {.key = "watched"}, false);
    watch(client, {.key = "watched"}, true)->on_answer = [](std::string_view) {};
    keep_getting(client);
    for (int i = 0; i < 16; ++i) put("watched", 30'000);
    for (int i = 0; i < 4; ++i) {
      EXPECT_TRUE(is_served(list(client), 2 * kSecond)) << buffers.unread_budget << ", list " << i;
      run_for(300 * kMs);
    }
  }
}

TEST_F(UnreadStreams, LargeEventsLeaveMemoryForGetsAndLists) {
  const struct {
    const char* transport;
    uint64_t value_bytes;
    int streams;
  } rows[] = {{"grpc", 1'480'000, 3}, {"grpc", 1'068'000, 4}, {"tcp", 1'480'000, 4}};
  for (const auto& row : rows) {
    SCOPED_TRACE(std::string(row.transport) + ", values of " + std::to_string(row.value_bytes));
    start(kLargeMember, row.transport);
    put("watched", row.value_bytes);
    VirtualClient& client = connect();
    for (int i = 0; i < row.streams; ++i) watch(client, {.key = "watched", .prev_kv = true}, false);
    for (int i = 0; i < 2; ++i) put("watched", row.value_bytes);
    run_for(kSecond);
    EXPECT_GT(pool().totals().unread, 4 * kMiB);
    EXPECT_LE(pool().totals().unread, 7 * kMiB + kMiB / 2);
    EXPECT_TRUE(is_served(range(client, {.key = "byte"}), 10 * kMs));
    EXPECT_TRUE(is_served(list(client), kSecond));
  }
}

// Each raise of the allowance lets more events in, until the connection's own budget ends that.
TEST_F(UnreadStreams, EventsThatFillTheConnectionLeaveMemoryForAStream) {
  for (const auto& [transport, bytes] :
       {std::pair("grpc", 50'000), {"grpc", 170'000}, {"tcp", 42'000}, {"tcp", 170'000}}) {
    SCOPED_TRACE(std::string(transport) + ", values of " + std::to_string(bytes));
    start(kSmallMember, transport);
    VirtualClient& client = connect();
    for (int i = 0; i < 60; ++i) watch(client, {.key = "watched", .prev_kv = true}, false);
    for (int i = 0; i < 8; ++i) put("watched", bytes);
    run_for(40 * kSecond);
    EXPECT_LE(pool().totals().unread, 8 * kMiB - 384 * 1024);
    const api::RangeRequest all{.key = "list/", .range_end = "list0"};
    EXPECT_TRUE(
        is_served(client.call(member().client_url, "/etcdserverpb.KV/RangeStream", all), 3 * kSecond));
  }
}

TEST_F(UnreadStreams, AStreamThatIsReadGetsLargeEventsBesideThem) {
  start(kLargeMember);
  put("watched", 1'480'000);
  VirtualClient& client = connect();
  for (int i = 0; i < 3; ++i) watch(client, {.key = "watched", .prev_kv = true}, false);
  const auto reader = watch(client, {.key = "watched", .prev_kv = true}, true);
  for (int i = 0; i < 2; ++i) put("watched", 1'480'000);
  ASSERT_TRUE(run_until([&] { return reader->messages.size() == 3; }, 5 * kSecond));
  EXPECT_GT(reader->messages.back().size(), 2 * 1'480'000u);
}

TEST_F(UnreadStreams, ManyConnectionsThatPauseARangeStreamGetTheirLists) {
  start({.total_budget = 512 * kMiB, .unread_budget = 2 * kMiB});
  for (int i = 0; i < 100; ++i) put("stream/" + std::to_string(i), 12'000);
  std::vector<VirtualClient*> clients;
  for (int i = 0; i < 40; ++i) {
    clients.push_back(&connect());
    clients.back()
        ->call(member().client_url, "/etcdserverpb.KV/RangeStream",
               api::RangeRequest{.key = "stream/", .range_end = "stream0"})
        ->stops_reading = true;
  }
  run_for(100 * kMs);
  const uint64_t unread = pool().totals().unread;
  ASSERT_GT(unread, pool().limits().unread_budget);

  std::vector<plugin::Ref<RemoteCall>> lists;
  lists.reserve(clients.size());
  for (VirtualClient* client : clients) lists.push_back(list(*client));
  const auto served = [&] {
    return std::ranges::count_if(lists, [](const auto& call) { return call->ok(); });
  };
  run_until([&] { return served() == 40; }, 600 * kMs);
  EXPECT_EQ(served(), 40);
  run_for(5 * kSecond);
  EXPECT_LE(pool().totals().unread, 2 * unread);
}

}  // namespace
}  // namespace quorate::test::unread_streams
