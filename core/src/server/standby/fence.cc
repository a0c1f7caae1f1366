#include "server/standby/fence.h"

#include "api/ids.h"
#include "server/standby/source_view.h"
#include "telemetry/log.h"

namespace quorate::server::standby {
namespace {

using Kind = StandbyCommand::Kind;

// Writes wait for at most about this long before a leader gives its attempt up.
constexpr uint64_t kAttemptNs = 10 * kSecond;
constexpr uint64_t kRetryNs = 20 * kMillisecond;
constexpr uint64_t kCheckAgainNs = 2 * kSecond;

}  // namespace

std::string describe_foreign_fence(const StandbyState& state, const std::vector<uint64_t>& fences) {
  for (const uint64_t fence : fences) {
    if (state.owns_fence(fence)) continue;
    return describe_foreign_fence(fence);
  }
  return {};
}

void Fence::on_role(Poller* poller) {
  scope_.reset();
  poller_ = poller;
  const StandbyState& state = session_.state();
  deadline_ns_ = session_.env.now_ns() + kAttemptNs;
  if (state.role == StandbyRole::kFencing) return raise();
  if (state.role != StandbyRole::kPrimary && state.attempts != 0) return lift();
  if (state.forced && !state.source_fenced && state.source_cluster != 0) raise_late();
}

void Fence::raise() {
  set_fence(session_.source, session_.state().fence(), true, scope_.guard([this](const api::RpcError& error) {
    if (error.grpc_code == api::GrpcCode::kFailedPrecondition)
      return abort("the source refuses the fence: " + error.text);
    error.ok() ? read_last_state() : retry(error);
  }));
}

// The alarms come last: this fence must have been the only one while the rest was read. Of two standbys that
// are promoted at once, at least one then sees the other's.
void Fence::read_last_state() {
  poller_->read(false, SourceClient::kTimeoutNs,
                scope_.guard([this](const api::RpcError& error, const Poller::Reading& reading) {
                  if (!error.ok()) return retry(error);
                  if (reading.auth_differs) return abort("the source's users or roles changed meanwhile");
                  list_fences(session_.source,
                              scope_.guard([this, reading](const api::RpcError& failure,
                                                           const std::vector<uint64_t>& fences) {
                                if (!failure.ok()) return retry(failure);
                                const std::string foreign = describe_foreign_fence(session_.state(), fences);
                                if (!foreign.empty()) return abort(foreign);
                                if (std::count(fences.begin(), fences.end(), session_.state().fence()) == 0)
                                  return abort("the fence was lifted by `alarm disarm` on the source");
                                promote(reading);
                              }));
                }));
}

void Fence::promote(const Poller::Reading& reading) {
  if (session_.is_broken()) return;
  backup::ChangeBatch changes = reading.changes;
  changes.ended.clear();
  changes.all_leases = reading.leases;
  session_.propose(StandbyCommand{.kind = Kind::kPromote,
                                  .fence = session_.state().fence(),
                                  .revision = changes.end.revision,
                                  .changes = backup::encode(changes)},
                   scope_.guard([this](const api::RpcError& error) {
                     if (!error.ok()) retry(error);
                   }));
}

void Fence::retry(const api::RpcError& error) {
  if (session_.env.now_ns() >= deadline_ns_) return abort(error.text);
  scope_.after(kRetryNs, [this] { raise(); });
}

// The fence stays until the abort is committed, because a promotion may be in the log before it.
void Fence::abort(const std::string& cause) {
  session_.propose(StandbyCommand{.kind = Kind::kAbort, .fence = session_.state().fence(), .cause = cause},
                   scope_.guard([this, cause](const api::RpcError& error) {
                     if (!error.ok()) scope_.after(kRetryNs, [this, cause] { abort(cause); });
                   }));
}

// This goes on for good, since the request that raises a fence may arrive after the abort.
void Fence::lift() {
  list_fences(
      session_.source, scope_.guard([this](const api::RpcError& error, const std::vector<uint64_t>& fences) {
        const auto own = std::find_if(fences.begin(), fences.end(),
                                      [this](uint64_t fence) { return session_.state().owns_fence(fence); });
        if (own == fences.end())
          return scope_.after(error.ok() ? kCheckAgainNs : 10 * kRetryNs, [this] { lift(); });
        set_fence(session_.source, *own, false, scope_.guard([this](const api::RpcError& failure) {
          if (failure.ok()) log_info(session_.env.runtime.log, "lifted the fence of an aborted promotion");
          scope_.after(10 * kRetryNs, [this] { lift(); });
        }));
      }));
}

void Fence::raise_late() {
  const auto again = [this] { scope_.after(kCheckAgainNs, [this] { raise_late(); }); };
  // This cluster has been fenced in turn, and its old source may be the new primary.
  if (session_.replicated.alarms.active(api::AlarmType::kCorrupt)) return again();
  set_fence(session_.source, session_.state().fence(), true,
            scope_.guard([this, again](const api::RpcError& error) {
              if (!error.ok()) return again();
              session_.propose(StandbyCommand{.kind = Kind::kSourceFenced},
                               scope_.guard([again](const api::RpcError& failure) {
                                 if (!failure.ok()) again();
                               }));
            }));
}

}  // namespace quorate::server::standby
