// What other clients notice of one request that deletes very many keys. With QUORATE_SOAK a million, on our
// server and on an etcd, with a watcher of all of them and without; the figures are printed.
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <functional>
#include <thread>

#include "support/process_server/api_client.h"
#include "support/process_server/server.h"

namespace quorate::test {
namespace {
namespace api = etcdserverpb;
using Clock = std::chrono::steady_clock;

double ms_since(Clock::time_point began) {
  return std::chrono::duration<double, std::milli>(Clock::now() - began).count();
}

// Does the same thing again and again on a connection of its own, and knows how long that took at worst.
class Other {
 public:
  Other(const Server& server, std::function<grpc::Status(api::KV::Stub&)> act)
      : stub_(api::KV::NewStub(server.connect())), thread_([this, act = std::move(act)] {
          while (!stop_) {
            const auto began = Clock::now();
            const grpc::Status status = act(*stub_);
            if (!status.ok()) ++errors;
            worst = std::max(worst.load(), ms_since(began));
            ++rounds;
            std::this_thread::sleep_for(std::chrono::milliseconds(1));
          }
        }) {}
  ~Other() {
    stop_ = true;
    thread_.join();
  }
  void reset() { worst = 0, rounds = 0; }
  std::atomic<double> worst{0};
  std::atomic<int> rounds{0}, errors{0};

 private:
  std::unique_ptr<api::KV::Stub> stub_;
  std::atomic<bool> stop_{false};
  std::thread thread_;
};

grpc::Status get(api::KV::Stub& stub, bool serializable) {
  grpc::ClientContext context;
  api::RangeRequest request;
  api::RangeResponse response;
  request.set_key("other");
  request.set_serializable(serializable);
  return stub.Range(&context, request, &response);
}

grpc::Status put(api::KV::Stub& stub) {
  grpc::ClientContext context;
  api::PutRequest request;
  api::PutResponse response;
  request.set_key("other");
  return stub.Put(&context, request, &response);
}

void fill(const Server& server, int keys) {
  constexpr int kWriters = 4, kAtOnce = 100;
  std::vector<std::thread> writers;
  std::atomic<int> next{0};
  for (int w = 0; w < kWriters; ++w) {
    writers.emplace_back([&] {
      UnaryCaller caller(server.connect());
      for (int from = next.fetch_add(kAtOnce); from < keys; from = next.fetch_add(kAtOnce)) {
        api::TxnRequest txn;
        for (int i = from; i < std::min(keys, from + kAtOnce); ++i) {
          api::PutRequest* r = txn.add_success()->mutable_request_put();
          r->set_key("k" + std::to_string(10'000'000 + i));
          r->set_value(std::string(100, 'v'));
        }
        while (!caller.call("Txn", txn).status.ok())
          std::this_thread::sleep_for(std::chrono::milliseconds(50));
      }
    });
  }
  for (std::thread& w : writers) w.join();
}

void delete_beside_others(const ServerKind& kind, int keys, bool watched) {
  SCOPED_TRACE(kind.label);
  Server server(kind, {{"--quota-backend-bytes=8589934592"}, ""});
  ASSERT_TRUE(server.start()) << server.log();
  fill(server, keys);
  grpc::ChannelArguments any_size;
  any_size.SetMaxReceiveMessageSize(-1);
  WatchStream watch(server.connect(any_size));
  api::WatchResponse response;
  if (watched) {
    api::WatchRequest request;
    request.mutable_create_request()->set_key("k");
    request.mutable_create_request()->set_range_end("l");
    ASSERT_TRUE(watch.send(request) && watch.next(&response) && response.created());
  }
  Other serializable(server, [](api::KV::Stub& stub) { return get(stub, true); });
  Other linearizable(server, [](api::KV::Stub& stub) { return get(stub, false); });
  Other writer(server, put);
  Other* const others[] = {&serializable, &linearizable, &writer};
  const auto all_had_a_turn = [&] {
    return std::all_of(std::begin(others), std::end(others), [](Other* o) { return o->rounds >= 10; });
  };
  ASSERT_TRUE(wait_until(Millis(30000), all_had_a_turn));
  for (Other* other : others) other->reset();

  auto kv = api::KV::NewStub(server.connect());
  grpc::ClientContext context;
  api::DeleteRangeRequest remove;
  api::DeleteRangeResponse removed;
  remove.set_key("k");
  remove.set_range_end("l");
  const auto began = Clock::now();
  const grpc::Status status = kv->DeleteRange(&context, remove, &removed);
  const double took = ms_since(began);
  const int served = serializable.rounds;
  if (!status.ok() &&
      kind.label != quorate().label) {  // etcd takes longer than its own limit on a busy machine
    std::printf("| %-8s | %7d | %s | %s\n", kind.label.c_str(), keys, watched ? "yes" : "no ",
                status.error_message().c_str());
    return;
  }
  ASSERT_TRUE(status.ok()) << status.error_message();
  EXPECT_EQ(removed.deleted(), keys);
  if (watched) {
    ASSERT_TRUE(watch.next(&response, Millis(60000)));
    EXPECT_EQ(response.events_size(), keys);
  }
  const double watched_after = ms_since(began);
  EXPECT_TRUE(wait_until(Millis(30000), all_had_a_turn));
  std::printf("| %-8s | %7d | %s | %6.0f | %6.0f | %4d | %6.1f | %6.0f | %6.0f | %d |\n", kind.label.c_str(),
              keys, watched ? "yes" : "no ", took, watched ? watched_after : 0.0, served,
              serializable.worst.load(), linearizable.worst.load(), writer.worst.load(),
              writer.errors.load());
  std::fflush(stdout);
  EXPECT_EQ(serializable.errors + linearizable.errors, 0);
  EXPECT_TRUE(server.process().running()) << server.log();
}

TEST(LargeEntry, KeepsOthersWaitingForAsLittleAsCanBe) {
  const bool soak = !env_or("QUORATE_SOAK", "").empty();
  const int keys = soak ? 1'000'000 : 50'000;
  std::printf(
      "ms: until the delete was answered, and the watcher had all; serializable gets meanwhile; the slowest "
      "serializable get, get and put; refused puts\n");
  for (bool watched : {false, true}) {
    delete_beside_others(quorate(), keys, watched);
    if (soak && !etcd_34().binary.empty()) delete_beside_others(etcd_34(), keys, watched);
  }
}

}  // namespace
}  // namespace quorate::test
