#include "server/disk/origin.h"

#include <algorithm>
#include <cstdlib>

#include "base/crc32c.h"
#include "base/strings.h"
#include "server/disk/data_dir.h"
#include "server/disk/log_repair.h"
#include "server/disk/new_member.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

using plugin::Code;
using plugin::Status;

constexpr uint64_t kMaxNoteBytes = 8192;
constexpr uint64_t kMaxFoundingMembers = 1000;
constexpr char kRetiredSuffix[] = ".imported";
// In etcd's log directory. etcd finds no segment behind the marker's name, and so refuses to start.
constexpr char kRetiredLog[] = "/before-import", kEtcdMarker[] = "/not-for-etcd.wal";

std::string member_directory(const NodeOptions& node) { return node.data_directory + "/member"; }
std::string imported_directory(const NodeOptions& node) {
  return member_directory(node) + "/" + DataDir::kImported;
}

// Empty: there is none.
std::string read_origin(FileSystem& files, const std::string& directory, const char* name) {
  std::string note;
  return read_file(files, directory + "/" + name, kMaxNoteBytes, &note).ok() ? note : "";
}

template <typename Predicate>
bool has_name(FileSystem& files, const std::string& directory, Predicate matches) {
  Status ignored;
  const std::vector<std::string> names = list_names(files, directory, &ignored);
  return std::any_of(names.begin(), names.end(), matches);
}

// Empty also for a member whose log was deleted: it is about to be restored again, not restarted.
std::string restore_note_of(FileSystem& files, const NodeOptions& node) {
  const std::string member = member_directory(node);
  const bool has_log = has_name(files, DataDir::wal_of(files, node.data_directory, node.wal_directory),
                                [](const auto& name) { return name.ends_with(".wal"); });
  return has_log && has_own_data(files, member) ? read_origin(files, member, kRestoreNote) : "";
}

// etcd, started by mistake on a directory of ours, makes a database without contents and exits.
bool holds_nothing(FileSystem& files, const std::string& path) {
  constexpr uint64_t kHeaderBytes = 2 * backup::BoltWriter::kPageBytes;
  plugin::FileStat stat;
  if (files.stat(path.c_str(), &stat).ok() && stat.size < kHeaderBytes) return true;
  plugin::Ref<File> file;
  backup::BoltReader bolt;
  if (!files.open(path.c_str(), plugin::kOpenRead, file.out()).ok() || !bolt.open(file.get(), stat.size).ok())
    return false;
  if (!bolt.has(backup::kKeyBucket)) return true;
  backup::Summary summary;
  backup::StateRecords records;
  return backup::read_summary(bolt, &summary).ok() && backup::read_state_records(bolt, &records).ok() &&
         summary.applied == 0 && summary.revision == 1 && records.empty();
}

// False: etcd has taken writes since the import, or other files were put there.
bool is_as_imported(FileSystem& files, const NodeOptions& node, const std::string& note) {
  char* rest = nullptr;
  const uint64_t transaction = std::strtoull(note.c_str(), &rest, 10);
  const uint64_t last_index = std::strtoull(rest, &rest, 10);
  backup::Database database;
  backup::StateRecords records;
  if (!database.open(files, etcd_database(node)).ok() ||
      !backup::read_state_records(database.bolt(), &records).ok() ||
      rest != " " + fingerprint(database, records))
    return false;
  // Every start of etcd commits a transaction. A snapshot that was put in place has an older one. So has
  // the result of `etcdutl defrag`, but that has no digest, and is past its only member's founding entry.
  const bool untouched = database.bolt().transaction() == transaction;
  const bool rewritten = database.bolt().transaction() < transaction;
  if (rewritten && (database.has_digest() || database.summary().applied <= 1)) return false;
  // A restored database is at the index of its last founding member. This spares most starts a long log.
  if (untouched && database.summary().applied > kMaxFoundingMembers) return true;
  backup::EtcdLog log;
  const Status status =
      backup::read_etcd_log(files, etcd_log_directory(node), parent_of(etcd_database(node)), database.bolt(),
                            std::max(last_index, database.summary().applied), &log);
  if (!status.ok()) return (untouched || rewritten) && status.code() == Code::kNotFound;
  if (log.freshly_restored) return untouched && log.last_index == last_index;
  bool depends_on_keys = false;  // which are not at hand here
  const bool ahead =
      backup::is_ahead(log, records, [&](const auto&, const auto&) { depends_on_keys = true; });
  return !ahead && !depends_on_keys && !log.has_v2_keys;
}

