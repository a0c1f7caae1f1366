// The v2 store, its entries in a simulated cluster, and the Python scripts of this folder.
#include <gtest/gtest.h>

#include <map>

#include "server/rpc/own_call.h"
#include "support/auth/auth_rig.h"
#include "support/process.h"
#include "v2/store.h"

namespace quorate::test {
namespace {

using v2::Action;
using v2::kSecondNs;

// ---- The store

class V2Store : public testing::Test {
 protected:
  void set(const std::string& path, const std::string& value, uint64_t ttl_seconds = 0) {
    const v2::Request request{.action = Action::kSet,
                              .path = path,
                              .value = value,
                              .ttl_seconds = ttl_seconds,
                              .has_ttl = ttl_seconds != 0};
    ASSERT_TRUE(store.apply(request, write).ok()) << path;
  }

  v2::Store store;
  std::map<std::string, std::string> records;
  const v2::Store::WriteRecord write = [this](std::string_view key, std::string_view value) {
    records[std::string(key)] = value;
    if (value.empty()) records.erase(std::string(key));
  };
};

TEST_F(V2Store, KeepsItsFormats) {
  set("/a/b", "v", 1);
  const std::map<std::string, std::string> expected = {
      {"v2/index", "4 1"},
      {"v2/recent/00000000000000000004",
       "\x0a\x04/a/b\x1a\x82\x01"
       R"({"action":"set","node":{"key":"/a/b","value":"v","expiration":"1970-01-01T00:00:01Z","ttl":1,)"
       R"("modifiedIndex":4,"createdIndex":4}})"
       "\n"},
      {"v2/node/a", "\x08\x04\x10\x04\x20\x01"},
      {"v2/node/a/b", "\x08\x04\x10\x04\x18\x80\x94\xeb\xdc\x03\x2a\x01v"}};
  EXPECT_EQ(records, expected);
  const v2::Request request{Action::kCompareAndSwap, "/a", "v", "p", 5, 6, 7, true, false, true};
  EXPECT_EQ(v2::encode(request), "\x08\x05\x12\x02/a\x1a\x01v\x22\x01p\x28\x05\x30\x06\x38\x07\x40\x05");
}

TEST_F(V2Store, RefusesRecordsThatMakeNoTree) {
  const std::string file = "\x08\x04\x10\x04";
  ASSERT_TRUE(store.restore("v2/index", "4 1") && store.restore("v2/node/a", file));
  for (const char* key : {"v2/node/a", "v2/node/a/b", "v2/node/b/c", "v2/node/", "v2/node/b/", "v2/other"})
    EXPECT_FALSE(store.restore(key, file)) << key;
  EXPECT_FALSE(store.restore("v2/node/b", "\x08\x04\x10\x05")) << "modified after the store's index";
  EXPECT_FALSE(store.restore("v2/node/b", "\x08"));
  for (const char* value : {"4", "4x 1", "4 1x", "4 6", "2000 1000"})
    EXPECT_FALSE(store.restore("v2/index", value)) << value;
}

TEST_F(V2Store, RefusesEventsOutsideTheHistory) {
  const std::string event = "\x0a\x02/a\x1a\x02{}";
  ASSERT_TRUE(store.restore("v2/index", "6 5"));
  for (const char* key : {"v2/recent/00000000000000000004", "v2/recent/00000000000000000007", "v2/recent/5"})
    EXPECT_FALSE(store.restore(key, event)) << key;
  EXPECT_FALSE(store.restore("v2/recent/00000000000000000005", "\x0a\x02/a"));
  EXPECT_TRUE(store.restore("v2/recent/00000000000000000005", event));
}

TEST_F(V2Store, ARestoredStoreHasTheSameHistoryAndWritesTheSameRecords) {
  const v2::Request refresh{
      .action = Action::kUpdate, .path = "/lock", .ttl_seconds = 9, .has_ttl = true, .refresh = true};
  set("/lock", "v", 9);
  for (int i = 0; i < 1100; ++i) {
    set("/d/" + std::to_string(i), "v");
    ASSERT_TRUE(store.apply(refresh, write).ok());  // an index without an event
  }
  ASSERT_TRUE(store.apply({.action = Action::kDelete, .path = "/d", .recursive = true}, write).ok());

  v2::Store restored;
  for (const auto& [key, value] : records) ASSERT_TRUE(restored.restore(key, value)) << key;
  EXPECT_EQ(restored.watchers().oldest(), store.index() - 999);
  EXPECT_EQ(restored.watchers().replay("/", true, 1), store.watchers().replay("/", true, 1));
  EXPECT_EQ(restored.watchers().replay("/d/0", false, 1), std::vector{store.index()});

  const auto writes_of = [](v2::Store& target) {
    std::vector<std::pair<std::string, size_t>> writes;
    const v2::Request large{.action = Action::kSet, .path = "/large", .value = std::string(1u << 20, 'v')};
    for (int i = 0; i < 34; ++i) {  // beyond the limit in bytes
      (void)target.apply(large, [&](std::string_view key, std::string_view value) {
        writes.emplace_back(key, std::hash<std::string_view>()(value));
      });
    }
    return writes;
  };
  EXPECT_EQ(writes_of(restored), writes_of(store));
  EXPECT_EQ(restored.watchers().oldest(), store.index() - 30);
}

TEST_F(V2Store, ARestoredKeyExpiresOnTime) {
  set("/a", "v", 9);
  v2::Store restored;
  for (const auto& [key, value] : records) ASSERT_TRUE(restored.restore(key, value)) << key;
  restored.expire(9 * kSecondNs - 1, write);
  EXPECT_EQ(restored.nodes(), 1u);
  restored.expire(9 * kSecondNs, write);
  EXPECT_EQ(restored.nodes(), 0u);
}

TEST_F(V2Store, ACompareOfValueAndIndexNeedsBoth) {
  for (const Action action : {Action::kCompareAndSwap, Action::kCompareAndDelete}) {
    set("/a", "v");
    const uint64_t index = store.index();
    const auto status_if = [&](const char* value, uint64_t modified) {
      return store.apply({.action = action, .path = "/a", .previous_value = value, .index = modified}, write)
          .status;
    };
    EXPECT_EQ(status_if("v", index - 1), 412u);
    EXPECT_EQ(status_if("other", index), 412u);
    EXPECT_EQ(status_if("v", index), 200u);
  }
}

TEST_F(V2Store, TheHistoryOfADirectoryOmitsSiblingsThatBeginWithItsName) {
  set("/dir/a", "v");
  const std::vector own{store.index()};
  set("/dir2/a", "v");
  set("/d/a", "v");
  ASSERT_TRUE(store.apply({.action = Action::kDelete, .path = "/d", .recursive = true}, write).ok());
  EXPECT_EQ(store.watchers().replay("/dir", true, 1), own);
}

TEST_F(V2Store, AnExpiryWritesOnlyTheEventsThatAreKept) {
  for (int i = 0; i < 70; ++i) set("/" + std::to_string(i), std::string(1u << 20, 'v'), 1);
  size_t events = 0;
  store.expire(kSecondNs, [&](std::string_view key, std::string_view value) {
    events += key.starts_with("v2/recent/") && !value.empty() ? 1 : 0;
    write(key, value);
  });
  EXPECT_EQ(events, 63u);
  EXPECT_EQ(records.size(), 1 + events);
}

TEST_F(V2Store, ExpiresALimitedNumberAtOnce) {
  for (size_t i = 0; i <= v2::Store::kMaxExpired; ++i) set("/d/" + std::to_string(i), "v", 1);
  set("/d/later", "v", 2);
  store.expire(kSecondNs - 1, write);
  EXPECT_EQ(store.counters().expired, 0u);
  store.expire(kSecondNs, write);
  EXPECT_EQ(store.nodes(), 3u);
  store.expire(kSecondNs, write);
  EXPECT_EQ(store.nodes(), 2u);
  EXPECT_TRUE(store.apply({.action = Action::kDelete, .path = "/d", .recursive = true}, write).ok());
  EXPECT_FALSE(store.has_expired(UINT64_MAX));
  EXPECT_EQ(store.bytes(), 0u);
  EXPECT_EQ(records.size(), 1 + v2::Watchers::kHistoryIndexes);
}

TEST_F(V2Store, RefusesAListingBeyondTheLimit) {
  const std::string value(1u << 20, '\1');  // six times as large in JSON
  for (int i = 0; i < 22; ++i) set("/d/" + std::to_string(i), value);
  EXPECT_EQ(store.get({.path = "/d"}, 0).status, 400u);
  EXPECT_EQ(store.get({.path = "/d/0"}, 0).status, 200u);
}

TEST(V2History, IsBoundedInBytes) {
  v2::Watchers watchers;
  const plugin::Buffer megabyte = v2::to_buffer(std::string(1u << 20, 'v'));
  for (uint64_t index = 1; index <= 100; ++index) {
    watchers.publish({index, "/a", false, megabyte}, nullptr);
    watchers.advance(index);
  }
  EXPECT_EQ(watchers.oldest(), 37u);
  EXPECT_EQ(watchers.replay("/a", false, 1).size(), 64u);
  EXPECT_TRUE(watchers.replay("/ab", true, 1).empty());
}

// ---- Entries

class V2Cluster : public AuthTest {
 protected:
  // Returns the text of the error.
  std::string set(size_t i, const std::string& path) {
    const auto result = std::make_shared<std::optional<std::string>>();
    server::OwnCall::start(
        static_cast<server::Server&>(*rig.member(i).node).context(),
        server::Caller(server::Caller::Origin::kProxied), api::MethodId::kV2Write,
        v2::to_buffer(v2::encode(v2::Request{.action = Action::kSet, .path = path})),
        {[](const plugin::Buffer&) {}, [result](const api::RpcError& error) { *result = error.text; }}, {});
    rig.time.run_until([&] { return result->has_value(); }, 20 * kSecondNs);
    return result->value_or("no response");
  }
  void settle() {
    ASSERT_TRUE(rig.run_until_ready());
    rig.time.run_for(2 * kSecondNs);
  }
};

TEST_F(V2Cluster, AMemberWithOtherKeysIsRepaired) {
  rig.start_all();
  settle();
  const size_t leader = rig.leader(), follower = (leader + 1) % 3;
  // Only this member's index moves, so its records of the next write differ.
  (void)replica(follower).state().v2.apply({.action = Action::kSet, .path = "/stray"},
                                           [](std::string_view, std::string_view) {});
  ASSERT_EQ(set(leader, "/a"), "");
  rig.time.run_for(30 * kSecondNs);
  EXPECT_EQ(replica(follower).env().metrics->repairs, 1u);
  EXPECT_EQ(replica(follower).state().v2.nodes(), 1u);
  EXPECT_EQ(replica(follower).state().v2.index(), replica(leader).state().v2.index());
}

TEST_F(V2Cluster, AFollowerWithAFullDiskAsksTheLeader) {
  start();
  settle();
  const size_t leader = rig.leader(), follower = (leader + 1) % 3;
  FaultFiles& files = *rig.member(follower).files;
  files.set_quota(files.used());
  const std::string value(8 << 10, 'v');
  for (int i = 0; i < 1500 && !replica(follower).replication().member_health->must_proxy(); ++i)
    rig.call(leader, "/etcdserverpb.KV/Put", api::PutRequest{.key = "big", .value = value});
  ASSERT_TRUE(replica(follower).replication().member_health->must_proxy());
  EXPECT_EQ(set(follower, "/a"), "");
  EXPECT_EQ(replica(leader).state().v2.nodes(), 1u);
}

// As if the member that admitted the request had not known of the directory, or of the user's roles.
TEST_F(V2Cluster, AWriteIsAuthorizedAgainWhenItIsApplied) {
  start_secured();
  (void)user_with_role("ann");
  grant("ann", Type::kReadWrite, "/dir");
  grant("ann", Type::kReadWrite, "/dir/own");
  const auto propose = [&](Action action, const char* path) {
    std::optional<std::string> result;
    const plugin::Buffer entry =
        server::encode_entry(server::EntryKind::kV2Write, v2::encode(v2::Request{action, path}),
                             auth::encode_identity({.principal = {.name = "ann"}}));
    EXPECT_FALSE(replica(rig.leader()).replication().proposals->propose(entry, [&](server::Outcome& outcome) {
      result = outcome.error ? outcome.error->text : "";
    }));
    EXPECT_TRUE(wait([&] { return result.has_value(); }));
    return result.value_or("no outcome");
  };
  EXPECT_EQ(propose(Action::kSet, "/dir/own"), "");
  EXPECT_EQ(propose(Action::kUpdate, "/dir/own"), "");
  EXPECT_EQ(propose(Action::kSet, "/dir/other"), kDenied);
  EXPECT_EQ(propose(Action::kUpdate, "/dir"), kDenied);
  EXPECT_EQ(replica(rig.leader()).state().v2.index(), v2::Store::kInitialIndex + 2);
}

// ---- Real members

// Debian's Python, which sees Debian's packages.
void expect_success(const std::string& script, const std::string& test) {
  const Command command{{"/usr/bin/python3", "-B", QUORATE_SOURCE_DIR "/tests/core/v2/" + script,
                         env_or("QUORATE_BIN", QUORATE_BINARY_DIR "/bin/quorate"), test}};
  const Ended ended = run(command, Millis(280'000));
  EXPECT_EQ(ended.code, 0) << ended.out << ended.err;
}

// etcd 3.5 responds to some v2 requests differently.
void expect_as_etcd_34(const std::string& test) {
  const std::string etcd = find_program("etcd");
  if (etcd.empty() || run({{etcd, "--version"}}).out.find("etcd Version: 3.4.") == std::string::npos)
    GTEST_SKIP() << "no etcd 3.4 on PATH";
  expect_success("compare_test.py", test);
}

TEST(V2Api, ScriptsGetEtcdsResponses) { expect_as_etcd_34("Scripts"); }
TEST(V2Api, RandomRequestsGetEtcdsResponses) { expect_as_etcd_34("Random"); }
TEST(V2Api, KeysAndTtlsAreDurable) { expect_success("member_test.py", "Durability"); }
TEST(V2Api, UsersAndRolesApply) { expect_success("member_test.py", "Users"); }
TEST(V2Api, LimitsHold) { expect_success("member_test.py", "Limits"); }

}  // namespace
}  // namespace quorate::test
