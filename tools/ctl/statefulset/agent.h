// `quoratectl kubernetes-pod`: the first process of a pod in a StatefulSet. It makes the pod a member, runs
// the server, and keeps the cluster's members equal to the StatefulSet's replicas.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl::statefulset {

// Its entry in the command table. The command returns the server's exit code.
Command agent_command();

}  // namespace quorate::ctl::statefulset
