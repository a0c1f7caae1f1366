#include "growth/life.h"

#include <atomic>
#include <cstdio>
#include <future>
#include <optional>
#include <utility>

#include "client/proto.h"
#include "workloads/data.h"
#include "workloads/watchers.h"

namespace quorate::bench {
namespace {

constexpr uint64_t kTimeout = 7200 * kSecond;  // of one step
constexpr uint64_t kPageKeys = 500, kWatchesPerConnection = 100'000;

// A large delete can outlast the server's limit for a request, and so can those that wait behind it. Returns
// whether there was a response.
bool call_or_time_out(Session& session, Method method, const std::string& request) {
  try {
    session.call(method, request);
    return true;
  } catch (const Refused& refused) {
    if (std::string_view(refused.what()).find("request timed out") == std::string_view::npos) throw;
    fprintf(stderr, "  warning: %s\n", refused.what());
    return false;
  }
}

// Repeats a request on a thread and a connection of its own, with a pause after each.
class Repeater {
 public:
  Repeater(const Target& target, Method method, std::string request)
      : longest_(std::async(std::launch::async, [this, target, method, request = std::move(request)] {
          Session session(target);
          uint64_t longest = 0;
          for (; !stop_; sleep_ns(10 * kMillisecond)) {
            const uint64_t began = now_ns();
            call_or_time_out(session, method, request);
            longest = std::max(longest, now_ns() - began);
          }
          return longest;
        })) {}
  ~Repeater() { stop_ = true; }
  Repeater(const Repeater&) = delete;
  Repeater& operator=(const Repeater&) = delete;

  // Returns the longest wait for a response. Throws what the thread has thrown.
  uint64_t finish() {
    stop_ = true;
    return longest_.get();
  }

 private:
  std::atomic<bool> stop_ = false;
  std::future<uint64_t> longest_;
};

// One kind of request, from 16 clients.
class Requests final : public Workload {
 public:
  using Make = std::function<void(Operation&)>;
  using Check = std::function<void(const Operation&, std::string_view)>;

  static void run(Session& session, uint64_t total, Make make, Check check = {}) {
    Requests workload;
    workload.make_ = std::move(make);
    workload.check_ = std::move(check);
    run_or_fail(session, workload, {.connections = 4, .clients = 16, .total = total});
  }

 private:
  std::vector<std::string> kinds() const override { return {"request"}; }
  void next(Operation& operation) override { make_(operation); }
  void check(Operation& operation, std::string_view response) override {
    if (check_) check_(operation, response);
  }

  Make make_;
  Check check_;
};

// Receives a backup, and stores none of it.
struct Download final : Call {
  void on_message(std::string_view message, uint64_t) override { bytes += message.size(); }
  void on_end(const std::string& why, uint64_t) override { error = why; }
  uint64_t bytes = 0;
  std::optional<std::string> error;
};

class Life final : Recorder {
 public:
  Life(Cluster& cluster, const StoreShape& shape, uint64_t settle_ns)
      : cluster_(cluster),
        shape_(shape),
        settle_ns_(settle_ns),
        data_("/registry/growth/", 16, shape.keys, shape.value_bytes, 1) {}

  std::vector<StepCost> run() {
    const uint64_t records = shape_.keys * shape_.versions;
    cluster_.start(kTimeout);
    connect();
    step("fill", records, [this] { fill(); });
    if (shape_.has_watches) step("watch", shape_.keys, [this] { watch(); });
    const uint64_t reads = records / 20 + 1;  // the same share at each size, so that caches help equally
    step("read", reads, [this, reads] { read(reads); });
    step("list", shape_.keys, [this] { list(); });
    step("snapshot", records, [this] { download(); });
    step("join", records, [this] { join(); });
    if (shape_.has_watches) step("disconnect", shape_.keys, [this] { connect(); });
    kill_and_start(records);
    if (shape_.has_watches) watch();
    step("delete", shape_.keys, [this] { remove_all(); });
    step("compact", records + shape_.keys, [this] { compact(); });
    stand_idle();
    cluster_.check_alive();
    return std::move(costs_);
  }

 private:
  void record(size_t, uint64_t, uint64_t) override {}
  void add_error(const std::string& error, uint64_t) override { throw Failure(error); }

