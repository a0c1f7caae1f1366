#include "auth/grant_cache.h"

#include <algorithm>
#include <utility>

namespace quorate::auth {
namespace {

constexpr size_t kBorrowedRoles = GrantCache::kMaxSets - 1;
// A full cache starts again after so many misses, because its callers may be gone.
constexpr size_t kMaxCacheMisses = 100'000;

}  // namespace

template <typename Entries>
Grants GrantCache::look_up(Entries& entries, const typename Entries::key_type& key, const Names& names) {
  if (names.size() <= kMaxSets) return uncached(names);
  if (const auto at = entries.find(key); at != entries.end()) return use(at->second);
  if (bytes_ >= kMaxBytes) {
    if (++misses_ < kMaxCacheMisses) return uncached(names);
    clear();
  }
  // The last entry may exceed the limit, by less than its roles take themselves.
  Entry& entry = entries.emplace(key, make_entry(names)).first->second;
  bytes_ += entry.bytes;
  return use(entry);
}

Grants GrantCache::of_user(const std::string& user, const Names& roles) {
  return look_up(users_, user, roles);
}

Grants GrantCache::of_groups(const Names& groups) { return look_up(groups_, groups, groups); }

GrantCache::Entry GrantCache::make_entry(const Names& names) const {
  constexpr size_t kIntervalBytes = 112;
  constexpr size_t kLookupsPerMerge = 16;  // merging a permission takes as long as looking at so many roles
  Entry entry{.names = names, .bytes = sizeof(Entry)};
  std::sort(entry.names.begin(), entry.names.end());
  for (const std::string& name : names) {
    entry.bytes += 2 * (sizeof(std::string) + name.size());
    if (const auto role = roles_.find(name); role != roles_.end()) entry.roles.push_back(&role->second);
  }
  std::sort(entry.roles.begin(), entry.roles.end(),
            [](const Role* a, const Role* b) { return a->size() > b->size(); });
  size_t permissions = 0;
  for (size_t i = kBorrowedRoles; i < entry.roles.size(); ++i) {
    permissions += entry.roles[i]->size();
    entry.bytes += 2 * (kIntervalBytes * entry.roles[i]->size() + entry.roles[i]->key_bytes());
  }
  entry.checks_until_merge = kLookupsPerMerge * permissions / names.size();
  return entry;
}

Grants GrantCache::use(Entry& entry) {
  if (entry.checks_until_merge != 0) {
    --entry.checks_until_merge;
  } else if (entry.roles.size() > kMaxSets) {
    Role::Keys& merged = entry.merged.emplace();
    for (size_t i = kBorrowedRoles; i < entry.roles.size(); ++i) entry.roles[i]->add_to(&merged);
    entry.roles.resize(kBorrowedRoles);
  }
  Grants grants;
  if (entry.merged) grants.add(*entry.merged);
  for (const Role* role : entry.roles) grants.add(role->keys());
  return grants;
}

Grants GrantCache::uncached(const Names& names) const {
  Grants grants;
  for (const std::string& name : names) {
    if (const auto role = roles_.find(name); role != roles_.end()) grants.add(role->second.keys());
  }
  return grants;
}

void GrantCache::forget_user(std::string_view user) {
  const auto at = users_.find(user);
  if (at == users_.end()) return;
  bytes_ -= at->second.bytes;
  users_.erase(at);
}

void GrantCache::forget_role(std::string_view role) {
  const auto release = [&](const auto& item) {
    const Entry& entry = item.second;
    const bool is_stale = std::binary_search(entry.names.begin(), entry.names.end(), role);
    if (is_stale) bytes_ -= entry.bytes;
    return is_stale;
  };
  std::erase_if(users_, release);
  std::erase_if(groups_, release);
}

void GrantCache::clear() {
  users_.clear();
  groups_.clear();
  bytes_ = misses_ = 0;
}

}  // namespace quorate::auth
