// A part of a page of metrics. [thread-safe]
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace quorate::telemetry {

// The lines of `page`, which is in Prometheus' text format, that begin with one of `prefixes`.
// Those of root_samples.h are selected only by their whole name.
std::string select_samples(std::string_view page, std::span<const std::string_view> prefixes);

}  // namespace quorate::telemetry
