// A cluster of processes whose disks and peer links can be made bad, and its clients.
#pragma once

#include <gtest/gtest.h>

#include <list>

#include "support/cluster/cluster.h"
#include "support/faults/bad_link.h"
#include "support/process_server/api_client.h"
#include "support/sanitizer.h"

namespace quorate::test {

using Channel = std::shared_ptr<grpc::Channel>;

constexpr char kCtl[] = QUORATE_BINARY_DIR "/bin/quoratectl",
               kBench[] = QUORATE_BINARY_DIR "/bin/quorate-bench";
constexpr Millis kHung(3'600'000), kEventually(60'000);

// The error's text. Empty: it succeeded.
std::string put(const Channel& channel, const std::string& key, const std::string& value = "v",
                int64_t lease = 0);
// Puts "compared" if all keys from `key` to `end` have the value "v".
std::string compare_and_put(const Channel& channel, const std::string& key, const std::string& end = "");
std::unique_ptr<WatchStream> open_watch(const Channel& channel, const std::string& key);

// Calls `step` on a thread until it is destroyed.
std::jthread repeat(Millis pause, std::function<void()> step);

// A lease with a key, which a thread renews twice a second over one stream.
class KeptLease {
 public:
  KeptLease(const Channel& channel, int64_t ttl_seconds);
  ~KeptLease();
  // Waits until it has been renewed for longer than its TTL. False: the lease or the stream has ended.
  bool outlives_its_ttl() const;

 private:
  const int64_t ttl_seconds_;
  grpc::ClientContext context_;
  std::atomic<int64_t> renewals_ = 0;
  std::atomic<bool> is_lost_ = false;
  std::jthread thread_;
};

class FaultyCluster : public testing::Test {
 protected:
  void TearDown() override;

  // Members have the folders "wal" and "data".
  void create(const std::vector<std::string>& flags = {}, size_t members = 3);
  // Before start(): moves the member's peer listener to another port. Returns the advertised port and the new
  // one.
  std::pair<uint16_t, uint16_t> make_room_for_proxy(size_t i);
  // Before start(): puts links_[i] in front of each peer port.
  void add_links();
  // Member 0 leads afterwards. Throws if the cluster does not start.
  void start();

  Server& member(size_t i) { return (*cluster_)[i]; }
  void delay_disk(size_t i, const std::string& folder, Millis delay);
  uint64_t peak_memory_mib(size_t i);
  bool logs(size_t i, const std::string& text);  // waits for it

  std::optional<Cluster> cluster_;
  std::deque<BadLink> links_;
};

}  // namespace quorate::test
