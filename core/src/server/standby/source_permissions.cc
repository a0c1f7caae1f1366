#include "server/standby/source_permissions.h"

#include <algorithm>

#include "base/assert.h"

namespace quorate::server::standby {

bool SourcePermissions::applies_to(const auth::Identity* caller) const {
  if (!copy_.enabled() || caller == nullptr || caller->system) return false;
  // Any other user can lose the role root.
  const Principal& principal = caller->principal;
  return principal.external ? std::ranges::count(principal.groups, auth::kRoot) == 0
                            : principal.name != auth::kRoot;
}

void SourcePermissions::read(std::shared_ptr<const auth::Identity> caller, uint64_t deadline_ns, Done done) {
  queued_.push_back({std::move(caller), deadline_ns, std::move(done)});
  begin_batch();
}

void SourcePermissions::abort(const api::RpcError& error) {
  for (Read& read : std::exchange(queued_, {})) batch_.push_back(std::move(read));
  end_batch(error, nullptr);
}

void SourcePermissions::begin_batch() {
  if (!batch_.empty() || queued_.empty()) return;
  batch_ = std::exchange(queued_, {});
  source_.call<api::AuthStatusResponse>(
      api::MethodId::kAuthStatus, api::AuthStatusRequest(),
      scope_.guard([this](const api::RpcError& error, const api::AuthStatusResponse& status) {
        error.ok() ? on_status(status) : end_batch(error, nullptr);
      }),
      timeout_ns());
}

void SourcePermissions::on_status(const api::AuthStatusResponse& status) {
  if (std::exchange(revision_, status.authRevision) != status.authRevision) forget();
  if (!status.enabled || status.authRevision == copy_.revision()) return end_batch({}, nullptr);
  for (const Read& read : batch_) {
    const Principal& principal = read.caller->principal;
    if (!principal.external) want(auth::kUserRecord, principal.name);
    for (const std::string& group : principal.groups) want(auth::kRoleRecord, group);
  }
  fetch();
}

void SourcePermissions::want(std::string_view prefix, std::string_view name) {
  const auto [record, is_new] = known_.insert(std::string(prefix).append(name));
  if (is_new) wanted_.push_back(*record);
}

void SourcePermissions::fetch() {
  constexpr size_t kMaxFetches = 32;
  for (; fetching_ < kMaxFetches && !wanted_.empty(); wanted_.pop_front()) {
    ++fetching_;
    const std::string& record = wanted_.front();
    record.starts_with(auth::kUserRecord) ? fetch_user(record) : fetch_role(record);
  }
  if (fetching_ == 0) end_batch({}, &newer_);
}

void SourcePermissions::fetch_user(const std::string& record) {
  source_.call<api::AuthUserGetResponse>(
      api::MethodId::kAuthUserGet,
      api::AuthUserGetRequest{.name = std::string_view(record).substr(auth::kUserRecord.size())},
      scope_.guard([this, record](const api::RpcError& error, const api::AuthUserGetResponse& response) {
        if (error.ok()) newer_.restore(record, wire::encode_to_string(api::User{.roles = response.roles}));
        for (const std::string_view role : response.roles) want(auth::kRoleRecord, role);
        on_fetched(error == api::rpc_error(api::Error::kUserNotFound) ? api::RpcError() : error);
      }),
      timeout_ns());
}

void SourcePermissions::fetch_role(const std::string& record) {
  source_.call<api::AuthRoleGetResponse>(
      api::MethodId::kAuthRoleGet,
      api::AuthRoleGetRequest{.role = std::string_view(record).substr(auth::kRoleRecord.size())},
      scope_.guard([this, record](const api::RpcError& error, const api::AuthRoleGetResponse& response) {
        if (error.ok())
          newer_.restore(record, wire::encode_to_string(api::Role{.keyPermission = response.perm}));
        on_fetched(error == api::rpc_error(api::Error::kRoleNotFound) ? api::RpcError() : error);
      }),
      timeout_ns());
}

void SourcePermissions::on_fetched(const api::RpcError& error) {
  QUORATE_ASSERT(fetching_ > 0 && !batch_.empty(), "a fetch belongs to the current batch");
  --fetching_;
  error.ok() ? fetch() : end_batch(error, nullptr);
}

void SourcePermissions::end_batch(const api::RpcError& error, const auth::AuthStore* newer) {
  scope_.reset();
  // A record that is missing must not be taken for one that the source lacks.
  if (!error.ok()) forget();
  for (Read& read : std::exchange(batch_, {})) read.done(error, newer);
  begin_batch();
}

void SourcePermissions::forget() {
  newer_.clear();
  known_.clear();
  wanted_.clear();
  fetching_ = 0;
}

// Until the earliest deadline of the batch. Never 0, which asks for the default.
uint64_t SourcePermissions::timeout_ns() const {
  const uint64_t now = executor_->clock().monotonic_ns();
  const uint64_t deadline = std::ranges::min_element(batch_, {}, &Read::deadline_ns)->deadline_ns;
  return std::max(deadline, now + 1) - now;
}

}  // namespace quorate::server::standby
