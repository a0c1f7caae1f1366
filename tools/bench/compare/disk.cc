#include "compare/disk.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <filesystem>

namespace quorate::bench {

namespace fs = std::filesystem;

std::optional<uint64_t> written_by_device_of(const std::string& directory) {
  const int fd = open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return {};
  struct stat status {};
  fstat(fd, &status);
  const std::string path = format("/sys/dev/block/%u:%u/stat", major(status.st_dev), minor(status.st_dev));
  if (access(path.c_str(), R_OK) == 0) syncfs(fd);
  close(fd);
  const std::vector<std::string> fields = split(read_file(path), ' ');
  if (fields.size() < 7) return {};
  return std::strtoull(fields[6].c_str(), nullptr, 10) * 512;
}

uint64_t allocated_bytes(const std::string& directory, bool with_wal) {
  uint64_t sum = 0;
  std::error_code error;  // the engine deletes files meanwhile
  for (fs::recursive_directory_iterator entry(directory, error), end; entry != end; entry.increment(error)) {
    if (!with_wal && entry.depth() == 1 && entry->path().filename() == "wal")
      entry.disable_recursion_pending();
    struct stat status {};
    if (lstat(entry->path().c_str(), &status) == 0) sum += status.st_blocks * 512;
  }
  return sum;
}

void warm_page_cache(const std::string& directory) {
  char buffer[64 << 10];
  std::error_code error;  // the engine deletes files meanwhile
  for (fs::recursive_directory_iterator entry(directory, error), end; entry != end; entry.increment(error)) {
    const int fd = entry->is_regular_file(error) ? open(entry->path().c_str(), O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) continue;
    // Skips holes, because a mapped file may be far larger than its data.
    off_t at = lseek(fd, 0, SEEK_DATA);
    while (at >= 0 && read(fd, buffer, sizeof buffer) > 0) at = lseek(fd, at + sizeof buffer, SEEK_DATA);
    close(fd);
  }
}

void add_write_amplification(const WrittenBytes& before, const WrittenBytes& after, uint64_t put_bytes,
                             std::vector<Figure>& figures, std::vector<std::string>& warnings) {
  const double process = after.by_process - before.by_process;
  const bool has_used_device = process > 0 && before.by_device && after.by_device;
  const double device = has_used_device ? *after.by_device - *before.by_device : process;
  figures.push_back({"write_amplification", "Write amplification", device / put_bytes});
  figures.push_back({"process_write_amplification", "Write amplification, by process", process / put_bytes});
  // The file system's own journal and metadata explain a smaller difference.
  constexpr double kMaxRatio = 2, kSlackBytes = 16 << 20;
  if (device > kMaxRatio * process + kSlackBytes)
    warnings.push_back(
        format("the device wrote %.1f times as much as the measured processes; if another program was "
               "writing to it, "
               "trust only the write amplification by process",
               device / process));
}

}  // namespace quorate::bench
