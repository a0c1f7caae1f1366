// Applies a standby's entries: the changes of its source, and the commands that change its role. Like the
// Applier that owns it, it is a pure function of the log and the replicated state.
//
// [loop]
#pragma once

#include <map>
#include <optional>

#include "backup/change_stream.h"
#include "server/state/applier.h"

namespace quorate::server {

// For one entry.
class StandbyApplier {
 public:
  // For a lease that had ended on the source before its TTL could be looked up.
  static constexpr int64_t kUnknownTtlSeconds = 60;

  explicit StandbyApplier(const Applier::State& state) : state_(state) {}

  // Whether an entry of kind kStandbyChanges has more than so many events.
  static bool has_more_events(std::string_view changes, uint64_t events);

  // Applies such an entry, with at most one revision. Looks at up to `events` of them; false: call it again
  // with the same entry. A revision that does not fit the keys changes none of them and breaks the standby.
  bool apply_changes(mvcc::Apply& apply, std::string_view changes, uint64_t events, Outcome* out);
  void apply_command(mvcc::Apply& apply, std::string_view command, Outcome* out);

 private:
  struct Version {
    int64_t create_revision = 0, version = 0;  // both 0: there is no such key
  };
  bool begin(mvcc::Apply& apply, std::string_view changes, Outcome* out);
  bool fits(const mvcc::Apply& apply, const backup::Event& event);
  void write(mvcc::Apply& apply, const backup::Event& event);
  void take_leases(mvcc::Apply& apply);
  void take_polled_state(mvcc::Apply& apply);
  void set_lease(mvcc::Apply& apply, int64_t id, int64_t ttl_seconds);
  void end_lease(mvcc::Apply& apply, int64_t id);
  void replace_auth(mvcc::Apply& apply, const backup::StateRecords& records);
  bool run(mvcc::Apply& apply, const StandbyCommand& command);

  const Applier::State state_;
  std::optional<backup::ChangeBatch> batch_;
  size_t checked_ = 0, written_ = 0;
  std::map<std::string_view, Version> changed_;  // by the events that were checked
};

}  // namespace quorate::server
