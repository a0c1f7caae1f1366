#include "core/standby/two_clusters.h"

namespace quorate::test {
namespace {

void require(bool condition, const std::string& what) {
  if (!condition) throw std::runtime_error(what);
}

}  // namespace

TwoClusters::TwoClusters(uint64_t seed) : rig({.seed = seed}) {
  std::vector<std::pair<std::string, std::vector<std::string>>> cluster;
  for (size_t i = kStandby; i < kMembers; ++i) {
    const ClusterRig::Member& member = rig.add_machine();
    cluster.push_back({member.name, {member.peer_url}});
  }
  for (size_t i = kStandby; i < kMembers; ++i) {
    NodeOptions& options = rig.member(i).options;
    options.initial_cluster = cluster;
    options.standby = {.user = "root", .password = "root"};
    for (size_t j = 0; j < 3; ++j) options.standby.urls.push_back(rig.member((i + j) % 3).client_url);
  }
}

void TwoClusters::start_source() {
  for (size_t i = kSource; i < kStandby; ++i) require(rig.start(i).ok(), "the source does not start");
  require(rig.run_until_ready(), "the source is not ready");
}

void TwoClusters::enable_auth() {
  const auto change = [this](MethodId method, const auto& request) {
    ask<api::AuthEnableResponse>(kSource, method, request);
    require(error.empty(), error);
  };
  for (const char* name : {"root", "app"}) {
    change(MethodId::kAuthUserAdd, api::AuthUserAddRequest{.name = name, .password = name});
    change(MethodId::kAuthRoleAdd, api::AuthRoleAddRequest{.name = name});
    change(MethodId::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = name, .role = name});
  }
  const api::Permission prefix{.permType = api::Permission::Type::kReadWrite, .key = "k", .range_end = "l"};
  change(MethodId::kAuthRoleGrantPermission,
         api::AuthRoleGrantPermissionRequest{.name = "app", .perm = &prefix});
  change(MethodId::kAuthEnable, api::AuthEnableRequest());
  has_auth_ = true;
}

std::string TwoClusters::snapshot(size_t member) {
  const auto call = send(member, MethodId::kMaintenanceSnapshot, api::SnapshotRequest(), token(member));
  require(wait([&] { return call->ended; }) && call->ok(), "no snapshot: " + call->text);
  std::string file;
  for (size_t i = 0; i < call->messages.size(); ++i)
    file += call->reply<api::SnapshotResponse>(arena, i).blob;
  return file;
}

void TwoClusters::start_standby(const std::string& snapshot) {
  for (size_t i = kStandby; i < kMembers; ++i) {
    const plugin::Status status = rig.restore(i, snapshot);
    require(status.ok(), status.text());
  }
  for (size_t i = kStandby; i < kMembers; ++i) require(rig.start(i).ok(), "the standby does not start");
  require(rig.run_until_ready(), "the standby is not ready");
  const auto& first = replica(kStandby).state().standby;
  require(wait([&] { return first.compared_revision != 0 || first.role == StandbyRole::kBroken; }),
          "the standby does not follow\n" + rig.logs());
}

void TwoClusters::start_rival() {
  ClusterRig::Member& member = rig.add_machine();
  member.options.initial_cluster = {{member.name, {member.peer_url}}};
  member.options.standby = rig.member(kStandby + 1).options.standby;
  require(rig.restore(kRival, snapshot()).ok() && rig.start(kRival).ok() &&
              wait([&] { return replica(kRival).state().standby.compared_revision != 0; }),
          "the rival does not follow");
}

void TwoClusters::restore_source(const std::string& snapshot) {
  for (size_t i = kSource; i < kStandby; ++i) rig.kill(i);
  for (size_t i = kSource; i < kStandby; ++i) {
    rig.set_disk(i, plugin::make<FaultFiles>());
    require(rig.restore(i, snapshot).ok(), "cannot restore the source");
  }
  start_source();
}

size_t TwoClusters::leader(size_t first) {
  const auto find = [&] { return rig.leader(first, first + 3); };
  require(wait([&] {
            return find() < kMembers && replica(find()).replication().apply_queue->is_established_leader();
          }),
          "no leader");
  return find();
}

