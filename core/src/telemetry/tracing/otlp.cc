#include "telemetry/tracing/otlp.h"

#include <string>

#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::telemetry {
namespace {

// The numbers of the fields, by message.
enum RequestField : uint32_t { kResourceSpans = 1 };
enum ResourceSpansField : uint32_t { kResource = 1, kScopeSpans = 2 };
enum ResourceField : uint32_t { kResourceAttributes = 1 };
enum ScopeSpansField : uint32_t { kScope = 1, kSpans = 2 };
enum ScopeField : uint32_t { kScopeName = 1 };
enum SpanField : uint32_t {
  kTraceId = 1,
  kSpanId = 2,
  kParentSpanId = 4,
  kSpanName = 5,
  kSpanKind = 6,
  kStartTime = 7,
  kEndTime = 8,
  kSpanAttributes = 9,
  kSpanStatus = 15,
};
enum StatusField : uint32_t { kStatusCode = 3 };
enum KeyValueField : uint32_t { kAttributeKey = 1, kAttributeValue = 2 };
enum AnyValueField : uint32_t { kStringValue = 1, kIntValue = 3 };
enum ResponseField : uint32_t { kPartialSuccess = 1 };
enum PartialSuccessField : uint32_t { kRejectedSpans = 1 };

constexpr uint64_t kKindServer = 2, kStatusError = 2;

// gRPC's names of its codes, in their order.
constexpr auto kGrpcCodeNames = std::to_array<std::string_view>(
    {"OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS",
     "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE",
     "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS", "UNAUTHENTICATED"});

std::string_view grpc_code_name(api::GrpcCode code) {
  const auto number = static_cast<size_t>(code);
  return number < kGrpcCodeNames.size() ? kGrpcCodeNames[number] : "UNKNOWN";
}

// OpenTelemetry's conventions count the other codes as the client's fault.
bool is_server_error(api::GrpcCode code) {
  using enum api::GrpcCode;
  return code == kUnknown || code == kDeadlineExceeded || code == kUnimplemented || code == kInternal ||
         code == kUnavailable || code == kDataLoss;
}

void write_fixed64(wire::Writer& out, uint32_t field, uint64_t value) {
  out.tag(field, wire::WireType::kFixed64);
  uint8_t* next = out.reserve(sizeof value);
  for (size_t i = 0; i < sizeof value; ++i) *next++ = static_cast<uint8_t>(value >> (8 * i));
  out.advance_to(next);
}

// Writes a KeyValue up to the content of its value, which has `value_size` bytes.
void begin_attribute(wire::Writer& out, uint32_t field, std::string_view key, size_t value_size) {
  out.message_header(field, wire::bytes_field_size(kAttributeKey, key.size()) +
                                wire::bytes_field_size(kAttributeValue, value_size));
  out.message_field(kAttributeKey, key);
  out.message_header(kAttributeValue, value_size);
}

void write_attribute(wire::Writer& out, uint32_t field, std::string_view key, std::string_view value) {
  begin_attribute(out, field, key, wire::bytes_field_size(kStringValue, value.size()));
  out.message_field(kStringValue, value);
}

// Writes nothing for less than a microsecond.
void write_microseconds(wire::Writer& out, std::string_view key, uint64_t ns) {
  const uint64_t us = ns / 1000;
  if (us == 0) return;
  begin_attribute(out, kSpanAttributes, key, wire::varint_field_size(kIntValue, us));
  out.varint_field(kIntValue, us);
}

void write_span(wire::Writer& spans, const Span& span) {
  constexpr size_t kUsualBytes = 512;
  wire::Writer out(kUsualBytes);
  out.bytes_field(kTraceId, {span.ids.trace.data(), span.ids.trace.size()});
  out.bytes_field(kSpanId, {span.ids.span.data(), span.ids.span.size()});
  if (span.ids.parent) out.bytes_field(kParentSpanId, {span.ids.parent->data(), span.ids.parent->size()});
  out.bytes_field(kSpanName, span.method);
  out.varint_field(kSpanKind, kKindServer);
  write_fixed64(out, kStartTime, span.start_unix_ns);
  write_fixed64(out, kEndTime, span.end_unix_ns);
  write_attribute(out, kSpanAttributes, "rpc.system.name", "grpc");
  write_attribute(out, kSpanAttributes, "rpc.method", span.method);
  write_attribute(out, kSpanAttributes, "rpc.response.status_code", grpc_code_name(span.code));
  std::string key;
  for (size_t i = 0; i < span.steps.size(); ++i) {
    if (span.steps[i] == 0) continue;
    write_microseconds(out, key.assign("quorate.step.").append(kStepNames[i].label).append("_us"),
                       span.steps[i]);
  }
  write_microseconds(out, "quorate.loop_busy_us", span.loop_busy_ns);
  if (is_server_error(span.code)) {
    out.message_header(kSpanStatus, wire::varint_field_size(kStatusCode, kStatusError));
    out.varint_field(kStatusCode, kStatusError);
  }
  spans.message_field(kSpans, out.view());
}

}  // namespace

plugin::Buffer encode_export(const TracingOptions& options, std::span<const Span> spans) {
  wire::Writer resource, scope, scope_spans, request;
  write_attribute(resource, kResourceAttributes, "service.name", options.service_name);
  write_attribute(resource, kResourceAttributes, "service.instance.id", options.instance_id);
  scope.bytes_field(kScopeName, "quorate");
  scope_spans.message_field(kScope, scope.view());
  for (const Span& span : spans) write_span(scope_spans, span);
  request.message_header(kResourceSpans, wire::bytes_field_size(kResource, resource.size()) +
                                             wire::bytes_field_size(kScopeSpans, scope_spans.size()));
  request.message_field(kResource, resource.view());
  request.message_field(kScopeSpans, scope_spans.view());
  return request.take();
}

uint64_t rejected_spans(std::string_view response) {
  for (wire::FieldReader outer(response); outer.next();) {
    if (outer.number() != kPartialSuccess || !outer.is_bytes()) continue;
    for (wire::FieldReader inner(outer.bytes()); inner.next();) {
      if (inner.number() == kRejectedSpans && inner.is_varint()) return inner.varint();
    }
  }
  return 0;
}

}  // namespace quorate::telemetry
