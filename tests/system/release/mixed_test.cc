// Locks, elections, leases and watches keep their guarantees while a cluster runs two versions, on the way up
// and back. scripts/soak.d/30-upgrade names the release in QUORATE_OLD_BUILD.
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <array>
#include <csignal>
#include <future>
#include <map>
#include <set>

#include "support/cluster/cluster.h"
#include "system/release/client.h"

namespace quorate::test {
namespace {
namespace api = etcdserverpb;

class MixedUpgrade : public testing::Test {
 protected:
  static constexpr size_t kMembers = 3;
  static constexpr Millis kGiveUp{300};

  void SetUp() override {
    ASSERT_NE(env_or("QUORATE_OLD_BUILD", ""), "") << "run scripts/soak.d/30-upgrade";
    ASSERT_TRUE(cluster_.start()) << cluster_.log();
  }

  void restart(size_t i, bool as_new) {
    ASSERT_EQ(cluster_[i].stop(), 0) << cluster_[i].log();
    kind_.binary = as_new ? quorate().binary : old_binary_;
    is_new_.at(i) = as_new;
    ASSERT_TRUE(cluster_.restart(i)) << cluster_.log();
    ASSERT_TRUE(cluster_.caught_up()) << cluster_.log();
  }

  std::string grant(size_t i, int ttl = 3600) {
    std::string id = std::to_string(++last_lease_);
    call_text(cluster_[i], "LeaseGrant", "ID: " + id + " TTL: " + std::to_string(ttl));
    return id;
  }
  // A new lease with the key `prefix` + "/key".
  std::string grant_with_key(size_t i, const std::string& prefix, int ttl) {
    std::string id = grant(i, ttl);
    call_text(cluster_[i], "Put", "key: '" + prefix + "/key' lease: " + id);
    return id;
  }
  api::RangeResponse list(size_t i, const std::string& prefix) {
    api::RangeRequest request;
    request.set_key(prefix + "/");
    request.set_range_end(prefix + "0");
    return call<api::RangeResponse>(cluster_[i], "Range", request);
  }
  bool reaches_count(size_t i, const std::string& prefix, int64_t count) {
    return wait_until(kCallLimit, [&] { return list(i, prefix).count() == count; });
  }

  struct Contest {
    std::string method, name;
    size_t first, retry;  // the members that get the call that fails, and its retry
  };
  bool wins(const Contest& contest, size_t i, const std::string& lease, Millis limit) {
    UnaryCaller caller(cluster_[i].connect());
    const auto request = caller.request_of(contest.method);
    const std::string text = "name: '" + contest.name + "' lease: " + lease;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, request.get()));
    return caller.call(contest.method, *request, {}, limit).status.ok();
  }

  // The first member is paused, and so cleans up only after the retry has won.
  void retry_and_expect_one_holder(const Contest& contest, const std::string& lease) {
    EXPECT_TRUE(wins(contest, contest.retry, lease, kCallLimit));
    cluster_[contest.first].process().signal(SIGCONT);
    grant(contest.first);  // the next write there follows the clean-up
    const std::string rival = grant(contest.first);
    EXPECT_FALSE(wins(contest, contest.retry, rival, kGiveUp)) << "two holders";
    ASSERT_TRUE(reaches_count(contest.retry, contest.name, 1)) << "the rival's key stays";
    EXPECT_EQ(std::to_string(list(contest.retry, contest.name).kvs(0).lease()), lease);
    call_text(cluster_[contest.first], "LeaseRevoke", "ID: " + lease);
    EXPECT_TRUE(wins(contest, contest.first, rival, kCallLimit));
    call_text(cluster_[contest.first], "LeaseRevoke", "ID: " + rival);
  }

  void retry_for_a_free_name(const Contest& contest, size_t leader) {
    const std::string lease = grant(contest.first);
    cluster_[leader].process().signal(SIGSTOP);
    EXPECT_FALSE(wins(contest, contest.first, lease, kGiveUp));
    call_text(cluster_[contest.first], "Range", "key: 'k' serializable: true");  // it has seen the call end
    cluster_[contest.first].process().signal(SIGSTOP);
    cluster_[leader].process().signal(SIGCONT);
    EXPECT_TRUE(reaches_count(contest.retry, contest.name, 1));
    retry_and_expect_one_holder(contest, lease);
  }

