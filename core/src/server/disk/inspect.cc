// What the host may ask about a member's directory without opening it.
#include <algorithm>

#include "quorate/offline.h"
#include "server/disk/force_marker.h"
#include "server/disk/member_check.h"
#include "server/disk/open_rules.h"
#include "server/disk/origin.h"
#include "server/state/entry.h"
#include "telemetry/log.h"

namespace quorate {
namespace server {
namespace {

using plugin::Code;
using plugin::Status;

bool is_segment_name(const std::string& name) { return name.ends_with(".wal"); }

// Bootstrap::open_existing() without its effects. `repair->why` stays empty if nothing is to be repaired.
Status predict_existing(const Runtime& runtime, const NodeOptions& options, const DataDir& directory,
                        const OpenRules& rules, NewLog* repair) {
  wal::Recovered log;
  Status status = read_log_unlocked(runtime, directory, &log);
  if (log.corruption) return rules.on_damaged_log(status, log, repair);
  ForceDecision force{.obeys = false};
  if (status.ok() && options.force_new_cluster)
    status = ForceMarker(*runtime.files, directory).decide(log, membership_in(log), &force);
  if (status.ok()) status = rules.check_engine(std::string(DataDir::engine_of(log.base.directory)));
  if (!status.ok()) return status;

  status = check_engine_has_files(*runtime.files, directory, log);
  if (rules.has_newer_engine(status, log)) return rules.on_older_log(status, log, repair);
  if (!status.ok()) {
    repair->why = status.text();
    return rules.on_damaged_state(status, log);
  }
  return force.obeys && force.if_silent.empty() ? OpenRules::check_force(log, membership_in(log)) : Status();
}

Status predict_running(const DirectoryInfo& info, const NodeOptions& options, const OpenRules& rules) {
  if (!info.has_log) return Status(Code::kNotFound);
  if (info.engines.empty() || std::ranges::count(info.engines, options.engine_name) != 0) return {};
  return rules.check_engine(info.engines.back());
}

}  // namespace
}  // namespace server

DirectoryInfo inspect_directory(FileSystem& files, const NodeOptions& options) {
  using server::DataDir;
  DataDir directory;
  directory.locate(files, options.data_directory, options.wal_directory);
  DirectoryInfo info;
  info.member_directory = directory.member_directory();
  info.wal_directory = directory.wal_directory();
  info.lock_files = {directory.path("lock"), info.wal_directory + "/lock"};
  for (const std::string& name : server::list_names(files, info.member_directory, &info.error)) {
    if (DataDir::is_engine(name)) info.engines.emplace_back(DataDir::engine_of(name));
    if (name == server::kIdentity) info.has_identity = true;
  }
  if (info.error.code() == plugin::Code::kNotFound) info.error = {};

  // A directory without a log may be left from a start that did not get so far.
  const std::string top = options.data_directory + "/member";
  plugin::Status ignored;
  info.has_log =
      std::ranges::any_of(server::list_names(files, info.wal_directory, &ignored), server::is_segment_name);
  info.is_initialized = info.has_log || server::is_directory(files, top + "/snap");
  info.has_own_files =
      info.has_identity || server::has_own_data(files, top) || server::is_directory(files, top + "/wal");
  info.has_etcd_database = server::is_file(files, server::etcd_database(options));
  info.is_restored_or_imported =
      info.member_directory != top || server::is_file(files, directory.path(server::kRestoreNote));
  if (server::LogNote note; server::read_note(files, directory.path(server::kIdentity), &note).ok()) {
    info.last_data_directory = note.data_directory;
    info.last_wal_directory = note.log_directory;
  }
  return info;
}

plugin::Status predict_start(const Runtime& runtime, const NodeOptions& options, bool is_running) {
  using plugin::Code;
  FileSystem& files = *runtime.files;
  server::DataDir directory;
  directory.locate(files, options.data_directory, options.wal_directory);
  const server::OpenRules rules(runtime, options, directory, /*can_dial=*/true);
  server::NewLog repair;
  plugin::Status status = server::read_note(files, directory.path(server::kNewLog), &repair.note);
  if (status.code() == Code::kNotFound) {
    status = is_running ? server::predict_running(inspect_directory(files, options), options, rules)
                        : server::predict_existing(runtime, options, directory, rules, &repair);
  }
  if (status.code() == Code::kNotFound) status = rules.on_lost_log(&repair);
  if (status.ok() && !repair.why.empty())
    log_warn(runtime.log, repair.why + "; a start would rebuild this member, which needs the other members");
  return status.code() == Code::kNotFound ? plugin::Status() : status;
}

bool has_never_had_users(const Runtime& runtime, const NodeOptions& options) {
  server::DataDir directory;
  directory.locate(*runtime.files, options.data_directory, options.wal_directory);
  if (server::is_file(*runtime.files, directory.path(server::kRootSetupFile))) return false;
  wal::Recovered log;
  // Only a founder's base is of term 1.
  if (!server::read_log_unlocked(runtime, directory, &log).ok() || log.base.term != Term(1) ||
      log.start.index > log.base.index || server::membership_in(log).members().size() != 1)
    return false;
  return std::ranges::none_of(log.entries, [](const raft::Entry& entry) {
    if (entry.type != raft::EntryType::kNormal) return false;
    const std::optional<server::EntryView> view = server::decode_entry(entry.data);
    return view && view->kind == server::EntryKind::kAuthChange;
  });
}

plugin::Status list_paths_to_copy(FileSystem& files, const DirectoryInfo& member, const DirectoryInfo& copy,
                                  bool is_salvage, std::vector<PathToCopy>* out) {
  const auto is_quarantined = [is_salvage](const std::string& name) {
    return is_salvage && (name.ends_with(server::kAside) || name == server::kNewLog);
  };
  plugin::Status status;
  for (const std::string& name : server::list_names(files, member.member_directory, &status)) {
    if (server::DataDir::is_engine(name) || name == server::kIdentity || name == server::kRestoreNote ||
        is_quarantined(name))
      out->push_back({member.member_directory + "/" + name, copy.member_directory + "/" + name});
  }
  if (!status.ok()) return status;
  for (const std::string& name : server::list_names(files, member.wal_directory, &status)) {
    if (server::is_segment_name(name) || is_quarantined(name))
      out->push_back({member.wal_directory + "/" + name, copy.wal_directory + "/" + name});
  }
  return status.code() == plugin::Code::kNotFound ? plugin::Status() : status;
}

}  // namespace quorate
