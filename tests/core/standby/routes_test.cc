// The route of every method at a member in every state, as seen from outside the router.
#include <iomanip>
#include <set>
#include <sstream>

#include "core/standby/two_clusters.h"
#include "v2/request.h"

namespace quorate::test::routes {
namespace {

enum class State { kHealthy, kProxying, kRecovered, kStarting, kLearner, kOfStandby };
constexpr int kStates = 6;

// The columns are the states, each of a follower. "+s" marks a serializable request.
//   here     without another member        log     through a proposal
//   barrier  after a read barrier          leader  proxied
//   both     also after the source's       source  forwarded to the standby's source
//   waits    for the leader in another way no      refused
constexpr std::string_view kTable = R"(
KV/Range                  barrier leader  barrier barrier no      both
KV/Range+s                here    leader  barrier waits   here    here
KV/RangeStream            barrier leader  barrier barrier no      both
KV/RangeStream+s          here    leader  barrier waits   no      here
KV/Put                    log     leader  log     log     no      source
KV/DeleteRange            log     leader  log     log     no      source
KV/Txn                    log     leader  log     log     no      source
KV/Txn+s                  here    leader  barrier waits   no      here
KV/Compact                log     leader  log     log     no      source
Watch/Watch               here    no      here    here    no      here
Lease/LeaseGrant          log     leader  log     log     no      source
Lease/LeaseRevoke         log     leader  log     log     no      source
Lease/LeaseKeepAlive      waits   waits   waits   waits   no      source
Lease/LeaseTimeToLive     waits   leader  waits   waits   no      source
Lease/LeaseLeases         here    leader  here    here    no      source
Cluster/MemberAdd         waits   leader  waits   here    no      waits
Cluster/MemberRemove      waits   leader  waits   waits   no      waits
Cluster/MemberUpdate      waits   leader  waits   waits   no      waits
Cluster/MemberList        barrier leader  barrier barrier no      barrier
Cluster/MemberList+s      here    waits   here    here    no      here
Cluster/MemberPromote     waits   leader  waits   waits   no      waits
Maintenance/Alarm         barrier leader  barrier barrier no      barrier
Maintenance/Status        here    waits   here    here    here    here
Maintenance/Defragment    waits   waits   waits   here    no      waits
Maintenance/Hash          waits   waits   waits   here    no      waits
Maintenance/HashKV        waits   waits   waits   here    no      waits
Maintenance/Snapshot      waits   no      waits   here    waits   waits
Maintenance/MoveLeader    waits   waits   waits   here    no      waits
Maintenance/Downgrade     waits   waits   waits   here    no      waits
Auth/AuthEnable           log     leader  log     log     no      log
Auth/AuthDisable          log     leader  log     log     no      log
Auth/AuthStatus           barrier leader  barrier barrier no      barrier
Auth/Authenticate         barrier leader  barrier barrier no      barrier
Auth/UserAdd              waits   leader  waits   waits   no      waits
Auth/UserGet              barrier leader  barrier barrier no      barrier
Auth/UserList             barrier leader  barrier barrier no      barrier
Auth/UserDelete           log     leader  log     log     no      log
Auth/UserChangePassword   log     leader  log     log     no      log
Auth/UserGrantRole        log     leader  log     log     no      log
Auth/UserRevokeRole       log     leader  log     log     no      log
Auth/RoleAdd              log     leader  log     log     no      log
Auth/RoleGet              barrier leader  barrier barrier no      barrier
Auth/RoleList             barrier leader  barrier barrier no      barrier
Auth/RoleDelete           log     leader  log     log     no      log
Auth/RoleGrantPermission  log     leader  log     log     no      log
Auth/RoleRevokePermission log     leader  log     log     no      log
Lock/Lock                 log     leader  log     log     no      source
Lock/Unlock               log     leader  log     log     no      source
Election/Campaign         log     leader  log     log     no      source
Election/Proclaim         log     leader  log     log     no      source
Election/Leader           barrier leader  barrier barrier no      both
Election/Observe          barrier leader  barrier barrier no      both
Election/Resign           log     leader  log     log     no      source
Health/Check              here    here    here    here    no      here
Health/List               here    here    here    here    no      here
Health/Watch              here    here    here    here    no      here
V2/Read                   barrier leader  barrier barrier no      barrier
V2/Read+s                 here    waits   here    waits   here    here
V2/Write                  log     leader  log     log     no      log
V2/Watch                  here    no      here    waits   no      here
V2/Statistics             here    waits   here    here    here    here
Standby/Status            leader  leader  leader  here    no      leader
Standby/Promote           leader  leader  leader  leader  no      leader
Inspect/Usage             waits   waits   waits   here    waits   waits
Inspect/Member            here    waits   here    here    here    here
Inspect/Load              waits   waits   waits   here    waits   waits
)";

constexpr uint64_t kPeerDelay = 40 * kMillisecond, kSourceDelay = 600 * kMillisecond;

plugin::Buffer v2_request(const v2::Request& request) {
  const std::string bytes = v2::encode(request);
  return plugin::Buffer::copy_of({bytes.data(), bytes.size()});
}

// Passes the handler's validation.
plugin::Buffer request_of(MethodId method, bool is_serializable) {
  using wire::encode_to_buffer;
  const api::RangeRequest range{.key = "k/1", .serializable = is_serializable};
  const api::PutRequest put{.key = "k/1"};
  const api::LeaderKey leader{.name = "k", .key = "k/1", .rev = 2, .lease = 1};
  const api::Permission permission{.key = "k"};
  const api::WatchCreateRequest create{.key = "k"};
  api::WatchRequest watch;
  watch.set_create_request(&create);
  api::RequestOp op;
  is_serializable ? op.set_request_range(&range) : op.set_request_put(&put);
  std::string_view url = "http://new:2380";
  const std::map<MethodId, plugin::Buffer> requests = {
      {MethodId::kKVRange, encode_to_buffer(range)},
      {MethodId::kKVRangeStream, encode_to_buffer(range)},
      {MethodId::kKVTxn, encode_to_buffer(api::TxnRequest{.success = {&op, 1}})},
      {MethodId::kWatch, encode_to_buffer(watch)},
      {MethodId::kClusterMemberAdd,
       encode_to_buffer(api::MemberAddRequest{.peerURLs = {&url, 1}, .isLearner = true})},
      {MethodId::kClusterMemberList,
       encode_to_buffer(api::MemberListRequest{.linearizable = !is_serializable})},
      {MethodId::kAuthRoleGrantPermission,
       encode_to_buffer(api::AuthRoleGrantPermissionRequest{.name = "k", .perm = &permission})},
      {MethodId::kLock, encode_to_buffer(api::LockRequest{.name = "k", .lease = 1})},
      {MethodId::kElectionCampaign, encode_to_buffer(api::CampaignRequest{.name = "k", .lease = 1})},
      {MethodId::kElectionProclaim, encode_to_buffer(api::ProclaimRequest{.leader = &leader})},
      {MethodId::kElectionResign, encode_to_buffer(api::ResignRequest{.leader = &leader})},
      {MethodId::kV2Read, v2_request({.quorum = !is_serializable})},
      {MethodId::kV2Write, v2_request({.action = v2::Action::kSet, .path = "/k"})},
      {MethodId::kV2Watch, v2_request({.wait = true})},
      {MethodId::kStandbyStatus, encode_to_buffer(api::StandbyStatusRequest{.check = true})}};
  if (requests.contains(method)) return requests.at(method);
  const std::string_view service = api::method(method).service();
  const bool begins_with_name = method == MethodId::kKVPut || method == MethodId::kKVDeleteRange ||
                                service.ends_with("Auth") || service.starts_with("v3");
  return begins_with_name ? encode_to_buffer(api::LeaderRequest{.name = "k"}) : plugin::Buffer();
}

struct FirstResponse final : plugin::Counted<plugin::ServerWriter> {
  void headers(plugin::View<plugin::Header>) noexcept override {}
  void write(plugin::View<plugin::Buffer>) noexcept override { has_come = true; }
  uint64_t queued_bytes() noexcept override { return 0; }
  void request(uint64_t) noexcept override {}
  void finish(uint32_t, plugin::ByteView text, plugin::View<plugin::Header>) noexcept override {
    has_come = true;
    error.assign(text.chars(), text.size);
  }
  void* query(const char* id) noexcept override {
    return is_v2 && std::string_view(id) == api::kV2CallerId ? this : nullptr;
  }
  bool is_v2 = false, has_come = false;
  std::string error;
};

class Observer : TwoClusters {
 public:
  explicit Observer(State state) {
    start_source();
    put(kSource, "k/1", "v", grant(kSource, 600, 1));
    member_ = follower(kSource);
    if (state == State::kLearner) add_learner();
    if (state == State::kOfStandby) add_standby();
    if (state == State::kProxying || state == State::kRecovered) fill_disk();
    rig.time.run_for(10 * kMillisecond);
    if (state == State::kRecovered) recover();
    if (state == State::kStarting) restart();
    if (state == State::kOfStandby) hold_messages(kSource, kSourceDelay);
    hold_messages(state == State::kOfStandby ? kStandby : kSource, kPeerDelay);
  }

