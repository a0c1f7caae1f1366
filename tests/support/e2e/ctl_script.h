// Runs a script of etcdctl commands. A line is one of
//   ARGUMENTS [<< TEXT]   one command, with blanks and quotes as in a shell; TEXT is its input
//   start W ARGUMENTS     a command that goes on, named W
//   until W TEXT          waits until it has written that: the last of what is to be shown
//   stop W                interrupts it and shows what it wrote
//   wait W                waits until it ends by itself
// In TEXT \n is a line's end. $MEMBER stands for the member's id in hex, $L1, $L2 … for the leases that the
// script was granted. Recorded answers are compared with those of etcdctl 3.4.
#pragma once

#include "support/e2e/scripts.h"
#include "support/process_server/api_client.h"
#include "support/process_server/etcdctl.h"
#include "support/process_server/server.h"

namespace quorate::test {

// Standard output, the lines of standard error that start with "Error:", and the exit code, without what
// differs from server to server or run to run. Against a server that was just started, or in what the frame
// says of its store: then all keys are those from "\1" on.
Transcript run_ctl_script(const Script& script, const Server& server, const Frame& frame = {});

}  // namespace quorate::test
