// The commands lease-keepalive and lease-expiry.
#include "data.h"
#include "watchers.h"
#include "workloads.h"

namespace quorate::bench {
namespace {

void request_grant(Operation& operation, uint64_t ttl) {
  operation.set(Method::kLeaseGrant, Operation::kAny);
  append_number(operation.request, 1, ttl);
}

uint64_t granted_id(std::string_view response) {
  const uint64_t id = number_of(response, 2);
  if (id == 0) throw WrongAnswer("a grant returned no lease");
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
    if (number_of(response, 2) != operation.key) throw WrongAnswer("a keep-alive answered for another lease");
    if (number_of(response, 3) == 0) throw WrongAnswer("a lease that was kept alive has expired");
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
        other_(arguments.text("prefix") + "other/", 8, 1000, arguments.number("val-size"),
               arguments.number("seed")),
        rate_(arguments.number("rate")),
        baseline_(arguments.duration("baseline")),
        wait_(arguments.duration("wait")) {}

  std::vector<std::string> kinds() const override { return {"put before", "put meanwhile"}; }
  void adjust(LoadShape& shape) const override { shape.rate = rate_; }

  void start(Session& session, Recorder& recorder) override {
    // Servers raise shorter TTLs to their minimum.
    const uint64_t margin = std::max(baseline_, 2 * kSecond);
    first_deadline_ = to_ns(2 * estimate_seconds(session)) + now_ns() + margin + kSecond;
    Grants grants;
    grants.ttl = [&] {
      const uint64_t now = now_ns();
      if (now + margin > first_deadline_)
        throw Failure("granting the leases took over twice as long as estimated; raise --baseline");
      return (first_deadline_ - now + kSecond - 1) / kSecond;
    };
    grants.use = [&](Operation& operation, uint64_t id) {
      operation.follow_up(Method::kPut, Operation::kNewer);
      leased_.append_put(operation.request, operation.number);
      append_number(operation.request, 3, id);
      count_put(leased_.entry_size());
    };
    run_or_fail(session, grants, granting(leased_.keys()));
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

  static LoadShape granting(uint64_t total) { return {.connections = 4, .clients = 400, .total = total}; }
  bool all_gone() const { return watchers_.events() >= leased_.keys(); }

  // For granting all leases and putting their keys. A revocation stands in for the put.
  double estimate_seconds(Session& session) const {
    Grants grants;
    grants.ttl = [] { return 100; };
    grants.use = [](Operation& operation, uint64_t id) {
      operation.follow_up(Method::kLeaseRevoke, Operation::kAny);
      append_number(operation.request, 1, id);
    };
    const uint64_t sample = std::min<uint64_t>(leased_.keys(), 5000), began = now_ns();
    run_or_fail(session, grants, granting(sample));
    return to_seconds(now_ns() - began) * leased_.keys() / sample;
  }

  Dataset leased_, other_;
  const uint64_t rate_, baseline_, wait_;
  Watchers watchers_;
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
