// What a restore and an import accept, and whose member they make.
#include <algorithm>
#include <cstdlib>

#include "api/ids.h"
#include "base/crc32c.h"
#include "quorate/backup.h"
#include "server/disk/data_dir.h"
#include "server/disk/new_member.h"

namespace quorate {
namespace {

using plugin::Code;
using plugin::Status;
using server::DataDir;
using server::NewMember;

// The log position of a restored state, the same on all members. A term above 1 tells a start that the engine
// must have data. The index lies beyond any founding member's, so one that starts empty gets a snapshot.
constexpr uint64_t kRestoredIndex = 1000, kRestoredTerm = 2;
constexpr uint64_t kMaxPosition = uint64_t{1} << 62;
// In an imported member's directory: etcd's transaction, the last index of its log, and fingerprint().
constexpr char kImportNote[] = "imported";

Status about(const std::string& what, const Status& status) {
  return status.ok() ? status : Status(status.code(), what + ": " + status.text());
}

bool exists(FileSystem& files, const std::string& path, bool directory) {
  plugin::FileStat stat;
  return files.stat(path.c_str(), &stat).ok() && (stat.is_directory != 0) == directory;
}

std::string parent_of(const std::string& path) { return path.substr(0, path.rfind('/')); }

// For the commands in error texts.
std::string shell_word(const std::string& text) {
  std::string out = "'";
  for (char c : text) out += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return out + "'";
}

std::string etcd_database(const NodeOptions& node) { return node.data_directory + "/member/snap/db"; }
std::string etcd_log_directory(const NodeOptions& node) {
  return node.wal_directory.empty() ? node.data_directory + "/member/wal" : node.wal_directory;
}

std::string fingerprint(const backup::Database& database, const backup::StateRecords& records) {
  uint32_t crc = 0;
  for (const auto& [name, value] : records)
    crc = crc32c(value.data(), value.size(), crc32c(name.data(), name.size(), crc));
  return std::to_string(database.summary().revision) + " " + std::to_string(crc);
}

// The database in a directory: etcd's own, or the only *.db file.
Status find_database(FileSystem& files, const std::string& directory, std::string* file) {
  for (const char* place : {"/member/snap/db", "/snap/db", "/db"}) {
    *file = directory + place;
    if (!exists(files, *file, false)) continue;
    if (!exists(files, parent_of(parent_of(*file)) + "/" + DataDir::kImported, true)) return {};
    return {
        Code::kInvalid,
        "Quorate has imported this directory, so etcd's database in it is out of date; use `etcdctl snapshot "
        "save`, or name " +
            *file + " itself"};
  }
  Status status;
  std::vector<std::string> names = server::list_names(files, directory, &status);
  std::erase_if(names, [](const std::string& name) { return !name.ends_with(".db"); });
  if (!status.ok()) return status;
  if (names.size() != 1) {
    return {Code::kNotFound, "the directory has no member/snap/db, and " + std::to_string(names.size()) +
                                 " files named *.db; name a file that `etcdctl snapshot save` wrote"};
  }
  *file = directory + "/" + names[0];
  return {};
}

Status check_options(const NodeOptions& node, const RestoreOptions& options) {
  if (options.mark_compacted != (options.bump_revision != 0)) {
    return {Code::kInvalid, options.mark_compacted ? "--mark-compacted requires --bump-revision"
                                                   : "--bump-revision requires --mark-compacted"};
  }
  if (node.join_existing) {
    return {
        Code::kInvalid,
        "a restore makes a new cluster; remove --initial-cluster-state=existing, or join without restoring"};
  }
  return {};
}

// The ids that etcd, and a start without data, would compute.
Status founding_members(const NodeOptions& node, server::Membership* out) {
  std::vector<MemberId> ids;
  for (const auto& [name, urls] : node.initial_cluster) {
    server::MemberInfo info{
        .id = api::member_id(urls, node.cluster_token).value, .name = name, .peer_urls = urls};
    std::sort(info.peer_urls.begin(), info.peer_urls.end());
    if (name == node.name) out->self = info.id;
    ids.emplace_back(info.id);
    out->set(std::move(info));
  }
  if (out->self == 0) return {Code::kInvalid, "--initial-cluster does not contain --name " + node.name};
  std::sort(ids.begin(), ids.end());
  out->cluster_id = api::cluster_id(ids).value;
  return {};
}

Status check_digest(const RestoreEnvironment& environment, const backup::Database& database,
                    bool is_live_file) {
  if (database.has_digest()) {
    return database.check_digest(*environment.new_sha256(),
                                 server::progress_of(environment, "checking the SHA-256", database.size()));
  }
  if (is_live_file) return {};
  return {Code::kCorruption,
          "the snapshot does not end with a SHA-256; if it is a copy of etcd's member/snap/db, add "
          "--skip-hash-check"};
}

Status restore_member(const RestoreEnvironment& environment, const NodeOptions& node,
                      const RestoreOptions& options, server::Membership membership, Restored* out) {
  FileSystem& files = *environment.runtime.files;
  NewMember member(environment, node, node.data_directory + "/member", node.wal_directory);
  if (Status s = member.begin(); !s.ok()) return s;

  const bool from_directory = exists(files, options.path, true);
  std::string& file = out->file = options.path;
  if (Status s = from_directory ? find_database(files, options.path, &file) : Status(); !s.ok()) return s;
  const bool is_live_file = file.ends_with("/db");
  const std::string log_directory = parent_of(parent_of(file)) + "/wal";
  plugin::Ref<File> lock;
  if (Status s = is_live_file ? backup::lock_etcd_log(files, log_directory, &lock) : Status(); !s.ok())
    return s;

  backup::Database database;
  backup::StateRecords records;
  Status status = database.open(files, file);
  if (status.ok() && !options.skip_hash_check) status = check_digest(environment, database, is_live_file);
  if (status.ok()) status = backup::read_state_records(database.bolt(), &records);
  if (!status.ok()) return status;
  if (options.bump_revision > static_cast<uint64_t>(mvcc::State::kMaxRevision / 2) ||
      database.summary().revision > mvcc::State::kMaxRevision / 2)
    return {Code::kInvalid, "the revision, with --bump-revision, is too large"};
  status = member.load(database, records, static_cast<int64_t>(options.bump_revision),
                       options.skip_hash_check, kRestoredIndex, kRestoredTerm);
  if (!status.ok()) return status;

  // Naming a directory asks for all that etcd has there. Naming the file asks for the file.
  if (from_directory && is_live_file && backup::has_etcd_log(files, log_directory)) {
    backup::EtcdLog log;
    bool behind = false;
    status = backup::read_etcd_log(files, log_directory, parent_of(file), database.bolt(),
                                   database.summary().applied, &log);
    if (status.ok()) status = member.is_behind(log, records, &behind);
    if (behind) status = Status(Code::kIncompatible, "etcd's log holds writes that its database lacks");
    if (!status.ok()) {
      return {status.code(), std::string(status.text()) +
                                 "; start etcd and use `etcdctl snapshot save`, or accept the loss with "
                                 "--restore-from " +
                                 shell_word(file)};
    }
  }
  // A member that started empty, or from another file, has a history of its own with the same terms and
  // indexes. In one cluster, either would replace the other. With different cluster ids they refuse each
  // other.
  if (membership.members().size() > 1) {
    const std::string origin = fingerprint(database, records) + " " + std::to_string(options.bump_revision);
    membership.cluster_id ^= uint64_t{crc32c(origin.data(), origin.size())} << 1 | 1;
  }
  return member.commit(membership, out);
}

Status refuse_import(const NodeOptions& node, const std::string& why) {
  return {
      Code::kIncompatible,
      why +
          ". Nothing was changed. To move safely: stop the clients, start etcd, run `etcdctl snapshot save "
          "backup.db`, and stop every etcd member. Then on each member run `mv " +
          shell_word(node.data_directory + "/member") + " " +
          shell_word(node.data_directory + "/member.etcd") + "`" +
          (node.wal_directory.empty() ? "" : ", empty --wal-dir,") +
          " and start quorate once with the usual flags and `--restore-from backup.db`"};
}

Status import_member(const RestoreEnvironment& environment, const NodeOptions& node, Restored* out) {
  FileSystem& files = *environment.runtime.files;
  out->file = etcd_database(node);
  plugin::Ref<File> lock;
  backup::Database database;
  backup::StateRecords records;
  backup::EtcdLog log;
  Status status = backup::lock_etcd_log(files, etcd_log_directory(node), &lock);
  if (status.ok()) status = about(out->file, database.open(files, out->file));
  if (status.ok()) status = about(out->file, backup::read_state_records(database.bolt(), &records));
  if (!status.ok()) return status;
  status = backup::read_etcd_log(files, etcd_log_directory(node), parent_of(out->file), database.bolt(),
                                 database.summary().applied, &log);
  if (status.ok() && std::max(log.term, log.last_index) > kMaxPosition)
    status = Status(Code::kCorruption, "etcd's log has an impossible term or index");
  if (!status.ok()) {
    return {status.code(),
            std::string(status.text()) +
                ". To use the database alone, without writes that only the log holds, start with "
                "another --data-dir and --restore-from " +
                shell_word(out->file)};
  }
  if (!log.members.contains(log.self)) return refuse_import(node, "its member was removed from the cluster");
  if (log.members.size() > 1 && !log.freshly_restored) {
    return refuse_import(node, "it is one member of a cluster of " + std::to_string(log.members.size()) +
                                   ", whose other members may have newer writes");
  }
  if (log.has_v2_keys)
    return refuse_import(node,
                         "it holds keys of the v2 API, which neither an import nor etcd's snapshot carries");

  const std::string suffix = std::string("/") + DataDir::kImported;
  NewMember member(environment, node, node.data_directory + "/member" + suffix,
                   node.wal_directory.empty() ? "" : node.wal_directory + suffix);
  bool behind = log.far_ahead;
  status = member.begin();
  // Terms and indexes in responses do not go back.
  if (status.ok() && !behind) {
    status = member.load(database, records, 0, false, std::max(kRestoredIndex, log.last_index),
                         std::max(kRestoredTerm, log.term));
    if (status.ok()) status = member.is_behind(log, records, &behind);
  }
  if (!status.ok()) return status;
  if (behind)
    return refuse_import(node,
                         "etcd's log holds writes that its database lacks, as after a crash (starting and "
                         "stopping etcd once applies them)");

  server::Membership membership;
  membership.cluster_id = log.cluster;
  membership.self = log.self;
  for (const auto& [id, m] : log.members)
    membership.set({.id = id, .name = m.name, .peer_urls = m.peer_urls});
  status = member.write_file(kImportNote, std::to_string(database.bolt().transaction()) + " " +
                                              std::to_string(log.last_index) + " " +
                                              fingerprint(database, records));
  return status.ok() ? member.commit(membership, out) : status;
}

// Whether etcd's files hold writes that they did not at the import. Files that cannot be read hold none.
bool etcd_has_new_writes(FileSystem& files, const NodeOptions& node, const std::string& note) {
  char* rest = nullptr;
  const uint64_t transaction = std::strtoull(note.c_str(), &rest, 10);
  const uint64_t last_index = std::strtoull(rest, &rest, 10);
  backup::Database database;
  backup::StateRecords records;
  if (!database.open(files, etcd_database(node)).ok() ||
      !backup::read_state_records(database.bolt(), &records).ok())
    return false;
  if (rest != " " + fingerprint(database, records)) return true;
  if (database.bolt().transaction() == transaction) return false;  // every start of etcd commits one
  backup::EtcdLog log;
  if (!backup::read_etcd_log(files, etcd_log_directory(node), parent_of(etcd_database(node)), database.bolt(),
                             std::max(last_index, database.summary().applied), &log)
           .ok())
    return false;
  bool depends_on_keys = false;  // which are not at hand here
  const bool ahead =
      backup::is_ahead(log, records, [&](const auto&, const auto&) { depends_on_keys = true; });
  return ahead || depends_on_keys || log.has_v2_keys;
}

}  // namespace

Status snapshot_status(FileSystem& files, NewSha256 new_sha256, const std::string& path,
                       SnapshotStatus* out) {
  backup::Database database;
  Status status = database.open(files, path);
  if (status.ok() && database.has_digest()) status = database.check_digest(*new_sha256(), {});
  return about(path, status.ok() ? database.status(out) : status);
}

Status restore(const RestoreEnvironment& environment, const NodeOptions& node, const RestoreOptions& options,
               Restored* out) {
  FileSystem& files = *environment.runtime.files;
  server::Membership membership;
  if (Status s = check_options(node, options); !s.ok()) return s;
  if (Status s = founding_members(node, &membership); !s.ok()) return s;
  const std::string& data = node.data_directory;
  const bool is_new = !exists(files, data, true);
  Status status = files.make_dir(data.c_str());
  if (status.ok() && is_new)
    status = files.sync_dir((parent_of(data).empty() ? "/" : parent_of(data)).c_str());
  if (status.ok()) status = restore_member(environment, node, options, std::move(membership), out);
  if (!status.ok() && is_new) (void)files.remove(data.c_str());
  return about("cannot restore from " + options.path, status);
}

bool needs_import(FileSystem& files, const NodeOptions& node) {
  // etcd, started by mistake on a directory of ours, leaves a database there and exits.
  Status ignored;
  const std::vector<std::string> names = server::list_names(files, node.data_directory + "/member", &ignored);
  return exists(files, etcd_database(node), false) &&
         std::none_of(names.begin(), names.end(), [](const auto& name) {
           return name == DataDir::kImported || DataDir::is_engine(name);
         });
}

Status import_etcd(const RestoreEnvironment& environment, const NodeOptions& node, Restored* out) {
  return about(node.data_directory + " was written by etcd and cannot be imported",
               import_member(environment, node, out));
}

Status check_restored_directory(FileSystem& files, const NodeOptions& node) {
  const std::string member = node.data_directory + "/member", staging = member + NewMember::kStagingSuffix;
  if (exists(files, staging, true)) {
    return {Code::kInvalid, "a restore into " + node.data_directory +
                                " did not finish; repeat it with --restore-from, or delete " + staging};
  }
  const std::string imported = member + "/" + DataDir::kImported;
  std::string note;
  if (!server::read_file(files, imported + "/" + kImportNote, 256, &note).ok()) return {};
  plugin::Ref<File> lock;
  if (Status s = backup::lock_etcd_log(files, etcd_log_directory(node), &lock); !s.ok())
    return about(node.data_directory, s);
  if (!etcd_has_new_writes(files, node, note)) return {};
  return {Code::kIncompatible,
          "etcd's data in " + member +
              " has changed since Quorate imported it: etcd was started again. To keep Quorate's data, "
              "disable etcd and move " +
              member + "/snap away. To drop everything that Quorate has written and import again, move " +
              imported +
              (node.wal_directory.empty() ? "" : " and " + node.wal_directory + "/" + DataDir::kImported) +
              " away"};
}

}  // namespace quorate
