// Tells a log that was copied from the one that a member wrote. The stamp is a file beside the log's segments
// that holds, in decimal, the time of its own birth. No program can set that time, so cp, tar, rsync and
// every restore of files make one that says something else. It is made anew at each start, and while the log
// grows: an older copy that is written over the files in place shows, too.
//
// An image of the whole disk keeps the time, and some file systems know none: there is only what other
// members remember then (promises.h).
//
// Blocking; on any thread.
#pragma once

#include <string>

#include "quorate/runtime.h"

namespace quorate::server {

std::string stamp_path(const std::string& log_directory);

// Also where the stamp cannot be read. Without one it is no copy: so an operator vouches for it.
bool is_copy(FileSystem& files, const std::string& log_directory);

// The log is the member's own from now on. After an error the stamp is the old one or the new one.
plugin::Status renew_stamp(FileSystem& files, const std::string& log_directory);

}  // namespace quorate::server
