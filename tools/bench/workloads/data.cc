#include "workloads/data.h"

#include <cstring>
#include "tools/common/hex.h"
#include "workloads/kubernetes_objects.h"

namespace quorate::bench {
namespace {

// Values are cut from a pool that is larger than the window of a block compressor.
constexpr size_t kPoolSize = 4 << 20;

class PreloadWorkload final : public Workload {
 public:
  // Within etcd's default limits: 128 operations and 1.5 MiB.
  explicit PreloadWorkload(const Preload& preload)
      : preload_(preload), batch_(std::clamp<size_t>((512 << 10) / (preload.entry_size + 1), 1, 128)) {}

  uint64_t transactions() const { return (preload_.count + batch_ - 1) / batch_; }
  std::vector<std::string> kinds() const override { return {"preload"}; }

  void next(Operation& operation) override {
    operation.set(Method::kTxn, Operation::kNewer);
    operation.key = operation.number * batch_;
    operation.count = std::min(batch_, preload_.count - operation.key);
    for (uint64_t i = 0; i < operation.count; ++i) {
      put_.clear();
      preload_.make(put_, operation.key + i);
      append_txn_op(operation.request, kTxnPut, put_);
    }
  }

  void check(Operation& operation, std::string_view response) override {
    check_txn(response, operation.count);
    if (preload_.written) preload_.written(operation.key, operation.count, revision_of(response));
  }

 private:
  const Preload& preload_;
  const uint64_t batch_;
  std::string put_;
};

}  // namespace

std::vector<uint64_t> shuffled(uint64_t count, Random& random) {
  std::vector<uint64_t> numbers(count);
  for (uint64_t i = 0; i < count; ++i) {
    numbers[i] = i;
    std::swap(numbers[i], numbers[random.below(i + 1)]);
  }
  return numbers;
}

void Preload::run(Session& session, bool show_progress) const {
  PreloadWorkload workload(*this);
  if (count == 0) return;
  run_or_fail(session, workload,
              {.connections = 4,
               .clients = 16,
               .total = workload.transactions(),
               .progress = show_progress ? "preload transactions" : ""});
}

Dataset::Dataset(std::string prefix, size_t key_size, uint64_t keys, size_t value_size, uint64_t seed)
    : prefix_(std::move(prefix)),
      end_(prefix_end(prefix_)),
      keys_(keys),
      value_size_(value_size),
      key_(prefix_ + std::string(key_size, '0')),
      random_(seed) {
  const size_t digits = std::max<size_t>(1, (std::bit_width(keys - 1) + 3) / 4);
  if (key_size < digits) throw UsageError(format("%lu keys need --key-size=%zu or more", keys, digits));
  pool_.resize((kPoolSize + value_size + 7) / 8 * 8);
  for (size_t i = 0; i < pool_.size(); i += 8) {
    const uint64_t bytes = random_.next();
    memcpy(pool_.data() + i, &bytes, 8);
  }
}

void Dataset::use_pod_values() {
  constexpr uint64_t kPodSize = 4000;
  for (pool_.clear(); pool_.size() < kPoolSize + value_size_;)
    pod_template("default", application_name(random_), kPodSize, random_).append_to(pool_, random_);
}

std::string_view Dataset::key(uint64_t number) {
  const size_t stop = key_.size() - std::min<size_t>(16, key_.size() - prefix_.size());
  for (size_t i = key_.size(); i > stop; number >>= 4) key_[--i] = tools::hex_digit(number);
  return key_;
}

void Dataset::append_put(std::string& out, uint64_t number, uint64_t stamp) {
  append_bytes(out, 1, key(number));
  append_bytes(out, 2, std::string_view(pool_).substr(random_.below(kPoolSize), value_size_));
  memcpy(out.data() + out.size() - value_size_, &stamp, std::min(sizeof stamp, value_size_));
}

// Reads only the first bytes of each value, so that a large page costs little more than receiving it.
void Dataset::check_entry(const KeyValue& entry, uint64_t number) {
  const uint64_t stamp = scramble(number);
  if (entry.key != key(number)) throw WrongResponse("a range returned a wrong key");
  if (entry.value.size() != value_size_ ||
      !entry.value.starts_with({reinterpret_cast<const char*>(&stamp), std::min(sizeof stamp, value_size_)}))
    throw WrongResponse("a range returned a wrong value");
}

RangeSummary Dataset::check_range(std::string_view response, uint64_t first, uint64_t expected,
                                  bool is_chunk) {
  uint64_t number = first;
  const RangeSummary summary = read_range(response, [&](const KeyValue& entry) {
    if (number - first < expected) check_entry(entry, number++);
  });
  if (is_chunk && summary.count == 0 && summary.returned < expected) return summary;
  if (summary.returned < expected || summary.count < summary.returned)
    throw WrongResponse("a range lacks keys");
  return summary;
}

void Dataset::preload(Session& session, Workload& owner, bool show_progress) {
  const auto make = [&](std::string& put, uint64_t number) {
    append_put(put, number);
    owner.count_put(entry_size());
  };
  Preload{keys_, entry_size(), make, {}}.run(session, show_progress);
}

}  // namespace quorate::bench
