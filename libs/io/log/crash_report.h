// Logs a fatal signal with its stack and the plugin in which it arose. The signal then takes its usual
// course, so the process still dumps core.
#pragma once

#include <string>

namespace quorate::host {

struct LogOptions;

// Installs the handlers. Call it once, before any plugin is loaded: a language runtime passes the signals
// that are not its own to the handlers that it found. The line goes to stderr and to the outputs of `log`.
void report_crashes(const LogOptions& log);

// [serial] Call it after loading a plugin. `address` is in its library. The libraries that it has brought
// into the process are attributed to it too.
void add_plugin_to_crash_reports(const std::string& name, const void* address);

// Gives the calling thread a signal stack until it ends, so that an overflow of its own stack is reported.
void use_signal_stack();

}  // namespace quorate::host
