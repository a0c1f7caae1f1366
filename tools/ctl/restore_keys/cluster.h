// The calls of restore-keys, import, export and ls to the running cluster, in etcd's API alone. [serial]
// Errors are thrown as Failure.
#pragma once

#include <span>

#include "tools/ctl/context.h"

namespace quorate::ctl::restore_keys {

using KeyValue = mvccpb::KeyValue;

// A planned write is a KeyValue with the mod_revision that the key must still have. With this version, it
// deletes the key.
inline constexpr int64_t kDeletionVersion = -1;
inline bool is_deletion(const KeyValue& write) { return write.version() == kDeletionVersion; }
bool has_taken_effect(const KeyValue& write, const KeyValue& current);
void add_comparison(const KeyValue& write, pb::TxnRequest* txn);
void add_operation(const KeyValue& write, pb::TxnRequest* txn);

// The parts of error messages that depend on the command. The defaults are those of restore-keys.
struct Advice {
  std::string needed_access = "read and write all keys below each pattern's first wildcard";
  std::string if_compacted{};  // empty: take the revision from a backup
  std::string if_full =
      "raise --quota-backend-bytes, or restore fewer keys. Save a snapshot before you compact: that destroys "
      "what --revision reads";
  std::string if_prefix_full = "Raise the quota: a compaction may drop the keys to restore";
  std::string verb = "restore";
};
inline constexpr char kAlarmAdvice[] =
    ". Then run `quoratectl alarm disarm`, if `quoratectl status` advises it";

class Cluster {
 public:
  // Borrows `context`. Calls are repeated for `retry_time` while the cluster has no leader, loses responses
  // or limits the caller.
  explicit Cluster(const Context& context, Advice advice = {},
                   std::chrono::seconds retry_time = std::chrono::minutes(1))
      : context_(context), advice_(std::move(advice)), retry_time_(retry_time) {}

  const Context& context() const { return context_; }
  const Advice& advice() const { return advice_; }
  // How many attempts to write have had an unknown outcome.
  uint64_t lost_responses() const { return lost_responses_; }

  // The cluster's revision, from a read of a key that the user may read.
  int64_t current_revision(const std::string& key) const;
  pb::RangeResponse range(const pb::RangeRequest& request) const;
  // The state of each key, by default the current one. A missing one has mod_revision 0.
  std::vector<KeyValue> look_up(std::span<const KeyValue> keys, int64_t revision = 0);
  // It must be safe to repeat. Nothing: the cluster has refused it as too large.
  std::optional<pb::TxnResponse> txn(const pb::TxnRequest& request) const;

  // False only if the server reports that authentication is off.
  bool may_check_permissions() const;
  // Sends the transaction of write() with conditions that never hold, so that only its size and permissions
  // are checked. False: it is too large.
  bool rehearse(std::vector<KeyValue> keys) const;

  struct Written {
    int64_t revision = 0;
    std::vector<std::string> conflicts{};  // keys that were left as they are
  };
  // One transaction, which writes each key if it still has that mod_revision. Nothing: the cluster has
  // refused it as too large.
  std::optional<Written> write(std::span<const KeyValue> keys);

 private:
  client::Status call(std::string_view method, const Message& request, Message& response) const;
  void check_call(const client::Status& status, int64_t read_revision = 0) const;

  const Context& context_;
  const Advice advice_;
  const std::chrono::seconds retry_time_;
  mutable uint64_t lost_responses_ = 0;
  size_t keys_per_look_up_ = 128;  // etcd's default for --max-txn-ops
};

}  // namespace quorate::ctl::restore_keys
