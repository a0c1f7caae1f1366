#include "tools/ctl/archive/commands.h"

#include <signal.h>

#include <cstring>

#include "libs/io/base/machine.h"
#include "libs/settings/config_file.h"
#include "tools/ctl/archive/restore.h"
#include "tools/ctl/archive/service.h"
#include "tools/ctl/archive/survey.h"
#include "tools/ctl/archive/times.h"
#include "tools/ctl/json.h"
#include "tools/ctl/restore_keys/pattern.h"
#include "tools/ctl/snapshot_file.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::archive {
namespace {

using std::to_string;

const std::string& required(const Arguments& arguments, const std::string& flag) {
  if (arguments.text(flag).empty())
    throw Failure(kBadArguments, "--" + flag + " is required, and must not be empty");
  return arguments.text(flag);
}

Key read_key(const std::string& path) {
  errno = EFBIG;  // unless opening or reading fails
  const std::optional<std::string> text = host::read_line_file(path);
  const std::string cause = strerror(errno);
  if (!text) throw Failure(kError, "cannot read the key file " + go_quote(path) + ": " + cause);
  return key_from_secret(trimmed(*text));
}

Archive open_archive(const Arguments& arguments, const std::string& flag) {
  signal(SIGXFSZ, SIG_IGN);  // so that the write fails with a message
  Archive archive;
  archive.skips_unreadable = flag == "from";
  if (arguments.given("key-file")) archive.key = read_key(required(arguments, "key-file"));
  archive.spool_directory =
      arguments.given("spool-dir") ? required(arguments, "spool-dir") : default_spool_directory();
  const std::string& place = required(arguments, flag);
  if (place.starts_with("s3://")) {
    const size_t slash = std::min(place.find('/', 5), place.size());
    archive.store = open_s3({place.substr(5, slash - 5), place.substr(slash), arguments.text("s3-endpoint"),
                             arguments.text("s3-region"), arguments.text("s3-cacert"),
                             arguments.text("s3-credentials-file"), arguments.text("s3-addressing")});
  } else if (place.find("://") != place.npos || place.starts_with("s3:")) {
    throw Failure(
        kBadArguments,
        "--" + flag + " must be a directory or s3://BUCKET/PREFIX; name an S3 server with --s3-endpoint");
  } else if (!place.starts_with('/') && !place.starts_with('.') && !arguments.text("s3-endpoint").empty()) {
    // The backup would go to a local directory with the bucket's name.
    throw Failure(kBadArguments, "--" + flag +
                                     " names a directory, so --s3-endpoint would not be used; write s3://" +
                                     place + " for a bucket, or ./" + place + " for a directory");
  } else {
    archive.store = open_directory(place, flag == "to");
  }
  return archive;
}

int64_t period_of(const Arguments& arguments, const std::string& flag) {
  if (const std::optional<int64_t> period = parse_period(arguments.text(flag))) return *period;
  throw Failure(kBadArguments, "--" + flag + " must be a duration such as 12h or 7d");
}

int run(const Arguments& arguments) {
  AgentOptions options{{arguments.duration("interval").count(), period_of(arguments, "snapshot-interval"),
                        period_of(arguments, "retain")}};
  const Schedule& schedule = options.schedule;
  if (schedule.interval_ns < kSecond / 20 || schedule.interval_ns > 365 * kDay)
    throw Failure(kBadArguments, "--interval must be at least 50ms, and at most a year");
  if (schedule.snapshot_interval_ns < schedule.interval_ns)
    throw Failure(kBadArguments, "--snapshot-interval must be at least --interval");
  // What a shorter time does not cover is deleted at once.
  if (const std::string& retain = arguments.text("retain");
      schedule.retain_ns != 0 &&
      retain.substr(std::min(retain.find_first_not_of("+0123456789."), retain.size())) == "m")
    throw Failure(kBadArguments, "--retain=" + retain + " would mean minutes; write 30d for a month, or " +
                                     retain + "0s if you do mean minutes");
  if (schedule.retain_ns != 0 && schedule.retain_ns < schedule.interval_ns)
    throw Failure(kBadArguments, "--retain must be at least --interval, or 0 to keep everything");
  if (const std::string& address = arguments.text("metrics-addr"); !address.empty()) {
    const size_t colon = address.rfind(':');
    const uint64_t port = to_uint(address.substr(colon + 1)).value_or(0);
    if (colon == address.npos || port < 1 || port > 65535)
      throw Failure(kBadArguments, "--metrics-addr must be IP:PORT, such as 127.0.0.1:2382");
    options.metrics_port = static_cast<int>(port);
    options.metrics_ip = colon == 0 ? "0.0.0.0" : address.substr(0, colon);
    std::erase_if(options.metrics_ip, [](char c) { return c == '[' || c == ']'; });
  }
  const Archive archive = open_archive(arguments, "to");
  run_agent(Context(arguments), archive, options);
  return 0;
}

Target target_of(const Arguments& arguments) {
  Target target;
  if (arguments.given("revision") && arguments.given("time"))
    throw Failure(kBadArguments, "--revision cannot be combined with --time");
  for (const std::string flag : {"revision", "timeline"})
    if (arguments.given(flag) && arguments.integer(flag) < 1)
      throw Failure(kBadArguments, "--" + flag + " must be at least 1");
  if (arguments.given("revision")) target.revision = arguments.integer("revision");
  target.timeline = arguments.integer("timeline");
  target.accepts_old_users = arguments.boolean("accept-old-users");
  if (arguments.given("unknown-lease-ttl"))
    target.unknown_ttl_seconds = (period_of(arguments, "unknown-lease-ttl") + kSecond - 1) / kSecond;
  if (!arguments.given("time")) return target;
  target.time_ns = parse_time(arguments.text("time"), now_ns());
  if (target.time_ns > now_ns() + 60 * kSecond)
    throw Failure(kBadArguments, format_time(target.time_ns) + " is in the future; check the time zone");
  return target;
}

int restore_command(const Arguments& arguments) {
  const Printer printer(arguments);
  const Target target = target_of(arguments);
  const Archive archive = open_archive(arguments, "from");
  const std::string path = required(arguments, "output");
  PartFile part(path);
  plugin::Ref<File> file;
  require_ok(host::machine().files.open(part.part_path().c_str(), plugin::kOpenRead | plugin::kOpenWrite,
                                        file.out()));
  const Restored result = restore(archive, target, *file);
  part.commit();
  for (const std::string& warning : result.warnings) print_error("Warning: " + warning + "\n");

  Printer::Forms forms;
  forms.simple = [&] {
    std::string text =
        arguments.given("time") ? "Chose the last revision up to " + format_time(target.time_ns) + ".\n" : "";
    text += "Restored revision " + to_string(result.revision) + " of timeline " + to_string(result.timeline) +
            ", as of " + format_time(result.time_ns) + ", with " + to_string(result.keys) + " keys to " +
            path + "\n";
    if (arguments.given("time") && result.next_time_ns != 0)
      text += "The next revision was received at " + format_time(result.next_time_ns) +
              ". If the agent was down until then, it is older; use --revision.\n";
    if (result.is_at_end && !arguments.given("revision"))
      text += "The timeline has nothing after " + format_time(result.end_time_ns) + ".\n";
    return text;
  };
  forms.json = [&] {
    return dump({{"timeline", result.timeline},
                 {"revision", result.revision},
                 {"time", format_time(result.time_ns)},
                 {"keys", result.keys},
                 {"changes", result.changes}});
  };
  printer.show(forms);
  return 0;
}

Json burst_json(const Burst& burst) {
  return {{"revision", burst.revision},
          {"time", format_time(burst.time_ns)},
          {"deletes", burst.deletes},
          {"prefix", burst.prefix}};
}

Json period_json(const Period& period) {
  return {{"timeline", period.timeline},
          {"clusterId", hex(period.cluster_id)},
          {"firstRevision", period.first_revision},
          {"lastRevision", period.last_revision},
          {"firstTime", format_time(period.first_time_ns)},
          {"lastTime", format_time(period.last_time_ns)},
          {"snapshots", period.snapshots},
          {"bursts", json_array(period.bursts, burst_json)}};
}

std::string tables_of(const Survey& found) {
  std::vector<Row> periods, bursts;
  for (const Period& period : found.periods) {
    periods.push_back({to_string(period.timeline), hex(period.cluster_id), format_time(period.first_time_ns),
                       format_time(period.last_time_ns),
                       to_string(period.first_revision) + " to " + to_string(period.last_revision),
                       to_string(period.snapshots)});
    for (const Burst& burst : period.bursts)
      bursts.push_back({to_string(period.timeline), format_time(burst.time_ns), to_string(burst.deletes),
                        go_quote(burst.prefix), to_string(burst.revision - 1)});
  }
  std::string text = format_table({"TIMELINE", "CLUSTER", "FROM", "TO", "REVISIONS", "SNAPSHOTS"}, periods);
  if (!bursts.empty())
    text += "\nThe largest bursts of deletes:\n" +
            format_table({"TIMELINE", "BEGAN", "DELETES", "MAIN PREFIX", "REVISION BEFORE"}, bursts);
  // The revisions of earlier periods may mean something else to the running cluster.
  if (!found.periods.back().bursts.empty()) text += "\nTo see what undoing one would write:\n";
  for (const Burst& burst : found.periods.back().bursts)
    text += "  quoratectl restore-keys '" + restore_keys::Pattern::for_prefix(burst.prefix) +
            "' --revision=" + to_string(burst.revision - 1) + "\n";
  return text;
}

Failure nothing_to_restore(const Archive& archive) {
  return {kError, "there is nothing to restore in " + archive.store->location() +
                      "; name the place that `backup run` writes to"};
}

int list(const Arguments& arguments) {
  const Printer printer(arguments);
  const Archive archive = open_archive(arguments, "from");
  const Survey found = survey(archive, std::max<int64_t>(arguments.integer("bursts"), 0));
  for (const std::string& problem : found.problems) print_error("Warning: " + problem + "\n");
  if (found.periods.empty()) throw nothing_to_restore(archive);
  Printer::Forms forms;
  forms.simple = forms.table = [&] { return tables_of(found); };
  forms.json = [&] { return dump({{"periods", json_array(found.periods, period_json)}}); };
  printer.show(forms);
  return 0;
}

int verify_command(const Arguments& arguments) {
  const Archive archive = open_archive(arguments, "from");
  int passed = 0, failed = 0;
  const auto step = [&](const std::function<void()>& action) {
    try {
      action();
    } catch (const BadObject& error) {
      print_error("Failed: " + std::string(error.what()) + "\n");
      ++failed;
    }
  };
  for (const Timeline& timeline : archive.timelines()) {
    step([&] { require_no_lost_snapshot(archive, timeline); });
    for (const auto& snapshot : timeline.snapshots)
      step([&] {
        const Restored result = verify(archive, timeline, snapshot.first);
        print(timeline.snapshot_name(snapshot.first) + ": the revisions " + to_string(snapshot.second) +
              " to " + to_string(result.revision) + " can be restored\n");
        if (result.is_at_end)
          for (const std::string& warning : result.warnings) print_error("Warning: " + warning + "\n");
        ++passed;
      });
  }
  if (failed != 0) throw Failure(kError, "parts of the backup cannot be restored");
  if (passed == 0) throw nothing_to_restore(archive);
  return 0;
}

}  // namespace

