// A member that proxies must not serve anything older than what it has passed on (ADR 40).
#include "core/cluster/rig_test.h"

namespace quorate::test::monotonic_reads {
namespace {

class MonotonicReads : public RigTest {
 protected:
  void SetUp() override {
    for (size_t i = 0; i < rig.size(); ++i)
      rig.member(i).options.max_request_bytes = NodeOptions().max_request_bytes;
    ASSERT_NO_FATAL_FAILURE(start_all());
    leader_ = rig.leader();
    sick_ = (leader_ + 1) % rig.size();
    ASSERT_TRUE(put(sick_, "key", "old"));
  }

  // It acknowledges a put that it has not applied.
  void fall_behind() {
    rig.member(sick_).files->fail(
        {.op = FileOp::kWrite, .path_part = "/wal/", .repeated = true, .code = plugin::Code::kNoSpace});
    const std::string filler(50'000, 'f');
    for (int i = 0; i < 1000 && !server(sick_).replication().member_health->must_proxy(); ++i)
      ASSERT_TRUE(put(leader_, "filler", filler));
    revision_ = put_through_sick("new");
    ASSERT_LT(server(sick_).state().store().revision(), revision_);
  }
  int64_t put_through_sick(std::string_view value) {
    const auto response =
        ask<api::PutResponse>(sick_, "/etcdserverpb.KV/Put", api::PutRequest{.key = "key", .value = value});
    EXPECT_EQ(last_code, api::GrpcCode::kOk) << last_text;
    return response.header != nullptr ? response.header->revision : 0;
  }
  void kill_the_others() {
    for (size_t i = 0; i < rig.size(); ++i) {
      if (i != sick_) rig.kill(i);
    }
    rig.time.run_for(5 * kSecond);
  }
  // The values' sizes, or the error.
  std::string stream(const api::RangeRequest& request) {
    const auto call = rig.call(sick_, "/etcdserverpb.KV/RangeStream", request);
    std::string sizes;
    wire::Arena memory;
    for (size_t i = 0; call->ok() && i < call->messages.size(); ++i) {
      for (const api::KeyValue& kv : call->reply<api::RangeStreamResponse>(memory, i).range_response->kvs)
        sizes += std::to_string(kv.value.size()) + " ";
    }
    return sizes + call->text;
  }

  size_t leader_ = 0, sick_ = 0;
  int64_t revision_ = 0;
};

TEST_F(MonotonicReads, SerializableReadsSeeAProxiedPut) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  EXPECT_EQ(get(sick_, "key", true), "new") << last_text;
  const api::RangeRequest at_put{.key = "key", .revision = revision_, .serializable = true};
  EXPECT_EQ(ask<api::RangeResponse>(sick_, "/etcdserverpb.KV/Range", at_put).count, 1) << last_text;
  EXPECT_EQ(stream({.key = "key", .serializable = true}), "3 ");