  std::string route_of(const api::Method& method, bool is_serializable) {
    const auto response = plugin::make<FirstResponse>();
    response->is_v2 = api::is_v2(method.id);
    const uint64_t began_ns = rig.time.now();
    const auto call = begin(method, request_of(method.id, is_serializable), response.get());
    bool is_proxied = false;
    EXPECT_TRUE(wait([&] {
      context().calls().for_each(
          [&](server::Call& open) { is_proxied |= open.stage() == server::Call::Stage::kProxied; });
      return response->has_come || is_proxied;
    })) << method.path;
    const uint64_t took_ns = rig.time.now() - began_ns;
    if (call) call->on_end({});
    if (is_proxied) return "leader";
    for (const char* cause : {"for learner", "is behind"}) {
      if (has(response->error, cause)) return "no";
    }
    if (has_forwarded()) return "source";
    if (is_standby() && took_ns >= kSourceDelay) return "both";
    if (!first_wait_.empty()) return first_wait_;
    return took_ns >= kPeerDelay ? "waits" : "here";
  }

 private:
  server::ServiceContext& context() {
    return static_cast<server::Server&>(*rig.member(member_).node).context();
  }
  bool proxies() { return replica(member_).replication().member_health->must_proxy(); }
  bool is_standby() { return replica(member_).state().standby.is_standby(); }
  bool has_forwarded() {
    telemetry::MetricsWriter page;
    context().standby().write_metrics(&page);
    return is_standby() && !has(page.text(), "\nquorate_standby_forwarded_calls_total 0\n");
  }
  plugin::Ref<plugin::StreamReader> begin(const api::Method& method, const plugin::Buffer& request,
                                          plugin::ServerWriter* writer) {
    server::Server& r = replica(member_);
    const size_t barriers = r.replication().reads->size(), proposals = r.replication().proposals->size();
    plugin::CallInfo info;
    info.method = {method.path.data(), method.path.size()};
    plugin::Ref<plugin::StreamReader> call;
    rig.member(member_).node->on_call(info, writer, call.out());
    if (!call) return call;
    call->on_message(request);
    call->on_half_close();
    first_wait_ = r.replication().reads->size() > barriers        ? "barrier"
                  : r.replication().proposals->size() > proposals ? "log"
                                                                  : "";
    return call;
  }

