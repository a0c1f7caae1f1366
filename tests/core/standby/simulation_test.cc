// Promotions under load, with faults at random points. One seed is one run.
//   QUORATE_SEED        the first seed
//   QUORATE_SIM_SEEDS   how many (50; 30 under a sanitizer; 10,000 in a soak run)
#include "core/standby/two_clusters.h"
#include "support/cluster/history.h"
#include "support/process.h"
#include "support/sanitizer.h"
#include "support/sim/sites.h"

namespace quorate::test {
namespace {

enum class Fault {
  kKillStandby,
  kPowerCutStandby,
  kKillSource,
  kCutLink,
  kCutOneWay,
  kIsolateStandby,
  kPause
};
constexpr uint64_t kFaults = 7;
constexpr size_t kRivalClient = 5;

class Simulation : TwoClusters {
 public:
  explicit Simulation(uint64_t seed) : TwoClusters(seed), seed_(seed), dice_(seed) {}

  // The roles that the standby's leader had at a fault, and at the end of the first promotion.
  void run(std::map<std::string, int>* seen) {
    start_source();
    if (dice_.below(4) == 0) enable_auth();
    for (size_t i = kStandby; i < kMembers; ++i) rig.member(i).options.apply_slice_keys = 1 + dice_.below(4);
    start_standby();
    tokens_ = {token(kSource), token(kStandby)};
    // A second standby has a client, which must never read stale keys. Some are promoted at the same time.
    const bool has_rival = seed_ % 4 == 0, rival_competes = seed_ % 8 == 0;
    if (has_rival) {
      start_rival();
      tokens_.push_back(token(kRival));
    }
    lease_ = grant(kStandby, 1000);
    const size_t watched = kStandby + dice_.below(3);
    const auto watch = open_watch(watched, tokens_[1]);
    const uint64_t faults = dice_.below(10) == 0 && !rival_competes ? 0 : dice_.between(1, 2);
    std::optional<sim::Sites> sites;
    if (faults != 0) sites.emplace(seed_);
    for (size_t client = 0; client < kRivalClient + has_rival; ++client) next_call(client);
    rig.time.run_for(dice_.between(5, 20) * kMillisecond);

    const size_t first = leader(kStandby);
    const auto promotion = send(kStandby + dice_.below(3), MethodId::kStandbyPromote,
                                api::StandbyPromoteRequest{.ignore_clients = true}, tokens_[1]);
    plugin::Ref<RemoteCall> competing;
    if (rival_competes) {
      rig.time.run_for(dice_.below(8 * kMillisecond));
      competing = send(kRival, MethodId::kStandbyPromote, api::StandbyPromoteRequest{.ignore_clients = true},
                       tokens_[2]);
    }
    if (dice_.below(3) != 0)
      wait([&] { return promotion->ended || replica(first).state().standby.attempts != 0; }, kSecond);
    for (uint64_t i = 0; i < faults; ++i) {
      rig.time.run_for(i == 0 ? dice_.below(8 * kMillisecond) : dice_.heavy(kMillisecond, 12));
      if (i == 0) ++(*seen)["fault while " + std::string(name_of(replica(first).state().standby.role))];
      inject(static_cast<Fault>(dice_.below(kFaults)));
      pause_ns_ = 300 * kMillisecond;
    }
    rig.time.run_for(faults == 0           ? 50 * kMillisecond
                     : dice_.below(2) == 0 ? dice_.heavy(20 * kMillisecond, 6)
                                           : 13 * kSecond);
    pause_ns_ = 300 * kMillisecond;
    heal();
    if (sites) sites->end();
    ASSERT_TRUE(wait([&] { return promotion->ended; }, 120 * kSecond));
    if (competing) {
      ASSERT_TRUE(wait(
          [&] { return competing->ended && replica(kRival).state().standby.role != StandbyRole::kFencing; },
          120 * kSecond));
      const bool has_won = replica(kRival).state().standby.role == StandbyRole::kPrimary;
      ++(*seen)[has_won ? "rival won" : "rival lost"];
      if (has_won) return check_rival();
    }
    if (faults != 0) settle(seen);
    ASSERT_TRUE(wait_for_role(StandbyRole::kPrimary));
    is_stopped_ = true;
    ASSERT_TRUE(wait([&] { return open_calls_ == 0; }));
    check(faults == 0 ? watch : nullptr);
  }

  std::string logs() const { return rig.logs(); }

