#include "compare/machine.h"

#include <linux/magic.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

namespace quorate::bench {
namespace {

cpu_set_t own_cpus() {
  cpu_set_t cpus;
  CPU_ZERO(&cpus);
  sched_getaffinity(0, sizeof cpus, &cpus);
  return cpus;
}

// The type and device of the file system that holds `path`.
std::string file_system_of(const std::string& path) {
  struct stat status {};
  stat(path.c_str(), &status);
  const std::string device = format("%u:%u", major(status.st_dev), minor(status.st_dev));
  for (const std::string& line : split(read_file("/proc/self/mountinfo"), '\n')) {
    const std::vector<std::string> fields = split(line, ' ');
    const auto dash = std::find(fields.begin(), fields.end(), "-");
    if (fields.end() - dash > 2 && fields[2] == device)
      return format("%s on %s", dash[1].c_str(), dash[2].c_str());
  }
  return "unknown";
}

}  // namespace

std::string time_text(const char* pattern) {
  const time_t now = time(nullptr);
  tm parts{};
  char text[64];
  return {text, strftime(text, sizeof text, pattern, gmtime_r(&now, &parts))};
}

void describe_environment(Comparison& comparison, const std::vector<std::string>& command_line,
                          const std::string& scratch) {
  std::string command = "quorate-bench";
  for (const std::string& word : command_line)
    command += format(word.find(' ') == std::string::npos ? " %s" : " '%s'", word.c_str());
  utsname system{};
  uname(&system);
  const cpu_set_t cpus = own_cpus();
  std::string release = field_of(read_file("/etc/os-release"), "PRETTY_NAME=");
  std::erase(release, '"');
  comparison.environment = {{"command", command},
                            {"quorate_bench", QUORATE_VERSION},
                            {"started", time_text("%Y-%m-%dT%H:%M:%SZ")},
                            {"cpu", field_of(read_file("/proc/cpuinfo"), "model name")},
                            {"cpus", std::to_string(CPU_COUNT(&cpus))},
                            {"memory", field_of(read_file("/proc/meminfo"), "MemTotal")},
                            {"system", release},
                            {"kernel", format("%s %s %s", system.sysname, system.release, system.machine)},
                            {"file_system", file_system_of(scratch)},
                            {"load_average", read_file("/proc/loadavg").substr(0, 4)}};
  struct statfs volume {};
  if (statfs(scratch.c_str(), &volume) == 0 && (volume.f_type == TMPFS_MAGIC || volume.f_type == RAMFS_MAGIC))
    comparison.warnings.emplace_back(
        "the work directory is on a tmpfs, where fsync is free; set --work-dir to a disk");
}

CpuTimes CpuTimes::now() {
  enum Column { kName, kUser, kNice, kSystem, kIdle, kIoWait, kIrq, kSoftIrq, kSteal };
  const cpu_set_t cpus = own_cpus();
  const uint64_t tick_ns = kSecond / sysconf(_SC_CLK_TCK);
  CpuTimes times;
  for (const std::string& line : split(read_file("/proc/stat"), '\n')) {
    const std::vector<std::string> fields = split(line, ' ');
    if (fields.size() <= kSteal || !line.starts_with("cpu") || fields[kName] == "cpu" ||
        !CPU_ISSET(std::strtoull(line.c_str() + 3, nullptr, 10), &cpus))
      continue;
    for (int column = kUser; column <= kSteal; ++column) {
      const uint64_t ns = std::strtoull(fields[column].c_str(), nullptr, 10) * tick_ns;
      times.total += ns;
      if (column <= kSystem || column == kSteal) times.busy += ns;
    }
  }
  return times;
}

std::string busy_warning(const CpuTimes& before, const CpuTimes& after, uint64_t own_ns) {
  const uint64_t busy = after.busy - before.busy, total = after.total - before.total;
  // The kernel counts in ticks, so a short run proves nothing.
  if (total < kSecond / 2 || busy < own_ns + total / 4) return "";
  return format(
      "the machine is busy: other programs took %lu %% of the CPUs, so do not publish these figures",
      100 * (busy - own_ns) / total);
}

}  // namespace quorate::bench
