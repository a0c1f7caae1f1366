// Answers that are too large to be put together at once: they say what small ones say, whatever the client
// does.
#include <gtest/gtest.h>

#include <algorithm>
#include <random>

#include "base/buggify.h"
#include "server/server.h"
#include "support/fake_connection.h"
#include "support/node_rig.h"
#include "wire/text.h"

namespace quorate::test {
namespace {

constexpr std::string_view kRange = "/etcdserverpb.KV/Range";
constexpr std::string_view kTxn = "/etcdserverpb.KV/Txn";
constexpr std::string_view kAll("\0", 1);
constexpr char kPadding = '~';

// Two nodes with the same history, but for the values' padding: what one puts together at once the other
// sends bit by bit.
class Answers : public testing::Test {
 protected:
  Answers() : random_(23) {
    for (NodeRig* rig : {&small_, &large_}) {
      const plugin::Status status = rig->start();
      if (!status.ok()) ADD_FAILURE() << status.text();
    }
  }
  uint64_t draw(uint64_t below) { return random_() % below; }
  std::string key() { return "k" + std::to_string(10 + draw(60)); }
  std::string value() { return std::to_string(1000 + draw(9000)); }
  static std::string padded(std::string_view value) {
    return std::string(value) + std::string(8000, kPadding);
  }

  const api::RangeRequest* range() {
    api::RangeRequest r{.key = draw(2) == 0 ? kAll : arena_.copy(key()), .range_end = kAll};
    if (draw(8) == 0) r.range_end = {};
    r.limit = draw(2) == 0 ? static_cast<int64_t>(draw(40)) : 0;
    r.sort_order = static_cast<api::RangeRequest::SortOrder>(draw(3));
    r.sort_target = static_cast<api::RangeRequest::SortTarget>(draw(5));
    r.keys_only = draw(6) == 0;
    r.count_only = draw(8) == 0;
    if (draw(6) == 0) r.min_mod_revision = 2 + static_cast<int64_t>(draw(60));
    if (draw(6) == 0) r.max_create_revision = 30 + static_cast<int64_t>(draw(60));
    if (draw(4) == 0) r.revision = 50 + static_cast<int64_t>(draw(20));
    return arena_.make<api::RangeRequest>(r);
  }
  // Puts and deletes of keys that no other operation touches, between ranges and transactions.
  void fill(api::TxnRequest* txn, const std::string& value, int depth) {
    for (uint64_t n = 1 + draw(5); n > 0; --n) {
      api::RequestOp op;
      const uint64_t what = draw(5);
      if (what == 0) {
        op.set_request_put(
            arena_.make<api::PutRequest>({.key = arena_.copy("k" + std::to_string(next_key_++)),
                                          .value = arena_.copy(value),
                                          .prev_kv = true}));
      } else if (what == 1) {
        const std::string from = "k" + std::to_string(next_key_);
        next_key_ += 1 + static_cast<int>(draw(25));
        op.set_request_delete_range(
            arena_.make<api::DeleteRangeRequest>({.key = arena_.copy(from),
                                                  .range_end = arena_.copy("k" + std::to_string(next_key_)),
                                                  .prev_kv = true}));
      } else if (what == 2 && depth < 2) {
        auto* inner = arena_.make<api::TxnRequest>();
        fill(inner, value, depth + 1);
        op.set_request_txn(inner);
      } else {
        op.set_request_range(range());
      }
      txn->success.push_back(arena_, op);
    }
  }
  template <typename Response, typename Request>
  std::string ask(NodeRig& rig, std::string_view method, const Request& request) {
    auto call = rig.call(method, request);
    for (int i = 0; i < 100 && !call->ended; ++i) rig.executor.advance(10'000'000);
    if (!call->ok()) return call->text.empty() ? "no answer" : call->text;
    EXPECT_EQ(call->long_left, 0u);
    largest_ = std::max(largest_, call->messages.at(0).size());
    std::string text =
        wire::to_text(rig.reply<Response>(*call), {.max_bytes = 10'000, .max_elements = 10'000});
    std::erase(text, kPadding);
    return text;
  }

