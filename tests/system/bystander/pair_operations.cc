#include "system/bystander/pairs.h"

namespace quorate::test::bystander {
namespace {

Disturbance single_delete(const std::string& name, int keys) {
  const auto prepare = [keys](Scenario& s) {
    const Client client = s.connect();
    client.fill("deleted/", keys, 20);
    s.once("delete", [client, keys](int64_t) {
      require(client.call(&Kv::DeleteRange, prefix_fields("deleted/")).deleted() == keys,
              "too few were deleted");
    });
  };
  return {name, "A delete of " + std::to_string(keys) + " keys", prepare};
}

void end_large_lease(Scenario& s) {
  const Client client = s.connect();
  const int64_t lease = client.grant(3600);
  client.fill("leased/", 200'000, 20, lease);
  s.once("revoke", [client, lease](int64_t) {
    client.call(&Lease::LeaseRevoke, field("ID", lease));
    require(client.count("leased/") == 0, "keys have outlived their lease");
  });
}

// The learner is added beforehand, so that its snapshot begins together with the condition.
void start_learner(Scenario& s) {
  Cluster& cluster = s.testbed.cluster();
  const std::string error = cluster.announce(s.testbed.member_setup(), /*learner=*/true);
  require(error.empty(), error);
  s.once("join", [&s, &cluster](int64_t) {
    require(cluster.restart(Testbed::kMembers), "the new member did not start");
    const Client client{cluster[Testbed::kMembers].connect(), "", s.testbed.stop_token()};
    const std::string count = prefix_fields(kBulkPrefix) + "count_only: true serializable: true";
    require(client.call(&Kv::Range, count).count() == s.testbed.bulk_keys(), "the new member lacks keys");
  });
}

void list_bulk_data(Scenario& s) {
  s.repeat("list", {.pause = Millis(300)}, [client = s.connect(), keys = s.testbed.bulk_keys()](int64_t) {
    require(client.call(&Kv::Range, prefix_fields(kBulkPrefix)).kvs_size() == keys, "the list is incomplete");
  });
}

void stream_bulk_data(Scenario& s) {
  s.repeat("stream", {.pause = Millis(300)}, [client = s.connect(), keys = s.testbed.bulk_keys()](int64_t) {
    CallContext context(client);
    const auto reader =
        Kv(client.channel).RangeStream(&context, parse<pb::RangeRequest>(prefix_fields(kBulkPrefix)));
    int received = 0;
    for (pb::RangeStreamResponse part; reader->Read(&part);) received += part.range_response().kvs_size();
    const grpc::Status status = reader->Finish();
    require(status.ok(), status.error_message());
    require(received == keys, "the stream is incomplete");
  });
}

// The later keys of the bulk data evict both versions of these from the cache.
void replay_with_previous_values(Scenario& s) {
  constexpr int kKeys = 1500;
  const Client client = s.connect();
  const std::string watch = field("key", kBulkPrefix) + field("range_end", numbered(kBulkPrefix, kKeys)) +
                            field("start_revision", client.header().revision() + 1) + "prev_kv: true";
  s.testbed.write_bulk_data();
  s.repeat("replay", {.threads = 3, .pause = Millis(300)}, [client, watch](int64_t) {
    require(Watch(client, watch).read_events(kKeys).prev_kv().value().size() == kBulkValueBytes,
            "a wrong prev_kv");
  });
}

}  // namespace

Disturbances heavy_operations() {
  const auto existing = [](const std::string& name) { return find_disturbances(name).front(); };
  return {
      single_delete("large_delete", 300'000),
      single_delete("huge_delete", 800'000),
      {"lease_end", "The end of a lease with 200,000 keys", end_large_lease},
      existing("compaction"),
      existing("defragment"),
      existing("snapshot"),
      existing("hash"),
      {"join", "A learner joins", start_learner},
      {"long_list", "Lists of 100 MB", list_bulk_data},
      {"range_stream", "`RangeStream`s of 100 MB", stream_bulk_data},
      {"replay", "Three watchers replay 1,500 uncached events with `prev_kv`", replay_with_previous_values},
  };
}

}  // namespace quorate::test::bystander
