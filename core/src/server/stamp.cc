#include "server/stamp.h"

#include "server/data_dir.h"

namespace quorate::server {
namespace {

using plugin::Status;

constexpr uint64_t kMaxStamp = 32;

std::string birth_of(const plugin::FileStat& stat) { return std::to_string(stat.born_unix_ns) + "\n"; }

}  // namespace

std::string stamp_path(const std::string& log_directory) { return log_directory + "/stamp"; }

bool is_copy(FileSystem& files, const std::string& log_directory) {
  const std::string path = stamp_path(log_directory);
  plugin::FileStat stat;
  if (Status s = files.stat(path.c_str(), &stat); !s.ok()) return s.code() != plugin::Code::kNotFound;
  std::string said;
  return !read_file(files, path, kMaxStamp, &said).ok() || said != birth_of(stat);
}

Status renew_stamp(FileSystem& files, const std::string& log_directory) {
  return replace_file(files, stamp_path(log_directory), [&files](const std::string& temporary, File& file) {
    plugin::FileStat stat;
    if (Status s = files.stat(temporary.c_str(), &stat); !s.ok()) return s;
    const std::string birth = birth_of(stat);
    return file.write_at(0, {birth.data(), birth.size()});
  });
}

}  // namespace quorate::server
