#include "telemetry/metrics.h"

#include <charconv>
#include <cmath>
#include <numeric>

#include "wire/primitive.h"

namespace quorate::telemetry {
namespace {

// As Go's client prints numbers. Queries match the label `le` as text, so "1.048576e+06" must be just that.
std::string go_number(double value) {
  char text[64];
  const double size = std::abs(value);
  const bool is_plain = size == 0 || (size >= 1e-4 && size < 1e6);
  const auto format = is_plain ? std::chars_format::fixed : std::chars_format::scientific;
  return {text, std::to_chars(text, text + sizeof text, value, format).ptr};
}

// Prometheus rejects a whole scrape for one label that is not UTF-8.
void append_label(const Label& label, std::string* out) {
  const bool is_utf8 = wire::valid_utf8(label.value);
  out->append(label.name).append("=\"");
  for (const char c : label.value) {
    if (c == '\\' || c == '"' || c == '\n') {
      out->append({'\\', c == '\n' ? 'n' : c});
    } else {
      const auto byte = static_cast<unsigned char>(c);
      *out += byte < 0x20 || (byte >= 0x80 && !is_utf8) ? '?' : c;
    }
  }
  out->append("\",");
}

}  // namespace

uint64_t Histogram::count() const { return std::accumulate(counts_.begin(), counts_.end(), uint64_t{0}); }

void BoundedCounts::add(std::string_view text) {
  if (const auto at = counts_.find(text); at != counts_.end()) {
    ++at->second;
    return;
  }
  // Texts that the writer would alter could end up as the same series.
  bool fits = counts_.size() < kMaxTexts && text.size() <= kMaxTextBytes && wire::valid_utf8(text);
  for (size_t i = 0; fits && i < text.size(); ++i) fits = static_cast<unsigned char>(text[i]) >= 0x20;
  ++counts_[std::string(fits ? text : "other")];
}

void MetricsWriter::histogram(std::string_view name, std::string_view help, const Histogram& histogram,
                              Labels labels) {
  begin(name, help, "histogram");
  const Buckets& buckets = *histogram.buckets_;
  uint64_t count = 0;
  for (size_t i = 0; i <= buckets.size; ++i) {
    count += histogram.counts_[i];
    const std::string le =
        i < buckets.size ? go_number(static_cast<double>(buckets.bounds[i]) / buckets.per_unit) : "+Inf";
    sample("_bucket", labels, le, static_cast<double>(count));
  }
  sample("_sum", labels, "", histogram.sum_ / buckets.per_unit);
  sample("_count", labels, "", static_cast<double>(count));
}

void MetricsWriter::begin(std::string_view name, std::string_view help, std::string_view type) {
  if (name == family_) return;
  family_ = name;
  text_.append("# HELP ").append(name).append(" ").append(help);
  text_.append("\n# TYPE ").append(name).append(" ").append(type).append("\n");
}

void MetricsWriter::sample(std::string_view suffix, Labels labels, std::string_view le, double value) {
  text_.append(family_).append(suffix);
  if (labels.size() != 0 || !le.empty()) {
    text_ += '{';
    for (const Label& label : labels) append_label(label, &text_);
    if (!le.empty()) append_label({"le", le}, &text_);
    text_.back() = '}';
  }
  text_.append(" ").append(go_number(value)).append("\n");
}

}  // namespace quorate::telemetry
