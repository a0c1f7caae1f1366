#include "resources.h"

#include "flow/buffer_pool.h"
#include "mvcc/store_impl.h"
#include "server/server.h"

namespace quorate::sim {

namespace {

using test::ClusterRig;

server::Server& server_of(const ClusterRig::Member& m) { return static_cast<server::Server&>(*m.node); }

using Load = test::Machine::Load;
struct Resource {
  const char* name;
  uint64_t (*held)(ClusterRig::Member&, const Load&);
  uint64_t ever;
  uint64_t at_rest;
};

constexpr uint64_t kKiB = 1024;
constexpr Resource kResources[] = {
    {"tasks of the loop", [](ClusterRig::Member&, const Load& load) -> uint64_t { return load.posted; },
     2'000, 50},
    {"timers", [](ClusterRig::Member&, const Load& load) -> uint64_t { return load.timers; }, 2'000, 200},
    {"tasks of helpers", [](ClusterRig::Member&, const Load& load) -> uint64_t { return load.offloaded; },
     500, 10},
    {"open files", [](ClusterRig::Member& m, const Load&) { return m.files->open_files(); }, 50, 12},
    {"watchers that are behind",
     [](ClusterRig::Member& m, const Load&) { return server_of(m).hub().unsynced(); }, 100, 0},
    {"running reads",
     [](ClusterRig::Member& m, const Load&) {
       return static_cast<mvcc::StoreImpl&>(server_of(m).state().store()).parts().pins.count();
     },
     1'000, 0},
    {"bytes that the engine has not synced",
     [](ClusterRig::Member& m, const Load&) { return server_of(m).state().store().retained_bytes(); },
     8192 * kKiB, 64 * kKiB},
    {"bytes of the cache over its budget",
     [](ClusterRig::Member& m, const Load&) {
       const uint64_t bytes = server_of(m).state().store().cache_bytes();
       return bytes - std::min(bytes, m.options.cache_bytes);
     },
     0, 0},
};

std::string describe(const Resource& r, uint64_t held, uint64_t most) {
  return std::to_string(held) + " " + r.name + ", and there may be " + std::to_string(most);
}

std::string held_by_server(server::ServiceContext& context) {
  std::string call;
  context.calls().for_each([&](server::Call& open) { call = open.method().path; });
  if (!call.empty()) return "a call of " + call;
  const server::Limits& limits = context.limits();
  for (const Semaphore* semaphore : limits.semaphores())
    if (!semaphore->is_idle()) return "a permit for calls";
  if (limits.kept_records->used() != 0 || limits.kept_requests->used() != 0) return "memory for slow clients";
  if (*limits.piecewise_responses != 0 || *limits.keep_alive_streams != 0) return "a response or a stream";
  if (context.hub().watchers() != 0 || !context.hub().large_reads().is_idle())
    return "a watcher or its permit";
  mvcc::ReadContext& reads = static_cast<mvcc::StoreImpl&>(context.store()).parts().reads;
  if (reads.pins.count() != 0) return "a pin";
  if (!reads.sort_permits()->is_idle() || !reads.hash_permit().is_idle() || !reads.usage_permit().is_idle())
    return "a permit of the store";
  return reads.urgent().is_idle() && reads.bulk().is_idle() ? "" : "memory for uncached reads";
}

}  // namespace

std::string too_much(ClusterRig::Member& member) {
  const Load load = member.machine->load();
  for (const Resource& r : kResources) {
    if (const uint64_t held = r.held(member, load); held > r.ever) return describe(r, held, r.ever);
  }
  return "";
}

std::string too_much_at_rest(ClusterRig::Member& member) {
  const Load load = member.machine->load();
  for (const Resource& r : kResources) {
    if (const uint64_t held = r.held(member, load); held > r.at_rest)
      return describe(r, held, r.at_rest) + " at rest";
  }
  // Segments and spares; the engine's directory, and nothing that was put aside or replaced.
  const std::string root = "/data/member";
  const std::vector<std::string> log_files = member.files->names(root + "/wal");
  if (log_files.size() > 8) return std::to_string(log_files.size()) + " files of the log at rest";
  for (const std::string& name : log_files) {
    if (name.starts_with("retained-")) return name + " at rest";
  }
  const std::vector<std::string> names = member.files->names(root);
  std::string all;
  for (const std::string& name : names) all += " " + name;
  if (names.size() > 5) return std::to_string(names.size()) + " things in the data directory at rest:" + all;
  return "";
}

void disconnect_client(ClusterRig& rig, const std::string& name) {
  for (size_t i = 0; i < rig.size(); ++i) {
    rig.net.block(name, rig.member(i).name);
    rig.net.reset(name, rig.member(i).name);
  }
}

std::string held_without_clients(ClusterRig& rig) {
  for (size_t i = 0; i < rig.size(); ++i) {
    const ClusterRig::Member& member = rig.member(i);
    if (!member.joined()) continue;
    std::string held = held_by_server(static_cast<server::Server&>(*member.node).context());
    const flow::BufferPool* pool = rig.net.client_buffers(member.name);
    if (held.empty() && pool != nullptr && pool->totals() != flow::Totals()) held = "memory of connections";
    if (!held.empty()) return member.name + " holds " + held + ", although its clients have left";
  }
  return "";
}

}  // namespace quorate::sim
