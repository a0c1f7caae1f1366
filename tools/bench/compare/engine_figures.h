// Measures the storage engine apart from the write-ahead log and the record cache.
#pragma once

#include "compare/comparison.h"

namespace quorate::bench {

// Spans a load. A figure that a server cannot give is left out. Borrows the cluster.
class EngineFigures {
 public:
  explicit EngineFigures(const Cluster& cluster);

  // Right after the load.
  void add_reads(std::vector<Figure>& figures) const;
  // When background work has ended: the version, the options and the statistics.
  void add_state(Sample& sample) const;

 private:
  const Cluster& cluster_;
  const std::string metrics_before_;
  const uint64_t read_before_;
};

// Compacts the whole history beside small puts.
void measure_compaction(Session& session, std::vector<Figure>& figures);

// Files one of an engine's statistics under the sample's options or statistics.
void add_statistic(Sample& sample, const std::string& name, double value);

}  // namespace quorate::bench
