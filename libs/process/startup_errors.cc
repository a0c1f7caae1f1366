#include "libs/process/startup_errors.h"

#include <unistd.h>

#include <cerrno>
#include <cstring>

namespace quorate::host {
namespace {

struct Cure {
  int error;
  const char* text;
};

constexpr Cure kCures[] = {
    {EADDRINUSE, "stop the process that listens there (see `ss -lp`), or choose another address"},
    {EADDRNOTAVAIL, "listen on an address of this machine, or on 0.0.0.0"},
    {EAFNOSUPPORT, "enable IPv6, or listen on an IPv4 address"},
    {ENOENT, "check the path, and that its directory exists"},
    {ENOTDIR, "choose a path that is a directory"},
    {EISDIR, "give the path of a file"},
    {EROFS,
     "mount a writable volume there, or choose another path; under systemd, add it to ReadWritePaths="},
    {ENOSPC, "free disk space"},
    {EDQUOT, "free disk space, or raise the disk quota"},
    {EMFILE, "raise the limit of open files (ulimit -n, LimitNOFILE=)"},
    {EFBIG, "raise the file size limit (ulimit -f, LimitFSIZE=)"},
};

}  // namespace

plugin::Status folder_error(const char* flag, const std::string& path, int error) {
  return plugin::Status(plugin::Code::kIo,
                        with_cure(std::string(flag) + ": " + path + ": " + std::strerror(error)));
}

std::string with_cure(std::string error) {
  if (error.ends_with(std::strerror(EACCES))) {
    if (error.find("bind: ") != std::string::npos && error.find("unix:") == std::string::npos)
      return error + "; use a port above 1023, or grant CAP_NET_BIND_SERVICE";
    return error + "; give user " + std::to_string(geteuid()) +
           " access to the path (chown or chmod), or run as its owner";
  }
  // A read-only directory that exists fails only later, in the core, whose errors end with the number.
  const bool is_read_only = error.ends_with(" (errno " + std::to_string(EROFS) + ")");
  for (const Cure& cure : kCures)
    if (error.ends_with(std::strerror(cure.error)) || (is_read_only && cure.error == EROFS))
      return error.append("; ").append(cure.text);
  return error;
}

}  // namespace quorate::host
