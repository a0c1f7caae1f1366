// What one member last saw of the source's alarms. What guards against two primaries is also kept in a file,
// since the source may be gone by the next start. After a promotion it seals a source that it finds with the
// promotion's fence, so that clients who are still there get no stale keys.
//
// [loop]
#pragma once

#include <optional>

#include "server/member/member_env.h"
#include "server/standby/queries.h"
#include "server/state/replicated_state.h"

namespace quorate::server::standby {

// Why a CORRUPT alarm that is not this standby's stops it.
std::string describe_foreign_fence(uint64_t fence);

class SourceView {
 public:
  // Both outlive it. Reads the file.
  SourceView(const MemberEnv& env, const ReplicatedState& state);

  // Reads the source's state, notes its alarms, and passes its revision on. One at a time. `source` does not
  // outlive this.
  void read(SourceClient& source, SourceClient::Done<int64_t> done);
  // To be called periodically. Keeps looking once the standby no longer follows.
  void tick();
  // Looks now if the cluster is a primary. `done` runs after one attempt to seal the source, or before this
  // returns if there is nothing to look at. It does not run after this is destroyed.
  void seal(Task done);

  uint64_t seen_unix_s() const { return seen_unix_s_; }  // 0: not since the start
  // Those that concern a standby's clients: NOSPACE, and CORRUPT unless it is its own fence.
  std::vector<Alarms::Alarm> alarms() const;
  std::optional<uint64_t> foreign_fence() const { return foreign_fence_; }
  // Of a primary: whether the source was fenced when it was last seen.
  bool is_fenced() const { return state().source_fenced && !was_unfenced_; }
  // Empty unless the fence of an aborted promotion may still be up.
  std::string leftover_fence() const;
  // Sentences for the operator, apart from the foreign fence.
  std::vector<std::string> problems() const;

 private:
  const StandbyState& state() const { return state_.standby; }
  // `before`: the state when the read began.
  void note(const StandbyState& before, const std::vector<Alarms::Alarm>& alarms);
  void save();
  bool can_look() const;
  void on_looked();

  const MemberEnv& env_;
  const ReplicatedState& state_;
  const std::string path_;
  Scope scope_;
  std::string saved_;
  std::optional<uint64_t> foreign_fence_;
  bool was_unfenced_ = false;
  std::vector<Alarms::Alarm> no_space_;
  uint64_t lifted_attempts_ = 0;  // none of them had a fence
  uint64_t seen_unix_s_ = 0, next_read_ns_ = 0;
  bool is_reachable_ = false, has_later_writes_ = false, is_saving_ = false;
  bool awaits_seal_ = false;  // the source was last seen with the promotion's fence, and without a seal
  std::vector<Task> seal_waiters_;
  std::unique_ptr<SourceClient> source_;
};

}  // namespace quorate::server::standby
