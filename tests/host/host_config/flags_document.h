// Generates docs/reference/flags.md from the table of flags.
#pragma once

#include <string>

namespace quorate::host {

std::string flags_document();

}  // namespace quorate::host