  void hold_messages(size_t cluster, uint64_t ns) {
    for (size_t i = cluster; i < cluster + 3; ++i) {
      rig.net.block(rig.member(i).name, rig.member(member_).name);
      rig.client_machine().at(rig.client_machine().clock().monotonic_ns() + ns,
                              [this, i] { rig.net.unblock(rig.member(i).name, rig.member(member_).name); });
    }
  }
  void restart() { EXPECT_TRUE(rig.stop(member_) && rig.start(member_).ok()); }
  void add_learner() {
    rig.time.run_for(6 * kSecond);
    ClusterRig::Member& learner = rig.add_machine();
    std::string_view url = learner.peer_url;
    ask<api::MemberAddResponse>(kSource, MethodId::kClusterMemberAdd,
                                api::MemberAddRequest{.peerURLs = {&url, 1}, .isLearner = true});
    learner.options.join_existing = true;
    learner.options.initial_cluster = rig.member(kSource).options.initial_cluster;
    learner.options.initial_cluster.push_back({learner.name, {learner.peer_url}});
    member_ = learner.number;
    EXPECT_TRUE(rig.start(member_).ok() && rig.run_until_ready());
  }
  void add_standby() {
    start_standby();
    member_ = follower(kStandby);
  }
  // It passes on a write that it has not applied.
  void fill_disk() {
    rig.member(member_).files->fail(
        {.op = FileOp::kWrite, .path_part = "/wal/", .repeated = true, .code = plugin::Code::kNoSpace});
    put(leader(kSource), "other");
    EXPECT_TRUE(wait([&] { return proxies(); }));
    proxied_revision_ = put(member_, "other");
  }
  void recover() {
    rig.member(member_).files->clear_faults();
    EXPECT_TRUE(wait([&] { return !proxies(); }));
    EXPECT_LT(replica(member_).state().store().revision(), proxied_revision_);
  }

  size_t member_ = 0;
  int64_t proxied_revision_ = 0;
  std::string first_wait_;
};

std::string row_of(const api::Method& method, bool is_serializable) {
  std::ostringstream row;
  row << std::left << std::setw(26)
      << std::string(method.path.substr(method.path.rfind('.') + 1)) + (is_serializable ? "+s" : "");
  for (int state = 0; state < kStates; ++state) {
    row << std::setw(state + 1 < kStates ? 8 : 0)
        << Observer(static_cast<State>(state)).route_of(method, is_serializable);
  }
  return row.str();
}

TEST(Routes, OfEveryMethodAreThoseOfTheTable) {
  const std::set may_be_serializable = {MethodId::kKVRange, MethodId::kKVRangeStream, MethodId::kKVTxn,
                                        MethodId::kClusterMemberList, MethodId::kV2Read};
  std::string table = "\n";
  for (size_t i = 0; i < api::kMethodCount; ++i) {
    const api::Method& method = api::method(static_cast<MethodId>(i));
    table += row_of(method, false) + "\n";
    if (may_be_serializable.contains(method.id)) table += row_of(method, true) + "\n";
  }
  EXPECT_EQ(table, std::string(kTable));
}

}  // namespace
}  // namespace quorate::test::routes
