// Limits on what single clients may ask of one member (docs/operate/load.md). The host reads them from a
// file.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace quorate {

// Each caller that matches has this allowance for itself.
struct CallerLimit {
  enum class Subject : uint8_t { kUser, kRole, kAddress };
  static constexpr std::string_view kAnyUser = "*";

  Subject subject = Subject::kUser;
  std::string name;
  // Per second. Absent: not limited. 0: nothing is allowed.
  std::optional<double> reads, writes, bytes;
  std::optional<uint64_t> watches;  // open at a time
  bool enforce = true;              // false: a caller that exceeds it is only reported
};

// For all keys that begin with `prefix`, whoever writes them.
struct PrefixQuota {
  static constexpr size_t kMaxCount = 256, kMaxPrefixBytes = 256;

  std::string prefix;
  std::optional<uint64_t> size, keys;  // bytes with history, and live keys. Absent: not limited
  bool enforce = true;                 // false: it is only reported
  std::string name{};                  // stands for the prefix in metrics. Empty: its position, from 1
};

struct CallerLimits {
  std::vector<CallerLimit> limits;
  // The index of the limit for a client's address, which has no port. Called on the node's loop. May be
  // empty.
  std::function<std::optional<size_t>(std::string_view address)> find_address;
  // The same among the limits that are enforced.
  std::function<std::optional<size_t>(std::string_view address)> find_enforced_address;
  std::vector<PrefixQuota> quotas;    // no prefix is empty or begins with another
  std::vector<std::string> warnings;  // about the file, for the log
};

}  // namespace quorate
