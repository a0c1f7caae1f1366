// Numbered keys with values that can be checked, and how to write many of them quickly.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "client/proto.h"
#include "driver.h"

namespace quorate::bench {

// A key is a prefix and its number in hexadecimal, so keys sort by number. A value
// starts with a hash of the key's number.
class Dataset {
 public:
  // `key_size` does not include the prefix. Throws UsageError if it cannot hold `keys` numbers.
  Dataset(std::string prefix, size_t key_size, uint64_t keys, size_t value_size, uint64_t seed);

  // Values are incompressible until this call, and then are cut from the text of pods.
  void use_pod_values();

  const std::string& prefix() const { return prefix_; }
  const std::string& end() const { return end_; }
  uint64_t keys() const { return keys_; }
  size_t entry_size() const { return key_.size() + value_size_; }

  // Valid until the next call of any method.
  std::string_view key(uint64_t number);
  // Appends a PutRequest. `stamp` replaces the first 8 bytes of the value.
  void append_put(std::string& out, uint64_t number) { append_put(out, number, scramble(number)); }
  void append_put(std::string& out, uint64_t number, uint64_t stamp);
  // Checks a RangeResponse that must start with the `expected` keys from `first` on. Throws WrongResponse.
  // A chunk of a stream may have fewer, unless it has the count, and so is the last.
  RangeSummary check_range(std::string_view response, uint64_t first, uint64_t expected,
                           bool is_chunk = false);
  void check_entry(const KeyValue& entry, uint64_t number);
  // Writes all keys.
  void preload(Session& session, Workload& owner, bool show_progress);

 private:
  const std::string prefix_, end_;
  const uint64_t keys_;
  const size_t value_size_;
  std::string key_, pool_;
  Random random_;
};

// The numbers below `count`, in random order.
std::vector<uint64_t> shuffled(uint64_t count, Random& random);

// Writes `count` entries of about `entry_size` bytes in large transactions. `make` appends the PutRequest of
// an entry; `written` learns the revision of the entries from `first` on.
struct Preload {
  uint64_t count = 0;
  size_t entry_size = 0;
  std::function<void(std::string& put, uint64_t number)> make;
  std::function<void(uint64_t first, uint64_t count, uint64_t revision)> written;

  void run(Session& session, bool show_progress) const;
};

}  // namespace quorate::bench
