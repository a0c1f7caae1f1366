// Clients that ask for much and read nothing, and the price of an idle watch, in the whole process.
#include <cstring>
#include <fstream>

#include "support/cache_misses.h"
#include "system/attack/siege.h"

namespace quorate::test {
namespace {
namespace api = etcdserverpb;

class Readers : public Siege {
 protected:
  void put(UnaryCaller& caller, const std::string& key, const std::string& value) {
    api::PutRequest request;
    request.set_key(key);
    request.set_value(value);
    auto answer = caller.call("Put", request);
    ASSERT_TRUE(answer.status.ok()) << answer.status.error_message();
  }
  // `calls` of a method on each connection, and nothing of their answers is read.
  void ask_without_reading(const std::string& method, const google::protobuf::Message& request,
                           uint32_t calls, uint32_t window, const std::function<void()>& meanwhile,
                           uint32_t connections = 1) {
    say_without_reading({calls_of(method, message(request.SerializeAsString()), calls, window)}, meanwhile,
                        connections);
  }
  // All that a client sends which makes so many calls with these messages.
  static std::string calls_of(const std::string& method, const std::string& messages, uint32_t calls,
                              uint32_t window) {
    std::string bytes = client_hello() + frame(kSettings, 0, 0, std::string("\0\4", 2) + u32(window)) +
                        frame(kWindowUpdate, 0, 0, u32(1u << 30));
    for (uint32_t n = 0; n < calls; ++n)
      bytes += call_of(2 * n + 1, method) + data_frames(2 * n + 1, messages) +
               (!method.starts_with("Watch") ? frame(kData, kEndStream, 2 * n + 1) : "");
    return bytes;
  }
  // Each connection sends one of `speeches`, in turn.
  void say_without_reading(const std::vector<std::string>& speeches, const std::function<void()>& meanwhile,
                           uint32_t connections) {
    std::vector<std::unique_ptr<RawClient>> clients;
    for (uint32_t n = 0; n < connections; ++n) {
      clients.push_back(std::make_unique<RawClient>(server_->port(), 4096));
      clients.back()->send(speeches[n % speeches.size()]);
    }
    meanwhile();
  }
  // Whoever reads nothing has been given what there is for him when the server holds no more than a second
  // ago.
  void until_it_grows_no_more() {
    uint64_t most = 0;
    auto since = std::chrono::steady_clock::now();
    wait_until(Millis(10'000), [&] {
      const auto now = std::chrono::steady_clock::now();
      const uint64_t memory = grown_since(0);
      if (memory > most + kMiB / 2) {
        most = memory;
        since = now;
      }
      return now - since >= Millis(1000);
    });
  }
  // The same where that takes long, and no more memory: until its loop has had little to do for a while.
  void until_it_works_no_more() {
    constexpr Millis kWhile{500};
    const auto worked = [path = "/proc/" + std::to_string(server_->process().pid()) + "/schedstat"] {
      uint64_t running = 0, runnable = 0;  // ns
      std::ifstream(path) >> running >> runnable;
      return std::chrono::nanoseconds(running + runnable);
    };
    wait_until(Millis(15'000), [&] {
      const auto before = worked();
      std::this_thread::sleep_for(kWhile);
      return worked() - before < kWhile / 5;
    });
  }
  // REQUIRES: a multiple of a hundred.
  void put_records(UnaryCaller& caller, const std::string& prefix, int count, size_t size = 1000) {
    for (int i = 0; i < count; i += 100) {
      api::TxnRequest txn;
      for (int k = i; k < i + 100; ++k) {
        api::PutRequest& put = *txn.add_success()->mutable_request_put();
        put.set_key(prefix + std::to_string(k));
        put.set_value(std::string(size, 'v'));
      }
      ASSERT_TRUE(caller.call("Txn", txn).status.ok());
    }
  }
};

// A server for each kind: what the first one left would serve the second, and nothing would be measured.
struct Watched {
  size_t key_bytes;
  bool prefixes;
  bool all_fit;  // else the stream ends at the first that is too many
};
class ManyWatches : public Readers, public testing::WithParamInterface<Watched> {};

TEST_P(ManyWatches, OnOneStream) {
  constexpr uint64_t kWatches = 100'000;
  const Watched watched = GetParam();
  const auto key_of = [&](uint64_t i) {
    return std::string(watched.key_bytes - 6, 'k') + std::to_string(kWatches + i);
  };
  const std::string name = "100000 watches of " + std::string(watched.prefixes ? "prefixes" : "keys") +
                           " of " + std::to_string(watched.key_bytes) + " bytes";
  attack(name, 32 * kMiB, [&] {
    auto channel = server_->connect();
    WatchStream stream(channel);
    const uint64_t before = footprint().memory;
    std::thread asks([&] {
      for (uint64_t i = 0; i < kWatches; ++i) {
        api::WatchRequest request;
        std::string key = key_of(i);
        request.mutable_create_request()->set_key(key);
        ++key.back();
        if (watched.prefixes) request.mutable_create_request()->set_range_end(key);
        if (!stream.send(request)) return;
      }
    });
    api::WatchResponse response;
    uint64_t made = 0;
    while (made < kWatches && stream.next(&response) && response.created() && !response.canceled()) ++made;
    asks.join();
    if (!watched.all_fit) {
      EXPECT_EQ(stream.finish().error_message(), "etcdserver: too many watches on one connection");
      return;
    }
    ASSERT_EQ(made, kWatches) << stream.finish().error_message();
    const uint64_t each = grown_since(before) / kWatches;
    std::printf("%s: %lu bytes each\n", name.c_str(), each);
    EXPECT_GE(each, kMeasuresMemory ? 100u : 0u) << "nothing was measured";
    UnaryCaller caller(channel);
    put(caller, key_of(17777), "1");
    ASSERT_TRUE(stream.next(&response));
    EXPECT_EQ(response.watch_id(), 17777);
  });
}
INSTANTIATE_TEST_SUITE_P(Of, ManyWatches,
                         testing::Values(Watched{96, false, true}, Watched{95, true, true},
                                         Watched{160, false, false}, Watched{900, true, false}),
                         [](const auto& info) {
                           return (info.param.prefixes ? "Prefixes" : "Keys") +
                                  std::to_string(info.param.key_bytes);
                         });

// Client libraries of Java and others, and Kubernetes, open a stream for each watch.
TEST_F(Readers, AWatchWithAStreamOfItsOwn) {
  const uint64_t watches = count_of(36'000, 20'000), connections = 4;
  const uint64_t most = io_threads() == 0 ? 1024 : 1400;  // a call also has a part in the bridge
  const uint64_t requests = watches * 128;                // the peak includes their freed buffers
  attack(std::to_string(watches) + " watches, each with a stream", watches * most + requests, [&] {
    const uint64_t before = footprint().memory;
    std::vector<std::unique_ptr<RawClient>> clients;
    for (uint64_t c = 0; c < connections; ++c) {
      std::string bytes = client_hello() + frame(kWindowUpdate, 0, 0, u32(1u << 30));
      for (uint32_t n = 0; n < watches / connections; ++n) {
        api::WatchRequest request;
        request.mutable_create_request()->set_key("registry/" + std::to_string(c) + "/" + std::to_string(n));
        bytes +=
            call_of(2 * n + 1, "Watch/Watch") + data_frames(2 * n + 1, message(request.SerializeAsString()));
      }
      clients.push_back(std::make_unique<RawClient>(server_->port()));
      EXPECT_TRUE(clients.back()->send(bytes, true));
    }
    // What was answered is read, until the server has nothing to say.
    EXPECT_TRUE(wait_until(Millis(20'000), [&] {
      bool quiet = true;
      for (auto& client : clients) {
        if (!client->has_input(Millis(200))) continue;
        quiet = false;
        EXPECT_TRUE(client->drop_input());
      }
      return quiet;
    }));
    // The allocator keeps the buffers of the requests for a second after they are freed.
    (void)wait_until(Millis(3000), [&] { return grown_since(before) / watches <= most; });
    const uint64_t each = grown_since(before) / watches;
    std::printf("%lu watches, each with a stream: %lu bytes each\n", watches, each);
    EXPECT_LE(each, most);
    EXPECT_GE(each, kMeasuresMemory ? 300u : 0u) << "nothing was measured";
  });
}

// Events that are there already, and the client takes none of them. (Events as they happen: tests/core/watch,
// where what the writes themselves take is not in the measure.)
TEST_F(Readers, AWatcherOfThePastThatNeverReads) {
  UnaryCaller caller(server_->connect());
  for (int i = 0; i < 500; ++i) put(caller, "k", std::string(64 << 10, 'v'));  // 32 MiB
  api::WatchRequest request;
  request.mutable_create_request()->set_key("k");
  request.mutable_create_request()->set_start_revision(1);
  const auto rest = [] { std::this_thread::sleep_for(Millis(1000)); };
  for (uint32_t window : {65535u, 0x7fffffffu}) {
    if (window == 65535 && count_of(1, 0) == 0) continue;
    const std::string name = window == 65535 ? "" : ", a window of 2 GiB";
    attack("watch of 32 MiB, never read" + name, 8 * kMiB,
           [&] { ask_without_reading("Watch/Watch", request, 1, window, rest); });
    attack("100 watches of 32 MiB, never read" + name, 32 * kMiB,
           [&] { ask_without_reading("Watch/Watch", request, 100, window, rest); });
  }
}

TEST_F(Readers, ARangeThatIsNeverRead) {
  UnaryCaller caller(server_->connect());
  const std::string value(64 << 10, 'v');
  for (int i = 0; i < 320; ++i) put(caller, "k" + std::to_string(i), value);  // 20 MiB
  api::RangeRequest all;
  all.set_key("k");
  all.set_range_end("l");
  const auto rest = [] { std::this_thread::sleep_for(Millis(1000)); };
  for (uint32_t calls : {1, 100}) {
    const std::string times = std::to_string(calls) + " x 20 MiB, never read: ";
    attack(times + "RangeStream", calls == 1 ? 8 * kMiB : 32 * kMiB,
           [&] { ask_without_reading("KV/RangeStream", all, calls, 65535, rest); });
    attack(times + "Range", calls == 1 ? 8 * kMiB : 32 * kMiB,
           [&] { ask_without_reading("KV/Range", all, calls, 65535, rest); });
  }
  attack("100 clients x 20 MiB, never read: RangeStream", 32 * kMiB,
         [&] { ask_without_reading("KV/RangeStream", all, 1, 65535, rest, 100); });
}

// What a client allows to be sent waits for it on its socket: little, since there may be many. Where the
// cache is small each record comes from the engine, and no two clients share it.
class WideWindows : public Readers, public testing::WithParamInterface<bool> {};

TEST_P(WideWindows, OfManyWhoReadNothing) {
  if (GetParam()) {
    ASSERT_EQ(server_->stop(), 0);
    ASSERT_NO_FATAL_FAILURE(start("", {"--cache-bytes=8388608"}));
  }
  UnaryCaller caller(server_->connect());
  ASSERT_NO_FATAL_FAILURE(put_records(caller, "small", 20'000));
  for (int i = 0; i < 20; ++i) put(caller, "large" + std::to_string(i), std::string(1'000'000, 'v'));
  const auto rest = [] { std::this_thread::sleep_for(Millis(2000)); };
  for (const std::string size : {"small", "large"}) {
    api::RangeRequest all;
    all.set_key(size);
    all.set_range_end(size + "~");
    for (const std::string method : {"KV/RangeStream", "KV/Range"}) {
      for (uint32_t calls : {1, 10}) {
        if (calls == 1 && count_of(1, 0) == 0) continue;
        attack("100 x " + std::to_string(calls) + " x 20 MB of " + size +
                   " records, never read, a window of 2 GiB: " + method,
               32 * kMiB, [&] { ask_without_reading(method, all, calls, INT32_MAX, rest, 100); });
      }
    }
    attack("500 x 20 MB of " + size + " records, never read, a window of 2 GiB", 32 * kMiB,
           [&] { ask_without_reading("KV/Range", all, 1, INT32_MAX, rest, 500); });
  }
  EXPECT_TRUE(!GetParam() || cache_misses_at(server_->client_url()) > 0);
}
INSTANTIATE_TEST_SUITE_P(From, WideWindows, testing::Bool(),
                         [](const auto& info) { return info.param ? "TheEngine" : "TheCache"; });

// Answers whose records are looked at as a whole before the first can go out, or that have several parts;
// each client asks for more than there is memory for, and reads nothing.
TEST_F(Readers, LargeAnswersThatAreNeverRead) {
  using Range = api::RangeRequest;
  UnaryCaller caller(server_->connect());
  const uint64_t records = count_of(400, 100);
  for (uint64_t i = 0; i < records; ++i)
    put(caller, "k" + std::to_string(i), std::to_string(i * 7919 % 1000) + std::string(1'000'000, 'v'));
  Range all;
  all.set_key("k");
  all.set_range_end("l");
  Range by_value = all, first_by_value = all, by_version = all;
  by_value.set_sort_target(Range::VALUE);
  first_by_value.set_sort_target(Range::VALUE);
  first_by_value.set_limit(1);
  by_version.set_sort_target(Range::VERSION);
  by_version.set_sort_order(Range::DESCEND);
  api::TxnRequest txn;
  for (const Range* range : {&all, &by_value, &by_version})
    *txn.add_success()->mutable_request_range() = *range;
  api::TxnRequest many;
  for (int i = 0; i < 128; ++i) *many.add_success()->mutable_request_range() = all;
  const std::pair<const char*, const google::protobuf::Message*> questions[] = {
      {"Range", &all},
      {"Range by value", &by_value},
      {"the first by value", &first_by_value},
      {"Range by version", &by_version},
      {"Txn", &txn},
      {"Txn of 128", &many}};
  const auto rest = [] { std::this_thread::sleep_for(Millis(3000)); };
  for (const auto& [name, request] : questions) {
    const std::string method = std::string_view(name).starts_with("Txn") ? "KV/Txn" : "KV/Range";
    for (uint32_t connections : {1, 100, 500}) {
      if (connections == 500 && request != &many) continue;  // which has most to remember
      const std::string title =
          std::to_string(connections) + " x " + std::to_string(records) + " MB, never read: ";
      attack(title + name, connections == 1 ? 8 * kMiB : 32 * kMiB,
             [&] { ask_without_reading(method, *request, 1, 65535, rest, connections); });
    }
  }
}

// Hundreds of clients that read nothing, whatever they ask for. (500 connections alone take 7 MiB.)
TEST_F(Readers, ACrowdThatReadsNothing) {
  UnaryCaller caller(server_->connect());
  ASSERT_NO_FATAL_FAILURE(put_records(caller, "k", 6000));
  put(caller, "large", std::string(30'000, 'v'));
  for (int i = 0; i < 50; ++i) put(caller, "m" + std::to_string(i), std::string(100'000, 'v'));
  api::RangeRequest middling;
  middling.set_key("m");
  middling.set_range_end("n");
  api::TxnRequest reads;
  for (int i = 0; i < 100; ++i) reads.add_success()->mutable_request_range()->set_key("large");
  api::TxnRequest and_put = reads;
  and_put.add_success()->mutable_request_put()->set_key("small");
  api::RangeRequest from_large_key;
  from_large_key.set_key(std::string(1, '\0') + std::string(60'000, 'x'));
  from_large_key.set_range_end(std::string(1, '\0'));
  api::WatchRequest past;
  past.mutable_create_request()->set_key("k");
  past.mutable_create_request()->set_range_end("l");
  past.mutable_create_request()->set_start_revision(1);
  past.mutable_create_request()->set_prev_kv(true);
  for (int i = 0; i < 2; ++i) put(caller, "n", std::string(1'000'000, 'v'));
  api::WatchRequest in_fragments = past;
  in_fragments.mutable_create_request()->set_key("n");
  in_fragments.mutable_create_request()->set_range_end("o");
  in_fragments.mutable_create_request()->set_fragment(true);
  api::LeaseKeepAliveRequest keep_alive;
  keep_alive.set_id(5);
  std::string keep_alives;
  for (int i = 0; i < 8000; ++i) keep_alives += message(keep_alive.SerializeAsString());
  const std::tuple<const char*, const char*, std::string, uint32_t> questions[] = {
      {"ten transactions of a hundred reads", "KV/Txn", message(reads.SerializeAsString()), 10},
      {"the same with a put", "KV/Txn", message(and_put.SerializeAsString()), 10},
      {"a range from a key of 60 KB", "KV/Range", message(from_large_key.SerializeAsString()), 1},
      {"the same", "KV/RangeStream", message(from_large_key.SerializeAsString()), 1},
      {"records of 100 KB", "KV/RangeStream", message(middling.SerializeAsString()), 1},
      {"a watch of the past", "Watch/Watch", message(past.SerializeAsString()), 1},
      {"a watch of large values, in fragments", "Watch/Watch", message(in_fragments.SerializeAsString()), 1},
      {"8000 keep-alives", "Lease/LeaseKeepAlive", keep_alives, 1}};
  const auto clients = static_cast<uint32_t>(count_of(500, 400));
  const auto crowd = [&](const std::string& name, const std::vector<std::string>& speeches) {
    attack(std::to_string(clients) + " x " + name, 32 * kMiB, [&] {
      say_without_reading(
          speeches, [this] { until_it_grows_no_more(); }, clients);
    });
  };
  for (const auto& [what, method, messages, calls] : questions) {
    crowd(std::string(what) + ", never read: " + method, {calls_of(method, messages, calls, 65535)});
  }
  std::vector<std::string> long_keys;
  for (char c = 'A'; c <= 'z'; ++c) {
    api::WatchRequest request;
    request.mutable_create_request()->set_key(std::string(1'000'000, c));
    long_keys.push_back(calls_of("Watch/Watch", message(request.SerializeAsString()), 1, 65535));
  }
  crowd("a watch of a key of 1 MB", long_keys);
}

TEST_F(Readers, ALeaderWithALargeValue) {
  UnaryCaller caller(server_->connect());
  const auto proclaim = [&] { put(caller, "e/1", std::string(1'000'000, 'v')); };
  proclaim();
  for (const std::string method : {"Leader", "Observe"}) {
    const std::string asks =
        client_hello() + headers(1, request({{":path", "/v3electionpb.Election/" + method}}), kEndHeaders) +
        frame(kData, kEndStream, 1, message("\n\1e"));
    attack("500 x a leader of 1 MB, never read: " + method, 32 * kMiB, [&] {
      say_without_reading(
          {asks}, [this] { until_it_grows_no_more(); }, 500);
    });
    if (method != "Observe") continue;
    put(caller, "e/1", "small");
    attack("the same, proclaimed while they listen", 32 * kMiB, [&] {
      const auto meanwhile = [&] {
        until_it_grows_no_more();
        proclaim();
        until_it_grows_no_more();
      };
      say_without_reading({asks}, meanwhile, 500);
    });
  }
}

// Few of them begin at a time: those that are being looked for count as if they were not read.
TEST_F(Readers, ThousandsOfAnswersAtATime) {
  UnaryCaller caller(server_->connect());
  ASSERT_NO_FATAL_FAILURE(put_records(caller, "k", 6000));
  api::RangeRequest all;
  all.set_key("k");
  all.set_range_end("l");
  api::RangeRequest names = all;
  names.set_keys_only(true);
  api::TxnRequest txn;
  *txn.add_success()->mutable_request_range() = all;
  api::TxnRequest many;
  for (int i = 0; i < 128; ++i) *many.add_success()->mutable_request_range() = all;
  const std::tuple<const char*, const char*, const google::protobuf::Message*> questions[] = {
      {"6 MB", "KV/Range", &all},
      {"6 MB", "KV/RangeStream", &all},
      {"6 MB", "KV/Txn", &txn},
      {"128 x 6 MB", "KV/Txn", &many},
      {"the names of 6000 keys", "KV/Range", &names}};
  const auto rest = [] { std::this_thread::sleep_for(Millis(2000)); };
  for (const auto& [what, method, request] : questions) {
    for (uint32_t connections : {1, 20}) {
      if (connections == 1 && request != &many && count_of(1, 0) == 0) continue;
      attack(std::to_string(connections) + " x " + std::to_string(10'000 / connections) + " x " + what +
                 ", never read: " + method,
             32 * kMiB,
             [&] { ask_without_reading(method, *request, 10'000 / connections, 65535, rest, connections); });
    }
  }
}

// An answer that many ask for at a time is there once.
TEST_F(Readers, TheKeysOfALeaseAskedForAgainAndAgain) {
  constexpr int kKeys = 24'000, kAtOnce = 100;
  constexpr int64_t kLease = 777;
  UnaryCaller caller(server_->connect());
  api::LeaseGrantRequest grant;
  grant.set_id(kLease);
  grant.set_ttl(3600);
  ASSERT_TRUE(caller.call("LeaseGrant", grant).status.ok());
  for (int i = 0; i < kKeys; i += kAtOnce) {
    api::TxnRequest txn;
    for (int k = i; k < i + kAtOnce; ++k) {
      api::PutRequest& put = *txn.add_success()->mutable_request_put();
      put.set_key(std::to_string(100'000 + k) + std::string(90, 'k'));
      put.set_lease(kLease);
    }
    ASSERT_TRUE(caller.call("Txn", txn).status.ok());
  }
  api::LeaseTimeToLiveRequest request;
  request.set_id(kLease);
  request.set_keys(true);
  attack("100 clients x 100 times the keys of a lease, never read", 32 * kMiB, [&] {
    ask_without_reading(
        "Lease/LeaseTimeToLive", request, 100, 65535, [] { std::this_thread::sleep_for(Millis(2000)); }, 100);
  });

  auto answer = caller.call("LeaseTimeToLive", request);
  ASSERT_TRUE(answer.status.ok()) << answer.status.error_message();
  const auto& lease = static_cast<const api::LeaseTimeToLiveResponse&>(*answer.message);
  ASSERT_EQ(lease.keys_size(), kKeys);
  for (int i = 0; i < kKeys; ++i)
    ASSERT_EQ(lease.keys(i), std::to_string(100'000 + i) + std::string(90, 'k'));
}

// An order other than that of the keys is made of all of them, however little is asked for: few at a time.
TEST_F(Readers, OrdersOfManyKeys) {
  UnaryCaller caller(server_->connect());
  for (int i = 0; i < 600; ++i) {
    api::TxnRequest txn;
    for (int j = 0; j < 100; ++j)
      txn.add_success()->mutable_request_put()->set_key("k" + std::to_string(100 * i + j));
    ASSERT_TRUE(caller.call("Txn", txn).status.ok());
  }
  api::RangeRequest youngest;
  youngest.set_key("k");
  youngest.set_range_end("l");
  youngest.set_limit(1);
  youngest.set_sort_order(api::RangeRequest::DESCEND);
  for (const auto target : {api::RangeRequest::MOD, api::RangeRequest::VALUE}) {
    youngest.set_sort_target(target);
    attack("900 x the first of 60,000 keys by " + api::RangeRequest::SortTarget_Name(target), 32 * kMiB, [&] {
      ask_without_reading(
          "KV/Range", youngest, 300, 65535, [] { std::this_thread::sleep_for(Millis(3000)); }, 3);
    });
  }
  api::RangeRequest names;
  names.set_key("k");
  names.set_range_end("l");
  names.set_keys_only(true);
  names.set_min_mod_revision(2);
  attack("900 x the names of 60,000 keys, never read", 32 * kMiB, [&] {
    ask_without_reading(
        "KV/Range", names, 300, 65535, [] { std::this_thread::sleep_for(Millis(3000)); }, 3);
  });
}

// Neither their order nor their deletion is in memory as a whole.
TEST_F(Readers, OneAnswerOfVeryManyKeys) {
  using Range = api::RangeRequest;
  const auto keys = static_cast<int>(count_of(1'000'000, kMeasuresMemory ? 300'000 : 100'000));
  const auto restart = [this] {  // what the writes have left would be freed within the measure
    ASSERT_EQ(server_->stop(), 0);
    ASSERT_TRUE(server_->start()) << server_->log();
  };
  const auto unread = [&](const std::string& what, const char* method, const auto& request) {
    attack(std::to_string(keys) + " keys, never read: " + what, 8 * kMiB,
           [&] { ask_without_reading(method, request, 1, INT32_MAX, [this] { until_it_works_no_more(); }); });
  };
  UnaryCaller caller(server_->connect());
  ASSERT_NO_FATAL_FAILURE(put_records(caller, "k", keys, 50));
  ASSERT_NO_FATAL_FAILURE(restart());
  Range all;
  all.set_key("k");
  all.set_range_end("l");
  all.set_sort_order(Range::DESCEND);
  for (const auto target : {Range::KEY, Range::MOD, Range::VALUE}) {
    all.set_sort_target(target);
    unread("by " + Range::SortTarget_Name(target), "KV/Range", all);
  }

  api::DeleteRangeRequest remove;
  remove.set_key("k");
  remove.set_range_end("l");
  const auto removed = UnaryCaller(server_->connect()).call("DeleteRange", remove);
  ASSERT_TRUE(removed.status.ok()) << removed.status.error_message();
  ASSERT_NO_FATAL_FAILURE(restart());
  api::WatchRequest request;
  api::WatchCreateRequest& watch = *request.mutable_create_request();
  watch.set_key("k");
  watch.set_range_end("l");
  watch.set_prev_kv(true);
  watch.set_start_revision(static_cast<api::DeleteRangeResponse&>(*removed.message).header().revision());
  unread("their deletion", "Watch/Watch", request);
}

// Of a thousand calls of each client few begin until it reads, and nobody's requests come first because they
// are many.
TEST_F(Readers, ManyWithSmallAnswersKeepNobodyWaiting) {
  constexpr uint32_t kCalls = 1000;
  UnaryCaller caller(server_->connect());
  put(caller, "value", std::string(1000, 'v'));
  api::RangeRequest request;
  request.set_key("value");
  for (const uint32_t clients : {100, 1000}) {
    if (kSanitized && clients > 100) break;  // a million calls would only measure the sanitizer
    attack(
        std::to_string(clients) + " x 1000 x 1 KB, never read", clients == 100 ? 32 * kMiB : 48 * kMiB, [&] {
          ask_without_reading(
              "KV/Range", request, kCalls, 65535, [] { std::this_thread::sleep_for(Millis(2000)); }, clients);
        });
  }
}

// It asks all that it may ask at once before it takes a single answer.
TEST_F(Readers, WhoReadsLateGetsEveryAnswer) {
  constexpr uint32_t kCalls = 10'000;
  UnaryCaller caller(server_->connect());
  put(caller, "value", std::string(3000, 'v'));
  api::RangeRequest request;
  request.set_key("value");
  std::string bytes = client_hello();
  for (uint32_t n = 0; n < kCalls; ++n) bytes += whole_call(2 * n + 1, "KV/Range", request);
  RawClient client(server_->port());
  ASSERT_TRUE(client.send(bytes));
  ASSERT_TRUE(client.send(frame(kWindowUpdate, 0, 0, u32(1u << 30))));
  std::string input;
  size_t looked_at = 0, answered = 0;
  EXPECT_TRUE(wait_until(Millis(60'000), [&] {
    const bool open = client.drop_input(&input);
    answered += count_frames(input, &looked_at, kHeaders, kEndStream);
    return !open || answered == kCalls;
  }));
  EXPECT_EQ(answered, kCalls);
}

}  // namespace
}  // namespace quorate::test
