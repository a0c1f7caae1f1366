#include "report/drawing.h"

#include "json_output.h"

namespace quorate::bench {
namespace {

template <size_t N>
const char* style_of(size_t series, const char* const (&styles)[N]) {
  return styles[series % N];
}

// Okabe and Ito's, which the colour-blind can tell apart. Their yellow is too pale for a line.
constexpr const char* kColours[] = {"#0072b2", "#d55e00", "#009e73", "#cc79a7",
                                    "#000000", "#e69f00", "#56b4e9"};
// Paths in a tile of 6 by 6.
constexpr const char* kHatchings[] = {
    "M0 0h6v6h-6z", "M-1 7l8-8M-1 1l2-2M5 7l2-2", "M0 0",        "M0 0l6 6M0 6l6-6", "M2.7 2.7h.6v.6h-.6z",
    "M3 0v6",       "M-1-1l8 8M5-1l2 2M-1 5l2 2", "M3 0v6M0 3h6"};
constexpr const char* kMarkers[] = {"m-4 0a4 4 0 0 0 8 0a4 4 0 0 0-8 0z", "m-3.5-3.5h7v7h-7z",
                                    "m0-5l4.5 8h-9z", "m0-5l5 5l-5 5l-5-5z", "m0 5l4.5-8h-9z"};
constexpr const char* kDashes[] = {"none", "7 3", "2 2", "8 2 2 2"};

}  // namespace

std::string xml_text(const std::string& text) {
  std::string out;
  for (const char c : valid_utf8(printable(text)))
    out += c == '<' || c == '>' || c == '&' ? format("&#%d;", c) : std::string(1, c);
  return out;
}

double text_width(const std::string& text, double size) { return 0.6 * size * text.size(); }

std::string svg_text(double x, double y, const std::string& text, const TextStyle& style) {
  const double size = style.size * style.room / std::max(style.room, text_width(text, style.size));
  return format(
      "<text transform='translate(%.1f %.1f) rotate(%d)' text-anchor='%s' font-size='%.1f'>%s</text>\n", x, y,
      style.angle, style.anchor, size, xml_text(text).c_str());
}

std::string svg_hatching(size_t series) {
  const char* colour = style_of(series, kColours);
  return format(
      "<pattern id='hatching-%zu' width='6' height='6' patternUnits='userSpaceOnUse'>"
      "<path d='M0 0h6v6h-6z' fill='#fff'/><path d='%s' fill='%s' stroke='%s' "
      "stroke-width='1.2'/></pattern>\n",
      series, style_of(series, kHatchings), colour, colour);
}

std::string svg_bar(size_t series, const Box& box) {
  return format("<rect x='%.1f' y='%.1f' width='%.1f' height='%.1f' fill='url(#hatching-%zu)' stroke='%s'/>",
                box.x, box.y, box.width, box.height, series, style_of(series, kColours));
}

std::string svg_marker(size_t series, double x, double y) {
  const char* colour = style_of(series, kColours);
  return format("<path d='M%.1f %.1f%s' fill='%s' stroke='%s' stroke-width='1.3'/>", x, y,
                style_of(series, kMarkers), series % 2 == 0 ? colour : "#fff", colour);
}

std::string svg_line(size_t series, const std::string& points, bool is_faint) {
  return format("<polyline points='%s' fill='none' stroke='%s' stroke-dasharray='%s' %s/>\n", points.c_str(),
                style_of(series, kColours), style_of(series, kDashes),
                is_faint ? "opacity='0.65'" : "stroke-width='1.8'");
}

Axis::Axis(double low, double high, double begin, double end)
    : is_logarithmic(low > 0 && high > 30 * low), from(begin), to(end) {
  if (high <= 0) high = 1;
  double step = std::pow(10, std::floor(std::log10(is_logarithmic ? low / 1.2 : high / 6)));
  for (const double factor : {2.0, 2.5, 2.0})
    if (!is_logarithmic && high > 6 * step) step *= factor;
  ticks = {is_logarithmic ? step : 0};
  while (ticks.back() < high) ticks.push_back(is_logarithmic ? ticks.back() * 10 : step * ticks.size());
}

double Axis::operator()(double value) const {
  return std::lerp(
      from, to,
      is_logarithmic ? std::log(value / ticks[0]) / std::log(ticks.back() / ticks[0]) : value / ticks.back());
}

std::string Axis::tick_text(double tick) const {
  const double magnitude = is_logarithmic || tick == 0 ? tick : ticks.back();
  if (magnitude >= 1e6) return format("%gM", tick / 1e6);
  return magnitude >= 1e4 ? format("%gk", tick / 1e3) : format("%g", tick);
}

}  // namespace quorate::bench
