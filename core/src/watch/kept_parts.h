// The encoded parts of large revisions that wait for their clients. Watchers of the same keys share a part,
// so that many of them neither use up the budget nor read it again for each piece.
//
// [loop] Internal to watch. It must outlive every reference.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <tuple>

#include "mvcc/store.h"

namespace quorate::watch {

class KeptParts {
 public:
  // The watcher's group and options, the size of all its events in the revision, and where the part begins.
  using Key = std::tuple<uintptr_t, int, uint64_t, mvcc::Revision>;
  struct Part {
    plugin::Buffer bytes;
    mvcc::Revision next;
  };
  using Ref = std::shared_ptr<const Part>;

  Ref find(const Key& key) const {
    const auto at = parts_.find(key);
    return at == parts_.end() ? nullptr : at->second.lock();
  }
  // Null: all parts together would exceed `max_bytes`. A single one may.
  Ref keep(const Key& key, const Part& part, uint64_t max_bytes) {
    if (Ref shared = find(key)) return shared->bytes.size() == part.bytes.size() ? shared : nullptr;
    if (bytes_ != 0 && bytes_ + part.bytes.size() > max_bytes) return nullptr;
    bytes_ += part.bytes.size();
    Ref kept(new Part(part), [this, key](const Part* dropped) {
      bytes_ -= dropped->bytes.size();
      parts_.erase(key);
      delete dropped;
    });
    parts_[key] = kept;
    return kept;
  }

 private:
  std::map<Key, std::weak_ptr<const Part>> parts_;
  uint64_t bytes_ = 0;
};

}  // namespace quorate::watch