// Two members' files in one directory, as `cp -a restored/member data/` leaves them.
Status check_single_member(FileSystem& files, const NodeOptions& node) {
  const std::string member = member_directory(node), note = read_origin(files, member, kRestoreNote);
  LogNote identity;
  const bool mixed = is_directory(files, imported_directory(node))
                         ? has_name(files, member, DataDir::is_engine)
                         : read_note(files, member + "/" + std::string(kIdentity), &identity).ok() &&
                               was_restored_with_other_log(files, member, identity.metadata.node_id);
  if (mixed) {
    return {Code::kIncompatible, member +
                                     " holds the files of two members: a restored directory was copied over "
                                     "an older one. Move it and any --wal-dir away, and restore again"};
  }
  if (note.empty() || has_own_data(files, member) || is_file(files, member + "/" + std::string(kIdentity)) ||
      is_file(files, member + "/" + std::string(kNewLog)))
    return {};
  return {Code::kCorruption,
          "the restored data in " + member +
              " is missing. Move that directory and any --wal-dir away, and restore again"};
}

Status refuse_etcd_files(const NodeOptions& node, bool imported) {
  const std::string member = member_directory(node);
  const std::string keep = "To keep Quorate's data, disable etcd and move " + member + "/snap away. ";
  if (!imported) {
    return {Code::kIncompatible, etcd_database(node) + " is a database of etcd's beside Quorate's data: a " +
                                     "restore was copied over it, or etcd was started here. " + keep +
                                     "To serve the backup, move " + member +
                                     " and any --wal-dir away, and restore again"};
  }
  return {Code::kIncompatible,
          "etcd's data in " + member +
              " has changed since Quorate imported it: it was restored again, or etcd was started. " + keep +
              "To drop everything that Quorate has written and import again, move " +
              imported_directory(node) +
              (node.wal_directory.empty() ? "" : " and " + node.wal_directory + "/" + DataDir::kImported) +
              " away"};
}

// A directory that has an identity file and no log is refused. So no empty cluster is founded here after
// member/quorate was lost.
Status write_placeholder(FileSystem& files, const NodeOptions& node) {
  const std::string path = member_directory(node) + "/" + std::string(kIdentity);
  if (is_file(files, path)) return {};
  return replace_file(files, path, [](const std::string&, File& file) {
    return file.append(as_bytes("This member's data is in the directory 'quorate'.\n"));
  });
}

// It goes before the log, because is_as_imported() would take half a log for changed data.
Status retire_database(FileSystem& files, const NodeOptions& node, bool* has_moved) {
  const std::string database = etcd_database(node), imported = imported_directory(node);
  const std::string note = read_origin(files, imported, kImportNote);
  if (note.empty()) return {};
  if (is_file(files, database)) {
    if (!is_as_imported(files, node, note)) return refuse_etcd_files(node, true);
    if (Status s = files.rename(database.c_str(), (database + kRetiredSuffix).c_str()); !s.ok()) return s;
    *has_moved = true;
    if (Status s = files.sync_dir(parent_of(database).c_str()); !s.ok()) return s;
  }
  // Without the note, any database that appears there is a new one, even with the same contents.
  if (Status s = files.remove((imported + "/" + kImportNote).c_str()); !s.ok()) return s;
  return files.sync_dir(imported.c_str());
}

