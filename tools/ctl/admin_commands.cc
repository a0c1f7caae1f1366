// Members, endpoints, maintenance, users and roles.
#include <functional>
#include <future>
#include <set>

#include "api/ids.h"
#include "client/internal/reason.h"
#include "libs/settings/config_urls.h"
#include "tools/ctl/context.h"
#include "tools/ctl/long_call.h"
#include "tools/ctl/member_names.h"
#include "tools/ctl/members/initial_cluster.h"
#include "tools/ctl/members/replace.h"
#include "tools/ctl/private_files.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl {
namespace {

using Clock = std::chrono::steady_clock;

std::vector<std::string> peer_urls(const Arguments& arguments) {
  std::vector<std::string> urls = arguments.list("peer-urls");
  if (urls.empty())
    throw Failure(kBadArguments, "--peer-urls is required, such as --peer-urls=http://10.0.0.4:2380");
  for (const std::string& url : urls) {
    const size_t scheme = url.find("://");
    if (scheme == url.npos || (url.starts_with("http") && url.rfind(':') == scheme))
      throw Failure(kError,
                    join({"the peer URL", go_quote(url), "is not of the form http://HOST:PORT"}, " "));
  }
  return urls;
}

// "Member ID removed from cluster ID"
std::string member_line(uint64_t member, const std::string& change, const pb::ResponseHeader& header) {
  return "Member " + hex(member, 16, ' ') + " " + change + " cluster " + hex(header.cluster_id(), 16, ' ');
}

template <typename Response, typename Request>
int change_member(const Arguments& arguments, std::string_view method, Request request,
                  const std::string& change) {
  const Context context(arguments);
  request.set_id(resolve_member(context, arguments.operands[0]));
  const auto response = context.call<Response>(method, request);
  context.printer().member_change(response, member_line(request.id(), change, response.header()));
  return 0;
}

// Calls `ask` for all endpoints at once, so that dead ones cost one timeout together.
template <typename Ask>
auto ask_all(const std::vector<std::string>& endpoints, const Ask& ask) {
  std::vector<std::future<decltype(ask(""))>> futures;
  futures.reserve(endpoints.size());
  for (const std::string& endpoint : endpoints)
    futures.push_back(std::async(std::launch::async, ask, endpoint));
  return futures;
}

// Reports the endpoints that fail, and leaves the last error in `failed`.
template <typename Response>
std::vector<FromEndpoint<Response>> collect(
    const Context& context, const std::vector<std::string>& endpoints,
    const std::function<client::Status(const Context&, Response&)>& call, const std::string& what,
    client::Status* failed) {
  auto futures = ask_all(endpoints, [&](const std::string& endpoint) {
    std::pair<client::Status, Response> outcome;
    outcome.first = call(context.at(endpoint), outcome.second);
    return outcome;
  });
  std::vector<FromEndpoint<Response>> results;
  for (size_t i = 0; i < futures.size(); ++i) {
    const auto [status, response] = futures[i].get();
    check_login(status);
    if (status.ok()) {
      results.push_back({endpoints[i], response});
    } else {
      *failed = status;
      print_error(join(
          {"Failed to get the ", what, " of endpoint ", endpoints[i], " (", describe(status), ")\n"}, ""));
    }
  }
  return results;
}

Health health_of(const Context& context) {
  pb::RangeRequest request;
  request.set_key("health");
  pb::RangeResponse range;
  const Clock::time_point start = Clock::now();
  const client::Status status = context.try_call("KV/Range", request, range);
  Health health{context.endpoints()[0], format_duration(Clock::now() - start), ""};
  pb::AlarmResponse alarms;
  // A member that denies the read has responded to it.
  if (!status.ok() && status.code != client::Code::kPermissionDenied) {
    health.error = describe(status);
  } else if (!context.try_call("Maintenance/Alarm", pb::AlarmRequest(), alarms).ok()) {
    health.error = "Unable to fetch the alarm list";
  } else if (!alarms.alarms().empty()) {
    health.error = "Active Alarm(s): ";
    for (const pb::AlarmMember& alarm : alarms.alarms())
      health.error.append(AlarmType_Name(alarm.alarm())).append(" ");
  }
  return health;
}

template <typename Response>
int confirm(const Context& context, std::string_view method, const Message& request,
            const std::string& text) {
  context.printer().confirmation(context.call<Response>(method, request), text);
  return 0;
}

std::string new_password(const Arguments& arguments, const std::string& user) {
  if (!arguments.boolean("interactive")) return std::string(trimmed(read_line().value_or("")));
  std::string password = read_password("Password of " + user + ": ");
  if (password.empty()) throw Failure(kBadArguments, "the password is empty");
  if (read_password("Repeat the password of " + user + ": ") != password)
    throw Failure(kBadArguments, "the two passwords differ");
  return password;
}

client::KeyRange permission_range(const Arguments& arguments, size_t first) {
  client::KeyRange keys = key_range(arguments, first);
  if (keys.key.empty()) keys.key = kNoEnd;  // the lowest key
  return keys;
}

pb::AuthRoleGetResponse get_role(const Context& context, const std::string& name) {
  pb::AuthRoleGetRequest request;
  request.set_role(name);
  return context.call<pb::AuthRoleGetResponse>("Auth/RoleGet", request);
}

}  // namespace

