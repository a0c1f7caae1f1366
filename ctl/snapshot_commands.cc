// Saving a snapshot, and reading one offline with the server's own code.
#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>

#include "ctl/context.h"
#include "ctl/terminal.h"
#include "host/commands/main_check.h"
#include "host/commands/main_plugins.h"
#include "host/commands/restore.h"
#include "host/commands/service_user.h"

namespace quorate::ctl {
namespace {

using File = std::unique_ptr<FILE, int (*)(FILE*)>;

// Writes PATH.part, which becomes PATH when it is complete and on disk, and is removed otherwise.
class PartFile {
 public:
  explicit PartFile(const std::string& path) : path_(path), part_(path + ".part") {
    struct stat named {
    }, opened{};
    if (path.empty() || (stat(path.c_str(), &named) == 0 && !S_ISREG(named.st_mode)))
      throw Failure(kInterrupted, "cannot save to " + go_quote(path) + ": it is not a regular file");
    const int fd = open(part_.c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    require(fd >= 0, "create");
    file_.reset(fdopen(fd, "w"));
    require(file_ != nullptr, "open");
    // The holder of the lock may have renamed the file since we opened it.
    if ((flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) || fstat(fd, &opened) != 0 ||
        lstat(part_.c_str(), &named) != 0 || opened.st_ino != named.st_ino)
      throw Failure(kInterrupted, "another process is saving to " + go_quote(path));
    require(ftruncate(fd, 0) == 0, "truncate");
    // A leftover may be readable by others. Some file systems have no modes.
    if ((opened.st_mode & 077) != 0) fchmod(fd, 0600);
  }

  ~PartFile() {
    if (!renamed_) unlink(part_.c_str());
  }

  void append(std::string_view bytes) {
    require(fwrite(bytes.data(), 1, bytes.size(), file_.get()) == bytes.size(), "write");
  }

  void commit() {
    require(fflush(file_.get()) == 0, "write");
    require(fsync(fileno(file_.get())) == 0, "sync");
    require(rename(part_.c_str(), path_.c_str()) == 0, "rename");
    renamed_ = true;
    const File folder(fopen(std::filesystem::absolute(path_).parent_path().c_str(), "re"), fclose);
    if (folder) require(fsync(fileno(folder.get())) == 0 || errno == EINVAL, "sync the directory of");
  }

 private:
  void require(bool succeeded, const char* action) const {
    if (succeeded) return;
    const std::string reason = strerror(errno);
    throw Failure(kInterrupted, std::string("cannot ") + action + " " + go_quote(part_) + ": " + reason);
  }

  const std::string path_, part_;
  File file_{nullptr, fclose};
  bool renamed_ = false;
};

// Copies the stream into the file and checks the SHA-256 that ends it. Returns the server's version.
std::string download(client::Stream& stream, PartFile& file) {
  ProgressBar bar("Saving", ProgressBar::Unit::kBytes);
  const std::unique_ptr<Sha256> hash = host::new_sha256();
  std::string version, tail;  // the bytes that are not hashed yet, because they may be the digest
  uint64_t size = 0;
  for (pb::SnapshotResponse part; stream.read(part);) {
    if (version.empty()) version = part.version();
    file.append(part.blob());
    tail += part.blob();
    const size_t hashed = tail.size() - std::min<size_t>(tail.size(), Sha256::kBytes);
    hash->add({tail.data(), hashed});
    tail.erase(0, hashed);
    size += part.blob().size();
    bar.set(size, size + part.remaining_bytes());
  }
  check(stream.status(), kInterrupted);
  if (hash->finish() != tail)
    throw Failure(kInterrupted, "the snapshot does not match its SHA-256; nothing was saved");
  return version;
}

void require_ok(const plugin::Status& status) {
  if (!status.ok()) throw Failure(kError, status.text());
}

}  // namespace

int snapshot_save(const Arguments& arguments) {
  const Context context(arguments);
  if (context.endpoints().size() != 1)
    throw Failure(kInterrupted,
                  "a snapshot comes from one member; choose one of " + join(context.endpoints(), ", "));
  std::stop_source stop;
  const SignalHandler signals([&](int) { stop.request_stop(); });
  signal(SIGXFSZ, SIG_IGN);  // so that the write fails, and the partial file is removed
  client::CallOptions options{.stop = stop.get_token()};
  if (arguments.given("command-timeout")) options.timeout = context.connection()->options().request_timeout;

  PartFile file(arguments.operands[0]);
  const auto stream =
      value_of(context.stream("Maintenance/Snapshot", pb::SnapshotRequest(), options), kInterrupted);
  const std::string version = download(*stream, file);
  file.commit();
  print("Snapshot saved at " + arguments.operands[0] + "\n" +
        (version.empty() ? "" : "Server version " + version + "\n"));
  return 0;
}

int snapshot_status(const Arguments& arguments) {
  const Printer printer(arguments);
  std::error_code error;
  const std::filesystem::path path = std::filesystem::absolute(arguments.operands[0], error);
  const std::filesystem::path folder = std::filesystem::canonical(path.parent_path(), error);
  if (error) throw Failure(kError, "cannot read " + go_quote(arguments.operands[0]) + ": " + error.message());
  SnapshotStatus status;
  {
    const ProgressBar bar("Reading");
    require_ok(
        quorate::snapshot_status(host::machine().files, host::new_sha256, folder / path.filename(), &status));
  }
  const std::string hash = std::to_string(status.hash), revision = std::to_string(status.revision),
                    keys = std::to_string(status.total_keys), size = std::to_string(status.total_size);
  const std::vector<Row> rows = {
      {hex(status.hash), revision, keys, format_bytes(status.total_size), status.version}};
  Printer::Forms forms;
  forms.simple = [&] { return comma_separated(rows); };
  forms.table = [&] {
    return format_table({"HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE", "VERSION"}, rows);
  };
  forms.fields = [&] {
    return field("Hash", hash) + field("Revision", revision) + field("Keys", keys) + field("Size", size) +
           field("Version", status.version);
  };
  forms.json = [&] {
    return "{\"hash\":" + hash + ",\"revision\":" + revision + ",\"totalKey\":" + keys +
           ",\"totalSize\":" + size + ",\"version\":" + json_quote(status.version) + "}";
  };
  printer.show(forms);
  return 0;
}

int snapshot_restore(const Arguments& arguments) {
  const int64_t bump = arguments.integer("bump-revision");
  if (bump < 0 || (bump > 0) != arguments.boolean("mark-compacted"))
    throw Failure(kBadArguments, "--mark-compacted and a --bump-revision above 0 require each other");
  std::vector<std::string> flags;
  for (const char* name : {"name", "data-dir", "wal-dir", "initial-cluster", "initial-cluster-token",
                           "initial-advertise-peer-urls", "plugins"}) {
    if (arguments.given(name)) flags.push_back(join({"--", name, "=", arguments.text(name)}, ""));
  }
  host::Config config;
  host::Action action = host::Action::kRun;
  if (const host::FlagError error = host::read_config(flags, {}, &config, &action); !error.ok())
    throw Failure(kError, error.message);
  host::create_files_as_data_owner(config.node, &config.notices);
  require_ok(host::check_folders(config));
  require_ok(host::check_bootstrap(config, {.timeout_ms = 0}));
  host::PluginsConfig plugins;
  require_ok(host::find_plugins(config.plugins_file, config.node.data_directory, &plugins));

  // Plugins stay loaded, and their threads may log, until the process ends.
  std::unique_ptr<host::LogSink> opened;
  require_ok(
      host::LogSink::open({.level = plugin::LogLevel::kWarn, .format = host::LogFormat::kConsole}, &opened));
  static host::LogSink* const log = opened.release();
  static auto* const loaded = new host::Plugins(log);
  EngineChoice engine;
  engine.options = plugins.storage.request.options;
  require_ok(loaded->make_engine(plugins.storage, &engine.engine, &engine.capabilities));
  config.node.engine_name = plugins.storage.request.name;

  const RestoreOptions options{arguments.operands[0], static_cast<uint64_t>(bump), bump > 0,
                               arguments.boolean("skip-hash-check")};
  std::optional<ProgressBar> bar;
  std::string shown_phase;
  const plugin::Status status = host::restore_snapshot(
      config.node, engine, options, log, [&](const char* phase, uint64_t bytes, uint64_t total) {
        if (std::exchange(shown_phase, phase) != phase)
          bar.emplace("Restoring: " + shown_phase, ProgressBar::Unit::kBytes);
        bar->set(bytes, total);
      });
  bar.reset();
  log->flush(500);
  require_ok(status);
  print_error("Snapshot restored to " + config.node.data_directory + "\n");
  return 0;
}

}  // namespace quorate::ctl
