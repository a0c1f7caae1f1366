#include "system/sim/crossing.h"

namespace quorate::sim::crossing {

Scene::Scene(uint64_t seed)
    : dice(seed), sites(seed, 0), rig({.seed = seed, .transport = dice.chance(800'000) ? "grpc" : "tcp"}) {}

void Scene::fail(const std::string& what) {
  if (!problem.empty()) return;
  problem = what;
  rig.timeline.add("check", what);
}

void Scene::after(uint64_t ns, Task task) {
  rig.client_machine().at(rig.client_machine().now() + ns, [this, task = std::move(task)]() mutable {
    if (!is_over) task();
  });
}

plugin::Ref<test::RemoteCall> Scene::watch(test::VirtualClient& client, size_t member,
                                           const api::WatchCreateRequest& create) {
  auto stream = client.open(rig.member(member).client_url, "/etcdserverpb.Watch/Watch");
  api::WatchRequest request;
  request.set_create_request(&create);
  stream->send(request);
  return stream;
}

void Scene::write_data(size_t member) {
  last_data_revision = replica(member).state().store().revision() + 1;
  constexpr size_t kPerTxn = 40;
  for (size_t n = 0; n < kDataKeys;) {
    wire::Arena arena;
    api::TxnRequest txn;
    std::array<api::PutRequest, kPerTxn> puts;
    for (api::PutRequest& put : puts) {
      put = {.key = arena.copy("data/" + std::to_string(1000 + n++)),
             .value = arena.copy(std::string(n <= large_values ? 200'000 : dice.heavy(value_bytes, 3), 'v')),
             .lease = kDataLease};
      api::RequestOp op;
      op.set_request_put(&put);
      txn.success.push_back(arena, op);
    }
    must(member, "KV/Txn", txn);
  }
}

void Scene::interrupt(size_t member, bool is_clean) {
  test::ClusterRig::Member& m = rig.member(member);
  if (!m.running()) return;
  up_since_ns[member] = UINT64_MAX;
  rig.timeline.add(m.name, is_clean ? "is stopped" : "is killed");
  if (is_clean) {
    (void)rig.stop(member, 60 * kSec);  // a full disk fails the close
  } else if (dice.chance(500'000)) {
    rig.kill(member);
  } else {
    rig.power_cut(member, test::PowerCut::random(dice.next(), true));
  }
  rig.time.run_for(dice.below(3 * kSec));
  start(member);
}

void Scene::start(size_t member) {
  rig.member(member).files->clear_faults();  // a start writes to the log
  if (const plugin::Status status = rig.start(member); !status.ok())
    fail("a member does not start: " + std::string(status.text()));
}

size_t count_keys(test::RemoteCall& call, bool is_stream) {
  wire::Arena arena;
  if (!is_stream) return call.reply<api::RangeResponse>(arena).kvs.size();
  size_t keys = 0;
  for (size_t i = 0; i < call.messages.size(); ++i)
    keys += call.reply<api::RangeStreamResponse>(arena, i).range_response->kvs.size();
  return keys;
}

}  // namespace quorate::sim::crossing