  Target target() const { return cluster_.target({.timeout = kTimeout}); }
  // Also ends the watches.
  void connect() {
    session_.emplace(target());
    watchers_.emplace();
  }

  // The background work that a step leaves is part of its cost.
  void step(const char* name, uint64_t items, const std::function<void()>& work) {
    std::string put, get;
    append_bytes(put, 1, "/bystander");
    RangeRequest{.key = "/absent", .serializable = true}.append_to(get);
    cluster_.drop_page_cache();
    cluster_.reset_peak_memory();
    const uint64_t cpu_before = cluster_.cpu_ns();
    Repeater writer(target(), Method::kPut, put), reader(target(), Method::kRange, get);
    work();
    sleep_ns(50 * kMillisecond);  // a disconnect returns before the server has begun
    writer.finish();
    const uint64_t stall_ns = reader.finish();
    cluster_.settle(settle_ns_);
    add(name, items, cluster_.cpu_ns() - cpu_before, stall_ns);
  }

  void add(const char* name, uint64_t items, uint64_t cpu_ns, uint64_t stall_ns) {
    costs_.push_back({name, items, cpu_ns, cluster_.highest_memory_bytes("VmHWM"),
                      cluster_.disk_bytes() / cluster_.size(), stall_ns});
    fprintf(stderr, "  %s: %.2f us/item\n", name, costs_.back().cpu_us_per_item());  // a run takes long
  }

  // As in a real store, the keys are not written in their order.
  uint64_t key_of(uint64_t write) const {
    constexpr uint64_t kPrime = 1'000'000'007;
    return write % shape_.keys * kPrime % shape_.keys;
  }

