#include "auth/auth_store.h"

#include <algorithm>
#include <charconv>

#include "wire/base64.h"
#include "wire/codec.h"

namespace quorate::auth {
namespace {

using api::Error;

// Each change of a role writes all of its permissions again.
constexpr size_t kMaxRoleBytes = 4u << 20;
constexpr size_t kMaxCachedGrants = 4096;

std::string record_key(std::string_view prefix, std::string_view name) {
  return std::string(prefix).append(name);
}

void save(std::string_view name, const User& user, const AuthStore::WriteRecord& write) {
  wire::Arena arena;
  const api::UserAddOptions options{.no_password = user.no_password};
  api::User record{.name = name, .password = user.password_hash, .options = &options};
  for (const std::string& role : user.roles) record.roles.push_back(arena, role);
  write(record_key(kUserRecord, name), wire::encode_to_string(record));
}

void save(std::string_view name, const Role& role, const AuthStore::WriteRecord& write) {
  wire::Arena arena;
  api::Role record{.name = name};
  for (const Permission& p : role.permissions)
    record.keyPermission.push_back(
        arena, api::Permission{.permType = p.type, .key = p.key, .range_end = p.range_end});
  write(record_key(kRoleRecord, name), wire::encode_to_string(record));
}

// etcd carries a hash in base64.
bool decode_hash(std::string_view text, std::string* hash) {
  wire::Arena arena;
  std::string_view bytes;
  if (!wire::decode_base64(text, arena, &bytes) || bytes.size() > kMaxNameBytes) return false;
  *hash = bytes;
  return true;
}

bool has_role(const User& user, std::string_view role) {
  return std::binary_search(user.roles.begin(), user.roles.end(), role);
}

}  // namespace

const User* AuthStore::find_user(std::string_view name) const {
  const auto at = users_.find(name);
  return at == users_.end() ? nullptr : &at->second;
}

const Grants& AuthStore::grants_of(const std::vector<std::string>& roles) const {
  if (const auto cached = grants_.find(roles); cached != grants_.end()) return cached->second;
  if (grants_.size() >= kMaxCachedGrants) grants_.clear();
  Grants& grants = grants_[roles];
  for (const std::string& name : roles) {
    grants.root = grants.root || name == kRoot;
    const auto role = roles_.find(name);
    if (role == roles_.end()) continue;
    for (const Permission& p : role->second.permissions) {
      using Type = api::Permission::Type;
      const api::Interval keys = api::Interval::of(p.key, p.range_end);
      if (p.type == Type::kRead || p.type == Type::kReadWrite) grants.read.add(keys);
      if (p.type == Type::kWrite || p.type == Type::kReadWrite) grants.write.add(keys);
    }
  }
  return grants;
}

void AuthStore::invalidate() {
  ++generation_;
  grants_.clear();
}

void AuthStore::clear() {
  enabled_ = false;
  revision_ = 1;
  users_.clear();
  roles_.clear();
  invalidate();
}

bool AuthStore::restore(std::string_view key, std::string_view value) {
  invalidate();
  wire::Arena arena;
  if (key == kEnabledRecord) {
    enabled_ = true;
  } else if (key == kRevisionRecord) {
    const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), revision_);
    return error == std::errc() && end == value.data() + value.size();
  } else if (key.starts_with(kUserRecord)) {
    api::User record;
    if (wire::decode(&record, value, arena) != wire::DecodeError::kNone) return false;
    User& user = users_[std::string(key.substr(kUserRecord.size()))];
    user.password_hash = record.password;
    user.no_password = record.options != nullptr && record.options->no_password;
    user.roles.assign(record.roles.begin(), record.roles.end());
    std::sort(user.roles.begin(), user.roles.end());
  } else if (key.starts_with(kRoleRecord)) {
    api::Role record;
    if (wire::decode(&record, value, arena) != wire::DecodeError::kNone) return false;
    Role& role = roles_[std::string(key.substr(kRoleRecord.size()))];
    for (const api::Permission& p : record.keyPermission)
      role.permissions.push_back({p.permType, std::string(p.key), std::string(p.range_end)});
  }
  return true;
}

