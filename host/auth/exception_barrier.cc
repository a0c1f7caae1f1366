#include "host/auth/exception_barrier.h"

#include <cxxabi.h>

#include <csetjmp>
#include <cstdlib>
#include <exception>
#include <mutex>
#include <string>

namespace quorate::host {
namespace {

using plugin::Code;
using plugin::Status;

thread_local std::jmp_buf* way_back = nullptr;  // set while this thread is in a plugin
thread_local Status reason;
std::terminate_handler next_handler = nullptr;

// Ok: the process is out of memory.
Status describe_current_exception() {
  if (!std::current_exception())
    return Status(Code::kInternal, "let an exception escape, or called terminate()");
  try {
    throw;
  } catch (const std::bad_alloc&) {
    return {};
  } catch (const std::exception& error) {
    return Status(Code::kInternal, std::string("let an exception escape: ") + error.what());
  } catch (...) {
    return Status(Code::kInternal, "let an exception escape");
  }
}

[[noreturn]] void on_terminate() {
  if (std::jmp_buf* target = std::exchange(way_back, nullptr)) {
    reason = describe_current_exception();
    if (!reason.ok()) {
      // The runtime has begun to catch the exception. This frees it.
      if (std::current_exception()) abi::__cxa_end_catch();
      std::longjmp(*target, 1);
    }
  }
  if (next_handler != nullptr) next_handler();
  std::abort();
}

}  // namespace

Status call_behind_barrier(void (*call)(const void*), const void* context) {
  static std::once_flag installed;
  std::call_once(installed, [] { next_handler = std::set_terminate(on_terminate); });
  std::jmp_buf here;
  if (setjmp(here) != 0) return std::exchange(reason, {});
  way_back = &here;
  call(context);
  way_back = nullptr;
  return {};
}

}  // namespace quorate::host
