#include "resources.h"

#include "mvcc/store_impl.h"
#include "server/server.h"

namespace quorate::sim {

namespace {

using test::ClusterRig;

server::Replica& server_of(const ClusterRig::Member& m) {
  return static_cast<server::Server&>(*m.node).replica();
}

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
     [](ClusterRig::Member& m, const Load&) { return server_of(m).hub->unsynced(); }, 100, 0},
    {"running reads",
     [](ClusterRig::Member& m, const Load&) {
       return static_cast<mvcc::StoreImpl&>(*server_of(m).store).parts().pins.count();
     },
     1'000, 0},
    {"bytes that the engine has not synced",
     [](ClusterRig::Member& m, const Load&) { return server_of(m).store->retained_bytes(); }, 8192 * kKiB,
     64 * kKiB},
    {"bytes of the cache over its budget",
     [](ClusterRig::Member& m, const Load&) {
       const uint64_t bytes = server_of(m).store->cache_bytes();
       return bytes - std::min(bytes, m.options.cache_bytes);
     },
     0, 0},
};

std::string describe(const Resource& r, uint64_t held, uint64_t most) {
  return std::to_string(held) + " " + r.name + ", and there may be " + std::to_string(most);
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

}  // namespace quorate::sim
