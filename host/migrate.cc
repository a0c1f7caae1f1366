#include "host/migrate.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libs/io/base/open_file.h"
#include "libs/offline/session.h"
#include "libs/process/output.h"
#include "quorate/migrate.h"

namespace quorate::host {

using plugin::LogLevel;
using plugin::Status;

namespace {

constexpr char kMigrateCaller[] = "host/migrate";
constexpr char kGuessWarning[] =
    "if the member starts with --plugins, change only [storage] in that file: this output lacks its other "
    "plugins";

// Nothing that a signal interrupts here is worse than a power cut, which does no harm either.
void let_signals_end_us() {
  sigset_t set;
  sigemptyset(&set);
  for (int signal : {SIGTERM, SIGINT}) sigaddset(&set, signal);
  pthread_sigmask(SIG_UNBLOCK, &set, nullptr);
}

bool is_standard_output(const std::string& path) {
  struct stat file {};
  struct stat output {};
  return stat(path.c_str(), &file) == 0 && S_ISREG(file.st_mode) && fstat(STDOUT_FILENO, &output) == 0 &&
         file.st_dev == output.st_dev && file.st_ino == output.st_ino;
}

// Root's files below `folder` become its owner's. By descriptors, and not where a file has a second name: who
// may write here must not be given what lies elsewhere.
void give_to(const struct stat& owner, int folder, int depth) {
  DIR* names = fdopendir(openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (names == nullptr) return;
  while (const dirent* entry = readdir(names)) {
    const std::string name = entry->d_name;
    if (name == "." || name == "..") continue;
    const OpenFile file(openat(folder, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
    struct stat st {};
    if (file.get() < 0 || fstat(file.get(), &st) != 0) continue;
    if (S_ISDIR(st.st_mode) && depth > 0) give_to(owner, file.get(), depth - 1);
    if (st.st_uid == 0 && (S_ISDIR(st.st_mode) || (S_ISREG(st.st_mode) && st.st_nlink == 1)))
      (void)!fchownat(file.get(), "", owner.st_uid, owner.st_gid, AT_EMPTY_PATH);
  }
  closedir(names);
}

// Root may move the data of a node that runs as another user, who has to go on with it.
void give_to_owner(const std::string& path) {
  constexpr int kDepth = 4;
  const OpenFile folder(open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  struct stat owner {};
  if (geteuid() != 0 || folder.get() < 0 || fstat(folder.get(), &owner) != 0 || owner.st_uid == 0) return;
  give_to(owner, folder.get(), kDepth);
}

// The log of a terminal has only warnings by default, but the core's lines are the progress.
LogSink* open_progress_log(const Config& config, LogSink* log) {
  if (config.log.format != LogFormat::kPlain || config.has_log_level) return log;
  std::unique_ptr<LogSink> opened;
  return LogSink::open({.format = LogFormat::kPlain}, &opened).ok() ? opened.release() : log;
}

void log_result(const Migrated& done, const PluginsConfig& plugins, const std::string& to, bool is_guess,
                LogSink* log) {
  if (done.was_there) {
    log->write(LogLevel::kInfo, kMigrateCaller, "the data already uses this engine",
               json_fields({{"engine", to}}));
  } else {
    log->write(LogLevel::kInfo, kMigrateCaller, "the migration is complete",
               json_fields({{"from", done.from},
                            {"to", to},
                            {"keys", std::to_string(done.keys)},
                            {"revision", std::to_string(done.revision)},
                            {"log-entries-for-the-next-start", std::to_string(done.log_entries)}}));
  }
  if (plugins.storage.request.name != to) {
    log->write(LogLevel::kWarn, kMigrateCaller,
               "the next start would use another engine; change [storage] in the member's plugins.toml",
               json_fields({{"plugins", plugins.source}}));
  }
  if (is_guess)
    log->write(LogLevel::kWarn, kMigrateCaller, kGuessWarning, json_fields({{"plugins", plugins.source}}));
}

std::string summary(const Migrated& done, const PluginsConfig& plugins, const std::string& to) {
  std::string text = done.was_there ? "The data already uses " + to + ".\n"
                                    : "Moved the data from " + done.from + " to " + to + ".\n";
  if (plugins.storage.request.name == to) return text + "The plugin configuration names it already:\n\n";
  return text + "Before you start the member, name storage-" + to + " in its plugin configuration (" +
         plugins.source + "):\n\n";
}

// False: the flag is there without a value.
bool take_value(std::vector<std::string>* arguments, const std::string& name, std::string* value) {
  for (auto at = arguments->begin(); at != arguments->end(); ++at) {
    const bool is_alone = *at == "--" + name || *at == "-" + name;
    if (!is_alone && !at->starts_with("--" + name + "=")) continue;
    if (is_alone && at + 1 == arguments->end()) return false;
    *value = is_alone ? at[1] : at->substr(at->find('=') + 1);
    arguments->erase(at, at + (is_alone ? 2 : 1));
    return !value->empty();
  }
  return true;
}

// A plugins.toml describes only one engine, and both may need a `path` or options.
Status move_data(const Config& config, const PluginsConfig& plugins, const MigrateFlags& flags,
                 PluginFactory* loaded, LogSink* progress, Migrated* done) {
  PluginsConfig old = plugins;
  if (!flags.from_plugins.empty()) {
    if (const Status s = find_plugins(flags.from_plugins, "", &old); !s.ok()) {
      std::string text = s.text();
      return {s.code(), text.starts_with("--plugins") ? text.insert(2, "from-") : text};
    }
  }
  OfflineSession session(progress);
  MigrateEnvironment environment = session.for_stopped_member(loaded, plugins);
  environment.load = [&](const std::string& name, EngineChoice* out) {
    return name == flags.to ? load_engine(loaded, plugins, name, out)
                            : load_engine(loaded, old, name, out, "--from-plugins");
  };
  return migrate(environment, config.node, flags.to, done);
}

}  // namespace

bool take_migrate_flags(std::vector<std::string>* arguments, MigrateFlags* out) {
  std::string* to = &out->to;
  if (!take_value(arguments, "to", to) || !take_value(arguments, "from-plugins", &out->from_plugins))
    return false;
  constexpr char kPrefix[] = "storage-";
  if (to->rfind(kPrefix, 0) == 0) to->erase(0, sizeof kPrefix - 1);
  plugin::Kind kind{};
  std::string name;
  return split_plugin_name(kPrefix + *to, &kind, &name) && name == *to;
}

int migrate_data(const Config& config, const PluginsConfig& plugins, const MigrateFlags& flags,
                 LogSink* log) {
  const std::string& to = flags.to;
  let_signals_end_us();
  if (is_standard_output(plugins.source)) {
    log->write(LogLevel::kFatal, kMigrateCaller,
               "the output goes to the plugin configuration that migrate reads; no data was moved",
               json_fields({{"plugins", plugins.source}, {"action", "send the output to another file"}}));
    return 1;
  }
  PluginFactory loaded(log);
  const std::string& data = config.node.data_directory;
  log->write(LogLevel::kInfo, kMigrateCaller, "migrating the data to another engine",
             json_fields({{"data-dir", data}, {"to", to}}));
  const bool is_for_person = config.log.format == LogFormat::kPlain;
  log->flush(500);
  if (is_for_person) write_error("Migrating " + data + " to " + to + "...\n");
  static LogSink* const progress = open_progress_log(config, log);  // for the life of the process
  Migrated done;
  const Status status = move_data(config, plugins, flags, &loaded, progress, &done);
  progress->flush(500);
  for (const std::string& folder : {data, config.node.wal_directory}) {
    if (!folder.empty()) give_to_owner(folder);
  }
  if (!status.ok()) {
    log->write(LogLevel::kFatal, kMigrateCaller, "the migration failed",
               json_fields({{"error", status.text()}}));
    return 1;
  }
  // The data directory does not record the member's --plugins, so the default profile is only a guess.
  const bool is_guess = config.plugins_file.empty() && plugins.source != data + "/plugins.toml";
  if (is_for_person)
    write_error(summary(done, plugins, to));
  else
    log_result(done, plugins, to, is_guess, log);
  // Also if nothing changes: an empty output that is copied over the file would drop every plugin.
  log->flush(500);
  if (is_guess && plugins.text.find(kGuessWarning) == std::string::npos)
    write_out(std::string("# ") + kGuessWarning + "\n");
  write_out(plugins.storage.request.name == to ? plugins.text : with_engine(plugins, to));
  return 0;
}

}  // namespace quorate::host
