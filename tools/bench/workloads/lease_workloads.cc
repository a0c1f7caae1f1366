// The commands lease-keepalive and lease-expiry.
#include "workloads/data.h"
#include "workloads/watchers.h"
#include "workloads/workloads.h"

namespace quorate::bench {
namespace {

void request_grant(Operation& operation, uint64_t ttl) {
  operation.set(Method::kLeaseGrant, Operation::kAny);
  append_number(operation.request, 1, ttl);
}

uint64_t granted_id(std::string_view response) {
  const uint64_t id = number_of(response, 2);
  if (id == 0) throw WrongResponse("a grant returned no lease");
  return id;
}

// Grants a lease, then hands it to `use`, which may follow up.
class Grants final : public Workload {
 public:
  std::function<uint64_t()> ttl;
  std::function<void(Operation&, uint64_t id)> use;

  std::vector<std::string> kinds() const override { return {"lease grant"}; }
  void next(Operation& operation) override { request_grant(operation, ttl()); }
  void check(Operation& operation, std::string_view response) override {
    if (operation.method == Method::kLeaseGrant) use(operation, granted_id(response));
  }
};

class KeepAlive final : public Workload {
 public:
  explicit KeepAlive(const Arguments& arguments) : count_(arguments.number("clients")) {}

  std::vector<std::string> kinds() const override { return {"keep-alive"}; }

  void start(Session& session, Recorder&) override {
    Grants grants;
    grants.ttl = [] { return 100; };
    grants.use = [&](Operation&, uint64_t id) { leases_.push_back(id); };
    run_or_fail(session, grants, {.clients = std::min<uint64_t>(count_, 100), .total = count_});
  }

  void next(Operation& operation) override {
    operation.set(Method::kLeaseKeepAlive, Operation::kAny);
    operation.key = leases_[operation.number % leases_.size()];
    append_number(operation.request, 1, operation.key);
  }

  void check(Operation& operation, std::string_view response) override {
    if (number_of(response, 2) != operation.key)
      throw WrongResponse("a keep-alive answered for another lease");
    if (number_of(response, 3) == 0) throw WrongResponse("a lease that was kept alive has expired");
  }

 private:
  const uint64_t count_;
  std::vector<uint64_t> leases_;
};

// Leases with one key each expire together, while puts go on at a fixed rate. A TTL is in whole seconds, so
// each lease gets the TTL that ends in the second after `first_deadline_`.
class Expiry final : public Workload {
 public:
  explicit Expiry(const Arguments& arguments)
      : leased_(arguments.text("prefix") + "leased/", 10, arguments.number("leases"), 64, 0),
        sample_(arguments.text("prefix") + "sample/", 10, std::min<uint64_t>(leased_.keys(), 4000), 64, 0),
        other_(arguments.text("prefix") + "other/", 8, 1000, arguments.number("val-size"),
               arguments.number("seed")),
        rate_(arguments.number("rate")),
        baseline_(arguments.duration("baseline")),
        wait_(arguments.duration("wait")) {}

  std::vector<std::string> kinds() const override { return {"put before", "put meanwhile"}; }
  void adjust(LoadShape& shape) const override { shape.rate = rate_; }
  void preload(Session&, bool show_progress) override { show_progress_ = show_progress; }

  void start(Session& session, Recorder& recorder) override {
    // Servers raise a TTL below 2 s to their minimum.
    const uint64_t margin = std::max(baseline_, 2 * kSecond);
    const uint64_t estimate = estimate_ns(session);
    first_deadline_ = now_ns() + 2 * estimate + margin + kSecond;
    grant(session, leased_, [&] {
      const uint64_t now = now_ns();
      if (now + 2 * kSecond > first_deadline_)
        throw Failure("granting the leases took over twice as long as estimated; raise --baseline");
      return (first_deadline_ - now + kSecond - 1) / kSecond;
    });
    if (show_progress_)
      fprintf(stderr, "the leases expire in %.0f s\n", to_seconds(first_deadline_) - to_seconds(now_ns()));
    watchers_.on_event = [this, &recorder](const KeyValue&, uint64_t now) {
      if (now + kSecond / 10 < first_deadline_) recorder.add_error("a lease expired early", 1);
      last_event_ = now;
    };
    watchers_.open(session, session.connect(), recorder,
                   {Watchers::request(leased_.prefix(), leased_.end(), false)});
    watchers_.wait_until_created(session);
    while (now_ns() + baseline_ < first_deadline_) session.poll(first_deadline_ - baseline_);
  }

