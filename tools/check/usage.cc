#include "tools/check/usage.h"

#include <dlfcn.h>
#include <malloc.h>
#include <sys/resource.h>

#include <filesystem>
#include <fstream>

namespace quorate::check {
namespace {

int64_t count_entries(const char* directory) {
  return std::distance(std::filesystem::directory_iterator(directory), {});
}

template <typename Function>
Function* find_function(const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_DEFAULT, name));
}

}  // namespace

int64_t count_threads() { return count_entries("/proc/self/task"); }
int64_t count_descriptors() { return count_entries("/proc/self/fd"); }

int64_t count_mappings_below(const char* directory) {
  std::ifstream maps("/proc/self/maps");
  int64_t count = 0;
  for (std::string line; std::getline(maps, line);)
    count += line.find(directory) != std::string::npos ? 1 : 0;
  return count;
}

int64_t count_sleeps() {
  rusage usage{};
  getrusage(RUSAGE_THREAD, &usage);
  return usage.ru_nvcsw;
}

int64_t heap_bytes() {
  if (auto* sanitizer = find_function<size_t()>("__sanitizer_get_current_allocated_bytes"))
    return static_cast<int64_t>(sanitizer());
  if (auto* jemalloc = find_function<int(const char*, void*, size_t*, void*, size_t)>("mallctl")) {
    uint64_t epoch = 1;
    size_t bytes = 0, cached = 0, size = sizeof bytes;
    jemalloc("thread.tcache.flush", nullptr, nullptr, nullptr, 0);
    jemalloc("epoch", nullptr, nullptr, &epoch, sizeof epoch);  // refreshes the statistics
    jemalloc("stats.allocated", &bytes, &size, nullptr, 0);
    // It counts what other threads have freed into their caches as allocated. Arena 4096 is the sum of all.
    jemalloc("stats.arenas.4096.tcache_bytes", &cached, &size, nullptr, 0);
    return static_cast<int64_t>(bytes - cached);
  }
  const struct mallinfo2 info = mallinfo2();
  return static_cast<int64_t>(info.uordblks + info.hblkhd);
}

}  // namespace quorate::check
