// Compares old keys with the cluster's, and spools the writes that would bring them back, so that no
// compaction can interrupt the writing. [serial] Errors are thrown as Failure.
#pragma once

#include <array>
#include <deque>
#include <functional>

#include "quorate/runtime.h"
#include "tools/ctl/restore_keys/cluster.h"

namespace quorate::ctl::restore_keys {

// Some keys, of which only the first are kept.
struct KeyList {
  void add(const std::string& key, size_t limit) {
    if (count++ < limit) keys.push_back(key);
  }
  uint64_t count = 0;
  std::vector<std::string> keys;
};

class Plan {
 public:
  enum Action { kRestore, kOverwrite, kKeepChanged, kSkipLeased, kUnchanged, kActions };

  // Borrows `cluster`. `limit`: of the keys that each list keeps.
  Plan(Cluster& cluster, plugin::Ref<File> spool, bool overwrites, size_t limit)
      : cluster_(cluster), spool_(std::move(spool)), overwrites_(overwrites), limit_(limit) {}

  void add(KeyValue old);
  // After the last add().
  void flush();

  const KeyList& list(Action action) const { return lists_[action]; }
  uint64_t writes() const { return lists_[kRestore].count + lists_[kOverwrite].count; }
  uint64_t request_bytes() const { return request_bytes_; }  // about, of one transaction for all
  // Kubernetes would delete the restored objects again.
  std::vector<std::string> warnings() const;

  // Visits the writes that are left, without taking them.
  void for_each_write(const std::function<void(const KeyValue&)>& visit) const;
  // The next writes, for Cluster::write(): at least one, and up to about that size. Empty: none are left.
  std::vector<KeyValue> take(uint64_t max_request_bytes);

 private:
  pb::RangeResponse read_batch(uint64_t offset, uint64_t size) const;
  Action decide(const KeyValue& old, const KeyValue& current) const;

  Cluster& cluster_;
  const plugin::Ref<File> spool_;
  const bool overwrites_;
  const size_t limit_;
  std::vector<KeyValue> pending_;
  uint64_t pending_bytes_ = 0, request_bytes_ = 0;
  std::array<KeyList, kActions> lists_;
  std::optional<KeyValue> was_terminating_, is_terminating_;
  std::deque<std::pair<uint64_t, uint64_t>> batches_;  // in the spool: their sizes there, and as requests
  uint64_t spool_offset_ = 0;
};

}  // namespace quorate::ctl::restore_keys
