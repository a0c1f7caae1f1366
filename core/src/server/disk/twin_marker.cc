#include "server/disk/twin_marker.h"

#include "telemetry/log.h"

namespace quorate::server {

TwinMarker::TwinMarker(const Runtime& runtime, const DataDir& directory)
    : runtime_(runtime), directory_(directory.member_directory()), path_(directory.path("copy")) {
  plugin::FileStat stat;
  is_set_ = runtime_.files->stat(path_.c_str(), &stat).ok();
}

void TwinMarker::set(bool is_set) {
  is_set_ = is_set;
  if (std::exchange(is_writing_, true)) return;
  const auto status = std::make_shared<plugin::Status>();
  auto write = [files = runtime_.files, directory = directory_, path = path_, is_set, status] {
    *status = is_set ? replace_file(*files, path, [](const std::string&, File&) { return plugin::Status(); })
                     : files->remove(path.c_str());
    if (!is_set && status->ok()) *status = files->sync_dir(directory.c_str());
  };
  runtime_.executor->offload(Lane::kBulk, std::move(write), scope_.guard([this, is_set, status] {
    is_writing_ = false;
    if (!status->ok())
      log_warn(runtime_.log, "cannot record whether this member is a copy", {{"error", status->text()}});
    if (is_set != is_set_) set(is_set_);
  }));
}

}  // namespace quorate::server
