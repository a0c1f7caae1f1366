// The table of heavy operations. Those that are local to a member go to the sick one.
#include "system/sim/crossing.h"

namespace quorate::sim::crossing {
namespace {

using test::RemoteCall;

constexpr size_t kSick = Scene::kSick, kHealthy = 1;
const api::RangeRequest kAllData{.key = "data/", .range_end = "data0"};

// Like an operator, it repeats a call that finds the member unavailable. `check` gets a call that succeeded.
template <typename Request>
void until_done(Scene& s, size_t client, size_t member, const std::string& method, const Request& request,
                std::function<void(RemoteCall&)> check = nullptr, std::string_view also_done = {}) {
  s.call(*s.clients[client], member, method, request, [=, &s](RemoteCall& call) {
    if (call.code == api::GrpcCode::kUnavailable)
      return s.after(200 * kMs,
                     [=, &s] { until_done(s, client, member, method, request, check, also_done); });
    ++s.ended_operations;
    if (call.ok() && check) check(call);
    if (!call.ok() && call.text != also_done) s.fail(method + " failed: " + call.text);
  });
}

void when(Scene& s, std::function<bool()> holds, Task then) {
  if (holds()) return then();
  s.after(100 * kMs, [&s, holds, then = std::move(then)]() mutable { when(s, holds, std::move(then)); });
}

size_t any_member(Scene& s) { return s.dice.chance(300'000) ? kSick : kHealthy; }

void delete_data(Scene& s, size_t client) {
  until_done(s, client, any_member(s), "KV/DeleteRange",
             api::DeleteRangeRequest{kAllData.key, kAllData.range_end});
}

void revoke_lease(Scene& s, size_t client) {
  until_done(s, client, any_member(s), "Lease/LeaseRevoke", api::LeaseRevokeRequest{.ID = kDataLease},
             nullptr, "etcdserver: requested lease not found");
}

void compact(Scene& s, size_t client) {
  const api::CompactionRequest request{.revision = s.replica(kHealthy).state().store().revision(),
                                       .physical = true};
  until_done(s, client, kHealthy, "KV/Compact", request, nullptr,
             "etcdserver: mvcc: required revision has been compacted");
}

void defragment(Scene& s, size_t client) {
  until_done(s, client, kSick, "Maintenance/Defragment", api::DefragmentRequest());
}

// A member with a full engine refuses, and its error advises saving from another one.
void save_snapshot_at(Scene& s, size_t member) {
  s.call(
      s.rig.client(), member, "Maintenance/Snapshot", api::SnapshotRequest(), [&s, member](RemoteCall& call) {
        const bool is_full = s.had_full_disk && call.text.ends_with("save from another member");
        if (is_full || call.code == api::GrpcCode::kUnavailable)
          return s.after(200 * kMs, [&s, next = is_full ? kHealthy : member] { save_snapshot_at(s, next); });
        ++s.ended_operations;
        size_t bytes = 0;
        for (const std::string& message : call.messages) bytes += message.size();
        if (!call.ok() || bytes < kDataKeys * 300) s.fail("a snapshot is incomplete: " + call.text);
      });
}

void read_all(Scene& s, size_t client, const api::RangeRequest& request, bool is_stream) {
  until_done(s, client, kSick, is_stream ? "KV/RangeStream" : "KV/Range", request,
             [&s, is_stream](RemoteCall& call) {
               if (count_keys(call, is_stream) != kDataKeys) s.fail("a list is incomplete");
             });
}

void list(Scene& s, size_t client) { read_all(s, client, kAllData, false); }
void stream(Scene& s, size_t client) { read_all(s, client, kAllData, true); }

void list_by_value(Scene& s, size_t client) {
  api::RangeRequest request = kAllData;
  request.sort_order = api::RangeRequest::SortOrder::kDescend;
  request.sort_target = api::RangeRequest::SortTarget::kValue;
  read_all(s, client, request, false);
}

void read_many_ranges(Scene& s, size_t client) {
  static const api::RangeRequest range{.key = "data/11", .range_end = "data0", .limit = 20};
  static std::array<api::RequestOp, 20> ops;
  for (api::RequestOp& op : ops) op.set_request_range(&range);
  until_done(s, client, kSick, "KV/Txn", api::TxnRequest{.success = {ops.data(), ops.size()}},
             [&s](RemoteCall& call) {
               wire::Arena arena;
               size_t keys = 0;
               for (const api::ResponseOp& op : call.reply<api::TxnResponse>(arena).responses)
                 keys += op.response_range->kvs.size();
               if (keys != ops.size() * range.limit) s.fail("a transaction is incomplete");
             });
}

void hash(Scene& s, size_t client) {
  until_done(s, client, kSick, "Maintenance/HashKV", api::HashKVRequest());
}

// As a client does, it goes to another member if its stream ends.
void replay_at(Scene& s, size_t client, size_t member) {
  const std::string end = "data0" + std::to_string(client);  // watchers of one range would share their reads
  // With several clients, each event needs a look-up of its previous value.
  const bool is_only_client = s.clients.size() == 1;
  const int64_t from = is_only_client ? 2 : s.last_data_revision;
  const auto stream =
      s.watch(*s.clients[client], member,
              {.key = kAllData.key, .range_end = end, .start_revision = from, .prev_kv = true});
  const auto events = std::make_shared<size_t>(is_only_client ? 0 : kDataKeys);
  stream->on_over = [&s, client, events] {
    if (!s.is_over && *events != 2 * kDataKeys)
      s.after(200 * kMs, [&s, client] { replay_at(s, client, kHealthy); });
  };
  stream->on_answer = [&s, events](std::string_view message) {
    wire::Arena arena;
    api::WatchResponse response;
    if (wire::decode(&response, message, arena) != wire::DecodeError::kNone || response.canceled)
      return s.fail("a replay was cancelled");
    for (const api::Event& event : response.events) {
      if ((event.prev_kv != nullptr) != (++*events > kDataKeys)) s.fail("a wrong previous value");
      if (*events == 2 * kDataKeys) ++s.ended_operations;
    }
  };
}

void replay(Scene& s, size_t client) { replay_at(s, client, kSick); }

// A member with a full disk never catches up, and that is not the operation's fault.
void await_caught_up(Scene& s, size_t member) {
  const Index target = s.replica(kHealthy).state().store().applied();
  const auto has_caught_up = [&s, member, target] {
    return (member == kSick && s.has_full_disk) ||
           (s.rig.member(member).joined() && s.replica(member).state().store().applied() >= target);
  };
  when(s, has_caught_up, [&s] { ++s.ended_operations; });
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

void join(Scene& s, size_t) {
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

void return_to_cluster(Scene& s, size_t) {
  if (!s.sick().running()) s.start(kSick);
  await_caught_up(s, kSick);
}

const Operation kOperations[] = {
    {.name = "a large delete", .start = delete_data, .is_large_entry = true},
    {.name = "the end of a large lease", .start = revoke_lease, .is_large_entry = true},
    {"a compaction", compact},
    {"a defragmentation", defragment},
    {"a snapshot for a client", [](Scene& s, size_t) { save_snapshot_at(s, kSick); }},
    {"a join", join, add_learner},
    {"a snapshot for a member that returns", return_to_cluster, fall_behind},
    {.name = "a long list", .start = list, .is_concurrent = true},
    {.name = "a RangeStream", .start = stream, .is_concurrent = true},
    {.name = "a replay with previous values", .start = replay, .is_concurrent = true},
    {.name = "HashKV", .start = hash, .is_concurrent = true},
    {.name = "a sorted list", .start = list_by_value, .is_concurrent = true},
    {.name = "a transaction of many ranges", .start = read_many_ranges, .is_concurrent = true},
};

}  // namespace

std::span<const Operation> operations() { return kOperations; }

}  // namespace quorate::sim::crossing
