#include "libs/io/base/scratch_directory.h"

#include <cstring>
#include <filesystem>

#include "base/strings.h"

namespace quorate::host {

ScratchDirectory::ScratchDirectory(const std::string& parent, const char* prefix, const char* cure)
    : path_((std::filesystem::absolute(parent) / prefix).string() + "XXXXXX") {
  if (mkdtemp(path_.data()) != nullptr) return;
  const std::string cause = std::strerror(errno);
  throw std::runtime_error("cannot create a directory in " + in_quotes(parent) + ": " + cause + cure);
}

void ScratchDirectory::remove() const {
  std::error_code error;
  // After a signal, another thread may still add files.
  for (int attempt = 0; attempt < 3; ++attempt) std::filesystem::remove_all(path_, error);
  if (error) fprintf(stderr, "warning: cannot remove %s: %s\n", path_.c_str(), error.message().c_str());
}

}  // namespace quorate::host
