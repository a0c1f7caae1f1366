#include "tools/ctl/members/cluster.h"

#include <algorithm>

#include "tools/ctl/commands.h"
#include "tools/ctl/context.h"

namespace quorate::ctl::members {

Cluster::Cluster(client::Options options)
    : connection_(value_of(client::Connection::open(std::move(options)))) {}

template <typename Response>
Response Cluster::call(const std::string& method, const Message& request) const {
  Response response;
  const client::Status status = connection_->call("/etcdserverpb." + method, request, response);
  try {
    check(status, kError, method);
  } catch (const Failure& failure) {
    throw RequestFailure(failure, status.code);
  }
  return response;
}

template <typename Response>
bool Cluster::create(const std::string& method, const Message& request) const {
  Response response;
  const client::Status status = connection_->call("/etcdserverpb." + method, request, response);
  if (status.code == client::Code::kFailedPrecondition) return false;
  check(status, kError, method);
  return true;
}

pb::StatusResponse Cluster::status() const {
  return call<pb::StatusResponse>("Maintenance/Status", pb::StatusRequest());
}

pb::MemberListResponse Cluster::members() const {
  pb::MemberListRequest request;
  request.set_linearizable(true);
  return call<pb::MemberListResponse>("Cluster/MemberList", request);
}

pb::MemberListResponse Cluster::add_learner(const std::vector<std::string>& peer_urls) const {
  pb::MemberAddRequest request;
  for (const std::string& url : peer_urls) request.add_peerurls(url);
  request.set_islearner(true);
  const auto response = call<pb::MemberAddResponse>("Cluster/MemberAdd", request);
  pb::MemberListResponse list;
  *list.mutable_header() = response.header();
  *list.mutable_members() = response.members();
  return list;
}

void Cluster::promote(uint64_t member) const {
  pb::MemberPromoteRequest request;
  request.set_id(member);
  call<pb::MemberPromoteResponse>("Cluster/MemberPromote", request);
}

void Cluster::remove(uint64_t member) const {
  pb::MemberRemoveRequest request;
  request.set_id(member);
  call<pb::MemberRemoveResponse>("Cluster/MemberRemove", request);
}

bool Cluster::is_auth_enabled() const {
  return call<pb::AuthStatusResponse>("Auth/AuthStatus", pb::AuthStatusRequest()).enabled();
}

void Cluster::enable_auth(const std::string& root_password) const {
  pb::AuthUserAddRequest user;
  user.set_name("root");
  user.set_password(root_password);
  if (!create<pb::AuthUserAddResponse>("Auth/UserAdd", user)) {
    // Anyone could have created it while authentication was off, also without a password.
    pb::AuthUserDeleteRequest former;
    former.set_name("root");
    call<pb::AuthUserDeleteResponse>("Auth/UserDelete", former);
    call<pb::AuthUserAddResponse>("Auth/UserAdd", user);
  }
  pb::AuthRoleAddRequest role;
  role.set_name("root");
  create<pb::AuthRoleAddResponse>("Auth/RoleAdd", role);
  pb::AuthUserGrantRoleRequest grant;
  grant.set_user("root");
  grant.set_role("root");
  call<pb::AuthUserGrantRoleResponse>("Auth/UserGrantRole", grant);
  call<pb::AuthEnableResponse>("Auth/AuthEnable", pb::AuthEnableRequest());
}

// The role is granted last, so that a repeated call completes an interrupted one.
bool Cluster::add_reader(const std::string& name, const std::string& password,
                         const std::string& role_name) const {
  pb::AuthUserAddRequest user;
  user.set_name(name);
  user.set_password(password);
  if (!create<pb::AuthUserAddResponse>("Auth/UserAdd", user)) {
    pb::AuthUserGetRequest get;
    get.set_name(name);
    if (std::ranges::count(call<pb::AuthUserGetResponse>("Auth/UserGet", get).roles(), role_name) != 0)
      return false;
  }
  pb::AuthRoleAddRequest role;
  role.set_name(role_name);
  create<pb::AuthRoleAddResponse>("Auth/RoleAdd", role);
  pb::AuthRoleGrantPermissionRequest permission;
  permission.set_name(role_name);
  permission.mutable_perm()->set_permtype(authpb::Permission::READ);
  permission.mutable_perm()->set_key(std::string(kNoEnd));  // the lowest key
  permission.mutable_perm()->set_range_end(std::string(kNoEnd));
  call<pb::AuthRoleGrantPermissionResponse>("Auth/RoleGrantPermission", permission);
  pb::AuthUserGrantRoleRequest grant;
  grant.set_user(name);
  grant.set_role(role_name);
  call<pb::AuthUserGrantRoleResponse>("Auth/UserGrantRole", grant);
  return true;
}

}  // namespace quorate::ctl::members
