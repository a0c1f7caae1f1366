#include "host/auth/exception_barrier.h"

#include <cxxabi.h>

#include <csetjmp>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <mutex>
#include <string>
#include <utility>

namespace quorate::host {
namespace {

using plugin::Code;
using plugin::Status;

struct Barrier {
  std::jmp_buf way_back;
  const std::exception_ptr outer_exception = std::current_exception();  // that the caller is handling
};

thread_local Barrier* current = nullptr;  // set while this thread is in a plugin
thread_local char reason[512];            // not on the heap: the handler must not throw
std::terminate_handler next_handler = nullptr;

// A plugin may ask for an absurd size that a client sent. But if small allocations fail too, the exception
// may come from a host function that the plugin called, which must not be abandoned.
bool is_memory_exhausted() {
  constexpr size_t kProbeBytes = 1u << 20;
  void* volatile probe = std::malloc(kProbeBytes);  // volatile, or the compiler removes the call
  const bool failed = probe == nullptr;
  std::free(probe);
  return failed;
}

void set_reason(const char* suffix, const char* text = "") {
  std::snprintf(reason, sizeof reason, "let an exception escape%s%s", suffix, text);
}

// Sets `reason`. False: the process has to end.
bool can_recover(const Barrier& barrier) {
  if (std::current_exception() == barrier.outer_exception) {
    set_reason(", or called terminate()");
    return !is_memory_exhausted();
  }
  try {
    throw;
  } catch (const std::bad_alloc& error) {
    set_reason(": ", error.what());
    return !is_memory_exhausted();
  } catch (const std::exception& error) {
    set_reason(": ", error.what());
  } catch (...) {
    set_reason("");
  }
  return true;
}

[[noreturn]] void on_terminate() {
  if (Barrier* barrier = std::exchange(current, nullptr); barrier != nullptr && can_recover(*barrier)) {
    // The runtime has begun to catch the exception, and the plugin may have thrown it inside a catch block.
    // Ending those handlers frees their exceptions.
    while (std::current_exception() != barrier->outer_exception) abi::__cxa_end_catch();
    std::longjmp(barrier->way_back, 1);
  }
  if (next_handler != nullptr) next_handler();
  std::abort();
}

}  // namespace

Status call_behind_barrier(void (*call)(const void*), const void* context) noexcept {
  static std::once_flag installed;
  std::call_once(installed, [] { next_handler = std::set_terminate(on_terminate); });
  Barrier barrier;
  Barrier* const outer = current;
  if (setjmp(barrier.way_back) != 0) {
    current = outer;
    return Status(Code::kInternal, std::string(reason));
  }
  current = &barrier;
  call(context);
  current = outer;
  return {};
}

}  // namespace quorate::host
