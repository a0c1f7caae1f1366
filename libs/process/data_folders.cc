#include "libs/process/data_folders.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "libs/io/base/machine.h"
#include "libs/io/base/open_file.h"
#include "libs/process/service_user.h"
#include "libs/process/startup_errors.h"
#include "quorate/offline.h"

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

// 0700, as etcd makes it and the folders above it that are missing; another process may make them, too.
Status make_folder(const char* flag, const std::string& path) {
  const auto made = [&path] { return mkdir(path.c_str(), 0700) == 0 || errno == EEXIST; };
  if (made()) return {};
  const std::string parent = path.substr(0, path.rfind('/'));
  if (errno == ENOENT && parent.size() > 1 && make_folder(flag, parent).ok() && made()) return {};
  return folder_error(flag, path, errno);
}

// Where there is none yet, it must be possible to make one: /proc shows that only when it is tried.
Status check_writable(const char* flag, const std::string& path) {
  std::string there = path, missing;
  while (access(there.c_str(), F_OK) != 0 && there.size() > 1) {
    missing = there;
    there = there.find_last_of('/') == 0 ? "/" : there.substr(0, there.rfind('/'));
  }
  const bool usable = missing.empty() ? access(there.c_str(), W_OK | X_OK) == 0
                                      : mkdir(missing.c_str(), 0700) == 0 && rmdir(missing.c_str()) == 0;
  if (usable) return {};
  return folder_error(flag, path, errno);
}

std::string member_directory(const Config& config) {
  return inspect_directory(machine().files, config.node).member_directory;
}

}  // namespace

Status check_folders(const Config& config) {
  Status status = check_folder("--data-dir", config.node.data_directory);
  if (status.ok()) status = check_folder("--data-dir", member_directory(config));
  if (status.ok()) status = check_folder("--wal-dir", config.node.wal_directory);
  return status.ok() ? check_data_access(config.node) : status;
}

Status make_folders(const Config& config) {
  // A restore makes the folders itself, so that one that fails leaves none. Only automatic certificates need
  // theirs earlier.
  if (!config.check_only && !config.restore_from.empty())
    return config.makes_certificates ? make_folder("--data-dir", config.node.data_directory) : Status();
  const auto make = config.check_only ? check_writable : make_folder;
  // An existing member writes only into its own directory.
  const std::string member = member_directory(config);
  const bool exists = access(member.c_str(), F_OK) == 0;
  if (Status s = make("--data-dir", exists ? member : config.node.data_directory); !s.ok()) return s;
  return config.node.wal_directory.empty() ? Status() : make("--wal-dir", config.node.wal_directory);
}

bool awaits_new_folder(const Config& config, const std::string& file) {
  std::error_code ignored;
  const std::string folder = std::filesystem::absolute(file, ignored).lexically_normal().remove_filename();
  return access(folder.c_str(), F_OK) != 0 && config.restore_from.empty() &&
         ((config.node.data_directory + "/").starts_with(folder) ||
          (config.node.wal_directory + "/").starts_with(folder));
}

bool is_locked(const std::string& path) {
  const OpenFile file(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  struct flock whole {};
  whole.l_type = F_RDLCK;
  return file.get() >= 0 && fcntl(file.get(), F_OFD_GETLK, &whole) == 0 && whole.l_type != F_UNLCK;
}

}  // namespace quorate::host
