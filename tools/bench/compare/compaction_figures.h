// Reports each compaction of a long run by itself, because the later ones cost more than the first.
#pragma once

#include <vector>

#include "compare/cluster.h"
#include "result.h"

namespace quorate::bench {

// A compaction's figures span the time until the next one, or until the end of the run. Borrows the cluster.
class CompactionFigures {
 public:
  // More compactions than this would flood the report, and measuring them would disturb the load.
  static constexpr uint64_t kMaxCompactions = 10;

  CompactionFigures(const Cluster& cluster, uint64_t interval_ns)
      : cluster_(cluster), interval_ns_(interval_ns) {}

  // For LoadShape::on_period_end. A period of less than half the interval is left out.
  void end_period(const Histogram& latency);
  const std::vector<Figure>& figures() const { return figures_; }

 private:
  const Cluster& cluster_;
  const uint64_t interval_ns_;
  int compactions_ = 0;
  uint64_t began_ns_ = 0, merge_cpu_ns_ = 0;  // at the start of the period
  std::vector<Figure> figures_;
};

}  // namespace quorate::bench
