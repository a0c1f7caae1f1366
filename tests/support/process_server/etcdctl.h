// The real etcdctl, and its output without what differs from run to run.
//
//   QUORATE_ETCDCTL   the etcdctl to use (default: on PATH)
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace quorate::test {

const std::string& etcdctl();  // empty: not on this machine
bool etcdctl_is_34();
// Makes etcdctl() name another program, and returns the one before. No script may be running.
std::string replace_etcdctl(std::string path);
// A line as a shell splits it: blanks and quotes.
std::vector<std::string> shell_words(std::string_view line);

// Sizes, durations and raft's numbers become "#". `status`: the line is of `endpoint status`, whose cells are
// masked in the simple form, too; its endpoints are named ENDPOINT….
std::string mask_ctl_line(std::string line, bool status);
void mask_ctl_fields(std::string* text);

}  // namespace quorate::test