// Without its database, etcd would replay its log. Without any *.wal file, it would found an empty cluster
// and erase the directory, which may hold our log too. So the marker comes before the segments go.
Status retire_log(FileSystem& files, const NodeOptions& node, bool* has_moved) {
  const std::string directory = etcd_log_directory(node), retired = directory + kRetiredLog;
  if (!is_file(files, directory + kEtcdMarker)) {
    Status status = files.make_dir(directory.c_str());
    if (status.ok()) status = files.sync_dir(parent_of(directory).c_str());
    if (status.ok())
      status =
          replace_file(files, directory + kEtcdMarker, [](const std::string&, File&) { return Status(); });
    if (!status.ok()) return status;
  }
  const std::vector<std::string> segments = backup::etcd_log_segments(files, directory);
  if (segments.empty()) return {};
  if (Status s = files.make_dir(retired.c_str()); !s.ok()) return s;
  if (Status s = files.sync_dir(directory.c_str()); !s.ok()) return s;
  for (const std::string& path : segments) {
    if (Status s = files.rename(path.c_str(), (retired + path.substr(directory.size())).c_str()); !s.ok())
      return s;
    *has_moved = true;
  }
  if (Status s = files.sync_dir(retired.c_str()); !s.ok()) return s;
  return files.sync_dir(directory.c_str());
}

Status mark_imported(FileSystem& files, Log* log, const NodeOptions& node) {
  const std::string database = etcd_database(node), directory = etcd_log_directory(node);
  plugin::Ref<File> lock;
  bool has_moved = false;
  Status status = write_placeholder(files, node);
  if (status.ok()) status = backup::lock_etcd_log(files, directory, &lock);
  if (status.ok()) status = retire_database(files, node, &has_moved);
  if (status.ok()) status = retire_log(files, node, &has_moved);
  if (!has_moved || !is_file(files, database + kRetiredSuffix)) return status;  // there is no way back
  log_warn(
      log,
      "moved etcd's files aside, so that etcd cannot start on them and no job copies them as a backup. "
      "Back up with `etcdctl snapshot save`. To go back to the moment of the import, stop Quorate, run "
      "the commands in `to-go-back`, and start etcd. To keep later writes, restore a snapshot with "
      "etcd's tools instead",
      {{"to-go-back", "mv " + shell_word(database + kRetiredSuffix) + " " + shell_word(database) + "; mv " +
                          shell_word(directory + kRetiredLog) + "/*.wal " + shell_word(directory)},
       {"quorate-data", imported_directory(node)}});
  return status;
}

// The log of an imported member is in a folder of its own, where a new member would not look.
Status check_no_imported_log(FileSystem& files, const NodeOptions& node) {
  const std::string log = node.wal_directory + "/" + DataDir::kImported;
  if (node.wal_directory.empty() || has_own_data(files, member_directory(node)) ||
      !has_name(files, log, [](const auto& name) { return name.ends_with(".wal"); }))
    return {};
  return {Code::kIncompatible,
          "--wal-dir holds the log of an imported member in " + log + ", and " + member_directory(node) +
              " has none of its data. Check --data-dir, and that its disk is mounted. A new member needs an "
              "empty --wal-dir"};
}

Status check_directory(FileSystem& files, const NodeOptions& node) {
  const std::string staging = member_directory(node) + NewMember::kStagingSuffix;
  if (is_directory(files, staging)) {
    return {Code::kInvalid, "a restore into " + node.data_directory +
                                " did not finish; repeat it with --restore-from, or delete " + staging};
  }
  if (Status s = check_single_member(files, node); !s.ok()) return s;
  if (needs_import(files, node)) return {};
  if (!is_file(files, etcd_database(node))) return check_no_imported_log(files, node);
  plugin::Ref<File> lock;
  if (Status s = backup::lock_etcd_log(files, etcd_log_directory(node), &lock); !s.ok())
    return {s.code(), node.data_directory + ": " + s.text()};
  const std::string note = read_origin(files, imported_directory(node), kImportNote);
  const bool is_known =
      note.empty() ? holds_nothing(files, etcd_database(node)) : is_as_imported(files, node, note);
  return is_known ? Status() : refuse_etcd_files(node, is_directory(files, imported_directory(node)));
}

