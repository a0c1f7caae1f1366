#include "libs/process/service_user.h"

#include <linux/capability.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <filesystem>

namespace quorate::host {
namespace {

namespace fs = std::filesystem;

// Sets the IDs that new files get. False, with nothing changed, if the process lacks the capabilities.
bool set_file_owner(uid_t user, gid_t group) {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct capabilities[_LINUX_CAPABILITY_U32S_3] = {};
  constexpr uint32_t kNeeded = 1u << CAP_SETUID | 1u << CAP_SETGID | 1u << CAP_DAC_OVERRIDE;
  if (syscall(SYS_capget, &header, capabilities) != 0 || (capabilities[0].effective & kNeeded) != kNeeded)
    return false;
  // The kernel resets these two, and the file capabilities, when the IDs change. Root still has to read its
  // own files, such as private keys.
  const int dumpable = prctl(PR_GET_DUMPABLE);
  int death_signal = 0;
  prctl(PR_GET_PDEATHSIG, &death_signal);
  setfsuid(user);
  const bool is_set =
      static_cast<uid_t>(setfsuid(user)) == user &&  // returns the previous ID, never an error
      syscall(SYS_capset, &header, capabilities) == 0;
  if (is_set)
    setfsgid(group);
  else
    setfsuid(0);
  prctl(PR_SET_DUMPABLE, dumpable);
  prctl(PR_SET_PDEATHSIG, death_signal);
  return is_set;
}

// Empty if `path` is usable, else "PATH belongs to user N".
std::string if_inaccessible(const fs::path& path) {
  struct stat info {};
  if (stat(path.c_str(), &info) != 0 || info.st_uid == geteuid() || path.filename() == "lost+found" ||
      access(path.c_str(), S_ISDIR(info.st_mode) ? R_OK | X_OK : R_OK) == 0)
    return {};
  return path.string() + " belongs to user " + std::to_string(info.st_uid);
}

// `is_wal`: --wal-dir may be shared with other files, so only the segments in it count.
std::string first_inaccessible(const fs::path& top, bool is_wal) {
  std::string found = if_inaccessible(top);
  std::error_code error;
  fs::recursive_directory_iterator entry(top, fs::directory_options::skip_permission_denied, error);
  for (; found.empty() && !error && entry != fs::recursive_directory_iterator(); entry.increment(error)) {
    if (is_wal) entry.disable_recursion_pending();
    if (!is_wal || entry->path().extension() == ".wal") found = if_inaccessible(entry->path());
  }
  return found;
}

plugin::Status access_error(const char* flag, const std::string& folder, const std::string& found) {
  if (found.empty()) return {};
  const std::string user = std::to_string(geteuid());
  return plugin::Status(plugin::Code::kIo, std::string(flag) + ": " + found + ", and user " + user +
                                               " cannot read it; run as its owner, or run `chown -R " + user +
                                               " " + folder + "` as root");
}

}  // namespace

void create_files_as_data_owner(const NodeOptions& node, std::vector<Notice>* notices) {
  struct stat owner {};
  const bool exists = stat((node.data_directory + "/member").c_str(), &owner) == 0 ||
                      stat(node.data_directory.c_str(), &owner) == 0;
  if (geteuid() != 0 || !exists || owner.st_uid == 0) return;
  Notice notice{Notice::Level::kInfo,
                "running as root on another user's data directory; new files will belong to that user",
                {{"data-dir", node.data_directory}, {"owner", std::to_string(owner.st_uid)}}};
  if (!set_file_owner(owner.st_uid, owner.st_gid)) {
    notice.level = Notice::Level::kWarn;
    notice.message =
        "running as root on another user's data directory; run chown -R on it before that user starts the "
        "node";
  }
  notices->push_back(std::move(notice));
}

plugin::Status check_data_access(const NodeOptions& node) {
  const std::string& data = node.data_directory;
  plugin::Status status = access_error("--data-dir", data, first_inaccessible(data + "/member", false));
  if (!status.ok() || node.wal_directory.empty()) return status;
  return access_error("--wal-dir", node.wal_directory, first_inaccessible(node.wal_directory, true));
}

}  // namespace quorate::host
