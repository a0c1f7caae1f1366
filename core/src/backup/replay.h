// Makes the database of a later revision from a snapshot and the changes after it. No server runs, so no
// lease expires, and every record keeps its revision.
#pragma once

#include <deque>
#include <functional>
#include <string>
#include <unordered_map>
#include <vector>

#include "backup/change_stream.h"
#include "backup/database.h"

namespace quorate::backup {

// Takes the changes twice: scan() checks them and learns which records a compaction has removed, and write()
// produces the database. Memory: the live keys, the leases, and 8 bytes for each record.
// [serial]; blocks. Calls come in the order of their declarations, and stop at the first error.
class Replay {
 public:
  using Output = std::function<plugin::Status(std::string_view bytes)>;

  // `base` is borrowed.
  explicit Replay(const Database& base) : base_(base) {}

  plugin::Status scan_base();
  // Takes the batch's revisions after revision() and up to `last`. What was polled is taken if `with_state`,
  // which requires the whole batch. Errors: corruption (the batch does not continue this history).
  plugin::Status scan(const ChangeBatch& batch, int64_t last, bool with_state);

  int64_t revision() const { return revision_; }
  uint64_t keys() const { return live_.size(); }

  AuthVersion auth_version() const { return AuthVersion::of(records_); }
  // The leases that have keys and no recorded TTL, each with one of its keys.
  std::unordered_map<int64_t, std::string> leases_without_ttl() const;
  // Supply what the scanned batches lack. finish() fails if a key's lease has no TTL.
  void set_ttl(const LeaseGrant& lease) { leases_[lease.id] = {lease.ttl_seconds}; }
  void set_auth(const StateRecords& auth);

  // `output` gets the database without its digest, beginning with a stand-in for the header.
  plugin::Status write_base(Output output);
  // For each scanned batch again.
  plugin::Status write(const ChangeBatch& batch);
  // *header replaces the first bytes of the output.
  plugin::Status finish(std::string* header);

 private:
  struct Key {
    uint64_t record = 0;  // its latest, as an index into obsolete_at_
    int64_t create_revision = 0, version = 0, lease = 0;
  };
  struct Lease {
    int64_t ttl_seconds = 0;  // 0: not known
    bool has_ended = false;
  };
  void take(int64_t revision, const Event& event);
  bool follows(int64_t revision, const Event& event) const;
  void take_state(const ChangeBatch& batch);
  plugin::Status write_record(std::string_view key, std::string_view value);
  plugin::Status flush(size_t min_bytes);

  const Database& base_;
  int64_t revision_ = base_.summary().revision, compacted_ = base_.summary().compacted;
  std::unordered_map<std::string, Key> live_;
  std::deque<int64_t> obsolete_at_;  // for each record: a compaction at this revision removes it
  std::unordered_map<int64_t, Lease> leases_;
  StateRecords records_;  // without the leases
  std::vector<Member> members_;

  Output output_;
  std::string buffer_;
  BoltWriter writer_{&buffer_};
  uint64_t written_records_ = 0;
  int64_t written_revision_ = revision_;
};

}  // namespace quorate::backup
