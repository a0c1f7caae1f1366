#include "auth/auth_store.h"

#include <algorithm>

#include "auth/identity.h"
#include "base/numbers.h"
#include "wire/base64.h"
#include "wire/codec.h"

namespace quorate::auth {
namespace {

using api::Error;

// Each change of a role writes all of its permissions again.
constexpr size_t kMaxRoleBytes = 4u << 20;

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
  write(record_key(kRoleRecord, name), role.record());
}

void set_hash(std::string_view hash, User* user) {
  user->password_hash = hash;
  user->password_id = password_id_of(hash);
  user->password_series = password_series_of(hash);
}

// etcd carries a hash in base64.
bool decode_hash(std::string_view text, User* user) {
  wire::Arena arena;
  std::string_view bytes;
  if (!wire::decode_base64(text, arena, &bytes) || bytes.size() > kMaxNameBytes) return false;
  set_hash(bytes, user);
  return true;
}

bool has_role(const User& user, std::string_view role) {
  return std::binary_search(user.roles.begin(), user.roles.end(), role);
}

bool has_group(const Principal& principal, std::string_view group) {
  return std::find(principal.groups.begin(), principal.groups.end(), group) != principal.groups.end();
}

}  // namespace

const User* AuthStore::find_user(std::string_view name) const {
  const auto at = users_.find(name);
  return at == users_.end() ? nullptr : &at->second;
}

Grants AuthStore::grants_of(const Principal& principal) const {
  if (principal.external)
    return has_group(principal, kRoot) ? Grants{.root = true} : grants_.of_groups(principal.groups);
  const User* user = find_user(principal.name);
  if (user == nullptr) return {};
  return has_role(*user, kRoot) ? Grants{.root = true} : grants_.of_user(principal.name, user->roles);
}

bool AuthStore::may_have_revoked(uint64_t since, const Principal& principal) const {
  const Revocation& last = revocation_;
  if (last.generation <= since) return false;
  if (last.previous > since || (last.users.empty() && last.role.empty())) return true;
  if (principal.external) return has_group(principal, last.role);
  if (std::binary_search(last.users.begin(), last.users.end(), principal.name)) return true;
  const User* user = find_user(principal.name);
  return user != nullptr && has_role(*user, last.role);
}

void AuthStore::note_revocation(std::vector<std::string> users, std::string_view role) {
  revocation_ = {generation_ + 1, revocation_.generation, std::move(users), std::string(role)};
}

void AuthStore::note_role_edit(std::string_view role) {
  note_revocation({}, role);
  revocation_.is_role_edit = true;
}

AuthStore::Loss AuthStore::latest_loss(const Principal& principal) const {
  if (!may_have_revoked(generation_ - 1, principal)) return Loss::kNone;
  return revocation_.is_role_edit ? Loss::kRoleEdit : Loss::kOther;
}

void AuthStore::clear() {
  grants_.clear();
  note_revocation();
  enabled_ = false;
  revision_ = 1;
  users_.clear();
  roles_.clear();
  ++generation_;
}

