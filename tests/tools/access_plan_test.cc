// The plans of `quoratectl access apply`, run against a model of the server.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>

#include "support/dice.h"
#include "tools/ctl/access/plan.h"
#include "tools/ctl/command.h"

namespace quorate::ctl::access_control {
namespace {

using Rights = std::set<std::string>;

// Holds users and roles as a server does. A step must succeed, and change something.
class AuthModel {
 public:
  explicit AuthModel(bool is_etcd) : is_etcd_(is_etcd) {}

  void run(const Step& step) {
    ASSERT_NE(step.user, kRoot);
    if (step.kind == Step::kAddUser) {
      ASSERT_TRUE(users_.try_emplace(step.user).second);
    } else if (step.kind == Step::kDeleteUser) {
      ASSERT_EQ(users_.erase(step.user), 1u);
    } else if (step.kind == Step::kGrantRole) {
      ASSERT_TRUE(step.role == kRoot || roles_.contains(step.role));
      ASSERT_TRUE(users_.at(step.user).insert(step.role).second);
    } else if (step.kind == Step::kRevokeRole) {
      ASSERT_EQ(users_.at(step.user).erase(step.role), 1u);
    } else {
      change_role(step);
    }
  }
  // As in data that comes from etcd.
  void repeat(const std::string& role, const Range& range, Allow allow) {
    roles_[role].emplace_back(range, allow);
  }

  State state() const {
    State state{{}, users_};
    for (const auto& [name, permissions] : roles_) {
      Role& role = state.roles[name];
      for (const auto& [range, allow] : permissions) role.add(range, allow);
    }
    return state;
  }

 private:
  using Permission = std::pair<Range, Allow>;

  void change_role(const Step& step) {
    ASSERT_NE(step.role, kRoot);
    if (step.kind == Step::kAddRole) {
      ASSERT_TRUE(roles_.try_emplace(step.role).second);
    } else if (step.kind == Step::kDeleteRole) {
      ASSERT_EQ(roles_.erase(step.role), 1u);
      for (auto& [name, roles] : users_) roles.erase(step.role);
    } else if (step.kind == Step::kForbid) {
      const auto is_named = [&](const Permission& one) { return one.first == step.range; };
      ASSERT_NE(std::erase_if(roles_.at(step.role), is_named), 0u);
    } else {
      std::vector<Permission>& all = roles_.at(step.role);
      const auto found = std::find_if(all.begin(), all.end(), [&](const Permission& one) {
        return is_etcd_ ? one.first.key == step.range.key : one.first == step.range;
      });
      if (found != all.end() && found->first == step.range)
        found->second = step.allow;
      else
        all.emplace_back(step.range, step.allow);
    }
  }

