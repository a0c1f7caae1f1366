// Load on authentication. The bystander is then a user with one role.
#include "system/bystander/disturbances.h"

namespace quorate::test::bystander {
namespace {

void put_with_many_roles(Scenario& s) {
  const Client root = s.connect();
  const int roles = s.size(100, 1000);
  root.add_user("many");
  in_parallel(10, roles, [&](int i) { root.add_role(numbered("role", i), numbered("roles/", i)); });
  // Last, because on etcd each change takes longer the more roles a user has.
  in_parallel(10, roles, [&](int i) { root.grant_role("many", numbered("role", i)); });
  require(root.call(&Auth::UserGet, field("name", "many")).roles_size() == roles, "the user lacks roles");
  s.repeat("put with many roles", {.threads = s.size(4, 64), .pause = s.pause(20, 0), .min_steps = roles},
           [client = root.logged_in("many"), roles](int64_t step) {
             client.put(numbered("roles/", step % roles));
           });
}

void flood_logins(Scenario& s) {
  const Client root = s.connect();
  root.add_user("visitor");
  const int threads = s.size(4, 50);
  s.repeat("login", {.threads = threads, .pause = s.pause(700, 0), .min_steps = threads}, [root](int64_t) {
    require(!root.logged_in("visitor").token.empty(), "a login returned no token");
  });
}

void change_users_and_roles(Scenario& s) {
  s.repeat("change users", {.pause = s.pause(50, 0), .min_steps = 3}, [root = s.connect()](int64_t step) {
    const std::string name = numbered("temporary", step);
    root.add_user(name);
    root.add_role(name, name);
    root.grant_role(name, name);
    root.logged_in(name).put(name);
    root.call(&Auth::RoleDelete, field("role", name));
    root.call(&Auth::UserDelete, field("name", name));
  });
}

}  // namespace

Disturbances auth_disturbances() {
  return {
      {.name = "many_roles",
       .description = "64 writers as a user with 1,000 roles",
       .prepare = put_with_many_roles,
       .with_auth = true},
      {.name = "login_flood",
       .description = "50 logins at a time",
       .prepare = flood_logins,
       .with_auth = true,
       .configure = [](Server& member) { member.setup().flags.emplace_back("--bcrypt-cost=10"); }},
      {.name = "user_changes",
       .description = "Users and roles are added and deleted",
       .prepare = change_users_and_roles,
       .with_auth = true},
  };
}

}  // namespace quorate::test::bystander
