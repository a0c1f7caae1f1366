// Histograms, and Prometheus' text format. Counters are plain integers: all counting happens on the node's
// loop, and nothing is shared between nodes. [serial]
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <string>
#include <string_view>

namespace quorate::telemetry {

// The upper bounds of a histogram, in the integer unit in which values are observed.
struct Buckets {
  static constexpr size_t kMax = 24;
  std::array<uint64_t, kMax> bounds{};
  size_t size = 0;
  double per_unit = 1;  // observed units in one exposed unit: 1e9 for nanoseconds that are shown as seconds
};

// `count` bounds from `first` on, each twice the one before.
constexpr Buckets doubling(uint64_t first, size_t count, double per_unit = 1e9) {
  Buckets buckets{{}, count, per_unit};
  for (size_t i = 0; i < count; ++i) buckets.bounds.at(i) = first << i;
  return buckets;
}

class Histogram {
 public:
  // `buckets` is borrowed.
  explicit Histogram(const Buckets& buckets) : buckets_(&buckets) {}

  void observe(uint64_t value) {
    size_t i = 0;
    while (i < buckets_->size && value > buckets_->bounds[i]) ++i;
    ++counts_[i];
    sum_ += static_cast<double>(value);
  }
  uint64_t count() const;

 private:
  friend class MetricsWriter;
  const Buckets* buckets_;
  double sum_ = 0;
  std::array<uint64_t, Buckets::kMax + 1> counts_{};  // not cumulative
};

// Counts by a text that a client may choose. Texts beyond the limits are counted as "other".
class BoundedCounts {
 public:
  static constexpr size_t kMaxTexts = 32, kMaxTextBytes = 128;
  void add(std::string_view text);
  const std::map<std::string, uint64_t, std::less<>>& counts() const { return counts_; }

 private:
  std::map<std::string, uint64_t, std::less<>> counts_;
};

struct Label {
  std::string_view name;
  std::string_view value;  // any bytes
};
using Labels = std::initializer_list<Label>;

// Writes the text format 0.0.4. The samples of a family must follow each other; the first one's `help`
// counts. Names and help texts are the caller's constants, and are not escaped.
class MetricsWriter {
 public:
  static constexpr std::string_view kContentType = "text/plain; version=0.0.4; charset=utf-8";

  template <typename Number>
  void counter(std::string_view name, std::string_view help, Number value, Labels labels = {}) {
    begin(name, help, "counter");
    sample("", labels, "", static_cast<double>(value));
  }
  template <typename Number>
  void gauge(std::string_view name, std::string_view help, Number value, Labels labels = {}) {
    begin(name, help, "gauge");
    sample("", labels, "", static_cast<double>(value));
  }
  void histogram(std::string_view name, std::string_view help, const Histogram& histogram,
                 Labels labels = {});

  const std::string& text() const { return text_; }

 private:
  void begin(std::string_view name, std::string_view help, std::string_view type);
  void sample(std::string_view suffix, Labels labels, std::string_view le, double value);

  std::string text_;
  std::string family_;
};

}  // namespace quorate::telemetry