void mark_directory(FileSystem& files, Log* log, const NodeOptions& node) {
  Status status = is_directory(files, imported_directory(node)) ? mark_imported(files, log, node) : Status();
  // A job would copy even the empty database that a refused etcd leaves.
  const std::string database = etcd_database(node);
  if (status.ok() && is_file(files, database) && holds_nothing(files, database))
    status = files.remove(database.c_str());
  if (!status.ok())
    log_warn(log, "cannot move etcd's files aside; do not start etcd on them. The next start tries again",
             {{"error", status.text()}});
}

}  // namespace

bool is_file(FileSystem& files, const std::string& path) {
  plugin::FileStat stat;
  return files.stat(path.c_str(), &stat).ok() && stat.is_directory == 0;
}

bool is_directory(FileSystem& files, const std::string& path) {
  plugin::FileStat stat;
  return files.stat(path.c_str(), &stat).ok() && stat.is_directory != 0;
}

std::string parent_of(const std::string& path) {
  return path.substr(0, std::max<size_t>(path.rfind('/'), 1));
}

std::string shell_word(const std::string& text) {
  std::string out = "'";
  for (char c : text) out += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return out + "'";
}

std::string etcd_database(const NodeOptions& node) { return member_directory(node) + "/snap/db"; }

std::string etcd_log_directory(const NodeOptions& node) {
  return node.wal_directory.empty() ? member_directory(node) + "/wal" : node.wal_directory;
}

bool has_own_data(FileSystem& files, const std::string& member) {
  return has_name(files, member,
                  [](const auto& name) { return name == DataDir::kImported || DataDir::is_engine(name); });
}

std::string fingerprint(const backup::Database& database, const backup::StateRecords& records) {
  uint32_t crc = 0;
  for (const auto& [name, value] : records)
    crc = crc32c(value.data(), value.size(), crc32c(name.data(), name.size(), crc));
  return std::to_string(database.summary().revision) + " " + std::to_string(crc);
}

std::string import_note(const backup::Database& database, const backup::StateRecords& records,
                        const backup::EtcdLog& log) {
  return std::to_string(database.bolt().transaction()) + " " + std::to_string(log.last_index) + " " +
         fingerprint(database, records);
}

std::string restore_note(std::string_view digest, uint64_t bump_revision, std::string_view node_id) {
  return hex_bytes(digest) + " " + std::to_string(bump_revision) + " " + hex_bytes(node_id);
}

bool has_restore_note(FileSystem& files, const NodeOptions& node, std::string_view digest,
                      uint64_t bump_revision) {
  return restore_note_of(files, node).starts_with(restore_note(digest, bump_revision, ""));
}

bool was_restored_with_other_log(FileSystem& files, const std::string& member, std::string_view node_id) {
  const std::string note = read_origin(files, member, kRestoreNote);
  return !note.empty() && !note.ends_with(" " + hex_bytes(node_id));
}

bool has_restore_path(FileSystem& files, const NodeOptions& node, const std::string& path,
                      uint64_t bump_revision) {
  return read_origin(files, member_directory(node), kRestorePathNote) == path &&
         restore_note_of(files, node).find(restore_note("", bump_revision, "")) != std::string::npos;
}

}  // namespace quorate::server

namespace quorate {

using plugin::Status;

bool needs_import(FileSystem& files, const NodeOptions& node) {
  return server::is_file(files, server::etcd_database(node)) &&
         !server::has_own_data(files, server::member_directory(node));
}

Status check_restored_directory(FileSystem& files, const NodeOptions& node) {
  return server::check_directory(files, node);
}

void mark_stale_files(FileSystem& files, Log* log, const NodeOptions& node) {
  server::mark_directory(files, log, node);
}

}  // namespace quorate
