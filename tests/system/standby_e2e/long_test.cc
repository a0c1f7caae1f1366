// A large migration under load, for the soak. QUORATE_STANDBY_SECONDS: its length (600).
#include <deque>
#include <set>

#include "system/standby_e2e/migration.h"

namespace quorate::test {
namespace {

// Puts a new key every 20 ms, and remembers those that were acknowledged.
class Writer {
 public:
  Writer(const client::Client& client, const std::string& prefix)
      : thread_([this, client, prefix](const std::stop_token& stop) {
          int64_t last = steady_ns();
          for (int i = 0; !stop.stop_requested(); ++i, std::this_thread::sleep_for(20ms)) {
            if (!client.put(prefix + to_string(i), "v").ok()) continue;
            keys_.push_back(prefix + to_string(i));
            gap_ns_ = std::max(gap_ns_.load(), steady_ns() - last);
            last = steady_ns();
          }
        }) {}
  // The longest time without an acknowledgement since the last call.
  int64_t take_gap_ms() { return gap_ns_.exchange(0) / 1'000'000; }
  Words stop() { return thread_ = {}, keys_; }

 private:
  Words keys_;
  std::atomic<int64_t> gap_ns_ = 0;
  std::jthread thread_;
};

// 1 GB in 250,000 keys with 10,000 leases, and 200,000 small keys that are deleted at once.
TEST_F(Migration, Benchmark) {
  const client::Client filler = connect(urls(*source_), "root");
  std::vector<std::future<void>> fillers;
  fillers.reserve(10);
  for (uint64_t part = 0; part < 10; ++part) {
    fillers.push_back(std::async(std::launch::async, [&filler, part] {
      Dice dice(part);
      for (int lease = 0; lease < 1000; ++lease) {
        const auto granted = filler.grant(3600s);
        ASSERT_TRUE(granted.ok()) << granted.status().to_string();
        client::Txn txn;
        for (int key = 0; key < 25; ++key) {
          std::vector<uint64_t> words(500);
          for (uint64_t& word : words) word = dice.next();
          txn.then.push_back(client::Op::put("data/" + to_string(dice.next()),
                                             {reinterpret_cast<const char*>(words.data()), 4000},
                                             {granted->id}));
        }
        for (int key = 0; key < 20; ++key)
          txn.then.push_back(client::Op::put("small/" + to_string(dice.next()), "v"));
        ASSERT_TRUE(wait_until(120s, [&] { return filler.txn(txn).ok(); }));
      }
    }));
  }
  fillers.clear();
  ASSERT_NO_FATAL_FAILURE(start_standby(joined(urls(*source_))));
  const std::chrono::seconds length(std::stoi(env_or("QUORATE_STANDBY_SECONDS", "600")));
  Command load = command(
      joined(urls(*standby_)),
      "kubernetes --clients=16 --rate=200 --compact-interval=60s --compact-index-delta=10000 --duration=" +
          to_string(length.count()) + "s");
  load.argv[0] = QUORATE_BINARY_DIR "/bin/quorate-bench";
  Process bench(load, folder_ / "bench");
  std::deque<Writer> writers;
  writers.emplace_back(connect(urls(*standby_)), "k/standby/");
  for (const std::string& url : urls(*source_)) writers.emplace_back(connect({url}), "k/" + url + "/");
  const auto step = [&](const Cluster& cluster, const std::string& line, const std::string& result) {
    for (Writer& writer : writers) writer.take_gap_ms();
    const int64_t began = steady_ns();
    EXPECT_HAS(ctl(cluster, line + " --command-timeout=5m"), result);
    std::cout << line << ": " << (steady_ns() - began) / 1'000'000
              << " ms; longest write gaps through the standby and the source's members:";
    std::this_thread::sleep_for(15s);
    for (Writer& writer : writers) std::cout << " " << writer.take_gap_ms();
    std::cout << " ms" << std::endl;
  };
  EXPECT_FALSE(bench.wait(length / 8)) << bench.err();
  step(*standby_, "standby promote --dry-run --ignore-clients", "hashes are equal");
  EXPECT_FALSE(bench.wait(length / 8)) << bench.err();
  step(*source_, "del --prefix small/", "0 200000");
  EXPECT_FALSE(bench.wait(length / 8)) << bench.err();
  step(*source_, "defrag", "0 Finished");
  EXPECT_FALSE(bench.wait(length / 8)) << bench.err();
  EXPECT_TRUE(bench.wait(length));
  std::cout << bench.out() << bench.err();
  step(*standby_, "standby promote", "took over");
  std::set<std::string> lost;
  for (Writer& writer : writers)
    for (const std::string& key : writer.stop()) lost.insert(key);
  std::cout << lost.size() << " acknowledged writes\n";
  const auto found = connect(urls(*standby_)).get(client::KeyRange::prefix("k/"));
  for (const client::KeyValue& kv : found->kvs) lost.erase(kv.key);
  EXPECT_EQ(lost.size(), 0u);
}

}  // namespace
}  // namespace quorate::test
