#include "tools/ctl/access/commands.h"

#include <algorithm>
#include <filesystem>

#include "tools/ctl/access/cluster.h"
#include "tools/ctl/access/file.h"
#include "tools/ctl/access/plan_text.h"
#include "tools/ctl/keys/key_file.h"
#include "tools/ctl/restore_keys/plan.h"
#include "tools/ctl/snapshot_file.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::access_control {
namespace {

using restore_keys::count_of;

void require_text_output(const Context& context) {
  if (context.printer().format() != Printer::Format::kSimple)
    throw Failure(kUnsupported, "access prints only text; leave out --write-out");
}

Listing connect_and_list(const Context& context) {
  check(context.connection()->wait_connected(), kBadConnection);
  Listing listing = list_access(context);
  if (listing.is_auth_off)
    print_error("Warning: authentication is off, so every client may do everything; see `auth enable`\n");
  return listing;
}

std::string count_both(size_t users, size_t roles) {
  return count_of(users, "user") + " and " + count_of(roles, "role");
}

int run_export(const Arguments& arguments) {
  const Context context(arguments);
  require_text_output(context);
  const Listing listing = connect_and_list(context);
  const std::string text = format_state(listing.state), &path = arguments.text("output");
  const bool has_file = arguments.given("output") && path != "-";
  if (has_file) {
    std::error_code error;
    const std::string target = std::filesystem::canonical(path, error);  // keeps a link
    PartFile file(error ? path : target);
    file.append(text);
    file.commit();
  } else {
    print(text);
  }
  print_error("Exported " + count_both(listing.state.users.size(), listing.state.roles.size()) +
              (listing.revision ? " at auth revision " + std::to_string(*listing.revision) : "") +
              ", without root." + (has_file ? " The file is " + go_quote(path) + ".\n" : "\n"));
  return 0;
}

State read_operand(const Arguments& arguments) {
  try {
    return read_state_file(arguments.operands[0], arguments.boolean("prune"));
  } catch (const keys::InputError& error) {
    throw keys::invalid_file(arguments.operands[0], error);
  }
}

void check_unchanged(const Arguments& arguments, const Listing& listing, bool has_changes) {
  if (!arguments.given("unchanged-since")) return;
  if (!listing.revision)
    throw Failure(kUnsupported, "etcd 3.4 does not report its auth revision; leave out --unchanged-since");
  const auto expected = static_cast<uint64_t>(arguments.integer("unchanged-since"));
  const std::string now = std::to_string(*listing.revision);
  if (expected > *listing.revision)
    throw Failure(kError, "the cluster is only at auth revision " + now +
                              "; give --unchanged-since an auth revision of this cluster");
  if (expected < *listing.revision && has_changes)
    throw Failure(kError, "users or roles have changed since auth revision " + std::to_string(expected) +
                              ", so nothing was changed; check this plan, and use --unchanged-since=" + now);
}

int run_apply(const Arguments& arguments) {
  constexpr int kFoundDifference = 8;
  if (arguments.given("unchanged-since") && arguments.integer("unchanged-since") < 1)
    throw Failure(kBadArguments,
                  "--unchanged-since needs the auth revision that an export or a plan has printed");
  const Context context(arguments);  // a password comes before the file on standard input
  require_text_output(context);
  const State file = read_operand(arguments);
  const Listing listing = connect_and_list(context);
  const State target = target_of(listing.state, file, arguments.boolean("prune"));
  const std::vector<Stage> plan = make_plan(listing.state, target, context.connection()->options().user);

  print_changes(listing.state, target, restore_keys::list_limit(arguments));
  const size_t other_users = target.users.size() - file.users.size(),
               other_roles = target.roles.size() - file.roles.size();
  if (other_users + other_roles != 0)
    print("Keep " + count_both(other_users, other_roles) + " that the file lacks; --prune deletes them.\n");
  check_unchanged(arguments, listing, !plan.empty());
  if (plan.empty()) return print("There is nothing to change.\n"), 0;

  if (arguments.boolean("apply")) {
    const std::optional<uint64_t> revision = run_plan(context, listing, target, plan);
    print("Made " + count_of(count_steps(plan), "change") + "." +
          (revision ? " The auth revision is " + std::to_string(*revision) + ".\n" : "\n"));
    if (plan.front().front().kind == Step::kAddUser)
      print("A new user logs in with a certificate, or after `user passwd` has set a password.\n");
  } else {
    print("Nothing was changed. To apply this plan, add --apply" +
          (listing.revision ? " --unchanged-since=" + std::to_string(*listing.revision) : "") + "\n");
  }
  return arguments.boolean("exit-code") ? kFoundDifference : 0;
}

}  // namespace

// clang-format off
std::vector<Command> commands() {
  using enum FlagType;
  return {
    {"access", "", 0, 0, "Keep users and roles in a file"},
    {"access export", "", 0, 0, "Write all users and roles as YAML",
     "The result is sorted, and has no passwords. It leaves out the user root and the role root. Needs the role "
     "quorate:monitor or root.",
     "quoratectl access export --output=access.yaml",
     {{"output", kPath, "", "Replace this file atomically; only its owner can read it", 'o'}}, run_export},
    {"access apply", "FILE", 1, 1, "Make users and roles match a file",
     "Prints a plan, and changes nothing without --apply, which needs the role root. The FILE - is standard input.\n\n"
     "The changes are not one transaction. If they stop halfway, nobody has a right that neither the old state nor "
     "FILE gives, and another run completes them. The user root and the role root are never changed. A new user "
     "cannot log in with a password until `user passwd` sets one.",
     "quoratectl access apply access.yaml --prune --exit-code\n"
     "quoratectl access apply access.yaml --prune --apply --unchanged-since=57",
     {{"apply", kBool, "", "Make the changes"},
      {"prune", kBool, "", "Delete the users and roles that FILE lacks"},
      {"unchanged-since", kInt, "", "Change nothing if users or roles have changed after this auth revision"},
      {"exit-code", kBool, "", "Exit with 8 if the plan has something to change"},
      {"limit", kInt, "100", "Users and roles to list of each kind; 0 lists all"}}, run_apply}};
}
// clang-format on

}  // namespace quorate::ctl::access_control
