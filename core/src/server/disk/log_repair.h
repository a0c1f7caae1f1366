// A member whose write-ahead log is damaged, and which is not alone, starts a new log and learns again from
// the others what it had. It remains the same member: who it is stands in a note, written before anything is
// moved, so that a crash at any point finds either the damaged log or the note. The damaged log and the
// engine's data are kept under other names until a complete state has arrived: should it never come, somebody
// can still look at them.
//
// A log may be damaged where it says who wrote it, or be gone. So the same is kept in a record beside it,
// which is written at each start and when the members change. It is believed only where the log is silent:
// it may be a copy of another member's.
//
// It may have promised more than anybody can read there, so it votes for nobody until it holds what the
// leader of that time held (promises.h); kRelearns in the new log's metadata says so for as long.
//
// Blocking; before the loop runs, but for drop_aside().
#pragma once

#include <string>
#include <string_view>

#include "base/types.h"
#include "quorate/runtime.h"
#include "wal/wal.h"

namespace quorate::server {

inline constexpr std::string_view kRelearns = "relearns";  // wal::Metadata::config

// What is left to do where a member cannot help itself.
inline constexpr std::string_view kReplaceMember =
    "if `quoratectl status` shows a healthy majority of other members, replace this one: move "
    "--data-dir aside, run `quoratectl member replace`, and start with the settings that it prints";
inline constexpr std::string_view kStartFoundersAsNew =
    "if the cluster is new and does not form, restart its founders with --initial-cluster-state=new. If it "
    "has "
    "had data, that would found an empty cluster in its place";
inline constexpr std::string_view kQuarantineHint =
    "If this member has *.damaged files, `quoratectl snapshot save --data-dir DIR --salvage FILE` reads them";
inline constexpr std::string_view kAside = ".damaged";  // the suffix of quarantined files

struct LogNote {
  wal::Metadata metadata;
  Term term;                     // the latest that could be read
  std::string members;           // encode_members()
  std::string log_directory;     // as --wal-dir had it; empty: beside the engine's
  std::string started_as;        // its name and peer URLs by its flags
  std::string data_directory{};  // as --data-dir had it; empty before 0.5.0
  friend bool operator==(const LogNote&, const LogNote&) = default;
};

// Files in the member's directory.
inline constexpr std::string_view kNewLog = "new-log";     // while a log is being replaced
inline constexpr std::string_view kIdentity = "identity";  // always

// `path`: of the file. Durable when it returns.
plugin::Status write_note(FileSystem& files, const std::string& path, const LogNote& note);
// not_found: there is none, or one that was not finished.
plugin::Status read_note(FileSystem& files, const std::string& path, LogNote* out);

// incompatible: the record in the member's directory is whole, and is of another log than the one that was
// read; before the first start, the note of a restore stands in for it. The entries would be applied to a
// state that they do not follow.
plugin::Status check_own_log(FileSystem& files, const std::string& member_directory,
                             const std::string& wal_directory, const wal::Metadata& log);

// Puts the log's segments and every engine's directory aside; what an attempt before has put there stays.
plugin::Status put_aside(FileSystem& files, const std::string& member_directory,
                         const std::string& wal_directory);
// Puts one engine's directory aside.
plugin::Status put_engine_aside(FileSystem& files, const std::string& member_directory,
                                const std::string& name);
// Undoes put_aside(), for a salvage. `drops_current`: first deletes the log and the engines that have
// replaced the quarantined ones. REQUIRES: the directories are a copy.
plugin::Status undo_quarantine(FileSystem& files, const std::string& member_directory,
                               const std::string& wal_directory, bool drops_current);
// Deletes what was put aside. On any thread; errors are of no interest: the next time tries again.
void drop_aside(FileSystem& files, const std::string& member_directory, const std::string& wal_directory);

}  // namespace quorate::server
