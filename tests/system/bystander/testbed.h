// Three members of Quorate or etcd, for one run. Member 0 is the disturbed one.
#pragma once

#include <array>
#include <atomic>
#include <optional>

#include "support/cluster/cluster.h"
#include "support/faults/small_disk.h"
#include "system/bystander/client.h"

namespace quorate::test::bystander {

struct Settings {
  const ServerKind& server;
  bool full_size;
  uint64_t memory_mib;             // Quorate's --memory-bytes
  Millis timeout;                  // a step that takes longer counts as hung
  bool ends_with_restart = false;  // of member 0; see Report::restart_error
};

constexpr char kFirstKey[] = "first";  // written once, at the start of the history
constexpr char kBulkPrefix[] = "bulk/";
constexpr size_t kBulkValueBytes = 10'000;

class Testbed {
 public:
  static constexpr size_t kMembers = 3;

  explicit Testbed(const Settings& settings);

  // Before start(): puts the data directory of member 0 on a disk that can shrink. Needs root.
  void mount_small_disk();
  const SmallDisk& small_disk() const { return small_disk_.value(); }

  void start(size_t leader, bool with_auth);
  // Writes more than the cache holds, which evicts everything written before.
  void write_bulk_data() const { connect().fill(kBulkPrefix, bulk_keys(), kBulkValueBytes); }
  int bulk_keys() const { return size(800, 10'000); }

  const Settings& settings() const { return settings_; }
  int size(int short_form, int full) const { return settings_.full_size ? full : short_form; }
  Cluster& cluster() { return cluster_; }
  ServerSetup member_setup() const;
  bool has_auth() const { return !root_token_.empty(); }

  // A new connection, as root if authentication is on. [thread-safe]
  Client connect(size_t member = 0, const grpc::ChannelArguments& arguments = {}) const;
  std::stop_token stop_token() const { return stop_.get_token(); }
  void cancel_calls() { stop_.request_stop(); }

  void stop_member(size_t member);  // with SIGTERM
  void kill_member(size_t member);
  void start_member(size_t member);
  // Counts stops and starts, so it is odd from the signal until the member serves again. [thread-safe]
  int stops_and_starts(size_t member) const { return stops_and_starts_[member]; }

 private:
  const Settings settings_;
  Cluster cluster_;
  std::optional<SmallDisk> small_disk_;  // unmounted before the cluster's folders are removed
  const std::vector<std::string> endpoints_;
  std::array<std::atomic<int>, kMembers> stops_and_starts_{};
  std::string root_token_;
  std::stop_source stop_;
};

}  // namespace quorate::test::bystander
