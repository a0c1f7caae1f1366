// What each RPC needs, and whether an identity has it. One table lists every method; a request is first
// expanded into everything that it may touch, and only that is checked.
//
// Both functions depend on the request and the replicated state alone, so applying an entry uses them, too.
#pragma once

#include <boost/container/small_vector.hpp>
#include <optional>
#include <string_view>

#include "api/method.h"
#include "auth/auth_store.h"
#include "auth/built_in_roles.h"
#include "auth/identity.h"
#include "lease/lessor.h"
#include "wire/codec.h"

namespace quorate::auth {

enum class Level : uint8_t {
  kPublic,  // no identity
  kUser,    // any identity, with permissions for the keys and leases that the request touches
  kRoot,    // the role root, or one of Access::roles
};

// The least that a request of this method needs.
Level level_of(api::MethodId method);

// Views point into the request.
struct Access {
  // The same permission as for each key that is attached to the lease.
  struct Lease {
    int64_t id;
    bool write;
  };
  Level level = Level::kRoot;
  // Each of these built-in roles is enough, whatever the level. With `roles_need_keys`, its holder also needs
  // the permissions for `keys`.
  RoleSet roles = kNoRole;
  bool roles_need_keys = false;
  boost::container::small_vector<KeyAccess, 2> keys;
  boost::container::small_vector<Lease, 1> leases;
  bool reads_all_leases = false;
  // The user and the role that an Auth request names.
  std::string_view user, role;
  // In spite of kRoot, that user may ask, or a user who has that role.
  bool allows_subject = false;
};

// For a stream, `request` is one of its messages. A request that does not decode must be refused.
wire::DecodeError expand(api::MethodId method, std::string_view request, wire::Arena& arena, Access* out);

// Adds the keys that are attached to its leases to `access->keys`. They are valid until the next entry is
// applied.
void add_lease_keys(const lease::Lessor& lessor, Access* access);

// The identity in the entries that a member proposes for no client. If authentication is enabled before such
// an entry is checked, it fails, and must be proposed again.
std::string system_identity(const AuthStore& store);

// False: the principal's token belongs to a password that was changed since, or to a user that was deleted.
bool has_current_password(const AuthStore& store, const Principal& principal);
// The same, but also true if that password is known to have been set again.
bool has_same_password(const AuthStore& store, const Identity& identity);

// A cluster user's roles, or an external user's groups. Valid until the next entry is applied.
const std::vector<std::string>& roles_of(const AuthStore& store, const Principal& principal);

// Why the access is denied, if it is. `identity` is null for an anonymous caller. REQUIRES: store.enabled().
std::optional<api::Error> check(const AuthStore& store, const lease::Lessor& lessor, const Identity* identity,
                                const Access& access);

}  // namespace quorate::auth
