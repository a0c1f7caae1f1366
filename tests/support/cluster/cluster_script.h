// Runs a script of etcdctl commands against a cluster of three.
//
// A line is a command for all three endpoints; `@2 …` asks the second alone; `when-healthy …` asks again
// while the cluster reports that its members have not known each other for long enough. $ID1…, $PEER1… are
// the founders' ids and peer URLs, $SPARE1… URLs that nobody has, $NEW1… the ids of the members that the
// script adds. The first member leads.
#pragma once

#include "support/cluster/cluster.h"
#include "support/process_server/transcript.h"

namespace quorate::test {

// The lines of each response are sorted, and ids and addresses are replaced by names.
Transcript run_cluster_script(const Script& script, Cluster& cluster);

}  // namespace quorate::test
