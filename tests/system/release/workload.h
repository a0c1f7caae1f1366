// What the committed data directories were written with, and how a member's state is compared. The recorded
// responses depend on both: add a function for a new release, and leave these as they are.
#pragma once

#include "support/process_server/server.h"

namespace quorate::test {

constexpr int64_t kCompacted = 12;  // the revision that is compacted after the first round

// Each round has its own `base`: 100, 200, ... Once authentication is enabled, the default token is root's.
void write_round(const Server& server, int64_t base);
void write_users(const Server& server, int64_t base);
void write_v2_keys(const Server& server, int64_t base);
// One entry that is too large for a WAL segment of version 1.
void write_huge_value(const Server& server);

// Everything that a client can learn about the member's state, without what changes from run to run.
std::string describe_store(const Server& server);
std::string describe_users(const Server& server);
std::string describe_v2_keys(const Server& server);
// A description without the cluster ID and the members, because a restore founds a new cluster.
std::string without_ids(const std::string& text);

}  // namespace quorate::test
