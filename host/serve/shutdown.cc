#include "host/serve/shutdown.h"

#include <utility>

namespace quorate::host {

void Shutdown::begin(bool can_serve) {
  constexpr uint64_t kNoticeNs = 200'000'000;  // a round trip, also of a client far away
  if (std::exchange(has_begun_, true)) return;
  parts_.log.write(plugin::LogLevel::kInfo, kMainCaller, "closing server",
                   json_fields({{"name", parts_.options.name}}));
  parts_.net.stop_listening(plugin::ListenerRole::kClient);
  if (!parts_.net.dismiss_clients() || !can_serve) return drain_node();
  after(kNoticeNs, [this] { drain_node(); });
}

// The peers' connections and listeners stay for as long as the node needs them to transfer its leadership.
void Shutdown::drain_node() {
  // This must come after the node's own limits: an election timeout for a transfer, then 5 s for the calls
  // and 1 s for the log.
  after(7'000'000'000 + parts_.options.election_ms * 1'000'000, [this] {
    parts_.log.write(plugin::LogLevel::kWarn, kMainCaller,
                     "calls did not finish before the shutdown timeout; closing their connections", "{}");
    parts_.executor.stop();
  });
  parts_.node.drain([this] {
    parts_.stop_dialing();  // or the node would reconnect to the peers that it has just left
    parts_.net.drain([this] { parts_.executor.stop(); });
    // No call is left, but an idle client that does not read never closes its connection.
    constexpr uint64_t kLingerNs = 300'000'000;
    after(kLingerNs, [this] { parts_.executor.stop(); });
  });
}

void Shutdown::after(uint64_t delay_ns, Task task) {
  parts_.executor.at(parts_.executor.clock().monotonic_ns() + delay_ns, std::move(task));
}

}  // namespace quorate::host
