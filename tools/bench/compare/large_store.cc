#include "compare/large_store.h"

#include "client/proto.h"
#include "compare/backup.h"
#include "workloads/data.h"

namespace quorate::bench {
namespace {

constexpr uint64_t kTimeout = 7200 * kSecond;  // of one step
constexpr double kMebibyte = 1 << 20;

// Asks the leader to promote a learner until it agrees, which it does once the learner has caught up.
class Promotion final : public Call {
 public:
  Promotion(Cluster& cluster, uint64_t member) : cluster_(cluster) {
    method = Method::kMemberPromote;
    append_number(request_, 1, member);
  }

  void ask_if_due(Session& session, uint64_t now) {
    if (now < next_ns_) return;
    cluster_.check_alive();
    if (now > deadline_ns_) throw Failure("the new member did not catch up: " + refusal_);
    next_ns_ = kNever;
    session.control().start(*this, {&request_, 1});
    session.flush(session.control());
  }
  bool is_done() const { return is_done_; }

 private:
  void on_message(std::string_view, uint64_t) override {}
  void on_end(const std::string& error, uint64_t now) override {
    is_done_ = error.empty();
    refusal_ = error;
    if (!is_done_) next_ns_ = now + kSecond / 4;
  }

  Cluster& cluster_;
  const uint64_t deadline_ns_ = now_ns() + kTimeout;
  std::string request_, refusal_;
  uint64_t next_ns_ = 0;
  bool is_done_ = false;
};

// Overwrites random keys. With a promotion, it ends when that is done.
class Overwrites final : public Workload {
 public:
  Overwrites(Dataset& data, Promotion* promotion) : data_(data), promotion_(promotion) {}

  std::vector<std::string> kinds() const override { return {"put"}; }
  void start(Session& session, Recorder&) override { session_ = &session; }
  void next(Operation& operation) override {
    operation.set(Method::kPut, Operation::kNewer);
    data_.append_put(operation.request, scramble(operation.number) % data_.keys());
    if (promotion_ != nullptr) promotion_->ask_if_due(*session_, operation.due);
  }
  bool finished(uint64_t) const override { return promotion_ != nullptr && promotion_->is_done(); }

 private:
  Dataset& data_;
  Promotion* const promotion_;
  Session* session_ = nullptr;
};

class LargeStore {
 public:
  LargeStore(Cluster& cluster, const Arguments& put, LoadShape shape, uint64_t settle_ns)
      : cluster_(cluster),
        data_(put.text("prefix"), put.number("key-size"), put.number("key-space-size"),
              put.number("val-size"), put.number("seed")),
        shape_(std::move(shape)),
        settle_ns_(settle_ns) {}

  std::vector<Figure> run() {
    fill();
    restart();
    join();
    compare_hashes();
    compact();
    back_up();
    add("peak_rss_mib", "Peak RSS of a member, MiB", cluster_.highest_memory_bytes("VmHWM") / kMebibyte);
    restore();
    cluster_.check_alive();
    return std::move(figures_);
  }

 private:
  Session session() const { return Session(cluster_.target({.timeout = kTimeout})); }
  void add(const char* id, const char* label, double value) {
    fprintf(stderr, "  %s: %.4g\n", label, value);  // a run takes long, and may be interrupted
    figures_.push_back({id, label, value});
  }
  static double seconds_since(uint64_t began) { return to_seconds(now_ns() - began); }

  uint64_t revision() const {
    std::string read;
    RangeRequest{.key = kAllKeys}.append_to(read);
    return revision_of(session().call(Method::kRange, read));
  }

  void require_all_keys(const char* step) const {
    std::string count;
    RangeRequest{.key = kAllKeys, .end = kAllKeys, .count_only = true}.append_to(count);
    if (const uint64_t keys = number_of(session().call(Method::kRange, count), 4); keys != data_.keys())
      throw Failure(format("%lu keys before the %s, but %lu after it", data_.keys(), step, keys));
  }

  Result put(const LoadShape& shape, Promotion* promotion) {
    Session load = session();
    Overwrites workload(data_, promotion);
    Result result = bench::run(load, workload, shape);
    if (!result.errors.empty()) throw Failure("a put failed: " + result.errors.begin()->first);
    return result;
  }