// ---- Members

int member_add(const Arguments& arguments) {
  const std::string& name = arguments.operands[0];
  members::check_name(name);
  pb::MemberAddRequest request;
  for (const std::string& url : peer_urls(arguments)) request.add_peerurls(url);
  request.set_islearner(arguments.boolean("learner"));
  const Context context(arguments);
  const auto response = context.call<pb::MemberAddResponse>("Cluster/MemberAdd", request);
  const pb::Member& added = response.member();
  context.printer().member_change(
      response,
      member_line(added.id(), added.islearner() ? "added as learner to" : "added to", response.header()) +
          "\n\n" + members::join_settings(response.members(), added.id(), name, arguments.text("peer-urls")));
  return 0;
}

int member_remove(const Arguments& arguments) {
  return change_member<pb::MemberRemoveResponse>(arguments, "Cluster/MemberRemove", pb::MemberRemoveRequest(),
                                                 "removed from");
}

int member_update(const Arguments& arguments) {
  pb::MemberUpdateRequest request;
  for (const std::string& url : peer_urls(arguments)) request.add_peerurls(url);
  return change_member<pb::MemberUpdateResponse>(arguments, "Cluster/MemberUpdate", request, "updated in");
}

int member_promote(const Arguments& arguments) {
  if (!arguments.boolean("wait"))
    return change_member<pb::MemberPromoteResponse>(arguments, "Cluster/MemberPromote",
                                                    pb::MemberPromoteRequest(), "promoted in");
  const Context context(arguments);
  uint64_t id = 0;
  const pb::MemberListResponse list = members::promote_when_ready(context, arguments.operands[0], &id);
  context.printer().member_change(list, member_line(id, "promoted in", list.header()));
  return 0;
}

int member_replace(const Arguments& arguments) {
  const std::vector<std::string> urls =
      arguments.given("peer-urls") ? peer_urls(arguments) : std::vector<std::string>();
  // The server would refuse them only after the removal.
  if (std::vector<host::Url> parsed; !urls.empty()) {
    if (const plugin::Status status = host::parse_urls(join(urls, ","), &parsed); !status.ok())
      throw Failure(kBadArguments, std::string("--peer-urls: ") + status.text());
  }
  members::replace(Context(arguments), arguments.operands[0],
                   {urls, arguments.boolean("force"), !arguments.boolean("no-wait")});
  return 0;
}

