// The active alarms: replicated state, member by member. etcd-surface §1.7.
#pragma once

#include <set>
#include <utility>
#include <vector>

#include "api/errors.h"
#include "api/ids.h"
#include "api/messages.h"

namespace quorate::server {

class Alarms {
 public:
  struct Alarm {
    uint64_t member = 0;
    api::AlarmType type = api::AlarmType::kNone;
    friend auto operator<=>(const Alarm&, const Alarm&) = default;
  };
  // A standby has replaced this cluster. To the applier, this is a CORRUPT alarm like any other.
  static const Alarm kSeal;

  // Whether the set changed.
  bool activate(const Alarm& alarm) { return set_.insert(alarm).second; }
  bool deactivate(const Alarm& alarm) { return set_.erase(alarm) != 0; }
  // kNone: all.
  std::vector<Alarm> get(api::AlarmType type) const {
    std::vector<Alarm> found;
    for (const Alarm& alarm : set_) {
      if (type == api::AlarmType::kNone || alarm.type == type) found.push_back(alarm);
    }
    return found;
  }
  bool active(api::AlarmType type) const { return !get(type).empty(); }
  void clear() { set_.clear(); }
  bool has(const Alarm& alarm) const { return set_.contains(alarm); }
  bool is_sealed() const { return has(kSeal); }

 private:
  std::set<Alarm> set_;
};

inline constexpr Alarms::Alarm Alarms::kSeal{api::kSealId, api::AlarmType::kCorrupt};

// The error for linearizable reads of keys. Clients retry it at their other endpoints.
inline api::RpcError cluster_is_sealed() {
  return {api::GrpcCode::kUnavailable,
          "etcdserver: this cluster is sealed, because its standby has replaced it; use the new primary"};
}

}  // namespace quorate::server
