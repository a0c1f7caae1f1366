// Counting and limiting in a cluster on virtual time.
#include "api/messages_inspect.h"
#include "support/auth/auth_rig.h"
#include "telemetry/metrics.h"

namespace quorate::test {
namespace {

constexpr char kTooMany[] = "etcdserver: too many requests";

class Load : public AuthTest {
 protected:
  void SetUp() override {
    start_secured();
    mallory = user_with_role("mallory");
    grant("mallory", Type::kReadWrite, kNoEnd, kNoEnd);
    bob = user_with_role("bob");
    grant("bob", Type::kReadWrite, kNoEnd, kNoEnd);
    member = a_follower();
  }

  // Asks the leader, which no other call goes to.
  api::LoadResponse top(load::Order order = load::Order::kLoad) {
    const size_t called = std::exchange(member, rig.leader());
    EXPECT_EQ(
        as(root, Id::kInspectLoad, api::LoadRequest{.order = static_cast<api::LoadRequest::Order>(order)}),
        "");
    member = called;
    return last->reply<api::LoadResponse>(arena);
  }
  api::LoadEntry of(std::string_view caller) {
    for (const api::LoadEntry& entry : top().callers)
      if (entry.caller == caller) return entry;
    return {};
  }
  void expect_heaviest(std::string_view prefix) {
    const api::LoadResponse response = top();
    EXPECT_EQ(response.callers[0].caller, "mallory");
    EXPECT_EQ(response.callers[0].prefix, prefix);
    EXPECT_EQ(response.prefixes[0].prefix, prefix);
    EXPECT_EQ(response.prefixes[0].caller, "mallory");
  }
  void fill(int keys, size_t bytes) {
    const std::string value(bytes, 'v');
    for (int n = 0; n < keys; ++n)
      ASSERT_EQ(as(root, Id::kKVPut, api::PutRequest{.key = "/app/big/" + std::to_string(n), .value = value}),
                "");
    rig.time.run_for(11 * kSecond);
  }
  void limit(CallerLimit limit) {
    limit.name = limit.name.empty() ? "mallory" : limit.name;
    rig.member(member).node->set_limits({.limits = {std::move(limit)}});
  }
  bool has_metric(std::string_view sample) {
    telemetry::MetricsWriter page;
    rig.member(member).node->monitor().write_metrics(&page);
    return has(page.text(), std::string("\n").append(sample).append("\n"));
  }

  struct Flood {
    uint64_t served = 0, refused = 0, bytes = 0;
  };
  // `clients` send the request again as soon as it has ended.
  template <typename Request>
  Flood flood(const std::string& token, Id method, const Request& request, size_t clients, uint64_t seconds) {
    Flood flood;
    std::vector<CallRef> calls(clients);
    for (const uint64_t end = rig.time.now() + seconds * kSecond; rig.time.now() < end;) {
      for (CallRef& call : calls) {
        if (call && !call->ended) continue;
        if (call) {
          EXPECT_TRUE(call->ok() ||
                      (call->code == api::GrpcCode::kResourceExhausted && call->text == kTooMany))
              << call->text;
          ++(call->ok() ? flood.served : flood.refused);
          for (const std::string& message : call->messages) flood.bytes += message.size();
        }
        call = open(token, method);
        call->send(request);
        call->half_close();
      }
      rig.time.run_for(kSecond / 500);
    }
    for (const CallRef& call : calls) call->cancel();
    return flood;
  }

