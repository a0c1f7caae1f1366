// A new directory with a random name and the mode 700, removed with its contents. Nothing else is ever
// deleted.
#pragma once

#include <string>

namespace quorate::host {

class ScratchDirectory {
 public:
  // Its name begins with `prefix`. Throws std::runtime_error, whose text ends with `cure`.
  ScratchDirectory(const std::string& parent, const char* prefix, const char* cure = "");
  ~ScratchDirectory() { remove(); }
  ScratchDirectory(const ScratchDirectory&) = delete;
  ScratchDirectory& operator=(const ScratchDirectory&) = delete;

  const std::string& path() const { return path_; }  // absolute
  // Warns on standard error if it fails. [thread-safe]
  void remove() const;

 private:
  std::string path_;
};

}  // namespace quorate::host
