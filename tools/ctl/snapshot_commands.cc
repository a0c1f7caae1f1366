// Saving a snapshot, and reading one offline with the server's own code.
#include <signal.h>

#include <filesystem>

#include "host/base/machine.h"
#include "host/base/sha256.h"
#include "host/commands/offline.h"
#include "tools/ctl/context.h"
#include "tools/ctl/snapshot_file.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl {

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
  const std::string version = download_snapshot(*stream, [&](std::string_view bytes) { file.append(bytes); });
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
  const RestoreOptions options{arguments.operands[0], static_cast<uint64_t>(bump), bump > 0,
                               arguments.boolean("skip-hash-check")};
  std::optional<ProgressBar> bar;
  std::string shown_phase, directory;
  const auto show = [&](const char* phase, uint64_t bytes, uint64_t total) {
    if (std::exchange(shown_phase, phase) != phase)
      bar.emplace("Restoring: " + shown_phase, ProgressBar::Unit::kBytes);
    bar->set(bytes, total);
  };
  const plugin::Status status = host::restore_offline(flags, options, show, &directory);
  bar.reset();
  require_ok(status);
  print_error("Snapshot restored to " + directory + "\n");
  return 0;
}

}  // namespace quorate::ctl
