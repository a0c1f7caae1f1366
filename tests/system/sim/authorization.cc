#include "authorization.h"

#include <algorithm>

#include "api/messages.h"
#include "history.h"
#include "server/server.h"

namespace quorate::sim {
namespace {

using Id = api::MethodId;
using test::RemoteCall;

// The range of every permission. The workload has keys within it and outside it.
constexpr std::string_view kBegin = "k1", kEnd = "k2";

template <typename Response>
int64_t revision_of(RemoteCall& call) {
  wire::Arena arena;
  return call.reply<Response>(arena).header->revision;
}

// No member has that ID.
api::AlarmRequest disarm(api::AlarmType type) {
  return {.action = api::AlarmRequest::AlarmAction::kDeactivate, .memberID = 1, .alarm = type};
}

void close(plugin::Ref<RemoteCall>& call) {
  if (call && !call->ended) call->cancel();
  call = nullptr;
}

}  // namespace

Authorization::Authorization(test::ClusterRig* rig, uint64_t seed)
    : rig_(rig), dice_(seed ^ 0x7265766f6b65), revocation_(rig, seed, &violation, &counts) {}

bool Authorization::runs_in(uint64_t seed) { return test::Dice(seed ^ 0x6f7261636c65).chance(250'000); }

void Authorization::start() {
  // A call without a token is the administrator's, or the workload's.
  for (size_t i = 0; i < rig_->size(); ++i)
    rig_->member(i).auth->connections_are = Principal{.name = "admin", .external = true, .groups = {"root"}};
  add_root();
  probe_soon();
}

void Authorization::stop() {
  stopped_ = true;
  revocation_.stop();
  for (const AccountRef& account : {current_, ended_}) {
    if (account) close(account->watch);
  }
}

void Authorization::later(uint64_t ns, Step step) {
  test::Machine& machine = rig_->client_machine();
  machine.at(machine.now() + ns, [this, step, alive = alive_] {
    if (*alive && !stopped_) (this->*step)();
  });
}

template <typename Request>
void Authorization::send(size_t member, const std::string& token, Id method, const Request& request,
                         Done done) {
  auto call =
      rig_->client().call(rig_->member(member).client_url, api::method(method).path, request, 2 * kSecond);
  call->token = token;
  call->on_over = [c = call.get(), done = std::move(done), alive = alive_] {
    if (*alive) done(*c);
  };
}

void Authorization::report(const std::string& what) {
  if (violation.empty()) violation = what;
}

// ---- The administrator

template <typename Request>
void Authorization::administer(Id method, const Request& request, Step then, Step otherwise) {
  send(dice_.below(rig_->size()), "", method, request, [this, then, otherwise](RemoteCall& call) {
    if (stopped_) return;
    // The response to every change is a header alone.
    if (call.ok()) admin_revision_ = revision_of<api::AuthEnableResponse>(call);
    if (call.ok() || call.text.ends_with(" name already exists")) return (this->*then)();
    later(100 * kMillisecond, otherwise);
  });
}

void Authorization::add_root() {
  administer(Id::kAuthUserAdd, api::AuthUserAddRequest{.name = "root", .password = "password"},
             &Authorization::grant_root, &Authorization::add_root);
}

void Authorization::grant_root() {
  administer(Id::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = "root", .role = "root"},
             &Authorization::enable, &Authorization::grant_root);
}

void Authorization::enable() {
  administer(Id::kAuthEnable, api::AuthEnableRequest(), &Authorization::add_user, &Authorization::enable);
}

// A step that fails may still take effect later, so its account is given up.
void Authorization::add_user() {
  if (accounts_ == 0) revocation_.next_user();
  if (current_ && current_ != ended_) close(current_->watch);
  constexpr std::pair<const char*, uint32_t> kRoles[] = {
      {nullptr, kRead},
      {nullptr, kWrite},
      {nullptr, kRead | kWrite},
      {"root", kRoot},
      {"root", kRoot},
      {"root", kRoot},
      {"quorate:monitor", kListUsers},
      {"quorate:operator", kListUsers | kCompact | kDisarmNoSpace},
      {"quorate:backup", 0},
      {"quorate:standby", kCompact | kLiftFence}};
  const auto [role, rights] = kRoles[dice_.below(std::size(kRoles))];
  current_ = std::make_shared<Account>();
  current_->name = "user" + std::to_string(++accounts_);
  current_->role = role != nullptr ? role : current_->name;
  current_->rights = kLogin | rights;
  administer(Id::kAuthUserAdd, api::AuthUserAddRequest{.name = current_->name, .password = "first"},
             rights == kRoot ? &Authorization::grant_role : &Authorization::add_role,
             &Authorization::add_user);
}

void Authorization::add_role() {
  administer(Id::kAuthRoleAdd, api::AuthRoleAddRequest{.name = current_->role},
             current_->role == current_->name ? &Authorization::grant_permission : &Authorization::grant_role,
             &Authorization::add_user);
}

void Authorization::grant_permission() {
  using Type = api::Permission::Type;
  const bool reads = (current_->rights & kRead) != 0, writes = (current_->rights & kWrite) != 0;
  api::Permission permission{.permType = Type::kReadWrite, .key = kBegin, .range_end = kEnd};
  if (reads != writes) permission.permType = reads ? Type::kRead : Type::kWrite;
  administer(Id::kAuthRoleGrantPermission,
             api::AuthRoleGrantPermissionRequest{.name = current_->name, .perm = &permission},
             &Authorization::grant_role, &Authorization::add_user);
}

void Authorization::grant_role() {
  administer(Id::kAuthUserGrantRole,
             api::AuthUserGrantRoleRequest{.user = current_->name, .role = current_->role},
             &Authorization::log_in, &Authorization::add_user);
}

void Authorization::log_in() {
  send(dice_.below(rig_->size()), "", Id::kAuthenticate,
       api::AuthenticateRequest{.name = current_->name, .password = "first"}, [this](RemoteCall& call) {
         if (stopped_) return;
         if (!call.ok()) return later(100 * kMillisecond, &Authorization::add_user);
         wire::Arena arena;
         current_->token = call.reply<api::AuthenticateResponse>(arena).token;
         watch(current_);
         later(dice_.between(500, 3000) * kMillisecond, &Authorization::end_account);
       });
}

void Authorization::end_account() {
  const std::string& name = current_->name;
  const auto end = [&](const char* ending, uint32_t rights_left, Id method, const auto& request) {
    after_end_ = {.ending = ending, .rights_left = rights_left};
    administer(method, request, &Authorization::on_ended, &Authorization::add_user);
  };
  switch (dice_.below(current_->role == name ? 5 : 3)) {
    case 0:
      return end("its role was revoked", kLogin, Id::kAuthUserRevokeRole,
                 api::AuthUserRevokeRoleRequest{.name = name, .role = current_->role});
    case 1:
      return end("it was deleted", 0, Id::kAuthUserDelete, api::AuthUserDeleteRequest{.name = name});
    case 2:
      return end("its password was changed", 0, Id::kAuthUserChangePassword,
                 api::AuthUserChangePasswordRequest{.name = name, .password = "second"});
    case 3:
      return end("its role was deleted", kLogin, Id::kAuthRoleDelete,
                 api::AuthRoleDeleteRequest{.role = name});
    default:
      return end("its permission was revoked", kLogin, Id::kAuthRoleRevokePermission,
                 api::AuthRoleRevokePermissionRequest{.role = name, .key = kBegin, .range_end = kEnd});
  }
}

void Authorization::on_ended() {
  if (ended_) close(ended_->watch);
  ended_ = current_;
  ended_->ending = after_end_.ending;
  ended_->rights_left = after_end_.rights_left;
  ended_->end_revision = admin_revision_;
  check_watch(*ended_);
  // Most members have not applied the change yet.
  for (int i = 0; i < 3; ++i) probe(ended_);
  add_user();
}

// ---- The callers

bool Authorization::cannot_follow(size_t member) {
  test::ClusterRig::Member& m = rig_->member(member);
  return m.joined() && static_cast<server::Server&>(*m.node).replication().member_health->must_proxy();
}

size_t Authorization::pick_member() {
  size_t member = dice_.below(rig_->size());
  for (size_t i = 0; i < rig_->size(); ++i) {
    if (cannot_follow(i) && dice_.chance(800'000)) member = i;
  }
  return member;
}

void Authorization::probe_soon() {
  if (ended_ && dice_.chance(700'000)) {
    probe(ended_);
  } else if (current_ && !current_->token.empty()) {
    probe(current_);
  }
  later(dice_.below(200 * kMillisecond), &Authorization::probe_soon);
}

void Authorization::probe(const AccountRef& account) {
  const size_t member = pick_member();
  const uint32_t rights = account->ending.empty() ? account->rights : account->rights_left;
  const bool is_inside = dice_.chance(800'000);
  const std::string_view key = is_inside ? "k1-absent" : "k2";  // the range's end is outside it
  const uint32_t read = is_inside ? kRead : kRoot, write = is_inside ? kWrite : kRoot;
  const auto may = [&](uint32_t needed) { return (rights & needed) == needed; };

  const auto call = [&](bool is_allowed, Id method, const auto& request, bool is_local = false) {
    std::string what(api::method(method).name());
    what += " through n" + std::to_string(member) + " at " + std::to_string(rig_->time.now() / kMillisecond) +
            " ms for " + account->name + (account->ending.empty() ? "" : " after " + account->ending);
    send(member, account->token, method, request,
         [this, account, is_allowed, is_local, what, is_behind = cannot_follow(member)](RemoteCall& c) {
           // Only a call that has passed the check learns that something is missing.
           const bool is_served =
               c.ok() || c.text == "etcdserver: member not found" || c.text == "etcdserver: key not found" ||
               c.text.ends_with("is a future revision") || c.text == "etcdserver: requested lease not found";
           const bool is_denied =
               c.code == api::GrpcCode::kPermissionDenied || c.code == api::GrpcCode::kUnauthenticated;
           if (is_served && !is_allowed) report("served without permission (" + what + ")");
           if (is_local && c.ok() && !account->ending.empty() &&
               revision_of<api::RangeResponse>(c) > account->end_revision)
             report("served data that is newer than the end of its permission (" + what + ")");
           if (!is_served && !is_denied) return;
           ++counts[std::string(is_served ? "auth: served" : "auth: denied")
                        .append(is_behind ? " at a member that cannot follow" : "")];
         });
  };
  // If it is allowed, it fails for want of the key.
  const api::PutRequest put = may(write) ? api::PutRequest{.key = "k1-absent", .ignore_value = true}
                                         : api::PutRequest{.key = key, .value = "forbidden"};
  switch (dice_.below(14)) {
    case 0:
      return call(may(read), Id::kKVRange, api::RangeRequest{.key = key});
    case 1:
      return call((account->rights & read) == read, Id::kKVRange,
                  api::RangeRequest{.key = key, .serializable = true}, true);
    case 2:
      return call(may(write), Id::kKVPut, put);
    case 3:
      if (may(write)) return call(true, Id::kKVDeleteRange, api::DeleteRangeRequest{.key = "k1-absent"});
      return call(false, Id::kKVDeleteRange,
                  api::DeleteRangeRequest{.key = kBegin, .range_end = is_inside ? kEnd : "k3"});
    case 4: {
      api::RequestOp inner_op, outer_op;
      inner_op.set_request_put(&put);
      const api::TxnRequest inner{.success = {&inner_op, 1}};
      outer_op.set_request_txn(&inner);
      return call(may(write), Id::kKVTxn, api::TxnRequest{.success = {&outer_op, 1}});
    }
    case 5: {
      api::Compare compare{.key = key};
      // Without a linearizable operation the transaction would be serializable.
      const api::RangeRequest range{.key = "k1-absent"};
      api::RequestOp op;
      op.set_request_range(&range);
      return call(may(read), Id::kKVTxn, api::TxnRequest{.compare = {&compare, 1}, .success = {&op, 1}});
    }
    case 6:  // the lease would outlive the run
      if (!may(kLogin)) return call(false, Id::kLeaseGrant, api::LeaseGrantRequest{.TTL = 100'000});
      return call(true, Id::kLeaseRevoke, api::LeaseRevokeRequest{.ID = -1});
    case 7:
      return call(may(kLogin), Id::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = -1});
    case 8:
      return call(may(kDisarmNoSpace), Id::kMaintenanceAlarm, disarm(api::AlarmType::kNoSpace));
    case 9:
      return call(may(kLiftFence), Id::kMaintenanceAlarm, disarm(api::AlarmType::kCorrupt));
    case 10:
      return call(may(kCompact), Id::kKVCompact, api::CompactionRequest{.revision = INT64_MAX});
    case 11:
      return call(may(kListUsers), Id::kAuthUserList, api::AuthUserListRequest());
    default:
      return call(may(kRoot), Id::kClusterMemberRemove, api::MemberRemoveRequest{.ID = 1});
  }
}

void Authorization::watch(const AccountRef& account) {
  const api::WatchCreateRequest create{.key = kBegin, .range_end = kEnd};
  api::WatchRequest request;
  request.set_create_request(&create);
  account->watch =
      rig_->client().open(rig_->member(dice_.below(rig_->size())).client_url, api::method(Id::kWatch).path);
  account->watch->token = account->token;
  account->watch->on_answer = [this, alive = alive_, weak = std::weak_ptr(account)](std::string_view bytes) {
    const AccountRef watcher = weak.lock();
    wire::Arena arena;
    api::WatchResponse response;
    if (!*alive || !watcher || wire::decode(&response, bytes, arena) != wire::DecodeError::kNone) return;
    for (const api::Event& event : response.events) {
      watcher->watched_revision = std::max(watcher->watched_revision, event.kv->mod_revision);
      ++counts["auth: watched"];
    }
    check_watch(*watcher);
  };
  account->watch->send(request);
}

void Authorization::check_watch(const Account& account) {
  const bool may_never_read = (account.rights & kRead) == 0;
  if (account.watched_revision > account.end_revision && (may_never_read || !account.ending.empty())) {
    report("a watch without permission got revision " + std::to_string(account.watched_revision) + " (" +
           account.name + ", " + (may_never_read ? "which may not read" : account.ending) + ")");
  }
}

}  // namespace quorate::sim