template <typename Request>
std::optional<api::RpcError> AuthStore::decode_and_change(std::string_view bytes, const WriteRecord& write) {
  wire::Arena arena;
  Request request;
  if (wire::decode(&request, bytes, arena) != wire::DecodeError::kNone)
    return api::untranslated("etcdserver: malformed request in a log entry");
  if (const Result error = change(request, write)) return api::rpc_error(*error);
  return std::nullopt;
}

std::optional<api::RpcError> AuthStore::apply(Change change, std::string_view request,
                                              const WriteRecord& write) {
  switch (change) {
    case Change::kEnable:
    case Change::kDisable:
      if (const Result error = change == Change::kEnable ? enable(write) : disable(write))
        return api::rpc_error(*error);
      return std::nullopt;
    case Change::kUserAdd:
      return decode_and_change<api::AuthUserAddRequest>(request, write);
    case Change::kUserDelete:
      return decode_and_change<api::AuthUserDeleteRequest>(request, write);
    case Change::kUserChangePassword:
      return decode_and_change<api::AuthUserChangePasswordRequest>(request, write);
    case Change::kUserGrantRole:
      return decode_and_change<api::AuthUserGrantRoleRequest>(request, write);
    case Change::kUserRevokeRole:
      return decode_and_change<api::AuthUserRevokeRoleRequest>(request, write);
    case Change::kRoleAdd:
      return decode_and_change<api::AuthRoleAddRequest>(request, write);
    case Change::kRoleDelete:
      return decode_and_change<api::AuthRoleDeleteRequest>(request, write);
    case Change::kRoleGrantPermission:
      return decode_and_change<api::AuthRoleGrantPermissionRequest>(request, write);
    case Change::kRoleRevokePermission:
      return decode_and_change<api::AuthRoleRevokePermissionRequest>(request, write);
  }
  return api::untranslated("etcdserver: malformed log entry");
}

AuthStore::Result AuthStore::commit(const WriteRecord& write) {
  write(kRevisionRecord, std::to_string(++revision_));
  invalidate();
  return std::nullopt;
}

// As in etcd, this alone leaves the revision as it is.
AuthStore::Result AuthStore::enable(const WriteRecord& write) {
  if (enabled_) return std::nullopt;
  const User* root = find_user(kRoot);
  if (root == nullptr) return Error::kRootUserNotExist;
  if (!has_role(*root, kRoot)) return Error::kRootRoleNotExist;
  enabled_ = true;
  write(kEnabledRecord, "1");
  invalidate();
  return std::nullopt;
}

