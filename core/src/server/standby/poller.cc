#include "server/standby/poller.h"

#include "server/standby/queries.h"
#include "telemetry/log.h"

namespace quorate::server::standby {
namespace {

using api::MethodId;

constexpr uint64_t kIntervalNs = 2 * kSecond;
constexpr char kOlderAuth[] = "the source's users and roles are older than the standby's, so it was restored";
constexpr uint64_t kCatchUpNs = 30 * kSecond;

}  // namespace

struct Poller::Poll {
  bool all_ttls;
  uint64_t timeout_ns;
  SourceClient::Done<Reading> done;
  uint64_t watch_number;
  // The standby's state before the first request: the source has had all of it.
  int64_t revision;
  uint64_t auth_revision;
  std::vector<int64_t> leases;

  uint64_t member = 0;  // of the source, that has applied the revision
  Reading reading{};
};

Poller::Poller(Session& session, Follower& follower)
    : session_(session),
      follower_(follower),
      scope_(session.executor()),
      polled_revision_(session.revision()) {}

void Poller::tick() {
  if (auth_copy_ && auth_copy_watch_ != follower_.watch_number()) fail_auth_copy(follower_.failure());
  if (is_polling_ || !follower_.is_verified() || session_.env.now_ns() < next_poll_ns_) return;
  is_polling_ = true;
  sync(false, [this](const api::RpcError& error) {
    is_polling_ = false;
    next_poll_ns_ = session_.env.now_ns() + kIntervalNs;
    if (!error.ok()) session_.warn("cannot copy the source's leases and compaction; retrying", error.text);
  });
}

void Poller::sync(bool all_ttls, Done done) {
  read(all_ttls, kCatchUpNs,
       [this, done = std::move(done)](const api::RpcError& error, const Reading& reading) mutable {
         const backup::ChangeBatch& changes = reading.changes;
         // A revoked permission must not wait until the standby has caught up.
         if (reading.auth_differs) copy_auth();
         if (reading.auth_differs || lacks_rights_) {
           check_rights(session_.source, scope_.guard([this](const api::RpcError& failure) {
             if (failure.ok() || failure.text == kLacksRights) lacks_rights_ = !failure.ok();
           }));
         }
         if (error.ok() && !reading.auth_differs) {
           auth_failure_.clear();
           failed_copies_ = 0;
         }
         if (!error.ok() || (changes.granted.empty() && changes.ended.empty() && changes.compacted == 0))
           return done(error);
         session_.propose(changes, scope_.guard(std::move(done)));
       });
}

void Poller::read(bool all_ttls, uint64_t timeout_ns, SourceClient::Done<Reading> done) {
  const ReplicatedState& replicated = session_.replicated;
  const auto poll =
      std::make_shared<Poll>(Poll{all_ttls, timeout_ns, std::move(done), follower_.watch_number(),
                                  session_.revision(), replicated.auth.revision(), replicated.lessor.ids()});
  read_header(session_.source,
              scope_.guard([this, poll](const api::RpcError& error, const api::ResponseHeader& header) {
                if (!error.ok()) return finish(poll, error);
                if (header.revision < poll->revision) {
                  return suspect(poll, "the source went back to revision " + std::to_string(header.revision) +
                                           ", so it was restored");
                }
                poll->member = header.member_id;
                poll->reading.changes.end.revision = header.revision;
                read_leases(poll);
              }));
}

void Poller::read_leases(const Shared& poll) {
  const auto on_ttls = [this, poll](const api::RpcError& error,
                                    const std::vector<backup::LeaseGrant>& leases) {
    if (!error.ok()) return finish(poll, error);
    for (const backup::LeaseGrant& lease : leases) {
      if (session_.replicated.lessor.granted_ttl(lease.id) != lease.ttl_seconds)
        poll->reading.changes.granted.push_back(lease);
    }
    read_auth(poll);
  };
  session_.source.call<api::LeaseLeasesResponse>(
      MethodId::kLeaseLeases, api::LeaseLeasesRequest(),
      scope_.guard([this, poll, on_ttls](const api::RpcError& error,
                                         const api::LeaseLeasesResponse& response) {
        if (!error.ok()) return finish(poll, error);
        // The list is not linearizable.
        if (response.header->member_id != poll->member)
          return finish(poll, api::untranslated("two members answered on one connection; give --standby-of "
                                                "the members' own URLs"));
        std::vector<int64_t>& all = poll->reading.leases;
        std::vector<int64_t> unknown;
        for (const api::LeaseStatus& lease : response.leases) {
          all.push_back(lease.ID);
          if (poll->all_ttls || !session_.replicated.lessor.exists(lease.ID)) unknown.push_back(lease.ID);
        }
        std::sort(all.begin(), all.end());
        std::set_difference(poll->leases.begin(), poll->leases.end(), all.begin(), all.end(),
                            std::back_inserter(poll->reading.changes.ended));
        if (unknown.empty()) return read_auth(poll);
        look_up_leases(session_.source, std::move(unknown), scope_.guard(on_ttls));
      }));
}

void Poller::read_auth(const Shared& poll) {
  session_.source.call<api::AuthStatusResponse>(
      MethodId::kAuthStatus, api::AuthStatusRequest(),
      scope_.guard([this, poll](const api::RpcError& error, const api::AuthStatusResponse& status) {
        if (!error.ok()) return finish(poll, error);
        const uint64_t revision = std::max<uint64_t>(status.authRevision, 1);
        older_auth_polls_ = revision < poll->auth_revision ? older_auth_polls_ + 1 : 0;
        if (older_auth_polls_ > 1) session_.declare_broken(kOlderAuth);
        if (older_auth_polls_ > 0) return suspect(poll, kOlderAuth);
        // Enabling keeps the revision.
        const auth::AuthStore& auth = session_.replicated.auth;
        poll->reading.auth_differs = revision != auth.revision() || status.enabled != auth.enabled();
        session_.when_applied(poll->reading.changes.end.revision, poll->timeout_ns,
                              scope_.guard([this, poll](const api::RpcError& failure) {
                                failure.ok() ? read_compaction(poll) : finish(poll, failure);
                              }));
      }));
}

void Poller::read_compaction(const Shared& poll) {
  backup::ChangeBatch& changes = poll->reading.changes;
  const int64_t low = std::max<int64_t>(session_.compacted(), 1);
  if (low > changes.end.revision) return finish(poll, {});
  find_oldest_revision(session_.source, low, changes.end.revision,
                       scope_.guard([this, poll, low, &changes](const api::RpcError& error, int64_t oldest) {
                         if (!error.ok()) return finish(poll, error);
                         // A later compaction is found by the next poll.
                         if (oldest > low) changes.compacted = std::min(oldest, changes.end.revision);
                         is_unproven_ = is_unproven_ || (oldest > low && oldest > polled_revision_);
                         polled_revision_ = changes.end.revision;
                         finish(poll, {});
                       }));
}

void Poller::suspect(const Shared& poll, const std::string& cause) {
  if (poll->watch_number == follower_.watch_number()) follower_.suspect(cause);
  finish(poll, {});
}

// Each attempt makes the source send all of its data.
void Poller::fail_auth_copy(const std::string& cause) {
  auth_copy_.reset();
  auth_failure_ = cause;
  next_copy_ns_ = session_.env.now_ns() + backoff_ns(kSecond, ++failed_copies_, 600 * kSecond) +
                  (session_.env.now_ns() - copy_began_ns_);
  session_.warn("cannot copy the source's users and roles; retrying", cause);
}

void Poller::finish(const Shared& poll, const api::RpcError& error) {
  if (!follower_.is_verified() || poll->watch_number != follower_.watch_number())
    return poll->done(error.ok() ? api::RpcError{api::GrpcCode::kUnavailable, follower_.failure()} : error,
                      {});
  poll->done(error, poll->reading);
}

void Poller::copy_auth() {
  if (auth_copy_ || session_.env.now_ns() < next_copy_ns_) return;
  log_info(session_.env.runtime.log, "the source's users or roles have changed; reading its snapshot");
  auth_copy_watch_ = follower_.watch_number();
  copy_began_ns_ = session_.env.now_ns();
  const auto on_copied = [this](const api::RpcError& error) {
    error.ok() ? auth_copy_.reset() : fail_auth_copy(error.text);
    if (error.ok()) auth_failure_.clear();
  };
  auth_copy_ = std::make_unique<AuthCopy>(
      session_, [this, on_copied](const api::RpcError& error, const backup::StateRecords& records) {
        if (!error.ok()) return on_copied(error);
        // The member that sent it has responded to the poll, so it is no older than what the standby has.
        if (auth_copy_watch_ != follower_.watch_number()) return fail_auth_copy(follower_.failure());
        session_.propose(backup::ChangeBatch{.end = {session_.revision()}, .auth = records},
                         scope_.guard(on_copied));
      });
}

}  // namespace quorate::server::standby
