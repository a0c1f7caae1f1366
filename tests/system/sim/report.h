// What people read of runs, and the ledger that counts them.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "runner.h"

namespace quorate::sim {

std::string one_line(const Finished& finished);
// Says what failed and how to repeat it; the members' log goes into a file below `directory`. `seconds`: for
// cutting the plan down, which then lies beside it.
std::string explain(const Finished& finished, const std::string& directory, double seconds);

// Sums over many runs, kept in a file between them, whatever becomes of the program.
struct Ledger {
  uint64_t next_seed = 1'000'000;
  uint64_t seeds = 0;
  struct Time {
    double virtual_seconds = 0;
    double processor_seconds = 0;
  };
  std::map<std::string, Time> times;       // by transport
  std::map<std::string, uint64_t> counts;  // "operations", "fault kill", ...
  std::vector<uint64_t> failed;            // seeds whose last run broke a promise
  struct Build {
    std::string id;
    uint64_t first_seed = 0;
  };
  std::vector<Build> builds;  // which program ran the seeds from there on

  void add(const Finished& finished);
  // A seed of `failed` was run again; it leaves the list if all was well.
  void add_again(const Finished& finished);
  // Seeds from next_seed on are run by the program as it is on the disk, plugins included.
  void note_build();
  std::string text() const;
  // False: the file is there and no ledger.
  bool load(const std::string& path);
  bool save(const std::string& path) const;  // whole or not at all
};

}  // namespace quorate::sim
