// Tells a log that was copied from the one that a member wrote. The stamp is a file beside the log's segments
// that holds, in decimal, the time of its own birth. No program can set that time, so cp, tar, rsync and
// every restore of files make one that says something else. It is made anew at each start, and while the log
// grows: an older copy that is written over the files in place shows, too.
//
// An image of the whole disk keeps the time, and some file systems know none: there is only what other
// members remember then (promises.h).
//
// [loop]
#pragma once

#include <memory>
#include <string>

#include "base/types.h"
#include "quorate/runtime.h"

namespace quorate::server {

class Stamp {
 public:
  // Blocks. A stamp that cannot be read is a copy's; without one the log is none: so an operator vouches for
  // it. `matters`: whether the member can have promised something that it does not know to have forgotten.
  Stamp(const Runtime& runtime, std::string log_directory, bool matters);

  // The log is one, and does not say yet what this member owes for that.
  bool is_copy() const { return copy_; }
  // Now it does.
  void adopt() { copy_ = false; }

  // A backup of a running member that is written over its files must not find its own stamp there. So it is
  // made anew, on a helper lane, as soon as the log ends elsewhere: once after each allow().
  void keep_young(Index durable);
  void allow() { allowed_ = true; }

 private:
  const Runtime runtime_;
  const std::string path_;
  bool copy_ = false;
  bool allowed_ = false;
  std::shared_ptr<bool> renewing_ = std::make_shared<bool>(false);
  Index renewed_at_;  // where the log ended; 0: at the start
};

}  // namespace quorate::server