 private:
  // An aborted attempt must leave the source writable, and another one must succeed.
  void settle(std::map<std::string, int>* seen) {
    ASSERT_TRUE(rig.run_until_ready(30 * kSecond));
    rig.time.run_for(3 * kSecond);
    ASSERT_TRUE(wait([&] { return state().role != StandbyRole::kFencing; }));
    ++(*seen)[state().role == StandbyRole::kPrimary ? "promoted"
              : state().attempts != 0               ? "aborted"
                                                    : "not begun"];
    if (state().role == StandbyRole::kPrimary) return;
    ASSERT_EQ(state().role, StandbyRole::kFollowing) << state().cause;
    ASSERT_TRUE(
        wait([&] { return !replica(leader(kSource)).state().alarms.active(api::AlarmType::kCorrupt); }));
    std::string blockers = promote({.ignore_clients = true});
    if (has(blockers, "not following")) rig.time.run_for(10 * kSecond);   // its retries have backed off
    if (!blockers.empty()) blockers = promote({.ignore_clients = true});  // a dead connection is found by use
    ASSERT_EQ(blockers, "");
  }

  void check_rival() {
    ASSERT_TRUE(rig.run_until_ready(30 * kSecond));
    EXPECT_NE(promote({.ignore_clients = true}), "");
    EXPECT_TRUE(wait_for_role(StandbyRole::kFollowing)) << "two primaries";
    is_stopped_ = true;
    ASSERT_TRUE(wait([&] { return open_calls_ == 0; }));
    EXPECT_EQ(check_history(history_, read_log(*open_watch(kRival, token(kRival)),
                                               replica(kRival).state().store().revision())),
              "");
  }

  void inject(Fault fault) {
    const size_t first = fault == Fault::kKillSource ? kSource : kStandby;
    const size_t target = rig.leader(first, first + 3);
    if (fault == Fault::kCutLink) return cut_link();
    if (target >= kMembers) return;
    if (fault == Fault::kKillStandby || fault == Fault::kKillSource) rig.kill(target);
    if (fault == Fault::kPowerCutStandby) rig.power_cut(target, PowerCut::random(dice_.next()));
    if (fault == Fault::kIsolateStandby) cut(target, kStandby);
    if (fault == Fault::kPause) rig.member(target).machine->pause();
    const bool loses_requests = dice_.below(2) == 0;
    for (size_t i = kSource; fault == Fault::kCutOneWay && i < kStandby; ++i)
      rig.net.block(rig.member(loses_requests ? target : i).name,
                    rig.member(loses_requests ? i : target).name);
  }

  void heal() {
    rig.net.unblock_all();
    for (size_t i = 0; i < kMembers; ++i) {
      rig.member(i).machine->resume();
      if (!rig.member(i).running()) {
        ASSERT_TRUE(rig.start(i).ok());
      }
    }
  }

  // ---- Clients. The first writes to the source; the others use a standby.

  void next_call(size_t client) {
    if (is_stopped_) return;
    const size_t member =
        client == kRivalClient ? kRival : (client == 0 ? kSource : kStandby) + dice_.below(3);
    const std::string& login = tokens_[client == 0 ? 0 : client == kRivalClient ? 2 : 1];
    const std::string key = "k" + std::to_string(dice_.below(4)), value = "v" + std::to_string(++values_);
    Operation operation{.begin_ns = static_cast<int64_t>(rig.time.now())};
    plugin::Ref<RemoteCall> call;
    const uint64_t what = dice_.below(client == 0 ? 6 : 10);
    if (what < 3) {
      operation.changes = {{key, value}};
      const api::PutRequest put{.key = key, .value = value, .lease = what == 0 ? lease_ : 0};
      call = send(member, MethodId::kKVPut, put, login, 10 * kSecond);
    } else if (what < 5) {
      operation.changes = {{key, value}, {"k9", value}};
      const api::PutRequest puts[] = {{.key = key, .value = value}, {.key = "k9", .value = value}};
      api::RequestOp ops[2];
      for (size_t i = 0; i < 2; ++i) ops[i].set_request_put(&puts[i]);
      call = send(member, MethodId::kKVTxn, api::TxnRequest{.success = {ops, 2}}, login, 10 * kSecond);
    } else if (what == 5) {
      const api::LeaseGrantRequest grant{.TTL = 1000 + values_, .ID = values_};
      call = send(member, MethodId::kLeaseGrant, grant, login, 10 * kSecond);
    } else if (what == 6) {
      call = send(member, MethodId::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = lease_}, login,
                  10 * kSecond);
    } else {
      operation.readings = {{key, "", {}}};
      call = send(member, MethodId::kKVRange, api::RangeRequest{.key = key}, login, 10 * kSecond);
    }
    ++open_calls_;
    call->on_over = [this, client, call = call.get(), operation, what, id = values_] {
      --open_calls_;
      if (client != 0 && client != kRivalClient && !call->ok()) failures_ += call->text + "\n";
      if (what == 5 && call->ok()) granted_.push_back(id);
      if (what == 6 && call->ok()) {
        EXPECT_EQ(call->reply<api::LeaseKeepAliveResponse>(arena).TTL, 1000);
      }
      if (what != 5 && what != 6) record(operation, *call);
      rig.client_machine().at(rig.client_machine().now() + dice_.below(pause_ns_),
                              [this, client] { next_call(client); });
    };
  }

