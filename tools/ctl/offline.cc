#include "tools/ctl/offline.h"

#include <fcntl.h>
#include <boost/algorithm/string/replace.hpp>
#include <filesystem>
#include <list>

#include "libs/io/base/open_file.h"
#include "libs/io/base/sha256.h"
#include "libs/offline/restore.h"
#include "libs/offline/session.h"
#include "libs/process/data_folders.h"
#include "libs/process/service_user.h"

namespace quorate::ctl {

using plugin::Code;
using plugin::Status;

namespace {

struct Tool {
  host::PluginsConfig config;
  std::unique_ptr<host::LogSink> log;
  std::optional<host::PluginFactory> plugins;
};

Status open_tool(const std::string& plugins_file, const std::string& data_directory, Tool** out) {
  // Plugins stay loaded, and their threads may log, until the process ends.
  static Tool* const tool = new Tool;
  *out = tool;
  Status status = host::find_plugins(plugins_file, data_directory, &tool->config);
  if (status.ok())
    status = host::LogSink::open({.level = plugin::LogLevel::kWarn, .format = host::LogFormat::kConsole},
                                 &tool->log);
  if (status.ok()) tool->plugins.emplace(tool->log.get());
  return status;
}

Status use_recorded_log(const DirectoryInfo& found, NodeOptions* node) {
  const std::string &data = node->data_directory, &wal = found.last_wal_directory;
  node->wal_directory = wal;
  if (wal.empty() || wal.starts_with(data + "/")) return {};
  if (found.last_data_directory.empty()) {  // before 0.5.0
    fprintf(stderr, "Warning: using the log in %s; if --data-dir is a copy, name its log with --wal-dir\n",
            wal.c_str());
    return {};
  }
  if (std::error_code ignored; std::filesystem::equivalent(found.last_data_directory, data, ignored))
    return {};
  return {Code::kInvalid, data + " was copied or moved from " + found.last_data_directory +
                              ", whose log is in " + wal +
                              "; name the log that belongs to it with --wal-dir"};
}

Status find_member(const StoppedPaths& paths, host::Config* config) {
  std::vector<std::string> flags = {"--data-dir=" + paths.data_dir};
  if (!paths.wal_dir.empty()) flags.push_back("--wal-dir=" + paths.wal_dir);
  if (!paths.plugins.empty()) flags.push_back("--plugins=" + paths.plugins);
  host::Action action = host::Action::kRun;
  if (const host::FlagError error = host::read_config(flags, {}, config, &action); !error.ok())
    return {Code::kInvalid, error.message};
  FileSystem& files = host::machine().files;
  NodeOptions& node = config->node;
  const DirectoryInfo found = inspect_directory(files, node);
  if (!found.error.ok()) return found.error;
  if (needs_import(files, node))
    return {Code::kIncompatible,
            node.data_directory +
                " holds etcd's data; --restore-from takes it as it is, and an import leaves no unused space"};
  if (!found.has_own_files) return {Code::kNotFound, "there is no member's data in " + node.data_directory};
  // etcdutl's scripts name no log.
  return node.wal_directory.empty() ? use_recorded_log(found, &node) : Status();
}

Status run_stopped(const host::Config& config, const std::function<Status(const MigrateEnvironment&)>& work) {
  Tool* tool = nullptr;
  if (Status s = open_tool(config.plugins_file, config.node.data_directory, &tool); !s.ok()) return s;
  Status status;
  try {
    status = work(host::OfflineSession(tool->log.get()).for_stopped_member(&*tool->plugins, tool->config));
  } catch (const std::exception& error) {
    status = {Code::kIo, error.what()};
  }
  tool->log->flush(500);
  return status;
}

// With the usual modes, also from read-only files.
void copy_writable(const std::filesystem::path& from, const std::filesystem::path& to) {
  namespace fs = std::filesystem;
  if (!fs::is_directory(from)) {
    fs::copy_file(from, to);
    return fs::permissions(to, fs::perms::owner_read | fs::perms::owner_write);
  }
  fs::create_directories(to);
  for (const fs::directory_entry& entry : fs::directory_iterator(from))
    copy_writable(entry, to / entry.path().filename());
}

Status copy_member(const NodeOptions& node, const NodeOptions& copy, bool is_salvage) {
  FileSystem& files = host::machine().files;
  const DirectoryInfo from = inspect_directory(files, node), to = inspect_directory(files, copy);
  const std::string& scratch = copy.data_directory;
  // Opened for reading, so that a read-only mount of a running member is noticed too.
  std::list<host::OpenFile> locks;
  for (const std::string& path : from.lock_files)
    locks.emplace_back(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  struct flock whole {};
  whole.l_type = F_RDLCK;
  for (const host::OpenFile& lock : locks)
    if (lock.get() >= 0 && fcntl(lock.get(), F_OFD_SETLK, &whole) != 0 &&
        (errno == EAGAIN || errno == EACCES))
      return {Code::kBusy,
              node.data_directory + " or its log is in use; stop the member first, or ask its endpoint"};
  std::vector<PathToCopy> paths;
  if (Status s = list_paths_to_copy(files, from, to, is_salvage, &paths); !s.ok()) return s;
  try {
    std::filesystem::create_directories(to.wal_directory);
    for (const PathToCopy& path : paths) copy_writable(path.from, path.to);
  } catch (const std::filesystem::filesystem_error& error) {
    // copy_file() reports a full disk as an I/O error.
    uint64_t free = 0;
    const bool is_full = files.free_space(scratch.c_str(), &free).ok() && free < (1 << 20);
    return {Code::kIo,
            "cannot copy " + error.path1().string() + " into " + scratch + ": " +
                (is_full ? "that disk has no space for a copy of the member" : error.code().message())};
  }
  return {};
}

// The user knows the member's files, and not their copies.
std::string with_original_paths(std::string text, const NodeOptions& node, const NodeOptions& copy) {
  FileSystem& files = host::machine().files;
  const DirectoryInfo from = inspect_directory(files, node), to = inspect_directory(files, copy);
  boost::replace_all(text, to.wal_directory, from.wal_directory);
  boost::replace_all(text, to.member_directory, from.member_directory);
  return boost::replace_all_copy(text, copy.data_directory, node.data_directory);
}

}  // namespace

std::string engine_to_migrate_to(const std::string& plugins_file, const std::string& data_directory) {
  host::PluginsConfig plugins;
  Status status = host::find_plugins(plugins_file, data_directory, &plugins);
  if (!status.ok()) return {};
  const std::string& wanted = plugins.storage.request.name;
  NodeOptions node;
  node.data_directory = data_directory;
  for (const std::string& engine : inspect_directory(host::machine().files, node).engines)
    if (engine != wanted) return wanted;
  return {};
}

Status save_offline(const StoppedPaths& paths, const std::string& scratch, Salvage salvage,
                    const std::function<void(std::string_view)>& output, SavedMember* out) {
  host::Config config;
  if (Status s = find_member(paths, &config); !s.ok()) return s;
  NodeOptions copy;
  copy.data_directory = scratch;
  if (Status s = copy_member(config.node, copy, salvage != Salvage::kNo); !s.ok()) return s;
  return run_stopped(config, [&](const MigrateEnvironment& environment) {
    Status status = save_copied_member(environment, copy, salvage, host::new_sha256, output, out);
    out->damage = with_original_paths(out->damage, config.node, copy);
    out->loss.cause = with_original_paths(out->loss.cause, config.node, copy);
    if (status.ok() || status.code() == Code::kIo || status.code() == Code::kNoSpace) return status;
    return Status(status.code(), with_original_paths(status.text(), config.node, copy));
  });
}

Status defragment_offline(const StoppedPaths& paths) {
  host::Config config;
  if (Status s = find_member(paths, &config); !s.ok()) return s;
  host::create_files_as_data_owner(config.node, &config.notices);
  return run_stopped(config, [&](const MigrateEnvironment& environment) {
    return defragment_member(environment, config.node);
  });
}

Status restore_offline(const std::vector<std::string>& flags, const RestoreOptions& options,
                       const decltype(RestoreEnvironment::progress)& progress, std::string* data_directory,
                       Restored* out) {
  host::Config config;
  host::Action action = host::Action::kRun;
  if (const host::FlagError error = host::read_config(flags, {}, &config, &action); !error.ok())
    return {plugin::Code::kInvalid, error.message};
  *data_directory = config.node.data_directory;
  host::create_files_as_data_owner(config.node, &config.notices);
  Tool* tool = nullptr;
  Status status = host::check_folders(config);
  if (status.ok()) status = host::check_bootstrap(config, {.timeout_ms = 0});
  if (status.ok()) status = open_tool(config.plugins_file, config.node.data_directory, &tool);
  if (!status.ok()) return status;

  EngineChoice engine;
  config.node.engine_name = tool->config.storage.request.name;
  status = host::load_engine(&*tool->plugins, tool->config, config.node.engine_name, &engine);
  if (status.ok())
    status = host::restore_snapshot(config.node, engine, options, tool->log.get(), progress, out);
  tool->log->flush(500);
  return status;
}

}  // namespace quorate::ctl
