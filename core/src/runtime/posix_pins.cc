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
bool differs_from_name(int file, const std::string& path) {
  struct ::stat named {};
  struct ::stat held {};
  if (::stat(path.c_str(), &named) != 0) return errno == ENOENT || errno == ENOTDIR;
  return ::fstat(file, &held) == 0 && (held.st_dev != named.st_dev || held.st_ino != named.st_ino);
}

bool has_lost_name(int file, const std::string& path) {
  if (!differs_from_name(file, path)) return false;
  return differs_from_name(file, path);  // the inode may have been renumbered between the two reads
}

}  // namespace

struct PinnedDirectories::Segment {
  Segment(const char* name, int original) : path(name), file(::fcntl(original, F_DUPFD_CLOEXEC, 0)) {}
  Segment(const Segment&) = delete;
  Segment& operator=(const Segment&) = delete;
  ~Segment() {
    if (file >= 0) ::close(file);
  }
  const std::string path;
  const int file;  // -1: only the name is checked
};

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

void PinnedDirectories::on_opened_for_writing(const char* path, int file) {
  if (!std::string_view(path).ends_with(".wal")) return;
  // An engine's files lie in a subdirectory.
  const Location at = resolve(path);
  if (at.directory == AT_FDCWD || std::string_view(at.path).find('/') != std::string_view::npos) return;
  auto segment = std::make_shared<const Segment>(path, file);
  const std::lock_guard guard(mutex_);
  if (!segment_ || segment_->path < path) segment_.swap(segment);  // the names sort by sequence
}

void PinnedDirectories::before_rename_or_removal(const char* path) {
  std::shared_ptr<const Segment> dropped;  // closed without the mutex
  const std::lock_guard guard(mutex_);
  if (segment_ && segment_->path.starts_with(path)) segment_.swap(dropped);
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
  const std::shared_ptr<const Segment> segment = segment_;
  guard.unlock();
  for (const Pin& pin : pins) {
    if (pin.lock >= 0 && has_lost_name(pin.lock, pin.path + "/lock"))
      return {plugin::Code::kNotFound, pin.path + " or its lock file was moved, replaced or deleted"};
  }
  if (!segment || !has_lost_name(segment->file, segment->path)) return {};
  guard.lock();
  const bool is_in_use = segment == segment_;  // otherwise this process may have recycled it
  guard.unlock();
  if (!is_in_use) return {};
  return {plugin::Code::kNotFound, segment->path + " was moved, replaced or deleted"};
}

}  // namespace quorate
