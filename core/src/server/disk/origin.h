// What a restore or an import records about its source, and where etcd's files are. A start compares the
// directory with these notes (check_restored_directory() in quorate/backup.h). docs/formats.md has their
// form.
//
// Blocking; before the loop runs.
#pragma once

#include <string>

#include "backup/database.h"
#include "backup/etcd_log.h"

namespace quorate::server {

// Files in the member's directory. The first exists until etcd's database has been moved aside.
inline constexpr char kImportNote[] = "imported";
inline constexpr char kRestoreNote[] = "restored";
inline constexpr char kRestorePathNote[] = "restored-from";

std::string import_note(const backup::Database& database, const backup::StateRecords& records,
                        const backup::EtcdLog& log);

// `digest`: the SHA-256 of the database. `node_id`: of the log that the restore makes.
std::string restore_note(std::string_view digest, uint64_t bump_revision, std::string_view node_id);
// Whether the directory has a member that was restored with this digest and bump.
bool has_restore_note(FileSystem& files, const NodeOptions& node, std::string_view digest,
                      uint64_t bump_revision);

// Whether a restore made the member's directory, together with a log that has another node id.
bool was_restored_with_other_log(FileSystem& files, const std::string& member, std::string_view node_id);

// As has_restore_note(), for a restore from this path, whatever it held.
bool has_restore_path(FileSystem& files, const NodeOptions& node, const std::string& path,
                      uint64_t bump_revision);

// The revision, and a checksum of the state records.
std::string fingerprint(const backup::Database& database, const backup::StateRecords& records);

// Whether <data>/member holds a member of ours, imported or not.
bool has_own_data(FileSystem& files, const std::string& member);

std::string etcd_database(const NodeOptions& node);
std::string etcd_log_directory(const NodeOptions& node);

bool is_file(FileSystem& files, const std::string& path);
bool is_directory(FileSystem& files, const std::string& path);
std::string parent_of(const std::string& path);
// Quotes a path for a command in a message.
std::string shell_word(const std::string& text);

}  // namespace quorate::server