AuthStore::Result AuthStore::disable(const WriteRecord& write) {
  if (!enabled_) return std::nullopt;
  enabled_ = false;
  write(kEnabledRecord, "");
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthUserAddRequest& request, const WriteRecord& write) {
  if (request.name.empty()) return Error::kUserEmpty;
  if (request.name.size() > kMaxNameBytes) return Error::kRequestTooLarge;
  if (users_.contains(request.name)) return Error::kUserAlreadyExist;
  User user{.no_password = request.options != nullptr && request.options->no_password};
  if (!user.no_password && !decode_hash(request.hashedPassword, &user.password_hash))
    return Error::kInvalidAuthMgmt;
  save(request.name, user, write);
  users_.emplace(request.name, std::move(user));
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthUserDeleteRequest& request, const WriteRecord& write) {
  if (enabled_ && request.name == kRoot) return Error::kInvalidAuthMgmt;
  const auto user = users_.find(request.name);
  if (user == users_.end()) return Error::kUserNotFound;
  users_.erase(user);
  write(record_key(kUserRecord, request.name), "");
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthUserChangePasswordRequest& request,
                                    const WriteRecord& write) {
  const auto user = users_.find(request.name);
  if (user == users_.end()) return Error::kUserNotFound;
  if (!user->second.no_password && !decode_hash(request.hashedPassword, &user->second.password_hash))
    return Error::kInvalidAuthMgmt;
  save(user->first, user->second, write);
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthUserGrantRoleRequest& request, const WriteRecord& write) {
  const auto user = users_.find(request.user);
  if (user == users_.end()) return Error::kUserNotFound;
  if (request.role != kRoot && !roles_.contains(request.role)) return Error::kRoleNotFound;
  if (has_role(user->second, request.role)) return std::nullopt;
  std::vector<std::string>& roles = user->second.roles;
  roles.emplace(std::lower_bound(roles.begin(), roles.end(), request.role), request.role);
  save(user->first, user->second, write);
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthUserRevokeRoleRequest& request, const WriteRecord& write) {
  if (enabled_ && request.name == kRoot && request.role == kRoot) return Error::kInvalidAuthMgmt;
  const auto user = users_.find(request.name);
  if (user == users_.end()) return Error::kUserNotFound;
  if (std::erase(user->second.roles, request.role) == 0) return Error::kRoleNotGranted;
  save(user->first, user->second, write);
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthRoleAddRequest& request, const WriteRecord& write) {
  if (request.name.empty()) return Error::kRoleEmpty;
  if (request.name.size() > kMaxNameBytes) return Error::kRequestTooLarge;
  if (!roles_.emplace(request.name, Role()).second) return Error::kRoleAlreadyExist;
  save(request.name, Role(), write);
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthRoleDeleteRequest& request, const WriteRecord& write) {
  if (enabled_ && request.role == kRoot) return Error::kInvalidAuthMgmt;
  const auto role = roles_.find(request.role);
  if (role == roles_.end()) return Error::kRoleNotFound;
  roles_.erase(role);
  write(record_key(kRoleRecord, request.role), "");
  for (auto& [name, user] : users_) {
    if (std::erase(user.roles, request.role) != 0) save(name, user, write);
  }
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthRoleGrantPermissionRequest& request,
                                    const WriteRecord& write) {
  if (request.perm == nullptr) return Error::kPermissionNotGiven;
  const api::Permission& wanted = *request.perm;
  if (wanted.key.empty() || api::Interval::of(wanted.key, wanted.range_end).empty())
    return Error::kInvalidAuthMgmt;
  const auto role = roles_.find(request.name);
  if (role == roles_.end()) return Error::kRoleNotFound;
  std::vector<Permission>& permissions = role->second.permissions;
  const auto same = std::find_if(permissions.begin(), permissions.end(), [&](const Permission& p) {
    return p.key == wanted.key && p.range_end == wanted.range_end;
  });
  if (same != permissions.end()) {
    same->type = wanted.permType;
  } else {
    size_t bytes = wanted.key.size() + wanted.range_end.size();
    for (const Permission& p : permissions) bytes += p.key.size() + p.range_end.size();
    if (bytes > kMaxRoleBytes) return Error::kRequestTooLarge;
    const auto after =
        std::upper_bound(permissions.begin(), permissions.end(), wanted.key,
                         [](std::string_view key, const Permission& p) { return key < p.key; });
    permissions.insert(after, {wanted.permType, std::string(wanted.key), std::string(wanted.range_end)});
  }
  save(role->first, role->second, write);
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthRoleRevokePermissionRequest& request,
                                    const WriteRecord& write) {
  const auto role = roles_.find(request.role);
  if (role == roles_.end()) return Error::kRoleNotFound;
  const auto matches = [&](const Permission& p) {
    return p.key == request.key && p.range_end == request.range_end;
  };
  if (std::erase_if(role->second.permissions, matches) == 0) return Error::kPermissionNotGranted;
  save(role->first, role->second, write);
  return commit(write);
}

}  // namespace quorate::auth
