#include "report/svg.h"

#include <numeric>

#include "json_output.h"

namespace quorate::bench {
namespace {

constexpr double kWidth = 560, kLeft = 76, kRight = kWidth - 24, kTop = 36, kBottom = 260, kLetter = 7;

// Okabe and Ito's, which the colour-blind can tell apart.
const char* colour_of(size_t server) {
  constexpr const char* kColours[] = {"#0072b2", "#e69f00", "#009e73", "#cc79a7",
                                      "#56b4e9", "#d55e00", "#000000", "#f0e442"};
  return kColours[server % std::size(kColours)];
}

std::string xml_text(const std::string& text) {
  std::string out;
  for (const char c : valid_utf8(printable(text)))
    out += c == '<' || c == '>' || c == '&' ? format("&#%d;", c) : std::string(1, c);
  return out;
}

// Shrinks a text that is longer than `room`.
std::string svg_label(double x, double y, const std::string& text, const char* anchor,
                      double room = kWidth - 20, int angle = 0) {
  return format(
      "<text transform='translate(%.1f %.1f) rotate(%d)' text-anchor='%s' font-size='%.1f'>%s</text>\n", x, y,
      angle, anchor, 12 * std::min(1.0, room / (kLetter * text.size() + 1)), xml_text(text).c_str());
}

class Axis {
 public:
  // Values that span decades get a logarithmic scale, unless `low` is 0.
  Axis(double low, double high, double from, double to)
      : is_logarithmic(low > 0 && high > 30 * low), from_(from), to_(to) {
    if (high <= 0) high = 1;
    double step = std::pow(10, std::floor(std::log10(is_logarithmic ? low / 1.5 : high / 6)));
    for (const double factor : {2.0, 2.5, 2.0})
      if (!is_logarithmic && high > 6 * step) step *= factor;
    ticks = {is_logarithmic ? step : 0};
    while (ticks.back() < high) ticks.push_back(is_logarithmic ? ticks.back() * 10 : step * ticks.size());
  }
  double operator()(double value) const {
    return std::lerp(from_, to_,
                     is_logarithmic ? std::log(value / ticks[0]) / std::log(ticks.back() / ticks[0])
                                    : value / ticks.back());
  }

  const bool is_logarithmic;
  std::vector<double> ticks;

 private:
  const double from_, to_;
};

std::string draw_series(const Plot& plot, const Plot::Series& series, const Axis& x_of, const Axis& y_of) {
  const char* colour = colour_of(series.server);
  const double slot = (kRight - kLeft) / std::max<size_t>(1, plot.groups.size()), count = plot.servers.size();
  const double bar = std::min(60.0, 0.8 * slot / count);
  std::string line, marks;
  for (const Plot::Point& point : series.points) {
    const double x = plot.kind == Plot::kBars
                         ? kLeft + slot * (point.x + 0.5) + bar * (series.server + 0.5 - count / 2)
                         : x_of(point.x);
    const double y = y_of(point.y.median);
    line += format("%.1f,%.1f ", x, y);
    if (plot.kind == Plot::kTimelines) continue;
    marks += format("<g fill='%s'><title>%s, %s: %s</title>", colour,
                    xml_text(plot.servers[series.server]).c_str(), xml_text(point.note).c_str(),
                    rounded(point.y.median).c_str());
    marks += plot.kind == Plot::kBars ? format("<rect x='%.1f' y='%.1f' width='%.1f' height='%.1f'/></g>\n",
                                               x - 0.45 * bar, y, 0.9 * bar, kBottom - y)
                                      : format("<circle cx='%.1f' cy='%.1f' r='3.5'/></g>\n", x, y);
    if (point.y.min != point.y.max)
      marks += format("<path d='M%.1f %.1fh4h-2V%.1fh2h-4' fill='none' stroke='%s'/>\n", x - 2,
                      y_of(point.y.min), y_of(point.y.max), plot.kind == Plot::kBars ? "#1c2430" : colour);
  }
  if (plot.kind == Plot::kBars) return marks;
  return format("<polyline points='%s' fill='none' stroke='%s' %s/>\n", line.c_str(), colour,
                series.is_faint ? "opacity='0.35'" : "stroke-width='2'") +
         marks;
}

// Both move *y below what they draw.
std::string draw_x_labels(const Plot& plot, const Axis& x_of, double* y) {
  std::string out;
  if (plot.kind != Plot::kBars) {
    for (const double tick : x_of.ticks) out += svg_label(x_of(tick), *y, format("%.10g", tick), "middle");
    return out + svg_label((kLeft + kRight) / 2, *y += 18, plot.x_label, "middle");
  }
  const double slot = (kRight - kLeft) / plot.groups.size();
  const double longest = kLetter * std::ranges::max(plot.groups, {}, &std::string::size).size();
  const bool is_slanted = longest > slot;
  for (size_t i = 0; i < plot.groups.size(); ++i)
    out += svg_label(kLeft + slot * (i + 0.5), *y, plot.groups[i], is_slanted ? "end" : "middle",
                     is_slanted ? 120 : slot + 1, is_slanted ? -45 : 0);
  if (is_slanted) *y += 0.7 * std::min(longest, 120.0);
  return out;
}

std::string draw_legend(const Plot& plot, double* y) {
  std::string out;
  double x = kWidth;
  for (size_t server = 0; server < plot.servers.size(); ++server) {
    const double width = 32 + kLetter * plot.servers[server].size();
    if (x + width > kWidth) x = kLeft, *y += 20;
    out +=
        format("<rect x='%.1f' y='%.1f' width='12' height='12' fill='%s'/>", x, *y - 10, colour_of(server));
    out += svg_label(x + 16, *y, plot.servers[server], "start", kRight - kLeft);
    x += width;
  }
  return out;
}

}  // namespace

std::string to_svg(const Plot& plot) {
  double low = plot.kind == Plot::kTimelines ? 0 : HUGE_VAL, high = 0, right = 0;
  for (const Plot::Series& series : plot.series) {
    for (const Plot::Point& point : series.points) {
      low = std::min(low, point.y.min);
      high = std::max(high, point.y.max);
      right = std::max(right, point.x);
    }
  }
  const Axis x_of(0, right, kLeft, kRight), y_of(low, high, kBottom, kTop);
  std::string body = "<g font-weight='bold'>" + svg_label(kWidth / 2, 18, plot.title, "middle") + "</g>\n";
  for (const double tick : y_of.ticks) {
    body += format("<path d='M%g %.1fH%g' stroke='#d8dee6'/>", kLeft, y_of(tick), kRight);
    body += svg_label(kLeft - 6, y_of(tick) + 4, format("%.10g", tick), "end");
  }
  if (y_of.is_logarithmic)
    body += svg_label(12, (kTop + kBottom) / 2, "logarithmic scale", "middle", kWidth, -90);
  for (const Plot::Series& series : plot.series) body += draw_series(plot, series, x_of, y_of);
  double y = kBottom + 16;
  body += draw_x_labels(plot, x_of, &y);
  body += draw_legend(plot, &y);
  return format(
      "<svg xmlns='http://www.w3.org/2000/svg' width='%g' height='%.0f' viewBox='0 0 %g %.0f' role='img' "
      "font-family='Helvetica, Arial, sans-serif' fill='#1c2430'><title>%s</title>\n"
      "<rect width='100%%' height='100%%' fill='#fff'/>\n%s</svg>\n",
      kWidth, y + 12, kWidth, y + 12, xml_text(plot.title).c_str(), body.c_str());
}

}  // namespace quorate::bench
