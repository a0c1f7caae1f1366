// A small file system in memory, which only root can mount.
#pragma once

#include <sys/mount.h>

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <string>

namespace quorate::test {

// A file system of its own, unmounted at the end.
class SmallDisk {
 public:
  SmallDisk(const std::string& folder, uint64_t bytes) : folder_(folder) {
    std::filesystem::create_directories(folder);
    const std::string size = "mode=0700,size=" + std::to_string(bytes);
    mounted_ = mount("tmpfs", folder.c_str(), "tmpfs", MS_NOSUID | MS_NODEV, size.c_str()) == 0;
  }
  SmallDisk(const SmallDisk&) = delete;
  SmallDisk& operator=(const SmallDisk&) = delete;
  ~SmallDisk() {
    if (mounted_) umount2(folder_.c_str(), MNT_DETACH);
  }
  bool mounted() const { return mounted_; }
  // Somebody else's file takes all but so many bytes.
  void fill(uint64_t leave) {
    const uint64_t space = std::filesystem::space(folder_).available;
    std::ofstream out(filler(), std::ios::binary);
    const std::string block(64 << 10, 'f');
    for (uint64_t n = space > leave ? (space - leave) / block.size() : 0; n > 0; --n) out << block;
  }
  // Like fill(), but takes no memory.
  bool shrink(uint64_t leave) const {
    const std::filesystem::space_info space = std::filesystem::space(folder_);
    const std::string size = "size=" + std::to_string(space.capacity - space.free + leave);
    return mount(nullptr, folder_.c_str(), nullptr, MS_REMOUNT | MS_NOSUID | MS_NODEV, size.c_str()) == 0;
  }
  void empty() { std::filesystem::remove(filler()); }

 private:
  std::string filler() const { return folder_ + "/somebody-elses"; }
  const std::string folder_;
  bool mounted_ = false;
};

}  // namespace quorate::test
