#include "tools/check/storage/history.h"

namespace quorate::check {

using plugin::WriteKind;

History::History(uint64_t seed, uint64_t batches, bool delete_range) {
  std::mt19937_64 random(seed);
  for (uint64_t number = 1; number <= batches; ++number) {
    Batch& batch = batches_.emplace_back(make_batch(seed, number, delete_range, random() % 16 == 0 ? 20 : 1));
    for (uint64_t n = random() % 6; n > 0; --n) {
      const bool deletes = random() % 3 == 0;
      const std::string value(deletes ? 0 : random() % 3, static_cast<char>(number));
      const auto keyspace = static_cast<uint32_t>(random() % kKeyspaces);
      batch.insert(batch.end() - 1,
                   {deletes ? WriteKind::kDelete : WriteKind::kPut, keyspace, awkward_key(random), value});
    }
  }
  for (uint64_t number = 1; number <= batches; ++number) {
    for (const Change& change : batch(number)) {
      auto& keys = versions_[change.keyspace];
      if (change.kind != WriteKind::kDeleteRange) {
        keys[change.key][number] = change.kind == WriteKind::kPut ? &change.value : nullptr;
        continue;
      }
      for (auto at = keys.lower_bound(change.key); at != keys.end() && at->first < change.value; ++at)
        at->second[number] = nullptr;
    }
  }
  for (uint32_t i = 0; i < kKeyspaces; ++i)
    for (const auto& entry : versions_[i]) keys_[i].push_back(entry.first);
}

const std::string* History::value(uint64_t n, uint32_t keyspace, const std::string& key) const {
  const auto found = versions_[keyspace].find(key);
  if (found == versions_[keyspace].end()) return nullptr;
  const auto later = found->second.upper_bound(n);
  return later == found->second.begin() ? nullptr : std::prev(later)->second;
}

Model::Map History::keyspace(uint64_t n, uint32_t keyspace) const {
  Model::Map map;
  for (const auto& [key, versions] : versions_[keyspace]) {
    const auto later = versions.upper_bound(n);
    if (later != versions.begin() && std::prev(later)->second != nullptr)
      map.emplace_hint(map.end(), key, *std::prev(later)->second);
  }
  return map;
}

const std::string& History::any_key(uint32_t keyspace, std::mt19937_64& random) const {
  return keys_[keyspace][random() % keys_[keyspace].size()];
}

uint64_t History::require_prefix(Subject* subject, uint64_t least, uint64_t most) const {
  return check_prefix(subject, least, most, [this](uint64_t n) {
    Model model;
    for (uint32_t i = 0; i < kKeyspaces; ++i) model.set(i, keyspace(n, i));
    return model;
  });
}

}  // namespace quorate::check
