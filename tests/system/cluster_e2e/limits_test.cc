// Real processes at their limits: flags that differ between members, very large requests, no free file
// descriptor, and space and memory after a compaction.
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <array>

#include "support/cluster/cluster.h"
#include "support/cluster/load.h"
#include "support/process_server/api_client.h"
#include "support/sanitizer.h"

namespace quorate::test {
namespace {

namespace api = etcdserverpb;

constexpr size_t kMiB = 1u << 20;

api::PutRequest put_request(const std::string& key, size_t bytes) {
  api::PutRequest request;
  request.set_key(key);
  request.mutable_value()->assign(bytes, key.back());
  return request;
}

// The error's text, or empty.
std::string put(const Server& server, const std::string& key, size_t bytes) {
  return UnaryCaller(server.connect()).call("Put", put_request(key, bytes)).status.error_message();
}

// Repeats a put that timed out: a busy test machine may need longer for a large value than a server waits.
std::string put_with_retries(const Server& server, const std::string& key, size_t bytes) {
  std::string error;
  wait_until(Millis(60000), [&] {
    error = put(server, key, bytes);
    return error.find("timed out") == std::string::npos;
  });
  return error;
}

bool has_value(const Server& server, const std::string& key, size_t bytes) {
  api::RangeRequest request;
  request.set_key(key);
  const auto result = UnaryCaller(server.connect()).call("Range", request);
  EXPECT_TRUE(result.status.ok()) << result.status.error_message();
  if (!result.status.ok()) return false;
  const auto& response = static_cast<const api::RangeResponse&>(*result.message);
  return response.kvs_size() == 1 && response.kvs(0).value() == std::string(bytes, key.back());
}

api::StatusResponse status_of(UnaryCaller& caller) {
  const auto result = caller.call("Status", api::StatusRequest());
  EXPECT_TRUE(result.status.ok()) << result.status.error_message();
  return result.status.ok() ? static_cast<const api::StatusResponse&>(*result.message)
                            : api::StatusResponse();
}

void compact_and_defragment(UnaryCaller& caller) {
  api::CompactionRequest compact;
  compact.set_revision(status_of(caller).header().revision());
  ASSERT_TRUE(caller.call("Compact", compact).status.ok());
  ASSERT_TRUE(caller.call("Defragment", api::DefragmentRequest()).status.ok());
}

ServerSetup setup_of(const std::string& engine, std::vector<std::string> flags = {}) {
  ServerSetup setup;
  setup.engine = engine;
  setup.flags = std::move(flags);
  return setup;
}

TEST(Limits, MembersWithThreeValuesOfEachFlagPassTheLoadTest) {
  const std::vector<std::pair<std::string, std::array<const char*, 3>>> flags = {
      {"max-request-bytes", {"65536", "1572864", "10485760"}},
      {"max-txn-ops", {"8", "128", "4096"}},
      {"max-concurrent-streams", {"2", "100", "4294967295"}},
      {"max-learners", {"1", "2", "3"}},
      {"max-snapshots", {"0", "1", "5"}},
      {"max-wals", {"0", "1", "5"}},
      {"quota-backend-bytes", {"536870912", "0", "8589934592"}},
      {"cache-bytes", {"65536", "8388608", "234881024"}},
      {"snapshot-count", {"10", "1000", "100000"}},
      {"snapshot-catchup-entries", {"10", "500", "5000"}},
      {"backend-batch-limit", {"1", "100", "10000"}},
      {"backend-batch-interval", {"1ms", "10ms", "100ms"}},
      {"compaction-batch-limit", {"1", "100", "1000"}},
      {"compaction-sleep-interval", {"1ms", "10ms", "50ms"}},
      {"heartbeat-interval", {"50", "100", "200"}},
      {"election-timeout", {"1000", "1500", "2000"}},
      {"raft-read-timeout", {"5s", "10s", "30s"}},
      {"raft-write-timeout", {"5s", "10s", "30s"}},
      {"grpc-keepalive-min-time", {"1s", "5s", "1h"}},
      {"grpc-keepalive-interval", {"1s", "1m", "2h"}},
      {"grpc-keepalive-timeout", {"10s", "20s", "1m"}},
      {"watch-progress-notify-interval", {"1s", "5s", "10m"}},
      {"warning-apply-duration", {"100ms", "1s", "10s"}},
      {"warning-unary-request-duration", {"300ms", "1s", "10s"}},
  };
  std::vector<ServerSetup> setups(3);
  for (const auto& [name, values] : flags)
    for (size_t i = 0; i < setups.size(); ++i) setups[i].flags.push_back("--" + name + "=" + values[i]);
  Cluster cluster(quorate(), setups);
  ASSERT_TRUE(cluster.start()) << cluster.log();
  // The failure branch is replicated but never taken, so the history holds only the changes of the load.
  api::TxnRequest many;
  for (int i = 0; i < 300; ++i)
    *many.add_failure()->mutable_request_put() = put_request("txn" + std::to_string(i), 10);
  api::TxnRequest large = many;
  // Under ThreadSanitizer, copying 8 MiB can outlast an election timeout.
  *large.add_failure()->mutable_request_put() = put_request("large", (kThreadSanitized ? 2 : 8) * kMiB);
  Load load(cluster.endpoints(), {.patience = Millis(10000)});
  // Each member leads in turn, while the one with the highest limits takes what the others would refuse.
  for (size_t leader = 0; leader < cluster.size(); ++leader) {
    ASSERT_EQ(cluster.move_leader(leader), "") << cluster.log();
    const auto take = [&] { return UnaryCaller(cluster[2].connect()).call("Txn", large).status.ok(); };
    ASSERT_TRUE(wait_until(Millis(60000), take)) << cluster.log();
    EXPECT_EQ(UnaryCaller(cluster[1].connect()).call("Txn", many).status.error_message(),
              "etcdserver: too many operations in txn request");
    EXPECT_EQ(put(cluster[0], "refused", 70'000), "etcdserver: request is too large");
    ASSERT_TRUE(load.progress(200)) << cluster.log();
  }
  load.stop();
  EXPECT_EQ(load.unexpected_errors(), "");
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

// The parameter is the transport between members. The second one runs only in the soak.
class LargeRequests : public testing::TestWithParam<const char*> {};
const std::vector<const char*> kPeerTransports = {"transport-grpc", "transport-tcp"};
INSTANTIATE_TEST_SUITE_P(, LargeRequests,
                         testing::ValuesIn(kPeerTransports.begin(),
                                           kPeerTransports.begin() +
                                               (env_or("QUORATE_SOAK", "").empty() ? 1 : 2)));

TEST_P(LargeRequests, ReachMembersWithTheDefaultLimit) {
  if (kThreadSanitized) GTEST_SKIP() << "it needs 31 MiB to be copied within an election timeout";
  std::vector<ServerSetup> setups = {setup_of("storage-rocksdb", {"--max-request-bytes=33554432"}),
                                     setup_of("storage-leveldb"), setup_of("storage-rocksdb")};
  for (ServerSetup& setup : setups) {
    setup.transports = {"transport-grpc", "transport-tcp"};
    setup.peer_transport = GetParam();
  }
  Cluster cluster(quorate(), setups);
  ASSERT_TRUE(cluster.start()) << cluster.log();
  WatchStream watch(cluster[1].connect());
  api::WatchRequest create;
  create.mutable_create_request()->set_key("a");
  api::WatchResponse event;
  ASSERT_TRUE(watch.send(create) && watch.next(&event));

  ASSERT_EQ(cluster.move_leader(0), "");
  ASSERT_EQ(put_with_retries(cluster[0], "a", 31 * kMiB), "") << cluster.log();
  ASSERT_TRUE(watch.next(&event, Millis(60000))) << cluster.log();
  EXPECT_EQ(event.events(0).kv().value().size(), 31 * kMiB);
  // A small put whose response and event carry the large previous value.
  create.mutable_create_request()->set_prev_kv(true);
  WatchStream with_previous(cluster[1].connect());
  ASSERT_TRUE(with_previous.send(create) && with_previous.next(&event));
  api::PutRequest replace = put_request("a", 10);
  replace.set_prev_kv(true);
  const auto replaced = UnaryCaller(cluster[2].connect()).call("Put", replace);
  ASSERT_TRUE(replaced.status.ok()) << replaced.status.error_message();
  EXPECT_EQ(static_cast<const api::PutResponse&>(*replaced.message).prev_kv().value().size(), 31 * kMiB);
  while (event.events().empty() || event.events().rbegin()->kv().value().size() != 10)
    ASSERT_TRUE(with_previous.next(&event, Millis(60000))) << cluster.log();
  EXPECT_EQ(event.events().rbegin()->prev_kv().value().size(), 31 * kMiB);
  // Through a follower, while one member is down. That one then needs a snapshot.
  ASSERT_EQ(cluster.move_leader(1), "");
  cluster[2].kill9();
  for (const char* key : {"b", "c", "d"})
    ASSERT_EQ(put_with_retries(cluster[0], key, 31 * kMiB), "") << cluster.log();
  // The member that took the requests reads its own log with the default limit.
  cluster[0].kill9();
  cluster[0].setup().flags.emplace_back("--max-request-bytes=1572864");
  for (size_t i : {0, 2}) ASSERT_TRUE(cluster.restart(i)) << cluster.log();
  ASSERT_TRUE(cluster.caught_up()) << cluster.log();
  for (size_t i = 0; i < cluster.size(); ++i) {
    EXPECT_EQ(put_with_retries(cluster[i], "small", 10), "") << cluster.log();
    EXPECT_TRUE(has_value(cluster[i], "d", 31 * kMiB)) << i;
  }
}

TEST(Limits, ARequestAboveTheCeilingIsTooLargeWhateverTheFlagSays) {
  Server server(quorate(), setup_of("", {"--max-request-bytes=1073741824"}));
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(put(server, "key", 128 * kMiB), "etcdserver: request is too large");
  EXPECT_EQ(put_with_retries(server, "key", 33 * kMiB), "") << server.log();
  server.kill9();
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_TRUE(has_value(server, "key", 33 * kMiB));
}

// The parameter is the engine.
class Resources : public testing::TestWithParam<const char*> {};
INSTANTIATE_TEST_SUITE_P(, Resources, testing::Values("storage-rocksdb", "storage-leveldb"));

TEST_P(Resources, AMemberWithoutAFreeFileDescriptorWaitsAndGoesOn) {
  if (kSanitized) GTEST_SKIP() << "UBSan needs a descriptor to check an object's dynamic type";
  Server server(quorate(), setup_of(GetParam(), {"--cache-bytes=65536"}));
  ASSERT_TRUE(server.start()) << server.log();
  UnaryCaller caller(server.connect());
  ASSERT_TRUE(caller.call("Put", put_request("first", kMiB)).status.ok());
  const pid_t pid = server.process().pid();
  rlimit before{};
  ASSERT_EQ(prlimit(pid, RLIMIT_NOFILE, nullptr, &before), 0);
  const rlimit none{3, before.rlim_max};
  ASSERT_EQ(prlimit(pid, RLIMIT_NOFILE, &none, nullptr), 0);
  const auto logged = [&](const char* text) { return server.log().find(text) != std::string::npos; };
  std::vector<std::string> acknowledged = {"first"};
  for (int i = 0; i < 100 && !logged("waiting for a free file descriptor"); ++i) {
    const std::string key = "key" + std::to_string(i);
    if (caller.call("Put", put_request(key, kMiB), {}, Millis(1000)).status.ok()) acknowledged.push_back(key);
  }
  EXPECT_TRUE(logged("waiting for a free file descriptor")) << server.log();
  EXPECT_TRUE(wait_until(Millis(20000), [&] { return logged("the storage engine is being reopened"); }));
  ASSERT_TRUE(server.process().running()) << server.log();

  ASSERT_EQ(prlimit(pid, RLIMIT_NOFILE, &before, nullptr), 0);
  EXPECT_TRUE(wait_until(Millis(20000), [&] { return logged("the storage engine works again"); }));
  EXPECT_EQ(put_with_retries(server, "after", kMiB), "") << server.log();
  server.kill9();
  ASSERT_TRUE(server.start()) << server.log();
  for (const std::string& key : acknowledged) EXPECT_TRUE(has_value(server, key, kMiB)) << key;
}

TEST_P(Resources, StatusHasTheNewSizeWhenDefragmentReturns) {
  Server server(quorate(), setup_of(GetParam()));
  ASSERT_TRUE(server.start()) << server.log();
  UnaryCaller caller(server.connect());
  for (int round = 0; round < 8; ++round) {
    for (int i = 0; i < 16; ++i) ASSERT_TRUE(caller.call("Put", put_request("key", kMiB)).status.ok());
    compact_and_defragment(caller);
    EXPECT_LT(status_of(caller).dbsize(), int64_t{2 * kMiB}) << "round " << round;
  }
}

TEST_P(Resources, MemoryGoesBackAfterADeleteAndACompaction) {
  if (kSanitized) GTEST_SKIP() << "a sanitizer keeps freed memory";
  Server server(quorate(), setup_of(GetParam()));
  ASSERT_TRUE(server.start()) << server.log();
  const pid_t pid = server.process().pid();
  const uint64_t empty = resident_bytes(pid);
  UnaryCaller caller(server.connect());
  for (int i = 0; i < 1000; ++i)
    ASSERT_TRUE(caller.call("Put", put_request("key" + std::to_string(i), kMiB / 5)).status.ok());
  ASSERT_GT(resident_bytes(pid), empty + 150 * kMiB);
  api::DeleteRangeRequest all;
  all.set_key("key");
  all.set_range_end("kez");
  ASSERT_TRUE(caller.call("DeleteRange", all).status.ok());
  compact_and_defragment(caller);
  EXPECT_TRUE(wait_until(Millis(30000), [&] { return resident_bytes(pid) < empty + 32 * kMiB; }))
      << resident_bytes(pid) / kMiB << " MiB resident, " << empty / kMiB << " when empty";
}

}  // namespace
}  // namespace quorate::test
