// A role: its permissions, the keys that they allow, and its state record.
//
// The record is the only copy of the permissions. A grant splices one permission into it and encodes nothing
// else, because a role may have many thousands.
//
// [loop]
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/messages.h"
#include "auth/key_set.h"

namespace quorate::auth {

class Role {
 public:
  struct Keys {
    KeySet read;
    KeySet write;
  };

  explicit Role(std::string_view name);

  // etcd's authpb.Role.
  const std::string& record() const { return record_; }
  // The permissions, sorted by key. The views are valid until the next change.
  size_t size() const { return offsets_.size(); }
  api::Permission permission(size_t i) const;
  // The bytes of all keys and range ends.
  size_t key_bytes() const { return key_bytes_; }
  // Valid until the next change.
  const Keys& keys() const;
  // Adds the keys that it allows to those of other roles.
  void add_to(Keys* keys) const;

  bool has(std::string_view key, std::string_view range_end) const;
  // Adds the permission, or changes the type of the one with the same range. It must not point into the role.
  void grant(const api::Permission& wanted);
  // Adds a permission of a stored record, in that record's order.
  void append(const api::Permission& stored) { insert(size(), stored); }
  // False: the role has no permission with this range.
  bool revoke(std::string_view key, std::string_view range_end);

 private:
  // The position of the permission with this range, or else the one at which it belongs.
  size_t position_of(std::string_view key, std::string_view range_end) const;
  bool is_at(size_t i, std::string_view key, std::string_view range_end) const;
  size_t offset_of(size_t i) const { return i < size() ? offsets_[i] : record_.size(); }
  void insert(size_t i, const api::Permission& added);
  void erase(size_t i);

  std::string record_;
  std::vector<uint32_t> offsets_;  // of each permission's field in the record
  size_t key_bytes_ = 0;
  mutable std::optional<Keys> keys_;  // built on first use
};

}  // namespace quorate::auth
