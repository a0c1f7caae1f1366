// What the program does before anything else.
#pragma once

namespace quorate::host {

// Opens the standard descriptors that are closed, ignores the signals that must not end the process, and lets
// a lack of memory or threads end it with a message.
void set_up_process();

}  // namespace quorate::host
