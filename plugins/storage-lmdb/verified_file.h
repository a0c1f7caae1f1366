// A start opens the store for reading, and then for writing. This lets the second open skip verify_file().
#pragma once

#include <sys/stat.h>

#include <chrono>
#include <mutex>
#include <optional>
#include <utility>

#include "verify.h"

namespace quorate::lmdb {

// [thread-safe]
class VerifiedFile {
 public:
  // As verify_file(). The result of a read-only open serves the next open, if that is for writing and the
  // file is unchanged.
  plugin::Status verify(plugin::Files* files, const std::string& path, bool read_only) {
    const std::optional<Version> version = version_of(path), verified = exchange(std::nullopt);
    if (!read_only && version && version == verified) return {};
    plugin::Status status = verify_file(files, path);
    if (status.ok() && read_only) exchange(version);
    return status;
  }

 private:
  struct Version {
    dev_t device;
    ino_t inode;
    off_t size;
    std::chrono::nanoseconds changed;
    bool operator==(const Version&) const = default;
  };

  static std::optional<Version> version_of(const std::string& path) {
    struct stat file {};
    if (::stat(path.c_str(), &file) != 0) return std::nullopt;
    const auto changed =
        std::chrono::seconds(file.st_ctim.tv_sec) + std::chrono::nanoseconds(file.st_ctim.tv_nsec);
    // A second change within one tick of the kernel's clock would get the same time.
    constexpr std::chrono::milliseconds kTick(20);
    if (std::chrono::system_clock::now().time_since_epoch() < changed + kTick) return std::nullopt;
    return Version{file.st_dev, file.st_ino, file.st_size, changed};
  }

  std::optional<Version> exchange(const std::optional<Version>& version) {
    const std::lock_guard lock(mutex_);
    return std::exchange(version_, version);
  }

  std::mutex mutex_;
  std::optional<Version> version_;
};

}  // namespace quorate::lmdb
