// What an import needs from etcd's write-ahead log and .snap files: who the members are, and whether the log
// holds a write that the database lacks. The files are untrusted, and only read.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "api/ranges.h"
#include "backup/buckets.h"
#include "mvcc/records.h"

namespace quorate::backup {

struct EtcdLog {
  uint64_t cluster = 0, self = 0;
  uint64_t term = 0, last_index = 0;
  std::map<uint64_t, Member> members;
  // `snapshot restore` wrote the log, and no etcd has taken part in an election with it.
  bool freshly_restored = false;
  bool has_v2_keys = false;
  // Entries after the database's applied index are missing from the log, or too many to examine.
  bool far_ahead = false;
  std::vector<std::string> unapplied;  // the requests of those entries otherwise
};

// The paths of the segments of etcd's log in the directory, oldest first.
std::vector<std::string> etcd_log_segments(FileSystem& files, const std::string& directory);

// Takes the lock that a running etcd holds on its log. Errors: busy. Other failures leave *lock null.
plugin::Status lock_etcd_log(FileSystem& files, const std::string& directory, plugin::Ref<File>* lock);

// Blocks. `applied`: the database's. Errors: not_found (no log), corruption, io.
plugin::Status read_etcd_log(FileSystem& files, const std::string& wal_directory,
                             const std::string& snap_directory, const BoltReader& database, uint64_t applied,
                             EtcdLog* out);

// Calls `visit` for the live keys of an interval until it returns false.
using ReadKeys =
    std::function<void(const api::Interval&, const std::function<bool(const mvcc::KeyValueView&)>& visit)>;

// Whether the log may hold an acknowledged write that the database lacks. etcd 3.4 records its applied index
// only with a change of keys or users, so even after a clean stop requests follow it: lease grants, failed
// transactions. They are evaluated against the database's contents. In doubt the answer is yes.
bool is_ahead(const EtcdLog& log, const StateRecords& records, const ReadKeys& read);

}  // namespace quorate::backup
