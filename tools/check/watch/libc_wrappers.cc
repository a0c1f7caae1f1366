// Replaces the functions of libc that may block, to notify blocking.h of each call, and for read_errors.h.
// Unlike seccomp and ptrace, this works in any container and under qemu-user. It does not see the raw system
// calls of an allocator, a sanitizer or Go's scheduler, which are not the plugin's fault. Only the checker's
// executable links this file.
#include <arpa/inet.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdio>
#include <ctime>
#include <utility>

#include "tools/check/watch/blocking.h"
#include "tools/check/watch/read_errors.h"

namespace quorate::check {
namespace {

// On x86-64 and arm64, each argument and result of these functions travels in one integer register, so one
// signature forwards them all.
using Word = intptr_t;
using Function = Word(Word, Word, Word, Word, Word, Word);

// 0 for the standard streams and their duplicates, which count as the log.
mode_t type_of(Word descriptor) {
  struct stat status {};
  if (static_cast<int>(descriptor) <= STDERR_FILENO || syscall(SYS_fstat, descriptor, &status) != 0) return 0;
  for (const int stream : {STDOUT_FILENO, STDERR_FILENO}) {
    struct stat log {};
    if (syscall(SYS_fstat, stream, &log) == 0 && log.st_dev == status.st_dev && log.st_ino == status.st_ino)
      return 0;
  }
  return status.st_mode & S_IFMT;
}

bool is_blocking(Word descriptor) { return (fcntl(static_cast<int>(descriptor), F_GETFL) & O_NONBLOCK) == 0; }

void on_path(const char* name, Word text) {
  const std::string_view path = text == 0 ? "" : reinterpret_cast<const char*>(text);
  if (path != "/dev/urandom" && path != "/dev/random") before_blocking(name, path);
}

// A write to a pipe, a socket or an eventfd is a sound way to wake another thread.
void on_file(const char* name, Word descriptor) {
  if (const mode_t type = type_of(descriptor); type == S_IFREG || type == S_IFDIR) before_blocking(name);
}

void on_stream(const char* name, Word stream) {
  if (stream != 0) on_file(name, fileno(reinterpret_cast<FILE*>(stream)));
}

void on_input(const char* name, Word descriptor, Word flags) {
  const mode_t type = type_of(descriptor);
  // Draining a wake-up pipe does not wait.
  if (int ready = 0;
      type == S_IFIFO && ioctl(static_cast<int>(descriptor), FIONREAD, &ready) == 0 && ready > 0)
    return;
  const bool has_peer = type == S_IFSOCK || type == S_IFIFO;
  if (type == S_IFREG || (has_peer && (flags & MSG_DONTWAIT) == 0 && is_blocking(descriptor)))
    before_blocking(name);
}

void on_connect(const char* name, Word descriptor) {
  int type = 0;
  socklen_t size = sizeof type;
  getsockopt(static_cast<int>(descriptor), SOL_SOCKET, SO_TYPE, &type, &size);
  if (type == SOCK_STREAM && is_blocking(descriptor)) before_blocking(name);
}

void on_lookup(const char* name, Word host, Word hints) {
  if (host == 0 || (hints != 0 && (reinterpret_cast<const addrinfo*>(hints)->ai_flags & AI_NUMERICHOST) != 0))
    return;
  const auto* text = reinterpret_cast<const char*>(host);
  in6_addr address{};
  if (inet_pton(AF_INET, text, &address) != 1 && inet_pton(AF_INET6, text, &address) != 1)
    before_blocking(name);
}

void on_timeout(const char* name, Word timeout) {
  if (static_cast<int>(timeout) != 0) before_blocking(name);
}

// A timespec or a timeval. Null means for ever.
void on_time_struct(const char* name, Word timeout) {
  const auto* fields = reinterpret_cast<const int64_t*>(timeout);
  if (fields == nullptr || fields[0] != 0 || fields[1] != 0) before_blocking(name);
}

// Waits without a deadline are left to the watchdog, because some mutexes are made of them.
void on_condition(const char* name, Word clock, Word deadline) {
  const auto* end = reinterpret_cast<const timespec*>(deadline);
  timespec now{};
  clock_gettime(static_cast<clockid_t>(clock), &now);
  if (std::pair(end->tv_sec, end->tv_nsec) > std::pair(now.tv_sec, now.tv_nsec)) before_waiting(name);
}

bool fails_read(Word descriptor) {
  if (read_errors.good_reads < 0 || type_of(descriptor) != S_IFREG) return false;
  if (read_errors.good_reads > 0) return --read_errors.good_reads, false;
  errno = EIO;
  return read_errors.has_failed = true;
}

// A sanitizer's interceptor comes first. dlsym() would miss one that is linked statically.
Function* find_next(const char* symbol, Function* interceptor, std::atomic<Function*>* cache) {
  if (interceptor != nullptr) return interceptor;
  if (*cache == nullptr) *cache = reinterpret_cast<Function*>(dlsym(RTLD_NEXT, symbol));
  return *cache;
}

}  // namespace

// `report` may use `name`, and the arguments `a` to `f`. If `fails`, the function returns -1.
#define QUORATE_WRAP(symbol, report) QUORATE_WRAP_OR_FAIL(symbol, report, false)
#define QUORATE_WRAP_READ(symbol, report) QUORATE_WRAP_OR_FAIL(symbol, report, fails_read(a))
#define QUORATE_WRAP_OR_FAIL(symbol, report, fails)                                                       \
  extern "C"                                                                                              \
      [[gnu::weak, gnu::visibility("default")]] Function intercept##symbol asm("__interceptor_" #symbol); \
  extern "C" [[gnu::visibility("default")]] Function wrap##symbol asm(#symbol);                           \
  Word wrap##symbol(Word a, Word b, Word c, Word d, Word e, Word f) {                                     \
    static std::atomic<Function*> next{nullptr};                                                          \
    if (is_thread_watched()) {                                                                            \
      const char* const name = #symbol "()";                                                              \
      const int saved = errno;                                                                            \
      report;                                                                                             \
      errno = saved;                                                                                      \
    }                                                                                                     \
    if (fails) return -1;                                                                                 \
    return find_next(#symbol, intercept##symbol, &next)(a, b, c, d, e, f);                                \
  }

// NOLINTBEGIN(clang-diagnostic-reserved-identifier,bugprone-reserved-identifier)
QUORATE_WRAP(open, on_path(name, a))
QUORATE_WRAP(open64, on_path(name, a))
QUORATE_WRAP(__open_2, on_path(name, a))
QUORATE_WRAP(__open64_2, on_path(name, a))
QUORATE_WRAP(creat, on_path(name, a))
QUORATE_WRAP(creat64, on_path(name, a))
QUORATE_WRAP(fopen, on_path(name, a))
QUORATE_WRAP(fopen64, on_path(name, a))
QUORATE_WRAP(opendir, on_path(name, a))
QUORATE_WRAP(stat, on_path(name, a))
QUORATE_WRAP(stat64, on_path(name, a))
QUORATE_WRAP(lstat, on_path(name, a))
QUORATE_WRAP(lstat64, on_path(name, a))
QUORATE_WRAP(access, on_path(name, a))
QUORATE_WRAP(readlink, on_path(name, a))
QUORATE_WRAP(rename, on_path(name, a))
QUORATE_WRAP(unlink, on_path(name, a))
QUORATE_WRAP(remove, on_path(name, a))
// Not mkdir(): a sanitizer calls it for its log_path, before instrumented code can run.
QUORATE_WRAP(openat, on_path(name, b))
QUORATE_WRAP(openat64, on_path(name, b))
QUORATE_WRAP(fstatat, on_path(name, b))
QUORATE_WRAP(fstatat64, on_path(name, b))
QUORATE_WRAP(statx, on_path(name, b))
QUORATE_WRAP(faccessat, on_path(name, b))
QUORATE_WRAP(write, on_file(name, a))
QUORATE_WRAP(writev, on_file(name, a))
QUORATE_WRAP(pwrite, on_file(name, a))
QUORATE_WRAP(pwrite64, on_file(name, a))
QUORATE_WRAP(pwritev, on_file(name, a))
QUORATE_WRAP_READ(pread, on_file(name, a))
QUORATE_WRAP_READ(pread64, on_file(name, a))
QUORATE_WRAP_READ(__pread_chk, on_file(name, a))
QUORATE_WRAP_READ(__pread64_chk, on_file(name, a))
QUORATE_WRAP_READ(preadv, on_file(name, a))
QUORATE_WRAP(fstat, on_file(name, a))
QUORATE_WRAP(fstat64, on_file(name, a))
QUORATE_WRAP(fsync, on_file(name, a))
QUORATE_WRAP(fdatasync, on_file(name, a))
QUORATE_WRAP(ftruncate, on_file(name, a))
QUORATE_WRAP(ftruncate64, on_file(name, a))
QUORATE_WRAP(flock, on_file(name, a))
QUORATE_WRAP(fflush, on_stream(name, a))
QUORATE_WRAP(fseek, on_stream(name, a))
QUORATE_WRAP(rewind, on_stream(name, a))
QUORATE_WRAP(fputs, on_stream(name, b))
QUORATE_WRAP(fgets, on_stream(name, c))
QUORATE_WRAP(fread, on_stream(name, d))
QUORATE_WRAP(fwrite, on_stream(name, d))
QUORATE_WRAP_READ(read, on_input(name, a, 0))
QUORATE_WRAP_READ(__read_chk, on_input(name, a, 0))
QUORATE_WRAP_READ(readv, on_input(name, a, 0))
QUORATE_WRAP(recvmsg, on_input(name, a, c))
QUORATE_WRAP(recv, on_input(name, a, d))
QUORATE_WRAP(recvfrom, on_input(name, a, d))
QUORATE_WRAP(connect, on_connect(name, a))
QUORATE_WRAP(getaddrinfo, on_lookup(name, a, c))
QUORATE_WRAP(poll, on_timeout(name, c))
QUORATE_WRAP(__poll_chk, on_timeout(name, c))
QUORATE_WRAP(epoll_wait, on_timeout(name, d))
QUORATE_WRAP(ppoll, on_time_struct(name, c))
QUORATE_WRAP(select, on_time_struct(name, e))
QUORATE_WRAP(pselect, on_time_struct(name, e))
QUORATE_WRAP(sleep, on_timeout(name, a))
QUORATE_WRAP(usleep, on_timeout(name, a))
QUORATE_WRAP(nanosleep, on_time_struct(name, a))
QUORATE_WRAP(clock_nanosleep, on_time_struct(name, c))
QUORATE_WRAP(pthread_cond_clockwait, on_condition(name, c, d))
QUORATE_WRAP(msync, before_blocking(name))
QUORATE_WRAP(system, before_blocking(name))
QUORATE_WRAP(popen, before_blocking(name))
QUORATE_WRAP(getpwnam, before_blocking(name))
QUORATE_WRAP(getpwnam_r, before_blocking(name))
QUORATE_WRAP(getpwuid, before_blocking(name))
QUORATE_WRAP(getpwuid_r, before_blocking(name))
QUORATE_WRAP(getgrnam, before_blocking(name))
QUORATE_WRAP(getgrnam_r, before_blocking(name))
QUORATE_WRAP(getgrgid, before_blocking(name))
QUORATE_WRAP(getgrgid_r, before_blocking(name))
QUORATE_WRAP(getgrouplist, before_blocking(name))
// NOLINTEND(clang-diagnostic-reserved-identifier,bugprone-reserved-identifier)

}  // namespace quorate::check
