// File descriptors.
#pragma once

#include <string>
#include <string_view>
#include <utility>

namespace quorate::host {

// Owns a descriptor.
class OpenFile {
 public:
  OpenFile() = default;
  explicit OpenFile(int fd) : fd_(fd) {}
  OpenFile(OpenFile&& o) noexcept : fd_(std::exchange(o.fd_, -1)) {}
  OpenFile& operator=(OpenFile o) noexcept {
    std::swap(fd_, o.fd_);
    return *this;
  }
  ~OpenFile();
  int get() const { return fd_; }
  // Where the kernel shows the file under this descriptor; names the same inode whatever happens to its path.
  std::string proc_path() const { return "/proc/self/fd/" + std::to_string(fd_); }

 private:
  int fd_ = -1;
};

// Writes all of the bytes, however long that takes. False: see errno.
bool write_all(int fd, std::string_view bytes);

}  // namespace quorate::host
