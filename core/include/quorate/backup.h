// Reads etcd snapshots and data directories: a snapshot's status, a restore into a new data directory, and
// the import of a stopped etcd's directory. docs/operate/restore.md has the procedures.
//
// Every function blocks, and its caller's thread acts as the executor's loop. Input files are untrusted and
// never written. Paths are absolute. Error texts are for the operator and name the file.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "quorate/migrate.h"
#include "quorate/sha256.h"

namespace quorate {

// The figures of `etcdutl snapshot status` (3.7).
struct SnapshotStatus {
  uint32_t hash = 0;       // CRC-32C of all buckets
  int64_t revision = 0;    // of the last record
  int64_t total_keys = 0;  // that are not deleted
  int64_t total_size = 0;  // bytes
  std::string version;     // etcd's storage version; empty before 3.6, and in Quorate's snapshots
};

// Reads the whole file, and checks its SHA-256 if it has one. Keeps the live keys in memory.
// Errors: not_found, corruption, incompatible (not etcd's), invalid, io.
plugin::Status snapshot_status(FileSystem& files, NewSha256 new_sha256, const std::string& path,
                               SnapshotStatus* out);

struct RestoreEnvironment {
  Runtime runtime;
  std::function<void()> turn;  // runs the executor's loop once, waiting until there is something to do
  EngineChoice engine;         // the one that NodeOptions::engine_name names
  NewSha256 new_sha256 = nullptr;
  // Called for every few megabytes; may be empty. `total` is an upper bound.
  std::function<void(const char* phase, uint64_t bytes, uint64_t total)> progress;
  // Not empty: a dry run. A restore or import makes all of its checks, but builds the member in `member` and
  // `wal` below this empty directory, which the caller removes. The node's directories are only read.
  std::string dry_run_directory = {};
  // Ends the error for a directory that already has data.
  const char* existing_data_advice =
      "to keep it, start without --restore-from, and to replace it, move it away";
  // If it is not empty, an import of data without authentication fails with this text.
  std::string error_without_auth = {};
};

struct RestoreOptions {
  // A snapshot, an etcd's member/snap/db, or a directory that holds one of them.
  std::string path;
  // Adds to the revision and marks the result as compacted. As in etcdutl, a number above 0 and
  // mark_compacted require each other. Empty: kDefaultRevisionBump, or 0 for a standby.
  std::optional<uint64_t> bump_revision{};
  bool mark_compacted = false;
  // Accepts a wrong or missing SHA-256, and gaps in the history.
  bool skip_hash_check = false;
};

struct Restored {
  std::string file;  // that was read
  int64_t revision = 0;
  uint64_t bump = 0;  // what was added to the snapshot's revision
  uint64_t keys = 0;
  uint64_t members = 0, member_id = 0, cluster_id = 0;
};

// Makes the data of a founding member of a new cluster, whose ids follow from `node`'s name, initial cluster
// and token; the id of a cluster of several also from the snapshot. The parents of the data and WAL
// directories must exist. After an error nothing is left of the attempt; after a crash the same call
// succeeds. Errors: invalid (the options, or the directory has data), busy, not_found, corruption,
// incompatible, no_space, retryable (out of memory), io.
plugin::Status restore(const RestoreEnvironment& environment, const NodeOptions& node,
                       const RestoreOptions& options, Restored* out);

// Whether restore() made the node's data from a file with the same contents, and with the same bump, where
// none counts as 0. If the file is gone: whether from the same path. Writes nothing.
bool was_restored_from(const RestoreEnvironment& environment, const NodeOptions& node,
                       const RestoreOptions& options);

// Whether the data directory holds etcd's data and none of Quorate's.
bool needs_import(FileSystem& files, const NodeOptions& node);

// Makes <data>/member/quorate from etcd's files beside it, with etcd's members and ids. Refuses
// (incompatible) where that could lose an acknowledged write. Otherwise as restore().
plugin::Status import_etcd(const RestoreEnvironment& environment, const NodeOptions& node, Restored* out);

// For a start without restore or import. Fails if a restore into the directory was interrupted, if restored
// files were copied over its data, or if etcd has taken writes there. Writes nothing.
plugin::Status check_restored_directory(FileSystem& files, const NodeOptions& node);

// For every start, once the member has opened and before it serves. Moves an imported member's files of etcd
// aside, so that etcd refuses the directory and member/snap/db is gone. Failures are logged. `log` may be
// null.
void mark_stale_files(FileSystem& files, Log* log, const NodeOptions& node);

}  // namespace quorate
