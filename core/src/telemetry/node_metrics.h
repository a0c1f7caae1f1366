// What a node's components count. Durations are in nanoseconds, and buckets are etcd's. Figures that can be
// read from a component at any time are not here: server/node_monitor.cc fetches them for each scrape. [loop]
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

#include "api/errors.h"
#include "api/method.h"
#include "telemetry/metrics.h"

namespace quorate::telemetry {

inline constexpr Buckets kLatencyBuckets = doubling(1'000'000, 14);
inline constexpr Buckets kFineLatencyBuckets = doubling(100'000, 20);
inline constexpr Buckets kRoundTripBuckets = doubling(100'000, 16);
inline constexpr Buckets kTransferBuckets = doubling(100'000'000, 10);
inline constexpr Buckets kDefragBuckets = doubling(100'000'000, 13);
inline constexpr Buckets kHashBuckets = doubling(10'000'000, 15);
inline constexpr Buckets kBackupBuckets = doubling(10'000'000, 17);
inline constexpr Buckets kCompactionPauseBuckets = doubling(1'000'000, 13, 1e6);
inline constexpr Buckets kCompactionBuckets = doubling(100'000'000, 14, 1e6);
inline constexpr Buckets kLeaseTtlBuckets = doubling(1, 24, 1);
inline constexpr Buckets kHandlingBuckets{
    {5'000'000, 10'000'000, 25'000'000, 50'000'000, 100'000'000, 250'000'000, 500'000'000, 1'000'000'000,
     2'500'000'000, 5'000'000'000, 10'000'000'000},
    11,
    1e9};

// For the label `success`.
struct ByResult {
  explicit ByResult(const Buckets& buckets) : failed(buckets), succeeded(buckets) {}
  void observe(bool ok, uint64_t value) { (ok ? succeeded : failed).observe(value); }
  // Calls visit(histogram, label) for each result that has occurred.
  template <typename Visit>
  void for_each(Visit visit) const {
    if (failed.count() != 0) visit(failed, Label{"success", "false"});
    if (succeeded.count() != 0) visit(succeeded, Label{"success", "true"});
  }
  Histogram failed, succeeded;
};

// The calls of clients, over any transport.
struct RpcMetrics {
  static constexpr size_t kCodes = 17;
  struct Method {
    uint64_t started = 0, received = 0, sent = 0;
    std::array<uint64_t, kCodes> handled{};  // by status code
    uint64_t broken = 0;                     // calls that ended with their connection
    ByResult duration{kLatencyBuckets};      // of unary calls, from the request's arrival
    Histogram handling{kHandlingBuckets};    // only if `extensive`
  };
  Method& of(api::MethodId id) { return methods[static_cast<size_t>(id)]; }
  const Method& of(api::MethodId id) const { return methods[static_cast<size_t>(id)]; }

  // `api_version`: the call's header client-api-version, or empty.
  void on_start(const api::Method& method, std::string_view api_version);
  void on_end(const api::Method& method, const api::RpcError& result);
  void on_unary(const api::Method& method, bool ok, uint64_t took_ns);
  // A call that the dispatcher refuses at once.
  void on_refused(std::string_view path, const api::RpcError& error);
  // Part of on_start(). As in etcd, also for a call that is refused for lack of a leader.
  void count_version(const api::Method& method, std::string_view api_version);
  // Whether on_timed() wants to know how long the whole call took, which costs a reading of the clock.
  bool is_timed(const api::Method& method) const {
    return extensive || method.id == api::MethodId::kMaintenanceSnapshot;
  }
  void on_timed(const api::Method& method, uint64_t took_ns);
  void write(MetricsWriter* out) const;

  bool extensive = false;  // --metrics=extensive
  uint64_t received_bytes = 0, sent_bytes = 0;
  BoundedCounts unary_versions, stream_versions;
  std::array<Method, api::kMethodCount> methods;
  ByResult range_duration{kFineLatencyBuckets};
  Histogram hash_duration{kHashBuckets}, hash_kv_duration{kHashBuckets}, backup_duration{kBackupBuckets};
  BoundedCounts promote_failures;  // by the error's text
};

struct WalMetrics {
  Histogram write_duration{kLatencyBuckets}, sync_duration{kLatencyBuckets};
};

struct StoreMetrics {
  void write(MetricsWriter* out) const;

  uint64_t puts = 0, put_bytes = 0, deletes = 0, ranges = 0;
  uint64_t cache_hits = 0, cache_misses = 0;
  uint64_t compacted_records = 0;
  uint64_t last_compaction_unix_ns = 0;
  Histogram write_duration{kLatencyBuckets}, sync_duration{kLatencyBuckets};  // of the engine
  Histogram compaction_pause{kCompactionPauseBuckets}, compaction_duration{kCompactionBuckets};
  Histogram defrag_duration{kDefragBuckets};
};

// What /v2/stats shows of a series.
struct Spread {
  void observe(double value) {
    min = count++ == 0 ? value : std::min(min, value);
    max = std::max(max, value);
    last = value;
    sum += value;
    square_sum += value * value;
  }
  uint64_t count = 0;
  double last = 0, min = 0, max = 0, sum = 0, square_sum = 0;
};

// Towards one other member.
struct PeerMetrics {
  uint64_t sent_bytes = 0, received_bytes = 0;
  uint64_t send_failures = 0, receive_failures = 0, disconnects = 0;
  Histogram round_trip{kRoundTripBuckets};
  Spread round_trip_spread;
  std::array<uint64_t, 2> recent_round_trips{};  // nanoseconds, the latest first
  int64_t clock_offset_ms = 0;
};

// Snapshots to or from one other member.
struct TransferMetrics {
  uint64_t succeeded = 0, failed = 0;
  Histogram duration{kTransferBuckets};
};

struct NodeMetrics {
  static constexpr size_t kEntryKinds = 32;
  struct Applied {
    ByResult duration{kFineLatencyBuckets};
  };

  RpcMetrics rpc;
  WalMetrics wal;
  StoreMetrics store;                        // goes on when a snapshot replaces the store
  std::array<Applied, kEntryKinds> applied;  // by EntryKind
  uint64_t leader_changes = 0, late_heartbeats = 0, failed_proposals = 0;
  uint64_t failed_read_indexes = 0, slow_read_indexes = 0, slow_applies = 0;
  uint64_t renewed_leases = 0, expired_leases = 0;
  Histogram lease_ttl{kLeaseTtlBuckets};  // seconds
  uint64_t scrubbed_ranges = 0, damage_reports = 0, repairs = 0, installed_snapshots = 0;
  uint64_t sent_appends = 0, received_appends = 0;  // Raft messages
  uint64_t started_unix_ns = 0, leader_since_unix_ns = 0;
};

}  // namespace quorate::telemetry