  bool is_etcd_;
  std::map<std::string, std::vector<Permission>> roles_;
  std::map<std::string, std::set<std::string>> users_;
};

// What each user may do, and each external user who has one role as a group.
Rights rights_of(const State& state) {
  std::map<std::string, std::set<std::string>> holders = state.users;
  for (const auto& [name, role] : state.roles) holders["group " + name] = {name};
  Rights rights;
  for (const auto& [user, roles] : holders) {
    const auto add = [&, name = user](const std::string& right) {
      rights.insert((name + ": ").append(right));
    };
    for (const std::string& role : roles) {
      if (role == kRoot || role.starts_with("quorate:")) add(role);
      if (role == kRoot) continue;
      for (const auto& [range, allow] : state.roles.at(role).permissions) {
        for (const std::string key : {"a", "a1", "b", "c", "d"}) {
          if (range.end.empty() ? key != range.key : key < range.key || key >= range.end) continue;
          if ((allow & kRead) != 0) add("read " + key);
          if ((allow & kWrite) != 0) add("write " + key);
        }
      }
    }
  }
  return rights;
}

State random_access(test::Dice& dice) {
  const Range ranges[] = {{"a", ""}, {"a", "b"}, {"a", "d"}, {"b", "d"}, {"c", ""}, {"d", ""}};
  State state;
  for (const char* name : {"r1", "r2", "r3", "quorate:monitor"}) {
    if (dice.below(5) == 0) continue;
    Role& role = state.roles[name];
    for (const Range& range : ranges)
      if (dice.below(3) == 0) role.add(range, static_cast<Allow>(dice.between(1, 3)));
  }
  for (const char* name : {"u1", "u2", "u3"}) {
    if (dice.below(5) == 0) continue;
    std::set<std::string>& held = state.users[name];
    if (dice.below(12) == 0) held.insert(kRoot);
    for (const auto& [role, permissions] : state.roles)
      if (dice.below(2) == 0) held.insert(role);
  }
  return state;
}

std::vector<Step> shuffled_steps(std::vector<Stage> plan, test::Dice& dice) {
  std::vector<Step> steps;
  for (Stage& stage : plan) {
    for (size_t i = stage.size(); i > 1; --i) std::swap(stage[i - 1], stage[dice.below(i)]);
    steps.insert(steps.end(), stage.begin(), stage.end());
  }
  return steps;
}

AuthModel random_model(test::Dice& dice) {
  AuthModel model(dice.below(2) == 0);
  const State state = random_access(dice);
  for (const Step& step : shuffled_steps(make_plan({}, state, ""), dice)) model.run(step);
  for (const auto& [name, role] : state.roles) {
    for (const auto& [range, allow] : role.permissions)
      if (dice.below(8) == 0) model.repeat(name, range, static_cast<Allow>(dice.between(1, 3)));
  }
  return model;
}

State without_shared_keys(State state) {
  for (auto& [name, role] : state.roles) role.shared_keys.clear();
  return state;
}

// Stops the plan after each of its steps, and lets a second plan finish from there.
void check_every_stop(AuthModel model, const State& file, bool prunes, test::Dice& dice) {
  const State before = model.state(), target = target_of(before, file, prunes);
  Rights allowed = rights_of(before);
  allowed.merge(rights_of(target));
  const auto run = [&](AuthModel& server, const Step& step) {
    server.run(step);
    for (const std::string& right : rights_of(server.state())) EXPECT_TRUE(allowed.contains(right)) << right;
  };
  for (const Step& step : shuffled_steps(make_plan(before, target, "u1"), dice)) {
    run(model, step);
    AuthModel rerun = model;
    const State stopped = model.state();
    for (const Step& next : shuffled_steps(make_plan(stopped, target_of(stopped, file, prunes), "u1"), dice))
      dice.below(8) == 0 ? run(rerun, next) : rerun.run(next);
    EXPECT_TRUE(without_shared_keys(rerun.state()) == without_shared_keys(target));
  }
  EXPECT_TRUE(without_shared_keys(model.state()) == without_shared_keys(target));
  EXPECT_EQ(count_steps(make_plan(model.state(), target, "")), 0u);
}

TEST(AccessPlan, GivesNoRightThatNeitherStateGivesAndCanBeResumedAfterAnyStep) {
  const char* const given = getenv("QUORATE_SEED");
  const uint64_t first = given != nullptr ? std::stoull(given) : 1;
  const uint64_t seeds = getenv("QUORATE_SOAK") != nullptr ? 20'000 : 300;
  for (uint64_t seed = first; seed < first + seeds && !HasFailure(); ++seed) {
    SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
    test::Dice dice(seed);
    const AuthModel model = random_model(dice);
    const State current = model.state(), file = random_access(dice);
    const bool deletes_root_holder = std::any_of(
        current.users.begin(), current.users.end(),
        [&](const auto& user) { return user.second.contains(kRoot) && !file.users.contains(user.first); });
    const bool prunes = dice.below(2) == 0;
    if (prunes && deletes_root_holder)
      EXPECT_THROW(target_of(current, file, true), Failure);
    else
      check_every_stop(model, file, prunes, dice);
  }
}

Role role_with(const Range& range, Allow allow) {
  Role role;
  role.add(range, allow);
  return role;
}

TEST(AccessPlan, KeepsARightThatMovesToAnotherRoleOrRange) {
  const State before{{{"old", role_with({"a", ""}, kRead)}, {"own", role_with({"c", ""}, kReadWrite)}},
                     {{"u", {"old", "own"}}}};
  const State after{{{"new", role_with({"a", "b"}, kRead)}, {"own", role_with({"b", "d"}, kRead)}},
                    {{"u", {"new", "own"}}}};
  AuthModel model(true);
  test::Dice dice(1);
  for (const Step& step : shuffled_steps(make_plan({}, before, ""), dice)) model.run(step);
  for (const Step& step : shuffled_steps(make_plan(before, after, ""), dice)) {
    model.run(step);
    EXPECT_TRUE(rights_of(model.state()).contains("u: read a"));
    EXPECT_TRUE(rights_of(model.state()).contains("u: read c"));
  }
}

TEST(AccessPlan, NeverJoinsARoleForSnapshotsWithTheKeysOfTheOtherState) {
  const std::map<std::string, Role> roles = {{"quorate:backup", {}}, {"all", role_with({"a", "z"}, kRead)}};
  const State saver{roles, {{"u", {"quorate:backup"}}}}, reader{roles, {{"u", {"all"}}}};
  for (const auto& plan : {make_plan(saver, reader, ""), make_plan(reader, saver, "")}) {
    ASSERT_EQ(plan.size(), 2u);
    EXPECT_EQ(plan[0].at(0).kind, Step::kRevokeRole);
  }
}

TEST(AccessPlan, TakesTheCallersRootLast) {
  const State before{{{"old", {}}}, {{"a", {kRoot}}, {"b", {kRoot, "old"}}, {"c", {kRoot}}}};
  const std::vector<Stage> plan = make_plan(before, {{}, {{"a", {}}, {"b", {}}, {"c", {}}}}, "b");
  ASSERT_EQ(plan.back().size(), 1u);
  EXPECT_EQ(plan.back()[0].user + " " + plan.back()[0].role, "b root");
}

TEST(AccessPlan, PrunesNoServiceThatTheFileDoesNotKnow) {
  for (const std::string role : {"quorate:backup", "quorate:standby"}) {
    const State current{{{role, {}}}, {{"service", {role}}}};
    EXPECT_THROW(target_of(current, {current.roles, {}}, true), Failure);
    EXPECT_THROW(target_of(current, {{}, {{"service", {}}}}, true), Failure);
    const State revoked = target_of(current, {current.roles, {{"service", {}}}}, true);
    EXPECT_TRUE(target_of(revoked, {}, true) == State());
  }
}

}  // namespace
}  // namespace quorate::ctl::access_control
