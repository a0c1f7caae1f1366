// The plan and the measurements of `compare`, and the tables made from them.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "compare/cluster.h"
#include "result.h"
#include "user_data/user_data.h"

namespace quorate::bench {

struct NamedWorkload {
  std::string name, description;
  std::string command;  // a load command with its flags, separated by spaces
  std::vector<std::string> warnings;
  bool has_equal_work = true;              // false: the servers were given different amounts of data
  std::string curve, point;                // of a sweep: the workload's own name, and the swept value
  std::vector<std::string> disk_warnings;  // these concern only the figures of disk space

  std::vector<std::string> all_warnings() const;
};

// One workload on one server in one round.
struct Sample {
  size_t workload, server, round;
  std::vector<Figure> figures;
  std::vector<Result::Interval> timeline;
  std::vector<std::string> warnings;
  std::string error;                         // if not empty, there are no figures
  std::string engine;                        // its name and versions; empty for etcd
  std::map<std::string, double> statistics;  // the engine's own, on the first member
  std::set<std::string> options;             // that the engine reports, as NAME=VALUE
  uint64_t put_bytes = 0;                    // of keys and values, after the preload
};

// One figure over the rounds.
struct Spread {
  double center, min, max;  // The center is the median of values, and the geometric mean of ratios.
  double median = center;
};

// One figure of one workload, by server.
struct Row {
  std::string id, label;
  std::vector<std::optional<Spread>> values;
  std::vector<std::optional<Spread>> ratios;  // to the first server, taken within each round
  bool is_comparable = true;                  // false: it has no ratios
};

using Table = std::vector<std::vector<std::string>>;  // the heads first

// Three significant digits, without an exponent.
std::string rounded(double value);
bool is_disk_space(std::string_view figure_id);

struct Comparison {
  std::vector<std::string> arguments;
  std::vector<std::pair<std::string, std::string>> environment;  // versions and hardware
  std::vector<std::string> warnings;
  std::vector<std::string> differences;  // from the set-up of --against
  std::vector<Server> servers;
  std::vector<NamedWorkload> workloads;
  size_t rounds = 0, members = 0;  // no members: engines without a server
  std::vector<Sample> samples;
  UserData user_data;  // of --from-snapshot; only its profile is in the results

  // After the last run: warns of workloads with too little data to judge disk use, and removes the space
  // amplification from all runs of a workload if one of them has next to no data.
  void check_data_sizes();
  // Likewise: takes the ratios from the figures of disk space where a faster server has written more.
  void check_equal_work();
  // Likewise: warns of workloads whose reads say nothing of the engine, or reach the engines unequally.
  void check_engine_reads();

  std::vector<std::string> warnings_and_differences() const;
  // The options that a server's engine has reported, separated by spaces.
  std::string options_of(size_t server) const;

  std::vector<size_t> finished_rounds(size_t workload) const;  // by server
  std::string rounds_text() const;                             // "3", or "1 to 2 of 3" if runs are missing
  std::vector<Row> rows(size_t workload) const;
  std::string text() const;
  Table table(size_t workload) const;
  Table profile_table() const;
  std::string csv() const;
  std::string timeline_csv() const;
};

}  // namespace quorate::bench
