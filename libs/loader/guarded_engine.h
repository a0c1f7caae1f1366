// Stands between the core and a storage plugin, which may be anybody's.
//
// - Every error names the plugin.
// - A response that breaks the contract becomes an error: a missing object, a scan out of order or range, a
//   missing or surplus result, or a batch whose last entry cannot be read back. The core then keeps the batch
//   and its log entries, and reopens the store.
// - A call cannot be cancelled, so one that hangs ends the process (exit_permit.h says when), and a restart
//   replays the write-ahead log. So does an exception that escapes from a noexcept method.
#pragma once

#include <string>

#include "libs/io/log/log.h"
#include "quorate/plugin/storage.h"

namespace quorate::host {

// `name` is "storage-x". `log` outlives the result. A call may take `timeout_ns` (0: for ever), and open(),
// close() and compact() 60 times as long. The first open() starts to watch the calls.
plugin::Ref<plugin::Engine> guard_engine(plugin::Ref<plugin::Engine> engine, const std::string& name,
                                         uint64_t timeout_ns, LogSink* log);

// For the terminate handler. If this thread is in a call to a guarded engine, logs the plugin, the call and
// the current exception, and exits with 1.
void exit_if_in_storage_call();

}  // namespace quorate::host
