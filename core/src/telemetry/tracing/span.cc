#include "telemetry/tracing/span.h"

#include <cstring>

namespace quorate::telemetry {
namespace {

constexpr std::string_view kTraceDigits = "0123456789abcdef";

struct TraceParent {
  TraceId trace{};
  SpanId span{};
  bool is_sampled = false;
};

// Reads the field at `offset`, which must end at a dash or at the end of the text.
template <size_t kBytes>
bool read_hex_field(std::string_view text, size_t offset, std::array<char, kBytes>* out) {
  const size_t end = offset + 2 * kBytes;
  if (text.size() < end || (text.size() > end && text[end] != '-')) return false;
  for (size_t i = 0; i < kBytes; ++i) {
    const size_t high = kTraceDigits.find(text[offset + 2 * i]);
    const size_t low = kTraceDigits.find(text[offset + 2 * i + 1]);
    if (high == std::string_view::npos || low == std::string_view::npos) return false;
    (*out)[i] = static_cast<char>(high << 4 | low);
  }
  return true;
}

// The form is VERSION-TRACE-SPAN-FLAGS. A later version than 00 may have more fields.
std::optional<TraceParent> parse_traceparent(std::string_view text) {
  constexpr size_t kTraceAt = 3, kSpanAt = 36, kFlagsAt = 53, kSize = 55;
  TraceParent parent;
  std::array<char, 1> version{}, flags{};
  if (!read_hex_field(text, 0, &version) || !read_hex_field(text, kTraceAt, &parent.trace) ||
      !read_hex_field(text, kSpanAt, &parent.span) || !read_hex_field(text, kFlagsAt, &flags))
    return std::nullopt;
  if (text.starts_with("ff") || (text.starts_with("00") && text.size() != kSize)) return std::nullopt;
  if (parent.trace == TraceId() || parent.span == SpanId()) return std::nullopt;
  parent.is_sampled = (flags[0] & 1) != 0;
  return parent;
}

uint64_t draw_seed(Random& random) {
  uint64_t seed = 0;
  random.fill(&seed, sizeof seed);
  return seed;
}

}  // namespace

std::string trace_id_text(const TraceId& id) {
  std::string text;
  for (const char c : id) {
    const auto byte = static_cast<uint8_t>(c);
    text.append({kTraceDigits[byte >> 4], kTraceDigits[byte & 15]});
  }
  return text;
}

Sampler::Sampler(uint32_t rate, Random& random) : rate_(rate), generator_(draw_seed(random)) {}

template <typename Id>
Id Sampler::new_id() {
  Id id{};
  while (id == Id()) {  // all zeros would be invalid
    for (size_t at = 0; at < id.size(); at += sizeof(uint64_t)) {
      const uint64_t bits = generator_();
      std::memcpy(&id[at], &bits, sizeof bits);
    }
  }
  return id;
}

std::optional<SpanIds> Sampler::sample(std::string_view traceparent) {
  if (const std::optional<TraceParent> parent = parse_traceparent(traceparent)) {
    if (!parent->is_sampled) return std::nullopt;
    return SpanIds{parent->trace, new_id<SpanId>(), parent->span};
  }
  if (generator_() % kAlways >= rate_) return std::nullopt;
  return SpanIds{new_id<TraceId>(), new_id<SpanId>(), std::nullopt};
}

}  // namespace quorate::telemetry
