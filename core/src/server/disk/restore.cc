// What a restore and an import accept, and whose member they make.
#include <algorithm>
#include <new>

#include "api/ids.h"
#include "api/messages.h"
#include "auth/auth_store.h"
#include "backup/buckets.h"
#include "base/crc32c.h"
#include "quorate/backup.h"
#include "server/disk/data_dir.h"
#include "server/disk/new_member.h"
#include "server/disk/origin.h"
#include "server/state/standby_state.h"
#include "telemetry/log.h"
#include "v2/store.h"

namespace quorate {
namespace {

using plugin::Code;
using plugin::Status;
using server::DataDir;
using server::etcd_database;
using server::etcd_log_directory;
using server::is_directory;
using server::is_file;
using server::NewMember;
using server::parent_of;
using server::shell_word;

// The log position of a restored state, the same on all members. At a start, a term above 1 means that the
// engine must have data. The index lies beyond any founding member's, so one that starts empty gets a
// snapshot.
constexpr uint64_t kRestoredIndex = 1000, kRestoredTerm = 2;
constexpr uint64_t kMaxPosition = uint64_t{1} << 62;

Status about(const std::string& what, const Status& status) {
  return status.ok() ? status : Status(status.code(), what + ": " + status.text());
}

// A damaged file may claim a record of any size up to its own.
template <typename Work>
Status catch_out_of_memory(const Work& work) {
  try {
    return work();
  } catch (const std::bad_alloc&) {
    return {Code::kRetryable,
            "there is not enough memory to read it; if the file is not damaged, raise the memory limit"};
  }
}

std::vector<std::string> database_names(FileSystem& files, const std::string& directory, Status* status) {
  std::vector<std::string> names = server::list_names(files, directory, status);
  std::erase_if(names, [](const std::string& name) { return !name.ends_with(".db"); });
  return names;
}

// The database in a directory: etcd's own, or the only *.db file.
Status find_database(FileSystem& files, const std::string& directory, std::string* file) {
  for (const char* place : {"/member/snap/db", "/snap/db", "/db"}) {
    *file = directory + place;
    if (!is_file(files, *file)) continue;
    if (!file->ends_with("/snap/db") || !server::has_own_data(files, parent_of(parent_of(*file)))) return {};
    return {Code::kInvalid,
            "this directory is Quorate's, so etcd's database in it is out of date; use `quoratectl snapshot "
            "save --data-dir`, or name " +
                *file + " itself"};
  }
  Status status;
  const std::vector<std::string> names = database_names(files, directory, &status);
  if (!status.ok()) return status;
  if (names.empty() && server::has_own_data(files, directory + "/member"))
    return {Code::kInvalid,
            "this is a member's data directory; make a snapshot of it with `quoratectl snapshot save "
            "--data-dir " +
                shell_word(directory) + " FILE`"};
  if (names.size() != 1) {
    return {Code::kNotFound, "the directory has no member/snap/db, and " + std::to_string(names.size()) +
                                 " files named *.db; name a file that `etcdctl snapshot save` wrote"};
  }
  *file = directory + "/" + names[0];
  return {};
}

Status check_options(const RestoreOptions& options) {
  if (options.mark_compacted != (options.bump_revision.value_or(0) != 0)) {
    return {Code::kInvalid, options.mark_compacted ? "--mark-compacted requires --bump-revision"
                                                   : "--bump-revision requires --mark-compacted"};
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

// The file that options.path stands for.
Status find_source(FileSystem& files, const RestoreOptions& options, std::string* file) {
  *file = options.path;
  return is_directory(files, options.path) ? find_database(files, options.path, file) : Status();
}

Status compute_digest(const RestoreEnvironment& environment, const backup::Database& database,
                      std::string* digest) {
  return database.compute_digest(*environment.new_sha256(),
                                 server::progress_of(environment, "checking the SHA-256", database.size()),
                                 digest);
}

Status check_digest(const backup::Database& database, const std::string& digest, bool is_live_file) {
  if (database.has_digest()) return database.check_digest(digest);
  if (is_live_file) return {};
  return {Code::kCorruption,
          "the snapshot does not end with a SHA-256; if it is a copy of etcd's member/snap/db, add "
          "--skip-hash-check"};
}

// The source's alarms are its own.
Status make_standby(uint64_t bump, const backup::Database& database, backup::StateRecords* records) {
  if (bump != 0) return {Code::kInvalid, "a standby has the revisions of its source; remove --bump-revision"};
  for (const auto& record : *records) {
    if (record.first.starts_with(v2::kNodeRecord))
      return {Code::kIncompatible,
              "it holds keys of the v2 API, which a standby cannot follow; remove "
              "--standby-of, or, if no client needs them, delete them on the source and save again"};
  }
  std::erase_if(*records, [](const auto& record) { return record.first.starts_with(backup::kAlarmRecord); });
  (*records)[std::string(server::kStandbyRecord)] =
      server::encode(server::StandbyState{.role = server::StandbyRole::kFollowing});
  return database.bolt().for_each(backup::kKeyBucket, [&](std::string_view key, std::string_view value) {
    mvcc::Revision revision;
    if (bool is_delete = false; value.empty() && mvcc::parse_record_key(as_bytes(key), &revision, &is_delete))
      (*records)[std::string(server::kSourceBumpRecord)] = std::to_string(revision.main);
    return Status();
  });
}

// The flags with which a member once founded or joined its cluster may list too few members, or former ones.
void warn_of_members_left_out(Log* log, const backup::Database& database,
                              const server::Membership& restored) {
  std::vector<std::string> urls, left_out;
  for (const auto& [id, info] : restored.members())
    urls.insert(urls.end(), info.peer_urls.begin(), info.peer_urls.end());
  const std::vector<backup::Member> saved = backup::read_members(database.bolt());
  for (const backup::Member& member : saved) {
    if (std::ranges::find_first_of(urls, member.peer_urls) == urls.end())
      left_out.push_back(member.name + "=" + member.peer_urls[0]);
  }
  if (left_out.empty() || saved.size() == 1) return;  // a single member has merely moved
  log_warn(log, "the snapshot has members that --initial-cluster leaves out",
           {{"left-out", left_out},
            {"restored-peer-urls", urls},
            {"action",
             "none if that is intended. Otherwise restore every member with one current --initial-cluster"}});
}

void warn_of_fence(Log* log, const backup::StateRecords& records) {
  const std::string corrupt = "/" + std::to_string(static_cast<int32_t>(api::AlarmType::kCorrupt));
  const auto is_corrupt_alarm = [&](const auto& record) {
    return record.first.starts_with(backup::kAlarmRecord) && record.first.ends_with(corrupt);
  };
  if (std::ranges::none_of(records, is_corrupt_alarm)) return;
  const bool is_sealed =
      records.contains(std::string(backup::kAlarmRecord) + api::to_hex(api::kSealId) + corrupt);
  log_warn(log,
           is_sealed
               ? "the snapshot is of a cluster that its standby has replaced and sealed, so the restored "
                 "cluster refuses writes and linearizable reads"
               : "the snapshot has a CORRUPT alarm, such as a standby's fence, so the restored cluster "
                 "refuses writes",
           {{"action", "if no other cluster is the primary, run `quoratectl alarm disarm --fence`"}});
}

// A single member keeps its cluster ID, and clients such as Patroni refuse a term that goes back. No member
// holds an election every second. Several members must agree on the term, and get a new cluster ID.
uint64_t restored_term(const RestoreEnvironment& environment, const server::Membership& membership) {
  if (membership.members().size() > 1) return kRestoredTerm;
  constexpr uint64_t kMaxTerm = 4'000'000'000;  // a member that joins refuses a jump of over 2^32
  return std::clamp(environment.runtime.executor->clock().unix_ns() / 1'000'000'000, kRestoredTerm, kMaxTerm);
}

Status restore_member(const RestoreEnvironment& environment, const NodeOptions& node,
                      const RestoreOptions& options, server::Membership membership, Restored* out) {
  FileSystem& files = *environment.runtime.files;
  NewMember member(environment, node, node.data_directory + "/member", node.wal_directory);
  if (Status s = member.begin(); !s.ok()) return s;

  if (Status s = find_source(files, options, &out->file); !s.ok()) return s;
  const std::string& file = out->file;
  const bool from_directory = file != options.path, is_live_file = file.ends_with("/db");
  const std::string log_directory = parent_of(parent_of(file)) + "/wal";
  plugin::Ref<File> lock;
  if (Status s = is_live_file ? backup::lock_etcd_log(files, log_directory, &lock) : Status(); !s.ok())
    return s;

  backup::Database database;
  backup::StateRecords records;
  std::string digest;
  // Clients may have seen later revisions than the snapshot has, which must not be given out again.
  out->bump = options.bump_revision.value_or(node.standby.urls.empty() ? kDefaultRevisionBump : 0);
  const uint64_t bump = out->bump;
  Status status = database.open(files, file);
  if (status.ok()) status = compute_digest(environment, database, &digest);
  if (status.ok() && !options.skip_hash_check) status = check_digest(database, digest, is_live_file);
  if (status.ok()) status = backup::read_state_records(database.bolt(), &records);
  if (status.ok() && !node.standby.urls.empty()) status = make_standby(bump, database, &records);
  if (!status.ok()) return status;
  if (bump > static_cast<uint64_t>(mvcc::State::kMaxRevision / 2) ||
      database.summary().revision > mvcc::State::kMaxRevision / 2)
    return {Code::kInvalid, "the revision, with --bump-revision, is too large"};
  status = member.load(database, records, static_cast<int64_t>(bump), options.skip_hash_check, kRestoredIndex,
                       restored_term(environment, membership));
  if (!status.ok()) return status;

  // Naming a directory asks for all that etcd has there. Naming the file asks for the file.
  if (from_directory && is_live_file && !backup::etcd_log_segments(files, log_directory).empty()) {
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
  } else if (is_live_file) {
    log_warn(environment.runtime.log,
             "restoring etcd's database without its log; writes that only the log holds are left out",
             {{"file", file}});
  }
  // A member that started empty, or from another file, has a history of its own with the same terms and
  // indexes. In one cluster, either would replace the other. With different cluster ids they refuse each
  // other.
  if (membership.members().size() > 1) {
    const std::string origin = server::fingerprint(database, records) + " " + std::to_string(bump);
    membership.cluster_id ^= uint64_t{crc32c(origin.data(), origin.size())} << 1 | 1;
  }
  if (node.standby.urls.empty()) warn_of_members_left_out(environment.runtime.log, database, membership);
  warn_of_fence(environment.runtime.log, records);
  // The note has the flag as it was given, so that a leftover --restore-from matches it in any release.
  status =
      member.write_file(server::kRestoreNote,
                        server::restore_note(digest, options.bump_revision.value_or(0), member.node_id()));
  if (status.ok()) status = member.write_file(server::kRestorePathNote, options.path);
  return status.ok() ? member.commit(membership, out) : status;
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
  if (!environment.error_without_auth.empty() && !records.contains(std::string(auth::kEnabledRecord)))
    return {Code::kInvalid, environment.error_without_auth};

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
  status = member.write_file(server::kImportNote, server::import_note(database, records, log));
  return status.ok() ? member.commit(membership, out) : status;
}

}  // namespace

Status snapshot_status(FileSystem& files, NewSha256 new_sha256, const std::string& path,
                       SnapshotStatus* out) {
  const auto read = [&] {
    backup::Database database;
    std::string digest;
    Status status = database.open(files, path);
    if (status.ok() && database.has_digest()) status = database.compute_digest(*new_sha256(), {}, &digest);
    if (status.ok() && database.has_digest()) status = database.check_digest(digest);
    return status.ok() ? database.status(out) : status;
  };
  return about(path, catch_out_of_memory(read));
}

Status restore(const RestoreEnvironment& environment, const NodeOptions& node, const RestoreOptions& options,
               Restored* out) {
  FileSystem& files = *environment.runtime.files;
  server::Membership membership;
  if (Status s = check_options(options); !s.ok()) return s;
  if (Status s = founding_members(node, &membership); !s.ok()) return s;
  const std::string& data = node.data_directory;
  const bool makes_directory = environment.dry_run_directory.empty() && !is_directory(files, data);
  Status status = makes_directory ? files.make_dir(data.c_str()) : Status();
  if (status.ok() && makes_directory) status = files.sync_dir(parent_of(data).c_str());
  if (status.ok())
    status = catch_out_of_memory([&] { return restore_member(environment, node, options, membership, out); });
  if (!status.ok() && makes_directory) (void)files.remove(data.c_str());
  return about("cannot restore from " + options.path, status);
}

bool was_restored_from(const RestoreEnvironment& environment, const NodeOptions& node,
                       const RestoreOptions& options) {
  FileSystem& files = *environment.runtime.files;
  if (!check_options(options).ok() ||
      !is_file(files, node.data_directory + "/member/" + server::kRestoreNote))
    return false;
  std::string file, digest;
  const auto identify = [&] {
    backup::Database database;
    Status status = find_source(files, options, &file);
    if (status.ok()) status = database.open(files, file);
    if (!status.ok()) return status;
    // The stored digest spares each restart a pass over the file.
    return database.has_digest() && !options.skip_hash_check ? database.stored_digest(&digest)
                                                             : compute_digest(environment, database, &digest);
  };
  const Status status = catch_out_of_memory(identify);
  if (Status ignored;
      status.code() == Code::kNotFound && database_names(files, options.path, &ignored).empty())
    return server::has_restore_path(files, node, options.path, options.bump_revision.value_or(0));
  return status.ok() && server::has_restore_note(files, node, digest, options.bump_revision.value_or(0));
}

Status import_etcd(const RestoreEnvironment& environment, const NodeOptions& node, Restored* out) {
  return about(node.data_directory + " was written by etcd and cannot be imported",
               catch_out_of_memory([&] { return import_member(environment, node, out); }));
}

}  // namespace quorate
