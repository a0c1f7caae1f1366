#include "server/disk/stamp.h"

#include <utility>

#include "server/disk/data_dir.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

using plugin::Status;

constexpr uint64_t kMaxStamp = 32;

std::string birth_of(const plugin::FileStat& stat) { return std::to_string(stat.born_unix_ns) + "\n"; }

bool is_foreign(FileSystem& files, const std::string& path) {
  plugin::FileStat stat;
  if (Status s = files.stat(path.c_str(), &stat); !s.ok()) return s.code() != plugin::Code::kNotFound;
  std::string said;
  return !read_file(files, path, kMaxStamp, &said).ok() || said != birth_of(stat);
}

// After an error the old one stays, which is true, too.
void renew(FileSystem& files, const std::string& path) {
  (void)replace_file(files, path, [&files](const std::string& temporary, File& file) {
    plugin::FileStat stat;
    if (Status s = files.stat(temporary.c_str(), &stat); !s.ok()) return s;
    const std::string birth = birth_of(stat);
    return file.write_at(0, {birth.data(), birth.size()});
  });
}

}  // namespace

Stamp::Stamp(const Runtime& runtime, std::string log_directory, bool matters)
    : runtime_(runtime), path_(std::move(log_directory) + "/stamp") {
  copy_ = matters && is_foreign(*runtime_.files, path_);
  if (!copy_) {
    renew(*runtime_.files, path_);
    return;
  }
  log_warn(runtime_.log,
           "the write-ahead log is a copy, and may be out of date: this member does not vote or accept "
           "entries until the other members have a leader, or all voters run. If that is impossible and the "
           "files were only moved (an older copy can lose acknowledged writes), stop this member, delete " +
               path_ + " and start it again");
}

void Stamp::keep_young(Index durable) {
  if (!allowed_ || copy_ || *renewing_ || std::exchange(renewed_at_, durable) == durable) return;
  allowed_ = false;
  *renewing_ = true;
  runtime_.executor->offload(
      Lane::kBulk, [files = runtime_.files, path = path_] { renew(*files, path); },
      [renewing = renewing_] { *renewing = false; });
}

}  // namespace quorate::server
