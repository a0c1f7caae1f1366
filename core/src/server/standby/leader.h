// All that a standby's leader does during one term: it follows, polls and compares, and it checks and starts
// promotions. Fence finishes them.
//
// [loop]
#pragma once

#include <list>

#include "api/messages_standby.h"
#include "server/rpc/storage_quota.h"
#include "server/standby/comparison.h"
#include "server/standby/fence.h"
#include "server/standby/source_view.h"

namespace quorate::server::standby {

// What stops a promotion, as sentences for the operator.
using Blockers = std::vector<std::string>;

class Leader {
 public:
  using Checked = UniqueFunction<void(Blockers)>;
  using AskConsent = UniqueFunction<void(UniqueFunction<void(const std::string& blocker)>)>;

  // All outlive it. REQUIRES: parts.env.can_reach_source().
  Leader(const Session::Parts& parts, const StorageQuota& quota, const SourceView& view);

  // To be called at first, and when the standby's state has changed.
  void on_state();
  // To be called periodically, with the latest revision that the source has reported.
  void tick(int64_t source_revision);

  // The `done` of both runs once, perhaps before they return, unless this is destroyed first. It also runs
  // when the standby breaks or becomes the primary.
  // Makes the quick checks of a promotion.
  void check(bool ignore_clients, Checked done);
  // No blockers: the cluster is the primary, or the dry run has passed. Nothing enters the log
  // without consent (consent.h).
  void promote(const api::StandbyPromoteRequest& request, AskConsent ask_consent, Checked done);

  // What only the leader knows, as sentences. `is_behind`: the member has not been current for a while.
  std::vector<std::string> problems(bool is_behind) const;
  bool is_busy() const {
    return !requests_.empty() || role_ == StandbyRole::kFencing ||
           (following_ && following_->comparison.is_running());
  }
  const SourceClient& source() const { return session_.source; }

 private:
  struct Following {
    explicit Following(Session& session)
        : follower(session), poller(session, follower), comparison(session, follower) {}
    Follower follower;
    Poller poller;
    Comparison comparison;
  };
  struct Request {
    api::StandbyPromoteRequest options;
    AskConsent ask_consent;  // empty: only the quick checks
    Checked done;            // empty once it has run
    Blockers blockers{};
    uint64_t fence = 0;  // not 0: it waits for the end of this attempt
  };
  using Shared = std::shared_ptr<Request>;

  void start(Request request);
  void check_self(Request& request) const;
  void check_alarms(const Shared& request);
  void check_source(const Shared& request);
  void check_clients(const Shared& request);
  void compare(const Shared& request);
  void catch_up(const Shared& request, bool is_last);
  void begin_fencing(const Shared& request);
  void with_consent(const Shared& request, Task proceed);
  void report_abort(const Shared& request, uint64_t deadline_ns);
  void force(const Shared& request);
  void finish(const Shared& request, const std::string& blocker = {});

  Session session_;
  const StorageQuota& quota_;
  const SourceView& view_;
  Scope scope_;  // reset when the standby stops following
  std::unique_ptr<Following> following_;
  Fence fence_{session_};
  std::list<Shared> requests_;
  StandbyRole role_ = StandbyRole::kNone;
  uint64_t attempts_ = 0;
};

}  // namespace quorate::server::standby