  void retry_behind_a_holder(const Contest& contest) {
    const std::string holder = grant(contest.retry), lease = grant(contest.first);
    ASSERT_TRUE(wins(contest, contest.retry, holder, kCallLimit));
    auto waiter =
        std::async(std::launch::async, [&] { return wins(contest, contest.first, lease, 3 * kGiveUp); });
    ASSERT_TRUE(reaches_count(contest.first, contest.name, 2));
    cluster_[contest.first].process().signal(SIGSTOP);
    EXPECT_FALSE(waiter.get());
    call_text(cluster_[contest.retry], "LeaseRevoke", "ID: " + holder);
    retry_and_expect_one_holder(contest, lease);
  }

  void check_retries(size_t leader) {
    for (size_t first = 0; first < kMembers; ++first) {
      for (size_t retry = 0; retry < kMembers; ++retry) {
        if (first == leader || is_new_.at(first) == is_new_.at(retry)) continue;
        for (const std::string method : {"v3lockpb.Lock.Lock", "v3electionpb.Election.Campaign"}) {
          SCOPED_TRACE(method + " at " + cluster_.name(first) + ", then at " + cluster_.name(retry));
          const Contest contest{method, "contest" + std::to_string(last_lease_), first, retry};
          retry_for_a_free_name(contest, leader);
          retry_behind_a_holder(contest);
        }
      }
    }
  }

  int64_t renew(size_t i, const std::string& lease) {
    grpc::ClientContext context;
    context.set_deadline(std::chrono::system_clock::now() + kCallLimit);
    const auto stub = api::Lease::NewStub(cluster_[i].connect());
    const auto stream = stub->LeaseKeepAlive(&context);
    api::LeaseKeepAliveRequest request;
    request.set_id(std::stoll(lease));
    api::LeaseKeepAliveResponse response;
    EXPECT_TRUE(stream->Write(request) && stream->Read(&response));
    context.TryCancel();
    (void)stream->Finish();
    return response.ttl();
  }

  // Each member renews a lease until a younger one has expired.
  void check_leases() {
    constexpr int kTtl = 5;
    std::array<std::string, kMembers> renewed;
    for (size_t i = 0; i < kMembers; ++i)
      renewed.at(i) = grant_with_key((i + 1) % kMembers, "renewed/" + std::to_string(i), kTtl);
    const auto granted = std::chrono::steady_clock::now();
    grant_with_key(0, "abandoned", kTtl + 1);
    EXPECT_TRUE(wait_until(kCallLimit, [&] {
      for (size_t i = 0; i < kMembers; ++i) EXPECT_EQ(renew(i, renewed.at(i)), kTtl);
      return list(0, "abandoned").count() == 0;
    }));
    EXPECT_GE(std::chrono::steady_clock::now() - granted, std::chrono::seconds(kTtl + 1));
    EXPECT_EQ(list(0, "renewed").count(), static_cast<int64_t>(kMembers));
    for (const std::string& lease : renewed) call_text(cluster_[0], "LeaseRevoke", "ID: " + lease);
  }

  void resume_watch(size_t i) {
    api::WatchRequest request;
    api::WatchCreateRequest& create = *request.mutable_create_request();
    create.set_key(std::string(1, '\0'));
    create.set_range_end(std::string(1, '\0'));
    create.set_prev_kv(true);
    create.set_start_revision(watched_revision_ + 1);
    watches_.at(i) = std::make_unique<WatchStream>(cluster_[i].connect());
    ASSERT_TRUE(watches_.at(i)->send(request));
  }

  // Every write of this test changes one key, so each revision has one event.
  void check_watches() {
    const int64_t current = list(0, "none").header().revision();
    std::set<std::string> histories;
    for (const auto& watch : watches_) {
      std::string history;
      for (int64_t revision = watched_revision_; revision < current;) {
        api::WatchResponse response;
        ASSERT_TRUE(watch->next(&response)) << "no event after revision " << revision;
        for (const auto& event : response.events()) {
          ASSERT_EQ(event.kv().mod_revision(), ++revision);
          history += event.ShortDebugString();
        }
      }
      histories.insert(history);
    }
    EXPECT_EQ(histories.size(), 1U);
    watched_revision_ = current;
  }

