// An etcd snapshot or database file as input: its checks, its status, and its contents as a snapshot stream
// that any engine takes. The file is untrusted.
#pragma once

#include <functional>
#include <string>

#include "backup/buckets.h"
#include "mvcc/records.h"
#include "quorate/backup.h"

namespace quorate::backup {

// [serial]; blocks. Errors: not_found, corruption, incompatible, io. Their texts do not name the file.
class Database {
 public:
  using Progress = std::function<void(uint64_t bytes_done)>;

  plugin::Status open(FileSystem& files, const std::string& path);
  // The same for `size` bytes of an open file.
  plugin::Status open(plugin::Ref<File> file, uint64_t size);

  const BoltReader& bolt() const { return bolt_; }
  const Summary& summary() const { return summary_; }
  uint64_t size() const { return size_; }
  // A snapshot has one, a copy of member/snap/db has not.
  bool has_digest() const;
  // Of the file, up to its stored digest if it has one.
  plugin::Status compute_digest(Sha256& sha256, const Progress& progress, std::string* out) const;
  // Both REQUIRE: has_digest().
  plugin::Status stored_digest(std::string* out) const;
  plugin::Status check_digest(const std::string& computed) const;

  plugin::Status status(SnapshotStatus* out) const;
  // What etcd's HashKV gives for it. Keeps the live keys in memory. Errors also: invalid (the revision).
  plugin::Status hash_kv(int64_t revision, uint32_t* out) const;

  // Every version of every key, oldest first. A tombstone has only its key. The bytes live for the call.
  plugin::Status for_each_version(
      const std::function<void(const mvcc::KeyValueView&, bool is_tombstone)>& visit) const;

  struct Load {
    mvcc::State state;  // its revision and compacted revision are at least the summary's
    const StateRecords* records = nullptr;
    // Every revision above the compacted one has a record, unless something removed it. True: go on anyway.
    bool allow_gaps = false;
    Progress progress;
  };
  // Calls `add` with each chunk of the stream (snapshot/chunk.h), and stops at its first error.
  plugin::Status load(const Load& load,
                      const std::function<plugin::Status(plugin::ByteView chunk)>& add) const;

 private:
  plugin::Ref<File> file_;
  uint64_t size_ = 0;
  BoltReader bolt_;
  Summary summary_;
};

}  // namespace quorate::backup
