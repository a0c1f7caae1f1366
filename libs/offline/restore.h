// Restore and import with the machine's files, plugins and SHA-256: for the server's start, and for tools.
#pragma once

#include "libs/settings/config.h"
#include "quorate/backup.h"

namespace quorate::host {

// quorate::restore() with an engine from PluginFactory::make_engine(). Logs its progress and result. Blocks.
// Creates the parents of the directories. Of `node` it uses the directories, name, initial cluster, token and
// engine name. `progress`, if set, is called as RestoreEnvironment::progress is, in place of logging.
plugin::Status restore_snapshot(const NodeOptions& node, const EngineChoice& engine,
                                const RestoreOptions& options, LogSink* log,
                                const decltype(RestoreEnvironment::progress)& progress, Restored* out);

// A sentence for the operator about a restore that has raised the revision.
std::string describe_bump(const Restored& restored);

// What a start does before it opens the data directory: --restore-from, or the import of etcd's data.
// With --check-config it is a dry run, which writes only to a temporary directory.
plugin::Status prepare_data(const Config& config, const EngineChoice& engine, LogSink* log);

}  // namespace quorate::host
