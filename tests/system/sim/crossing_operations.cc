// The table of heavy operations. Those that are local to a member go to the sick one.
#include "system/sim/crossing.h"

namespace quorate::sim::crossing {
namespace {

using test::RemoteCall;

constexpr size_t kSick = Scene::kSick, kHealthy = 1;
const api::RangeRequest kAllData{.key = "data/", .range_end = "data0"};

// Like an operator, it repeats a call that finds the member unavailable. `check` gets a call that succeeded.
template <typename Request>
void until_done(Scene& s, size_t member, const std::string& method, const Request& request,
                std::function<void(RemoteCall&)> check = nullptr, std::string_view also_done = {}) {
  s.call(s.rig.client(), member, method, request, [=, &s](RemoteCall& call) {
    if (call.code == api::GrpcCode::kUnavailable)
      return s.after(200 * kMs, [=, &s] { until_done(s, member, method, request, check, also_done); });
    s.operation_has_ended = true;
    if (call.ok() && check) check(call);
    if (!call.ok() && call.text != also_done) s.fail(method + " failed: " + call.text);
  });
}

void when(Scene& s, std::function<bool()> holds, Task then) {
  if (holds()) return then();
  s.after(100 * kMs, [&s, holds, then = std::move(then)]() mutable { when(s, holds, std::move(then)); });
}

size_t any_member(Scene& s) { return s.dice.chance(300'000) ? kSick : kHealthy; }

void delete_data(Scene& s) {
  until_done(s, any_member(s), "KV/DeleteRange", api::DeleteRangeRequest{kAllData.key, kAllData.range_end});
}

void revoke_lease(Scene& s) {
  until_done(s, any_member(s), "Lease/LeaseRevoke", api::LeaseRevokeRequest{.ID = kDataLease}, nullptr,
             "etcdserver: requested lease not found");
}

void compact(Scene& s) {
  const api::CompactionRequest request{.revision = s.replica(kHealthy).store->revision(), .physical = true};
  until_done(s, kHealthy, "KV/Compact", request, nullptr,
             "etcdserver: mvcc: required revision has been compacted");
}

void defragment(Scene& s) { until_done(s, kSick, "Maintenance/Defragment", api::DefragmentRequest()); }

// A member with a full engine refuses, and says to save from another one.
void save_snapshot_at(Scene& s, size_t member) {
  s.call(
      s.rig.client(), member, "Maintenance/Snapshot", api::SnapshotRequest(), [&s, member](RemoteCall& call) {
        const bool is_full = s.has_full_disk && call.text.ends_with("save from another member");
        if (is_full || call.code == api::GrpcCode::kUnavailable)
          return s.after(200 * kMs, [&s, next = is_full ? kHealthy : member] { save_snapshot_at(s, next); });
        s.operation_has_ended = true;
        size_t bytes = 0;
        for (const std::string& message : call.messages) bytes += message.size();
        if (!call.ok() || bytes < kDataKeys * 300) s.fail("a snapshot is incomplete: " + call.text);
      });
}

void list(Scene& s, bool is_stream) {
  until_done(s, kSick, is_stream ? "KV/RangeStream" : "KV/Range", kAllData,
             [&s, is_stream](RemoteCall& call) {
               if (count_keys(call, is_stream) != kDataKeys) s.fail("a list is incomplete");
             });
}

void hash(Scene& s) { until_done(s, kSick, "Maintenance/HashKV", api::HashKVRequest()); }

// As a client does, it goes to another member if its stream ends.
void replay_at(Scene& s, size_t member) {
  const auto stream =
      s.watch(s.rig.client(), member,
              {.key = kAllData.key, .range_end = kAllData.range_end, .start_revision = 2, .prev_kv = true});
  stream->on_over = [&s] {
    if (!s.is_over && !s.operation_has_ended) s.after(200 * kMs, [&s] { replay_at(s, kHealthy); });
  };
  stream->on_answer = [&s, events = size_t{0}](std::string_view message) mutable {
    wire::Arena arena;
    api::WatchResponse response;
    if (wire::decode(&response, message, arena) != wire::DecodeError::kNone || response.canceled)
      return s.fail("a replay was cancelled");
    for (const api::Event& event : response.events) {
      if ((event.prev_kv != nullptr) != (++events > kDataKeys)) s.fail("a wrong previous value");
    }
    s.operation_has_ended = s.operation_has_ended || events == 2 * kDataKeys;
  };
}

// A member with a full disk never catches up, and that is not the operation's fault.
void await_caught_up(Scene& s, size_t member) {
  const Index target = s.replica(kHealthy).store->applied();
  const auto has_caught_up = [&s, member, target] {
    return (member == kSick && s.has_full_disk) ||
           (s.rig.member(member).joined() && s.replica(member).store->applied() >= target);
  };
  when(s, has_caught_up, [&s] { s.operation_has_ended = true; });
}

void add_learner(Scene& s) {
  s.rig.time.run_for(5 * kSec);  // a new member is refused until the others have been connected for so long
  test::ClusterRig::Member& learner = s.rig.add_machine();
  learner.options.join_existing = true;
  learner.options.initial_cluster = s.sick().options.initial_cluster;
  learner.options.initial_cluster.push_back({learner.name, {learner.peer_url}});
  learner.options.snapshot_bytes_per_second = s.dice.between(100, 1000) << 10;
  wire::Arena arena;
  api::MemberAddRequest request{.isLearner = true};
  request.peerURLs.push_back(arena, learner.peer_url);
  s.must(kHealthy, "Cluster/MemberAdd", request);
}

void join(Scene& s) {
  s.start(3);
  await_caught_up(s, 3);
}

void fall_behind(Scene& s) {
  s.up_since_ns[kSick] = UINT64_MAX;
  if (!s.rig.stop(kSick)) s.fail("a member does not stop");
  press_site("server: the log leaves memory early", 1'000'000);
  for (int round = 0; round < 3; ++round) {
    s.write_data(kHealthy);
    s.rig.time.run_for(kSec);
  }
  press_site("server: the log leaves memory early", 0);
  s.sick().options.snapshot_bytes_per_second = s.dice.between(100, 300) << 10;
}

void return_to_cluster(Scene& s) {
  if (!s.sick().running()) s.start(kSick);
  await_caught_up(s, kSick);
}

const Operation kOperations[] = {
    {.name = "a large delete", .start = delete_data, .is_large_entry = true},
    {.name = "the end of a large lease", .start = revoke_lease, .is_large_entry = true},
    {"a compaction", compact},
    {"a defragmentation", defragment},
    {"a snapshot for a client", [](Scene& s) { save_snapshot_at(s, kSick); }},
    {"a join", join, add_learner},
    {"a snapshot for a member that returns", return_to_cluster, fall_behind},
    {"a long list", [](Scene& s) { list(s, false); }},
    {"a RangeStream", [](Scene& s) { list(s, true); }},
    {"a replay with previous values", [](Scene& s) { replay_at(s, kSick); }},
    {"HashKV", hash},
};

}  // namespace

std::span<const Operation> operations() { return kOperations; }

}  // namespace quorate::sim::crossing
