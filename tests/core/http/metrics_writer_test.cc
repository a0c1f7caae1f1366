// Prometheus' text format, and the limits on labels.
#include <gtest/gtest.h>

#include "telemetry/metrics.h"

namespace quorate::telemetry {
namespace {

TEST(MetricsWriter, WritesAFamilysHeadOnce) {
  MetricsWriter out;
  out.counter("a_total", "As.", 1, {{"x", "1"}, {"y", "2"}});
  out.counter("a_total", "As.", 1'048'576, {{"x", "2"}, {"y", "2"}});
  out.gauge("b", "Bs.", -0.5);
  EXPECT_EQ(out.text(),
            "# HELP a_total As.\n# TYPE a_total counter\n"
            "a_total{x=\"1\",y=\"2\"} 1\na_total{x=\"2\",y=\"2\"} 1.048576e+06\n"
            "# HELP b Bs.\n# TYPE b gauge\nb -0.5\n");
}

TEST(MetricsWriter, BucketsAreCumulativeAndIncludeTheirBound) {
  static constexpr Buckets kBuckets = doubling(100'000, 2);
  Histogram histogram(kBuckets);
  for (const uint64_t ns : {100'000u, 100'001u, 999'799'999u}) histogram.observe(ns);
  MetricsWriter out;
  out.histogram("h", "Hs.", histogram);
  EXPECT_EQ(out.text(),
            "# HELP h Hs.\n# TYPE h histogram\nh_bucket{le=\"0.0001\"} 1\nh_bucket{le=\"0.0002\"} 2\n"
            "h_bucket{le=\"+Inf\"} 3\nh_sum 1\nh_count 3\n");
}

TEST(MetricsWriter, EscapesLabelValues) {
  MetricsWriter out;
  out.gauge("g", "Gs.", 1, {{"a", "\"\\\n\r\xc3\xa9"}, {"b", "x\xff"}});
  EXPECT_TRUE(out.text().ends_with("g{a=\"\\\"\\\\\\n?\xc3\xa9\",b=\"x?\"} 1\n")) << out.text();
}

TEST(BoundedCounts, CountsWhatIsBeyondTheLimitsAsOther) {
  BoundedCounts counts;
  for (const char* unprintable : {"a\r", "a\xff"}) counts.add(unprintable);
  counts.add(std::string(BoundedCounts::kMaxTextBytes + 1, 'a'));
  EXPECT_EQ(counts.counts().at("other"), 3u);
  for (int i = 0; i < 1000; ++i) counts.add(std::to_string(i));
  counts.add("0");
  EXPECT_EQ(counts.counts().size(), BoundedCounts::kMaxTexts);
  EXPECT_EQ(counts.counts().at("0"), 2u);
}

}  // namespace
}  // namespace quorate::telemetry
