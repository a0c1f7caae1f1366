#include "server/disk/directory_monitor.h"

#include <memory>
#include <utility>

#include "runtime/posix_pins.h"
#include "telemetry/log.h"

namespace quorate::server {

void DirectoryMonitor::tick() {
  constexpr uint64_t kIntervalNs = 1'000'000'000;
  const uint64_t now = runtime_.executor->clock().monotonic_ns();
  const PinnedDirectories* pins = PinnedDirectories::of(runtime_.files);
  if (pins == nullptr || now < next_ns_ || std::exchange(is_checking_, true)) return;
  next_ns_ = now + kIntervalNs;
  const auto status = std::make_shared<plugin::Status>();
  // A defragmentation can occupy the bulk lane for minutes.
  runtime_.executor->offload(
      Lane::kRead, [pins, status] { *status = pins->verify(); },
      scope_.guard([this, status] { on_result(*status); }));
}

void DirectoryMonitor::on_result(const plugin::Status& status) {
  is_checking_ = false;
  if (is_lost_ != status.ok()) return;
  is_lost_ = !status.ok();
  if (!is_lost_) {
    log_warn(runtime_.log, "the data directory is back; this member stores writes again");
    return on_change_({});
  }
  const std::string error =
      std::string("the data directory is gone: ") + status.text() +
      "; this member stores no writes. If it was moved by mistake, move it back. If "
      "only the file `lock` was deleted, a restart is enough. If more "
      "was deleted or overwritten, run "
      "`quoratectl snapshot save --allow-stale` on every member before you stop any, and restore the "
      "file with the highest revision: open files may be the only copy";
  log_error(runtime_.log, error);
  on_change_(error);
}

}  // namespace quorate::server
