#include "server/replication/disk_health.h"

#include <algorithm>
#include <utility>

#include "telemetry/etcd_phrase.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

constexpr uint64_t kNsPerMs = 1'000'000;
constexpr uint64_t kSlowDiskNs = 1000 * kNsPerMs;
constexpr uint64_t kMinStallNs = 3000 * kNsPerMs;
// A disk stays slow between its operations, and for one to two such windows after the last slow one.
constexpr uint64_t kRecoveryNs = 3000 * kNsPerMs;
constexpr uint64_t kHealthierFactor = 3;
constexpr uint64_t kMinSlowPeriodNs = 10'000 * kNsPerMs;
// One call of the engine makes a few dozen reads of its disk.
constexpr uint64_t kReadGraceNs = 500 * kNsPerMs;
// Nobody waits for the scrubber's reads, or for writes and syncs while memory takes the batches.
constexpr uint64_t kBackgroundGraceNs = 10'000 * kNsPerMs;
constexpr uint64_t kMaxDelayMs = UINT32_MAX;

uint64_t excess(uint64_t ns, uint64_t over_ns) { return ns - std::min(ns, over_ns); }

}  // namespace

DiskHealth::DiskHealth(plugin::Log* log, uint64_t election_ns, const std::string& wal_directory,
                       const std::string& data_directory)
    : log_(log),
      election_ns_(election_ns),
      blocked_ns_(std::min(election_ns / 2, kSlowDiskNs)),
      stalled_ns_(std::max(election_ns, kMinStallNs)),
      wal_{{}, "wal", "the disk of the write-ahead log (" + wal_directory + ")"},
      engine_{{}, "engine", "the disk of the storage engine (" + data_directory + ")"} {}

void DiskHealth::update(const Sample& sample) {
  // A paused process has not waited for its disk.
  const uint64_t previous_ns = std::exchange(now_ns_, sample.now_ns);
  if (now_ns_ - previous_ns > kSlowDiskNs) resumed_ns_ = now_ns_;
  observe_log(sample);
  observe(engine_writes_, waited_since(sample.engine_write_since_ns));
  observe_large_entry(sample, previous_ns);
  observe_engine(sample);
  log_change(wal_);
  log_change(engine_);
  is_sick_ = slowest().wait_ns > election_ns_ || entry_wait_ns_ > kSlowDiskNs ||
             (is_blocked() && is_persistently_slow_);
  // Long enough for the next operation to show whether it is slow too.
  if (is_sick_ && is_waiting_long()) lagging_until_ns_ = now_ns_ + kSlowDiskNs * 3 / 2;
}

uint64_t DiskHealth::waited_since(uint64_t ns) const {
  return now_ns_ - std::clamp(ns, resumed_ns_, now_ns_);
}

void DiskHealth::observe(Waits& waits, uint64_t wait_ns, uint64_t finished_ns) const {
  waits.wait_ns = wait_ns;
  if (now_ns_ >= waits.window_ends_ns) {
    waits.delay_ns = std::exchange(waits.window_max_ns, 0);
    waits.window_ends_ns = now_ns_ + kRecoveryNs;
  }
  waits.window_max_ns = std::max({waits.window_max_ns, wait_ns, finished_ns});
  waits.delay_ns = std::max(waits.delay_ns, waits.window_max_ns);
}

void DiskHealth::observe_log(const Sample& sample) {
  const bool has_synced = std::exchange(log_syncs_, sample.slow_log_syncs) != sample.slow_log_syncs;
  const uint64_t finished_ns = has_synced ? sample.last_slow_log_sync_ns : 0;
  observe(wal_, waited_since(sample.log_since_ns), finished_ns);
  // One long stall is no pattern, so each counts for an election timeout at most.
  if (finished_ns > blocked_ns_) slow_syncs_.push_back({now_ns_, std::min(finished_ns, election_ns_)});
  const uint64_t period_ns = std::max(kMinSlowPeriodNs, 4 * election_ns_);
  while (!slow_syncs_.empty() && slow_syncs_.front().ended_ns + period_ns < now_ns_) slow_syncs_.pop_front();
  uint64_t slow_ns = 0;
  for (const SlowSync& sync : slow_syncs_) slow_ns += sync.took_ns;
  is_persistently_slow_ = 2 * slow_ns > period_ns;
}

