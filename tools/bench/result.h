// What one run of a workload measured.
#pragma once

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base.h"

namespace quorate::bench {

// Latencies in nanoseconds, in 64 buckets per power of two: a quantile is within 0.8 % of the truth.
class Histogram {
 public:
  void add(uint64_t ns, uint64_t times = 1) {
    buckets_[index(ns)] += times;
    count_ += times;
    min_ = std::min(min_, ns);
    max_ = std::max(max_, ns);
    const auto value = static_cast<double>(ns);
    sum_ += value * times;
    squares_ += value * value * times;
  }

  uint64_t count() const { return count_; }
  double min() const { return count_ == 0 ? 0 : min_; }
  double max() const { return max_; }
  double mean() const { return count_ == 0 ? 0 : sum_ / count_; }
  double stddev() const {
    return count_ == 0 ? 0 : std::sqrt(std::max(0.0, squares_ / count_ - mean() * mean()));
  }

  double quantile(double q) const {
    uint64_t below = 0;
    for (size_t i = 0; i < buckets_.size(); ++i) {
      below += buckets_[i];
      if (below > q * count_) return std::clamp((lower_bound(i) + lower_bound(i + 1)) / 2, min(), max());
    }
    return max();
  }

  uint64_t count_up_to(double ns) const {
    uint64_t sum = 0;
    for (size_t i = 0, last = index(std::llround(ns)); i <= last; ++i) sum += buckets_[i];
    return sum;
  }

 private:
  static size_t index(uint64_t value) {
    if (value < 64) return value;
    const int exponent = std::bit_width(value) - 1;
    return (exponent - 5) * 64 + ((value >> (exponent - 6)) & 63);
  }
  static double lower_bound(size_t i) {
    return i < 64 ? i : std::ldexp(64 + i % 64, static_cast<int>(i / 64) - 1);
  }

  std::vector<uint64_t> buckets_ = std::vector<uint64_t>(64 * 60);
  uint64_t count_ = 0, min_ = UINT64_MAX, max_ = 0;
  double sum_ = 0, squares_ = 0;
};

struct Figure {
  std::string id, label;
  double value;
};

struct Result {
  static constexpr uint64_t kInterval = 100 * kMillisecond;
  struct Interval {
    uint64_t operations = 0, min_latency = UINT64_MAX, max_latency = 0, total_latency = 0;
    void add(uint64_t latency, uint64_t count = 1) {
      operations += count;
      total_latency += latency * count;
      min_latency = std::min(min_latency, latency);
      max_latency = std::max(max_latency, latency);
    }
  };
  struct Kind {
    std::string name;
    Histogram latency;
  };

  bool partial = false;  // an error or a signal ended the run
  double seconds = 0;
  uint64_t operations = 0;
  Histogram latency;
  std::vector<Kind> kinds;
  std::vector<Interval> timeline;  // by time of completion
  uint64_t longest_stall = 0;      // the longest time without a completed operation
  std::vector<Figure> figures;     // particular to the workload

  uint64_t client_cpu = 0, server_cpu = 0;  // nanoseconds
  double client_busy = 0;                   // the share of time in which it ran or waited for a CPU
  bool client_limited = false;
  std::vector<std::string> warnings;
  std::map<std::string, uint64_t> errors;

  // The rate and the latencies, also by kind if there are several.
  std::vector<Figure> common_figures() const {
    std::vector<Figure> all = {{"ops_per_s", "Operations/s", rate()},
                               {"p50_ms", "Latency p50, ms", latency.quantile(0.5) / 1e6},
                               {"p99_ms", "Latency p99, ms", latency.quantile(0.99) / 1e6},
                               {"p999_ms", "Latency p99.9, ms", latency.quantile(0.999) / 1e6}};
    const auto is_used = [](const Kind& kind) { return kind.latency.count() != 0; };
    for (const Kind& kind : kinds) {
      if (!is_used(kind) || std::ranges::count_if(kinds, is_used) == 1) continue;
      for (const int percent : {50, 99})
        all.push_back({format("p%d_ms.%s", percent, kind.name.c_str()),
                       format("Latency p%d of %s, ms", percent, kind.name.c_str()),
                       kind.latency.quantile(percent / 100.0) / 1e6});
    }
    all.push_back({"longest_stall_ms", "Longest stall, ms", longest_stall / 1e6});
    return all;
  }
  double rate() const { return seconds > 0 ? operations / seconds : 0; }
  double per_operation_us(uint64_t ns) const { return ns / 1e3 / std::max<uint64_t>(operations, 1); }
};

}  // namespace quorate::bench
