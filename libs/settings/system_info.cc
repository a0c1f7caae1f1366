#include "libs/settings/system_info.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <vector>

#include "libs/settings/config_file.h"
#include "libs/settings/flags_values.h"

namespace quorate::host {
namespace {

std::vector<std::string> lines_of(const std::string& path) {
  std::string text;
  return read_text_file(path, &text).ok() ? split(text, '\n') : std::vector<std::string>();
}

bool lists(const std::string& list, const std::string& controller) {
  return ("," + list + ",").find("," + controller + ",") != std::string::npos;
}

// The process's cgroup in the v2 hierarchy, or in the v1 hierarchy of that controller. Empty: none.
std::string own_cgroup(const std::string& root, bool is_v2, const std::string& controller) {
  for (const std::string& line : lines_of(root + "/proc/self/cgroup")) {  // ID:CONTROLLERS:PATH
    const size_t first = line.find(':'), second = line.find(':', first + 1);
    if (second == std::string::npos) continue;
    const std::string controllers = line.substr(first + 1, second - first - 1);
    if (is_v2 ? controllers.empty() : lists(controllers, controller)) return line.substr(second + 1);
  }
  return {};
}

// A word of the file's first line. 0: it is missing, or says that there is no limit ("max", "-1").
uint64_t number_in(const std::string& path, size_t word = 0) {
  const std::vector<std::string> lines = lines_of(path);
  const std::vector<std::string> words = split(lines.empty() ? "" : lines[0], ' ');
  return word < words.size() ? parse_unsigned(words[word]).value_or(0) : 0;
}

// The number after `name` in a file of such lines, with or without a unit. 0: there is none.
uint64_t number_after(const std::string& path, const std::string& name) {
  for (const std::string& line : lines_of(path)) {
    std::vector<std::string> words = split(line, ' ');
    std::erase(words, "");
    if (words.size() > 1 && words[0] == name) return parse_unsigned(words[1]).value_or(0);
  }
  return 0;
}

// Of two limits, where 0 is none.
uint64_t lower_limit(uint64_t a, uint64_t b) { return a == 0 || (b != 0 && b < a) ? b : a; }

// The lowest that `read` finds in the directory of the process's cgroup and in its parents; 0 is no limit.
uint64_t lowest_limit(const std::string& root, const std::string& controller,
                      uint64_t (*read)(const std::string& directory, bool is_v2)) {
  uint64_t limit = UINT64_MAX;
  for (const std::string& line : lines_of(root + "/proc/self/mountinfo")) {
    // ID PARENT DEVICE ROOT MOUNT_POINT OPTIONS [TAGS...] - TYPE SOURCE SUPER_OPTIONS
    const std::vector<std::string> fields = split(line, ' ');
    if (fields.size() < 10) continue;
    const std::string& type = fields[fields.size() - 3];
    const bool is_v2 = type == "cgroup2";
    if (!is_v2 && !(type == "cgroup" && lists(fields.back(), controller))) continue;
    // A container without a cgroup namespace sees its own cgroup as the root of the mount.
    const std::string top = fields[3] == "/" ? "" : fields[3];
    const std::string own = own_cgroup(root, is_v2, controller), mount = root + fields[4];
    for (std::string below = own.starts_with(top) ? own.substr(top.size()) : "";;) {
      if (const uint64_t value = read(mount + below, is_v2); value != 0) limit = std::min(limit, value);
      const size_t slash = below.rfind('/');
      if (slash == std::string::npos) break;
      below.erase(slash);
    }
  }
  return limit;
}

}  // namespace

uint64_t cgroup_memory_limit(const std::string& root) {
  return lowest_limit(root, "memory", [](const std::string& directory, bool is_v2) {
    // Above memory.high the kernel throttles the process.
    if (is_v2)
      return lower_limit(number_in(directory + "/memory.max"), number_in(directory + "/memory.high"));
    // The second includes the ancestors that a container cannot see, such as the task in Amazon ECS.
    return lower_limit(number_in(directory + "/memory.limit_in_bytes"),
                       number_after(directory + "/memory.stat", "hierarchical_memory_limit"));
  });
}

uint64_t cgroup_cpu_limit(const std::string& root) {
  return lowest_limit(root, "cpu", [](const std::string& directory, bool is_v2) -> uint64_t {
    const uint64_t quota = number_in(directory + (is_v2 ? "/cpu.max" : "/cpu.cfs_quota_us"));
    const uint64_t period =
        is_v2 ? number_in(directory + "/cpu.max", 1) : number_in(directory + "/cpu.cfs_period_us");
    return quota == 0 || period == 0 ? 0 : (quota - 1) / period + 1;
  });
}

uint32_t available_cpus() {
  cpu_set_t set;
  CPU_ZERO(&set);
  const long cpus =
      sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : sysconf(_SC_NPROCESSORS_ONLN);
  return static_cast<uint32_t>(std::min(static_cast<uint64_t>(std::max(cpus, 1L)), cgroup_cpu_limit()));
}

AvailableMemory available_memory(const std::string& root) {
  uint64_t machine =
      static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  // LXC shows a container's size only there; sysconf() reports the host's.
  const uint64_t kib = number_after(root + "/proc/meminfo", "MemTotal:");
  if (kib != 0 && kib <= machine / 1024) machine = kib * 1024;
  const uint64_t limit = cgroup_memory_limit(root);
  return {.bytes = std::min(machine, limit), .is_limit = limit <= machine};
}

std::string default_route_address() {
  std::string interface;
  for (const std::string& line : lines_of("/proc/net/route")) {
    const std::vector<std::string> fields = split(line, '\t');  // 0: interface, 1: destination, 7: mask
    if (interface.empty() && fields.size() > 7 && fields[1] == "00000000" && fields[7] == "00000000")
      interface = fields[0];
  }
  ifaddrs* all = nullptr;
  if (interface.empty() || getifaddrs(&all) != 0) return {};
  char text[INET_ADDRSTRLEN] = "";
  for (const ifaddrs* one = all; one != nullptr && *text == 0; one = one->ifa_next) {
    if (one->ifa_addr != nullptr && one->ifa_addr->sa_family == AF_INET && interface == one->ifa_name)
      inet_ntop(AF_INET, &reinterpret_cast<const sockaddr_in*>(one->ifa_addr)->sin_addr, text, sizeof text);
  }
  freeifaddrs(all);
  return text;
}

}  // namespace quorate::host
