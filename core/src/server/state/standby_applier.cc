#include "server/state/standby_applier.h"

#include <algorithm>

#include "auth/auth_store.h"
#include "auth/tokens.h"
#include "wire/reader.h"

namespace quorate::server {
namespace {

api::RpcError malformed() { return api::untranslated("etcdserver: malformed request in a log entry"); }
api::RpcError outdated() { return {api::GrpcCode::kAborted, "etcdserver: the standby's state has changed"}; }

}  // namespace

bool StandbyApplier::has_more_events(std::string_view changes, uint64_t events) {
  constexpr uint32_t kRevisionField = 2, kEventField = 3;
  for (wire::FieldReader batch(changes); batch.next();) {
    if (batch.number() != kRevisionField || !batch.is_bytes()) continue;
    for (wire::FieldReader revision(batch.bytes()); revision.next();) {
      if (revision.number() == kEventField && events-- == 0) return true;
    }
  }
  return false;
}

bool StandbyApplier::begin(mvcc::Apply& apply, std::string_view changes, Outcome* out) {
  if (!backup::decode(changes, &batch_.emplace()).ok() || batch_->revisions.size() > 1) {
    out->error = malformed();
    return false;
  }
  // The leader proposes ahead of the apply, and one of its earlier proposals may have been refused.
  const bool is_next = batch_->revisions.empty() ? batch_->end.revision <= apply.revision()
                                                 : batch_->end.revision == apply.revision() + 1;
  if (!state_.standby.follows() || !is_next) out->error = outdated();
  return !out->error;
}

bool StandbyApplier::apply_changes(mvcc::Apply& apply, std::string_view changes, uint64_t events,
                                   Outcome* out) {
  if (!batch_ && !begin(apply, changes, out)) return true;
  const std::span<const backup::Event> all =
      batch_->revisions.empty() ? std::span<const backup::Event>() : batch_->revisions[0].events;
  for (; checked_ < all.size(); ++checked_, --events) {
    if (events == 0) return false;
    if (fits(apply, all[checked_])) continue;
    run(apply, {.kind = StandbyCommand::Kind::kBreak,
                .cause = "revision " + std::to_string(batch_->end.revision) +
                         " of the source does not fit the standby's keys, so an earlier event was lost"});
    out->error = outdated();
    return true;
  }
  if (written_ == 0) take_leases(apply);
  for (; written_ < all.size(); ++written_, --events) {
    if (events == 0) return false;
    write(apply, all[written_]);
  }
  take_polled_state(apply);
  return true;
}

bool StandbyApplier::fits(const mvcc::Apply& apply, const backup::Event& event) {
  Version before;
  if (const auto at = changed_.find(event.key); at != changed_.end()) {
    before = at->second;
  } else if (const std::optional<mvcc::KeyVersion> live = apply.get(event.key)) {
    before = {live->create_main, live->version};
  }
  if (batch_->revisions[0].events.size() > 1) changed_[event.key] = {event.create_revision, event.version};
  if (event.is_delete) return before.version != 0;
  return event.version == before.version + 1 &&
         event.create_revision == (before.version == 0 ? batch_->end.revision : before.create_revision);
}

void StandbyApplier::write(mvcc::Apply& apply, const backup::Event& event) {
  int64_t old_lease = 0;
  if (event.is_delete) {
    apply.remove(api::Interval::point(event.key),
                 [&old_lease](std::string_view, const mvcc::KeyVersion& had) { old_lease = had.lease; });
  } else {
    if (event.lease != 0 && !state_.lessor.exists(event.lease))
      set_lease(apply, event.lease, kUnknownTtlSeconds);
    if (const auto replaced = apply.put(event.key, event.value, event.lease)) old_lease = replaced->lease;
  }
  state_.lessor.move_key(event.key, old_lease, event.lease);
}

void StandbyApplier::take_leases(mvcc::Apply& apply) {
  for (const backup::LeaseGrant& lease : std::exchange(batch_->granted, {}))
    set_lease(apply, lease.id, lease.ttl_seconds);
}

void StandbyApplier::take_polled_state(mvcc::Apply& apply) {
  for (const int64_t id : batch_->ended) {
    // If it has keys, it was granted again after the poll.
    if (const auto* keys = state_.lessor.keys(id); keys != nullptr && keys->empty()) end_lease(apply, id);
  }
  if (auto& all = batch_->all_leases) {
    std::sort(all->begin(), all->end());
    for (const int64_t id : state_.lessor.ids()) {
      if (!std::binary_search(all->begin(), all->end(), id)) end_lease(apply, id);
    }
  }
  if (batch_->compacted > std::max<int64_t>(state_.store.compacted(), 0))
    state_.store.compact(apply, batch_->compacted);
  if (batch_->auth) replace_auth(apply, *batch_->auth);
}

void StandbyApplier::set_lease(mvcc::Apply& apply, int64_t id, int64_t ttl_seconds) {
  if (state_.lessor.granted_ttl(id) == ttl_seconds) return;
  state_.lessor.copy_grant(id, ttl_seconds);
  apply.set_meta(backup::lease_record_name(id), std::to_string(ttl_seconds));
}

void StandbyApplier::end_lease(mvcc::Apply& apply, int64_t id) {
  state_.lessor.revoke(id);
  apply.set_meta(backup::lease_record_name(id), "");
}

void StandbyApplier::replace_auth(mvcc::Apply& apply, const backup::StateRecords& records) {
  auth::AuthStore& auth = state_.auth;
  const auto drop = [&](std::string_view prefix, std::string_view name) {
    const std::string record = std::string(prefix).append(name);
    if (!records.contains(record)) apply.set_meta(record, "");
  };
  drop(auth::kEnabledRecord, "");
  drop(auth::kRevisionRecord, "");
  for (const auto& user : auth.users()) drop(auth::kUserRecord, user.first);
  for (const auto& role : auth.roles()) drop(auth::kRoleRecord, role.first);
  auth.clear();
  for (const auto& [name, record] : records) {
    // decode() has checked them. An empty value would stand for no record.
    if (!record.empty() && auth.restore(name, record)) apply.set_meta(name, record);
  }
  if (!auth.enabled()) state_.tokens.clear();
}

bool StandbyApplier::run(mvcc::Apply& apply, const StandbyCommand& command) {
  if (!advance(command, apply.revision(), &state_.standby)) return false;
  apply.set_meta(kStandbyRecord, encode(state_.standby));
  return true;
}

void StandbyApplier::apply_command(mvcc::Apply& apply, std::string_view bytes, Outcome* out) {
  using Kind = StandbyCommand::Kind;
  StandbyCommand command;
  if (!decode(bytes, &command)) {
    out->error = malformed();
    return;
  }
  if (command.kind == Kind::kPromote && !begin(apply, command.changes, out)) return;
  if ((batch_ && !batch_->revisions.empty()) || !run(apply, command)) {
    out->error = outdated();
  } else if (command.kind == Kind::kPromote) {
    take_leases(apply);
    take_polled_state(apply);
  } else if (command.kind == Kind::kForce && command.bump != 0) {
    apply.skip_revisions(command.bump);
    state_.store.compact(apply, apply.revision());
  }
}

}  // namespace quorate::server
