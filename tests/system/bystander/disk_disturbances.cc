// Disks that are slow but healthy. The preloaded library does not reach etcd, whose disks stay fast.
#include "support/faults/slow_disk.h"
#include "system/bystander/disturbances.h"

namespace quorate::test::bystander {
namespace {

void list_cold_keys(Scenario& s) {
  const Client client = s.connect();
  const int keys = s.size(600, 4000);
  // Other data lies between the keys, so each needs a read of its own.
  for (int i = 0; i < keys; ++i) {
    client.put(numbered("cold/", i), random_value(40, i));
    client.put("between", random_value(20'000, i));
  }
  s.testbed.write_bulk_data();
  client.call(&Maintenance::Defragment);  // empties the engine's write buffer
  for (size_t i = 0; i < Testbed::kMembers; ++i)
    set_disk_delay(s.testbed.cluster()[i], "data.read", s.pause(4, 2));
  s.repeat("cold list", {.pause = Millis(300)}, [client, keys, term = client.header().raft_term()](int64_t) {
    require(client.call(&Kv::Range, prefix_fields("cold/")).kvs_size() == keys, "the list is incomplete");
    require(client.header().raft_term() == term, "the leader has changed");
  });
}

void stall_log(Scenario& s) {
  const Client client = s.connect();
  s.repeat("hiccup", {.pause = Millis(3000)}, [&s, client, term = client.header().raft_term()](int64_t) {
    Server& leader = s.testbed.cluster()[0];
    set_disk_delay(leader, "wal", std::chrono::hours(1));
    std::this_thread::sleep_for(s.pause(1300, 700));
    set_disk_delay(leader, "wal", {});
    require(client.header().raft_term() == term, "the leader has changed");
  });
}

}  // namespace

Disturbances disk_disturbances() {
  return {{.name = "cold_list",
           .description = "Lists of 4,000 uncached keys at 2 ms a read (etcd is not slowed)",
           .prepare = list_cold_keys,
           .pairable = false,
           .configure = use_slow_disk},
          {.name = "hiccups",
           .description = "The leader's log stalls for 0.7 s at times (etcd is not slowed)",
           .prepare = stall_log,
           .pairable = false,
           .configure = use_slow_disk}};
}

}  // namespace quorate::test::bystander
