#include "tools/ctl/restore_keys/command.h"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "tools/ctl/restore_keys/plan.h"
#include "tools/ctl/restore_keys/quotas.h"
#include "tools/ctl/restore_keys/source.h"
#include "tools/ctl/snapshot_file.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::restore_keys {
namespace {

using std::to_string;

constexpr uint64_t kDefaultRequestBytes = 1536 << 10, kBytesPerPart = 512 << 10;
constexpr uint64_t kMaxKeysPerPart = kBytesPerPart / 32;  // a key counts as more than 32 bytes
// Of one transaction, for this program's memory.
constexpr uint64_t kMaxRequestBytes = 32 << 20, kMaxKeys = 100'000;
constexpr char kInParts[] =
    "--in-parts writes several, and clients see the states in between; first stop whatever reacts to these "
    "keys, such as Kubernetes' controllers";

std::string count_of(uint64_t count, const std::string& noun) {
  return to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

void print_list(const std::string& before, KeyList list, const std::string& after) {
  if (list.count == 0) return;
  std::ranges::sort(list.keys);
  std::string text = before + " " + count_of(list.count, "key") + after + ":\n";
  for (const std::string& key : list.keys) text.append("  ").append(go_quote(key)).append("\n");
  if (list.count > list.keys.size())
    text += "  and " + to_string(list.count - list.keys.size()) + " more (--limit=0 lists all)\n";
  print(text);
}

void print_plan(const Plan& plan) {
  print_list("Restore", plan.list(Plan::kRestore), "");
  print_list("Overwrite", plan.list(Plan::kOverwrite), "");
  print_list("Keep", plan.list(Plan::kKeepChanged), " with a newer value (see --overwrite)");
  print_list("Skip", plan.list(Plan::kSkipLeased), " with a lease");
  if (const uint64_t same = plan.list(Plan::kUnchanged).count; same != 0)
    print("Unchanged: " + count_of(same, "key") + "\n");
  for (const std::string& warning : plan.warnings()) print_error("Warning: " + warning + "\n");
}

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
  plan.flush();
  if (unmatched.empty()) return;
  throw Failure(kError, "no key matches " + go_quote(unmatched[0].text()) +
                            (arguments.given("from") ? " in the file" : " at that revision") +
                            "; check the moment, and end a prefix with ** inside quotes");
}

class Writer {
 public:
  Writer(Cluster& cluster, Plan& plan, bool in_parts, size_t limit)
      : cluster_(cluster), plan_(plan), in_parts_(in_parts), limit_(limit) {}

  int run() {
    if (!in_parts_ && (plan_.request_bytes() > kMaxRequestBytes || plan_.writes() > kMaxKeys))
      throw too_large();
    if (in_parts_) rehearse_parts();
    const SignalHandler signals([](int) {
      print_error("\nError: interrupted; run the command again to write what is missing\n");
      _exit(kInterrupted);
    });
    try {
      for (ProgressBar bar("Writing"); done_ < plan_.writes(); bar.set(done_, plan_.writes()))
        write(plan_.take(in_parts_ ? kBytesPerPart : UINT64_MAX));
    } catch (const Failure&) {
      if (done_ != 0) report("Run the command again for the rest.\n");
      throw;
    }
    report("");
    return conflicts_.count == 0 ? 0 : kError;
  }

 private:
  Failure too_large() const {
    return {kError, count_of(plan_.writes(), "key") + " (" + format_bytes(plan_.request_bytes()) +
                        ") do not fit into one transaction, and nothing was written. " + kInParts};
  }

  static Failure too_large(const KeyValue& kv) {
    return {kError, go_quote(kv.key()) + " is too large for the cluster; raise its --max-request-bytes"};
  }

  // Otherwise a key that is too large, or that the user may not write, would stop the run halfway.
  void rehearse_parts() const {
    constexpr size_t kKeysPerRehearsal = 512;
    const bool checks_permissions = cluster_.may_check_permissions();
    const auto size_of = [](const KeyValue& kv) { return 2 * kv.key().size() + kv.value().size(); };
    KeyValue largest;
    std::vector<KeyValue> names;
    plan_.for_each_write([&](const KeyValue& kv) {
      if (size_of(kv) > size_of(largest)) largest = kv;
      if (checks_permissions) names.emplace_back().set_key(kv.key());
      if (names.size() == kKeysPerRehearsal) rehearse(std::exchange(names, {}));
    });
    rehearse(names);
    rehearse({&largest, 1});
  }

