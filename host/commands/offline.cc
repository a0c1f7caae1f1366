#include "host/commands/offline.h"

#include <fcntl.h>
#include <boost/algorithm/string/replace.hpp>
#include <filesystem>

#include "host/base/sha256.h"
#include "host/commands/data_folders.h"
#include "host/commands/main_plugins.h"
#include "host/commands/restore.h"
#include "host/commands/service_user.h"
#include "host/loader/loader_file.h"
#include "host/loop/loop.h"
#include "server/disk/data_dir.h"
#include "server/disk/log_repair.h"
#include "server/disk/origin.h"

namespace quorate::host {

using plugin::Code;
using plugin::Status;

namespace {

struct Tool {
  PluginsConfig config;
  std::unique_ptr<LogSink> log;
  std::optional<Plugins> plugins;
};

Status open_tool(const std::string& plugins_file, const std::string& data_directory, Tool** out) {
  // Plugins stay loaded, and their threads may log, until the process ends.
  static Tool* const tool = new Tool;
  *out = tool;
  Status status = find_plugins(plugins_file, data_directory, &tool->config);
  if (status.ok())
    status = LogSink::open({.level = plugin::LogLevel::kWarn, .format = LogFormat::kConsole}, &tool->log);
  if (status.ok()) tool->plugins.emplace(tool->log.get(), 0, nullptr);
  return status;
}

Status find_member(const StoppedPaths& paths, Config* config) {
  std::vector<std::string> flags = {"--data-dir=" + paths.data_dir};
  if (!paths.wal_dir.empty()) flags.push_back("--wal-dir=" + paths.wal_dir);
  if (!paths.plugins.empty()) flags.push_back("--plugins=" + paths.plugins);
  Action action = Action::kRun;
  if (const FlagError error = read_config(flags, {}, config, &action); !error.ok())
    return {Code::kInvalid, error.message};
  FileSystem& files = machine().files;
  NodeOptions& node = config->node;
  Status listed;
  server::list_names(files, node.data_directory + "/member", &listed);
  if (!listed.ok() && listed.code() != Code::kNotFound) return listed;
  if (needs_import(files, node))
    return {Code::kIncompatible,
            node.data_directory +
                " holds etcd's data; --restore-from takes it as it is, and an import leaves no unused space"};
  const std::string identity =
      server::DataDir::member_of(files, node.data_directory) + "/" + std::string(server::kIdentity);
  if (plugin::FileStat stat; !files.stat(identity.c_str(), &stat).ok() &&
                             !server::has_own_data(files, node.data_directory + "/member") &&
                             !server::is_directory(files, node.data_directory + "/member/wal"))
    return {Code::kNotFound, "there is no member's data in " + node.data_directory};
  // etcdutl's scripts name no log.
  if (server::LogNote note; node.wal_directory.empty() && server::read_note(files, identity, &note).ok()) {
    node.wal_directory = note.log_directory;
    if (node.wal_directory.empty() || node.wal_directory.starts_with(node.data_directory + "/")) return {};
    if (std::error_code ignored;
        !note.data_directory.empty() &&
        !std::filesystem::equivalent(note.data_directory, node.data_directory, ignored))
      return {Code::kInvalid, node.data_directory + " was copied or moved from " + note.data_directory +
                                  ", whose log is in " + node.wal_directory +
                                  "; name the log that belongs to it with --wal-dir"};
    // A member before 0.5.0 has not noted where it was.
    if (note.data_directory.empty())
      fprintf(stderr, "Warning: using the log in %s; if --data-dir is a copy, name its log with --wal-dir\n",
              node.wal_directory.c_str());
  }
  return {};
}

Status run_stopped(const Config& config, const std::function<Status(const MigrateEnvironment&)>& work) {
  Tool* tool = nullptr;
  if (Status s = open_tool(config.plugins_file, config.node.data_directory, &tool); !s.ok()) return s;
  LoopOptions loop;
  loop.stall_ns = 0;
  AsioExecutor executor(loop);
  Status status;
  try {
    status = work({{&executor, &machine().files, &machine().random, lasting(tool->log->named("core"))},
                   [&] { executor.turn(true); },
                   [&](const std::string& name, EngineChoice* out) {
                     return load_engine(&*tool->plugins, tool->config, name, out);
                   }});
  } catch (const std::exception& error) {
    status = {Code::kIo, error.what()};
  }
  executor.finish_lanes();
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

Status copy_member(const NodeOptions& node, const std::string& scratch, bool is_salvage) {
  FileSystem& files = machine().files;
  const std::string member = server::DataDir::member_of(files, node.data_directory),
                    wal = server::DataDir::wal_of(files, node.data_directory, node.wal_directory);
  // Opened for reading, so that a read-only mount of a running member is noticed too.
  const OpenFile locks[] = {OpenFile(open((member + "/lock").c_str(), O_RDONLY | O_CLOEXEC)),
                            OpenFile(open((wal + "/lock").c_str(), O_RDONLY | O_CLOEXEC))};
  struct flock whole {};
  whole.l_type = F_RDLCK;
  for (const OpenFile& lock : locks)
    if (lock.get() >= 0 && fcntl(lock.get(), F_OFD_SETLK, &whole) != 0 &&
        (errno == EAGAIN || errno == EACCES))
      return {Code::kBusy,
              node.data_directory + " or its log is in use; stop the member first, or ask its endpoint"};
  const std::filesystem::path copy = scratch + "/member";
  const auto is_quarantined = [&](const std::filesystem::path& path) {
    return is_salvage && (path.extension() == server::kAside || path.filename() == server::kNewLog);
  };
  try {
    std::filesystem::create_directories(copy / "wal");
    for (const std::filesystem::path& path : std::filesystem::directory_iterator(member))
      if (const std::string name = path.filename();
          server::DataDir::is_engine(name) || name == server::kIdentity || is_quarantined(path))
        copy_writable(path, copy / name);
    if (!std::filesystem::exists(wal)) return {};
    for (const std::filesystem::path& path : std::filesystem::directory_iterator(wal))
      if (path.extension() == ".wal" || is_quarantined(path))
        copy_writable(path, copy / "wal" / path.filename());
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
std::string with_original_paths(std::string text, const NodeOptions& node, const std::string& scratch) {
  FileSystem& files = machine().files;
  boost::replace_all(text, scratch + "/member/wal",
                     server::DataDir::wal_of(files, node.data_directory, node.wal_directory));
  boost::replace_all(text, scratch + "/member", server::DataDir::member_of(files, node.data_directory));
  return boost::replace_all_copy(text, scratch, node.data_directory);
}

}  // namespace

Status load_engine(Plugins* loaded, const PluginsConfig& plugins, const std::string& name,
                   EngineChoice* out) {
  PluginChoice choice;
  choice.request.name = name;
  choice.where = "the engine '" + name + "'";
  if (plugins.storage.request.name == name) choice = plugins.storage;
  out->options = choice.request.options;
  return loaded->make_engine(choice, &out->engine, &out->capabilities);
}

std::string engine_to_migrate_to(const std::string& plugins_file, const std::string& data_directory) {
  using server::DataDir;
  PluginsConfig plugins;
  Status status = find_plugins(plugins_file, data_directory, &plugins);
  if (!status.ok()) return {};
  const std::string& wanted = plugins.storage.request.name;
  for (const std::string& name :
       server::list_names(machine().files, DataDir::member_of(machine().files, data_directory), &status))
    if (DataDir::is_engine(name) && DataDir::engine_of(name) != wanted) return wanted;
  return {};
}

Status save_offline(const StoppedPaths& paths, const std::string& scratch, bool is_salvage,
                    const std::function<void(std::string_view)>& output, SavedMember* out) {
  Config config;
  if (Status s = find_member(paths, &config); !s.ok()) return s;
  if (Status s = copy_member(config.node, scratch, is_salvage); !s.ok()) return s;
  NodeOptions copy;
  copy.data_directory = scratch;
  return run_stopped(config, [&](const MigrateEnvironment& environment) {
    Status status = save_copied_member(environment, copy, is_salvage, new_sha256, output, out);
    out->damage = with_original_paths(out->damage, config.node, scratch);
    if (status.ok() || status.code() == Code::kIo || status.code() == Code::kNoSpace) return status;
    return Status(status.code(), with_original_paths(status.text(), config.node, scratch));
  });
}

Status defragment_offline(const StoppedPaths& paths) {
  Config config;
  if (Status s = find_member(paths, &config); !s.ok()) return s;
  create_files_as_data_owner(config.node, &config.notices);
  return run_stopped(config, [&](const MigrateEnvironment& environment) {
    return defragment_member(environment, config.node);
  });
}

Status restore_offline(const std::vector<std::string>& flags, const RestoreOptions& options,
                       const decltype(RestoreEnvironment::progress)& progress, std::string* data_directory) {
  Config config;
  Action action = Action::kRun;
  if (const FlagError error = read_config(flags, {}, &config, &action); !error.ok())
    return {plugin::Code::kInvalid, error.message};
  *data_directory = config.node.data_directory;
  create_files_as_data_owner(config.node, &config.notices);
  Tool* tool = nullptr;
  Status status = check_folders(config);
  if (status.ok()) status = check_bootstrap(config, {.timeout_ms = 0});
  if (status.ok()) status = open_tool(config.plugins_file, config.node.data_directory, &tool);
  if (!status.ok()) return status;

  EngineChoice engine;
  config.node.engine_name = tool->config.storage.request.name;
  status = load_engine(&*tool->plugins, tool->config, config.node.engine_name, &engine);
  if (status.ok()) status = restore_snapshot(config.node, engine, options, tool->log.get(), progress);
  tool->log->flush(500);
  return status;
}

}  // namespace quorate::host
