#include "server/standby/leader.h"

#include "server/standby/other_clients.h"
#include "server/standby/queries.h"
#include "telemetry/log.h"

namespace quorate::server::standby {
namespace {

using Kind = StandbyCommand::Kind;

// For a forced promotion, a source that has not responded within this time is lost.
constexpr uint64_t kLostAfterNs = 5 * kSecond;

}  // namespace

Leader::Leader(const Session::Parts& parts, const StorageQuota& quota, const SourceView& view)
    : session_(parts), quota_(quota), view_(view), scope_(parts.env.runtime.executor) {}

void Leader::on_state() {
  const StandbyState& state = session_.state();
  if (state.role == role_ && state.attempts == attempts_) return;
  role_ = state.role;
  attempts_ = state.attempts;
  if (state.follows() && !following_) following_ = std::make_unique<Following>(session_);
  fence_.on_role(state.follows() ? &following_->poller : nullptr);
  if (!state.follows()) {
    scope_.reset();
    following_.reset();
  }
  for (const Shared& request : std::list(requests_)) {
    if (!state.follows()) {
      request->blockers.clear();
      finish(request, state.is_standby() ? standby_is_broken(state).text : "");
    } else if (role_ == StandbyRole::kFollowing && request->fence == state.fence() && request->fence != 0) {
      request->blockers = {"the promotion was aborted: " + state.cause};
      report_abort(request, session_.env.now_ns() + SourceClient::kTimeoutNs);
    }
  }
}

void Leader::report_abort(const Shared& request, uint64_t deadline_ns) {
  if (!request->done) return;
  const std::string leftover = view_.leftover_fence();
  if (!leftover.empty() && session_.env.now_ns() < deadline_ns)
    return scope_.after(kSecond / 10, [this, request, deadline_ns] { report_abort(request, deadline_ns); });
  if (leftover.empty() && !view_.foreign_fence() && role_ == StandbyRole::kFollowing)
    request->blockers[0] += "; the source stays in charge";
  finish(request, leftover);
}

std::vector<std::string> Leader::problems(bool is_behind) const {
  std::vector<std::string> all;
  if (!following_) return all;
  const auto& [follower, poller, comparison] = *following_;
  if (is_behind && !follower.is_verified() && !follower.failure().starts_with("etcdserver: the standby"))
    all.push_back("the standby is not following its source: " + follower.failure());
  if (poller.lacks_rights()) all.emplace_back(kLacksRights);
  if (!poller.auth_failure().empty())
    all.push_back("the standby's users and roles are out of date: " + poller.auth_failure());
  if (!comparison.problem().empty()) all.push_back(comparison.problem());
  return all;
}

void Leader::tick(int64_t source_revision) {
  if (!following_) return;
  auto& [follower, poller, comparison] = *following_;
  follower.tick(source_revision);
  if (role_ == StandbyRole::kFollowing) poller.tick();
  const bool lacks_overlap = follower.take_unproven();
  comparison.tick(poller.take_unproven() || lacks_overlap);
}

void Leader::check(bool ignore_clients, Checked done) {
  start({{.ignore_clients = ignore_clients}, nullptr, std::move(done)});
}

void Leader::promote(const api::StandbyPromoteRequest& request, AskConsent ask_consent, Checked done) {
  if (!request.dry_run) log_info(session_.env.runtime.log, "a promotion was requested");
  start({request, std::move(ask_consent), std::move(done)});
}

void Leader::start(Request given) {
  const Shared request = requests_.emplace_back(std::make_shared<Request>(std::move(given)));
  const StandbyState& state = session_.state();
  if (!state.follows()) return finish(request, state.is_standby() ? standby_is_broken(state).text : "");
  if (request->options.force) return force(request);
  if (state.role == StandbyRole::kFencing) {
    if (!request->ask_consent || request->options.dry_run) return finish(request, "a promotion is under way");
    request->fence = state.fence();
    return;
  }
  check_self(*request);
  const Follower& follower = following_->follower;
  if (follower.is_verified()) return check_alarms(request);
  // A new leader needs a moment to connect.
  scope_.after(kSecond, [this, request, &follower] {
    if (follower.is_verified()) return check_alarms(request);
    finish(request, "the standby is not following its source: " + follower.failure());
  });
}

// ---- Checks

void Leader::check_self(Request& request) const {
  if (quota_.is_used_up()) {
    request.blockers.push_back("the data exceeds the standby's quota of " + std::to_string(quota_.limit()) +
                               " bytes; raise --quota-backend-bytes");
  } else if (session_.replicated.alarms.active(api::AlarmType::kNoSpace)) {
    request.blockers.emplace_back("the standby has a NOSPACE alarm; run `quoratectl alarm disarm` on it");
  }
}

void Leader::check_alarms(const Shared& request) {
  list_fences(session_.source,
              scope_.guard([this, request](const api::RpcError& error, const std::vector<uint64_t>& fences) {
                if (!error.ok()) return finish(request, "cannot list the source's alarms: " + error.text);
                const std::string foreign = describe_foreign_fence(session_.state(), fences);
                if (!foreign.empty()) request->blockers.push_back(foreign);
                check_source(request);
              }));
}

// Only Quorate serves this.
void Leader::check_source(const Shared& request) {
  session_.source.call<api::StandbyResponse>(
      api::MethodId::kStandbyStatus, api::StandbyStatusRequest(),
      scope_.guard([this, request](const api::RpcError& error, const api::StandbyResponse& source) {
        if (!error.ok() && error.grpc_code != api::GrpcCode::kUnimplemented)
          return finish(request, "cannot read the source's role: " + error.text);
        if (error.ok() && source.role != name_of(StandbyRole::kNone) &&
            source.role != name_of(StandbyRole::kPrimary))
          request->blockers.emplace_back("the source is a standby itself; promote it first");
        if (source.lacks_rights) request->blockers.emplace_back(kLacksRights);
        if (source.has_v2_keys)
          request->blockers.emplace_back("the source has keys of the v2 API, which a standby does not copy");
        check_clients(request);
      }));
}

void Leader::check_clients(const Shared& request) {
  if (request->options.ignore_clients) return compare(request);
  find_other_clients(session_, scope_.guard([this, request](const std::vector<std::string>& findings) {
    request->blockers.insert(request->blockers.end(), findings.begin(), findings.end());
    compare(request);
  }));
}

// ---- Promotion

void Leader::compare(const Shared& request) {
  if (const Poller& poller = following_->poller; !request->ask_consent && !poller.auth_failure().empty())
    return finish(request, "cannot copy the source's users and roles: " + poller.auth_failure());
  if (!request->ask_consent || !request->blockers.empty()) return finish(request);
  following_->comparison.run(scope_.guard([this, request](const api::RpcError& error) {
    error.ok() ? catch_up(request, false) : finish(request, "cannot confirm equal hashes: " + error.text);
  }));
}

// The first round looks up every lease, so the second leaves little to do while writes wait.
void Leader::catch_up(const Shared& request, bool is_last) {
  Poller& poller = following_->poller;
  poller.sync(!is_last, scope_.guard([this, request, is_last, &poller](const api::RpcError& error) {
    if (!error.ok()) return finish(request, "cannot catch up with the source: " + error.text);
    if (poller.is_copying_auth())
      return with_consent(request, [this, request] {
        scope_.after(kSecond / 4, [this, request] { catch_up(request, true); });
      });
    if (!poller.auth_failure().empty())
      return finish(request, "cannot copy the source's users and roles: " + poller.auth_failure());
    if (!is_last) return catch_up(request, true);
    request->options.dry_run ? finish(request)
                             : with_consent(request, [this, request] { begin_fencing(request); });
  }));
}

void Leader::with_consent(const Shared& request, Task proceed) {
  request->ask_consent(
      scope_.guard([this, request, proceed = std::move(proceed)](const std::string& blocker) mutable {
        blocker.empty() ? proceed() : finish(request, blocker);
      }));
}

void Leader::begin_fencing(const Shared& request) {
  const StandbyState& state = session_.state();
  request->fence = state.fence() + (state.role == StandbyRole::kFencing ? 0 : 1);
  if (state.role == StandbyRole::kFencing) return;
  session_.propose(StandbyCommand{.kind = Kind::kFence, .fence = request->fence},
                   scope_.guard([this, request](const api::RpcError& error) {
                     // Another request may have begun the same attempt.
                     if (!error.ok() && session_.state().fence() != request->fence)
                       finish(request, error.text);
                   }));
}

void Leader::force(const Shared& request) {
  const auto promote = [this, request] {
    if (session_.is_broken()) return;  // on_state() follows
    if (request->options.dry_run) return finish(request);
    session_.propose(StandbyCommand{.kind = Kind::kForce, .bump = request->options.bump_revision},
                     scope_.guard([this, request](const api::RpcError& error) {
                       if (!error.ok()) finish(request, error.text);
                     }));
  };
  // One failure may be only an election of the source's.
  const auto ask = [this, request, promote,
                    deadline = session_.env.now_ns() + kLostAfterNs](auto again) -> void {
    const uint64_t now = session_.env.now_ns();
    if (session_.source.refused_ns() >= deadline - kLostAfterNs) {
      return finish(request, "the source is running, and refuses the standby (" + session_.source.refusal() +
                                 "); correct the --standby-* flags, or stop the source first");
    }
    if (now >= deadline) return with_consent(request, promote);
    read_header(session_.source,
                scope_.guard([this, request, again](const api::RpcError& error, const api::ResponseHeader&) {
                  if (!error.ok()) return scope_.after(kSecond / 10, [again] { again(again); });
                  if (const auto fence = view_.foreign_fence(); fence && !request->options.ignore_fence)
                    return finish(request, describe_foreign_fence(*fence));
                  finish(request, "the source answers; promote without --force, or stop the source first");
                }),
                std::min(deadline - now, session_.source.adaptive_timeout_ns(api::MethodId::kKVTxn)));
  };
  ask(ask);
}

void Leader::finish(const Shared& request, const std::string& blocker) {
  if (!request->done) return;
  requests_.remove(request);
  if (!blocker.empty()) request->blockers.push_back(blocker);
  std::exchange(request->done, nullptr)(std::move(request->blockers));
}

}  // namespace quorate::server::standby
