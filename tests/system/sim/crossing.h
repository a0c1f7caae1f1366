// Crosses heavy operations with bad conditions: one run has one operation, one or two conditions on one
// member of three, and a bystander at that member and at a healthy one. To add an operation or a condition,
// add a row to crossing_operations.cc or crossing_conditions.cc. In some runs the conditions end in the
// middle of the operation, and in some many clients run the operation at once.
//
// - No call of a bystander fails or takes over 3 s, plus two syncs of a slow log. A large delete on a slow
//   engine is exempt (docs/reference/failures.md).
// - While only reads are slow, a bystander's list of uncached keys gets its share of the device.
// - No read goes back behind the bystander's last put, and no lease is lost.
// - The operation ends with the right result, and the member starts again while the condition lasts.
// - All members agree once the condition is healed.
// - Once the clients have left, no member holds a permit, a reservation, a pin or a call.
#pragma once

#include <span>
#include <string>

#include "api/messages.h"
#include "server/server.h"
#include "support/cluster_rig.h"
#include "support/sim/sites.h"

namespace quorate::sim::crossing {

inline constexpr uint64_t kMs = 1'000'000, kSec = 1000 * kMs;
// The operations work on so many keys below "data/". All have this lease, and were written twice.
inline constexpr size_t kDataKeys = 400;
inline constexpr size_t kFewClients = 6;
inline constexpr size_t kManyClients = 100;  // more than any semaphore for reads has permits
inline constexpr int64_t kDataLease = 100;

// What operations, conditions and bystanders share.
class Scene {
 public:
  using Done = UniqueFunction<void(test::RemoteCall&)>;
  static constexpr size_t kSick = 0;  // the member that has the conditions

  explicit Scene(uint64_t seed);
  ~Scene() { is_over = true; }

  test::ClusterRig::Member& sick() { return rig.member(kSick); }
  server::Server& replica(size_t i) { return static_cast<server::Server&>(*rig.member(i).node); }
  void fail(const std::string& what);
  // Unless the run is over by then.
  void after(uint64_t ns, Task task);
  // `method` is like "KV/Put". `done` does not run once the run is over.
  template <typename Request>
  plugin::Ref<test::RemoteCall> call(test::VirtualClient& client, size_t member, const std::string& method,
                                     const Request& request, Done done) {
    auto made = client.call(rig.member(member).client_url, "/etcdserverpb." + method, request);
    made->on_over = [this, made = made.get(), done = std::move(done)]() mutable {
      if (!is_over) done(*made);
    };
    return made;
  }
  plugin::Ref<test::RemoteCall> watch(test::VirtualClient& client, size_t member,
                                      const api::WatchCreateRequest& create);
  // Runs until the call has succeeded, or fails the run.
  template <typename Request>
  void must(size_t member, const std::string& method, const Request& request) {
    const auto made = rig.call(member, "/etcdserverpb." + method, request);
    if (!made->ok()) fail(method + " failed: " + made->text);
  }
  void write_data(size_t member);
  // Stops or kills the member, and starts it again after a while.
  void interrupt(size_t member, bool is_clean);
  void start(size_t member);
  // Whether the member's process has not served all the time since then.
  bool was_down_since(size_t member, uint64_t ns) const { return up_since_ns[member] > ns; }

  test::Dice dice;
  Sites sites;
  std::string problem;  // what went wrong first
  bool is_over = false;
  bool heals_early = false;                   // in the middle of the operation
  std::vector<test::VirtualClient*> clients;  // each runs the operation
  size_t ended_operations = 0;
  int64_t last_data_revision = 0;         // where the last write_data() began
  uint64_t value_bytes = 150;             // the least; up to eight times as much
  size_t large_values = 0;                // so many of the keys have values that need several parts
  uint64_t slow_read_ns = 0;              // of the sick member
  uint64_t slow_reads_since_ns = 0;       // for the operation
  bool may_pause = false;                 // a condition can hold up any call for seconds
  std::array<uint64_t, 3> up_since_ns{};  // UINT64_MAX: it is down, or admits no clients yet
  uint64_t slow_sync_ns = 0;              // of the sick member
  bool has_slow_log = false, has_full_disk = false, had_full_disk = false, had_full_log = false;
  test::VirtualClient* bystander_client = nullptr;  // the one at the sick member
  test::ClusterRig rig;                             // last: calls end with it
};

struct Operation {
  const char* name;
  // Counts Scene::ended_operations in the end, and fails the run on a wrong result. `client` is an index
  // into Scene::clients.
  void (*start)(Scene&, size_t client);
  // Optional: what comes first, while all is well.
  void (*prepare)(Scene&) = nullptr;
  // It is one entry, during which a member applies nothing else.
  bool is_large_entry = false;
  // Many clients can run it at once.
  bool is_concurrent = false;
};

struct Condition {
  const char* name;
  void (*configure)(Scene&);  // optional; before the members start
  void (*begin)(Scene&);      // optional; before or during the operation
  bool may_pause = true;      // as in Scene
};

std::span<const Operation> operations();
std::span<const Condition> conditions();
// Ends all conditions that a running member can be rid of.
void heal(Scene&);
// Before the members start.
void allow_large_values(Scene&);

// The keys of a Range or a RangeStream.
size_t count_keys(test::RemoteCall& call, bool is_stream);

}  // namespace quorate::sim::crossing
