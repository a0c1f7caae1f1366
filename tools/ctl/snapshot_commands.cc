// Saving a snapshot, and reading one offline with the server's own code.
#include <signal.h>

#include <unistd.h>
#include <filesystem>

#include "auth/auth_store.h"
#include "backup/database.h"
#include "libs/io/base/machine.h"
#include "libs/io/base/scratch_directory.h"
#include "libs/io/base/sha256.h"
#include "libs/offline/restore.h"
#include "server/disk/origin.h"
#include "tools/ctl/context.h"
#include "tools/ctl/healthy_member.h"
#include "tools/ctl/offline.h"
#include "tools/ctl/salvage_report.h"
#include "tools/ctl/snapshot_file.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl {
namespace {

using Append = std::function<void(std::string_view)>;

// What --details adds to each form of `snapshot status`.
struct SnapshotDetails {
  std::string text, fields, json;
};

SnapshotDetails read_details(const std::string& path) {
  backup::Database database;
  backup::StateRecords records;
  plugin::Status status = database.open(host::machine().files, path);
  if (status.ok()) status = backup::read_state_records(database.bolt(), &records);
  if (!status.ok()) throw Failure(kError, "cannot read " + go_quote(path) + ": " + status.text());

  SnapshotDetails details;
  const auto add = [&details](const std::string& name, const std::string& value) {
    details.text += name + ": " + value + "\n";
    details.fields += field(name, value);
  };
  std::vector<std::string> members, users;
  for (const backup::Member& member : backup::read_members(database.bolt())) {
    add("Member", go_quote(member.name + "=" + join(member.peer_urls, ",")));
    members.push_back(backup::json_of(member));
  }
  for (const auto& record : records) {
    if (!record.first.starts_with(auth::kUserRecord)) continue;
    const std::string name = record.first.substr(auth::kUserRecord.size());
    add("User", go_quote(name));
    users.push_back(json_quote(name));
  }
  const std::string has_auth = records.contains(std::string(auth::kEnabledRecord)) ? "true" : "false";
  add("Authentication", has_auth);
  details.json = ",\"members\":[" + join(members, ",") + "],\"users\":[" + join(users, ",") +
                 "],\"authEnabled\":" + has_auth;
  return details;
}

// A directory that is removed at the end, also after SIGINT or SIGTERM.
class ScratchDirectory : public host::ScratchDirectory {
 public:
  // `also_remove`: a partial file, for after a signal.
  ScratchDirectory(const std::string& parent, const std::string& also_remove)
      : host::ScratchDirectory(parent, "quorate-copy-"), signals_([this, also_remove](int) {
          unlink(also_remove.c_str());
          remove();
          _exit(kInterrupted);
        }) {}
  ~ScratchDirectory() { remove(); }  // while signals are still handled

 private:
  const SignalHandler signals_;
};

StoppedPaths stopped_paths(const Arguments& arguments, const std::string& data) {
  if (data.empty()) throw Failure(kBadArguments, "--data-dir is empty; name a directory");
  return {data, arguments.text("wal-dir"), arguments.text("plugins")};
}

SavedMember save_stopped(const StoppedPaths& paths, const ScratchDirectory& scratch, const Append& append,
                         Salvage salvage = Salvage::kNo) {
  const ProgressBar bar("Saving");
  SavedMember saved;
  require_ok(save_offline(paths, scratch.path(), salvage, append, &saved));
  return saved;
}

std::string describe_end(const SavedMember& saved) {
  if (!saved.damage.empty())
    return "Salvaged up to revision " + std::to_string(saved.revision) + " (term " +
           std::to_string(saved.last_term) + ", index " + std::to_string(saved.last_index) +
           "). Any later change of keys, leases or users is missing, even if it was acknowledged.\nCause: " +
           saved.damage + "\n";
  return "Revision " + std::to_string(saved.revision) + ", from a log that ends at term " +
         std::to_string(saved.last_term) + ", index " + std::to_string(saved.last_index) + "\n";
}

// A file, or standard output for "-".
class Destination {
 public:
  explicit Destination(const std::string& path) : path_(path) {
    if (path != "-") file_.emplace(path);
  }
  Append appender() {
    return [this](std::string_view bytes) { file_ ? file_->append(bytes) : print(bytes); };
  }
  std::string part_path() const { return file_ ? file_->part_path() : ""; }
  std::string scratch_parent() const {
    return file_ ? std::filesystem::absolute(path_).parent_path().string() : default_spool_directory();
  }
  void commit(const std::string& details) {
    if (!file_) return print_error(details);
    file_->commit();
    print("Snapshot saved at " + path_ + "\n" + details);
  }

