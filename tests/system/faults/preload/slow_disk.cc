// For LD_PRELOAD. While the file FOLDER.delay holds a number of milliseconds, syncs below FOLDER take that
// long. From a minute on the disk hangs: pread and pwrite wait too. FOLDER.read.delay slows each pread.
// SLOW_DISK_FOLDERS lists the folders, separated by colons.
#include <dlfcn.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <thread>

namespace {

using std::chrono::milliseconds;

milliseconds delay_of(const std::string& folder) {
  int64_t ms = 0;
  std::ifstream(folder + ".delay") >> ms;
  return milliseconds(ms);
}

void wait_for_disk(int fd, bool is_sync, bool is_read) {
  const char* list = std::getenv("SLOW_DISK_FOLDERS");
  std::error_code ignored;
  const std::string path = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), ignored);
  std::istringstream folders(list != nullptr ? list : "");
  for (std::string folder; std::getline(folders, folder, ':');) {
    if (is_read && path.starts_with(folder)) std::this_thread::sleep_for(delay_of(folder + ".read"));
    if (!path.starts_with(folder) || (!is_sync && delay_of(folder) < std::chrono::minutes(1))) continue;
    const auto began = std::chrono::steady_clock::now();
    while (std::chrono::steady_clock::now() < began + delay_of(folder))
      std::this_thread::sleep_for(milliseconds(10));
  }
}

template <typename Result, typename... Arguments>
Result delayed(const char* name, int fd, Arguments... arguments) {
  wait_for_disk(fd, sizeof...(arguments) == 0, std::string_view(name) == "pread");
  return reinterpret_cast<Result (*)(int, Arguments...)>(dlsym(RTLD_NEXT, name))(fd, arguments...);
}

}  // namespace

extern "C" {
int fsync(int fd) { return delayed<int>("fsync", fd); }
int fdatasync(int fd) { return delayed<int>("fdatasync", fd); }
ssize_t pread(int fd, void* data, size_t size, off_t at) {
  return delayed<ssize_t>("pread", fd, data, size, at);
}
ssize_t pwrite(int fd, const void* data, size_t size, off_t at) {
  return delayed<ssize_t>("pwrite", fd, data, size, at);
}
}
