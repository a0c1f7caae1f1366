// Checks that what the agent has stored is still there.
#pragma once

#include "tools/ctl/archive/environment.h"

namespace quorate::ctl::archive {

// The newest moment of a cluster that can be restored, by the objects' names and headers. All 0: none.
struct Restorable {
  int64_t current_ns = 0, revision = 0, snapshot_time_ns = 0;

  // Throws Failure if the store does not respond.
  static Restorable find(const Environment& env, const std::vector<Timeline>& timelines, uint64_t cluster_id);
  void publish(Progress& progress) const;
};

// Of one snapshot and the change files after it. Each run lists them all, reads the headers of the new ones,
// and reads a few whole, in turn. The first run reads the whole snapshot, and later ones do so as often as a
// mebibyte for each run allows. [serial]
class Audit {
 public:
  // `first`: the sequence number in the snapshot's name.
  Audit(uint64_t timeline, uint64_t first, Header snapshot)
      : timeline_{timeline}, first_(first), snapshot_(std::move(snapshot)) {}

  struct Findings {
    std::string problem{};   // names the first bad object; empty: none
    Restorable remaining{};  // with a problem
    // Another agent has started a later timeline and left it, so a restore would not choose this one.
    bool is_shadowed = false;
  };
  // The change files before `end` have been stored. Throws Failure if the store does not respond.
  Findings run(const Environment& env, uint64_t end, uint64_t cluster_id);
  const Header& snapshot() const { return snapshot_; }

 private:
  void check_snapshot(const Environment& env);  // throws BadObject
  // Throws BadObject. *sequence: the change file that it was checking.
  void check_chain(const Environment& env, const Timeline& listed, uint64_t end,
                   std::optional<uint64_t>* sequence);

  const Timeline timeline_;
  const uint64_t first_;
  const Header snapshot_;
  uint64_t next_header_ = first_, next_whole_ = 0;
  int64_t runs_until_snapshot_ = 0;
  std::string previous_ = snapshot_.previous;
};

}  // namespace quorate::ctl::archive
