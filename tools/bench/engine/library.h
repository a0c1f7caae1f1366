// Reads a plugin's library without loading it.
#pragma once

#include <optional>
#include <string>

namespace quorate::bench {

// The name in its descriptor, which a renamed file keeps. Empty for a bad file, which its loader reports.
std::optional<std::string> name_in_library(const std::string& path);

}  // namespace quorate::bench
