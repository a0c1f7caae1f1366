// The merged permissions of callers with many roles, so that a check does not look at each role.
//
// The result is the same with or without the cache. Roles are merged only once checking them one by one has
// cost as much as merging does, so frequent changes add at most a constant factor. A caller's largest roles
// are not copied, since many callers may share them.
//
// [loop] Owned by the AuthStore, which reports each change of a role or of a user's roles.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "auth/role.h"

namespace quorate::auth {

// The union of what some roles allow.
struct Grants {
  void add(const Role::Keys& keys) {
    read.add(keys.read);
    write.add(keys.write);
  }

  bool root = false;
  KeySetUnion read;
  KeySetUnion write;
};

class GrantCache {
 public:
  using Roles = std::map<std::string, Role, std::less<>>;
  using Names = std::vector<std::string>;

  static constexpr size_t kMaxSets = 4;           // in merged Grants; so few roles are not cached
  static constexpr size_t kMaxBytes = 16u << 20;  // estimated; further callers are checked role by role

  // Borrows `roles`.
  explicit GrantCache(const Roles& roles) : roles_(roles) {}
  GrantCache(const GrantCache&) = delete;
  GrantCache& operator=(const GrantCache&) = delete;

  // The result is valid until the next call of the cache or change of a role. Unknown roles allow nothing.
  Grants of_user(const std::string& user, const Names& roles);
  Grants of_groups(const Names& groups);

  void forget_user(std::string_view user);
  void forget_role(std::string_view role);
  void clear();

 private:
  struct Entry {
    Names names;                     // sorted
    std::vector<const Role*> roles;  // the largest first
    size_t checks_until_merge = 0;
    size_t bytes = 0;  // once it is merged
    std::optional<Role::Keys> merged;
  };

  template <typename Entries>
  Grants look_up(Entries& entries, const typename Entries::key_type& key, const Names& names);
  Entry make_entry(const Names& names) const;
  static Grants use(Entry& entry);
  Grants uncached(const Names& names) const;

  const Roles& roles_;
  std::map<std::string, Entry, std::less<>> users_;
  std::map<Names, Entry> groups_;
  size_t bytes_ = 0;
  size_t misses_ = 0;  // for lack of memory
};

}  // namespace quorate::auth
