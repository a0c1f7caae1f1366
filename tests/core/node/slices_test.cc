// An entry that looks at many keys is applied in slices: nobody sees one of them, others are served in
// between, and what comes out is what it would be in one piece.
#include <gtest/gtest.h>

#include "support/cache_misses.h"
#include "support/dice.h"
#include "support/node_rig.h"
#include "wire/text.h"

namespace quorate::test {
namespace {

constexpr std::string_view kRange = "/etcdserverpb.KV/Range";
constexpr std::string_view kDelete = "/etcdserverpb.KV/DeleteRange";
constexpr std::string_view kAll("\0", 1);
constexpr int kKeys = 200;
constexpr int64_t kLease = 7;

class Slices : public testing::Test {
 protected:
  void start(uint64_t slice_keys) {
    rig_.options.apply_slice_keys = slice_keys;
    restart();
    ASSERT_TRUE(
        rig_.call("/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 1000, .ID = kLease})->ok());
    for (int i = 0; i < kKeys; ++i) rig_.put("k" + std::to_string(1000 + i), "value", kLease);
  }
  void restart() {
    const plugin::Status status = rig_.start();
    ASSERT_TRUE(status.ok()) << status.text();
  }
  // Lets time pass by single steps until the call is answered.
  void wait_for(ClientCall& call) {
    while (!call.ended && rig_.executor.step()) {
    }
    EXPECT_TRUE(call.ok()) << call.text;
  }
  // How many keys somebody sees who asks for no more than what this member has.
  int64_t keys_now() {
    auto call =
        rig_.call(kRange, api::RangeRequest{.key = kAll, .range_end = kAll, .serializable = true}, false);
    wait_for(*call);
    const auto response = rig_.reply<api::RangeResponse>(*call);
    EXPECT_EQ(response.count, static_cast<int64_t>(response.kvs.size()));
    return response.count;
  }
  int64_t attached_now() {
    auto call = rig_.call("/etcdserverpb.Lease/LeaseTimeToLive",
                          api::LeaseTimeToLiveRequest{.ID = kLease, .keys = true}, false);
    wait_for(*call);
    return static_cast<int64_t>(rig_.reply<api::LeaseTimeToLiveResponse>(*call).keys.size());
  }
  // Answers how often others were served while the request was carried out.
  template <typename Request>
  int serve_during(std::string_view method, const Request& request) {
    auto call = rig_.call(method, request, false);
    int served = 0;
    for (; !call->ended; ++served) {
      const int64_t keys = keys_now();
      EXPECT_TRUE(keys == kKeys || (keys == 0 && call->ended)) << keys;
      rig_.executor.step();
    }
    EXPECT_TRUE(call->ok()) << call->text;
    EXPECT_EQ(keys_now(), 0);
    return served;
  }

  NodeRig rig_{"memory", 1};
};

TEST_F(Slices, OthersAreServedInBetweenAndSeeNone) {
  start(10);
  EXPECT_GE(serve_during(kDelete, api::DeleteRangeRequest{.key = "k", .range_end = "l"}), kKeys / 10);
}

TEST_F(Slices, ARevokedLeaseTakesItsKeysAtOnce) {
  start(10);
  EXPECT_GE(serve_during("/etcdserverpb.Lease/LeaseRevoke", api::LeaseRevokeRequest{.ID = kLease}),
            kKeys / 10);
}

// That the figures above say something.
TEST_F(Slices, InOnePieceNobodyIsServed) {
  start(kKeys);
  EXPECT_LE(serve_during(kDelete, api::DeleteRangeRequest{.key = "k", .range_end = "l"}), kKeys / 20);
}

TEST_F(Slices, WhatComesLaterWaits) {
  start(10);
  auto remove = rig_.call(kDelete, api::DeleteRangeRequest{.key = "k", .range_end = "l"}, false);
  auto put = rig_.call("/etcdserverpb.KV/Put", api::PutRequest{.key = "k2"}, false);
  for (int i = 0; i < 12 && !remove->ended; ++i) rig_.executor.step();
  auto get = rig_.call(kRange, api::RangeRequest{.key = kAll, .range_end = kAll}, false);
  const int64_t attached = attached_now();
  EXPECT_TRUE(attached == 0 || attached == kKeys) << attached;
  wait_for(*get);
  EXPECT_TRUE(remove->ended);
  wait_for(*put);
  const int64_t removed = rig_.reply<api::PutResponse>(*remove).header->revision;
  EXPECT_LT(removed, rig_.reply<api::PutResponse>(*put).header->revision);
  EXPECT_LE(rig_.reply<api::RangeResponse>(*get).count, 1);
}

TEST_F(Slices, ALargeDeleteWaitsForTheEngineAndGoesOn) {
  rig_.options.budget.memory = 128 << 20;  // an entry may have 8 MiB unsynced
  start(10);
  for (int i = 0; i < 400; ++i) rig_.put("k" + std::to_string(i) + std::string(50'000, 'x'), "");
  rig_.executor.advance(1'000'000'000);
  rig_.executor.hold(Lane::kEngine);
  auto remove = rig_.call(kDelete, api::DeleteRangeRequest{.key = "k", .range_end = "l"});
  EXPECT_FALSE(remove->ended);
  rig_.executor.resume(Lane::kEngine);
  wait_for(*remove);
  EXPECT_EQ(keys_now(), 0);
}

// The power goes after each number of steps, until the request gets through.
TEST_F(Slices, ACutLeavesAllOrNothing) {
  int cuts = 0, before = 0, after = 0;
  for (bool through = false; !through; ++cuts) {
    rig_.files = plugin::make<FaultFiles>();
    rig_.files->make_dirs("/data");
    start(10);
    auto remove = rig_.call(kDelete, api::DeleteRangeRequest{.key = "k", .range_end = "l"}, false);
    for (int i = 0; i < cuts && !remove->ended; ++i) rig_.executor.step();
    through = remove->ended;
    rig_.power_cut(PowerCut::keep_none());
    restart();
    const int64_t keys = keys_now();
    EXPECT_TRUE(keys == 0 || (keys == kKeys && !through)) << keys << " after " << cuts << " steps";
    ++(keys == 0 ? after : before);
    rig_.power_cut(PowerCut::keep_all());
  }
  EXPECT_GT(before, 0);
  EXPECT_GE(after, kKeys / 10) << "no cut fell between the slices";
}

// Two nodes are asked the same; the second one looks at a few keys at a time, and has no record in memory.
//
// 1,500 requests over 40 keys: two thirds transactions (up to three compares, half of them of ranges, all
// targets; up to six operations in a branch, nested twice), the others deletes, leases, puts, compactions.
class SameAnswers : public testing::Test {
 protected:
  uint64_t draw(uint64_t below) { return dice_.below(below); }
  bool one_in(uint64_t n) { return draw(n) == 0; }
  std::string_view key() { return arena_.copy("k" + std::to_string(10 + draw(40))); }
  std::string_view end() { return one_in(2) ? std::string_view() : one_in(3) ? kAll : key(); }
  std::string_view value() { return arena_.copy(std::string(1, static_cast<char>('a' + draw(4)))); }
  int64_t lease() { return one_in(3) ? 1 + static_cast<int64_t>(draw(4)) : 0; }

  api::PutRequest put() {
    api::PutRequest r{.key = key(), .value = value(), .lease = lease(), .prev_kv = one_in(2)};
    if ((r.ignore_value = one_in(5))) r.value = {};
    if ((r.ignore_lease = one_in(5))) r.lease = 0;
    return r;
  }
  api::DeleteRangeRequest remove() { return {.key = key(), .range_end = end(), .prev_kv = one_in(2)}; }

  void add_compare(api::TxnRequest* txn) {
    api::Compare& c = txn->compare.push_back(arena_);
    c.key = key();
    c.range_end = end();
    c.result = static_cast<api::Compare::CompareResult>(draw(4));
    switch (draw(5)) {
      case 0:
        c.target = api::Compare::CompareTarget::kVersion;
        c.set_version(static_cast<int64_t>(draw(3)));
        break;
      case 1:
        c.target = api::Compare::CompareTarget::kMod;
        c.set_mod_revision(static_cast<int64_t>(draw(500)));
        break;
      case 2:
        c.target = api::Compare::CompareTarget::kLease;
        c.set_lease(lease());
        break;
      default:
        c.target = api::Compare::CompareTarget::kValue;
        c.set_value(value());
    }
  }
  void add_operation(wire::Repeated<api::RequestOp>* branch, int depth) {
    api::RequestOp op;
    const uint64_t what = draw(8);
    if (what < 3) {
      op.set_request_put(arena_.make<api::PutRequest>(put()));
    } else if (what < 5) {
      op.set_request_delete_range(arena_.make<api::DeleteRangeRequest>(remove()));
    } else if (what < 6 && depth < 2) {
      op.set_request_txn(arena_.make<api::TxnRequest>(txn(depth + 1)));
    } else {
      op.set_request_range(arena_.make<api::RangeRequest>({.key = key(), .range_end = end()}));
    }
    branch->push_back(arena_, op);
  }
  api::TxnRequest txn(int depth) {
    api::TxnRequest txn;
    for (uint64_t n = draw(4); n > 0; --n) add_compare(&txn);
    for (auto* branch : {&txn.success, &txn.failure}) {
      for (uint64_t n = draw(one_in(3) ? 7 : 3); n > 0; --n) add_operation(branch, depth);
    }
    return txn;
  }

  template <typename Response, typename Request>
  void ask(std::string_view method, const Request& request) {
    std::string answers[2];
    for (size_t i = 0; i < 2; ++i) {
      auto call = rigs_[i].call(method, request);
      for (int wait = 0; wait < 100 && !call->ended; ++wait) rigs_[i].executor.advance(10'000'000);
      ASSERT_TRUE(call->ended);
      answers[i] = call->text;
      if (call->ok()) answers[i] = wire::to_text(rigs_[i].reply<Response>(*call), {.max_elements = 10'000});
    }
    ASSERT_EQ(answers[0], answers[1]) << wire::to_text(request, {.max_elements = 10'000});
    ++(answers[0].starts_with("header") ? done_ : refused_);
  }

  Dice dice_{4};
  wire::Arena arena_;
  NodeRig rigs_[2] = {{"memory", 1}, {"memory", 1}};
  int done_ = 0, refused_ = 0;
};

TEST_F(SameAnswers, AsInOnePiece) {
  rigs_[1].options.cache_bytes = 0;
  rigs_[1].options.apply_slice_keys = 3;
  for (NodeRig& rig : rigs_) {
    const plugin::Status status = rig.start();
    ASSERT_TRUE(status.ok()) << status.text();
  }
  for (int i = 0; i < 1500 && !HasFatalFailure(); ++i) {
    SCOPED_TRACE(testing::Message() << "request " << i);
    const uint64_t what = draw(20);
    if (what < 13) {
      ask<api::TxnResponse>("/etcdserverpb.KV/Txn", txn(0));
    } else if (what < 15) {
      ask<api::DeleteRangeResponse>(kDelete, remove());
    } else if (what < 17) {
      ask<api::LeaseGrantResponse>(
          "/etcdserverpb.Lease/LeaseGrant",
          api::LeaseGrantRequest{.TTL = 100'000, .ID = 1 + static_cast<int64_t>(draw(4))});
    } else if (what < 18) {
      ask<api::LeaseRevokeResponse>("/etcdserverpb.Lease/LeaseRevoke",
                                    api::LeaseRevokeRequest{.ID = 1 + static_cast<int64_t>(draw(4))});
    } else if (what < 19 || !one_in(10)) {
      ask<api::PutResponse>("/etcdserverpb.KV/Put", put());
    } else {
      ask<api::CompactionResponse>("/etcdserverpb.KV/Compact", api::CompactionRequest{.revision = done_ / 2});
    }
    if (i % 50 == 0) ask<api::HashKVResponse>("/etcdserverpb.Maintenance/HashKV", api::HashKVRequest{});
    arena_.reset();
  }
  EXPECT_GT(done_, 700);
  EXPECT_GT(refused_, 50);
  EXPECT_GT(cache_misses(rigs_[1].node()), 0);
}

}  // namespace
}  // namespace quorate::test
