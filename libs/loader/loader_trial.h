// Loads a library in a process of its own first. One that is damaged may end whoever loads it, in the dynamic
// linker or in its own constructors, before it can be asked anything.
#pragma once

#include <string>

#include "quorate/plugin/abi.h"

namespace quorate::host {

// How the process ended that loaded `file` and made the plugin's object: empty when by itself, whatever the
// plugin answered. `host` may be null; its log is not given to the plugin. Takes as long as loading does, at
// most `seconds`. Must not be called while another thread loads libraries.
std::string try_to_load(const std::string& file, plugin::HostServices* host,
                        plugin::View<plugin::Option> options, unsigned seconds = 10);

}  // namespace quorate::host
