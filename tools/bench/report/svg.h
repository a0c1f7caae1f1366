// Draws one plot. The report shows the same SVG that is written to a file.
#pragma once

#include "compare/comparison.h"

namespace quorate::bench {

struct Plot {
  enum Kind { kBars, kCurves, kTimelines };
  struct Point {
    double x;  // of a bar: the number of its group
    Spread y;
    std::string note;   // in its tooltip
    std::string label;  // printed beside it
  };
  struct Series {
    size_t server;
    std::vector<Point> points;
    bool is_faint = false;
  };

  Kind kind;
  std::string id, title;
  std::string value_label, x_label;  // of the axes, with their units; bars have only the first
  bool is_relative = false;          // the values are ratios
  std::string caption;
  std::vector<std::string> warnings;
  std::vector<std::string> servers, groups;
  std::vector<Series> series;
  int workload = -1;  // in whose section it stands; -1: the overview
};

std::string to_svg(const Plot& plot);

}  // namespace quorate::bench
