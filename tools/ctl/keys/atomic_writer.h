// The transactions of import, which write all their keys or none. [serial] Errors are thrown as Failure.
//
// Only the outermost comparisons can guard all writes, and the server's --max-txn-ops limits their number.
// More keys than that are covered by ranges, in which no key may be newer than the plan. That misses a key
// that was deleted.
#pragma once

#include <set>

#include "tools/ctl/restore_keys/cluster.h"

namespace quorate::ctl::keys {

class AtomicWriter {
 public:
  using Writes = std::span<const restore_keys::KeyValue>;

  // Borrows `cluster`. `revision` is from before the plan's first read. With `in_parts`, it compares every
  // key, and takes only as many as that allows. `limit`: of the conflicts to print.
  AtomicWriter(restore_keys::Cluster& cluster, int64_t revision, bool in_parts, size_t limit)
      : cluster_(cluster), revision_(revision), in_parts_(in_parts), limit_(limit) {}

  // Nothing: it is too much for one transaction. Prints the keys in conflict, and then throws.
  std::optional<restore_keys::Cluster::Written> write(Writes writes);

 private:
  std::optional<pb::TxnResponse> send(Writes writes, pb::TxnRequest* request) const;
  bool is_already_written(Writes writes, const std::string& outcome);
  void find_busy_keys(const pb::TxnRequest& refused);

  restore_keys::Cluster& cluster_;
  int64_t revision_;
  const bool in_parts_;
  const size_t limit_;
  std::set<std::string> busy_keys_;  // which others write between ours; ranges avoid them
};

}  // namespace quorate::ctl::keys
