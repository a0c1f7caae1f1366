// What a salvage may do, and what it reports about a damaged engine.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace quorate {

enum class Salvage {
  kNo,                 // damage is an error
  kYes,                // it is one only if users and roles are in doubt, or nothing is intact
  kAcceptingAuthLoss,  // it is one only if nothing is intact
};

enum class KeyLoss {
  kMissing,     // its last value is lost, and the snapshot lacks the key
  kOlderValue,  // its last value is lost, and the snapshot has an earlier one
  kUncertain,   // a request in the log may have had another effect on it
  kNewLease,    // its lease is lost or had ended, and was granted anew
};

// A key may differ from the member's only if `keys` has it, or `doubtful_until` covers it.
struct SalvageLoss {
  static constexpr int64_t kNewLeaseSeconds = 3600;
  struct Revisions {
    int64_t first = 0, last = 0;  // inclusive
  };

  std::string cause;                 // the engine's error; empty: its records were not salvaged one by one
  uint64_t lost_records = 0;         // 0: none, or unknown
  uint64_t surplus_records = 0;      // deleted ones that came back, and could not be identified
  std::vector<Revisions> revisions;  // that may have lost records; ascending and disjoint
  std::map<std::string, KeyLoss> keys;
  // If not 0, any key may be missing, and one that was last written at or before this revision may be out of
  // date or deleted.
  int64_t doubtful_until = 0;
  bool is_end_unknown = false;    // the state record is lost, so the log was not applied
  bool is_meta_in_doubt = false;  // leases, alarms and v2 keys
  bool is_auth_in_doubt = false;  // users and roles as well
  // Of a snapshot with holes:
  bool is_auth_enabled = false;
  int64_t compacted = -1;

  int64_t last_damaged_revision() const {
    return std::max(doubtful_until, revisions.empty() ? 0 : revisions.back().last);
  }
  bool has_holes() const { return last_damaged_revision() != 0 || is_meta_in_doubt; }
};

}  // namespace quorate