 private:
  const std::string path_;
  std::optional<PartFile> file_;
};

int save_directory(const Arguments& arguments) {
  Destination destination(arguments.operands[0]);
  const ScratchDirectory scratch(destination.scratch_parent(), destination.part_path());
  const Salvage salvage = arguments.boolean("accept-auth-loss") ? Salvage::kAcceptingAuthLoss
                          : arguments.boolean("salvage")        ? Salvage::kYes
                                                                : Salvage::kNo;
  const SavedMember saved = save_stopped(stopped_paths(arguments, arguments.text("data-dir")), scratch,
                                         destination.appender(), salvage);
  destination.commit(describe_end(saved) + salvage_report(saved.loss));
  return saved.loss.has_holes() ? kSavedWithHoles : 0;
}

Context snapshot_source(const Context& given) {
  if (given.endpoints().size() == 1) return given;
  const std::string endpoint = choose_healthy_endpoint(given, kInterrupted);
  print_error("Saving from the member at " + endpoint + "\n");
  return given.at(endpoint);
}

void save_endpoint(const Arguments& arguments) {
  const Context context = snapshot_source(Context(arguments));
  if (!arguments.boolean("allow-stale")) require_leader(context, kInterrupted);
  std::stop_source stop;
  const SignalHandler signals([&](int) { stop.request_stop(); });
  // After the handler, so that no signal leaves a partial file.
  Destination destination(arguments.operands[0]);
  client::CallOptions options{.stop = stop.get_token()};
  if (arguments.given("command-timeout")) options.timeout = context.connection()->options().request_timeout;

  const auto stream =
      value_of(context.stream("Maintenance/Snapshot", pb::SnapshotRequest(), options), kInterrupted);
  const std::string version = download_snapshot(*stream, destination.appender());
  destination.commit(version.empty() ? "" : "Server version " + version + "\n");
}

}  // namespace

int snapshot_save(const Arguments& arguments) {
  if (arguments.operands[0] == "-" && isatty(STDOUT_FILENO) != 0)
    throw Failure(kBadArguments, "a snapshot is not for a terminal; redirect the output, or name a file");
  if (arguments.boolean("salvage") && !arguments.given("data-dir"))
    throw Failure(kBadArguments, "--salvage needs --data-dir");
  if (arguments.boolean("accept-auth-loss") && !arguments.boolean("salvage"))
    throw Failure(kBadArguments, "--accept-auth-loss needs --salvage");
  for (const int number : {SIGXFSZ, SIGPIPE}) signal(number, SIG_IGN);  // so that partial files are removed
  if (arguments.given("data-dir")) return save_directory(arguments);
  save_endpoint(arguments);
  return 0;
}