int member_list(const Arguments& arguments) {
  pb::MemberListRequest request;
  request.set_linearizable(choose("--consistency", arguments.text("consistency"), {"l", "s"}) == 0);
  const Context context(arguments);
  context.printer().members(context.call<pb::MemberListResponse>("Cluster/MemberList", request));
  return 0;
}

// ---- Endpoints and maintenance

int endpoint_health(const Arguments& arguments) {
  const Context context(arguments);
  auto futures = ask_all(context.endpoints_or_cluster(arguments),
                         [&](const std::string& endpoint) { return health_of(context.at(endpoint)); });
  std::vector<Health> results;
  bool healthy = true;
  for (auto& future : futures) healthy &= results.emplace_back(future.get()).error.empty();
  context.printer().health(results);
  if (!healthy) throw Failure(kError, "unhealthy cluster");
  return 0;
}

int endpoint_status(const Arguments& arguments) {
  const Context context(arguments);
  client::Status failed;
  const auto call = [](const Context& member, pb::StatusResponse& response) {
    return member.try_call("Maintenance/Status", pb::StatusRequest(), response);
  };
  context.printer().status(
      collect<pb::StatusResponse>(context, context.endpoints_or_cluster(arguments), call, "status", &failed));
  return failed.ok() ? 0 : kError;
}

int endpoint_hashkv(const Arguments& arguments) {
  pb::HashKVRequest request;
  request.set_revision(arguments.integer("rev"));
  const Context context(arguments);
  client::Status failed;
  const auto call = [&](const Context& member, pb::HashKVResponse& response) {
    return call_while_alive(member, arguments, "Maintenance/HashKV", request, response);
  };
  context.printer().hashes(
      collect<pb::HashKVResponse>(context, context.endpoints_or_cluster(arguments), call, "hash", &failed));
  check(failed);
  return 0;
}

int alarm_list(const Arguments& arguments) {
  const Context context(arguments);
  context.printer().alarms(context.call<pb::AlarmResponse>("Maintenance/Alarm", pb::AlarmRequest()));
  return 0;
}

int alarm_disarm(const Arguments& arguments) {
  const Context context(arguments);
  // Only a list of the CORRUPT alarms has a seal. That goes last, because the new primary seals a source that
  // has only its fence.
  const auto active = context.call<pb::AlarmResponse>("Maintenance/Alarm", pb::AlarmRequest());
  const auto is_seal = [](const pb::AlarmMember& alarm) {
    return alarm.alarm() == pb::CORRUPT && alarm.memberid() == api::kSealId;
  };
  pb::AlarmRequest request;
  request.set_alarm(pb::CORRUPT);
  const auto corrupt = context.call<pb::AlarmResponse>("Maintenance/Alarm", request);
  std::vector<pb::AlarmMember> alarms;
  std::ranges::remove_copy_if(active.alarms(), std::back_inserter(alarms), is_seal);
  std::ranges::copy_if(corrupt.alarms(), std::back_inserter(alarms), is_seal);

  std::set<uint64_t> members = {0};
  if (!corrupt.alarms().empty()) {
    const auto list = context.call<pb::MemberListResponse>("Cluster/MemberList", pb::MemberListRequest());
    for (const pb::Member& member : list.members()) members.insert(member.id());
  }
  pb::AlarmResponse disarmed;
  std::vector<std::string> fences;
  for (const pb::AlarmMember& alarm : alarms) {
    if (!arguments.boolean("fence") && alarm.alarm() == pb::CORRUPT && !members.contains(alarm.memberid())) {
      fences.push_back(hex(alarm.memberid()));
      continue;
    }
    request.set_action(pb::AlarmRequest::DEACTIVATE);
    request.set_memberid(alarm.memberid());
    request.set_alarm(alarm.alarm());
    disarmed.mutable_alarms()->MergeFrom(
        context.call<pb::AlarmResponse>("Maintenance/Alarm", request).alarms());
  }
  context.printer().alarms(disarmed);
  if (fences.empty()) return 0;
  throw Failure(
      kError, "the alarm CORRUPT stays for " + join(fences, " and ") +
                  ". No member has such an ID, so a standby has fenced this cluster, and may be the primary "
                  "now. If no standby has taken over, or the alarm is that of a removed member, add --fence");
}

