#include "server/disk/member_check.h"

#include "api/ids.h"
#include "server/disk/log_repair.h"
#include "server/disk/origin.h"
#include "snapshot/receiver.h"
#include "telemetry/log.h"
#include "wal/recovery.h"

namespace quorate::server {
namespace {

using plugin::Code;
using plugin::Status;

// A founding member's base is of term 1 and a joining member's of term 0. Any other stands for data.
bool starts_from_snapshot(const wal::Recovered& log) { return log.base.term > Term(1); }

std::string describe(const wal::Place& place) {
  return place.file + " at offset " + std::to_string(place.offset);
}

bool is_missing(FileSystem& files, const std::string& path) {
  plugin::FileStat stat;
  return files.stat(path.c_str(), &stat).code() == Code::kNotFound;
}

// A crash may have come before a new directory was made. But an older log also names a directory that is
// gone.
Status check_missing_engine(const DataDir& directory, const wal::Recovered& log) {
  std::string other;
  if (Status s = directory.find_used_engine(&other); !s.ok()) return s;
  if (!other.empty())
    return {Code::kCorruption, "it is missing, and " + other + " exists: the log may be an older one"};
  return check_log_continues_state(log, {}).ok() ? Status() : Status(Code::kCorruption, "it is missing");
}

Status naming_engine(const Status& status, const DataDir& directory, const wal::Recovered& log) {
  if (status.ok()) return status;
  return {status.code(), "the engine '" + std::string(DataDir::engine_of(log.base.directory)) + "' in " +
                             directory.path(log.base.directory) + ": " + status.text()};
}

// A member makes its engine's directory before its log, so an empty data directory has never had this one.
Status check_log_has_member(FileSystem& files, const DataDir& directory, const wal::Recovered& log) {
  const std::string& member = directory.member_directory();
  if (directory.wal_directory() == directory.path("wal") || has_own_data(files, member) ||
      !is_missing(files, directory.path(kIdentity)))
    return {};
  return {Code::kIncompatible,
          "--wal-dir " + directory.wal_directory() + " holds the log of member " +
              api::to_hex(log.metadata.member.value) + ", and " + member +
              " has none of its data. Check --data-dir, and that its disk is mounted. A new member needs an "
              "empty --wal-dir. If this is that member and its data is lost, create the empty directory " +
              directory.path(log.base.directory) + ", owned by the member's user, to rebuild it"};
}

Status judge_log(const Status& read, FileSystem& files, const DataDir& directory, const wal::Recovered& log) {
  if (const auto& damage = log.corruption)
    return {Code::kCorruption, "the write-ahead log is damaged: " + describe({damage->file, damage->offset}) +
                                   ": " + damage->what};
  if (!read.ok()) return read;
  if (Status s = check_log_has_member(files, directory, log); !s.ok()) return s;
  return check_own_log(files, directory.member_directory(), directory.wal_directory(), log.metadata);
}

}  // namespace

Status read_checked_log(const Runtime& runtime, const DataDir& directory, const wal::Options& options,
                        wal::Recovered* log, wal::Wal::Opener* opener) {
  Status status =
      judge_log(wal::Wal::inspect(runtime, options, log, opener), *runtime.files, directory, *log);
  if (!status.ok()) return status;
  for (const wal::Place& copy : log->damaged_copies)
    log_warn(runtime.log, "one copy of a write-ahead log header is damaged, and the other was used: " +
                              describe(copy) + "; check the disk");
  if (log->torn_tail)
    log_warn(runtime.log,
             "dropped the incomplete last batch of the write-ahead log: " + describe(*log->torn_tail) +
                 ". A power cut or crash during a write leaves one, and then nothing acknowledged is lost. "
                 "After a clean stop it means damage: check the disk");
  return {};
}

Status read_log_unlocked(const Runtime& runtime, const DataDir& directory, wal::Recovered* log) {
  const wal::SegmentDirectory segments(runtime.files, runtime.random,
                                       {.directory = directory.wal_directory()});
  std::vector<uint64_t> sequences, spares;
  if (Status s = segments.list(&sequences, &spares); !s.ok()) return s;
  if (sequences.empty()) return Status(Code::kNotFound);
  wal::Tail tail;
  return judge_log(wal::read_log(segments, sequences, log, &tail), *runtime.files, directory, *log);
}

Status check_engine_has_files(FileSystem& files, const DataDir& directory, const wal::Recovered& log) {
  const std::string path = directory.path(log.base.directory);
  Status status;
  if (is_missing(files, path))
    status = check_missing_engine(directory, log);
  else if (list_names(files, path, &status).empty() && status.ok())
    status = check_log_continues_state(log, {});
  return naming_engine(status, directory, log);
}

Status check_log_continues_state(const wal::Recovered& log, const mvcc::Recovered& state) {
  const auto refusal = [&](const std::string& what) {
    return Status(Code::kCorruption, "the storage engine holds the state of index " +
                                         std::to_string(state.applied.value) + ", but the log " + what);
  };
  const Index applied = starts_from_snapshot(log) ? state.applied : std::max(state.applied, log.base.index);
  const Index first = std::max(log.start.index, log.base.index);
  if (applied < first) return refusal("begins after index " + std::to_string(first.value));
  if (applied > log.last.index)
    return refusal("ends at index " + std::to_string(log.last.index.value) +
                   ": the log was lost or is an older one");
  // A damaged log may lack its first entries.
  if (log.entries.size() < log.last.index - applied) return refusal("lacks the entries after it");
  const size_t before = log.entries.size() - (log.last.index - applied);
  const Term term = before == 0 ? log.start.term : log.entries[before - 1].term;
  return applied == log.base.index || term == state.applied_term ? Status()
                                                                 : refusal("has it with another term");
}

Status open_checked_store(FileSystem& files, DataDir& directory, const wal::Recovered& log,
                          mvcc::StoreOptions options, const OpenStore& open) {
  const std::string path = directory.path(log.base.directory);
  if (options.is_volatile) options.load = snapshot::load_kept(&files, path, starts_from_snapshot(log));
  options.accept = [&log](const mvcc::Recovered& state) { return check_log_continues_state(log, state); };
  // Before the engine needs their space.
  options.before_writing = [&] { return directory.remove_others(log.base.directory); };
  Status status;
  if (is_missing(files, path)) {
    status = check_missing_engine(directory, log);
    if (status.ok()) status = files.make_dir(path.c_str());
  }
  return naming_engine(status.ok() ? open(path, options) : status, directory, log);
}

}  // namespace quorate::server
