// An ext4 file system in an image file, which can lose power and be filled, for engines that do their own
// I/O.
//
// It is mounted in a private namespace on a loop device that frees itself, so nothing remains after a kill.
#pragma once

#include "libs/loader/loader_file.h"
#include "tools/check/storage/storage_harness.h"

namespace quorate::check {

// One per check. Without root, a loop device or mkfs.ext4, the check ends as not proved with kNeedsRoot.
class ScratchDisk {
 public:
  explicit ScratchDisk(const Target& target);

  // An empty directory on it.
  Disk new_directory();
  // Drops all that has not reached the device. REQUIRES: no process has a file open on it.
  void cut_power();
  // Takes all the space but `free_bytes`, until free_space().
  void fill(uint64_t free_bytes);
  void free_space();

 private:
  void attach(const std::string& image);
  void mount();

  const std::string mount_point_;
  std::string device_path_;
  host::OpenFile device_;
  int directories_ = 0;
};

}  // namespace quorate::check