int defrag(const Arguments& arguments) {
  if (arguments.given("data-dir")) return defrag_offline(arguments);
  if (std::string_view(program_invocation_short_name).starts_with("etcdutl"))
    throw Failure(kError, "etcdutl defrag needs --data-dir; for a running member, use etcdctl defrag");
  const Context context(arguments);
  int exit_code = 0;
  // One after the other: a member may serve slowly meanwhile.
  for (const std::string& endpoint : context.endpoints_or_cluster(arguments)) {
    std::optional<ProgressBar> bar(std::in_place, "Defragmenting " + endpoint);
    const Clock::time_point start = Clock::now();
    pb::DefragmentResponse response;
    const client::Status status = call_while_alive(context.at(endpoint), arguments, "Maintenance/Defragment",
                                                   pb::DefragmentRequest(), response);
    const std::string member =
        join({" etcd member[", endpoint, "]. took ", format_duration(Clock::now() - start)}, "");
    bar.reset();
    check_login(status);
    if (status.ok()) {
      print(join({"Finished defragmenting", member, "\n"}, ""));
    } else {
      print_error(join({"Failed to defragment", member, ". (", describe(status), ")\n"}, ""));
      exit_code = kError;
    }
  }
  return exit_code;
}

int move_leader(const Arguments& arguments) {
  const Context context(arguments);
  pb::MoveLeaderRequest request;
  request.set_targetid(resolve_member(context, arguments.operands[0]));
  client::Status failed;
  for (const std::string& endpoint : context.endpoints()) {
    pb::StatusResponse member;
    const Context single = context.at(endpoint);
    const client::Status status = single.try_call("Maintenance/Status", pb::StatusRequest(), member);
    if (!status.ok()) failed = status;
    if (!status.ok() || member.leader() != member.header().member_id()) continue;
    std::string text =
        join({"Leadership transferred from", hex(member.leader()), "to", hex(request.targetid())}, " ");
    // A script that gives an ID sees etcdctl's words.
    if (member.leader() == request.targetid() &&
        (terminal_lines() != 0 || to_uint(arguments.operands[0], 16) != member.leader()))
      text = "Member " + hex(member.leader()) + " is the leader already";
    context.printer().text(single.call<pb::MoveLeaderResponse>("Maintenance/MoveLeader", request), text);
    return 0;
  }
  check(failed);
  throw Failure(kBadArguments, "none of the endpoints " + join(context.endpoints(), ", ") +
                                   " is the leader; \"endpoint status --cluster\" shows which is");
}

int downgrade(const Arguments& arguments) {
  const std::string action(last_word(*arguments.command));
  pb::DowngradeRequest request;
  request.set_action(static_cast<pb::DowngradeRequest::DowngradeAction>(
      choose("the action", action, {"validate", "enable", "cancel"})));
  if (!arguments.operands.empty()) request.set_version(arguments.operands[0]);
  const Context context(arguments);
  const auto response = context.call<pb::DowngradeResponse>("Maintenance/Downgrade", request);
  context.printer().text(response, "Downgrade " + action + " success, cluster version " + response.version());
  return 0;
}

// ---- Authentication

