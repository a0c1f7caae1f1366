// Tokens that one plugin has refused within the last second, by their SHA-256. [loop]
#pragma once

#include <deque>
#include <map>
#include <string>

#include "quorate/plugin/base.h"

namespace quorate::host {

class RefusalCache {
 public:
  static constexpr size_t kMaxEntries = 4096;

  // Null: none. Valid until the next call.
  const plugin::Status* find(const std::string& digest, uint64_t now_ns) {
    while (!by_age_.empty() && by_age_.front().first <= now_ns) drop_oldest();
    const auto found = refusals_.find(digest);
    return found == refusals_.end() ? nullptr : &found->second;
  }

  // An outage is no refusal, and is ignored.
  void insert(const std::string& digest, const plugin::Status& why, uint64_t now_ns) {
    if (why.code() != plugin::Code::kInvalid && why.code() != plugin::Code::kNotFound) return;
    const auto [entry, is_new] =
        refusals_.try_emplace(digest, why.code(), std::string(why.text()).substr(0, 512));
    if (is_new) by_age_.emplace_back(now_ns + 1'000'000'000, entry);
    if (by_age_.size() > kMaxEntries) drop_oldest();
  }

 private:
  void drop_oldest() {
    refusals_.erase(by_age_.front().second);
    by_age_.pop_front();
  }

  using Refusals = std::map<std::string, plugin::Status>;
  Refusals refusals_;
  std::deque<std::pair<uint64_t, Refusals::iterator>> by_age_;  // with the expiry
};

}  // namespace quorate::host
