#include "report/svg.h"

#include "report/drawing.h"
#include "report/warnings.h"

namespace quorate::bench {
namespace {

constexpr double kWidth = 560, kMargin = 10, kTop = 40, kSmallFont = 10;
constexpr const char *kInk = "#000", *kGridColour = "#ddd";

// Draws from the top down.
class PlotDrawing {
 public:
  explicit PlotDrawing(const Plot& plot) : plot_(plot) {
    for (const Plot::Series& series : plot.series) {
      for (const Plot::Point& point : series.points) {
        low_ = std::min(low_, point.y.min);
        high_ = std::max(high_, point.y.max);
        highest_x_ = std::max(highest_x_, point.x);
        label_width_ = std::max(label_width_, text_width(point.label, kSmallFont));
      }
    }
  }

  std::string draw() {
    out_ = "<g font-weight='bold'>" + svg_text(kWidth / 2, 18, plot_.title, {"middle"}) + "</g>\n";
    if (plot_.kind == Plot::kBars)
      draw_bars();
    else
      draw_lines();
    draw_legend();
    draw_paragraph(plot_.caption);
    for (const std::string& warning : plot_.warnings) draw_paragraph(warning);
    const double height = y_ + kMargin;
    return format(
        "<svg xmlns='http://www.w3.org/2000/svg' width='%g' height='%.0f' viewBox='0 0 %g %.0f' role='img' "
        "font-family='Helvetica, Arial, sans-serif'><title>%s</title>\n"
        "<rect width='100%%' height='100%%' fill='#fff'/>\n%s</svg>\n",
        kWidth, height, kWidth, height, xml_text(plot_.title).c_str(), out_.c_str());
  }

 private:
  static constexpr double kRow = 14, kGroupGap = 10;

  // The bars are horizontal, so that each has room for its figures.
  void draw_bars() {
    const double names = std::min(170.0, text_width(std::ranges::max(plot_.groups, {}, &std::string::size)));
    const Axis axis(low_, high_, kMargin + names + 8, kWidth - kMargin - label_width_ - 12);
    // A logarithmic axis has no zero, so the length of a bar would mean nothing.
    has_bars_ = !axis.is_logarithmic;
    const double group_height = kRow * plot_.servers.size() + kGroupGap;
    const double bottom = kTop + group_height * plot_.groups.size();
    draw_x_axis(axis, bottom, plot_.value_label);
    if (plot_.is_relative) stroke(format("M%.1f %gV%.1f", axis(1), kTop, bottom), "#666");
    for (size_t i = 0; i < plot_.groups.size(); ++i) {
      const double top = kTop + group_height * i;
      stroke(format("M%.1f %.1fH%g", axis.from, top, kWidth - kMargin), kGridColour);
      out_ += svg_text(axis.from - 8, top + group_height / 2 + 4, plot_.groups[i], {"end", names + 1});
    }
    for (const Plot::Series& series : plot_.series) {
      if (has_bars_) out_ += svg_hatching(series.server);
      const double offset = kTop + kGroupGap / 2 + kRow * (series.server + 0.5);
      for (const Plot::Point& point : series.points)
        draw_bar(series.server, point, axis, offset + group_height * point.x);
    }
  }

  void draw_bar(size_t server, const Plot::Point& point, const Axis& axis, double y) {
    const double x = axis(point.y.center);
    if (has_bars_) draw_mark(server, point, svg_bar(server, {axis.from, y - 5.5, x - axis.from, 11}));
    if (point.y.min != point.y.max) {
      const std::string whisker =
          format("M%.1f %.1fv6v-3H%.1fv3v-6", axis(point.y.min), y - 3, axis(point.y.max));
      stroke(whisker, "#fff", 2.5);  // shows it on a dark bar
      stroke(whisker, kInk);
    }
    if (!has_bars_) draw_mark(server, point, svg_marker(server, x, y));
    out_ += svg_text(axis.to + 12, y + 3.5, point.label, {.size = kSmallFont});
  }

  void draw_lines() {
    constexpr double kBottom = 270;
    const Axis x_of(0, highest_x_, 70, kWidth - 40);
    const Axis y_of(plot_.kind == Plot::kTimelines ? 0 : low_, high_, kBottom, kTop);
    for (const double tick : y_of.ticks) {
      stroke(format("M%g %.1fH%g", x_of.from, y_of(tick), x_of.to), kGridColour);
      out_ += svg_text(x_of.from - 6, y_of(tick) + 4, y_of.tick_text(tick), {"end"});
    }
    out_ += svg_text(18, (kTop + kBottom) / 2, y_of.label(plot_.value_label),
                     {.anchor = "middle", .room = kBottom, .angle = -90});
    draw_x_axis(x_of, kBottom, plot_.x_label);
    for (const Plot::Series& series : plot_.series) draw_line(series, x_of, y_of);
    for (const Plot::Series& series : plot_.series)
      for (const Plot::Point& point : series.points)
        if (!point.label.empty()) draw_point_label(point.label, x_of(point.x), y_of(point.y.center));
  }