int auth_enable(const Arguments& arguments) {
  const Context context(arguments);
  pb::AuthEnableResponse response;
  client::Status status = context.try_call("Auth/AuthEnable", pb::AuthEnableRequest(), response);
  if (client::reason_of(status) == client::Reason::kRootLacksRole) {
    pb::AuthRoleAddRequest role;
    role.set_name("root");
    pb::AuthRoleAddResponse added;
    status = context.try_call("Auth/RoleAdd", role, added);
    if (client::reason_of(status) != client::Reason::kRoleExists) check(status);
    pb::AuthUserGrantRoleRequest grant;
    grant.set_user("root");
    grant.set_role("root");
    context.call<pb::AuthUserGrantRoleResponse>("Auth/UserGrantRole", grant);
    status = context.try_call("Auth/AuthEnable", pb::AuthEnableRequest(), response);
  }
  check(status);
  print("Authentication Enabled\n");
  return 0;
}

int auth_disable(const Arguments& arguments) {
  Context(arguments).call<pb::AuthDisableResponse>("Auth/AuthDisable", pb::AuthDisableRequest());
  print("Authentication Disabled\n");
  return 0;
}

int auth_status(const Arguments& arguments) {
  const Context context(arguments);
  const auto response = context.call<pb::AuthStatusResponse>("Auth/AuthStatus", pb::AuthStatusRequest());
  context.printer().text(response, std::string("Authentication Status: ") +
                                       (response.enabled() ? "true" : "false") +
                                       "\nAuthRevision: " + std::to_string(response.authrevision()));
  return 0;
}

int user_add(const Arguments& arguments) {
  const std::string& operand = arguments.operands[0];
  pb::AuthUserAddRequest request;
  request.set_name(operand);
  request.mutable_options()->set_no_password(arguments.boolean("no-password"));
  if (arguments.boolean("no-password") && !arguments.text("new-user-password").empty())
    throw Failure(kBadArguments, "--no-password cannot be combined with --new-user-password");
  if (!arguments.boolean("no-password")) {
    const size_t colon = operand.find(':');
    if (!arguments.text("new-user-password").empty()) {
      request.set_password(arguments.text("new-user-password"));
    } else if (colon == operand.npos) {
      request.set_password(new_password(arguments, operand));
    } else {
      if (colon == 0) throw Failure(kBadArguments, "the user name before the colon is empty");
      request.set_name(operand.substr(0, colon));
      request.set_password(operand.substr(colon + 1));
    }
    // Scripts create users in this way for login by certificate. etcd would let anybody log in with the empty
    // password, and a user with no_password could never be given one.
    if (request.password().empty()) {
      if (request.name() == "root" && arguments.text("cert").empty())
        throw Failure(kBadArguments,
                      "root could not log in with an empty password; give one, or add "
                      "--no-password if root has a certificate");
      request.set_password(random_text(2));
      print_error("The password is empty, so " + go_quote(request.name()) +
                  " cannot log in with one until `user passwd` sets it.\n");
    }
  }
  return confirm<pb::AuthUserAddResponse>(Context(arguments), "Auth/UserAdd", request,
                                          "User " + request.name() + " created");
}

int user_delete(const Arguments& arguments) {
  pb::AuthUserDeleteRequest request;
  request.set_name(arguments.operands[0]);
  return confirm<pb::AuthUserDeleteResponse>(Context(arguments), "Auth/UserDelete", request,
                                             "User " + request.name() + " deleted");
}

int user_get(const Arguments& arguments) {
  pb::AuthUserGetRequest request;
  request.set_name(arguments.operands[0]);
  const Context context(arguments);
  const auto response = context.call<pb::AuthUserGetResponse>("Auth/UserGet", request);
  if (!arguments.boolean("detail")) {
    std::string text = "User: " + request.name() + "\nRoles:";
    for (const std::string& role : response.roles()) text.append(" ").append(role);
    context.printer().text(response, text);
    return 0;
  }
  print("User: " + request.name() + "\n");
  for (const std::string& role : response.roles()) {
    print("\n");
    context.printer().role(role, get_role(context, role));
  }
  return 0;
}

int user_list(const Arguments& arguments) {
  const Context context(arguments);
  const auto response = context.call<pb::AuthUserListResponse>("Auth/UserList", pb::AuthUserListRequest());
  context.printer().text(response, join({response.users().begin(), response.users().end()}, "\n"));
  return 0;
}