  std::mt19937_64 random_;
  wire::Arena arena_;
  NodeRig small_{"memory", 1}, large_{"rocksdb", 1};
  int next_key_ = 10;
  size_t largest_ = 0;
};

TEST_F(Answers, SayTheSameWhateverTheirSize) {
  for (int i = 0; i < 90; ++i) {
    const std::string k = key(), v = value();
    ASSERT_EQ(small_.put(k, v), large_.put(k, padded(v)));
  }
  for (int round = 0; round < 300; ++round) {
    SCOPED_TRACE(round);
    if (draw(2) == 0) {
      const api::RangeRequest& r = *range();
      ASSERT_EQ(ask<api::RangeResponse>(small_, kRange, r), ask<api::RangeResponse>(large_, kRange, r))
          << wire::to_text(r);
      continue;
    }
    // The same transaction for both, but for the padding of what it puts.
    const std::string v = value();
    const auto again = random_;
    api::TxnRequest of_small, of_large;
    next_key_ = 10;
    fill(&of_small, v, 0);
    random_ = again;
    next_key_ = 10;
    fill(&of_large, padded(v), 0);
    ASSERT_EQ(ask<api::TxnResponse>(small_, kTxn, of_small), ask<api::TxnResponse>(large_, kTxn, of_large))
        << wire::to_text(of_small);
    const std::string k = key(), fresh = value();  // something to delete again
    ASSERT_EQ(small_.put(k, fresh), large_.put(k, padded(fresh)));
  }
  EXPECT_GT(largest_, 300'000u) << "no answer was large";
}

// Compaction and changes while a client reads slowly: the answer is of one revision, and whole.
TEST_F(Answers, AreOfOneRevisionHoweverSlowlyTheyAreRead) {
  for (int i = 10; i < 99; ++i) large_.put("k" + std::to_string(i), padded(value()));
  const api::TxnRequest nothing;
  api::TxnRequest txn;
  for (auto target : {api::RangeRequest::SortTarget::kKey, api::RangeRequest::SortTarget::kValue}) {
    api::RequestOp op;
    op.set_request_range(
        arena_.make<api::RangeRequest>({.key = kAll, .range_end = kAll, .sort_target = target}));
    txn.success.push_back(arena_, op);
  }
  const std::string expected = ask<api::TxnResponse>(large_, kTxn, txn);
  auto call = large_.call(kTxn, txn, false);
  call->stop_reading();
  for (int i = 0; i < 200 && !call->ended; ++i) {
    large_.executor.run_until_idle();
    const int64_t revision = large_.put("k" + std::to_string(10 + draw(89)), padded(value()));
    if (i % 5 == 0) {
      ASSERT_TRUE(
          large_.call("/etcdserverpb.KV/Compact", api::CompactionRequest{.revision = revision})->ok());
    }
    large_.executor.advance(1'000'000'000);
    call->read_on();
    call->stop_reading();
  }
  ASSERT_TRUE(call->ok()) << call->text;
  EXPECT_EQ(call->long_left, 0u);
  EXPECT_LT(call->most_queued, 300'000u);
  std::string text =
      wire::to_text(large_.reply<api::TxnResponse>(*call), {.max_bytes = 10'000, .max_elements = 10'000});
  std::erase(text, kPadding);
  EXPECT_EQ(text, expected);
}

// What others have read ahead takes all the room: parts of an answer are read again when their client goes
// on.
TEST_F(Answers, AreWholeWhereNothingIsKeptForSlowClients) {
  for (int i = 10; i < 99; ++i) large_.put("k" + std::to_string(i), padded(value()));
  auto& node = static_cast<server::Server&>(large_.node());
  const auto others = node.context().limits().kept_records->try_reserve(1u << 30);
  ASSERT_TRUE(others.has_value());
  using Order = api::RangeRequest::SortOrder;
  using Target = api::RangeRequest::SortTarget;
  for (const auto& [order, target] :
       {std::pair(Order::kNone, Target::kKey), std::pair(Order::kDescend, Target::kKey),
        std::pair(Order::kAscend, Target::kValue)}) {
    const api::RangeRequest all{.key = kAll, .range_end = kAll, .sort_order = order, .sort_target = target};
    const std::string expected = ask<api::RangeResponse>(large_, kRange, all);
    auto call = large_.call(kRange, all, false);
    call->stop_reading();
    for (int i = 0; i < 200 && !call->ended; ++i) {
      large_.executor.advance(1'000'000'000);
      call->read_on();
      call->stop_reading();
    }
    ASSERT_TRUE(call->ok()) << call->text;
    std::string text =
        wire::to_text(large_.reply<api::RangeResponse>(*call), {.max_bytes = 10'000, .max_elements = 10'000});
    std::erase(text, kPadding);
    EXPECT_EQ(text, expected);
  }
}

// One record alone is more than a client that does not read should cost.
TEST_F(Answers, OfLargeRecordsWaitWithoutThem) {
  const std::string value(1'400'000, 'v');
  for (const char* key : {"a", "b", "c"}) large_.put(key, value);
  std::vector<plugin::Ref<ClientCall>> calls;
  for (int i = 0; i < 20; ++i) {
    calls.push_back(large_.call(kRange, api::RangeRequest{.key = kAll, .range_end = kAll}, false));
    calls.back()->stop_reading();
  }
  large_.executor.run_until_idle();
  for (auto& call : calls) EXPECT_LT(call->queued, 300'000u);
  for (int i = 0; i < 1000; ++i) {
    for (auto& call : calls) {
      call->read_on();
      call->stop_reading();
    }
    large_.executor.run_until_idle();
  }
  for (auto& call : calls) {
    ASSERT_TRUE(call->ok()) << call->text;
    const auto answer = large_.reply<api::RangeResponse>(*call);
    ASSERT_EQ(answer.kvs.size(), 3u);
    for (const api::KeyValue& kv : answer.kvs) EXPECT_TRUE(kv.value == value);
  }
}

// Their requests are there as long as the answers, which is as long as their clients like.
TEST_F(Answers, ToLargeRequestsWaitForAFewClientsOnly) {
  for (int i = 10; i < 99; ++i) large_.put("k" + std::to_string(i), padded(value()));
  const std::string key = std::string(1, '\0') + std::string(400'000, 'x');
  const api::RangeRequest all{.key = key, .range_end = kAll};
  std::vector<plugin::Ref<ClientCall>> calls;
  const auto ended = [&calls] {
    return std::count_if(calls.begin(), calls.end(), [](const auto& call) { return call->ended; });
  };
  for (int i = 0; i < 20; ++i) {
    calls.push_back(large_.call(kRange, all, false));
    calls.back()->stop_reading();
  }
  large_.executor.run_until_idle();
  EXPECT_EQ(ended(), 0);
  large_.executor.advance(8'000'000'000);
  EXPECT_EQ(ended(), 15);
  for (auto& call : calls) {
    if (!call->ended) continue;
    EXPECT_EQ(call->text,
              "etcdserver: too many large requests wait for clients that do not read their answers");
  }
  for (int i = 0; i < 1000 && ended() != 20; ++i) {
    for (auto& call : calls) {
      call->read_on();
      call->stop_reading();
    }
    large_.executor.run_until_idle();
  }
  EXPECT_EQ(std::count_if(calls.begin(), calls.end(), [](const auto& call) { return call->ok(); }), 5);
  EXPECT_TRUE(large_.call(kRange, all)->ok());
}

// Ten keys are the first chunk, and ten large ones more than a connection may hold.
TEST(RangeStream, OfLargeRecordsSendsFewAtATime) {
  NodeRig rig("memory", 7);
  rig.options.max_request_bytes = 4 << 20;
  ASSERT_TRUE(rig.start().ok());
  constexpr int kKeys = 14;
  for (int i = 0; i < kKeys; ++i)
    rig.put("k" + std::to_string(10 + i), std::string(i < 12 ? 3 << 20 : 10, static_cast<char>('a' + i)));
  auto connection = plugin::make<FakeConnection>();
  connection->set_budget(24 << 20);
  auto call = rig.open("/etcdserverpb.KV/RangeStream", {}, 0, connection.get());
  call->ask(api::RangeRequest{.key = "k", .range_end = "l"});
  rig.executor.advance(1'000'000'000);
  ASSERT_TRUE(call->ok()) << call->text;
  int next = 0;
  for (const std::string& bytes : call->messages) {
    EXPECT_LT(bytes.size(), 5u << 20);
    wire::Arena arena;
    api::RangeStreamResponse response;
    ASSERT_EQ(wire::decode(&response, bytes, arena), wire::DecodeError::kNone);
    for (const api::KeyValue& kv : response.range_response->kvs) {
      EXPECT_EQ(kv.key, "k" + std::to_string(10 + next));
      EXPECT_EQ(kv.value.front(), 'a' + next++);
    }
  }
  EXPECT_EQ(next, kKeys);
}

std::vector<std::string> keys_of(const ClientCall& call) {
  std::vector<std::string> keys;
  for (const std::string& bytes : call.messages) {
    wire::Arena arena;
    api::RangeStreamResponse response;
    EXPECT_EQ(wire::decode(&response, bytes, arena), wire::DecodeError::kNone);
    for (const api::KeyValue& kv : response.range_response->kvs) keys.emplace_back(kv.key);
  }
  return keys;
}

// A record is read again for each part of it that a client takes, at the revision of the first.
TEST(RangeStream, OfLargeRecordsWaitsWithoutThem) {
  NodeRig rig("memory", 7);
  ASSERT_TRUE(rig.start().ok());
  auto value = [](char key) { return std::string(1'400'000, key); };
  for (const char* key : {"a", "b", "c"}) rig.put(key, value(*key));
  std::vector<plugin::Ref<ClientCall>> calls;
  for (int i = 0; i < 20; ++i) {
    calls.push_back(rig.open("/etcdserverpb.KV/RangeStream"));
    calls.back()->stop_reading();
    calls.back()->ask(api::RangeRequest{.key = "a", .range_end = "z", .limit = i % 2 == 0 ? 0 : 3});
  }
  rig.executor.run_until_idle();
  for (auto& call : calls) EXPECT_LT(call->queued, 200'000u);
  rig.put("b", "another");
  rig.call("/etcdserverpb.KV/DeleteRange", api::DeleteRangeRequest{.key = "c"});
  for (int i = 0; i < 1000; ++i) {
    for (auto& call : calls) {
      call->read_on();
      call->stop_reading();
    }
    rig.executor.run_until_idle();
  }
  for (auto& call : calls) {
    ASSERT_TRUE(call->ok()) << call->text;
    std::string seen;
    for (const std::string& bytes : call->messages) {
      wire::Arena arena;
      api::RangeStreamResponse response;
      ASSERT_EQ(wire::decode(&response, bytes, arena), wire::DecodeError::kNone);
      for (const api::KeyValue& kv : response.range_response->kvs) {
        EXPECT_TRUE(kv.value == value(kv.key[0]));
        seen += kv.key;
      }
      EXPECT_EQ(response.range_response->count, seen == "abc" ? 3 : 0);
      EXPECT_EQ(response.range_response->header != nullptr, seen == "abc");
    }
    EXPECT_EQ(seen, "abc");
  }
}

// Two such records are kept for clients that do not read, and the third would have to be read again.
TEST(RangeStream, OfALargeRecordEndsWithAnErrorWhenThatIsCompacted) {
  NodeRig rig("memory", 7);
  ASSERT_TRUE(rig.start().ok());
  rig.put("a", std::string(1'400'000, 'v'));
  std::vector<decltype(rig.open(""))> calls;
  for (int i = 0; i < 3; ++i) {
    calls.push_back(rig.open("/etcdserverpb.KV/RangeStream"));
    calls.back()->stop_reading();
    calls.back()->ask(api::RangeRequest{.key = "a"});
    rig.executor.run_until_idle();
  }
  const int64_t revision = rig.put("a", "another");
  rig.call("/etcdserverpb.KV/Compact", api::CompactionRequest{.revision = revision});
  for (size_t i : {2, 0, 1}) {
    auto& call = calls[i];
    for (int n = 0; n < 100 && !call->ended; ++n) {
      call->read_on();
      rig.executor.advance(1'000'000'000);
    }
    EXPECT_TRUE(call->ended);
    EXPECT_EQ(call->ok(), i != 2) << call->text;
  }
  EXPECT_NE(calls[2]->text.find("required revision has been compacted"), std::string::npos) << calls[2]->text;
}

// A target without an order: `etcdctl get --stream --sort-by=MODIFY`.
TEST(RangeStream, WithATargetHasEveryKeyOnce) {
  NodeRig rig("memory", 7);
  ASSERT_TRUE(rig.start().ok());
  constexpr int kKeys = 61;
  std::vector<std::string> keys;
  for (int i = 0; i < kKeys; ++i) {
    keys.push_back("k" + std::to_string(100 + i));
    rig.put("k" + std::to_string(100 + i * 23 % kKeys), "v");
  }
  for (const auto target : {api::RangeRequest::SortTarget::kCreate, api::RangeRequest::SortTarget::kMod}) {
    for (const int64_t limit : {0, 30}) {
      auto call = rig.open("/etcdserverpb.KV/RangeStream");
      call->ask(api::RangeRequest{.key = "k", .range_end = "l", .limit = limit, .sort_target = target});
      rig.executor.advance(1'000'000'000);
      ASSERT_TRUE(call->ok()) << call->text;
      EXPECT_EQ(keys_of(*call), std::vector(keys.begin(), limit == 0 ? keys.end() : keys.begin() + limit));
    }
  }
}

TEST(RangeStream, WithANegativeLimitHasNone) {
  NodeRig rig("memory", 7);
  ASSERT_TRUE(rig.start().ok());
  for (int i = 0; i < 400; ++i) rig.put("k" + std::to_string(1000 + i), std::string(1000, 'v'));
  auto call = rig.open("/etcdserverpb.KV/RangeStream");
  call->ask(api::RangeRequest{.key = "k", .range_end = "l", .limit = -1});
  rig.executor.advance(1'000'000'000);
  ASSERT_TRUE(call->ok()) << call->text;
  EXPECT_EQ(keys_of(*call).size(), 400u);
  EXPECT_LT(call->messages.size(), 40u) << "not a key at a time";
}

TEST(RangeStream, WaitsUntilOtherAnswersWereRead) {
  NodeRig rig("memory", 7);
  ASSERT_TRUE(rig.start().ok());
  rig.put("k", std::string(10'000, 'v'));
  constexpr int64_t kBudget = 24 << 20;
  auto connection = plugin::make<FakeConnection>();
  connection->set_budget(kBudget);
  connection->charge(kBudget);
  auto call = rig.open("/etcdserverpb.KV/RangeStream", {}, 0, connection.get());
  call->ask(api::RangeRequest{.key = "k"});
  rig.executor.advance(100'000'000'000);
  EXPECT_FALSE(call->ended) << call->text;
  connection->charge(-kBudget);
  rig.executor.advance(1'000'000'000);
  EXPECT_TRUE(call->ok()) << call->text;
  EXPECT_EQ(call->messages.size(), 1u);
}

// A client makes thousands of calls at once and reads slowly: answers are not read again and again while they
// wait.
TEST(ManyReads, WaitForEachOther) {
  constexpr size_t kReads = 9000;
  constexpr int64_t kCallCost = 1500, kBudget = 24 << 20;  // as transport-grpc and the host have them
  static size_t read = 0;
  NodeRig rig("memory", 1);
  ASSERT_TRUE(rig.start().ok());
  rig.put("k", std::string(10'000, 'v'));
  auto connection = plugin::make<FakeConnection>();
  connection->set_budget(kBudget);
  read = 0;
  buggify_decides = [](const char* site, uint32_t) {
    read += std::string_view(site) == "server: an answer in parts";
    return false;
  };
  std::vector<plugin::Ref<ClientCall>> waiting, answered;
  auto look_for_answers = [&] {
    for (auto& call : waiting) {
      if (call->ok()) connection->charge(static_cast<int64_t>(call->messages[0].size()));
    }
    auto done = std::stable_partition(waiting.begin(), waiting.end(), [](auto& c) { return !c->ended; });
    std::move(done, waiting.end(), std::back_inserter(answered));
    waiting.erase(done, waiting.end());
  };
  for (size_t i = 0; i < kReads; ++i) {
    connection->set_open_calls(i + 1);
    connection->charge(kCallCost);
    waiting.push_back(rig.open("/etcdserverpb.KV/Range", {}, 0, connection.get()));
    waiting.back()->send(api::RangeRequest{.key = "k"});
    if (i % 500 != 0) continue;
    rig.executor.run_until_idle();
    look_for_answers();
  }
  rig.executor.advance(65'000'000'000);  // clients have as much patience as they say themselves
  look_for_answers();
  EXPECT_GT(waiting.size(), kReads / 2);
  for (int turn = 0; turn < 1000 && !(waiting.empty() && answered.empty()); ++turn) {
    connection->set_open_calls(waiting.size());
    for (auto& call : answered) {
      ASSERT_TRUE(call->ok()) << call->text;
      connection->charge(-kCallCost - static_cast<int64_t>(call->messages[0].size()));
    }
    answered.clear();
    rig.executor.advance(200'000'000);
    look_for_answers();
  }
  buggify_decides = nullptr;
  EXPECT_TRUE(waiting.empty());
  EXPECT_LT(read, 3 * kReads);
}

// What a write waits with is not what the client sent: of a lease the proposer chooses the number.
TEST(Writes, ThatWaitForTheEngineAreWrittenAsTheyWere) {
  NodeRig rig("memory", 1);
  ASSERT_TRUE(rig.start().ok());
  static int refusals;
  refusals = 5;
  buggify_decides = [](const char* site, uint32_t) {
    return std::string_view(site) == "server: a write is refused for now" && refusals-- > 0;
  };
  std::vector<plugin::Ref<ClientCall>> grants;
  for (int64_t id : {7, 8}) {
    grants.push_back(rig.open("/etcdserverpb.Lease/LeaseGrant"));
    grants.back()->send(api::LeaseGrantRequest{.TTL = 100 * id, .ID = id});
  }
  rig.executor.advance(1'000'000'000);
  buggify_decides = nullptr;
  EXPECT_LT(refusals, 0);
  for (int64_t id : {7, 8}) {
    const ClientCall& grant = *grants[static_cast<size_t>(id - 7)];
    ASSERT_TRUE(grant.ok()) << grant.text;
    const auto answer = rig.reply<api::LeaseGrantResponse>(grant);
    EXPECT_EQ(answer.ID, id);
    EXPECT_EQ(answer.TTL, 100 * id);
  }
}

// Who pauses must be told to go on: a transport does that only for what is above its mark.
TEST(KeepAlive, GoesOnBelowTheTransportsMark) {
  NodeRig rig("memory", 1);
  ASSERT_TRUE(rig.start().ok());
  ASSERT_TRUE(rig.call("/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 100, .ID = 7})->ok());
  const auto stream = rig.open("/etcdserverpb.Lease/LeaseKeepAlive");
  stream->stop_reading(plugin::TransportLimits().send_mark / 2 - 1000);
  for (uint64_t asked = 1; asked <= 5; ++asked) {
    const uint64_t before = stream->credit;
    stream->send(api::LeaseKeepAliveRequest{.ID = 7});
    rig.executor.run_until_idle();
    ASSERT_EQ(stream->messages.size(), asked);
    ASSERT_GT(stream->credit, before);
  }
}

// Of a transport that sends whole messages: its client has other answers to read. What the lease has left is
// told as of then.
TEST(LeaseKeys, WaitForRoom) {
  constexpr uint64_t kSecond = 1'000'000'000;
  NodeRig rig("memory", 1);
  ASSERT_TRUE(rig.start().ok());
  ASSERT_TRUE(rig.call("/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 100, .ID = 7})->ok());
  ASSERT_TRUE(
      rig.call("/etcdserverpb.KV/Put", api::PutRequest{.key = std::string(500, 'k'), .lease = 7})->ok());
  auto connection = plugin::make<FakeConnection>();
  connection->set_budget(1000);
  connection->charge(900);
  auto ask = [&](bool keys) {
    auto call = rig.open("/etcdserverpb.Lease/LeaseTimeToLive", {}, 0, connection.get());
    call->takes_long = false;
    call->send(api::LeaseTimeToLiveRequest{.ID = 7, .keys = keys});
    rig.executor.advance(40 * kSecond);
    return call;
  };
  auto with_keys = ask(true);
  EXPECT_FALSE(with_keys->ended);
  EXPECT_TRUE(ask(false)->ok()) << "little is not held up";
  connection->charge(-900);
  rig.executor.advance(kSecond);
  ASSERT_TRUE(with_keys->ok()) << with_keys->text;
  const auto answer = rig.reply<api::LeaseTimeToLiveResponse>(*with_keys);
  EXPECT_EQ(answer.keys.size(), 1u);
  EXPECT_LE(answer.TTL, 20);
}

}  // namespace
}  // namespace quorate::test
