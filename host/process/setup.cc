#include "host/process/setup.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <exception>
#include <new>
#include <system_error>

#include "libs/loader/guarded_engine.h"
#include "libs/process/output.h"
#include "libs/process/signals.h"

namespace quorate::host {
namespace {

// Threads are started and memory is taken in many places, by libraries too, and there is no going on without.
[[noreturn]] void on_terminate() {
  try {
    if (std::current_exception()) std::rethrow_exception(std::current_exception());
  } catch (const std::system_error& error) {
    if (error.code() == std::errc::resource_unavailable_try_again) {
      write_error(
          "quorate: a thread could not be started: out of memory or processes; raise the limit "
          "(ulimit -u, TasksMax=, or the container's)\n");
      _exit(1);
    }
  } catch (const std::bad_alloc&) {
    write_error("quorate: out of memory; raise the limit (ulimit -v), or lower --cache-bytes\n");
    _exit(1);
  } catch (...) {
  }
  exit_if_in_storage_call();
  __gnu_cxx::__verbose_terminate_handler();
  std::abort();
}

// A descriptor below 3 that is closed would be given to the next file, and the log would be written into
// that.
void open_standard_descriptors() {
  for (int fd = 0; fd <= 2; ++fd) {
    if (fcntl(fd, F_GETFD) == -1 && errno == EBADF) (void)!open("/dev/null", O_RDWR);
  }
}

}  // namespace

void set_up_process() {
  std::set_terminate(on_terminate);
  open_standard_descriptors();
  ignore_signals();
}

}  // namespace quorate::host
