#include "tools/ctl/access/plan.h"

#include <array>

#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::access_control {
namespace {

// A role must not gain a right while a user holds it who is to lose it, and must have lost its surplus rights
// before a new user gets it. Within those rules, rights are given before others are taken.
enum StageName {
  kAddUsers,  // alone, because each costs etcd a password hash
  kAddRoles,
  kRevokeEarly,
  kWidenEarly,
  kGrantEarly,
  kRevokeRoles,
  kDeleteUsers,
  kWidenLate,
  kNarrow,
  kPermitAgain,
  kGrantLate,
  kDeleteRoles,
  kRevokeRoot,
  kRevokeOwnRoot,
  kStageCount
};

// Together with read permission on all keys, these roles get the hashes of all passwords. So a user loses
// them before it gains keys, and gains them after it has lost keys.
bool unlocks_snapshots(const std::string& role) {
  return role == "quorate:backup" || role == "quorate:standby";
}

template <typename Value>
const Value& value_or_empty(const std::map<std::string, Value>& map, const std::string& name) {
  static const Value empty;
  const auto found = map.find(name);
  return found == map.end() ? empty : found->second;
}

class Planner {
 public:
  Planner(const State& current, const State& target, const std::string& caller)
      : current_(current), target_(target), caller_(caller) {}

  std::vector<Stage> run() && {
    for (const auto& [user, roles] : current_.users) plan_losses(user, roles);
    for (const auto& [name, role] : target_.roles) plan_role(name, role);
    for (const auto& [user, roles] : target_.users) plan_gains(user, roles);
    for (const auto& [name, role] : current_.roles)
      if (!target_.roles.contains(name)) stages_[kDeleteRoles].push_back({Step::kDeleteRole, "", name});
    std::vector<Stage> plan;
    for (Stage& stage : stages_)
      if (!stage.empty()) plan.push_back(std::move(stage));
    return plan;
  }

 private:
  void plan_losses(const std::string& user, const std::set<std::string>& roles) {
    const bool is_deleted = !target_.users.contains(user);
    if (is_deleted) stages_[kDeleteUsers].push_back({Step::kDeleteUser, user});
    for (const std::string& role : roles) {
      if (value_or_empty(target_.users, user).contains(role)) continue;
      losing_holders_.insert(role);
      StageName stage = unlocks_snapshots(role) ? kRevokeEarly : kRevokeRoles;
      if (role == kRoot) stage = user != caller_ ? kRevokeRoot : kRevokeOwnRoot;
      if (!is_deleted) stages_[stage].push_back({Step::kRevokeRole, user, role});
    }
  }

  void plan_role(const std::string& name, const Role& wanted) {
    if (!current_.roles.contains(name)) stages_[kAddRoles].push_back({Step::kAddRole, "", name});
    const Role& old = value_or_empty(current_.roles, name);
    for (const auto& [range, allow] : wanted.permissions) {
      const Allow before = old.allowed(range);
      if (before != allow && (before & ~allow) == 0)
        stages_[losing_holders_.contains(name) ? kWidenLate : kWidenEarly].push_back(
            {Step::kPermit, "", name, range, allow});
    }
    for (const auto& [range, before] : old.permissions) {
      const Allow allow = wanted.allowed(range);
      if ((before & ~allow) == 0) continue;
      narrowed_.insert(name);
      // etcd replaces only the first permission that begins with a key, and would keep any other beside the
      // new one.
      const bool is_shared = old.shared_keys.contains(range.key) || wanted.shared_keys.contains(range.key);
      if (allow == kNothing || is_shared) stages_[kNarrow].push_back({Step::kForbid, "", name, range});
      if (allow != kNothing)
        stages_[is_shared ? kPermitAgain : kNarrow].push_back({Step::kPermit, "", name, range, allow});
    }
  }

  void plan_gains(const std::string& user, const std::set<std::string>& roles) {
    if (!current_.users.contains(user)) stages_[kAddUsers].push_back({Step::kAddUser, user});
    for (const std::string& role : roles) {
      if (!value_or_empty(current_.users, user).contains(role))
        stages_[narrowed_.contains(role) || unlocks_snapshots(role) ? kGrantLate : kGrantEarly].push_back(
            {Step::kGrantRole, user, role});
    }
  }

  const State &current_, &target_;
  const std::string& caller_;
  std::set<std::string> losing_holders_, narrowed_;  // names of roles
  std::array<Stage, kStageCount> stages_;
};

// A file from before a service was set up must not stop that service.
void check_pruning(const State& current, const State& file) {
  for (const auto& [user, roles] : current.users) {
    for (const std::string role : {kRoot, "quorate:backup", "quorate:standby"}) {
      if (!roles.contains(role)) continue;
      if (!file.users.contains(user))
        throw Failure(kError, join({"--prune would delete the user ", go_quote(user), ", who has the role ",
                                    role, "; add the user to the file, or first apply a file that lists the ",
                                    "user without that role"},
                                   ""));
      if (role != kRoot && !file.roles.contains(role))
        throw Failure(kError,
                      join({"--prune would delete the role ", role, ", which the user ", go_quote(user),
                            " has; add the role to the file, or first apply the ", "file without --prune"},
                           ""));
    }
  }
}

}  // namespace

State target_of(const State& current, State file, bool prunes) {
  if (prunes) {
    check_pruning(current, file);
  } else {
    file.roles.insert(current.roles.begin(), current.roles.end());
    file.users.insert(current.users.begin(), current.users.end());
  }
  return file;
}

std::vector<Stage> make_plan(const State& current, const State& target, const std::string& caller) {
  return Planner(current, target, caller).run();
}

size_t count_steps(const std::vector<Stage>& plan) {
  size_t count = 0;
  for (const Stage& stage : plan) count += stage.size();
  return count;
}

}  // namespace quorate::ctl::access_control
