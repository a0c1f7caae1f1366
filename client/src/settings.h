// Validation of Options.
#pragma once

#include <string>
#include <string_view>

#include "channel.h"

namespace quorate::client {

// Errors are kInvalidArgument.
Status check_options(const Options& options);
// gRPC aborts the process on any other header value.
bool is_printable(std::string_view text);

}  // namespace quorate::client