bool AuthStore::restore(std::string_view key, std::string_view value) {
  grants_.clear();
  note_revocation();
  ++generation_;
  wire::Arena arena;
  if (key == kEnabledRecord) {
    enabled_ = true;
  } else if (key == kRevisionRecord) {
    return parse_number(value, &revision_);
  } else if (key.starts_with(kUserRecord)) {
    api::User record;
    if (wire::decode(&record, value, arena) != wire::DecodeError::kNone) return false;
    User& user = users_[std::string(key.substr(kUserRecord.size()))];
    set_hash(record.password, &user);
    user.no_password = record.options != nullptr && record.options->no_password;
    user.roles.assign(record.roles.begin(), record.roles.end());
    std::sort(user.roles.begin(), user.roles.end());
  } else if (key.starts_with(kRoleRecord)) {
    api::Role record;
    if (wire::decode(&record, value, arena) != wire::DecodeError::kNone) return false;
    const std::string_view name = key.substr(kRoleRecord.size());
    Role& role = roles_.try_emplace(std::string(name), name).first->second;
    for (const api::Permission& permission : record.keyPermission) role.append(permission);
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
  ++generation_;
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
  note_revocation();
  ++generation_;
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
  set_hash({}, &user);
  if (!user.no_password && !decode_hash(request.hashedPassword, &user)) return Error::kInvalidAuthMgmt;
  save(request.name, user, write);
  users_.emplace(request.name, std::move(user));
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthUserDeleteRequest& request, const WriteRecord& write) {
  if (enabled_ && request.name == kRoot) return Error::kInvalidAuthMgmt;
  const auto user = users_.find(request.name);
  if (user == users_.end()) return Error::kUserNotFound;
  grants_.forget_user(user->first);
  note_revocation({user->first});
  users_.erase(user);
  write(record_key(kUserRecord, request.name), "");
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthUserChangePasswordRequest& request,
                                    const WriteRecord& write) {
  const auto user = users_.find(request.name);
  if (user == users_.end()) return Error::kUserNotFound;
  const uint64_t series = user->second.password_series;
  if (!user->second.no_password && !decode_hash(request.hashedPassword, &user->second))
    return Error::kInvalidAuthMgmt;
  if (user->second.password_series != series) note_revocation({user->first});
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
  grants_.forget_user(user->first);
  save(user->first, user->second, write);
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthUserRevokeRoleRequest& request, const WriteRecord& write) {
  if (enabled_ && request.name == kRoot && request.role == kRoot) return Error::kInvalidAuthMgmt;
  const auto user = users_.find(request.name);
  if (user == users_.end()) return Error::kUserNotFound;
  if (std::erase(user->second.roles, request.role) == 0) return Error::kRoleNotGranted;
  grants_.forget_user(user->first);
  note_revocation({user->first});
  save(user->first, user->second, write);
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthRoleAddRequest& request, const WriteRecord& write) {
  if (request.name.empty()) return Error::kRoleEmpty;
  if (request.name.size() > kMaxNameBytes) return Error::kRequestTooLarge;
  const auto [role, is_new] = roles_.try_emplace(std::string(request.name), request.name);
  if (!is_new) return Error::kRoleAlreadyExist;
  save(role->first, role->second, write);
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthRoleDeleteRequest& request, const WriteRecord& write) {
  if (enabled_ && request.role == kRoot) return Error::kInvalidAuthMgmt;
  const auto role = roles_.find(request.role);
  if (role == roles_.end()) return Error::kRoleNotFound;
  grants_.forget_role(role->first);
  roles_.erase(role);
  write(record_key(kRoleRecord, request.role), "");
  std::vector<std::string> holders;
  for (auto& [name, user] : users_) {
    if (!has_role(user, request.role)) continue;
    std::erase(user.roles, request.role);
    holders.push_back(name);
    save(name, user, write);
  }
  note_revocation(std::move(holders), request.role);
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
  if (role->second.key_bytes() + wanted.key.size() + wanted.range_end.size() > kMaxRoleBytes &&
      !role->second.has(wanted.key, wanted.range_end))
    return Error::kRequestTooLarge;
  // It replaces the type of a permission with the same range.
  if (role->second.has(wanted.key, wanted.range_end)) note_role_edit(role->first);
  role->second.grant(wanted);
  grants_.forget_role(role->first);
  save(role->first, role->second, write);
  return commit(write);
}

AuthStore::Result AuthStore::change(const api::AuthRoleRevokePermissionRequest& request,
                                    const WriteRecord& write) {
  const auto role = roles_.find(request.role);
  if (role == roles_.end()) return Error::kRoleNotFound;
  if (!role->second.revoke(request.key, request.range_end)) return Error::kPermissionNotGranted;
  grants_.forget_role(role->first);
  note_role_edit(role->first);
  save(role->first, role->second, write);
  return commit(write);
}

}  // namespace quorate::auth