  void draw_line(const Plot::Series& series, const Axis& x_of, const Axis& y_of) {
    std::string points;
    for (const Plot::Point& point : series.points)
      points += format("%.1f,%.1f ", x_of(point.x), y_of(point.y.center));
    out_ += svg_line(series.server, points, series.is_faint);
    if (series.is_faint) return;
    // A timeline has too many points to mark each.
    const size_t step = plot_.kind == Plot::kTimelines ? 1 + series.points.size() / 8 : 1;
    for (size_t i = series.server % step; i < series.points.size(); i += step) {
      const Plot::Point& point = series.points[i];
      const double x = x_of(point.x), y = y_of(point.y.center);
      if (point.y.min != point.y.max)
        stroke(format("M%.1f %.1fh6h-3V%.1fh3h-6", x - 3, y_of(point.y.min), y_of(point.y.max)), kInk);
      draw_mark(series.server, point, svg_marker(series.server, x, y));
      taken_.push_back({x - 4, y - 4, 8, 8});
    }
  }

  // At the corner of the point where it covers the fewest markers and labels.
  void draw_point_label(const std::string& text, double x, double y) {
    const double width = text_width(text, kSmallFont), left = x - 5 - width, height = kSmallFont;
    const Box corners[] = {{left, y - 4 - height, width, height},
                           {x + 5, y + 3, width, height},
                           {x + 5, y - 4 - height, width, height},
                           {left, y + 3, width, height}};
    const Box best = std::ranges::min(corners, {}, [&](const Box& box) {
      return std::ranges::count_if(taken_, [&](const Box& other) { return box.overlaps(other); });
    });
    taken_.push_back(best);
    out_ += svg_text(best.x, best.y + height - 1, text, {.size = kSmallFont});
  }

  void draw_x_axis(const Axis& axis, double bottom, const std::string& quantity) {
    const double room = (axis.to - axis.from) / axis.ticks.size(), middle = (axis.from + axis.to) / 2;
    for (const double tick : axis.ticks) {
      stroke(format("M%.1f %gV%.1f", axis(tick), kTop, bottom + 4), kGridColour);
      out_ += svg_text(axis(tick), bottom + 16, axis.tick_text(tick), {"middle", room});
    }
    stroke(format("M%.1f %gV%.1fH%.1f", axis.from, kTop, bottom, axis.to), kInk);
    taken_.insert(taken_.end(), {{0, 0, axis.from, bottom}, {0, bottom, kWidth, 20}});
    out_ += svg_text(middle, bottom + 34, axis.label(quantity),
                     {"middle", 2 * std::min(middle, kWidth - middle)});
    y_ = bottom + 38;
  }

  void draw_legend() {
    const double key = plot_.kind == Plot::kBars ? 20 : 44;
    double x = kWidth;
    for (size_t server = 0; server < plot_.servers.size(); ++server) {
      const double width = key + text_width(plot_.servers[server]) + 20;
      if (x + width > kWidth) x = kMargin, y_ += 18;
      if (plot_.kind != Plot::kBars)
        out_ += svg_line(server, format("%g,%g %g,%g", x, y_ - 4, x + key, y_ - 4));
      out_ += has_bars_ ? svg_bar(server, {x, y_ - 10, key, 11}) : svg_marker(server, x + key / 2, y_ - 4);
      out_ += svg_text(x + key + 5, y_, plot_.servers[server], {.room = kWidth - key - 3 * kMargin});
      x += width;
    }
    y_ += 4;
  }

  void draw_paragraph(const std::string& text) {
    y_ += 3;
    for (const std::string& line : wrapped(text, 90))
      out_ += svg_text(kMargin, y_ += 12, line, {.size = kSmallFont});
  }

  // With a tooltip.
  void draw_mark(size_t server, const Plot::Point& point, const std::string& shape) {
    out_ += format("<g><title>%s, %s: %s</title>%s</g>\n", xml_text(plot_.servers[server]).c_str(),
                   xml_text(point.note).c_str(), rounded(point.y.center).c_str(), shape.c_str());
  }

  void stroke(const std::string& path, const char* colour, double width = 1) {
    out_ += format("<path d='%s' fill='none' stroke='%s' stroke-width='%g'/>\n", path.c_str(), colour, width);
  }

  const Plot& plot_;
  double low_ = HUGE_VAL, high_ = 0, highest_x_ = 0, label_width_ = 0;
  bool has_bars_ = false;
  double y_ = 0;            // the lower edge of what is drawn
  std::vector<Box> taken_;  // what the label of a point should not cover
  std::string out_;
};

}  // namespace

std::string to_svg(const Plot& plot) { return PlotDrawing(plot).draw(); }

}  // namespace quorate::bench
