// Adds the cure to start-up errors that come from the operating system.
#pragma once

#include <string>

#include "quorate/plugin/base.h"

namespace quorate::host {

// "FLAG: PATH: CAUSE; CURE" for a directory that cannot be created or used. `error` is an errno value.
plugin::Status folder_error(const char* flag, const std::string& path, int error);

// If `error` ends with the system's text for a well-known errno value, appends "; " and what to do about it.
std::string with_cure(std::string error);

}  // namespace quorate::host