bool TwoClusters::wait_for_role(StandbyRole role) {
  return wait([&] {
    for (size_t i = kStandby; i < kMembers; ++i) {
      if (rig.member(i).running() && replica(i).state().standby.role != role) return false;
    }
    return true;
  });
}

void TwoClusters::cut(size_t member, size_t first) {
  for (size_t i = first; i < first + 3; ++i) {
    rig.net.block(rig.member(member).name, rig.member(i).name);
    rig.net.block(rig.member(i).name, rig.member(member).name);
  }
}

void TwoClusters::cut_link() {
  for (size_t i = kStandby; i < kMembers; ++i) cut(i, kSource);
}

std::string TwoClusters::token(size_t member, const std::string& user) {
  if (!has_auth_) return {};
  const api::AuthenticateRequest request{.name = user, .password = user};
  return std::string(ask<api::AuthenticateResponse>(member, MethodId::kAuthenticate, request).token);
}

int64_t TwoClusters::put(size_t member, std::string_view key, std::string_view value, int64_t lease,
                         const std::string& user) {
  const auto response = ask<api::PutResponse>(
      member, MethodId::kKVPut, api::PutRequest{.key = key, .value = value, .lease = lease}, user);
  return error.empty() ? response.header->revision : 0;
}

std::string TwoClusters::get(size_t member, std::string_view key, const std::string& user) {
  const auto response =
      ask<api::RangeResponse>(member, MethodId::kKVRange, api::RangeRequest{.key = key}, user);
  return response.kvs.empty() ? error : std::string(response.kvs[0].value);
}

int64_t TwoClusters::grant(size_t member, int64_t ttl, int64_t id) {
  return ask<api::LeaseGrantResponse>(member, MethodId::kLeaseGrant,
                                      api::LeaseGrantRequest{.TTL = ttl, .ID = id})
      .ID;
}

void TwoClusters::compact(size_t member, int64_t revision) {
  ask<api::CompactionResponse>(member, MethodId::kKVCompact, api::CompactionRequest{.revision = revision});
}

void TwoClusters::set_alarm(size_t member, uint64_t id, bool is_raised) {
  using Action = api::AlarmRequest::AlarmAction;
  ask<api::AlarmResponse>(member, MethodId::kMaintenanceAlarm,
                          api::AlarmRequest{.action = is_raised ? Action::kActivate : Action::kDeactivate,
                                            .memberID = id,
                                            .alarm = api::AlarmType::kCorrupt});
}

std::string TwoClusters::blockers_of(const api::StandbyResponse& response) const {
  std::string text = error;
  for (const std::string_view blocker : response.blockers) text.append(blocker).append("\n");
  return text;
}

std::string TwoClusters::promote(const api::StandbyPromoteRequest& request, std::optional<size_t> member) {
  return blockers_of(
      ask<api::StandbyResponse>(member ? *member : follower(kStandby), MethodId::kStandbyPromote, request));
}

std::string TwoClusters::check() {
  return blockers_of(ask<api::StandbyResponse>(follower(kStandby), MethodId::kStandbyStatus,
                                               api::StandbyStatusRequest{.check = true}));
}

std::string TwoClusters::contents(size_t member) {
  ask<api::AuthStatusResponse>(member, MethodId::kAuthStatus, api::AuthStatusRequest());  // catches up
  const auto hash = ask<api::HashKVResponse>(member, MethodId::kMaintenanceHashKV, api::HashKVRequest());
  server::Server& state = replica(member);
  std::ostringstream text;
  text << error << "hash " << hash.hash << " at " << hash.hash_revision << " from " << hash.compact_revision;
  for (const int64_t id : state.state().lessor.ids()) {
    text << "\nlease " << id << " " << state.state().lessor.granted_ttl(id);
    for (const std::string& key : *state.state().lessor.keys(id)) text << " " << key;
  }
  text << "\nauth " << state.state().auth.enabled() << " " << state.state().auth.revision();
  for (const auto& [name, user] : state.state().auth.users())
    text << "\nuser " << name << " " << user.password_hash << " " << user.roles.size();
  for (const auto& [name, role] : state.state().auth.roles()) text << "\nrole " << name << " " << role.size();
  return text.str();
}

}  // namespace quorate::test