  // The learner never starts, so only a promotion fails as it does.
  void change_members_through(size_t i) {
    std::string result;
    const auto ask = [&](const std::string& method, const std::string& request) {
      wait_until(Millis(30'000), [&] {
        result = try_as("", cluster_[i], method, request);
        return result.find("unhealthy cluster") == std::string::npos;
      });
      return result;
    };
    const auto learners = [&] {
      api::MemberListRequest request;
      request.set_linearizable(true);
      std::map<std::string, std::string> ids;  // by URL
      const auto list = call<api::MemberListResponse>(cluster_[i], "MemberList", request);
      for (const api::Member& member : list.members()) {
        if (member.islearner()) ids[member.peerurls(0)] = "ID: " + std::to_string(member.id());
      }
      return ids;
    };
    // Within one second, the same URL would give the ID of a member that was removed.
    const std::string first = "unix://absent:" + std::to_string(10 + i), second = "unix://absent:2";
    ASSERT_EQ(ask("MemberAdd", "isLearner: true peerURLs: '" + first + "'"), "ok");
    const std::string id = learners()[first];
    ASSERT_EQ(ask("MemberUpdate", id + " peerURLs: '" + second + "'"), "ok");
    EXPECT_EQ(learners()[second], id);
    EXPECT_NE(ask("MemberPromote", id).find("in sync with leader"), std::string::npos) << result;
    ASSERT_EQ(ask("MemberRemove", id), "ok");
    EXPECT_TRUE(learners().empty());
  }

  const std::string old_binary_ = env_or("QUORATE_OLD_BUILD", "") + "/bin/quorate";
  ServerKind kind_{"quorate", old_binary_, true};
  // A pause must cause no election.
  Cluster cluster_{kind_, std::vector(kMembers, ServerSetup{.flags = {"--election-timeout=3000"}})};
  std::array<bool, kMembers> is_new_{};
  std::array<std::unique_ptr<WatchStream>, kMembers> watches_;
  int64_t last_lease_ = 0, watched_revision_ = 1;
};

TEST_F(MixedUpgrade, KeepsLocksElectionsLeasesAndWatches) {
  for (size_t i = 0; i < kMembers; ++i) resume_watch(i);
  const Contest lasting{"v3lockpb.Lock.Lock", "lasting", 0, 0};
  ASSERT_TRUE(wins(lasting, 0, grant(0), kCallLimit));
  for (const bool up : {true, false}) {
    for (size_t i = 0; i < kMembers; ++i) {
      SCOPED_TRACE((up ? "upgraded " : "rolled back ") + cluster_.name(i));
      call_text(cluster_[i], "Put", "key: 'replayed by the other version'");
      ASSERT_NO_FATAL_FAILURE(restart(i, up));
      resume_watch(i);
      EXPECT_FALSE(wins(lasting, i, grant(i), kGiveUp));
      ASSERT_TRUE(reaches_count(i, lasting.name, 1));
      const bool is_mixed = i + 1 < kMembers;
      for (size_t leader = 0; is_mixed && leader < kMembers; leader += kMembers - 1) {  // one of each version
        SCOPED_TRACE("led by " + cluster_.name(leader));
        ASSERT_EQ(cluster_.move_leader(leader), "") << cluster_.log();
        check_retries(leader);
        check_leases();
      }
      check_watches();
      ASSERT_FALSE(HasFailure()) << cluster_.log();
    }
  }
}

TEST_F(MixedUpgrade, EachVersionMakesTheChangesOfMembersThatTheOtherAsksFor) {
  ASSERT_NO_FATAL_FAILURE(restart(0, true));
  for (const size_t leader : {0, 1}) {
    ASSERT_EQ(cluster_.move_leader(leader), "") << cluster_.log();
    ASSERT_NO_FATAL_FAILURE(change_members_through(1 - leader));
  }
}

