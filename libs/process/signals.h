// SIGTERM, SIGINT and SIGHUP, taken by a thread of its own: also a loop that hangs can be ended.
#pragma once

#include "quorate/base/function.h"
#include "quorate/plugin/host.h"

namespace quorate::host {

// SIGPIPE and SIGXFSZ: the calls that they would end the process for answer with an error.
void ignore_signals();

// Before the first thread, since every thread inherits it, and not before the configuration was read: a
// --config-file that is a pipe may keep us waiting, and whoever started us must be able to end that.
void block_signals();

// `on_first` runs on the signals' thread, with the signal's name; a second signal, from half a second later
// on, ends the process with 128 + its number. `on_hangup` runs there for each SIGHUP. For the life of the
// process.
void handle_signals(plugin::Log* log, UniqueFunction<void(const char* name)> on_first,
                    UniqueFunction<void()> on_hangup);

}  // namespace quorate::host
