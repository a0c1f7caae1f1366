#include "host/commands/restore.h"

#include <openssl/evp.h>

#include <filesystem>

#include "api/ids.h"
#include "backup/database.h"
#include "host/commands/main_plugins.h"
#include "host/commands/notify.h"
#include "host/loop/loop.h"
#include "server/disk/data_dir.h"

namespace quorate::host {
namespace {

using plugin::Code;
using plugin::LogLevel;
using plugin::Status;

constexpr char kCaller[] = "host/restore";
constexpr uint64_t kProgressIntervalNs = 2'000'000'000;

class OpensslSha256 final : public Sha256 {
 public:
  OpensslSha256() {
    if (!context_ || EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) != 1) throw std::bad_alloc();
  }
  void add(std::string_view bytes) override { EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()); }
  std::string finish() override {
    std::string digest(kBytes, '\0');
    EVP_DigestFinal_ex(context_.get(), reinterpret_cast<unsigned char*>(digest.data()), nullptr);
    return digest;
  }

 private:
  const std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> context_{EVP_MD_CTX_new(), EVP_MD_CTX_free};
};

using Work = std::function<Status(const RestoreEnvironment&, const NodeOptions&, Restored*)>;

// Runs `work` with a loop of its own, and logs `success` after it.
Status run(const NodeOptions& node, const EngineChoice& engine, LogSink* log, const char* success,
           const Work& work) {
  LoopOptions loop;
  loop.stall_ns = 0;  // it stands still while data is copied
  RestoreEnvironment environment;
  AsioExecutor executor(loop);
  environment.runtime = {&executor, &machine().files, &machine().random, lasting(log->named("core"))};
  environment.turn = [&] { executor.turn(true); };
  environment.new_sha256 = new_sha256;
  environment.engine = engine;

  const uint64_t began = machine().clock.monotonic_ns();
  uint64_t logged_at = 0;
  std::string logged_phase;
  environment.progress = [&](const char* phase, uint64_t bytes, uint64_t total) {
    const uint64_t now = machine().clock.monotonic_ns();
    if (phase == logged_phase && now - logged_at < kProgressIntervalNs) return;
    logged_at = now;
    notify_systemd("EXTEND_TIMEOUT_USEC=600000000");  // or a long import is killed, and begun again, for ever
    logged_phase = phase;
    log->write(
        LogLevel::kInfo, kCaller, "progress",
        json_fields(
            {{"phase", phase}, {"bytes", std::to_string(bytes)}, {"file-bytes", std::to_string(total)}}));
  };
  Restored done;
  Status status = work(environment, node, &done);
  executor.finish_lanes();
  if (!status.ok()) return status;
  log->write(
      LogLevel::kInfo, kCaller, success,
      json_fields({{"file", done.file},
                   {"revision", std::to_string(done.revision)},
                   {"keys", std::to_string(done.keys)},
                   {"members", std::to_string(done.members)},
                   {"cluster-id", api::to_hex(done.cluster_id)},
                   {"local-member-id", api::to_hex(done.member_id)},
                   {"took", std::to_string((machine().clock.monotonic_ns() - began) / 1'000'000) + "ms"}}));
  return {};
}

Status import_data(const NodeOptions& node, const EngineChoice& engine, LogSink* log) {
  log->write(LogLevel::kInfo, kCaller, "importing etcd's data",
             json_fields({{"data-dir", node.data_directory}}));
  if (Status s = run(node, engine, log, "imported etcd's data", import_etcd); !s.ok()) return s;
  log->write(
      LogLevel::kWarn, kCaller,
      "etcd's files are unchanged and will not get new writes. To go back to this moment, stop Quorate and "
      "start etcd with the same flags. To go back with later writes, run `etcdctl snapshot save` and restore "
      "that file with etcd's tools",
      json_fields({{"quorate-data", server::DataDir::member_of(machine().files, node.data_directory)}}));
  return {};
}

Status read_restore_flags(const Config& config, RestoreOptions* out) {
  const FlagValues& values = config.values;
  *out = {values.text("restore-from"), values.number("bump-revision"), values.boolean("mark-compacted"),
          values.boolean("skip-hash-check")};
  // Ignoring it would serve an empty store in place of the restored one.
  if (out->path.empty() && values.get("restore-from").source == FlagSource::kFlag)
    return {Code::kInvalid, "--restore-from is empty; name a snapshot, or remove the flag"};

  if (out->path.empty() && (out->bump_revision != 0 || out->mark_compacted || out->skip_hash_check))
    return {Code::kInvalid, "--bump-revision, --mark-compacted and --skip-hash-check require --restore-from"};
  return {};
}

}  // namespace

std::unique_ptr<Sha256> new_sha256() { return std::make_unique<OpensslSha256>(); }

Status restore_snapshot(const NodeOptions& node, const EngineChoice& engine, const RestoreOptions& options,
                        LogSink* log, const decltype(RestoreEnvironment::progress)& progress) {
  std::error_code error;
  RestoreOptions resolved = options;
  // Only the folder is resolved: whether a file needs a SHA-256 depends on the name that it was given by.
  const std::filesystem::path path = std::filesystem::absolute(options.path, error);
  const bool is_folder = std::filesystem::is_directory(path, error);
  const std::filesystem::path folder =
      std::filesystem::canonical(is_folder ? path : path.parent_path(), error);
  if (error) return {Code::kNotFound, "cannot restore from " + options.path + ": " + error.message()};
  resolved.path = is_folder ? folder : folder / path.filename();

  for (const std::string& directory : {node.data_directory, node.wal_directory}) {
    // restore() reports what is wrong with them. The default log directory comes with the member's.
    if (!directory.empty() && directory != node.data_directory + "/member/wal")
      std::filesystem::create_directories(std::filesystem::path(directory).parent_path(), error);
  }
  log->write(LogLevel::kInfo, kCaller, "restoring",
             json_fields({{"from", resolved.path}, {"data-dir", node.data_directory}}));
  return run(node, engine, log, "restored",
             [&](RestoreEnvironment environment, const NodeOptions& same, Restored* out) {
               if (progress) environment.progress = progress;
               return restore(environment, same, resolved, out);
             });
}

Status prepare_data(const Config& config, const std::string& engine_name, const EngineChoice& engine,
                    LogSink* log) {
  NodeOptions node = config.node;
  node.engine_name = engine_name;
  RestoreOptions options;
  if (Status s = read_restore_flags(config, &options); !s.ok()) return s;
  if (!options.path.empty()) return restore_snapshot(node, engine, options, log);
  if (needs_import(machine().files, config.node)) return import_data(node, engine, log);
  return check_restored_directory(machine().files, config.node);
}

Status check_data_source(const Config& config) {
  RestoreOptions options;
  if (Status s = read_restore_flags(config, &options); !s.ok()) return s;
  std::error_code ignored;
  std::string path =
      options.path.empty() ? "" : std::filesystem::weakly_canonical(options.path, ignored).string();
  std::string what = "cannot restore from " + options.path;
  if (options.path.empty() && needs_import(machine().files, config.node)) {
    path = config.node.data_directory + "/member/snap/db";
    what = config.node.data_directory + " was written by etcd and cannot be imported: " + path;
  }
  if (path.empty() || std::filesystem::is_directory(path, ignored)) return {};
  const Status status = backup::Database().open(machine().files, std::filesystem::absolute(path, ignored));
  return status.ok() ? status : Status(status.code(), what + ": " + status.text());
}

}  // namespace quorate::host
