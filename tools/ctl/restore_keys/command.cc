#include "tools/ctl/restore_keys/command.h"

#include "tools/ctl/restore_keys/plan.h"
#include "tools/ctl/restore_keys/source.h"
#include "tools/ctl/restore_keys/writer.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::restore_keys {
namespace {

// A pattern that matches nothing is more likely a mistake than a wish to restore the rest.
void make_plan(const Arguments& arguments, const std::vector<Pattern>& patterns, const Cluster& cluster,
               Plan& plan) {
  std::vector<Pattern> unmatched = patterns;
  const auto add = [&](KeyValue kv) {
    std::erase_if(unmatched, [&](const Pattern& pattern) { return pattern.matches(kv.key()); });
    plan.add(std::move(kv));
  };
  if (arguments.given("from"))
    read_file(arguments.text("from"), !arguments.boolean("skip-hash-check"), patterns, add);
  else
    read_history(cluster, arguments.integer("revision"), patterns, add);
  if (unmatched.empty()) return plan.finish();
  throw Failure(kError, "no key matches " + go_quote(unmatched[0].text()) +
                            (arguments.given("from") ? " in the file" : " at that revision") +
                            "; check the moment, and end a prefix with ** inside quotes");
}

void check_pruning(const Arguments& arguments, const std::vector<Pattern>& patterns) {
  if (!arguments.boolean("overwrite"))
    throw Failure(kBadArguments, "--prune puts the keys back as they were, so it needs --overwrite");
  if (arguments.boolean("skip-hash-check"))
    throw Failure(kBadArguments,
                  "--prune would delete what a damaged file lacks, so it cannot be combined with "
                  "--skip-hash-check; use `export --from`, check the result, and `import --prune` it");
  for (const Pattern& pattern : patterns) {
    if (!pattern.is_one_key() && !pattern.prefix().ends_with('/'))
      throw Failure(kBadArguments,
                    "with --prune, the first wildcard of " + go_quote(pattern.text()) +
                        " must follow a /, as in '/app/**', so that it cannot match other prefixes");
  }
}

int run(const Arguments& arguments) {
  if (arguments.given("from") ? arguments.given("revision") || arguments.text("from").empty()
                              : arguments.integer("revision") < 1)
    throw Failure(kBadArguments, "give either --revision N, with N above 0, or --from FILE");
  const std::vector<Pattern> patterns(arguments.operands.begin(), arguments.operands.end());
  Plan::Options options{.limit = list_limit(arguments), .overwrites = arguments.boolean("overwrite")};
  if (arguments.boolean("prune")) {
    check_pruning(arguments, patterns);
    options.pruned = patterns;
  }
  const Context context(arguments);
  if (context.printer().format() != Printer::Format::kSimple)
    throw Failure(kUnsupported, "restore-keys prints only text; leave out --write-out");
  check(context.connection()->wait_connected(), kBadConnection);
  Cluster cluster(context);
  Plan plan(cluster, open_spool(arguments), std::move(options));
  make_plan(arguments, patterns, cluster, plan);
  plan.print_lists("Restore", "Overwrite");
  for (const std::string& warning : plan.warnings()) print_error("Warning: " + warning + "\n");
  return execute_plan(
      arguments, cluster, plan, [&](std::span<const KeyValue> keys) { return cluster.write(keys); },
      "Add --apply to write.");
}

}  // namespace

// clang-format off
Command command() {
  using enum FlagType;
  return {"restore-keys", "PATTERN...", 1, kAnyNumber, "Put deleted or changed keys back into a running cluster",
    "Prints a plan, and writes only with --apply, in one transaction. In a PATTERN, * matches within one level, ** "
    "matches across levels, \\xNN is a byte and \\* a star.\n\n"
    "Only --prune deletes. Keys with a lease, v2 keys, users and roles are not restored. A key that another client "
    "changes meanwhile is left as it is, and the exit code is then 1. It is safe to run the command again. The server "
    "may be Quorate or etcd.",
    "quoratectl restore-keys '/app/**' --revision=41899\n"
    "quoratectl restore-keys '/registry/**/shop/*' /registry/namespaces/shop --from=restored.db --apply",
    {{"revision", kInt, "", "Take the keys from this revision of the cluster's history"},
     {"from", kPath, "", "Take the keys from this snapshot"},
     {"apply", kBool, "", "Write the keys"},
     {"overwrite", kBool, "", "Also reset keys that exist with another value"},
     {"prune", kBool, "", "With --overwrite, delete matching keys that the source lacks and that have no lease"},
     {"in-parts", kBool, "", "Write several transactions, for more than fits into one"},
     {"limit", kInt, "100", "Keys to list of each kind; 0 lists all"},
     {"skip-hash-check", kBool, "", "Accept a snapshot with a wrong or missing SHA-256"},
     {"spool-dir", kPath, "", "Directory with room for the values (default: $TMPDIR, or /var/tmp)"}}, run};
}
// clang-format on

}  // namespace quorate::ctl::restore_keys
