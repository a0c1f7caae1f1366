#include "compare/compaction_figures.h"

#include <utility>

namespace quorate::bench {

void CompactionFigures::end_period(const Histogram& latency) {
  const uint64_t now = now_ns(), merge_cpu = cluster_.merge_cpu_ns();
  const uint64_t length = now - std::exchange(began_ns_, now);
  const uint64_t merges = merge_cpu - std::exchange(merge_cpu_ns_, merge_cpu);
  const int number = compactions_++;
  if (number == 0 || length < interval_ns_ / 2) return;
  const auto add = [&](const char* id, const char* label, double value) {
    figures_.push_back(
        {format("%s.compaction_%d", id, number), format("Compaction %d: %s", number, label), value});
  };
  add("p99_ms", "latency p99, ms", latency.quantile(0.99) / 1e6);
  if (merge_cpu != 0) add("merge_cpu_s", "CPU time of merges, s", to_seconds(merges));
  add("disk_mib", "disk afterwards, MiB",
      static_cast<double>(cluster_.disk_bytes()) / cluster_.size() / (1 << 20));
}

}  // namespace quorate::bench
