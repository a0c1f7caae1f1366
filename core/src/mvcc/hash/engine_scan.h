// Reads an engine in steps, for a hash. The worker thread that runs a step touches only the scan.
//
// It keeps one view from step to step. If that view is dropped, the next step opens another, and continues
// after the last entry that was read.
//
// [serial] step() blocks, and runs on a worker. The loop uses the other methods between two steps. Private to
// mvcc.
#pragma once

#include <optional>
#include <string>

#include "mvcc/hash/kv_digest.h"
#include "mvcc/unsynced_batches.h"

namespace quorate::mvcc {

class EngineScan : private plugin::ReadSink {
 public:
  // After a step, other work gets the thread. The log's next bytes may be waiting for it.
  static constexpr uint64_t kStepBytes = 8u << 20;

  void step(plugin::Store* engine);
  // Whether the last step has stopped at its size.
  bool has_more() const { return has_more_; }
  // The error of the last step, or the damage that it has found.
  const plugin::Status& status() const { return status_; }
  uint64_t entries_read() const { return entries_read_; }

  void drop_view() { view_.reset(); }

 protected:
  ~EngineScan() = default;

  // Continues in that keyspace, with records only up to `last_revision` if it is given. Returns true at the
  // end, after which another keyspace may follow.
  bool scan_keyspace(uint32_t keyspace, std::optional<int64_t> last_revision);
  // Ends the scan.
  void report_damage(const std::string& what);
  const State& view_state() const { return view_state_; }
  bool has_used_one_view() const { return views_used_ == 1; }

 private:
  virtual void continue_scan() = 0;
  virtual void visit(plugin::ByteView key, plugin::ByteView value) = 0;

  uint32_t entry(uint64_t index, uint32_t keyspace, plugin::ByteView key,
                 plugin::ByteView value) noexcept override;

  plugin::Ref<plugin::ReadView> view_;
  State view_state_;
  uint32_t views_used_ = 0;
  std::string last_key_;  // empty: the keyspace is at its start
  uint64_t entries_read_ = 0, bytes_in_step_ = 0;
  bool has_more_ = false;
  plugin::Status status_;
};

// Hashes every key and value but the index records, and leaves out an entry that is applied only in part.
class FullScan final : public EngineScan {
 public:
  uint32_t hash() const { return hash_; }

 private:
  void continue_scan() override;
  void visit(plugin::ByteView key, plugin::ByteView value) override;

  uint32_t keyspace_ = 0, hash_ = 0;
};

// Feeds the records up to a revision to a digest, and verifies their checksums. If it reads all records
// through one view, it also notices one that is missing.
class RecordScan final : public EngineScan {
 public:
  // `batch_at_full_start` is as in EngineSession.
  RecordScan(std::optional<uint64_t> batch_at_full_start, int64_t revision, KvDigest digest)
      : batch_at_full_start_(batch_at_full_start), revision_(revision), digest_(std::move(digest)) {}

  // Adds the records that the view lacked, because the engine was full or was reopened. Returns false if the
  // engine has synced some of them since, so that they are gone from `unsynced`. REQUIRES: the scan has ended
  // without an error.
  bool add_unsynced(const UnsyncedBatches& unsynced);
  const KvDigest& digest() const { return digest_; }

 private:
  void continue_scan() override;
  void visit(plugin::ByteView key, plugin::ByteView value) override;

  const std::optional<uint64_t> batch_at_full_start_;
  const int64_t revision_;
  KvDigest digest_;
  Revision last_read_;
  Tally found_;
};

}  // namespace quorate::mvcc
