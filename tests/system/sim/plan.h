// What happens in a run, as a list made from its seed before it begins: so a failing run can be cut down by
// leaving things out.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "workload.h"

namespace quorate::sim {

enum class Fault : uint32_t {
  // Processes
  kKill,       // SIGKILL
  kKillAll,    // all at once
  kStop,       // SIGTERM
  kPause,      // SIGSTOP for less than an election takes
  kLongPause,  // and for longer
  kCrashLoop,  // killed again while it starts
  kSlowCpu,
  kHelperStalls,  // one helper thread stands still: slow apply, slow engine, slow log
  // Power and disks
  kPowerCut,  // any subset of the unsynced sectors survives, some torn
  kPowerCutAll,
  kPowerCutInWrite,  // between two operations on files
  kSlowDisk,
  kStalledDisk,
  kLogWriteError,  // EIO when the write-ahead log is written
  kLogSyncError,   // a failed fsync, which drops what it should have kept
  kEngineError,    // EIO of the engine's files
  kReadError,
  kNoSpace,
  kNoSpaceEngine,  // the log has space
  // Network
  kIsolate,     // one member from all others
  kIsolateIn,   // it is heard, and hears nothing
  kIsolateOut,  // it hears, and is not heard
  kSplit,       // two halves
  kRing,        // each hears its neighbours only
  kBridge,      // two halves and one that hears both
  kDepose,      // whoever leads is cut off, again and again
  kFlap,        // a connection that comes and goes
  kLoss,
  kDelay,
  kNarrow,  // little bandwidth
  kCuts,    // connections break in the middle of a message
  kResets,  // every connection of a member, at once
  kBitFlips,
  kFragments,   // messages arrive in pieces
  kClientsCut,  // clients lose one member
  // Clocks
  kClockDrift,
  kClockStep,
  // The cluster's own
  kMoveLeader,
  kReplace,  // a member is removed and added anew
  // What a minority may suffer
  kLostDisk,  // the machine comes back with an empty one
  kOldDisk,   // or with an earlier state of its own
  kBitRot,    // bits of files are others
  kLies,      // an engine that reads wrong or forgets
  // Later than the others, and drawn beside them, so that no seed means another run than it did.
  kLargeLost,  // what is larger than a packet between members, however often it is sent
  kReorder,    // messages of Raft are overtaken by later ones, by up to half a second
  kDuplicate,  // or come again, so much later
  kOldCopy,    // one of a minority is restored from a backup of its files, whatever else goes on
};
constexpr uint32_t kFaults = 47;
const char* name_of(Fault fault);

struct PlannedAct {
  uint64_t at_ns = 0;
  Act act = Act::kPut;
  uint64_t dice = 0;
};
struct PlannedFault {
  uint64_t at_ns = 0;
  uint64_t for_ns = 0;
  Fault fault = Fault::kKill;
  uint64_t dice = 0;
};

struct Plan {
  uint64_t seed = 0;
  size_t members = 3;
  std::string transport = "grpc";
  uint64_t length_ns = 60 * kSecond;
  bool buggify = true;               // whether sites.h has a say
  std::vector<PlannedAct> acts;      // by time
  std::vector<PlannedFault> faults;  // by time
};

// `members`: 0, the seed decides.
Plan make_plan(uint64_t seed, size_t members = 0);

}  // namespace quorate::sim