std::vector<Command> commands() {
  using enum FlagType;
  constexpr Flag kFrom{"from", kPath, "", "Directory or s3://BUCKET/PREFIX of the backup (required)"};
  // clang-format off
  return {
    {"backup", "", 0, 0, "Back up continuously, and restore to any moment",
     "S3 credentials come from the AWS_* variables or a credentials file, and never from instance metadata.", "",
     {{"key-file", kPath, "", "File with a secret of at least 32 bytes that encrypts the backup"},
      {"spool-dir", kPath, "", "Directory for temporary files (default $TMPDIR, or /var/tmp)"},
      {"s3-endpoint", kString, "", "URL of the S3 server (default $AWS_ENDPOINT_URL, or Amazon's)"},
      {"s3-region", kString, "", "Region of the bucket (default $AWS_REGION, or us-east-1)"},
      {"s3-addressing", kString, "auto", "Where the bucket's name goes: path, or virtual for the host name"},
      {"s3-cacert", kPath, "", "CA certificates that verify the S3 server"},
      {"s3-credentials-file", kPath, "", "Credentials in the AWS CLI's format, read again for each request"}}},
    {"backup run", "", 0, 0, "Store snapshots and all changes between them until interrupted",
     "The source is Quorate, or etcd 3.5 or later. With authentication, the user needs the role "
     "quorate:backup and read permission on all keys, or on etcd the role root.",
     "quoratectl backup run --to=/var/backups/quorate\n"
     "quoratectl backup run --to=s3://backups/prod --key-file=backup.key --retain=30d",
     {{"to", kPath, "", "Directory or s3://BUCKET/PREFIX to write to (required)"},
      {"interval", kDuration, "10s", "Time between change files"},
      {"snapshot-interval", kString, "1d", "Longest time between snapshots"},
      {"retain", kString, "7d", "How far back a restore can go; 0 deletes nothing"},
      {"metrics-addr", kString, "", "IP:PORT at which to serve /metrics, /readyz and /livez"}}, run},
    {"backup list", "", 0, 0, "Print the periods that can be restored, and their largest bursts of deletes", "",
     "quoratectl backup list --from=/var/backups/quorate",
     {kFrom, {"bursts", kInt, "5", "Number of bursts to print for each period"}}, list},
    {"backup restore", "", 0, 0, "Write a snapshot file of an earlier moment",
     "Needs no server. Without --revision and --time it restores the last moment that is stored. Start the members "
     "of a new cluster from the file with --restore-from.",
     "quoratectl backup restore --from=/var/backups/quorate --time='10m ago' --output=restored.db\n"
     "quoratectl backup restore --from=s3://backups/prod --revision=41899 --output=restored.db",
     {kFrom, {"output", kPath, "", "Snapshot file to write (required)"},
      {"revision", kInt, "", "Restore this revision"},
      {"time", kString, "", "Restore this time: RFC 3339, '2026-03-01 14:05' in local time, or '10m ago'"},
      {"unknown-lease-ttl", kString, "", "TTL for leases whose own is not in the backup (default: refuse)"},
      {"accept-old-users", kBool, "", "Restore even if the backup lacks a change of users or roles"},
      {"timeline", kInt, "", "Use only this timeline"}}, restore_command},
    {"backup verify", "", 0, 0, "Check every object by restoring from each snapshot", "Needs no server.",
     "quoratectl backup verify --from=/var/backups/quorate", {kFrom}, verify_command}};
  // clang-format on
}

}  // namespace quorate::ctl::archive