  const api::RangeRequest list{.key = "/app/big/", .range_end = "/app/big0"};
  std::string mallory, bob;
};

TEST_F(Load, NamesWhoLists) {
  fill(100, 2000);
  for (int n = 0; n < 10; ++n) {
    ASSERT_EQ(put(bob, "/bob/k"), "");
    ASSERT_EQ(as(mallory, Id::kKVRange, list), "");
  }
  expect_heaviest("/app/big/");
  const api::LoadEntry entry = of("mallory");
  EXPECT_EQ(std::tuple(entry.calls, entry.reads, entry.writes, entry.scanned_keys),
            std::tuple(10u, 10u, 0u, 1000u));
  EXPECT_NEAR(entry.bytes, 2'000'000, 50'000);
  EXPECT_GT(entry.time_ns, 0u);
}

TEST_F(Load, CountsTheKeysThatEachKindOfReadScans) {
  fill(100, 2000);
  uint64_t before = 0;
  const auto scanned = [&] {
    EXPECT_TRUE(wait([&, call = last] { return call->ended; }));
    const uint64_t all = of("mallory").scanned_keys;
    return all - std::exchange(before, all);
  };
  api::RangeRequest page = list;
  page.limit = 7;
  ASSERT_EQ(as(mallory, Id::kKVRange, page), "");
  EXPECT_EQ(scanned(), 7u);
  page.min_mod_revision = 1;
  ASSERT_EQ(as(mallory, Id::kKVRange, page), "");
  EXPECT_EQ(scanned(), 100u);
  ASSERT_EQ(as(mallory, Id::kKVRangeStream, list), "");
  EXPECT_EQ(scanned(), 100u);
  api::RequestOp op;
  op.set_request_range(&list);
  ASSERT_EQ(as(mallory, Id::kKVTxn, api::TxnRequest{.success = {&op, 1}}), "");
  EXPECT_EQ(scanned(), 100u);
  ASSERT_EQ(
      as(mallory, Id::kKVDeleteRange, api::DeleteRangeRequest{.key = list.key, .range_end = list.range_end}),
      "");
  EXPECT_EQ(scanned(), 100u);
  EXPECT_EQ(of("mallory").reads, 4u);
  const api::WatchCreateRequest replay{.key = "other", .start_revision = 2};
  api::WatchRequest request;
  request.set_create_request(&replay);
  ASSERT_EQ(as(mallory, Id::kWatch, request), "");
  EXPECT_EQ(of("mallory").scanned_keys - before, 101u);
  EXPECT_GT(of("mallory").bytes, 400'000u);
}

TEST_F(Load, SumsWritesOverTheMembers) {
  for (int n = 0; n < 30; ++n) {
    member = n % 3;
    ASSERT_EQ(put(mallory, "/app/jobs/" + std::to_string(n)), "");
  }
  expect_heaviest("/app/jobs/");
  EXPECT_EQ(of("mallory").writes, 30u);
}

TEST_F(Load, ShowsLeakedWatchesUntilTheyEnd) {
  const CallRef stream = open(mallory, Id::kWatch);
  for (int n = 0; n < 100; ++n) stream->write(watch_request("/app/conf/", "/app/conf0"));
  rig.time.run_for(60 * kSecond);
  ASSERT_EQ(put(bob, "/app/conf/a"), "");
  ASSERT_TRUE(wait([&] { return stream->messages.size() == 200; }));
  expect_heaviest("/app/conf/");
  EXPECT_EQ(std::pair(of("mallory").watches, of("mallory").events), std::pair(100ul, 100ul));
  stream->cancel();
  rig.time.run_for(kSecond);
  EXPECT_EQ(top().total->watches, 0u);
}

TEST_F(Load, NamesWhoseWatchIsBehind) {
  const CallRef stalled = open(mallory, Id::kWatch), reading = open(bob, Id::kWatch);
  stalled->stops_reading = true;
  stalled->write(watch_request("/app/big/", "/app/big0"));
  for (int n = 0; n < 2; ++n) reading->write(watch_request("/app/big/", "/app/big0"));
  fill(200, 50'000);  // more than the client's window of 8 MiB
  const api::LoadResponse response = top(load::Order::kBehind);
  EXPECT_EQ(response.callers[0].caller, "mallory");
  EXPECT_EQ(response.callers[0].prefix, "/app/big/");
  EXPECT_EQ(std::pair(of("mallory").behind, of("bob").behind), std::pair(1ul, 0ul));
  stalled->cancel();
  rig.time.run_for(kSecond);
  EXPECT_EQ(top().total->behind, 0u);
}

TEST_F(Load, NamesWhoGrantsLeases) {
  for (int64_t id = 1; id <= 30; ++id) {
    ASSERT_EQ(as(mallory, Id::kLeaseGrant, api::LeaseGrantRequest{.TTL = 3600, .ID = id}), "");
    ASSERT_EQ(put(mallory, "/app/alive/" + std::to_string(id), id), "");
  }
  EXPECT_NE(as(mallory, Id::kLeaseGrant, api::LeaseGrantRequest{.TTL = 3600, .ID = 1}), "");
  expect_heaviest("/app/alive/");
  rig.time.run_for(60 * kSecond);
  ASSERT_EQ(as(root, Id::kInspectLoad, api::LoadRequest{.totals = true}), "");
  EXPECT_EQ(last->reply<api::LoadResponse>(arena).callers[0].lease_grants, 30u);
}

TEST_F(Load, CountsAProxiedCallAndALockOnce) {
  ASSERT_EQ(as(mallory, Id::kLock, api::LockRequest{.name = "/locks/a"}), "");
  const size_t full = a_follower();
  fill_disk(full);
  member = full;
  ASSERT_EQ(put(mallory, "k"), "");
  EXPECT_EQ(of("mallory").calls, 2u);
}

TEST_F(Load, IsForRootAndReportsWhichMemberIsMissing) {
  EXPECT_EQ(as(bob, Id::kInspectLoad, api::LoadRequest()), kDenied);
  EXPECT_EQ(as("", Id::kInspectLoad, api::LoadRequest()), kAnonymous);
  EXPECT_TRUE(has(as(root, Id::kInspectLoad, api::LoadRequest{.limit = 101}), "at most 100"));
  EXPECT_TRUE(
      has(as(root, Id::kInspectLoad, api::LoadRequest{.order = api::LoadRequest::Order(-1)}), "order"));
  EXPECT_TRUE(of("virtual").is_address);
  EXPECT_EQ(top().missing.size(), 0u);
  rig.kill(member);
  const api::LoadResponse response = top();
  ASSERT_EQ(response.missing.size(), 1u);
  EXPECT_EQ(response.missing[0].name, rig.member(member).name);
  EXPECT_FALSE(response.callers.empty());
}

TEST_F(Load, AFewClientsAreOnlyDelayed) {
  limit({.writes = 100});
  const Flood found = flood(mallory, Id::kKVPut, api::PutRequest{.key = "k"}, 8, 10);
  EXPECT_NEAR(found.served, 1100, 20);  // with the burst
  EXPECT_EQ(found.refused, 0u);
  EXPECT_TRUE(has_metric("quorate_limited_callers 1"));
  EXPECT_EQ(top(load::Order::kLimited).callers[0].caller, "mallory");
  EXPECT_TRUE(
      has(rig.logs(), R"("user":"mallory","remote":"virtual","limit":"user mallory","exceeded":"writes")"));
  rig.time.run_for(11 * kSecond);
  EXPECT_TRUE(has_metric("quorate_limited_callers 0"));
}

TEST_F(Load, ManyClientsAreRefusedAfterADelayAndStillGetTheRate) {
  limit({.subject = CallerLimit::Subject::kRole, .reads = 20});
  const Flood found = flood(mallory, Id::kKVRange, api::RangeRequest{.key = "k"}, 100, 10);
  EXPECT_NEAR(found.served, 220, 10);
  EXPECT_NEAR(found.refused, 1800, 150);
  EXPECT_EQ(put(mallory, "k"), "");
  EXPECT_GT(flood(bob, Id::kKVRange, api::RangeRequest{.key = "k"}, 8, 1).served, 500u);
}

TEST_F(Load, ListsCostTheirSize) {
  fill(20, 1000);
  for (const Id method : {Id::kKVRange, Id::kKVRangeStream}) {
    limit({.bytes = 200'000});
    EXPECT_NEAR(flood(mallory, method, list, 16, 20).bytes, 21 * 200'000, 200'000);
    // Not all at once, whenever the debt is paid.
    for (int n = 0; n < 3; ++n) EXPECT_NEAR(flood(mallory, method, list, 16, 2).bytes, 400'000, 150'000);
  }
}

TEST_F(Load, TheFirstListsUnderALimitDoNotAllBeginAtOnce) {
  fill(20, 1000);
  limit({.bytes = 200'000});
  EXPECT_LT(flood(mallory, Id::kKVRange, list, 200, 1).bytes, 500'000u);
  limit({.bytes = 200'000});
  const Flood small = flood(mallory, Id::kKVRange, api::RangeRequest{.key = "a", .range_end = "b"}, 200, 1);
  EXPECT_GT(small.served, 200u);
  EXPECT_EQ(small.refused, 0u);
}

TEST_F(Load, ASmallListDoesNotLetManyLargeOnesThrough) {
  fill(20, 1000);
  limit({.bytes = 200'000});
  ASSERT_EQ(get(mallory, "a", "b"), "");
  EXPECT_LT(flood(mallory, Id::kKVRange, list, 200, 1).bytes, 700'000u);
  rig.time.run_for(kSecond);
  EXPECT_EQ(put(mallory, "k"), "");
}

TEST_F(Load, ALargeValueIsNoHealthCheck) {
  ASSERT_EQ(as(bob, Id::kKVPut, api::PutRequest{.key = "health", .value = std::string(20'000, 'v')}), "");
  limit({.bytes = 200'000});
  EXPECT_LT(flood(mallory, Id::kKVRange, api::RangeRequest{.key = "health"}, 4, 1).bytes, 700'000u);
}

TEST_F(Load, WatchesAndReleasesAreDelayedButNotRefused) {
  lease_with_key(1, "lock/1");
  lease_with_key(2, "lock/2");
  ASSERT_EQ(put(bob, "plain"), "");
  limit({.reads = 0, .writes = 0});
  const uint64_t began = rig.time.now();
  EXPECT_EQ(watch(mallory, "k"), "");
  EXPECT_EQ(as(mallory, Id::kKVDeleteRange, api::DeleteRangeRequest{.key = "lock/1", .range_end = "z"}),
            kTooMany);
  EXPECT_EQ(as(mallory, Id::kKVDeleteRange, api::DeleteRangeRequest{.key = "plain"}), kTooMany);
  EXPECT_EQ(as(mallory, Id::kKVDeleteRange, api::DeleteRangeRequest{.key = "lock/1"}), "");
  EXPECT_EQ(as(mallory, Id::kLockUnlock, api::UnlockRequest{.key = "lock/2"}), "");
  EXPECT_EQ(as(mallory, Id::kLeaseRevoke, api::LeaseRevokeRequest{.ID = 1}), "");
  EXPECT_GE(rig.time.now() - began, 3 * kSecond);
  EXPECT_FALSE(has(rig.logs(), "request stats")) << "a delay is not logged as slowness";
}

TEST_F(Load, ALimitThatIsNotEnforcedOnlyReports) {
  limit({.writes = 10, .watches = 0, .enforce = false});
  const Flood found = flood(mallory, Id::kKVPut, api::PutRequest{.key = "k"}, 4, 2);
  EXPECT_GT(found.served, 500u);
  EXPECT_EQ(found.refused, 0u);
  EXPECT_EQ(watch(mallory, "k"), "");
  EXPECT_GT(of("mallory").limited, 400u);
  EXPECT_TRUE(has_metric("quorate_limited_callers 0"));
  EXPECT_TRUE(has_metric("quorate_limited_callers_unenforced 1"));
  rig.time.run_for(11 * kSecond);
  EXPECT_EQ(put(mallory, "k"), "");
  EXPECT_TRUE(has_metric("quorate_limited_callers_unenforced 0"));
}

TEST_F(Load, RenewalsHealthChecksAndAdministrationPassWhileOtherCallsWait) {
  lease_with_key(5, "held");
  limit({.name = "*", .reads = 0, .writes = 0, .bytes = 0, .watches = 0});
  std::vector<CallRef> waiting;
  for (int n = 0; n < 1000; ++n) {
    waiting.push_back(open(root, Id::kKVPut));
    waiting.back()->send(api::PutRequest{.key = "k"});
    waiting.back()->half_close();
  }
  const uint64_t began = rig.time.now();
  EXPECT_EQ(as(root, Id::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = 5}), "");
  for (const char* key : {"health", "/registry/health", "/blue/health"}) EXPECT_EQ(get(root, key), "") << key;
  EXPECT_EQ(as(root, Id::kMaintenanceStatus, api::StatusRequest()), "");
  EXPECT_EQ(as(root, Id::kKVCompact, api::CompactionRequest{.revision = 2}), "");
  EXPECT_EQ(as(root, Id::kInspectLoad, api::LoadRequest()), "");
  add_user("carol");
  login("carol");
  EXPECT_LT(rig.time.now() - began, kSecond / 4);
  EXPECT_EQ(get(root, "health", "i"), kTooMany);
  for (const char* key : {"/health", "a/health", "/a/b/health", "/a/health/"})
    EXPECT_EQ(get(root, key), kTooMany) << key;
  EXPECT_EQ(as(root, Id::kLock, api::LockRequest{.name = "l"}), kTooMany);
  EXPECT_EQ(as(root, Id::kLeaseGrant, api::LeaseGrantRequest{.TTL = 5}), kTooMany);
  EXPECT_EQ(as(root, Id::kKVRangeStream, list), kTooMany);
  for (const CallRef& call : waiting) ASSERT_EQ(call->text, kTooMany);
}

TEST_F(Load, AWriteCannotPassAsARead) {
  limit({.writes = 0});
  const api::PutRequest write{.key = "k"};
  api::RequestOp ops[2];
  ops[0].set_request_range(&list);
  EXPECT_EQ(as(mallory, Id::kKVTxn, api::TxnRequest{.success = {ops, 1}}), "");
  ops[1].set_request_put(&write);
  const api::TxnRequest inner{.success = {ops, 1}, .failure = {ops, 2}};
  EXPECT_EQ(as(mallory, Id::kKVTxn, inner), kTooMany);
  api::RequestOp nested;
  nested.set_request_txn(&inner);
  EXPECT_EQ(as(mallory, Id::kKVTxn, api::TxnRequest{.success = {&nested, 1}}), kTooMany);
}

TEST_F(Load, AShortDeadlineStillGetsTheCause) {
  limit({.reads = 0});
  const CallRef call =
      rig.client().open(rig.member(member).client_url, api::method(Id::kKVRange).path, kSecond / 10);
  call->token = mallory;
  call->send(list);
  call->half_close();
  ASSERT_TRUE(wait([&] { return call->ended; }));
  EXPECT_EQ(call->text, kTooMany);
}

TEST_F(Load, WatchesFromBeforeTheLimitCountAndStayOpen) {
  std::vector<CallRef> streams;
  for (int n = 0; n < 3; ++n) {
    ASSERT_EQ(watch(mallory, "k"), "");
    streams.push_back(last);
  }
  limit({.watches = 2});
  EXPECT_EQ(watch(mallory, "k"), kTooMany);
  EXPECT_EQ(watch(bob, "k"), "");
  ASSERT_EQ(put(bob, "k"), "");
  EXPECT_TRUE(wait([&] { return streams[2]->messages.size() == 2; }));
  streams[0]->cancel();
  EXPECT_EQ(watch(mallory, "k"), kTooMany);
  const api::WatchCancelRequest cancel{.watch_id = 0};
  api::WatchRequest request;
  request.set_cancel_request(&cancel);
  streams[1]->send(request);
  ASSERT_TRUE(wait([&] { return streams[1]->messages.size() == 3; }));
  EXPECT_EQ(watch(mallory, "k"), "");
}

TEST_F(Load, ADelayedReadDoesNotOutliveItsPermission) {
  limit({.reads = 2.5});
  api::RangeRequest local = list;
  local.serializable = true;
  for (int n = 0; n < 4; ++n) ASSERT_EQ(as(mallory, Id::kKVRange, local), "");
  const CallRef delayed = open(mallory, Id::kKVRange);
  delayed->send(local);
  delayed->half_close();
  rig.time.run_for(kSecond / 100);
  revoke("mallory", kNoEnd, kNoEnd);
  ASSERT_FALSE(delayed->ended);
  ASSERT_TRUE(wait([&] { return delayed->ended; }));
  EXPECT_EQ(delayed->text, kDenied);
}

TEST_F(Load, AMemberStopsWhileCallsWait) {
  limit({.writes = 2});
  std::vector<CallRef> calls;
  for (int n = 0; n < 20; ++n) {
    calls.push_back(open(mallory, Id::kKVPut));
    calls.back()->send(api::PutRequest{.key = "k"});
    calls.back()->half_close();
  }
  rig.time.run_for(kSecond / 100);
  EXPECT_TRUE(rig.stop(member, kSecond));
  EXPECT_TRUE(
      wait([&] { return std::ranges::all_of(calls, [](const CallRef& call) { return call->ended; }); }));
}

TEST_F(Load, WhatEnforcesNothingWithoutAuthenticationReportsIt) {
  rig.member(member).auth->denies = [](std::string_view, std::span<const KeyAccess>) { return false; };
  limit({.reads = 1});
  rig.time.run_for(kSecond);
  EXPECT_TRUE(has_metric("quorate_authorizer_inactive 0"));
  EXPECT_FALSE(has(rig.logs(), "authentication is disabled"));
  ASSERT_EQ(as(root, Id::kAuthDisable, api::AuthDisableRequest()), "");
  rig.time.run_for(3 * kSecond);
  EXPECT_TRUE(has_metric("quorate_authorizer_inactive 1"));
  const std::string log = rig.logs();
  for (const char* warning :
       {"an authorizer plugin is loaded, but enforces nothing", "limits for roles match nobody"}) {
    EXPECT_TRUE(has(log, warning));
    EXPECT_EQ(log.find(warning), log.rfind(warning));
  }
}

// A new method fails here until it is limited, or is listed as exempt.
TEST_F(Load, EveryMethodIsLimitedOrExempt) {
  const auto is_exempt = [](Id id) {
    return std::set{Id::kClusterMemberAdd,
                    Id::kClusterMemberRemove,
                    Id::kClusterMemberUpdate,
                    Id::kClusterMemberList,
                    Id::kClusterMemberPromote,
                    Id::kMaintenanceAlarm,
                    Id::kMaintenanceStatus,
                    Id::kMaintenanceDefragment,
                    Id::kMaintenanceHash,
                    Id::kMaintenanceHashKV,
                    Id::kMaintenanceSnapshot,
                    Id::kMaintenanceMoveLeader,
                    Id::kMaintenanceDowngrade,
                    Id::kAuthEnable,
                    Id::kAuthDisable,
                    Id::kAuthStatus,
                    Id::kAuthenticate,
                    Id::kAuthUserAdd,
                    Id::kAuthUserGet,
                    Id::kAuthUserList,
                    Id::kAuthUserDelete,
                    Id::kAuthUserChangePassword,
                    Id::kAuthUserGrantRole,
                    Id::kAuthUserRevokeRole,
                    Id::kAuthRoleAdd,
                    Id::kAuthRoleGet,
                    Id::kAuthRoleList,
                    Id::kAuthRoleDelete,
                    Id::kAuthRoleGrantPermission,
                    Id::kAuthRoleRevokePermission,
                    Id::kKVCompact,
                    Id::kLeaseKeepAlive,
                    Id::kHealthCheck,
                    Id::kHealthList,
                    Id::kHealthWatch,
                    Id::kV2Statistics,
                    Id::kStandbyStatus,
                    Id::kStandbyPromote,
                    Id::kInspectMember,
                    Id::kInspectLoad}
        .contains(id);
  };
  limit({.name = "root", .reads = 0, .writes = 0});
  size_t exempt = 0;
  for (size_t n = 0; n < api::kMethodCount; ++n) {
    const auto id = static_cast<Id>(n);
    SCOPED_TRACE(api::method(id).path);
    const plugin::Buffer request = id == Id::kWatch ? watch_request("k", {}) : plugin::Buffer();
    server::CallUsage usage;
    classify(id, {request.chars(), request.size()}, &usage);
    EXPECT_EQ(usage.kind == server::CallUsage::Kind::kUnlimited, is_exempt(id));
    exempt += is_exempt(id) ? 1 : 0;
    if (is_exempt(id) || api::is_v2(id)) continue;  // programs.py calls v2
    const bool is_only_delayed =
        std::set{Id::kWatch, Id::kLeaseRevoke, Id::kKVDeleteRange, Id::kLockUnlock, Id::kElectionResign}
            .contains(id);
    const uint64_t began = rig.time.now();
    EXPECT_EQ(send(root, id, request) == kTooMany, !is_only_delayed) << last->text;
    EXPECT_GE(rig.time.now() - began, kSecond / 2);
  }
  EXPECT_EQ(exempt, 40u);
}

TEST_F(Load, LargeResponsesAreLimitedInEveryForm) {
  fill(50, 4000);
  const api::DeleteRangeRequest write{.key = "x", .range_end = "y"};
  const auto expect_limited = [&](Id method, size_t txn_ops) {
    SCOPED_TRACE(std::string(api::method(method).path) + " " + std::to_string(txn_ops));
    const auto request = [&](const api::RangeRequest& range) {
      api::RequestOp ops[2];
      ops[0].set_request_range(&range);
      ops[1].set_request_delete_range(&write);
      return txn_ops == 0 ? wire::encode_to_buffer(range)
                          : wire::encode_to_buffer(api::TxnRequest{.success = {ops, txn_ops}});
    };
    limit({.bytes = 200'000});
    ASSERT_EQ(send(mallory, method, request({.key = "a", .range_end = "b"})), "");
    std::vector<CallRef> calls(20);
    for (CallRef& call : calls) {
      call = open(mallory, method);
      call->write(request(list));
      call->half_close();
    }
    rig.time.run_for(kSecond / 2);
    uint64_t bytes = 0;
    for (const CallRef& call : calls)
      for (const std::string& message : call->messages) bytes += message.size();
    EXPECT_GT(bytes, 150'000u);
    EXPECT_LT(bytes, 700'000u);
    for (const CallRef& call : calls) {
      ASSERT_TRUE(wait([&] { return call->ended; }, 60 * kSecond));
      const bool may_be_refused = txn_ops < 2 && method != Id::kKVRangeStream;
      EXPECT_TRUE(call->ok() || (may_be_refused && call->text == kTooMany)) << call->text;
    }
  };
  expect_limited(Id::kKVTxn, 1);
  expect_limited(Id::kKVTxn, 2);
  expect_limited(Id::kKVRangeStream, 0);
  const size_t full = member;
  fill_disk(full);
  member = full;
  expect_limited(Id::kKVRange, 0);
}

TEST_F(Load, TheResponsesOfAppliedWritesWaitOnlyBrieflyAndArePaidForLater) {
  fill(50, 4000);
  limit({.bytes = 20'000});
  const api::DeleteRangeRequest write{.key = "x", .range_end = "y"};
  const api::RangeRequest small{.key = "a", .range_end = "b"};
  api::RequestOp ops[2];
  ops[0].set_request_range(&small);
  ops[1].set_request_delete_range(&write);
  const api::TxnRequest txn{.success = {ops, 2}};
  ASSERT_EQ(as(mallory, Id::kKVTxn, txn), "");
  ops[0].set_request_range(&list);
  std::vector<CallRef> calls;
  for (const uint64_t timeout_seconds : {0, 0, 0, 1}) {
    const CallRef call = calls.emplace_back(rig.client().open(
        rig.member(member).client_url, api::method(Id::kKVTxn).path, timeout_seconds * kSecond));
    call->token = mallory;
    call->write(wire::encode_to_buffer(txn));
    call->half_close();
  }
  rig.time.run_for(4 * kSecond);
  for (const CallRef& call : calls) EXPECT_TRUE(call->ended && call->ok()) << call->text;
  rig.time.run_for(20 * kSecond);
  EXPECT_EQ(put(mallory, "k"), kTooMany);
}

TEST_F(Load, ReplayedHistoryIsPacedAndLiveEventsAreNot) {
  fill(100, 20'000);
  limit({.bytes = 0});
  const api::WatchCreateRequest replay{.key = list.key, .range_end = list.range_end, .start_revision = 1};
  api::WatchRequest request;
  request.set_create_request(&replay);
  ASSERT_EQ(as(mallory, Id::kWatch, request), "");
  const CallRef stream = last;
  const auto events = [&] {
    size_t count = 0;
    for (size_t n = 0; n < stream->messages.size(); ++n)
      count += stream->reply<api::WatchResponse>(arena, n).events.size();
    return count;
  };
  stream->write(watch_request("live"));
  rig.time.run_for(kSecond);
  ASSERT_EQ(put(bob, "live"), "");
  rig.time.run_for(5 * kSecond);
  EXPECT_EQ(events(), 1u);
  limit({.bytes = 200'000});
  rig.time.run_for(3 * kSecond);
  EXPECT_NEAR(events(), 45, 15);
  rig.time.run_for(8 * kSecond);
  EXPECT_EQ(events(), 101u);
}

TEST_F(Load, AReplayOnlyDelaysTheOtherCallsOfItsCaller) {
  fill(200, 5000);
  limit({.bytes = 100'000});
  const api::WatchCreateRequest replay{.key = list.key, .range_end = list.range_end, .start_revision = 1};
  api::WatchRequest request;
  request.set_create_request(&replay);
  ASSERT_EQ(as(mallory, Id::kWatch, request), "");
  const CallRef stream = last;
  for (int i = 0; i < 15; ++i) {
    rig.time.run_for(kSecond);
    ASSERT_EQ(put(mallory, "k"), "") << i;
  }
  size_t events = 0;
  for (size_t n = 0; n < stream->messages.size(); ++n)
    events += stream->reply<api::WatchResponse>(arena, n).events.size();
  EXPECT_EQ(events, 200u);
}

TEST_F(Load, AWatchAndARangeStreamProceedBesideALoopOfGets) {
  fill(40, 10'000);
  limit({.bytes = 200'000});
  const api::RangeRequest get{.key = "/app/big/0"};
  flood(mallory, Id::kKVRange, get, 2, 2);
  const api::WatchCreateRequest replay{.key = list.key, .range_end = list.range_end, .start_revision = 1};
  api::WatchRequest request;
  request.set_create_request(&replay);
  const CallRef watch = open(mallory, Id::kWatch), range = open(mallory, Id::kKVRangeStream);
  watch->send(request);
  range->send(list);
  range->half_close();
  const Flood gets = flood(mallory, Id::kKVRange, get, 2, 10);
  size_t events = 0;
  for (size_t n = 0; n < watch->messages.size(); ++n)
    events += watch->reply<api::WatchResponse>(arena, n).events.size();
  EXPECT_EQ(events, 40u);
  EXPECT_TRUE(range->ended && range->ok()) << range->text;
  EXPECT_NEAR(gets.bytes, 1'200'000, 100'000) << "what the streams leave of the rate";
}

// The follower lacks the caller's permission, or even its token, and gives up asking the leader after 1 s.
TEST_F(Load, ASickFollowerLimitsItsClientsWhileTheLeaderPauses) {
  const size_t full = member;
  const std::string carol = user_with_role("carol");
  fill_disk(full);
  const std::string dave = user_with_role("dave");
  for (const char* role : {"carol", "dave"}) grant(role, Type::kReadWrite, kNoEnd, kNoEnd);
  member = full;
  for (const std::string& token : {carol, dave}) ASSERT_EQ(put(token, "before"), "");
  ASSERT_FALSE(replica(full).state().store().get("before"));
  rig.member(full).node->set_limits(
      {.limits = {{.name = "carol", .writes = 0}, {.name = "dave", .writes = 0}}});
  auto& leader = *rig.member(rig.leader()).machine;
  leader.pause();
  const CallRef calls[] = {open(carol, Id::kKVPut), open(dave, Id::kKVPut)};
  for (const CallRef& call : calls) {
    call->send(api::PutRequest{.key = "k"});
    call->half_close();
  }
  rig.time.run_for(kSecond + kSecond / 50);
  leader.resume();
  rig.time.run_for(3 * kSecond);
  EXPECT_EQ(calls[0]->text, kTooMany);
  EXPECT_EQ(calls[1]->code, api::GrpcCode::kUnavailable) << calls[1]->text;
  EXPECT_FALSE(replica(rig.leader()).state().store().get("k"));
}

TEST_F(Load, AReleaseInATransactionIsNotRefused) {
  lease_with_key(1, "lock");
  ASSERT_EQ(put(bob, "plain"), "");
  limit({.writes = 0});
  const auto release = [&](std::string_view key, const api::RangeRequest& otherwise) {
    const api::Compare exists{.result = api::Compare::CompareResult::kGreater, .key = key};
    const api::DeleteRangeRequest remove{.key = key};
    api::RequestOp ops[2];
    ops[0].set_request_delete_range(&remove);
    ops[1].set_request_range(&otherwise);
    return as(mallory, Id::kKVTxn, api::TxnRequest{{&exists, 1}, {ops, 1}, {ops + 1, 1}});
  };
  EXPECT_EQ(release("plain", {.key = "lock"}), kTooMany);
  EXPECT_EQ(release("lock", list), kTooMany);
  EXPECT_EQ(release("lock", {.key = "lock"}), "");
  EXPECT_FALSE(replica(member).state().store().get("lock"));
  EXPECT_EQ(release("lock", {.key = "lock"}), "") << "a retry";
}

TEST_F(Load, CountsTheKeysOfARangeCompare) {
  fill(30, 1);
  const api::Compare all{
      .result = api::Compare::CompareResult::kGreater, .key = list.key, .range_end = list.range_end};
  ASSERT_EQ(as(mallory, Id::kKVTxn, api::TxnRequest{.compare = {&all, 1}}), "");
  EXPECT_EQ(of("mallory").scanned_keys, 30u);
}

TEST_F(Load, WarnsOfAMisspeltName) {
  limit({.reads = 1});
  rig.time.run_for(kSecond);
  EXPECT_FALSE(has(rig.logs(), "do not exist"));
  limit({.subject = CallerLimit::Subject::kRole, .name = "malory"});
  rig.time.run_for(kSecond);
  EXPECT_TRUE(has(rig.logs(), "role malory"));
}

using AutoCompaction = AuthTest;

TEST_F(AutoCompaction, CountsUptimeAcrossRestartsAndNotDowntime) {
  for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.compaction_retention = 12 * kSecond;
  for (int day = 0; day < 6; ++day) {
    start();
    ASSERT_EQ(put("", "k"), "");
    rig.time.run_for(5 * kSecond);
    const mvcc::Store& store = replica(0).state().store();
    EXPECT_LT(store.compacted(), store.revision() - 1) << "on day " << day;
    EXPECT_TRUE(day < 5 || store.compacted() >= 3);
    for (size_t i = 0; i < rig.size(); ++i) rig.kill(i);
    rig.time.run_for(60 * kSecond);
  }
}

using Quota = AuthTest;

TEST_F(Quota, LeasesCountAgainstIt) {
  for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.quota_bytes = 64 << 10;
  start();
  int64_t granted = 0;
  while (granted < 5000 &&
         as("", Id::kLeaseGrant, api::LeaseGrantRequest{.TTL = 3600, .ID = granted + 1}).empty())
    ++granted;
  EXPECT_EQ(last->text, "etcdserver: mvcc: database space exceeded");
  EXPECT_NEAR(granted, 1000, 50);
  for (int64_t id = 1; id <= 100; ++id)
    ASSERT_EQ(as("", Id::kLeaseRevoke, api::LeaseRevokeRequest{.ID = id}), "");
  for (size_t i = 0; i < rig.size(); ++i) {
    const api::AlarmRequest disarm{api::AlarmRequest::AlarmAction::kDeactivate,
                                   rig.member(i).node->member_id(), api::AlarmType::kNoSpace};
    ASSERT_EQ(as("", Id::kMaintenanceAlarm, disarm), "");
  }
  EXPECT_EQ(put("", "k"), "");
}

}  // namespace
}  // namespace quorate::test