  void rehearse(std::span<const KeyValue> keys) const {
    if (keys.empty() || cluster_.rehearse({keys.begin(), keys.end()})) return;
    if (keys.size() == 1) throw too_large(keys[0]);
    rehearse(keys.first(keys.size() / 2));
    rehearse(keys.subspan(keys.size() / 2));
  }

  void write(std::span<const KeyValue> keys) {
    if (const std::optional<Cluster::Written> written = cluster_.write(keys)) {
      ++transactions_;
      done_ += keys.size();
      revision_ = written->revision;
      for (const std::string& key : written->conflicts) conflicts_.add(key, limit_);
      return;
    }
    if (keys.size() == 1) throw too_large(keys[0]);
    if (!in_parts_) throw too_large();
    write(keys.first(keys.size() / 2));
    write(keys.subspan(keys.size() / 2));
  }

  void report(const std::string& advice) const {
    print_list("Conflict: left", conflicts_, " that another client has changed meanwhile");
    print("Wrote " + count_of(done_ - conflicts_.count, "key") + " in " +
          count_of(transactions_, "transaction") + ", up to revision " + to_string(revision_) + ".\n" +
          advice);
  }

  Cluster& cluster_;
  Plan& plan_;
  const bool in_parts_;
  const size_t limit_;
  uint64_t done_ = 0, transactions_ = 0;
  int64_t revision_ = 0;
  KeyList conflicts_;
};

int run(const Arguments& arguments) {
  if (arguments.given("from") ? arguments.given("revision") || arguments.text("from").empty()
                              : arguments.integer("revision") < 1)
    throw Failure(kBadArguments, "give either --revision N, with N above 0, or --from FILE");
  const std::vector<Pattern> patterns(arguments.operands.begin(), arguments.operands.end());
  const size_t limit = arguments.integer("limit") > 0 ? arguments.integer("limit") : SIZE_MAX;
  const Context context(arguments);
  if (context.printer().format() != Printer::Format::kSimple)
    throw Failure(kUnsupported, "restore-keys prints only text; leave out --write-out");
  check(context.connection()->wait_connected(), kBadConnection);
  signal(SIGXFSZ, SIG_IGN);  // so that the write fails with a message
  Cluster cluster(context);
  Plan plan(cluster,
            new_spool_file(arguments.given("spool-dir")
                               ? std::filesystem::absolute(arguments.text("spool-dir")).string()
                               : default_spool_directory()),
            arguments.boolean("overwrite"), limit);
  make_plan(arguments, patterns, cluster, plan);
  print_plan(plan);
  if (plan.writes() == 0) return print("There is nothing to write.\n"), 0;
  check_quotas(context, plan, arguments.boolean("in-parts") ? kMaxKeysPerPart : kMaxKeys);
  if (arguments.boolean("apply")) return Writer(cluster, plan, arguments.boolean("in-parts"), limit).run();
  if (plan.request_bytes() > kDefaultRequestBytes && !arguments.boolean("in-parts"))
    print("With " + format_bytes(plan.request_bytes()) + ", this may be too much for one transaction. " +
          kInParts + ".\n");
  print("Nothing was written. Add --apply to write.\n");
  return 0;
}

}  // namespace

// clang-format off
Command command() {
  using enum FlagType;
  return {"restore-keys", "PATTERN...", 1, kAnyNumber, "Put deleted or changed keys back into a running cluster",
    "Prints a plan, and writes only with --apply, in one transaction. In a PATTERN, * matches within one level, ** "
    "matches across levels, \\xNN is a byte and \\* a star.\n\n"
    "Nothing is deleted. Keys with a lease, v2 keys, users and roles are not restored. A key that another client "
    "changes meanwhile is left as it is, and the exit code is then 1. It is safe to run the command again. The server "
    "may be Quorate or etcd.",
    "quoratectl restore-keys '/app/**' --revision=41899\n"
    "quoratectl restore-keys '/registry/**/shop/*' /registry/namespaces/shop --from=restored.db --apply",
    {{"revision", kInt, "", "Take the keys from this revision of the cluster's history"},
     {"from", kPath, "", "Take the keys from this snapshot"},
     {"apply", kBool, "", "Write the keys"},
     {"overwrite", kBool, "", "Also reset keys that exist with another value"},
     {"in-parts", kBool, "", "Write several transactions, for more than fits into one"},
     {"limit", kInt, "100", "Keys to list of each kind; 0 lists all"},
     {"skip-hash-check", kBool, "", "Accept a snapshot with a wrong or missing SHA-256"},
     {"spool-dir", kPath, "", "Directory with room for the values (default: $TMPDIR, or /var/tmp)"}}, run};
}
// clang-format on

}  // namespace quorate::ctl::restore_keys
