// Watchers that are far behind, stop reading, or arrive in large numbers.
#include "support/sanitizer.h"
#include "system/bystander/disturbances.h"

namespace quorate::test::bystander {
namespace {

void reopen_old_watches(Scenario& s) {
  const Client client = s.connect();
  client.fill("history/", kSanitized ? 20'000 : 150'000, 20);
  // The range is too wide to replay key by key. The filter keeps flow control from pausing the scan.
  s.repeat("reopen", {.pause = s.pause(5, 20), .min_steps = 5},
           [client, watch = std::shared_ptr<Watch>()](int64_t) mutable {
             watch = std::make_shared<Watch>(client,
                                             prefix_fields("history/") + "start_revision: 1 filters: NOPUT");
           });
  s.repeat("replay", {.pause = s.pause(20, 100)}, [client](int64_t) {
    Watch(client, field("key", kFirstKey) + "start_revision: 1").read_events(1);
  });
}

void stall_watchers(Scenario& s) {
  // Otherwise gRPC widens the window and buffers the events in the client.
  grpc::ChannelArguments small_window;
  small_window.SetInt(GRPC_ARG_HTTP2_BDP_PROBE, 0);
  small_window.SetInt(GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, 65'535);
  // Their unsent events exceed the budget of all connections: 64 MiB in the short form, 512 MiB at 2 GiB.
  const auto watches = std::make_shared<std::list<Watch>>();
  for (int i = 0; i < s.size(100, 700); ++i)
    watches->emplace_back(s.testbed.connect(0, small_window), field("key", "unread"));
  s.repeat(
      "unread event", {.pause = Millis(500), .min_steps = 3},
      [client = s.connect(), watches](int64_t step) { client.put("unread", random_value(1'000'000, step)); });
}

void update_large_pods(Scenario& s) {
  const int pods = s.size(300, 6000), retained = s.size(50, 5000);
  const Client client = s.connect();
  const int64_t filled = client.fill("pods/", pods, 16'000);
  s.repeat("update", {.threads = s.size(2, 64), .pause = s.pause(10, 0), .min_steps = retained},
           [client, pods](int64_t step) {
             client.put(numbered("pods/", step % pods), random_value(16'000, step));
           });

  const auto watch = std::make_shared<Watch>(s.connect(), prefix_fields("pods/") + "prev_kv: true");
  const auto received = std::make_shared<std::atomic<int64_t>>(filled);
  s.repeat("pod watch", {}, [watch, received](int64_t) {
    const pb::WatchResponse response = watch->read();
    for (const mvccpb::Event& event : response.events()) {
      require(event.has_prev_kv(), "an event has no prev_kv");
      *received = event.kv().mod_revision();
    }
  });

  s.repeat("compact", {}, [&s, client = s.connect(), received, retained](int64_t) {
    const int64_t revision = client.header().revision();
    // Whether the watcher keeps up is a matter of speed, which only the full size tests.
    const auto newest = [&] {
      return s.testbed.settings().full_size ? client.header().revision() : received->load();
    };
    s.await([&] { return newest() >= revision + retained; }, "the updates or their events have stopped");
    s.compact(client, revision);
  });
}

// A transaction cannot put a key twice, and blocking calls would take most of the run.
void put_versions(const Client& client, const std::string& key, int versions) {
  struct Call {
    explicit Call(const Client& caller) : context(caller) {}
    CallContext context;
    pb::PutResponse response;
    grpc::Status status;
  };
  const auto request = parse<pb::PutRequest>(field("key", key) + field("value", "v"));
  Kv stub(client.channel);
  grpc::CompletionQueue queue;
  while (versions > 0) {
    std::list<Call> calls;
    for (; versions > 0 && calls.size() < 1000; --versions) {
      Call& call = calls.emplace_back(client);
      stub.AsyncPut(&call.context, request, &queue)->Finish(&call.response, &call.status, &call);
    }
    void* tag = nullptr;
    bool ok = false;
    for (size_t i = 0; i < calls.size(); ++i) queue.Next(&tag, &ok);
    for (const Call& call : calls) require(call.status.ok(), call.status.error_message());
  }
}

void replay_past_hot_key(Scenario& s) {
  const Client client = s.connect();
  put_versions(client, "hot", s.size(2000, 100'000));
  client.put("quiet", "old");
  client.put("quiet", "new");
  s.repeat("replay with prev_kv", {.pause = Millis(200)}, [client](int64_t) {
    Watch watch(client, "key: 'quiet' start_revision: 1 prev_kv: true");
    require(watch.read_events(2).prev_kv().value() == "old", "a wrong prev_kv");
  });
}

void reconnect_watches(Scenario& s) {
  s.repeat("reconnect", {.pause = Millis(500)}, [&s, client = s.connect()](int64_t) {
    const int connections = s.size(10, 100), watches_each = 100;
    // Each watch has missed one event.
    const std::string start = field("start_revision", client.header().revision() + 1);
    client.fill("watched/", connections * watches_each, 100);
    std::deque<Watch> streams;
    for (int i = 0; i < connections; ++i) streams.emplace_back(s.connect());
    for (int i = 0; i < connections * watches_each; ++i)
      streams[i % connections].create(field("key", numbered("watched/", i)) + start);
    for (Watch& stream : streams) stream.read_events(watches_each);
  });
}

}  // namespace

Disturbances watch_disturbances() {
  return {
      {"old_watches", "Watches keep reopening 150,000 events back", reopen_old_watches},
      {"stalled_watchers", "700 watchers of a 1 MB value stop reading", stall_watchers},
      {.name = "kubernetes_16k",
       .description = "64 writers of 16 kB, a `prev_kv` watcher, and compactions",
       .prepare = update_large_pods,
       .pairable = false},
      {"hot_key_replay", "`prev_kv` replays past 100,000 versions of another key", replay_past_hot_key},
      {"watch_reconnects", "10,000 watches reconnect together", reconnect_watches},
  };
}

}  // namespace quorate::test::bystander
