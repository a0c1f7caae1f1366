// What an operator does to a running cluster.
#include <utility>

#include "system/bystander/disturbances.h"

namespace quorate::test::bystander {
namespace {

void delete_many_keys(Scenario& s) {
  const Client client = s.connect();
  const int keys = s.size(5000, 200'000);
  client.fill("deleted/", keys, 20);
  s.repeat("delete", {.pause = Millis(300)}, [client, keys](int64_t step) {
    if (step > 0) client.fill("deleted/", keys, 20);
    require(client.call(&Kv::DeleteRange, prefix_fields("deleted/")).deleted() == keys,
            "too few were deleted");
  });
}

void compact_history(Scenario& s) {
  s.repeat("compact", {}, [&s, client = s.connect()](int64_t) {
    for (int i = 0; i < s.size(5, 100); ++i) client.fill("compacted/", 1000, 100);
    s.compact(client, client.header().revision());
  });
}

void defragment(Scenario& s) {
  s.repeat("defragment", {.pause = Millis(1000)}, [&s, client = s.connect()](int64_t) {
    client.call(&Maintenance::Defragment);
    require(client.count(kBulkPrefix) == s.testbed.bulk_keys(), "keys are missing");
  });
}

void hash_store(Scenario& s) {
  // A new revision each time, so that no stored hash can be reused.
  s.repeat("hash", {.pause = s.pause(200, 0)}, [client = s.connect(), last = uint32_t{0}](int64_t) mutable {
    client.put("hashed");
    const uint32_t hash = client.call(&Maintenance::HashKV).hash();
    require(std::exchange(last, hash) != hash, "the hash ignores a write");
  });
}

void download_snapshots(Scenario& s) {
  s.repeat("snapshot", {.pause = s.pause(500, 0)}, [&s, client = s.connect()](int64_t) {
    CallContext context(client);
    const auto reader = Maintenance(client.channel).Snapshot(&context, {});
    size_t bytes = 0;
    for (pb::SnapshotResponse part; reader->Read(&part);) bytes += part.blob().size();
    const grpc::Status status = reader->Finish();
    require(status.ok(), status.error_message());
    require(bytes >= s.testbed.bulk_keys() * kBulkValueBytes, "the snapshot is smaller than the data");
  });
}

void join_member(Scenario& s) {
  s.once("join", [&s](int64_t) {
    Cluster& cluster = s.testbed.cluster();
    std::string error = cluster.add(s.testbed.member_setup(), /*learner=*/true);
    if (error.empty()) error = cluster.promote(Testbed::kMembers);
    require(error.empty(), error);
    require(cluster.caught_up(s.testbed.settings().timeout), "the new member did not catch up");
    const Client client{cluster[Testbed::kMembers].connect(), "", s.testbed.stop_token()};
    const auto local =
        client.call(&Kv::Range, prefix_fields(kBulkPrefix) + "count_only: true serializable: true");
    require(local.count() == s.testbed.bulk_keys(), "the new member lacks keys");
  });
}

void restart_members(Scenario& s) {
  // One round only: each new leader restarts the TTL of the abandoned lease.
  s.repeat("restart", {.pause = Millis(500), .min_steps = Testbed::kMembers}, [&s](size_t member) {
    if (member >= Testbed::kMembers) return;
    s.testbed.stop_member(member);
    s.testbed.start_member(member);
  });
}

}  // namespace

Disturbances maintenance_disturbances() {
  return {
      {"large_delete", "Deletes of 200,000 keys", delete_many_keys},
      {.name = "compaction",
       .description = "Compactions of 100,000 versions",
       .prepare = compact_history,
       .pairable = false},
      {"defragment", "Defragmentations", defragment},
      {"hash", "`HashKV` in a loop", hash_store},
      {"snapshot", "Snapshot downloads in a loop", download_snapshots},
      {.name = "join", .description = "A fourth member joins", .prepare = join_member, .pairable = false},
      {.name = "rolling_restart",
       .description = "A rolling restart",
       .prepare = restart_members,
       .pairable = false},
  };
}

}  // namespace quorate::test::bystander