  void record(Operation operation, RemoteCall& call) {
    operation.end_ns = static_cast<int64_t>(rig.time.now());
    if (call.code == api::GrpcCode::kDataLoss) operation.outcome = Operation::Outcome::kRefused;
    if (call.ok()) operation.outcome = Operation::Outcome::kDone;
    if (call.ok() && operation.changes.size() == 1)
      operation.revision = call.reply<api::PutResponse>(arena).header->revision;
    if (call.ok() && operation.changes.size() == 2)
      operation.revision = call.reply<api::TxnResponse>(arena).header->revision;
    if (call.ok() && operation.changes.empty()) {
      const auto response = call.reply<api::RangeResponse>(arena);
      operation.revision = response.header->revision;
      for (const api::KeyValue& kv : response.kvs)
        operation.readings[0].found.push_back({std::string(kv.key), std::string(kv.value), kv.mod_revision});
    }
    history_.push_back(std::move(operation));
  }

  plugin::Ref<RemoteCall> open_watch(size_t member, const std::string& login) {
    const api::WatchCreateRequest create{.key = "k", .range_end = "l", .start_revision = 1};
    api::WatchRequest request;
    request.set_create_request(&create);
    return send(member, MethodId::kWatch, request, login, 0);
  }

  std::vector<LoggedChange> read_log(RemoteCall& watch, int64_t revision) {
    std::vector<LoggedChange> log;
    size_t next = 0;
    EXPECT_TRUE(wait([&] {
      for (; next < watch.messages.size(); ++next) {
        for (const api::Event& event : watch.reply<api::WatchResponse>(arena, next).events)
          log.push_back({event.kv->mod_revision, {std::string(event.kv->key), std::string(event.kv->value)}});
      }
      return (log.empty() ? 1 : log.back().revision) >= revision;
    })) << watch.text;
    return log;
  }

  // `watch`: set if there was no fault. It has then been open throughout, and no call may have failed.
  void check(plugin::Ref<RemoteCall> watch) {
    const size_t source = leader(kSource), primary = leader(kStandby);
    const int64_t last = state().promoted_revision;
    EXPECT_EQ(put(source, "k0"), 0) << "two writable clusters";
    EXPECT_TRUE(has(error, "corrupt cluster"));
    EXPECT_EQ(replica(source).state().store().revision(), last);
    const auto hash = [&](size_t member) {
      return ask<api::HashKVResponse>(member, MethodId::kMaintenanceHashKV,
                                      api::HashKVRequest{.revision = last})
          .hash;
    };
    EXPECT_EQ(hash(source), hash(primary));
    const lease::Lessor& leases = replica(primary).state().lessor;
    for (const int64_t id : granted_) EXPECT_EQ(leases.granted_ttl(id), 1000 + id);
    for (const int64_t id : replica(source).state().lessor.ids()) EXPECT_TRUE(leases.exists(id));
    EXPECT_EQ(watch ? failures_ : "", "");
    if (!watch) watch = open_watch(primary, token(primary));
    EXPECT_EQ(check_history(history_, read_log(*watch, replica(primary).state().store().revision())), "");
    for (size_t i = 0; i < kMembers; ++i) EXPECT_EQ(rig.member(i).fatal, "");
    for (size_t i = 0; i < kMembers; ++i) EXPECT_EQ(replica(i).env().metrics->repairs, 0u);
  }

  const uint64_t seed_;
  Dice dice_;
  std::vector<std::string> tokens_;
  int64_t lease_ = 0, values_ = 0;
  uint64_t pause_ns_ = 2 * kMillisecond, open_calls_ = 0;
  bool is_stopped_ = false;
  std::vector<Operation> history_;
  std::vector<int64_t> granted_;
  std::string failures_;
};

TEST(StandbySim, FaultsDuringAPromotionLeaveOneWritableClusterWithEveryWrite) {
  const uint64_t usual = !env_or("QUORATE_SOAK", "").empty() ? 10'000 : kSanitized ? 30 : 50;
  const uint64_t first = std::stoull(env_or("QUORATE_SEED", "1"));
  const uint64_t seeds = std::stoull(env_or("QUORATE_SIM_SEEDS", std::to_string(usual)));
  std::map<std::string, int> seen;
  for (uint64_t seed = first; seed < first + seeds; ++seed) {
    SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
    const auto run = std::make_unique<Simulation>(seed);
    EXPECT_NO_THROW(run->run(&seen));
    ASSERT_FALSE(HasFailure()) << run->logs();
  }
  for (const auto& [what, count] : seen) std::cout << what << ": " << count << "\n";
  if (seeds < 200) return;
  for (const char* what : {"fault while following", "fault while fencing", "fault while primary", "promoted",
                           "aborted", "not begun", "rival won", "rival lost"})
    EXPECT_GE(seen[what], static_cast<int>(seeds / 100)) << what;
}

}  // namespace
}  // namespace quorate::test
