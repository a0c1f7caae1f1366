// Turns committed entries into changes of the replicated state. A pure function of the log and that state: it
// looks at no clock, no local option, no size on the disk. What is local (deadlines of leases, answers) is
// kept apart.
//
// [loop]
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "api/errors.h"
#include "base/types.h"
#include "lease/lessor.h"
#include "mvcc/store.h"
#include "raft/message.h"
#include "server/state/alarms.h"
#include "server/state/entry.h"
#include "server/state/membership.h"
#include "server/state/standby_state.h"
#include "server/state/txn.h"
#include "telemetry/steps.h"

namespace quorate::auth {
class AuthStore;
class TokenTable;
}  // namespace quorate::auth

namespace quorate::v2 {
class Store;
struct Response;
}  // namespace quorate::v2

namespace quorate::server {

// What a client that waits for the entry is told.
struct Outcome {
  std::optional<api::RpcError> error;
  int64_t revision = 0;       // of the store after the entry
  bool changed_keys = false;  // and so made that revision
  OpOutcome op;               // of a put or a delete
  TxnOutcome txn;
  int64_t lease_id = 0;
  int64_t lease_ttl = 0;
  std::vector<Alarms::Alarm> alarms;
  std::shared_ptr<const v2::Response> v2;
  telemetry::EntryTimes times;  // set by the ApplyQueue, and so all 0 unless the entry was applied
};

class Applier {
 public:
  // The other parts of the replicated state; all outlive the applier.
  struct State {
    mvcc::Store& store;
    lease::Lessor& lessor;
    Alarms& alarms;
    Membership& membership;
    auth::AuthStore& auth;
    auth::TokenTable& tokens;  // local: what is applied does not depend on it
    v2::Store& v2;
    StandbyState& standby;
  };
  // `slice_keys`: more than so many keys are not looked at in one turn of the loop. What is applied does not
  // depend on it.
  Applier(State state, uint64_t slice_keys);
  ~Applier();

  // Restores the state that meta records hold. An error names the record.
  plugin::Status restore(const mvcc::Recovered&, uint64_t now_ns);

  // What stands between an entry and apply().
  struct Needs {
    // Versions whose records decide how it applies and that are not in memory: the caller fetches them and
    // hands them to resolve(), then asks again.
    std::vector<mvcc::KeyVersion> records;
    bool slices = false;  // it is much: apply_slice() instead
  };
  Needs needs(const plugin::Buffer& data);
  // False: the record is not what it should be.
  bool resolve(const mvcc::KeyVersion&, mvcc::Record);

  // Applies the entry. `answer`: someone waits for the outcome. The events live until the next apply.
  std::span<const mvcc::Event> apply(Index, Term, const plugin::Buffer& data, bool answer, uint64_t now_ns,
                                     Outcome* out);
  // The same in slices, one in a turn of the loop: to be called with the same arguments, which live as long,
  // until it answers kDone. Until then everybody else sees the state before the entry. kRecords: those of
  // wanted() are to be resolved first. `on_events` is told the events of each slice, of a revision that is
  // not published, and nothing once it is.
  using Progress = Execution::Progress;
  Progress apply_slice(Index, Term, const plugin::Buffer& data, bool answer, Outcome* out,
                       const std::function<void(std::span<const mvcc::Event>)>& on_events);
  std::vector<mvcc::KeyVersion> wanted() const;
  // An entry that changes no state of ours (a no-op): only the applied index moves.
  void apply_nothing(Index, Term);
  // A membership change. `refused`: why the consensus core left everything as it was, or null.
  void apply_change(const raft::Entry&, const char* refused, Outcome* out);

 private:
  // Checks the entry against the cluster's role, and the users and roles that are applied; true: refused.
  bool denied(const EntryView&, Outcome* out) const;
  void change_auth(mvcc::Apply&, std::string_view request, Outcome* out);
  void log_in(std::string_view request, uint64_t now_ns, Outcome* out);
  void write_v2(mvcc::Apply&, std::string_view request, bool answer, Outcome* out);
  void expire_v2(mvcc::Apply&, std::string_view request, Outcome* out);
  void dispatch(mvcc::Apply&, const EntryView&, bool answer, uint64_t now_ns, Outcome* out);
  void put(mvcc::Apply&, std::string_view request, bool answer, Outcome* out);
  void remove(mvcc::Apply&, std::string_view request, bool answer, Outcome* out);
  void txn(mvcc::Apply&, std::string_view request, bool answer, Outcome* out);
  bool decode_delete(std::string_view request, wire::Arena&, api::DeleteRangeRequest*, Outcome* out) const;
  bool decode_txn(std::string_view request, wire::Arena&, api::TxnRequest*, Outcome* out) const;
  void compact(mvcc::Apply&, std::string_view request, Outcome* out);
  void grant(mvcc::Apply&, std::string_view request, uint64_t now_ns, Outcome* out);
  bool revoke(mvcc::Apply&, std::string_view request, uint64_t keys, Outcome* out);
  void checkpoint_leases(mvcc::Apply&, std::string_view request, uint64_t now_ns, Outcome* out);
  void alarm(mvcc::Apply&, std::string_view request, Outcome* out);
  void publish(mvcc::Apply&, std::string_view request, Outcome* out);
  void cluster_version(mvcc::Apply&, std::string_view request, Outcome* out);
  void forget_members(mvcc::Apply&, std::string_view request, Outcome* out);
  void change_member(mvcc::Apply&, const raft::ChangeItem&, const MemberInfo* told);
  void remove_member(mvcc::Apply&, uint64_t id, const peer::Promised& shared);
  Effects effects(mvcc::Apply& apply, bool answer) const {
    return Effects(apply, state_.lessor, deciding_, answer, state_.store.compacted());
  }
  Execution execution(mvcc::Apply& apply, bool answer, const api::TxnRequest& txn, TxnOutcome* out) const {
    return Execution(apply, state_.lessor, deciding_, answer, state_.store.compacted(), txn, out);
  }
  Progress slice(mvcc::Apply&, const EntryView&, bool answer, Outcome* out);
  // Decides under the active alarms; true: refused.
  bool refused(bool needs_space, Outcome* out) const;

  State state_;
  const uint64_t slice_keys_;
  DecidingRecords deciding_;
  struct Sliced;
  std::unique_ptr<Sliced> sliced_;  // the entry that is applied in slices
};

}  // namespace quorate::server
