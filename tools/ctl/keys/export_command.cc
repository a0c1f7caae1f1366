// `quoratectl export`: the keys of one revision, as JSON or YAML.
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <filesystem>

#include "tools/ctl/keys/commands.h"
#include "tools/ctl/keys/encoder.h"
#include "tools/ctl/keys/prefix_check.h"
#include "tools/ctl/restore_keys/plan.h"
#include "tools/ctl/restore_keys/source.h"
#include "tools/ctl/snapshot_file.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::keys {
namespace {

using restore_keys::KeyValue;
using restore_keys::Pattern;

Encoder::Syntax output_syntax(const Arguments& arguments) {
  if (arguments.given("format"))
    return static_cast<Encoder::Syntax>(choose("--format", arguments.text("format"), {"yaml", "json"}));
  const std::string name = upper_case(arguments.text("output"));
  if (name.ends_with(".JSON")) return Encoder::kJson;
  if (name.ends_with(".YAML") || name.ends_with(".YML")) return Encoder::kYaml;
  return static_cast<Encoder::Syntax>(choose("--write-out", arguments.text("write-out"), {"simple", "json"}));
}

// A snapshot is in the order of revisions. Its values wait on disk while the keys are sorted.
int64_t export_snapshot(const Arguments& arguments, const Pattern& pattern, const restore_keys::Visit& visit,
                        bool shows_progress) {
  struct Spooled {
    std::string key;
    uint64_t offset, size;
    int64_t lease;
  };
  std::deque<Spooled> keys;
  const plugin::Ref<File> spool = restore_keys::open_spool(arguments);
  PrefixCheck prefix_check(arguments, pattern.prefix());
  const auto keep = [&](const KeyValue& kv) {
    prefix_check.add(kv.key(), kv.lease() != 0);
    keys.push_back(
        {kv.key(), keys.empty() ? 0 : keys.back().offset + keys.back().size, kv.value().size(), kv.lease()});
    if (const plugin::Status status = spool->append({kv.value().data(), kv.value().size()}); !status.ok())
      throw Failure(kError, std::string("cannot keep the values: ") + status.text() +
                                "; name a directory with room for them with --spool-dir");
  };
  const int64_t revision =
      restore_keys::read_file(arguments.text("from"), !arguments.boolean("skip-hash-check"), {pattern}, keep);
  std::optional<ProgressBar> bar;
  if (shows_progress) bar.emplace("Writing");
  std::ranges::sort(keys, {}, &Spooled::key);
  for (size_t done = 0; const Spooled& spooled : keys) {
    if (bar) bar->set(done++, keys.size());
    KeyValue kv;
    kv.set_key(spooled.key);
    kv.set_lease(spooled.lease);
    kv.mutable_value()->resize(spooled.size);
    uint64_t got = 0;
    require_ok(spool->read_at(spooled.offset, kv.mutable_value()->data(), spooled.size, &got));
    if (got != spooled.size) throw Failure(kError, "the values in --spool-dir are damaged");
    visit(std::move(kv));
  }
  return revision;
}

// Reads only what decides the check, so that it can refuse before any output.
void check_prefix(const Arguments& arguments, const restore_keys::Cluster& cluster, int64_t revision,
                  const std::string& prefix) {
  PrefixCheck prefix_check(arguments, prefix);
  if (!prefix_check.is_needed()) return;
  const auto read_page = [&](const std::string& from, const std::string& end, int64_t limit) {
    pb::RangeRequest request;
    request.set_key(from);
    request.set_range_end(end);
    request.set_revision(revision);
    request.set_limit(limit);
    pb::RangeResponse page = cluster.range(request);
    for (const KeyValue& kv : page.kvs()) prefix_check.add(kv.key(), kv.lease() != 0);
    return page;
  };
  const client::KeyRange all = client::KeyRange::prefix(prefix),
                         below = client::KeyRange::prefix(prefix + "/");
  if (read_page(below.key, below.end, 1).kvs().empty()) return;
  constexpr int64_t kPageKeys = 16;
  for (const auto& [from, end] : {std::pair(all.key, below.key), std::pair(below.end, all.end)}) {
    pb::RangeResponse page = read_page(from, end, kPageKeys);
    while (page.more() && !page.kvs().empty())
      page = read_page(page.kvs().rbegin()->key() + '\0', end, kPageKeys);
  }
}

int64_t export_cluster(const Arguments& arguments, const Context& context, const Pattern& pattern,
                       const restore_keys::Visit& visit, bool shows_progress) {
  check(context.connection()->wait_connected(), kBadConnection);
  const restore_keys::Cluster cluster(context,
                                      {.needed_access = "read the whole prefix",
                                       .if_compacted = "export a later one, or a snapshot with --from"});
  int64_t revision = arguments.integer("rev");
  if (revision == 0) revision = cluster.current_revision(client::KeyRange::prefix(pattern.prefix()).key);
  check_prefix(arguments, cluster, revision, pattern.prefix());
  restore_keys::read_history(cluster, revision, {pattern}, visit, shows_progress);
  return revision;
}

// Other tools take the format after -o.
std::string describe_file(const Arguments& arguments) {
  const std::string& name = arguments.text("output");
  const bool is_format = (name == "json" || name == "yaml") && !arguments.given("format");
  return " The file is " + go_quote(name) +
         (is_format ? "; to choose the format, use --format=" + name : "") + ".";
}

int run_export(const Arguments& arguments) {
  if (arguments.given("rev") && (arguments.given("from") || arguments.integer("rev") < 1))
    throw Failure(kBadArguments, "--rev must be above 0, and cannot be combined with --from");
  if (arguments.given("from") && arguments.text("from").empty())
    throw Failure(kBadArguments, "--from is empty; name a snapshot, or remove the flag");
  if (std::error_code error;
      std::filesystem::equivalent(arguments.text("from"), arguments.text("output"), error))
    throw Failure(kBadArguments, "--output would replace the snapshot; name another file");
  std::optional<PartFile> file;
  Encoder encoder(output_syntax(arguments),
                  [&](std::string_view text) { file ? file->append(text) : print(text); });
  std::optional<Context> context;  // first, because a password prompt has its own signal handler
  if (!arguments.given("from")) context.emplace(arguments);
  std::optional<SignalHandler> signals;
  if (arguments.given("output") && arguments.text("output") != "-") {
    signal(SIGXFSZ, SIG_IGN);  // so that a write fails with a message
    std::error_code error;
    const std::string target = std::filesystem::canonical(arguments.text("output"), error);  // keeps a link
    file.emplace(error ? arguments.text("output") : target);
    signals.emplace([&](int) {
      unlink(file->part_path().c_str());
      print_error("\nError: interrupted\n");
      _exit(kInterrupted);
    });
  }

  const std::string& prefix = arguments.operands[0];
  uint64_t exported = 0, leased = 0;
  PrefixCheck prefix_check(arguments, prefix);
  const auto add = [&](const KeyValue& kv) {
    prefix_check.add(kv.key(), kv.lease() != 0);
    ++(kv.lease() == 0 ? exported : leased);
    if (kv.lease() == 0) encoder.add(kv.key(), kv.value());
  };
  const Pattern pattern(Pattern::for_prefix(prefix));
  const bool shows_progress = file || isatty(STDOUT_FILENO) == 0;
  const int64_t revision = context ? export_cluster(arguments, *context, pattern, add, shows_progress)
                                   : export_snapshot(arguments, pattern, add, shows_progress);
  encoder.finish();
  if (file) file->commit();
  if (!prefix_check.key_beside().empty())
    print_error("Warning: no key is below " + go_quote(prefix + "/") + ", so the export has only keys like " +
                go_quote(prefix_check.key_beside()) + "; add --literal-prefix if you mean those\n");
  print_error("Exported " + restore_keys::count_of(exported, "key") + " at revision " +
              std::to_string(revision) + ", and skipped " + std::to_string(leased) + " with a lease." +
              (file ? describe_file(arguments) : "") + "\n");
  return 0;
}

}  // namespace

