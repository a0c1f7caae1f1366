#include "workloads/ycsb.h"

#include <array>
#include <charconv>
#include <set>

#include "workloads/data.h"

namespace quorate::bench {
namespace {

class Ycsb final : public Workload {
 public:
  explicit Ycsb(const Arguments& arguments)
      : mix_(mix_of(arguments.operands[0])),
        data_(arguments.text("prefix"), arguments.number("key-size"), arguments.number("keys"),
              arguments.number("val-size"), arguments.number("seed")),
        digits_(std::min<uint64_t>(16, arguments.number("key-size"))),
        // YCSB leaves room for twice the expected inserts, so that they do not move the popular keys.
        chooser_(mix_.latest,
                 data_.keys() + 1 + (mix_.other == kInsert ? arguments.number("total") / 10 : 0)),
        random_(~arguments.number("seed")),
        serializable_(arguments.choice("consistency", "l", "s")),
        preload_(arguments.on("preload")),
        next_insert_(data_.keys()) {
    if (arguments.number("key-size") < 10) throw UsageError("ycsb needs --key-size=10 or more");
  }

  std::vector<std::string> kinds() const override {
    return {"read", "update", "insert", "scan", "read-modify-write"};
  }

  void preload(Session& session, bool show_progress) override {
    for (uint64_t record = 0; mix_.common == kScan && record < data_.keys(); ++record)
      loaded_.push_back(key_of(record));
    std::ranges::sort(loaded_);
    loaded_.erase(std::unique(loaded_.begin(), loaded_.end()), loaded_.end());
    const auto make = [this](std::string& put, uint64_t record) { append_put(put, record); };
    if (preload_) Preload{data_.keys(), data_.entry_size(), make, {}}.run(session, show_progress);
  }

  void next(Operation& operation) override {
    operation.kind = random_.below(100) < mix_.percent ? mix_.common : mix_.other;
    // Only keys whose insert was acknowledged are read.
    const uint64_t present = inserting_.empty() ? next_insert_ : *inserting_.begin();
    operation.key = chooser_.next(random_, present);
    if (operation.kind == kInsert) inserting_.insert(operation.key = next_insert_++);
    if (operation.kind == kInsert || operation.kind == kUpdate) {
      operation.set(Method::kPut, Operation::kNewer);
      return append_put(operation.request, operation.key);
    }
    operation.set(Method::kRange, serializable_ ? Operation::kAny : Operation::kNotOlder);
    RangeRequest request{.serializable = serializable_};
    if (operation.kind == kScan) {
      request.limit = operation.count = 1 + random_.below(100);
      // A near end spares the server from counting all later keys.
      const size_t end =
          std::ranges::lower_bound(loaded_, key_of(operation.key)) - loaded_.begin() + operation.count;
      request.end = scan_end_ = end < loaded_.size() ? data_.key(loaded_[end]) : data_.end();
    }
    request.key = data_.key(key_of(operation.key));
    request.append_to(operation.request);
  }

  void check(Operation& operation, std::string_view response) override {
    if (operation.kind == kInsert) inserting_.erase(operation.key);
    if (operation.method != Method::kRange) return;
    // A follower may not have applied a recent insert yet.
    if (serializable_ && operation.key >= data_.keys()) return;
    if (operation.kind == kScan) return check_scan(operation, response);
    if (data_.check_range(response, key_of(operation.key), 1).returned != 1)
      throw WrongResponse("a range returned too many keys");
    if (operation.kind != kReadModifyWrite) return;
    operation.follow_up(Method::kPut, Operation::kNewer);
    append_put(operation.request, operation.key);
  }

 private:
  enum Kind { kRead, kUpdate, kInsert, kScan, kReadModifyWrite };
  struct Mix {
    uint64_t percent;  // of the common kind
    Kind common, other;
    bool latest = false;
  };

