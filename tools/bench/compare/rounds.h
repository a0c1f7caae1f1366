// What `compare` and `engine` share: interleaved rounds, the files of results, and repeating a run.
#pragma once

#include "compare/comparison.h"
#include "flags.h"

namespace quorate::bench {

Flags with_round_flags(Flags flags);

class Rounds {
 public:
  // Borrows the first two. `comparison` has its servers and workloads. Nothing is written before run().
  Rounds(Comparison& comparison, const Arguments& arguments, const std::vector<std::string>& command_line,
         const std::string& scratch);

  // Among them, what differs from the manifest of --against.
  void print_warnings();
  // A Failure of `measure` becomes the sample's error. A signal ends the rounds.
  void run(const std::function<void(Sample&)>& measure);
  // Returns the exit status.
  int report() const;

 private:
  Comparison& comparison_;
  const Arguments& arguments_;
  const std::string out_;
  int status_ = 0;
};

Command repeat_command();
// The command line that repeats the run.
std::vector<std::string> words_to_repeat(const Arguments& repeat);

}  // namespace quorate::bench
