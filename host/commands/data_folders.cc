#include "host/commands/data_folders.h"

#include <sys/stat.h>

#include <cerrno>

#include "host/commands/service_user.h"
#include "host/commands/startup_errors.h"

namespace quorate::host {
namespace {

using plugin::Status;

// What is there already must be a folder.
Status check_folder(const char* flag, const std::string& path) {
  struct stat info {};
  bool is_there = stat(path.c_str(), &info) == 0;
  // To a disk that is not mounted, say.
  if (!is_there && errno == ENOENT && lstat(path.c_str(), &info) == 0)
    return Status(plugin::Code::kInvalid, std::string(flag) + ": " + path +
                                              ": is a dangling symbolic link; mount or create its target");
  if (is_there ? S_ISDIR(info.st_mode) : errno != ENOTDIR) return {};
  return folder_error(flag, path, ENOTDIR);
}

}  // namespace

Status check_folders(const Config& config) {
  Status status = check_folder("--data-dir", config.node.data_directory);
  if (status.ok()) status = check_folder("--wal-dir", config.node.wal_directory);
  return status.ok() ? check_data_access(config.node) : status;
}

}  // namespace quorate::host