  void fill() {
    if (shape_.has_leases) {
      Requests::run(*session_, shape_.keys, [](Operation& operation) {
        operation.set(Method::kLeaseGrant, Operation::kAny);
        append_number(operation.request, 1, 86'400);
        append_number(operation.request, 2, operation.number + 1);
      });
    }
    const auto make = [this](std::string& put, uint64_t write) {
      data_.append_put(put, key_of(write));
      if (shape_.has_leases) append_number(put, 3, key_of(write) + 1);
    };
    // One round at a time: a transaction must not put a key twice.
    for (uint64_t round = 0; round < shape_.versions; ++round)
      Preload{shape_.keys, data_.entry_size(), make, {}}.run(*session_, false);
    wait_for_sync();
  }

  // Until the engine has synced a write, Quorate reads it from memory.
  void wait_for_sync() const { sleep_ns(std::min(settle_ns_, 6 * kSecond)); }

  void watch() {
    std::vector<std::string> requests;
    for (uint64_t i = 0; i < shape_.keys; ++i) {
      const std::string key(data_.key(key_of(i)));
      requests.push_back(Watchers::request(key, prefix_end(key), false));
      if (requests.size() == kWatchesPerConnection || i + 1 == shape_.keys)
        watchers_->open(*session_, session_->connect(), *this, std::exchange(requests, {}));
    }
    watchers_->wait_until_created(*session_);
  }

  void read(uint64_t count) {
    const auto make = [this](Operation& operation) {
      operation.set(Method::kRange, Operation::kNotOlder);
      operation.key = scramble(operation.number) % shape_.keys;
      RangeRequest{.key = data_.key(operation.key)}.append_to(operation.request);
    };
    Requests::run(*session_, count, make, [this](const Operation& operation, std::string_view response) {
      data_.check_range(response, operation.key, 1);
    });
  }

  // Pages at one revision. After the first, a new key is created beside every hundredth.
  void list() {
    uint64_t revision = 0;
    for (uint64_t first = 0; first < shape_.keys; first += kPageKeys) {
      std::string request;
      RangeRequest{.key = data_.key(first), .end = data_.end(), .limit = kPageKeys, .revision = revision}
          .append_to(request);
      const std::string page = session_->call(Method::kRange, request);
      const uint64_t left = shape_.keys - first;
      if (data_.check_range(page, first, std::min(left, kPageKeys)).count != left)
        throw Failure("a page of a list has a wrong count");
      if (revision != 0) continue;
      revision = revision_of(page);
      const auto create = [this](std::string& put, uint64_t number) {
        append_bytes(put, 1, std::string(data_.key(100 * number)) + "+");
      };
      Preload{shape_.keys / 100, 64, create, {}}.run(*session_, false);
    }
  }

  void download() {
    Download call;
    call.method = Method::kSnapshot;
    const std::string request;
    session_->control().start(call, {&request, 1});
    session_->flush(session_->control());
    session_->poll_until("the snapshot", [&] { return call.error.has_value(); });
    if (!call.error->empty()) throw Failure("the snapshot failed: " + *call.error);
    if (call.bytes < shape_.keys * shape_.versions * shape_.value_bytes)
      throw Failure("the snapshot is smaller than the data");
  }

  // The leader promotes a learner once it has caught up.
  void join() {
    std::string request;
    append_number(request, 1, cluster_.add_learner());
    for (const uint64_t deadline = now_ns() + kTimeout;; sleep_ns(100 * kMillisecond)) {
      try {
        session_->call(Method::kMemberPromote, request);
        return;
      } catch (const Refused&) {
        cluster_.check_alive();
        if (now_ns() > deadline) throw;
      }
    }
  }

  void kill_and_start(uint64_t records) {
    const uint64_t keys = count_keys();
    session_.reset();
    cluster_.kill();
    cluster_.drop_page_cache();
    cluster_.start(kTimeout);
    cluster_.settle(settle_ns_);
    add("kill and start", records, cluster_.cpu_ns(), 0);
    connect();
    if (count_keys() != keys) throw Failure("the restart has changed the number of keys");
  }

  uint64_t count_keys() {
    std::string request;
    RangeRequest{.key = data_.prefix(), .end = data_.end(), .count_only = true}.append_to(request);
    return number_of(session_->call(Method::kRange, request), 4);
  }

  void remove_all() {
    const uint64_t keys = count_keys();
    std::string range, txn;
    append_bytes(range, 1, data_.prefix());
    append_bytes(range, 2, data_.end());
    append_txn_op(txn, kTxnDelete, range);
    watchers_->shares_revisions = true;
    if (!call_or_time_out(*session_, Method::kTxn, txn)) {
      std::string read;
      RangeRequest{.key = kAllKeys}.append_to(read);
      while (!call_or_time_out(*session_, Method::kRange, read)) cluster_.check_alive();
    }
    if (shape_.has_watches) session_->poll_until("the events", [&] { return watchers_->events() >= keys; });
    if (shape_.has_leases) {
      Requests::run(*session_, shape_.keys, [](Operation& operation) {
        operation.set(Method::kLeaseRevoke, Operation::kAny);
        append_number(operation.request, 1, operation.number + 1);
      });
    }
    if (count_keys() != 0) throw Failure("the delete has left keys");
  }

  // Past the delete's revision, whose tombstones would stay otherwise.
  void compact() {
    std::string put, request;
    append_bytes(put, 1, "/bystander");
    append_number(request, 1, revision_of(session_->call(Method::kPut, put)));
    append_number(request, 2, 1);  // physical
    session_->call(Method::kCompact, request);
    wait_for_sync();
  }

  // Memory and disk space are given back within seconds. The items are seconds.
  void stand_idle() {
    const uint64_t seconds = std::clamp<uint64_t>(settle_ns_ / kSecond, 1, 5);
    connect();
    sleep_ns(seconds * kSecond);
    cluster_.settle(settle_ns_);
    cluster_.reset_peak_memory();
    const uint64_t cpu_before = cluster_.cpu_ns();
    sleep_ns(seconds * kSecond);
    add("idle", seconds, cluster_.cpu_ns() - cpu_before, 0);
  }

  Cluster& cluster_;
  const StoreShape shape_;
  const uint64_t settle_ns_;
  Dataset data_;
  std::optional<Watchers> watchers_;  // before the session, which refers to their streams
  std::optional<Session> session_;
  std::vector<StepCost> costs_;
};

}  // namespace

std::vector<StepCost> measure_life(Cluster& cluster, const StoreShape& shape, uint64_t settle_ns) {
  return Life(cluster, shape, settle_ns).run();
}

}  // namespace quorate::bench
