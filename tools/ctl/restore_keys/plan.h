// Compares a source's keys with the cluster's, and spools the writes that would make them equal, so that no
// compaction can interrupt the writing. [serial] Errors are thrown as Failure.
#pragma once

#include <array>
#include <deque>
#include <functional>

#include "quorate/runtime.h"
#include "tools/ctl/restore_keys/cluster.h"
#include "tools/ctl/restore_keys/key_list.h"
#include "tools/ctl/restore_keys/pattern.h"

namespace quorate::ctl::restore_keys {

// A temporary file in --spool-dir.
plugin::Ref<File> open_spool(const Arguments& arguments);
// What --limit says.
size_t list_limit(const Arguments& arguments);

class Plan {
 public:
  enum Action { kCreate, kOverwrite, kDelete, kKeepChanged, kSkipLeased, kUnchanged, kActions };

  struct Options {
    size_t limit = SIZE_MAX;  // of the keys that each list keeps
    bool overwrites = false;
    bool lists_values = false;
    std::vector<Pattern> pruned{};  // matching keys that the source lacks are deleted
    int64_t unchanged_since = 0;    // a revision, for conflicts()
  };

  // Borrows `cluster`.
  Plan(Cluster& cluster, plugin::Ref<File> spool, Options options)
      : cluster_(cluster), spool_(std::move(spool)), options_(std::move(options)) {}

  // Each key of the source, once.
  void add(KeyValue old);
  // After the last add(). Deletions come last, so that an interrupted run has lost nothing.
  void finish();

  // Keys to write that were created, changed or deleted after Options::unchanged_since.
  const KeyList& conflicts() const { return conflicts_; }
  size_t limit() const { return options_.limit; }
  // The lists. `create` and `overwrite` are the verbs for those actions.
  void print_lists(const std::string& create, const std::string& overwrite) const;
  uint64_t puts() const { return lists_[kCreate].count + lists_[kOverwrite].count; }
  uint64_t writes() const { return puts() + lists_[kDelete].count; }
  uint64_t request_bytes() const { return request_bytes_; }  // about, of one transaction for all
  // Kubernetes would delete the restored objects again.
  std::vector<std::string> warnings() const;

  // Visits the writes that are left, without taking them.
  void for_each_write(const std::function<void(const KeyValue&)>& visit) const;
  // The next writes, for Cluster::write(): at least one, and up to about that size. Empty: none are left.
  std::vector<KeyValue> take(uint64_t max_request_bytes);

 private:
  void enqueue(KeyValue wanted);
  void flush();
  void find_conflicts(const pb::RangeResponse& batch);
  pb::RangeResponse read_batch(uint64_t offset, uint64_t size) const;
  Action decide(const KeyValue& old, const KeyValue& current) const;

  Cluster& cluster_;
  const plugin::Ref<File> spool_;
  const Options options_;
  std::deque<size_t> source_hashes_;  // of the keys, for pruning; a collision keeps a key
  KeyList conflicts_;
  std::vector<KeyValue> pending_;
  uint64_t pending_bytes_ = 0, request_bytes_ = 0;
  std::array<KeyList, kActions> lists_;
  std::optional<KeyValue> was_terminating_, is_terminating_;
  std::deque<std::pair<uint64_t, uint64_t>> batches_;  // in the spool: their sizes there, and as requests
  uint64_t spool_offset_ = 0;
};

}  // namespace quorate::ctl::restore_keys
