// What a node is told at its start, validated already: flags, files and the environment are the host's.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>
#include "quorate/memory_budget.h"

namespace quorate {

// The API level we implement, the one Status and /version report: clients switch features on it.
inline constexpr char kEtcdVersion[] = "3.7.1";
inline constexpr char kEtcdMinorVersion[] = "3.7.0";  // as a cluster version

// What a quota of 0 stands for.
inline constexpr int64_t kDefaultQuotaBytes = int64_t{2} << 30;
// With a larger quota, or none, a member keeps index records by default.
inline constexpr int64_t kIndexRecordsQuotaBytes = int64_t{8} << 30;

// What a restore, and a forced member that has lost a majority, add to the revision unless a number is given.
inline constexpr uint64_t kDefaultRevisionBump = 1'000'000'000;

enum class CompactionMode : uint32_t { kPeriodic = 0, kRevision = 1 };

// How a member of a standby reaches its source.
struct StandbyOptions {
  std::vector<std::string> urls;                    // the source's client URLs; empty: none
  std::string user, password;                       // no user: no login
  uint64_t compare_interval_ns = 3600'000'000'000;  // between comparisons of hashes; 0: only when in doubt
};

// Where a member exports traces to, and of which calls.
struct TracingOptions {
  std::string url;                        // the collector's; empty: tracing is off
  std::string service_name, instance_id;  // UTF-8
  uint32_t sampling_rate = 0;             // of a million calls that bring no decision of their own
};

struct NodeOptions {
  // Identity and place.
  std::string name = "default";
  std::string data_directory;  // absolute; the node's own part is below <data>/member
  std::string wal_directory;   // absolute; empty: <data>/member/wal
  std::string cluster_token = "etcd-cluster";
  std::vector<std::pair<std::string, std::vector<std::string>>> initial_cluster;  // name, its peer URLs
  std::vector<std::string> peer_urls;                                             // advertised
  std::vector<std::string> client_urls;                                           // advertised
  // For an empty data directory: the cluster runs already and has added this member (its peer URLs tell
  // which one it is); initial_cluster says whom to ask.
  bool join_existing = false;
  // Goes on alone with the data that is there, as a cluster of this member only. etcd's last resort after a
  // majority is lost for good.
  bool force_new_cluster = false;
  // What force_new_cluster adds to the revision if it drops a majority of the voters.
  uint64_t force_bump = kDefaultRevisionBump;
  // An empty cluster elects its first leader without waiting for all of its founders.
  bool found_with_majority = false;
  bool strict_reconfig = true;  // membership changes that could cost the quorum are refused
  uint32_t max_learners = 1;
  uint32_t leader_priority = 5;  // 0 to 9; a healthy voter with a higher one is preferred
  // With URLs, a restore makes a standby, and data that is not a standby's is refused.
  StandbyOptions standby;

  // The engine as plugins.toml names it; stamped into the data directory.
  std::string engine_name;  // "rocksdb"
  std::vector<std::pair<std::string, std::string>> engine_options;
  std::string plugins_file;  // as --plugins had it, for the commands that errors suggest

  // Limits.
  uint64_t max_request_bytes = 1'572'864;
  uint32_t max_txn_ops = 128;
  int64_t quota_bytes = 0;            // 0: kDefaultQuotaBytes; negative: none
  uint64_t cache_bytes = 224u << 20;  // of records in memory
  MemoryBudget budget;
  uint32_t worker_threads = 0;  // that build long responses; 0: the loop does
  // Whether the engine holds index records, from which a start is made without the values. Empty: by the
  // quota.
  std::optional<bool> index_records;
  bool keeps_index_records() const {
    return index_records.value_or(quota_bytes < 0 || quota_bytes > kIndexRecordsQuotaBytes);
  }

  // Time, in milliseconds unless said otherwise.
  uint64_t heartbeat_ms = 100;
  uint64_t election_ms = 1000;
  // The first election after a start does not wait for a whole election timeout.
  bool early_first_election = true;
  uint64_t watch_progress_interval_ns = 600'000'000'000;
  uint64_t auth_token_ttl_ns = 300'000'000'000;  // a simple token expires when it is unused for so long
  // While this member leads, it checkpoints leases so that elections prolong none by more than this. 0: off.
  uint64_t lease_checkpoint_interval_ns = 0;

  // What is logged as slow: entries that take longer to apply and reads that take longer to answer; unary
  // calls.
  uint64_t warning_apply_ns = 100'000'000;
  uint64_t warning_unary_ns = 300'000'000;
  TracingOptions tracing;

  // Entries that look at more keys are applied in slices, and others served in between.
  uint64_t apply_slice_keys = 1000;

  // Maintenance.
  CompactionMode compaction_mode = CompactionMode::kPeriodic;
  int64_t compaction_retention = 0;  // periodic: nanoseconds; revision: revisions; 0: off
  uint32_t compaction_batch_limit = 1000;
  uint64_t compaction_sleep_ns = 10'000'000;
  // The engine is synced, which lets the log behind it go, after so many entries, though not so soon after
  // the last time. 0: as bytes and time say.
  uint64_t snapshot_entries = 0;
  uint64_t snapshot_pause_ns = 0;
  uint64_t wal_segment_bytes = 32u << 20;  // raised to what the largest request needs
  bool unsafe_no_fsync = false;
  bool pre_vote = true;

  // Catching up.
  uint64_t snapshot_bytes_per_second = 1u << 30;  // at which this member fetches a snapshot; 0: no limit
  // Of old log segments that a leader keeps for members that catch up; raised to the size of the data.
  uint64_t retained_log_bytes = uint64_t{2} << 30;

  // Large stores.
  // If it is below cache_bytes, the cache exceeds it only as far as the current values need.
  uint64_t min_cache_bytes = UINT64_MAX;
  // Compaction skips the pauses of compaction_sleep_ns where it would otherwise fall behind the writes.
  bool compaction_follows_writes = true;

  // The bcrypt hash of root's password, with which a cluster that is founded empty enables authentication
  // before it serves. Empty: none.
  std::string root_password_hash;
};

}  // namespace quorate