// clang-format off
Command export_command() {
  using enum FlagType;
  return {"export", "PREFIX", 1, 1, "Write the keys with a prefix as YAML or JSON",
    "The result is one sorted map from key to value, of one revision, which import reads. Keys with a lease are "
    "skipped. The PREFIX '' selects all keys. The PREFIX /app is refused if there are keys both below /app/ and beside "
    "it, as in /app-secrets/.",
    "quoratectl export /app/ --output=app.yaml\n"
    "quoratectl export /app/ --from=backup.db --format=json",
    {{"output", kPath, "", "Replace this file atomically; only its owner can read it", 'o'},
     {"format", kString, "", "Format (default: yaml, unless --output ends in .json)", 0, "yaml json"},
     {"literal-prefix", kBool, "", "Take all keys that start with PREFIX, also those beside PREFIX/"},
     {"rev", kInt, "", "Read the keys as of this revision"},
     {"from", kPath, "", "Read this snapshot, without a server"},
     {"skip-hash-check", kBool, "", "Accept a snapshot with a wrong or missing SHA-256"},
     {"spool-dir", kPath, "", "Directory with room for a snapshot's values (default: $TMPDIR, or /var/tmp)"}},
    run_export};
}
// clang-format on

}  // namespace quorate::ctl::keys