int hashkv(const Arguments& arguments) {
  const Printer printer(arguments);
  FileSystem& files = host::machine().files;
  std::string path = std::filesystem::weakly_canonical(std::filesystem::absolute(arguments.operands[0]));
  // Scripts name etcd's database, which in a directory of ours is missing or out of date.
  constexpr std::string_view kDatabase = "/member/snap/db";
  const std::string data = path.substr(0, path.size() - (path.ends_with(kDatabase) ? kDatabase.size() : 0));
  std::optional<ScratchDirectory> scratch;
  if (server::has_own_data(files, data + "/member")) {
    path = scratch.emplace(default_spool_directory(), "").path() + "/snapshot.db";
    PartFile file(path);
    save_stopped(stopped_paths(arguments, data), *scratch,
                 [&](std::string_view bytes) { file.append(bytes); });
    file.commit();
  }
  backup::Database database;
  plugin::Status status = database.open(files, path);
  const int64_t revision =
      arguments.integer("rev") > 0 ? arguments.integer("rev") : database.summary().revision;
  uint32_t hash = 0;
  if (status.ok()) status = database.hash_kv(revision, &hash);
  if (!status.ok())
    throw Failure(kError, "cannot hash " + go_quote(arguments.operands[0]) + ": " + status.text());
  const Row row = {std::to_string(hash), std::to_string(revision),
                   std::to_string(database.summary().compacted)};
  Printer::Forms forms;
  forms.simple = [&] { return comma_separated({row}); };
  forms.table = [&] { return format_table({"HASH", "HASH REVISION", "COMPACT REVISION"}, {row}); };
  forms.fields = [&] {
    return field("Hash", row[0]) + field("Hash revision", row[1]) + field("Compact revision", row[2]);
  };
  forms.json = [&] {
    return "{\"hash\":" + row[0] + ",\"hashRevision\":" + row[1] + ",\"compactRevision\":" + row[2] + "}";
  };
  printer.show(forms);
  return 0;
}

int defrag_offline(const Arguments& arguments) {
  if (arguments.boolean("cluster"))
    throw Failure(kBadArguments, "--data-dir cannot be combined with --cluster");
  const ProgressBar bar("Defragmenting");
  require_ok(defragment_offline(stopped_paths(arguments, arguments.text("data-dir"))));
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
  const SnapshotDetails details =
      arguments.boolean("details") ? read_details(folder / path.filename()) : SnapshotDetails();
  const std::string hash = std::to_string(status.hash), revision = std::to_string(status.revision),
                    keys = std::to_string(status.total_keys), size = std::to_string(status.total_size);
  const std::vector<Row> rows = {
      {hex(status.hash), revision, keys, format_bytes(status.total_size), status.version}};
  Printer::Forms forms;
  forms.simple = [&] { return comma_separated(rows) + details.text; };
  forms.table = [&] {
    return format_table({"HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE", "VERSION"}, rows) + details.text;
  };
  forms.fields = [&] {
    return field("Hash", hash) + field("Revision", revision) + field("Keys", keys) + field("Size", size) +
           field("Version", status.version) + details.fields;
  };
  forms.json = [&] {
    return "{\"hash\":" + hash + ",\"revision\":" + revision + ",\"totalKey\":" + keys +
           ",\"totalSize\":" + size + ",\"version\":" + json_quote(status.version) + details.json + "}";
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
  RestoreOptions options{.path = arguments.operands[0],
                         .mark_compacted = bump > 0,
                         .skip_hash_check = arguments.boolean("skip-hash-check")};
  if (arguments.given("bump-revision")) options.bump_revision = static_cast<uint64_t>(bump);
  std::optional<ProgressBar> bar;
  std::string shown_phase, directory;
  const auto show = [&](const char* phase, uint64_t bytes, uint64_t total) {
    if (std::exchange(shown_phase, phase) != phase)
      bar.emplace("Restoring: " + shown_phase, ProgressBar::Unit::kBytes);
    bar->set(bytes, total);
  };
  Restored restored;
  const plugin::Status status = restore_offline(flags, options, show, &directory, &restored);
  bar.reset();
  require_ok(status);
  print_error("Snapshot restored to " + directory + "\n");
  if (!options.bump_revision) print_error("Note: " + host::describe_bump(restored) + "\n");
  return 0;
}

}  // namespace quorate::ctl