// Calls wait for the whole entry, so its pauses add up. Any disk makes a large enough entry pause, so they
// count only beside a faster member. The entry advances, so they never count as a stall.
void DiskHealth::observe_large_entry(const Sample& sample, uint64_t previous_ns) {
  if (!sample.is_in_large_entry) entry_paused_ns_ = 0;
  if (sample.large_entry_waits) entry_paused_ns_ += waited_since(previous_ns);
  const bool counts = entry_paused_ns_ != 0 && std::ranges::any_of(peers_, [this](const auto& peer) {
                        return has_faster_engine(peer.first);
                      });
  entry_wait_ns_ = counts ? std::min(std::max(entry_paused_ns_, engine_writes_.delay_ns), stalled_ns_) : 0;
}

void DiskHealth::observe_engine(const Sample& sample) {
  observe(reads_, std::max(excess(waited_since(sample.read_since_ns), kReadGraceNs),
                           excess(sample.stuck_read_ns, kBackgroundGraceNs)));
  writes_wait_since_ns_ =
      sample.writes_wait_for_engine ? std::min(writes_wait_since_ns_, now_ns_) : UINT64_MAX;
  const uint64_t awaited_ns = std::min(engine_writes_.wait_ns, waited_since(writes_wait_since_ns_));
  const uint64_t overdue_ns =
      sample.is_defragmenting ? 0 : excess(engine_writes_.wait_ns, kBackgroundGraceNs);
  observe(engine_, std::max({reads_.wait_ns, awaited_ns, overdue_ns, entry_wait_ns_}));
}

void DiskHealth::log_change(Disk& disk) const {
  const bool is_slow = disk.delay_ns > kSlowDiskNs;
  if (std::exchange(disk.is_logged, is_slow) == is_slow) return;
  if (!is_slow) return log_info(log_, disk.name + " is fast again");
  log_warn(log_, disk.name + " is slow or hangs",
           {{"waited-ms", disk.delay_ns / kNsPerMs},
            {"action", "check the device, and what else uses it"},
            telemetry::etcd_phrase(&disk == &wal_ ? "slow fdatasync" : "")});
}

void DiskHealth::on_report(MemberId member, Report report, uint64_t now_ns) {
  Peer& peer = peers_[member];
  const uint64_t delay_ns = std::min(report.delay_ms, kMaxDelayMs) * kNsPerMs;
  peer = {delay_ns, std::min(report.engine_write_ms, kMaxDelayMs) * kNsPerMs, now_ns,
          delay_ns > peer.delay_ns ? now_ns : peer.grew_at_ns};
}

bool DiskHealth::is_waiting_long() const { return slowest().wait_ns > kSlowDiskNs; }

DiskHealth::Report DiskHealth::report() const {
  return {delay_ns() / kNsPerMs, engine_writes_.delay_ns / kNsPerMs};
}

std::vector<std::string> DiskHealth::errors() const {
  std::vector<std::string> texts;
  for (const Disk* disk : {&wal_, &engine_}) {
    if (disk->delay_ns > kSlowDiskNs)
      texts.push_back(disk->name + " is slow or hangs: waited " + std::to_string(disk->delay_ns / kNsPerMs) +
                      " ms");
  }
  return texts;
}

uint64_t DiskHealth::reported_delay_ns(MemberId member) const {
  const auto at = peers_.find(member);
  return at == peers_.end() ? 0 : at->second.delay_ns;
}

uint64_t DiskHealth::delay_ns(MemberId member) const {
  const auto at = peers_.find(member);
  return at == peers_.end() ? kMaxDelayMs * kNsPerMs
                            : at->second.delay_ns + excess(now_ns_, at->second.at_ns);
}

bool DiskHealth::is_healthier(MemberId member) const {
  const uint64_t bound_ns = kHealthierFactor * delay_ns(member);
  if (bound_ns < std::max(wal_.delay_ns, reads_.delay_ns)) return true;
  // Every member writes the same batches, but their clients need not be waiting for them.
  return bound_ns < engine_.delay_ns && has_faster_engine(member);
}

bool DiskHealth::has_faster_engine(MemberId member) const {
  const auto at = peers_.find(member);
  return at != peers_.end() && kHealthierFactor * at->second.engine_write_ns < engine_writes_.delay_ns;
}

bool DiskHealth::is_compared() const {
  return std::ranges::any_of(peers_, [this](const auto& entry) {
    const Peer& peer = entry.second;
    return peer.delay_ns > std::max(blocked_ns_ / 2, kHealthierFactor * delay_ns()) &&
           now_ns_ < peer.grew_at_ns + blocked_ns_;
  });
}

uint64_t DiskHealth::reported_at_ns(MemberId member) const {
  const auto at = peers_.find(member);
  return at == peers_.end() ? 0 : at->second.at_ns;
}

}  // namespace quorate::server