  void fill() {
    const uint64_t began = now_ns();
    Session preload = session();
    Overwrites counted(data_, nullptr);
    data_.preload(preload, counted, true);
    add("fill_s", "Fill, s", seconds_since(began));
    add("live_mib", "Live data, MiB", counted.put_bytes / kMebibyte);
    cluster_.settle(settle_ns_);
    add("disk_mib", "Disk, MiB", cluster_.disk_bytes() / kMebibyte / cluster_.size());
  }

  void restart() {
    const uint64_t began = now_ns();
    cluster_.stop(kTimeout);
    add("stop_s", "Stop, s", seconds_since(began));
    add("restart_s", "Restart, s", cluster_.start(kTimeout));
    if (!cluster_.maps_data())
      add("restart_read_mib", "Read by the restart, MiB",
          cluster_.read_bytes() / kMebibyte / cluster_.size());
    add("memory_mib", "Memory, MiB", cluster_.memory_bytes("RssAnon") / kMebibyte / cluster_.size());
    require_all_keys("restart");
    cluster_.settle(settle_ns_);
  }

  void join() {
    const double before = put(shape_, nullptr).latency.quantile(0.99);
    add("p99_ms", "Put p99 before the join, ms", before / 1e6);
    Promotion promotion(cluster_, cluster_.add_learner());
    LoadShape until_done = shape_;
    until_done.warmup = until_done.duration = 0;
    const Result result = put(until_done, &promotion);
    add("join_s", "Join, s", result.seconds);
    add("join_p99_ms", "Put p99 during the join, ms", result.latency.quantile(0.99) / 1e6);
    add("join_p99_ratio", "Put p99 during / before", result.latency.quantile(0.99) / before);
    add("longest_stall_ms", "Longest stall during the join, ms", result.longest_stall / 1e6);
  }

  // Overwrites a part of the keys first, so that there is history to remove.
  void compact() {
    constexpr uint64_t kShare = 20;
    Session writer = session();
    Preload{data_.keys() / kShare + 1,
            data_.entry_size(),
            [&](std::string& request, uint64_t number) {
              data_.append_put(request, number * kShare % data_.keys());
            },
            {}}
        .run(writer, true);
    std::string request;
    append_number(request, 1, revision());
    append_number(request, 2, 1);  // physical: respond when the records are gone
    const uint64_t began = now_ns();
    writer.call(Method::kCompact, request);
    add("compact_s", "Compaction of 5 % of the keys, s", seconds_since(began));
  }

  void compare_hashes() {
    std::string read, request;
    RangeRequest{.key = kAllKeys}.append_to(read);
    append_number(request, 1, revision());
    Session asker = session();
    std::vector<uint64_t> hashes;
    for (const Endpoint& endpoint : {asker.target().endpoints.front(), asker.target().endpoints.back()}) {
      asker.call(endpoint, Method::kRange, read);  // waits until that member has the revision
      const uint64_t began = now_ns();
      hashes.push_back(number_of(asker.call(endpoint, Method::kHashKv, request), 2));
      if (hashes.size() == 1) add("hashkv_s", "HashKV, s", seconds_since(began));
    }
    if (hashes[0] != hashes[1]) throw Failure("the new member has another hash than the first");
  }

  void back_up() {
    Backup backup(snapshot_);
    Session reader = session();
    const uint64_t began = now_ns();
    backup.run(reader);
    add("backup_first_byte_s", "Backup's first byte, s", to_seconds(backup.first_byte_ns - began));
    add("backup_s", "Backup, s", seconds_since(began));
    add("backup_mib", "Backup, MiB", backup.bytes / kMebibyte);
  }

  void restore() {
    cluster_.stop(kTimeout);
    add("restore_s", "Restore until it serves, s", cluster_.restore(snapshot_, kTimeout));
    require_all_keys("restore");
  }

  Cluster& cluster_;
  const std::string snapshot_ = cluster_.scratch_file("snapshot.db");
  Dataset data_;
  const LoadShape shape_;
  const uint64_t settle_ns_;
  std::vector<Figure> figures_;
};

}  // namespace

std::vector<Figure> measure_large_store(Cluster& cluster, const Arguments& put, const LoadShape& shape,
                                        uint64_t settle_ns) {
  return LargeStore(cluster, put, shape, settle_ns).run();
}

}  // namespace quorate::bench
