// The elements of a plot, in SVG. Each series has a colour, and also a hatching, a marker and dashes of its
// own, so that it can be told apart in grey.
#pragma once

#include <string>
#include <vector>

namespace quorate::bench {

inline constexpr double kFontSize = 12;

std::string xml_text(const std::string& text);
// An estimate, since the viewer chooses the font.
double text_width(const std::string& text, double size = kFontSize);

struct TextStyle {
  const char* anchor = "start";
  double room = 540;  // a longer text shrinks
  double size = kFontSize;
  int angle = 0;
};
std::string svg_text(double x, double y, const std::string& text, const TextStyle& style = {});

struct Box {
  double x, y, width, height;
  bool overlaps(const Box& other) const {
    return x < other.x + other.width && other.x < x + width && y < other.y + other.height &&
           other.y < y + height;
  }
};

// The definition that svg_bar() refers to.
std::string svg_hatching(size_t series);
std::string svg_bar(size_t series, const Box& box);
std::string svg_marker(size_t series, double x, double y);
// `points` are "X,Y X,Y".
std::string svg_line(size_t series, const std::string& points, bool is_faint = false);

// Maps values to the coordinates between its two ends.
class Axis {
 public:
  // Values that span decades get a logarithmic scale, unless `low` is 0. A linear scale begins at 0.
  Axis(double low, double high, double begin, double end);
  double operator()(double value) const;
  std::string tick_text(double tick) const;
  std::string label(const std::string& quantity) const {
    return is_logarithmic ? quantity + ", log scale" : quantity;
  }

  const bool is_logarithmic;
  const double from, to;
  std::vector<double> ticks;
};

}  // namespace quorate::bench