int user_passwd(const Arguments& arguments) {
  pb::AuthUserChangePasswordRequest request;
  request.set_name(arguments.operands[0]);
  request.set_password(new_password(arguments, request.name()));
  if (request.password().empty())
    throw Failure(kBadArguments,
                  "the password on standard input is empty; give the new one as its first line");
  return confirm<pb::AuthUserChangePasswordResponse>(Context(arguments), "Auth/UserChangePassword", request,
                                                     "Password updated");
}

int user_grant_role(const Arguments& arguments) {
  pb::AuthUserGrantRoleRequest request;
  request.set_user(arguments.operands[0]);
  request.set_role(arguments.operands[1]);
  return confirm<pb::AuthUserGrantRoleResponse>(
      Context(arguments), "Auth/UserGrantRole", request,
      "Role " + request.role() + " is granted to user " + request.user());
}

int user_revoke_role(const Arguments& arguments) {
  pb::AuthUserRevokeRoleRequest request;
  request.set_name(arguments.operands[0]);
  request.set_role(arguments.operands[1]);
  return confirm<pb::AuthUserRevokeRoleResponse>(
      Context(arguments), "Auth/UserRevokeRole", request,
      "Role " + request.role() + " is revoked from user " + request.name());
}

int role_add(const Arguments& arguments) {
  pb::AuthRoleAddRequest request;
  request.set_name(arguments.operands[0]);
  return confirm<pb::AuthRoleAddResponse>(Context(arguments), "Auth/RoleAdd", request,
                                          "Role " + request.name() + " created");
}

int role_delete(const Arguments& arguments) {
  pb::AuthRoleDeleteRequest request;
  request.set_role(arguments.operands[0]);
  return confirm<pb::AuthRoleDeleteResponse>(Context(arguments), "Auth/RoleDelete", request,
                                             "Role " + request.role() + " deleted");
}

int role_get(const Arguments& arguments) {
  const Context context(arguments);
  context.printer().role(arguments.operands[0], get_role(context, arguments.operands[0]));
  return 0;
}

int role_list(const Arguments& arguments) {
  const Context context(arguments);
  context.printer().roles(context.call<pb::AuthRoleListResponse>("Auth/RoleList", pb::AuthRoleListRequest()));
  return 0;
}

int role_grant_permission(const Arguments& arguments) {
  pb::AuthRoleGrantPermissionRequest request;
  request.set_name(arguments.operands[0]);
  authpb::Permission& permission = *request.mutable_perm();
  permission.set_permtype(static_cast<authpb::Permission::Type>(choose(
      "the permission", upper_case(arguments.operands[1]), {"READ", "WRITE", "READWRITE"}, kBadArguments)));
  const client::KeyRange keys = permission_range(arguments, 2);
  permission.set_key(keys.key);
  permission.set_range_end(keys.end);
  return confirm<pb::AuthRoleGrantPermissionResponse>(Context(arguments), "Auth/RoleGrantPermission", request,
                                                      "Role " + request.name() + " updated");
}

int role_revoke_permission(const Arguments& arguments) {
  const client::KeyRange keys = permission_range(arguments, 1);
  pb::AuthRoleRevokePermissionRequest request;
  request.set_role(arguments.operands[0]);
  request.set_key(keys.key);
  request.set_range_end(keys.end);
  const std::string& key = arguments.operands[1];
  const std::string what =
      keys.end.empty() ? "key " + key
                       : "range [" + key + ", " + (keys.end == kNoEnd ? "<open ended>" : keys.end + ")");
  return confirm<pb::AuthRoleRevokePermissionResponse>(
      Context(arguments), "Auth/RoleRevokePermission", request,
      "Permission of " + what + " is revoked from role " + request.role());
}

}  // namespace quorate::ctl
