#include "growth/growth.h"

#include <algorithm>
#include <array>
#include <cstdio>

#include "compare/compare.h"
#include "compare/servers.h"

namespace quorate::bench {
namespace {

constexpr uint64_t kFactor = 10;

struct Dimension {
  std::string_view name;
  StoreShape shape;             // of the small store
  uint64_t StoreShape::*grows;  // the field that is multiplied
};

constexpr std::array<Dimension, 5> kDimensions = {{
    {"keys", {.keys = 200'000, .value_bytes = 100}, &StoreShape::keys},
    {"bytes", {.keys = 37'500, .value_bytes = 4000}, &StoreShape::keys},
    {"versions", {.keys = 10'000, .value_bytes = 100, .versions = 20}, &StoreShape::versions},
    {"leases", {.keys = 20'000, .value_bytes = 100, .has_leases = true}, &StoreShape::keys},
    {"watches", {.keys = 20'000, .value_bytes = 100, .has_watches = true}, &StoreShape::keys},
}};

std::vector<Dimension> dimensions_of(const Arguments& arguments) {
  std::vector<Dimension> chosen;
  for (const std::string& name : split(arguments.text("dimensions"), ',')) {
    const auto* found = std::ranges::find(kDimensions, name, &Dimension::name);
    if (found == kDimensions.end())
      throw UsageError(format("unknown dimension '%s'", printable(name).c_str()));
    uint64_t& size = chosen.emplace_back(*found).shape.*found->grows;
    size = static_cast<uint64_t>(std::clamp(static_cast<double>(size) * arguments.real("scale"), 1.0, 1e7));
  }
  if (chosen.empty()) throw UsageError("--dimensions is empty");
  return chosen;
}

// Returns how many steps are marked.
size_t print_table(const std::vector<StepCost>& small, const std::vector<StepCost>& large) {
  printf("%-15s %26s %15s %15s %13s\n", "step", "CPU, us/item", "peak, MiB", "disk, MiB", "stall, ms");
  size_t marked = 0;
  for (size_t i = 0; i < small.size(); ++i) {
    const StepCost &a = small[i], &b = large[i];
    const std::string marks = marks_of(a, b);
    marked += marks.empty() ? 0 : 1;
    printf("%-15s %9.2f %9.2f %5.2fx %7lu %7lu %7lu %7lu %6lu %6lu%s%s\n", a.step.c_str(),
           a.cpu_us_per_item(), b.cpu_us_per_item(), b.cpu_us_per_item() / a.cpu_us_per_item(),
           a.peak_bytes >> 20, b.peak_bytes >> 20, a.disk_bytes >> 20, b.disk_bytes >> 20,
           a.stall_ns / kMillisecond, b.stall_ns / kMillisecond, marks.empty() ? "" : "  <- ", marks.c_str());
  }
  printf("\n");
  fflush(stdout);
  return marked;
}

}  // namespace

// Each rule has a floor, below which a difference is noise.
std::string marks_of(const StepCost& small, const StepCost& large) {
  std::string marks;
  const auto mark_if = [&](bool grows, const char* what) {
    if (grows) marks.append(marks.empty() ? "" : ", ").append(what);
  };
  mark_if(large.cpu_ns > 200 * kMillisecond && large.cpu_us_per_item() > 1.5 * small.cpu_us_per_item(),
          "CPU");
  mark_if(large.peak_bytes > kFactor * small.peak_bytes, "memory");
  mark_if(large.disk_bytes > kFactor * small.disk_bytes, "disk");
  mark_if(large.stall_ns > 100 * kMillisecond && large.stall_ns > 3 * small.stall_ns, "stall");
  return marks;
}

Command growth_command() {
  Flags flags = {
      {"dimensions", Flag::kText, "keys,bytes,versions,leases,watches", "What grows, separated by commas"},
      {"scale", Flag::kReal, "1", "Multiplies both sizes"},
      {"settle", Flag::kDuration, "5m", "Longest wait for the background work of a step"}};
  for (const Flag& flag : compare_command().flags) {
    for (const char* name : {"engines", "transports", "etcd", "quorate", "no-cache", "server-flag",
                             "quorate-flag", "vary", "etcd-flag", "work-dir"})
      if (flag.name == name) flags.push_back(flag);
  }
  return {"growth", "", "Run a store's whole life at two sizes, and mark what grows faster than the job",
          0,        0,  flags,
          {}};
}

int run_growth(const Arguments& arguments) {
  const std::vector<Dimension> dimensions = dimensions_of(arguments);
  const ScratchDirectory scratch(arguments.text("work-dir"));
  size_t marked = 0;
  for (const Server& server : servers_of(arguments, scratch.path())) {
    for (const Dimension& dimension : dimensions) {
      const auto life = [&](uint64_t factor) {
        StoreShape shape = dimension.shape;
        shape.*dimension.grows *= factor;
        Cluster cluster(server, 1, false, scratch.path());
        return measure_life(cluster, shape, arguments.duration("settle"));
      };
      const StoreShape& shape = dimension.shape;
      printf("%s, %s: %lu keys, %lu records of %lu bytes, and ten times the %s\n", server.name.c_str(),
             std::string(dimension.name).c_str(), shape.keys, shape.keys * shape.versions, shape.value_bytes,
             dimension.grows == &StoreShape::keys ? "keys" : "records");
      fflush(stdout);
      const std::vector<StepCost> small = life(1);
      marked += print_table(small, life(kFactor));
    }
  }
  printf("Steps that grew faster than the job: %zu\n", marked);
  return 0;
}

}  // namespace quorate::bench
