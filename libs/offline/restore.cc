#include "libs/offline/restore.h"

#include <filesystem>
#include <functional>
#include <optional>

#include "api/ids.h"
#include "libs/offline/dry_run.h"
#include "libs/offline/session.h"
#include "libs/process/notify.h"
#include "libs/settings/config_auth.h"
#include "quorate/offline.h"

namespace quorate::host {
namespace {

using plugin::Code;
using plugin::LogLevel;
using plugin::Status;

constexpr char kCaller[] = "host/restore";
constexpr uint64_t kProgressIntervalNs = 2'000'000'000;

using Progress = decltype(RestoreEnvironment::progress);

// Runs restores and imports, and logs their progress and results.
class DataLoader {
 public:
  DataLoader(const NodeOptions& node, const EngineChoice& engine, LogSink* log, bool is_dry_run,
             const Progress& progress = {})
      : node_(node),
        log_(log),
        is_dry_run_(is_dry_run),
        session_(log),
        environment_(session_.for_restore(engine)) {
    environment_.progress = progress;
    if (!progress) environment_.progress = std::bind_front(&DataLoader::on_progress, this);
  }

  void set_existing_data_advice(const char* advice) { environment_.existing_data_advice = advice; }

  bool was_restored_from(const RestoreOptions& options) const {
    return quorate::was_restored_from(environment_, node_, options);
  }

  const Restored& result() const { return done_; }

  Status restore(const RestoreOptions& options) {
    for (const std::string& directory : {node_.data_directory, node_.wal_directory}) {
      // restore() reports what is wrong with them. The default log directory comes with the member's.
      std::error_code ignored;
      if (!is_dry_run_ && !directory.empty() && directory != node_.data_directory + "/member/wal")
        std::filesystem::create_directories(std::filesystem::path(directory).parent_path(), ignored);
    }
    log_->write(LogLevel::kInfo, kCaller, is_dry_run_ ? "dry run of the restore" : "restoring",
                json_fields({{"from", options.path}, {"data-dir", node_.data_directory}}));
    if (node_.join_existing) {
      log_->write(LogLevel::kWarn, kCaller,
                  "--initial-cluster-state=existing is ignored, because a restore forms a new cluster of the "
                  "members in --initial-cluster; to join a running cluster, start without --restore-from and "
                  "with a new --data-dir",
                  "{}");
    }
    return run("restored",
               [&](Restored* out) { return quorate::restore(environment_, node_, options, out); });
  }

  Status import(std::string error_without_auth) {
    environment_.error_without_auth = std::move(error_without_auth);
    log_->write(LogLevel::kInfo, kCaller, is_dry_run_ ? "dry run of the import" : "importing etcd's data",
                json_fields({{"data-dir", node_.data_directory}}));
    return run("imported etcd's data", [&](Restored* out) { return import_etcd(environment_, node_, out); });
  }

 private:
  void on_progress(const char* phase, uint64_t bytes, uint64_t total) {
    if (dry_run_) dry_run_->exit_if_interrupted();
    const uint64_t now = machine().clock.monotonic_ns();
    if (phase == logged_phase_ && now - logged_at_ < kProgressIntervalNs) return;
    logged_at_ = now;
    extend_systemd_timeout();
    logged_phase_ = phase;
    log_->write(
        LogLevel::kInfo, kCaller, "progress",
        json_fields(
            {{"phase", phase}, {"bytes", std::to_string(bytes)}, {"file-bytes", std::to_string(total)}}));
  }

  Status run(const char* success, const std::function<Status(Restored*)>& work) {
    if (is_dry_run_) {
      if (Status s = dry_run_.emplace().create(); !s.ok()) return s;
      environment_.dry_run_directory = dry_run_->path();
    }
    const uint64_t began = machine().clock.monotonic_ns();
    Status status = work(&done_);
    if (dry_run_) status = status.ok() ? dry_run_->check_fits(node_) : dry_run_->explain(status);
    if (!status.ok()) return status;
    if (done_.bump != 0) log_->write(LogLevel::kInfo, kCaller, describe_bump(done_), "{}");
    log_->write(
        LogLevel::kInfo, kCaller, is_dry_run_ ? "the dry run succeeded; nothing was changed" : success,
        json_fields({{"file", done_.file},
                     {"revision", std::to_string(done_.revision)},
                     {"keys", std::to_string(done_.keys)},
                     {"members", std::to_string(done_.members)},
                     {"cluster-id", api::to_hex(done_.cluster_id)},
                     {"local-member-id", api::to_hex(done_.member_id)},
                     {"took", std::to_string((machine().clock.monotonic_ns() - began) / 1'000'000) + "ms"}}));
    return {};
  }

  const NodeOptions& node_;
  LogSink* const log_;
  const bool is_dry_run_;
  std::optional<DryRunDirectory> dry_run_;
  OfflineSession session_;
  RestoreEnvironment environment_;
  Restored done_;
  uint64_t logged_at_ = 0;
  std::string logged_phase_;
};

// Only the folder is resolved: whether a file needs a SHA-256 depends on the name that it was given by.
Status resolve_path(RestoreOptions* options) {
  std::error_code error;
  const std::filesystem::path path = std::filesystem::absolute(options->path, error);
  const bool is_folder = std::filesystem::is_directory(path, error);
  const std::filesystem::path folder =
      std::filesystem::weakly_canonical(is_folder ? path : path.parent_path(), error);
  if (error) return {Code::kNotFound, "cannot restore from " + options->path + ": " + error.message()};
  options->path = is_folder ? folder : folder / path.filename();
  if (options->path.size() > 1 && options->path.ends_with('/')) options->path.pop_back();
  return {};
}

}  // namespace

Status restore_snapshot(const NodeOptions& node, const EngineChoice& engine, const RestoreOptions& options,
                        LogSink* log, const decltype(RestoreEnvironment::progress)& progress, Restored* out) {
  RestoreOptions resolved = options;
  if (Status s = resolve_path(&resolved); !s.ok()) return s;
  DataLoader loader(node, engine, log, false, progress);
  loader.set_existing_data_advice("move it away or use another directory");  // a tool has no --restore-from
  const Status status = loader.restore(resolved);
  *out = loader.result();
  return status;
}

std::string describe_bump(const Restored& restored) {
  return "the revision is raised by " + std::to_string(restored.bump) + " to " +
         std::to_string(restored.revision) +
         " and the history is compacted, so that clients reload their data. --bump-revision=0 keeps the "
         "snapshot's revision and history";
}

Status prepare_data(const Config& config, const EngineChoice& engine, LogSink* log) {
  FileSystem& files = machine().files;
  const NodeOptions& node = config.node;
  RestoreOptions options;
  if (Status s = read_restore_flags(config, &options); !s.ok()) return s;
  if (!options.path.empty()) {
    if (Status s = resolve_path(&options); !s.ok()) return s;
    DataLoader loader(node, engine, log, config.check_only);
    if (!loader.was_restored_from(options)) return loader.restore(options);
    log->write(LogLevel::kWarn, kCaller,
               "not restoring: the data came from this file already, and keeps the writes since then. To "
               "restore again, move the data directory's folder `member` and any --wal-dir away; otherwise "
               "remove --restore-from",
               json_fields({{"from", options.path}, {"data-dir", node.data_directory}}));
  }
  if (!needs_import(files, node)) return check_restored_directory(files, node);
  // The start would refuse it later, when etcd's files have been moved aside.
  return DataLoader(node, engine, log, config.check_only)
      .import(config.asks_for_logins.empty() ? "" : missing_logins(config));
}

}  // namespace quorate::host