  static Mix mix_of(const std::string& name) {
    constexpr std::array<Mix, 6> kMixes = {{{50, kRead, kUpdate},
                                            {95, kRead, kUpdate},
                                            {100, kRead, kRead},
                                            {95, kRead, kInsert, true},
                                            {95, kScan, kInsert},
                                            {50, kRead, kReadModifyWrite}}};
    const size_t index =
        name.size() == 1 ? std::string_view("abcdefABCDEF").find(name[0]) : std::string::npos;
    if (index == std::string::npos)
      throw UsageError(format("the YCSB mixes are A to F, not '%s'", name.c_str()));
    return kMixes[index % 6];
  }

  uint64_t key_of(uint64_t record) const { return ycsb_hash(record) & (UINT64_MAX >> (64 - 4 * digits_)); }

  // Inserted keys, also of earlier runs with other sizes, may lie between the loaded ones, of which none may
  // be missing.
  void check_scan(const Operation& operation, std::string_view response) {
    uint64_t lowest = key_of(operation.key);
    data_.check_range(response, lowest, 1);
    auto expected = std::ranges::lower_bound(loaded_, lowest);
    const RangeSummary summary = read_range(response, [&](const KeyValue& entry) {
      uint64_t key = 0;
      std::from_chars(entry.key.end() - std::min(digits_, entry.key.size()), entry.key.end(), key, 16);
      if (entry.key != data_.key(key)) return;
      if (key < lowest || (expected != loaded_.end() && key > *expected))
        throw WrongResponse("a scan skipped or repeated a key");
      if (expected != loaded_.end() && key == *expected) data_.check_entry(entry, *expected++);
      lowest = key + 1;
    });
    if (summary.returned > operation.count ||
        (summary.returned < operation.count && expected != loaded_.end()))
      throw WrongResponse("a scan has the wrong length");
  }

  void append_put(std::string& out, uint64_t record) {
    data_.append_put(out, key_of(record));
    count_put(data_.entry_size());
  }

  const Mix mix_;
  Dataset data_;
  const size_t digits_;
  RecordChooser chooser_;
  Random random_;
  const bool serializable_, preload_;
  uint64_t next_insert_;
  std::set<uint64_t> inserting_;
  std::vector<uint64_t> loaded_;  // the sorted keys, for scans
  std::string scan_end_;
};

}  // namespace

uint64_t ycsb_hash(uint64_t number) {
  uint64_t hash = 0xcbf29ce484222325;
  for (int shift = 0; shift < 64; shift += 8) hash = (hash ^ (number >> shift & 0xff)) * 0x100000001b3;
  return hash >> 63 != 0 ? 0 - hash : hash;
}

uint64_t RecordChooser::next(Random& random, uint64_t present) {
  if (present == 1) return 0;
  if (is_latest_) return present - 1 - zipfian_rank(random, present - 1);
  for (;;) {
    const uint64_t record = ycsb_hash(zipfian_rank(random, 10'000'000'000)) % slots_;
    if (record < present) return record;
  }
}

// The method of Gray and others (SIGMOD 1994).
uint64_t RecordChooser::zipfian_rank(Random& random, uint64_t items) {
  constexpr double kTheta = 0.99;
  constexpr uint64_t kExact = 1000;  // beyond it, the integral is as good as the sum
  const double zeta_of_two = 1 + std::pow(0.5, kTheta);
  if (items != items_) {
    while (items_ < std::min(items, kExact)) zeta_ += std::pow(++items_, -kTheta);
    zeta_ += (std::pow(items + 0.5, 1 - kTheta) - std::pow(items_ + 0.5, 1 - kTheta)) / (1 - kTheta);
    items_ = items;
    if (items > 2) eta_ = (1 - std::pow(2.0 / items, 1 - kTheta)) / (1 - zeta_of_two / zeta_);
  }
  const double u = random.fraction();
  if (u * zeta_ < zeta_of_two) return u * zeta_ < 1 ? 0 : 1;
  return std::min<uint64_t>(items - 1, items * std::pow(eta_ * u - eta_ + 1, 1 / (1 - kTheta)));
}

std::unique_ptr<Workload> make_ycsb(const Arguments& arguments) { return std::make_unique<Ycsb>(arguments); }

}  // namespace quorate::bench
