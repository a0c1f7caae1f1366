// The cluster that a continuous backup reads. remote_source.h has the real one.
#pragma once

#include <memory>
#include <span>

#include "backup/change_stream.h"
#include "tools/ctl/commands.h"

namespace quorate::ctl::archive {

// The source no longer continues the history that was followed.
struct HistoryBroken : Failure {
  explicit HistoryBroken(const std::string& message) : Failure(kError, message) {}
};

// Follows the source's history in the background. After each reconnection it proves that the history is still
// the same. [thread-safe]
class Follower {
 public:
  struct State {
    bool is_verified = false;  // connected to the same history
    bool is_full = false;      // it reads nothing until take()
    std::string broken{};      // why it has stopped for good
    bool is_failing = false;   // its last attempt has failed
  };
  struct LeaseUse {
    int64_t id = 0;
    bool by_new_key = false;
  };

  virtual ~Follower() = default;
  virtual State state() = 0;
  // *digests: those at the end of the batch.
  virtual backup::ChangeBatch take(std::string* digests) = 0;
  // The leases in the events since the last call.
  virtual std::vector<LeaseUse> take_leases() = 0;
  // Connects anew. The state is not verified until that connection has proved the history.
  virtual void reconnect() = 0;
};

// [thread-safe] A request that fails is thrown as Failure.
class Source {
 public:
  struct Head {
    uint64_t cluster_id = 0;
    int64_t revision = 0;
  };

  virtual ~Source() = default;
  // Fails if the server is too old, the user lacks a right, or the endpoints are of two clusters. Returns a
  // warning, or nothing.
  virtual std::string check_access() const = 0;
  // Linearizable and cheap. With `in_a_hurry` it waits a second at most.
  virtual Head head(bool in_a_hurry) const = 0;
  // Fails if the cluster is fenced or corrupt: it still responds, but its keys are not the ones to keep.
  virtual void check_alarms() const {}
  // Nothing if that revision is compacted or in the future.
  virtual std::optional<int64_t> count_keys(int64_t revision) const = 0;
  // The compacted revision, given one that it had before.
  virtual int64_t compacted(int64_t known) const = 0;
  virtual backup::AuthVersion auth_version() const = 0;
  virtual std::vector<int64_t> leases() const = 0;
  // Sorted by ID. Empty after a failure, which must not hold back the keys.
  virtual std::vector<backup::Member> members() const { return {}; }
  // In the order of `leases`. 0 if a lease has ended, and -1 if the source did not respond.
  virtual std::vector<int64_t> granted_ttls(std::span<const int64_t> leases) const = 0;
  // Checks its SHA-256.
  virtual void download_snapshot(const std::function<void(std::string_view)>& append) const = 0;
  virtual std::unique_ptr<Follower> follow(uint64_t cluster_id, backup::ChangeAssembler assembler) const = 0;

  // The checks before a watch. Throws HistoryBroken if the source has not passed through `position`.
  void require_history(uint64_t cluster_id, const backup::Position& position) const;
};

}  // namespace quorate::ctl::archive
