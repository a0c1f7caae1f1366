// `check perf` and `check datascale`, with etcdctl's loads and limits.

#include <cmath>
#include <map>
#include <mutex>
#include <random>

#include "tools/ctl/context.h"
#include "tools/ctl/long_call.h"
#include "tools/ctl/status/metrics.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl {
namespace {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

struct Workload {
  int clients;
  uint64_t writes_per_second;  // of perf
  uint64_t keys;               // of datascale
};

Workload workload_of(const Arguments& arguments) {
  constexpr Workload kWorkloads[] = {
      {50, 150, 10'000}, {200, 1000, 100'000}, {500, 8000, 1'000'000}, {1000, 15000, 3'000'000}};
  return kWorkloads[choose("--load", arguments.text("load"),
                           {"s", "m", "l", "xl", "small", "medium", "large", "xLarge"}) %
                    4];
}

struct Load {
  int clients = 0;
  uint64_t writes = 0;
  size_t key_bytes = 0, value_bytes = 0;
  Seconds duration{0};  // over which the writes are spread; 0: as fast as possible
};

struct Measured {
  uint64_t writes = 0;                          // that succeeded
  double seconds = 0;                           // of the whole load
  double sum = 0, squares = 0, slowest = 0;     // of the latencies
  std::map<std::string, uint64_t> errors = {};  // counts by message

  double deviation() const {
    const auto count = static_cast<double>(std::max<uint64_t>(writes, 1));
    return std::sqrt(std::max(0.0, squares / count - (sum / count) * (sum / count)));
  }
};

// Writes below a prefix that was empty, and removes those keys again.
class Check {
 public:
  explicit Check(const Arguments& arguments)
      : arguments_(arguments),
        context_(arguments),
        client_(context_.connection()),
        prefix_(arguments.text("prefix")) {
    if (prefix_.empty())
      throw Failure(kBadArguments, "--prefix must not be empty: all keys below it are deleted");
    if (!value_of(client_.get(client::KeyRange::prefix(prefix_), {.limit = 1})).kvs.empty())
      throw Failure(kInvalidInput, "the prefix " + go_quote(prefix_) +
                                       " has keys, which the check would delete; choose another --prefix");
  }

  const client::Options& options() const { return context_.connection()->options(); }

  Measured run(const Load& load) {
    constexpr int kClientsPerConnection = 50;
    std::vector<client::Client> connections = {client_};
    while (std::ssize(connections) * kClientsPerConnection < load.clients)
      connections.push_back(value_of(client::Client::connect(options()), kBadConnection));
    const SignalHandler signals([this](int) { interrupted_ = true; });
    ProgressBar bar("Writing");
    const Clock::time_point start = Clock::now();
    std::vector<std::jthread> threads;
    threads.reserve(load.clients);
    for (int i = 0; i < load.clients; ++i)
      threads.emplace_back([&, i] { write(connections[i / kClientsPerConnection], load, start, &bar); });
    threads.clear();
    measured_.seconds = std::max(Seconds(Clock::now() - start), load.duration).count();
    return measured_;
  }

  void clean_up() {
    const client::CallOptions slow{
        .timeout = std::max<client::Duration>(options().request_timeout, std::chrono::seconds(30))};
    const auto deleted = client_.del(client::KeyRange::prefix(prefix_), {}, slow);
    check(deleted.status(), kError, "cannot delete the keys below " + go_quote(prefix_));
    if (interrupted_) throw Failure(kInterrupted, "interrupted; the check's keys are deleted");
    if (arguments_.boolean("auto-compact")) {
      pb::CompactionRequest request;
      request.set_revision(deleted->revision);
      request.set_physical(true);
      print("Compacting with revision " + std::to_string(request.revision()) + "\n");
      pb::CompactionResponse response;
      check(call_while_alive(context_, arguments_, "KV/Compact", request, response, true));
      print("Compacted with revision " + std::to_string(request.revision()) + "\n");
    }
    if (!arguments_.boolean("auto-defrag")) return;
    for (const std::string& endpoint : context_.endpoints()) {
      print(go_quote(endpoint).insert(0, "Defragmenting ").append("\n"));
      pb::DefragmentResponse response;
      check(call_while_alive(context_.at(endpoint), arguments_, "Maintenance/Defragment",
                             pb::DefragmentRequest(), response));
      print(go_quote(endpoint).insert(0, "Defragmented ").append("\n"));
    }
  }

