#include "runtime/posix_pins.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string_view>

namespace quorate {
namespace {

// Both sides are read each time, because overlay and network file systems may renumber an inode.
bool has_lost_name(int file, const std::string& path) {
  struct ::stat named {};
  struct ::stat held {};
  if (::stat(path.c_str(), &named) != 0) return errno == ENOENT || errno == ENOTDIR;
  return ::fstat(file, &held) == 0 && (held.st_dev != named.st_dev || held.st_ino != named.st_ino);
}

}  // namespace

PinnedDirectories::~PinnedDirectories() {
  for (const Pin& pin : pins_) {
    if (pin.directory < 0) continue;
    ::close(pin.directory);
    ::close(pin.lock);
  }
}

void PinnedDirectories::add(std::string directory) {
  const std::lock_guard guard(mutex_);
  pins_.push_back({std::move(directory)});
}

bool PinnedDirectories::empty() const {
  const std::lock_guard guard(mutex_);
  return pins_.empty();
}

bool PinnedDirectories::on_locked(const char* path) {
  std::unique_lock guard(mutex_);
  const auto pin =
      std::find_if(pins_.begin(), pins_.end(), [&](const Pin& one) { return one.path + "/lock" == path; });
  if (pin == pins_.end() || pin->directory >= 0) return true;
  guard.unlock();
  const Location at = resolve(pin->path.c_str());
  const int directory = ::openat(at.directory, at.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0) return false;
  // A duplicate of the caller's descriptor would keep the file locked.
  const int lock = ::openat(directory, "lock", O_RDONLY | O_CLOEXEC);
  if (lock < 0) {
    ::close(directory);
    return false;
  }
  guard.lock();
  pin->directory = directory;
  pin->lock = lock;
  return true;
}

PinnedDirectories::Location PinnedDirectories::resolve(const char* path) const {
  const std::lock_guard guard(mutex_);
  const Pin* innermost = nullptr;
  for (const Pin& pin : pins_) {
    if (pin.directory < 0 || !std::string_view(path).starts_with(pin.path)) continue;
    if (const char next = path[pin.path.size()]; next != '/' && next != '\0') continue;
    if (innermost == nullptr || pin.path.size() > innermost->path.size()) innermost = &pin;
  }
  if (innermost == nullptr) return {AT_FDCWD, path};
  path += innermost->path.size();
  while (*path == '/') ++path;
  return {innermost->directory, *path == '\0' ? "." : path};
}

plugin::Status PinnedDirectories::verify() const {
  std::unique_lock guard(mutex_);
  const std::list<Pin> pins = pins_;
  guard.unlock();
  for (const Pin& pin : pins) {
    const std::string lock = pin.path + "/lock";
    if (pin.lock < 0 || !has_lost_name(pin.lock, lock)) continue;
    // The inode may have been renumbered between the two reads.
    if (has_lost_name(pin.lock, lock))
      return {plugin::Code::kNotFound, pin.path + " or its lock file was moved, replaced or deleted"};
  }
  return {};
}

}  // namespace quorate
