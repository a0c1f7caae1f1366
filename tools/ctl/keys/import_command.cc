// `quoratectl import`: makes the cluster's keys match a file.
#include <algorithm>

#include "tools/ctl/keys/atomic_writer.h"
#include "tools/ctl/keys/commands.h"
#include "tools/ctl/keys/key_file.h"
#include "tools/ctl/keys/prefix_check.h"
#include "tools/ctl/restore_keys/writer.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::keys {
namespace {

using restore_keys::Plan;

constexpr int kFoundDifference = 8;

const std::string& destination_of(const Arguments& arguments) {
  return arguments.text(arguments.given("dest-prefix") ? "dest-prefix" : "source-prefix");
}

Plan::Options plan_options(const Arguments& arguments) {
  Plan::Options options{.limit = restore_keys::list_limit(arguments),
                        .overwrites = true,
                        .lists_values = arguments.boolean("diff"),
                        .unchanged_since = arguments.integer("unchanged-since")};
  if (arguments.given("unchanged-since") && options.unchanged_since < 1)
    throw Failure(kBadArguments, "--unchanged-since needs the revision that an export or a plan has printed");
  if (!arguments.given("prune")) return options;
  const std::string& prefix = arguments.text("prune");
  if (!prefix.ends_with('/'))
    throw Failure(kBadArguments, "--prune needs a prefix with a final /, as in --prune=/app/, since " +
                                     go_quote(prefix) + " could match other prefixes");
  if (!prefix.starts_with(destination_of(arguments)))
    throw Failure(kBadArguments, "the keys go to " + go_quote(destination_of(arguments)) +
                                     "; give --prune that prefix, or one below it");
  options.pruned.emplace_back(restore_keys::Pattern::for_prefix(prefix));
  return options;
}

void select_and_move(const Arguments& arguments, Entries* entries) {
  const std::string &from = arguments.text("source-prefix"), &to = destination_of(arguments);
  const size_t others =
      std::erase_if(*entries, [&](const Entry& entry) { return !entry.key.starts_with(from); });
  if (others != 0 && entries->empty())
    throw Failure(kInvalidInput,
                  "no key in the file begins with " + go_quote(from) + "; check --source-prefix");
  if (others != 0)
    print_error("Ignoring " + restore_keys::count_of(others, "key") + " outside --source-prefix.\n");
  PrefixCheck prefix_check(arguments, from);
  const bool may_join_words = ends_in_word(to) && !ends_in_word(from) && !arguments.boolean("literal-prefix");
  for (Entry& entry : *entries) {
    prefix_check.add(entry.key, entry.has_lease);
    if (may_join_words && is_word_byte(entry.key[from.size()]))
      throw Failure(kBadArguments, "--dest-prefix would turn " + go_quote(entry.key) + " into " +
                                       go_quote(to + entry.key.substr(from.size())) +
                                       "; end it with a slash, or add --literal-prefix");
    if (entry.key.replace(0, from.size(), to).empty())
      throw InputError(entry.place, "the key would be empty; remove it, or give a --dest-prefix");
  }
}

Entries read_source(const Arguments& arguments, Document* document, FlowMaps* flow_maps) {
  const std::string &path = arguments.operands[0], &pruned = arguments.text("prune");
  FileFormat format = FileFormat::kYamlOrJson;
  if (arguments.given("format"))
    format = static_cast<FileFormat>(
        choose("--format", arguments.text("format"), {"yaml", "json", "etcdctl", "consul"}));
  Entries entries;
  try {
    entries = read_key_file(path, format, !pruned.empty(), document, flow_maps);
    select_and_move(arguments, &entries);
  } catch (const InputError& error) {
    throw invalid_file(path, error);
  }
  const auto is_kept = [&](const Entry& entry) { return entry.key.starts_with(pruned) && !entry.has_lease; };
  if (!pruned.empty() && std::ranges::none_of(entries, is_kept))
    throw Failure(kInvalidInput,
                  "the file has no key to import below " + go_quote(pruned) +
                      ", so --prune would delete everything there; check the prefix, or use `del --prefix`");
  return entries;
}

void add_entries(const Entries& entries, Plan& plan) {
  ProgressBar bar("Comparing");
  for (size_t i = 0; i < entries.size(); bar.set(++i, entries.size())) {
    restore_keys::KeyValue kv;
    kv.set_key(entries[i].key);
    kv.set_value(std::string(entries[i].value));
    kv.set_lease(entries[i].has_lease ? 1 : 0);
    plan.add(std::move(kv));
  }
}

// JSON that was pasted without quotes reads as a map, and would replace its key by several below it.
void check_deletions(const Arguments& arguments, const Plan& plan, const FlowMaps& flow_maps) {
  if (flow_maps.empty()) return;
  plan.for_each_write([&](const restore_keys::KeyValue& write) {
    if (!restore_keys::is_deletion(write)) return;
    const auto map = flow_maps.find(arguments.text("source-prefix") +
                                    write.key().substr(destination_of(arguments).size()));
    if (map == flow_maps.end()) return;
    throw invalid_file(
        arguments.operands[0],
        {map->second, "the value of " + go_quote(map->first) +
                          " is a map, so --prune would delete that key; put quotes around the value "
                          "to store it as text, or write the map without braces"});
  });
}

restore_keys::Advice import_advice() {
  return {.needed_access = "read and write the prefixes of the file's keys, and that of --prune",
          .if_compacted =
              "new keys cannot be told from those deleted since. Make a plan without --unchanged-since, "
              "check it, and use its revision",
          .if_full = "raise --quota-backend-bytes, compact the history, or import fewer keys",
          .if_prefix_full = "Raise the quota, or import fewer keys",
          .verb = "import"};
}

int run_import(const Arguments& arguments) {
  const Plan::Options options = plan_options(arguments);
  const Context context(arguments);  // a password comes before the file on standard input
  if (context.printer().format() != Printer::Format::kSimple)
    throw Failure(kUnsupported, "import prints only text; leave out --write-out");
  Document document;
  FlowMaps flow_maps;
  const Entries entries = read_source(arguments, &document, &flow_maps);
  if (entries.empty()) return print("There is nothing to write.\n"), 0;

  check(context.connection()->wait_connected(), kBadConnection);
  restore_keys::Cluster cluster(context, import_advice());
  const int64_t revision = cluster.current_revision(entries[0].key);
  if (options.unchanged_since > revision)
    throw Failure(kError, "the cluster is only at revision " + std::to_string(revision) +
                              "; give --unchanged-since a revision of this cluster");
  Plan plan(cluster, restore_keys::open_spool(arguments), options);
  add_entries(entries, plan);
  plan.finish();
  check_deletions(arguments, plan, flow_maps);
  plan.print_lists("Create", "Change");
  restore_keys::print_list("Conflict:", plan.conflicts(),
                           " changed since revision " + std::to_string(options.unchanged_since));
  if (plan.conflicts().count != 0)
    throw Failure(kError,
                  "the file would undo newer changes, so nothing was written; export again, and merge them");

  AtomicWriter writer(cluster, revision, arguments.boolean("in-parts"), options.limit);
  const int code = restore_keys::execute_plan(
      arguments, cluster, plan, [&](AtomicWriter::Writes writes) { return writer.write(writes); },
      "To write this plan, add --apply --unchanged-since=" + std::to_string(revision));
  return code == 0 && plan.writes() != 0 && arguments.boolean("exit-code") ? kFoundDifference : code;
}

}  // namespace