  wire::Arena memory;
  const api::RangeRequest range{.key = "key", .serializable = true};
  api::RequestOp op;
  op.set_request_range(&range);
  api::TxnRequest txn;
  txn.success.push_back(memory, op);
  const auto response = ask<api::TxnResponse>(sick_, "/etcdserverpb.KV/Txn", txn);
  ASSERT_EQ(last_code, api::GrpcCode::kOk) << last_text;
  EXPECT_EQ(response.header->revision, revision_);
}

TEST_F(MonotonicReads, TheListOfLeasesHasAProxiedGrant) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  (void)ask<api::LeaseGrantResponse>(sick_, "/etcdserverpb.Lease/LeaseGrant",
                                     api::LeaseGrantRequest{.TTL = 60});
  const auto list =
      ask<api::LeaseLeasesResponse>(sick_, "/etcdserverpb.Lease/LeaseLeases", api::LeaseLeasesRequest());
  EXPECT_EQ(list.leases.size(), 1u) << last_text;
}

TEST_F(MonotonicReads, AWatchFromNowRepeatsNothingAndMissesNothing) {
  rig.member(sick_).disk.slow_sync_ns = 1300 * kSecond / 1000;
  for (int i = 0; i < 20 && server(sick_).state().store().revision() >= revision_; ++i)
    revision_ = put_through_sick("new");
  ASSERT_LT(server(sick_).state().store().revision(), revision_);

  const auto watch = rig.client().open(rig.member(sick_).client_url, "/etcdserverpb.Watch/Watch");
  const api::WatchCreateRequest create{.key = "key"};
  api::WatchRequest request, progress;
  request.set_create_request(&create);
  const api::WatchProgressRequest ask_progress;
  progress.set_progress_request(&ask_progress);
  watch->send(request);
  watch->send(progress);
  rig.time.run_for(kSecond / 100);
  ASSERT_EQ(watch->messages.size(), 1u) << "it has no progress to report yet";
  ASSERT_TRUE(put(leader_, "key", "next"));
  ASSERT_TRUE(runs_until([&] { return watch->messages.size() == 2; }));
  wire::Arena memory;
  EXPECT_EQ(watch->reply<api::WatchResponse>(memory, 0).header->revision, revision_);
  EXPECT_EQ(watch->reply<api::WatchResponse>(memory, 1).events[0].kv->value, "next");
}

TEST_F(MonotonicReads, WithoutALeaderOnlyOlderRevisionsAreServedUntilARestart) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  kill_the_others();
  EXPECT_EQ(get(sick_, "key", true), "");
  EXPECT_EQ(last_code, api::GrpcCode::kUnavailable) << last_text;
  const api::RangeRequest older{.key = "key", .revision = 2, .serializable = true};
  EXPECT_EQ(ask<api::RangeResponse>(sick_, "/etcdserverpb.KV/Range", older).count, 1) << last_text;

  (void)rig.stop(sick_);  // its log cannot be closed
  rig.member(sick_).files->clear_faults();
  ASSERT_TRUE(rig.start(sick_).ok());
  rig.time.run_for(30 * kSecond);
  EXPECT_EQ(get(sick_, "key", true), "old") << last_text;
}

TEST_F(MonotonicReads, ASurvivorThatIsBehindStillGivesASnapshot) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  kill_the_others();
  rig.member(sick_).files->clear_faults();
  rig.time.run_for(5 * kSecond);
  ASSERT_LT(server(sick_).state().store().revision(), revision_);
  EXPECT_TRUE(rig.call(sick_, "/etcdserverpb.Maintenance/Snapshot", api::SnapshotRequest())->ok());
}

TEST_F(MonotonicReads, AMemberThatHasCaughtUpNeedsNoLeader) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  rig.member(sick_).files->clear_faults();
  ASSERT_TRUE(runs_until([&] { return server(sick_).state().store().revision() >= revision_; }));
  kill_the_others();
  const uint64_t began_ns = rig.time.now();
  EXPECT_EQ(get(sick_, "key", true), "new") << last_text;
  EXPECT_EQ(stream({.key = "key", .serializable = true}), "3 ");
  EXPECT_LT(rig.time.now() - began_ns, kSecond / 100);
}

TEST_F(MonotonicReads, AProxiedRangeStreamGivesWhatTheLeaderGives) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  std::string sizes;
  for (int i = 0; i < 60; ++i) {
    const size_t bytes = i % 20 == 5 ? 1'000'000 : i < 30 ? 10 : 30'000;
    ASSERT_TRUE(put(leader_, "list/" + std::to_string(100 + i), std::string(bytes, 'v')));
    sizes += std::to_string(bytes) + " ";
  }
  EXPECT_EQ(stream({.key = "list/", .range_end = "list0"}), sizes);
  EXPECT_EQ(stream({.key = "list/", .range_end = "list0", .limit = 2}), "10 10 ");
  EXPECT_EQ(stream({.key = "list/", .revision = revision_ + 1000}),
            "etcdserver: mvcc: required revision is a future revision");
}

}  // namespace
}  // namespace quorate::test::monotonic_reads
