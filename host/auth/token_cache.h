// Tokens that a plugin has accepted, until they expire. The least recently used ones make room for new ones.
#pragma once

#include <list>
#include <unordered_map>

#include "quorate/auth.h"

namespace quorate::host {

// [loop]
class TokenCache {
 public:
  explicit TokenCache(size_t max_bytes) : max_bytes_(max_bytes) {}

  // Null: unknown or expired. Valid until the next call.
  const Principal* find(std::string_view token, uint64_t now_unix_s) {
    const auto found = index_.find(token);
    if (found == index_.end()) return nullptr;
    if (found->second->expires_unix_s <= now_unix_s) {
      erase(found->second);
      return nullptr;
    }
    entries_.splice(entries_.begin(), entries_, found->second);
    return &entries_.front().principal;
  }

  void insert(std::string_view token, const Principal& principal, uint64_t expires_unix_s) {
    if (const auto old = index_.find(token); old != index_.end()) erase(old->second);
    constexpr size_t kNodeBytes = 96;  // of the list and the index
    size_t bytes = sizeof(Entry) + kNodeBytes + token.size() + principal.name.size();
    for (const std::string& group : principal.groups) bytes += sizeof(std::string) + group.size();
    entries_.push_front({std::string(token), principal, expires_unix_s, bytes});
    index_.emplace(entries_.front().token, entries_.begin());
    bytes_ += bytes;
    while (bytes_ > max_bytes_) erase(std::prev(entries_.end()));
  }

 private:
  struct Entry {
    std::string token;
    Principal principal;
    uint64_t expires_unix_s;
    size_t bytes;
  };

  void erase(std::list<Entry>::iterator entry) {
    bytes_ -= entry->bytes;
    index_.erase(entry->token);
    entries_.erase(entry);
  }

  const size_t max_bytes_;
  size_t bytes_ = 0;
  std::list<Entry> entries_;  // the most recently used one first
  std::unordered_map<std::string_view, std::list<Entry>::iterator> index_;
};

}  // namespace quorate::host
