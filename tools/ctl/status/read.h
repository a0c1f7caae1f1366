// Tests whether a member serves linearizable reads.
#pragma once

#include <google/protobuf/message.h>

#include <functional>

#include "quorate/client/status.h"

namespace quorate::ctl::status {

using UnaryCall = std::function<client::Status(const char* path, const google::protobuf::Message& request,
                                               google::protobuf::Message& response)>;

// Ok only if the member has passed a read barrier, whatever keys the user may read.
client::Status try_read(const UnaryCall& call);

}  // namespace quorate::ctl::status