// clang-format off
Command import_command() {
  using enum FlagType;
  return {"import", "FILE", 1, 1, "Set keys from a YAML or JSON file",
    "Prints a plan, and writes only with --apply, in one transaction. If another client changes a key of the plan "
    "meanwhile, nothing is written. Unchanged keys and keys with a lease are skipped.\n\n"
    "FILE is a map from key to value, in which nested maps are paths. The FILE - is standard input. With --format, it "
    "can be the output of \"etcdctl get -w json\" or \"consul kv export\".\n\n"
    "End prefixes with a slash. Without one, a prefix is refused if /app would take both /app/ and /app-secrets/, or "
    "if /config/app would turn server/port into /config/appserver/port.",
    "quoratectl import app.yaml --diff\n"
    "quoratectl import app.yaml --prune=/app/ --apply --unchanged-since=41899\n"
    "quoratectl import consul.json --format=consul --source-prefix=app/ --dest-prefix=/app/",
    {{"apply", kBool, "", "Write the keys"},
     {"diff", kBool, "", "Show the changed values in the plan"},
     {"prune", kString, "", "Delete the keys below this PREFIX/ that FILE lacks and that have no lease"},
     {"unchanged-since", kInt, "", "Write nothing if a key to write or delete has changed after this revision"},
     {"exit-code", kBool, "", "Exit with 8 if the plan has something to write or delete"},
     {"format", kString, "", "Format of FILE (default: yaml or json, as detected)", 0, "yaml json etcdctl consul"},
     {"source-prefix", kString, "", "Import only the keys with this prefix"},
     {"dest-prefix", kString, "", "Put this in place of --source-prefix, or else before each key"},
     {"literal-prefix", kBool, "", "Accept such a prefix without a slash"},
     {"in-parts", kBool, "", "Write several transactions, and stop at the first with a conflict"},
     {"limit", kInt, "100", "Keys to list of each kind; 0 lists all"},
     {"spool-dir", kPath, "", "Directory with room for the values (default: $TMPDIR, or /var/tmp)"}}, run_import};
}
// clang-format on

}  // namespace quorate::ctl::keys
