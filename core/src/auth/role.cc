#include "auth/role.h"

#include <algorithm>

#include "wire/codec.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::auth {
namespace {

constexpr uint32_t kPermissionField = 2;  // of authpb.Role

api::Permission decode_permission(std::string_view record, size_t offset) {
  wire::FieldReader fields(record.substr(offset));
  wire::Arena arena;
  api::Permission permission;
  if (fields.next()) (void)wire::decode(&permission, fields.bytes(), arena);
  return permission;
}

void allow(const api::Permission& permission, Role::Keys* keys) {
  using Type = api::Permission::Type;
  if (permission.key.empty()) return;  // etcd 3.4 stores such a permission, which allows nothing
  const api::Interval interval = api::Interval::of(permission.key, permission.range_end);
  const bool both = permission.permType == Type::kReadWrite;
  if (both || permission.permType == Type::kRead) keys->read.add(interval);
  if (both || permission.permType == Type::kWrite) keys->write.add(interval);
}

}  // namespace

Role::Role(std::string_view name) : record_(wire::encode_to_string(api::Role{.name = name})) {}

api::Permission Role::permission(size_t i) const { return decode_permission(record_, offsets_[i]); }

const Role::Keys& Role::keys() const {
  if (!keys_) add_to(&keys_.emplace());
  return *keys_;
}

void Role::add_to(Keys* keys) const {
  for (size_t i = 0; i < size(); ++i) allow(permission(i), keys);
}

size_t Role::position_of(std::string_view key, std::string_view range_end) const {
  const auto first = std::partition_point(offsets_.begin(), offsets_.end(), [&](uint32_t offset) {
    return decode_permission(record_, offset).key < key;
  });
  auto i = static_cast<size_t>(first - offsets_.begin());
  for (; i < size(); ++i) {
    const api::Permission other = permission(i);
    if (other.key != key || other.range_end == range_end) break;
  }
  return i;
}

bool Role::is_at(size_t i, std::string_view key, std::string_view range_end) const {
  if (i == size()) return false;
  const api::Permission found = permission(i);
  return found.key == key && found.range_end == range_end;
}

bool Role::has(std::string_view key, std::string_view range_end) const {
  return is_at(position_of(key, range_end), key, range_end);
}

void Role::grant(const api::Permission& wanted) {
  const size_t i = position_of(wanted.key, wanted.range_end);
  if (is_at(i, wanted.key, wanted.range_end)) erase(i);
  insert(i, wanted);
}

// A role that was imported from etcd may have one range several times.
bool Role::revoke(std::string_view key, std::string_view range_end) {
  const size_t before = size();
  while (has(key, range_end)) erase(position_of(key, range_end));
  return size() != before;
}

void Role::insert(size_t i, const api::Permission& added) {
  wire::Writer field;
  field.message_field(kPermissionField, wire::encode_to_string(added));
  const auto offset = static_cast<uint32_t>(offset_of(i));
  record_.insert(offset, field.view());
  for (size_t later = i; later < size(); ++later) offsets_[later] += static_cast<uint32_t>(field.size());
  offsets_.insert(offsets_.begin() + static_cast<ptrdiff_t>(i), offset);
  key_bytes_ += added.key.size() + added.range_end.size();
  if (keys_) allow(added, &*keys_);
}

void Role::erase(size_t i) {
  const api::Permission removed = permission(i);
  key_bytes_ -= removed.key.size() + removed.range_end.size();
  const auto bytes = static_cast<uint32_t>(offset_of(i + 1) - offset_of(i));
  record_.erase(offset_of(i), bytes);
  offsets_.erase(offsets_.begin() + static_cast<ptrdiff_t>(i));
  for (size_t later = i; later < size(); ++later) offsets_[later] -= bytes;
  keys_.reset();
}

}  // namespace quorate::auth
