// A role is edited under watches, which are live, replay, or stop reading. A watch gets no event and no
// progress past the loss of its permission while that lasts, and lacks no event once the permission is back.
#include <gtest/gtest.h>

#include <list>

#include "api/messages.h"
#include "server/server.h"
#include "support/cluster_rig.h"
#include "support/sim/sites.h"
#include "system/sim/seeds.h"

namespace quorate::sim::role_edit {
namespace {

constexpr uint64_t kMs = 1'000'000;

struct Watch {
  size_t member = 0;
  int64_t next = 0;  // every revision is one of its events
  bool is_created = false, is_over = false;
  plugin::Ref<test::RemoteCall> call{};
};

class Scenario {
 public:
  explicit Scenario(uint64_t seed) : dice_(seed), sites_(seed, 0), rig_({.seed = seed}) {}

  void run() {
    set_up();
    for (int round = 0; round < 8; ++round) {
      rig_.time.run_for(50 * kMs);
      open();
      work(dice_.heavy(2, 4));
      allowed_until_ = change("Auth/RoleRevokePermission",
                              api::AuthRoleRevokePermissionRequest{.role = "app", .key = "k"});
      if (dice_.chance(800'000)) stay_revoked();
      allowed_until_ = INT64_MAX;
      grant();
    }
    rig_.net.unblock_all();
    rig_.time.run_for(7000 * kMs);
    for (const Watch& watch : watches_) EXPECT_TRUE(watch.is_over || watch.next == revision() + 1);
  }
  uint64_t resumed_events = 0;

 private:
  server::Server& replica(size_t i) { return static_cast<server::Server&>(*rig_.member(i).node); }
  int64_t revision() { return replica(0).state().store().revision(); }
  uint64_t sent_events() { return replica(0).hub().sent_events(); }
  // Returns the header's revision.
  template <typename Request>
  int64_t change(const std::string& method, const Request& request) {
    const auto call = rig_.call(0, "/etcdserverpb." + method, request);
    EXPECT_TRUE(call->ok()) << call->text;
    wire::Arena arena;
    return call->template reply<api::AuthEnableResponse>(arena).header->revision;
  }
  void grant() {
    const api::Permission permission{.key = "k"};
    change("Auth/RoleGrantPermission",
           api::AuthRoleGrantPermissionRequest{.name = "app", .perm = &permission});
  }
  void set_up() {
    for (size_t i = 0; i < rig_.size(); ++i) {
      test::ClusterRig::Member& member = rig_.member(i);
      member.options.watch_progress_interval_ns = 100 * kMs;
      member.auth->connections_are = Principal{.name = "admin", .external = true, .groups = {"root"}};
      member.auth->tokens["app"] = {.name = "app", .external = true, .groups = {"app"}};
    }
    for (const char* site :
         {"watch: a late round", "watch: a watcher falls behind", "watch: recent events are forgotten",
          "watch: history by the revision", "watch: a catch-up is sent read by read"})
      press_site(site, static_cast<uint32_t>(dice_.below(3) * 400'000));
    rig_.start_all();
    ASSERT_TRUE(rig_.run_until_ready(30'000 * kMs));
    change("Auth/UserAdd", api::AuthUserAddRequest{.name = "root", .password = "root"});
    change("Auth/UserGrantRole", api::AuthUserGrantRoleRequest{.user = "root", .role = "root"});
    change("Auth/RoleAdd", api::AuthRoleAddRequest{.name = "app"});
    change("Auth/AuthEnable", api::AuthEnableRequest());
    grant();
  }

  void work(uint64_t puts) {
    const api::WatchProgressRequest progress;
    api::WatchRequest request;
    request.set_progress_request(&progress);
    if (dice_.chance(300'000)) rig_.net.unblock_all();
    if (dice_.chance(300'000)) rig_.net.block(rig_.member(dice_.below(3)).name, "watchers");
    for (; puts != 0; --puts) {
      change("KV/Put", api::PutRequest{.key = "k", .value = std::string(dice_.heavy(500, 5), 'v')});
      for (const Watch& watch : watches_) {
        if (dice_.chance(100'000)) watch.call->send(request);
        EXPECT_EQ(replica(watch.member).hub().broken_invariant(), "");
      }
    }
  }
  void stay_revoked() {
    const uint64_t sent = sent_events();
    work(dice_.heavy(1, 4));
    if (dice_.chance(100'000))
      compacted_ = change("KV/Compact", api::CompactionRequest{.revision = revision()});
    rig_.time.run_for(dice_.heavy(10 * kMs, 6));
    rig_.net.unblock_all();
    rig_.time.run_for(20 * kMs);
    EXPECT_EQ(sent_events(), sent) << "not even older events are sent";
    withheld_ = revision();
  }

  void open() {
    const int64_t from =
        std::max<int64_t>(revision() + 1 - static_cast<int64_t>(dice_.below(2) * dice_.below(50)), 2);
    Watch& watch = watches_.emplace_back(Watch{dice_.below(3), from});
    watch.call = client_.open(rig_.member(watch.member).client_url, "/etcdserverpb.Watch/Watch");
    watch.call->token = "app";
    watch.call->on_answer = [this, &watch](std::string_view message) { check(watch, message); };
    const api::WatchCreateRequest create{
        .key = "k", .start_revision = from, .progress_notify = true, .prev_kv = dice_.chance(500'000)};
    api::WatchRequest request;
    request.set_create_request(&create);
    watch.call->send(request);
    rig_.net.unblock_all();
    ASSERT_TRUE(rig_.time.run_until([&] { return watch.is_created; }, 1000 * kMs));
  }
  void check(Watch& watch, std::string_view message) {
    wire::Arena arena;
    api::WatchResponse response;
    ASSERT_EQ(wire::decode(&response, message, arena), wire::DecodeError::kNone);
    watch.is_created = true;
    watch.is_over = watch.is_over || response.canceled;
    EXPECT_TRUE(!response.canceled || watch.next < std::min(compacted_, response.compact_revision))
        << response.cancel_reason;
    if (response.created || response.canceled) return;
    for (const api::Event& event : response.events) {
      resumed_events += watch.next == withheld_ ? 1 : 0;
      ASSERT_EQ(event.kv->mod_revision, watch.next++);
    }
    EXPECT_LE(response.header->revision, std::min(allowed_until_, watch.next - 1));
  }

  test::Dice dice_;
  Sites sites_;
  int64_t allowed_until_ = INT64_MAX, compacted_ = 0, withheld_ = 0;
  std::list<Watch> watches_;
  test::ClusterRig rig_;  // calls end with it
  test::VirtualClient& client_ =
      rig_.add_client("watchers", test::ClusterRig::peer_limits(), plugin::ListenerRole::kClient);
};

TEST(RoleEdits, WithholdEventsAndLoseNone) {
  uint64_t resumed_events = 0;
  for (const uint64_t seed : seeds(30, 8)) {
    Scenario scenario(seed);
    scenario.run();
    ASSERT_FALSE(HasFailure()) << "QUORATE_SEED=" << seed;
    resumed_events += scenario.resumed_events;
  }
  EXPECT_GT(resumed_events, 0u);
}

}  // namespace
}  // namespace quorate::sim::role_edit
