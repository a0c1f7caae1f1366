// The one place that reads the texts of errors from servers and from gRPC. etcd gives many errors the same
// status code, so only the text tells them apart. Not installed; quoratectl uses it too. [thread-safe]
#pragma once

#include "quorate/client/status.h"

namespace quorate::client {

enum class Reason {
  kOther,
  kMemberRefuses,  // on arrival, for a cause that concerns only this member
  kLearner,        // the same, because it is a learner
  kInterrupted,    // the member or the stream stopped during the call
  kNotConnected,   // gRPC had no connection to put the request on
  kTooLargeToSend,
  kTooLargeToReceive,
  kTokenRefused,
  kLoginFailed,
  kAuthNotEnabled,
  kRootLacksRole,
  kRoleExists,
};

Reason reason_of(const Status& status);

// The fault is the member's or the network's, so another member may succeed.
bool is_member_failure(const Status& status);

// Whether the text is a server's own, and not gRPC's.
bool has_server_text(const Status& status);

}  // namespace quorate::client
