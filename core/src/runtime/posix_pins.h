// Keeps a process in the directories that it has locked. Paths below such a directory are resolved through
// its descriptor, so they never reach another directory that takes its name.
//
// [thread-safe]
#pragma once

#include <list>
#include <memory>
#include <mutex>
#include <string>

#include "quorate/runtime.h"

namespace quorate {

class PinnedDirectories {
 public:
  static constexpr const char* kId = "quorate.private.pinned-directories";
  // Null if these files pin nothing.
  static const PinnedDirectories* of(FileSystem* files) {
    return files == nullptr ? nullptr : static_cast<PinnedDirectories*>(files->query(kId));
  }

  PinnedDirectories() = default;
  PinnedDirectories(const PinnedDirectories&) = delete;
  PinnedDirectories& operator=(const PinnedDirectories&) = delete;
  ~PinnedDirectories();

  // The directory need not exist yet. It is pinned, for good, when its file "lock" is first locked.
  void add(std::string directory);
  bool empty() const;
  // False: see errno.
  bool on_locked(const char* path);
  // The newest WAL segment is verified too: rsync replaces it, and leaves the unchanged lock file alone.
  void on_opened_for_writing(const char* path, int file);
  void before_rename_or_removal(const char* path);

  // The arguments for openat() and its relatives.
  struct Location {
    int directory;
    const char* path;
  };
  Location resolve(const char* path) const;

  // Blocks. not_found: the name of a pinned directory leads to nothing, or to another directory. A disk that
  // merely fails is no error here.
  plugin::Status verify() const;

 private:
  struct Pin {
    std::string path;
    int directory = -1, lock = -1;
  };
  struct Segment;
  mutable std::mutex mutex_;  // never held during I/O
  std::list<Pin> pins_;
  std::shared_ptr<const Segment> segment_;
};

inline plugin::Status verify_directories(FileSystem* files) {
  const PinnedDirectories* pins = PinnedDirectories::of(files);
  return pins == nullptr ? plugin::Status() : pins->verify();
}

}  // namespace quorate
