// Users, roles and permissions: part of the replicated state. Every change is a pure function of the log, and
// is written as state records (docs/formats.md). Rules and errors are etcd's.
//
// [loop]
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/errors.h"
#include "api/messages.h"
#include "auth/grant_cache.h"
#include "auth/role.h"
#include "quorate/auth.h"

namespace quorate::auth {

// The state records. Without any, authentication is disabled and the revision is 1.
inline constexpr std::string_view kRecordPrefix = "auth/";
inline constexpr std::string_view kEnabledRecord = "auth/enabled";    // "1"; absent: disabled
inline constexpr std::string_view kRevisionRecord = "auth/revision";  // decimal
inline constexpr std::string_view kUserRecord = "auth/user/";         // + name: etcd's authpb.User
inline constexpr std::string_view kRoleRecord = "auth/role/";         // + name: etcd's authpb.Role

inline constexpr std::string_view kRoot = "root";  // the user, and the role that may do everything
inline constexpr size_t kMaxNameBytes = 1024;      // of a user or a role

struct User {
  std::string password_hash;     // bcrypt
  uint64_t password_id = 0;      // password_id_of() that
  uint64_t password_series = 0;  // password_series_of() that
  bool no_password = false;
  std::vector<std::string> roles;  // sorted
};

// The kinds of change. The numbers are in the log; each is followed by etcd's request of that name.
enum class Change : uint8_t {
  kEnable = 1,
  kDisable = 2,
  kUserAdd = 3,  // with hashedPassword, never with password
  kUserDelete = 4,
  kUserChangePassword = 5,  // the same
  kUserGrantRole = 6,
  kUserRevokeRole = 7,
  kRoleAdd = 8,
  kRoleDelete = 9,
  kRoleGrantPermission = 10,
  kRoleRevokePermission = 11,
};

class AuthStore {
 public:
  // Writes a state record; an empty value deletes it.
  using WriteRecord = std::function<void(std::string_view key, std::string_view value)>;
  using Users = std::map<std::string, User, std::less<>>;
  using Roles = GrantCache::Roles;

  bool enabled() const { return enabled_; }
  uint64_t revision() const { return revision_; }
  // Grows with every change, also those that leave the revision alone. Local to this process.
  uint64_t generation() const { return generation_; }
  const Users& users() const { return users_; }
  const Roles& roles() const { return roles_; }
  const User* find_user(std::string_view name) const;

  // What the principal's roles allow, valid until the next call or change. Unknown roles allow nothing.
  Grants grants_of(const Principal& principal) const;
  // False if the changes after that generation have surely taken no permission or password from anybody, or
  // from this principal.
  bool may_have_revoked(uint64_t since) const { return revocation_.generation > since; }
  bool may_have_revoked(uint64_t since, const Principal& principal) const;
  // How the latest change may have taken a permission from the principal.
  enum class Loss { kNone, kRoleEdit, kOther };
  Loss latest_loss(const Principal& principal) const;

  // Applies a change. After an error nothing has changed.
  std::optional<api::RpcError> apply(Change change, std::string_view request, const WriteRecord& write);

  void clear();
  // Loads one record whose key begins with kRecordPrefix. False: it is malformed.
  bool restore(std::string_view key, std::string_view value);

 private:
  // The last change that may have taken a permission away. Without a user or a role, it concerns everybody.
  struct Revocation {
    uint64_t generation = 0;
    uint64_t previous = 0;           // the generation of the one before
    std::vector<std::string> users;  // sorted
    std::string role;
    bool is_role_edit = false;  // only the permissions of `role` have changed
  };
  // Called before the change raises the generation.
  void note_revocation(std::vector<std::string> users = {}, std::string_view role = {});
  void note_role_edit(std::string_view role);

  using Result = std::optional<api::Error>;
  Result enable(const WriteRecord& write);
  Result disable(const WriteRecord& write);
  Result change(const api::AuthUserAddRequest& request, const WriteRecord& write);
  Result change(const api::AuthUserDeleteRequest& request, const WriteRecord& write);
  Result change(const api::AuthUserChangePasswordRequest& request, const WriteRecord& write);
  Result change(const api::AuthUserGrantRoleRequest& request, const WriteRecord& write);
  Result change(const api::AuthUserRevokeRoleRequest& request, const WriteRecord& write);
  Result change(const api::AuthRoleAddRequest& request, const WriteRecord& write);
  Result change(const api::AuthRoleDeleteRequest& request, const WriteRecord& write);
  Result change(const api::AuthRoleGrantPermissionRequest& request, const WriteRecord& write);
  Result change(const api::AuthRoleRevokePermissionRequest& request, const WriteRecord& write);
  template <typename Request>
  std::optional<api::RpcError> decode_and_change(std::string_view bytes, const WriteRecord& write);
  Result commit(const WriteRecord& write);

  bool enabled_ = false;
  uint64_t revision_ = 1;
  uint64_t generation_ = 0;
  Users users_;
  Roles roles_;
  mutable GrantCache grants_{roles_};
  Revocation revocation_;
};

}  // namespace quorate::auth
