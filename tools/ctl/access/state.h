// The users and roles of a cluster or of a file. No I/O.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

namespace quorate::ctl::access_control {

// The name of a user and of a role. Neither is part of a State, although a user may hold that role.
inline constexpr char kRoot[] = "root";

// As in etcd's API: an empty `end` selects one key, and a zero byte all keys from `key` on.
struct Range {
  std::string key, end;
  bool is_empty() const { return key.empty() || (!end.empty() && !is_open() && end <= key); }
  bool is_open() const { return end == std::string_view("\0", 1); }
  auto operator<=>(const Range&) const = default;
};

// A set of two bits.
enum Allow : uint8_t { kNothing = 0, kRead = 1, kWrite = 2, kReadWrite = 3 };

struct Role {
  // Adds a permission as a server lists it. Those of one range are joined, and one without keys is dropped.
  void add(const Range& range, Allow allow);
  Allow allowed(const Range& range) const;

  std::map<Range, Allow> permissions;
  // The keys with which several of the server's permissions begin, or one that was dropped.
  std::set<std::string> shared_keys;
  bool operator==(const Role&) const = default;
};

struct State {
  std::map<std::string, Role> roles;
  std::map<std::string, std::set<std::string>> users;  // each with the names of its roles
  bool operator==(const State&) const = default;
};

}  // namespace quorate::ctl::access_control
