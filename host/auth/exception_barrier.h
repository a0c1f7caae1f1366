// Keeps an exception of an auth plugin from ending the member.
//
// The SDK's methods are noexcept, so an exception that a plugin does not catch never reaches the host's
// frames: it calls std::terminate() inside the plugin. The barrier's terminate handler jumps back to the
// host. The plugin's method is abandoned, so its memory may leak and its locks may stay locked.
//
// ISO C++ leaves this undefined. It relies on the Itanium C++ ABI and glibc; see ADR 18.
#pragma once

#include "quorate/plugin/base.h"

namespace quorate::host {

// [thread-safe] Runs call(context). Returns `internal` with the exception's text if it was abandoned.
// std::bad_alloc ends the process if memory is still exhausted afterwards.
plugin::Status call_behind_barrier(void (*call)(const void*), const void* context) noexcept;

// `call` is abandoned with the plugin's method, so it should own nothing that needs a destructor.
template <typename Call>
plugin::Status call_behind_barrier(const Call& call) {
  return call_behind_barrier([](const void* context) { (*static_cast<const Call*>(context))(); }, &call);
}

}  // namespace quorate::host
