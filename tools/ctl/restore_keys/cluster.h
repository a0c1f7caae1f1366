// The calls of restore-keys to the running cluster, in etcd's API alone. They are repeated for a minute while
// the cluster has no leader, loses responses or limits the caller. [serial] Errors are thrown as Failure.
#pragma once

#include <span>

#include "tools/ctl/context.h"

namespace quorate::ctl::restore_keys {

using KeyValue = mvccpb::KeyValue;

inline constexpr char kQuotaAdvice[] =
    "raise --quota-backend-bytes, or restore fewer keys. Save a snapshot before you compact: that destroys "
    "what --revision reads";
inline constexpr char kAlarmAdvice[] =
    ". Then run `quoratectl alarm disarm`, if `quoratectl status` advises it";

class Cluster {
 public:
  // Borrows `context`.
  explicit Cluster(const Context& context) : context_(context) {}

  pb::RangeResponse range(const pb::RangeRequest& request) const;
  // The current state of each key. A missing one has mod_revision 0.
  std::vector<KeyValue> look_up(std::span<const KeyValue> keys);

  // False only if the server says that authentication is off.
  bool may_check_permissions() const;
  // Sends the transaction of write() with conditions that never hold, so that only its size and permissions
  // are checked. False: it is too large.
  bool rehearse(std::vector<KeyValue> keys) const;

  struct Written {
    int64_t revision = 0;
    std::vector<std::string> conflicts{};  // keys that were left as they are
  };
  // One transaction, which puts each key if it still has that mod_revision. Nothing: the cluster has refused
  // it as too large.
  std::optional<Written> write(std::span<const KeyValue> keys);

 private:
  client::Status call(std::string_view method, const Message& request, Message& response) const;

  const Context& context_;
  size_t keys_per_look_up_ = 128;  // etcd's default for --max-txn-ops
};

}  // namespace quorate::ctl::restore_keys