 private:
  void write(const client::Client& connection, const Load& load, Clock::time_point start, ProgressBar* bar) {
    std::mt19937_64 random(std::random_device{}());
    const std::string value(load.value_bytes, '\0');
    for (uint64_t n = next_++; n < load.writes && !interrupted_; n = next_++) {
      std::this_thread::sleep_until(start + load.duration * n / load.writes);
      const Clock::time_point sent = Clock::now();
      if (load.duration.count() > 0 && sent > start + load.duration) return;
      std::string key = prefix_ + hex(random(), 16);
      key.resize(prefix_.size() + load.key_bytes);
      const client::Status status = connection.put(key, value).status();
      const double latency = Seconds(Clock::now() - sent).count();
      const std::lock_guard guard(mutex_);
      bar->set(++finished_, load.writes);
      if (!status.ok()) {
        ++measured_.errors[describe(status)];
        if (load.duration.count() == 0) next_ = load.writes;  // the check has failed, and has no other end
        continue;
      }
      ++measured_.writes;
      measured_.sum += latency;
      measured_.squares += latency * latency;
      measured_.slowest = std::max(measured_.slowest, latency);
    }
  }

  const Arguments& arguments_;
  const Context context_;
  const client::Client client_;
  const std::string prefix_;
  std::atomic<uint64_t> next_ = 0;
  std::atomic<bool> interrupted_ = false;
  std::mutex mutex_;
  uint64_t finished_ = 0;
  Measured measured_;
};

// True if there were none.
bool report_errors(const Measured& measured) {
  if (!measured.errors.empty()) print("FAIL: too many errors\n");
  for (const auto& [message, count] : measured.errors)
    print(join({"FAIL: ERROR(", message, ") -> ", std::to_string(count), "\n"}, ""));
  return measured.errors.empty();
}

// The resident memory of the first endpoint, from its /metrics.
double resident_bytes(const client::Options& options) {
  const std::string url = options.endpoints[0] + "/metrics";
  std::string error;
  const std::string body = status::fetch_metrics_text(options.endpoints[0], options, &error);
  if (!error.empty()) throw Failure(kError, "cannot read " + url + ": " + error);
  constexpr std::string_view kMetric = "\nprocess_resident_memory_bytes ";
  const size_t at = body.find(kMetric);
  if (at == body.npos) throw Failure(kError, url + " does not report process_resident_memory_bytes");
  return strtod(body.c_str() + at + kMetric.size(), nullptr);
}

}  // namespace

int check_perf(const Arguments& arguments) {
  constexpr double kMinShare = 0.9, kMaxLatency = 0.5, kMaxDeviation = 0.1;
  const Workload workload = workload_of(arguments);
  const Seconds duration = arguments.duration("duration");
  if (duration < Seconds(1)) throw Failure(kBadArguments, "--duration must be at least 1s");
  const auto target = static_cast<double>(workload.writes_per_second);
  Check check(arguments);
  const Measured measured =
      check.run({workload.clients, static_cast<uint64_t>(target * duration.count()), 256, 1024, duration});
  check.clean_up();

  bool passed = report_errors(measured);
  const auto judge = [&](bool is_good, const char* good, const char* bad, const std::string& figure) {
    print((is_good ? good : bad) + figure + "\n");
    passed &= is_good;
  };
  const double rate = static_cast<double>(measured.writes) / measured.seconds;
  judge(rate > kMinShare * target, "PASS: Throughput is ",
        "FAIL: Throughput too low: ", format_fixed(rate, 0) + " writes/s");
  judge(measured.slowest <= kMaxLatency, "PASS: Slowest request took ",
        "Slowest request took too long: ", format_fixed(measured.slowest, 6) + "s");
  judge(measured.deviation() <= kMaxDeviation, "PASS: Stddev is ",
        "Stddev too high: ", format_fixed(measured.deviation(), 6) + "s");
  print(passed ? "PASS\n" : "FAIL\n");
  return passed ? 0 : kError;
}

int check_datascale(const Arguments& arguments) {
  const Workload workload = workload_of(arguments);
  Check check(arguments);
  const double before = resident_bytes(check.options());
  print("Start data scale check for work load [" + std::to_string(workload.keys) +
        " key-value pairs, 1024 bytes per key-value, " + std::to_string(workload.clients) +
        " concurrent clients].\n");
  const Measured measured = check.run({workload.clients, workload.keys, 512, 512});
  double after = 0;
  try {
    after = resident_bytes(check.options());
  } catch (const Failure&) {
    check.clean_up();
    throw;
  }
  check.clean_up();
  if (!report_errors(measured)) return kError;
  print("PASS: Approximate system memory used : " + format_fixed((after - before) / (1 << 20), 2) + " MB.\n");
  return 0;
}

}  // namespace quorate::ctl
