#include "host/config/system_info.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <unistd.h>

#include <algorithm>
#include <vector>

#include "host/config/config_file.h"
#include "host/config/flags_values.h"

namespace quorate::host {
namespace {

std::vector<std::string> lines_of(const std::string& path) {
  std::string text;
  return read_text_file(path, &text).ok() ? split_list(text, '\n') : std::vector<std::string>();
}

bool lists_memory(const std::string& list) {
  return ("," + list + ",").find(",memory,") != std::string::npos;
}

// The process's cgroup in the v2 hierarchy, or in the v1 hierarchy of the memory controller. Empty: none.
std::string own_cgroup(const std::string& root, bool is_v2) {
  for (const std::string& line : lines_of(root + "/proc/self/cgroup")) {  // ID:CONTROLLERS:PATH
    const size_t first = line.find(':'), second = line.find(':', first + 1);
    if (second == std::string::npos) continue;
    const std::string controllers = line.substr(first + 1, second - first - 1);
    if (is_v2 ? controllers.empty() : lists_memory(controllers)) return line.substr(second + 1);
  }
  return {};
}

// The lowest number in `file` of the directory `mount` + `below` and of its parents up to `mount`.
uint64_t lowest_limit(const std::string& mount, std::string below, const char* file) {
  uint64_t limit = UINT64_MAX;
  while (true) {
    std::string path = mount;
    const std::vector<std::string> lines = lines_of(path.append(below).append("/").append(file));
    const uint64_t value = lines.empty() ? 0 : parse_unsigned(lines[0]).value_or(0);  // or "max"
    if (value != 0) limit = std::min(limit, value);
    const size_t slash = below.rfind('/');
    if (slash == std::string::npos) return limit;
    below.erase(slash);
  }
}

}  // namespace

uint64_t cgroup_memory_limit(const std::string& root) {
  uint64_t limit = UINT64_MAX;
  for (const std::string& line : lines_of(root + "/proc/self/mountinfo")) {
    // ID PARENT DEVICE ROOT MOUNT_POINT OPTIONS [TAGS...] - TYPE SOURCE SUPER_OPTIONS
    const std::vector<std::string> fields = split_list(line, ' ');
    if (fields.size() < 10) continue;
    const std::string& type = fields[fields.size() - 3];
    const bool is_v2 = type == "cgroup2";
    if (!is_v2 && !(type == "cgroup" && lists_memory(fields.back()))) continue;
    // A container without a cgroup namespace sees its own cgroup as the root of the mount.
    const std::string top = fields[3] == "/" ? "" : fields[3];
    const std::string own = own_cgroup(root, is_v2);
    const std::string below = own.starts_with(top) ? own.substr(top.size()) : "";
    limit = std::min(limit,
                     lowest_limit(root + fields[4], below, is_v2 ? "memory.max" : "memory.limit_in_bytes"));
  }
  return limit;
}

uint64_t available_memory() {
  const uint64_t physical =
      static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  return std::min(physical, cgroup_memory_limit());
}

std::string default_route_address() {
  std::string interface;
  for (const std::string& line : lines_of("/proc/net/route")) {
    const std::vector<std::string> fields = split_list(line, '\t');  // 0: interface, 1: destination, 7: mask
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
