#include "libs/offline/dry_run.h"

#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>

namespace quorate::host {
namespace {

namespace fs = std::filesystem;
using plugin::Code;
using plugin::Status;

constexpr char kCure[] =
    "; a dry run needs temporary space for the data: set TMPDIR to a directory that has it";

uint64_t bytes_below(const std::string& directory) {
  uint64_t bytes = 0;
  std::error_code error;
  for (fs::recursive_directory_iterator entry(directory, error); !error && entry != fs::end(entry);
       entry.increment(error)) {
    struct stat info {};
    if (stat(entry->path().c_str(), &info) == 0 && S_ISREG(info.st_mode))
      bytes += static_cast<uint64_t>(info.st_size);
  }
  return bytes;
}

// The file system on which a directory is, or would be made.
struct Disk {
  explicit Disk(fs::path path) {
    struct stat info {};
    while (stat(path.c_str(), &info) != 0 && path.has_relative_path()) path = path.parent_path();
    device = info.st_dev;
    std::error_code ignored;
    available = fs::space(path, ignored).available;  // the largest number if it is not known
  }
  dev_t device = 0;
  uint64_t available = 0;
};

Status check_space(const char* flag, const std::string& directory, uint64_t needed, const Disk& own) {
  const Disk disk(directory);
  // On one disk, the dry run itself has shown that there is enough.
  if (disk.device == own.device || disk.available >= needed) return {};
  return {Code::kNoSpace, std::string(flag) + ": " + directory + " has " +
                              std::to_string(disk.available >> 20) + " MiB free, and the data needs " +
                              std::to_string((needed >> 20) + 1) + " MiB; free disk space"};
}

}  // namespace

Status DryRunDirectory::create() {
  const char* variable = std::getenv("TMPDIR");
  std::error_code ignored;
  const fs::path parent = fs::absolute(variable != nullptr && *variable != '\0' ? variable : "/tmp", ignored);
  std::string path = parent / "quorate-dry-run-XXXXXX";
  if (mkdtemp(path.data()) == nullptr) {
    const std::string cause = std::strerror(errno);
    return {Code::kIo, parent.string() + ": " + cause + kCure};
  }
  path_ = path;
  return {};
}

Status DryRunDirectory::check_fits(const NodeOptions& node) const {
  const uint64_t member = bytes_below(path_ + "/member"), log = bytes_below(path_ + "/wal");
  const std::string &data = node.data_directory, &wal = node.wal_directory;
  const Disk own(path_);
  if (wal.empty() || Disk(wal).device == Disk(data).device)
    return check_space("--data-dir", data, member + log, own);
  const Status status = check_space("--data-dir", data, member, own);
  return status.ok() ? check_space("--wal-dir", wal, log, own) : status;
}

Status DryRunDirectory::explain(const Status& error) const {
  // A dry run writes nowhere else.
  return error.code() == Code::kNoSpace ? Status(error.code(), std::string(error.text()) + kCure) : error;
}

void DryRunDirectory::exit_if_interrupted() const {
  sigset_t pending;
  sigpending(&pending);
  for (const int signal : {SIGINT, SIGTERM}) {
    if (sigismember(&pending, signal) != 1) continue;
    remove();
    _exit(128 + signal);
  }
}

void DryRunDirectory::remove() const {
  std::error_code ignored;
  if (!path_.empty()) fs::remove_all(path_, ignored);
}

}  // namespace quorate::host
