// Runs a script of gRPC calls. A line is one of
//   METHOD [request as text]     a unary call, or RangeStream, whose parts are put together
//   KeepAlive [request]          one LeaseKeepAlive
//   open W | send W [WatchRequest] | half W       a Watch call named W
//   recv W [N]                   its next N answers
//   events W N                   answers until they held N events, which are listed by watch. How events are
//   spread
//                                over answers is the server's choice, but that no revision is torn apart is
//                                checked
//   progress W                   asks until it is answered; so nothing else was on its way
//   begin C METHOD [request]     a unary call named C that is left to itself
//   answer C                     its answer, when it comes
//   observe O [LeaderRequest]    an Observe call named O
//   leaders O [N]                its next N answers
//   until KEY                    waits until there is such a key
//   meta NAME=VALUE              metadata of the next call
//   raw PATH [hex]               any path, any bytes
//   expire ID                    waits until the lease is gone
//   fill PREFIX COUNT SIZE       puts that many values of that size
// $MEMBER stands for the member's id, $ADDED for that of the member that was added last, $TOKEN for the token
// of the last login.
#pragma once

#include "support/e2e/scripts.h"
#include "support/process_server/api_client.h"
#include "support/process_server/server.h"

namespace quorate::test {

// Against a server that was just started, or in what the frame says of its store.
Transcript run_grpc_script(const Script& script, const Server& server, const Frame& frame = {});

}  // namespace quorate::test
