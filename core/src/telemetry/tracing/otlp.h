// The messages of OpenTelemetry's protocol (OTLP) that carry spans to a collector.
//
// [thread-safe]
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "quorate/options.h"
#include "telemetry/tracing/span.h"

namespace quorate::telemetry {

inline constexpr std::string_view kExportMethod =
    "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

// Returns an ExportTraceServiceRequest with server spans. REQUIRES: the names in `options` are UTF-8.
plugin::Buffer encode_export(const TracingOptions& options, std::span<const Span> spans);
// Returns how many spans an ExportTraceServiceResponse reports as rejected; 0 if it is malformed.
uint64_t rejected_spans(std::string_view response);

}  // namespace quorate::telemetry