// The older release may deny what a role unlocks, but neither may allow more.
TEST_F(MixedUpgrade, ABuiltInRoleGainsNoRightBesideTheOtherVersion) {
  ASSERT_NO_FATAL_FAILURE(restart(0, true));
  enable_auth(cluster_[0]);
  std::map<std::string, std::string> tokens;
  for (const std::string name : {"monitor", "operator", "backup", "standby"}) {
    call_text(cluster_[0], "RoleAdd", "name: 'quorate:" + name + "'");
    add_user(cluster_[0], name, "quorate:" + name);
    tokens[name] = log_in(cluster_[0], name, password_of(name));
  }
  struct Probe {
    std::string method, request;
    std::set<std::string> allowed;
  };
  const Probe probes[] = {{"Put", "key: 'k'", {}},
                          {"Range", "key: 'k'", {}},
                          {"UserGrantRole", "user: 'operator' role: 'root'", {}},
                          {"MemberRemove", "ID: 1", {}},
                          {"Alarm", "action: ACTIVATE memberID: 1 alarm: NOSPACE", {}},
                          {"Alarm", "action: DEACTIVATE memberID: 1 alarm: NOSPACE", {"operator"}},
                          {"Alarm", "action: DEACTIVATE memberID: 1 alarm: CORRUPT", {"standby"}},
                          {"Compact", "revision: 1000000", {"operator", "standby"}},
                          {"Defragment", "", {"operator"}},
                          {"HashKV", "", {"operator", "standby"}},
                          {"UserList", "", {"monitor", "operator"}}};
  call_text(cluster_[0], "RoleAdd", "name: 'tenant'");
  call_text(cluster_[0], "RoleGrantPermission", "name: 'tenant' perm { key: 'a' range_end: 'b' }");
  add_user(cluster_[0], "tenant", "tenant");
  const std::string login = "Authorization: " + log_in(cluster_[0], "tenant", password_of("tenant"));
  for (const size_t leader : {0, 1}) {
    ASSERT_EQ(cluster_.move_leader(leader), "") << cluster_.log();
    for (size_t i = 0; i < kMembers; ++i) {
      // The older release would show the tenant a quota that encloses its prefix.
      const Ended usage = run({{find_program("curl"), "-sS", "--noproxy", "*", "-H", login, "-d",
                                R"({"prefix":"YQ=="})", cluster_[i].client_url() + "/v3/inspect/usage"},
                               {},
                               {}});
      EXPECT_EQ(usage.out.find("permission denied") == std::string::npos, i == 0 && leader == 0) << usage.out;
      for (const auto& [name, token] : tokens) {
        for (const Probe& probe : probes) {
          SCOPED_TRACE(probe.method + " as " + name + " at " + cluster_.name(i) + ", led by " +
                       cluster_.name(leader));
          const std::string result = try_as(token, cluster_[i], probe.method, probe.request);
          const bool is_denied = result.find("permission denied") != std::string::npos;
          EXPECT_TRUE(is_denied || probe.allowed.contains(name)) << result;
          EXPECT_TRUE(!is_denied || !probe.allowed.contains(name) || i != 0 || leader != 0);
        }
      }
    }
  }
  ASSERT_TRUE(cluster_.caught_up());
  std::set<uint32_t> hashes;
  for (size_t i = 0; i < kMembers; ++i) {
    hashes.insert(call<api::HashResponse>(cluster_[i], "Hash", api::HashRequest()).hash());
    EXPECT_EQ(call_text(cluster_[i], "Alarm", ""), "");
  }
  EXPECT_EQ(hashes.size(), 1U);
  set_default_token("");
}

TEST_F(MixedUpgrade, EachVersionTransfersLeadershipToAPreferredMemberOfTheOther) {
  for (const size_t i : {0, 1}) {
    cluster_[i].setup().flags.push_back("--leader-priority=" + std::to_string(8 + i));
    ASSERT_NO_FATAL_FAILURE(restart(i, i == 0));
    EXPECT_TRUE(wait_until(Millis(120'000), [&] { return cluster_.leader() == i; })) << cluster_.log();
  }
}

}  // namespace
}  // namespace quorate::test
