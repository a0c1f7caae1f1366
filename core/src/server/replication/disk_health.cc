#include "server/replication/disk_health.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

constexpr uint64_t kNsPerMs = 1'000'000;
constexpr uint64_t kSlowDiskNs = 1000 * kNsPerMs;
constexpr uint64_t kMinStallNs = 3000 * kNsPerMs;
// A disk stays slow between its operations, and for one to two such windows after the last slow one.
constexpr uint64_t kRecoveryNs = 3000 * kNsPerMs;
constexpr uint64_t kHealthierFactor = 3;

}  // namespace

DiskHealth::DiskHealth(plugin::Log* log, uint64_t election_ns, const std::string& wal_directory,
                       const std::string& data_directory)
    : log_(log),
      blocked_ns_(QUORATE_MUTANT(107) ? election_ns / 2 : std::min(election_ns / 2, kSlowDiskNs)),
      stalled_ns_(std::max(election_ns, kMinStallNs)),
      wal_{"wal", "the disk of the write-ahead log (" + wal_directory + ")"},
      engine_{"engine", "the disk of the storage engine (" + data_directory + ")"} {}

void DiskHealth::update(const Sample& sample) {
  // A paused process has not waited for its disk.
  if (sample.now_ns - std::exchange(now_ns_, sample.now_ns) > kSlowDiskNs) resumed_ns_ = now_ns_;
  const bool has_synced = std::exchange(log_syncs_, sample.slow_log_syncs) != sample.slow_log_syncs;
  observe(wal_, sample.log_blocked_since_ns, has_synced ? sample.last_slow_log_sync_ns : 0);
  observe(engine_, sample.engine_blocked_since_ns, 0);
  // Long enough for the next operation to show whether it is slow too.
  if (is_waiting_long()) lagging_until_ns_ = now_ns_ + kSlowDiskNs * 3 / 2;
}

void DiskHealth::observe(Disk& disk, uint64_t blocked_since_ns, uint64_t finished_ns) {
  disk.wait_ns = now_ns_ - std::clamp(blocked_since_ns, resumed_ns_, now_ns_);
  const uint64_t latest = std::max(disk.wait_ns, finished_ns);
  if (now_ns_ >= disk.window_ends_ns) {
    disk.delay_ns = std::exchange(disk.window_max_ns, 0);
    disk.window_ends_ns = now_ns_ + kRecoveryNs;
  }
  disk.window_max_ns = std::max(disk.window_max_ns, latest);
  disk.delay_ns = std::max(disk.delay_ns, latest);
  const bool is_slow = disk.delay_ns > kSlowDiskNs;
  if (std::exchange(disk.is_logged, is_slow) == is_slow) return;
  if (!is_slow) return log_info(log_, disk.name + " is fast again");
  log_warn(log_, disk.name + " is slow or hangs",
           {{"waited-ms", disk.delay_ns / kNsPerMs}, {"action", "check the device, and what else uses it"}});
}

void DiskHealth::on_report(MemberId member, uint64_t delay_ms, uint64_t now_ns) {
  reports_[member] = {std::min<uint64_t>(delay_ms, UINT32_MAX) * kNsPerMs, now_ns};
}

bool DiskHealth::is_waiting_long() const { return slowest().wait_ns > kSlowDiskNs; }

uint64_t DiskHealth::delay_ms() const { return std::max(wal_.delay_ns, engine_.delay_ns) / kNsPerMs; }

std::vector<std::string> DiskHealth::errors() const {
  std::vector<std::string> texts;
  for (const Disk* disk : {&wal_, &engine_}) {
    if (disk->delay_ns > kSlowDiskNs)
      texts.push_back(disk->name + " is slow or hangs: waited " + std::to_string(disk->delay_ns / kNsPerMs) +
                      " ms");
  }
  return texts;
}

bool DiskHealth::is_healthier(MemberId member) const {
  const auto at = reports_.find(member);
  if (at == reports_.end()) return false;
  const uint64_t silence = now_ns_ - std::min(now_ns_, at->second.at_ns);
  return kHealthierFactor * (at->second.delay_ns + silence) < delay_ms() * kNsPerMs;
}

uint64_t DiskHealth::reported_at_ns(MemberId member) const {
  const auto at = reports_.find(member);
  return at == reports_.end() ? 0 : at->second.at_ns;
}

}  // namespace quorate::server