  void next(Operation& operation) override {
    operation.kind = operation.due < first_deadline_ ? kBefore : kMeanwhile;
    operation.set(Method::kPut, Operation::kNewer);
    other_.append_put(operation.request, operation.number % other_.keys());
    count_put(other_.entry_size());
  }

  void count_waiting(Result& result, uint64_t due, uint64_t waited, uint64_t requests) const override {
    result.latency.add(waited, requests);
    result.kinds[due < first_deadline_ ? kBefore : kMeanwhile].latency.add(waited, requests);
  }

  bool finished(uint64_t now) const override { return all_gone() || now > first_deadline_ + wait_; }

  void finish(Session&, Result& result) override {
    watchers_.check_total(leased_.keys(), result);
    const double seconds =
        to_seconds(std::max(all_gone() ? last_event_ : now_ns(), first_deadline_ + 1) - first_deadline_);
    const double before = result.kinds[kBefore].latency.quantile(0.99);
    const double meanwhile = result.kinds[kMeanwhile].latency.quantile(0.99);
    std::vector<Figure>& figures = result.figures;
    if (all_gone()) figures.push_back({"all_gone_s", "All gone, s after the first deadline", seconds});
    figures.push_back({"expired_per_s", "Leases expired per second", watchers_.events() / seconds});
    figures.push_back(
        {"leases_left", "Leases left", static_cast<double>(leased_.keys()) - watchers_.events()});
    figures.push_back({"put_p99_before_ms", "Put p99 before, ms", before / 1e6});
    figures.push_back({"put_p99_meanwhile_ms", "Put p99 meanwhile, ms", meanwhile / 1e6});
    if (before > 0) figures.push_back({"put_p99_growth", "Put p99 meanwhile / before", meanwhile / before});
  }

 private:
  enum Kind { kBefore, kMeanwhile };

  bool all_gone() const { return watchers_.events() >= leased_.keys(); }

  // Grants leases and puts a key with each.
  void grant(Session& session, Dataset& keys, const std::function<uint64_t()>& ttl) {
    Grants grants;
    grants.ttl = ttl;
    grants.use = [&](Operation& operation, uint64_t id) {
      operation.follow_up(Method::kPut, Operation::kNewer);
      keys.append_put(operation.request, operation.number);
      append_number(operation.request, 3, id);
      count_put(keys.entry_size());
    };
    run_or_fail(
        session, grants,
        {.connections = 4, .clients = 400, .total = keys.keys(), .progress = show_progress_ ? "grants" : ""});
  }

  // How long granting will take, from a sample of leases that outlast the run.
  uint64_t estimate_ns(Session& session) {
    const uint64_t began = now_ns();
    grant(session, sample_, [] { return 3600; });
    return (now_ns() - began) / sample_.keys() * leased_.keys();
  }

  Dataset leased_, sample_, other_;
  const uint64_t rate_, baseline_, wait_;
  Watchers watchers_;
  bool show_progress_ = false;
  uint64_t first_deadline_ = 0, last_event_ = 0;
};

}  // namespace

std::vector<Command> lease_commands() {
  return {
      {"lease-keepalive", "", "Keep a lease per client alive", 0, 0, with_pace({}),
       [](const Arguments& arguments) { return std::make_unique<KeepAlive>(arguments); }},
      {"lease-expiry",
       "",
       "Let many leases expire within one second, and measure puts before and meanwhile",
       0,
       0,
       {{"leases", Flag::kPositive, "100000", "Leases, each with one key"},
        {"rate", Flag::kPositive, "1000", "Puts per second, in an open loop"},
        {"baseline", Flag::kDuration, "3s", "How long the puts run before the first deadline"},
        {"wait", Flag::kDuration, "10s", "Stop this long after it, even if leases are left"},
        value_size_flag("256"),
        prefix_flag("lease-expiry")},
       [](const Arguments& arguments) { return std::make_unique<Expiry>(arguments); }},
  };
}

}  // namespace quorate::bench
