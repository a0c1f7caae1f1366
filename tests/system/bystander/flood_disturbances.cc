// Large numbers of ordinary calls, streams and connections. The short forms pause, to save CPU time.
#include <fstream>

#include "system/bystander/disturbances.h"

namespace quorate::test::bystander {
namespace {

void flood_lists(Scenario& s) {
  const int keys = s.size(200, 1000), pages = s.testbed.bulk_keys() / keys;
  std::vector<Client> clients(s.size(4, 32));
  for (Client& client : clients) client = s.connect();
  s.repeat("list",
           {.threads = static_cast<int>(clients.size()), .pause = s.pause(200, 0), .min_steps = pages},
           [=](int64_t step) {
             const int64_t first = step % pages * keys;
             const std::string range = field("key", numbered(kBulkPrefix, first)) +
                                       field("range_end", numbered(kBulkPrefix, first + keys));
             const Client& client = clients[step % clients.size()];
             require(client.call(&Kv::Range, range).kvs_size() == keys, "a list is incomplete");
           });
}

void flood_writes(Scenario& s) {
  s.repeat("put", {.threads = s.size(16, 200), .pause = s.pause(30, 0), .min_steps = s.size(200, 5000)},
           [client = s.connect()](int64_t step) {
             client.put(numbered("written/", step), random_value(1000, step));
           });
}

std::string limits_file_of(const Server& server) { return server.folder() + "/limits.toml"; }

// Empty at first, because a release without quotas would not start.
void use_limits_file(Server& server) {
  if (!server.kind().ours) return;
  std::ofstream(limits_file_of(server)) << "\n";
  server.setup().flags.push_back("--limits-file=" + limits_file_of(server));
}

void flood_prefix(Scenario& s) {
  std::ofstream(limits_file_of(s.testbed.cluster()[0]))
      << "[[quota]]\nprefix = 'flood/'\nsize = '" << s.size(2, 200) << " MB'\n";
  const auto is_full = std::make_shared<std::atomic<bool>>();
  s.repeat("put", {.threads = s.size(4, 32), .pause = s.pause(50, 0), .min_steps = s.size(100, 25'000)},
           [is_full, client = s.connect(), value = random_value(100'000, 1)](int64_t step) {
             try {
               client.put(numbered("flood/", step), value);
             } catch (const CallError& error) {
               if (std::string(error.what()).find("quota of the prefix") == std::string::npos) throw;
               *is_full = true;
             }
           });
  s.once("quota",
         [&s, is_full](int64_t) { s.await([&] { return is_full->load(); }, "no quota stops the flood"); });
}

void flood_leases(Scenario& s) {
  s.repeat("lease", {.threads = s.size(8, 100), .pause = s.pause(80, 0), .min_steps = s.size(50, 1000)},
           [client = s.connect()](int64_t step) {
             client.grant(2);  // left to expire
             const int64_t lease = client.grant(3600);
             const std::string key = numbered("leased/", step);
             client.put(key, "v", lease);
             client.call(&Lease::LeaseRevoke, field("ID", lease));
             require(client.count(key) == 0, "a key outlived its lease");
           });
}

void flood_connections(Scenario& s) {
  for (int i = 0; i < 4; ++i) {
    const int held = s.size(25, 500);
    s.repeat("connect " + std::to_string(i), {.pause = s.pause(25, 0), .min_steps = held},
             [&s, clients = std::vector<Client>(held)](int64_t step) mutable {
               Client& client = clients[step % clients.size()] = s.connect();
               require(client.count(kFirstKey) == 1, "a new connection got a wrong response");
             });
  }
}

// The short form has as many streams, to exceed the 10,000 ordinary calls of a connection. They share leases.
void open_keep_alive_streams(Scenario& s) {
  constexpr int kBatches = 21, kBatch = 500;
  const Client client = s.connect();
  std::vector<int64_t> leases(s.size(100, kBatches * kBatch));
  in_parallel(50, leases.size(), [&](int i) { leases[i] = client.grant(3600); });
  const auto streams = std::make_shared<std::deque<KeepAlive>>();
  s.repeat("keep-alive streams", {.min_steps = kBatches}, [=, pause = s.pause(500, 50)](int64_t step) {
    const size_t first = step % kBatches * kBatch, end = first + kBatch;
    while (streams->size() < end) streams->emplace_back(client, leases[streams->size() % leases.size()]);
    for (size_t i = first; i < end; ++i) (*streams)[i].send();
    for (size_t i = first; i < end; ++i) require((*streams)[i].read_ttl() > 0, "a lease expired");
    require(client.count(kFirstKey) == 1, "a wrong response beside the streams");
    if (step >= kBatches) std::this_thread::sleep_for(pause);
  });
}

}  // namespace

Disturbances flood_disturbances() {
  return {
      {"list_flood", "32 clients list 10 MB each", flood_lists},
      {"write_flood", "200 writers of 1 kB", flood_writes},
      {.name = "prefix_flood",
       .description = "2.5 GB of puts to a prefix with a quota of 200 MB",
       .prepare = flood_prefix,
       .pairable = false,
       .configure = use_limits_file},
      {"lease_flood", "100 callers grant, revoke and abandon leases", flood_leases},
      {"connection_flood", "2,000 connections, constantly replaced", flood_connections},
      {"keep_alive_streams", "10,500 keep-alive streams on one connection", open_keep_alive_streams},
  };
}

}  // namespace quorate::test::bystander
