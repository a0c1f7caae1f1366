// The results of slow name look-ups. Whoever asked may have timed out meanwhile, and so would every retry
// that had to wait as long. Fast results are not kept, so a healthy resolver is never second-guessed.
// [serial]
#pragma once

#include <chrono>
#include <map>
#include <utility>

namespace quorate::host {

template <typename Key, typename Value>
class SlowResults {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::milliseconds kSlow{500};  // half of the shortest timeout of a dial
  static constexpr std::chrono::seconds kLifetime{60};
  static constexpr size_t kMaxEntries = 1024;

  // Replaces or removes the previous result.
  void record(const Key& key, Value value, Clock::time_point began, Clock::time_point now = Clock::now()) {
    std::erase_if(entries_,
                  [&](const auto& entry) { return entry.first == key || entry.second.expires <= now; });
    if (now - began >= kSlow && entries_.size() < kMaxEntries)
      entries_.emplace(key, Entry{std::move(value), now + kLifetime});
  }

  // Null, or valid until the next record().
  const Value* find(const Key& key, Clock::time_point now = Clock::now()) const {
    const auto at = entries_.find(key);
    return at != entries_.end() && now < at->second.expires ? &at->second.value : nullptr;
  }

 private:
  struct Entry {
    Value value;
    Clock::time_point expires;
  };
  std::map<Key, Entry> entries_;
};

}  // namespace quorate::host
