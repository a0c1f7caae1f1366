// Messages of the Inspect service, which etcd does not have. client/proto/inspect.proto describes the
// fields. The conventions: api/messages.h.
#pragma once

#include "api/messages_admin.h"

namespace quorate::api {

struct UsageRequest {
  std::string_view prefix;
  std::string_view delimiter;
  uint64_t depth = 0;
  uint64_t limit = 0;
  int64_t since_revision = 0;
  static const wire::MessageTable kTable;
};

struct UsageEntry {
  std::string_view name;
  bool is_key = false;
  uint64_t keys = 0;
  uint64_t current_bytes = 0;
  uint64_t history_bytes = 0;
  uint64_t writes = 0;
  static const wire::MessageTable kTable;
};

struct QuotaUsage {
  std::string_view prefix;
  uint64_t keys = 0;
  uint64_t current_bytes = 0;
  uint64_t history_bytes = 0;
  int64_t max_bytes = 0;
  int64_t max_keys = 0;
  bool is_enforced = false;
  bool is_counting = false;
  static const wire::MessageTable kTable;
};

struct UsageResponse {
  const ResponseHeader* header = nullptr;
  const UsageEntry* total = nullptr;
  wire::Repeated<UsageEntry> entries;
  wire::Repeated<QuotaUsage> quotas;
  static const wire::MessageTable kTable;
};

struct MemberRequest {
  uint64_t ID = 0;
  wire::Repeated<std::string_view> metrics;
  static const wire::MessageTable kTable;
};

struct MemberResponse {
  const StatusResponse* status = nullptr;
  std::string_view metrics;
  std::string_view error;
  static const wire::MessageTable kTable;
};

struct LoadRequest {
  enum class Order : int32_t { kLoad = 0 };  // the others are in load::Order
  uint64_t limit = 0;
  Order order = Order::kLoad;
  bool totals = false;
  bool slow = false;
  static const wire::MessageTable kTable;
};

struct LoadEntry {
  std::string_view caller;
  bool is_address = false;
  std::string_view prefix;
  bool is_other = false;
  uint64_t calls = 0;
  uint64_t reads = 0;
  uint64_t writes = 0;
  uint64_t bytes = 0;
  uint64_t scanned_keys = 0;
  uint64_t watches = 0;
  uint64_t events = 0;
  uint64_t lease_grants = 0;
  uint64_t time_ns = 0;
  uint64_t limited = 0;
  uint64_t behind = 0;
  static const wire::MessageTable kTable;
};

struct LoadGap {
  uint64_t ID = 0;
  std::string_view name;
  std::string_view error;
  static const wire::MessageTable kTable;
};

struct RequestStep {
  std::string_view name;
  uint64_t time_ns = 0;
  static const wire::MessageTable kTable;
};

struct SlowRequest {
  uint64_t member_ID = 0;
  std::string_view member_name;
  uint64_t age_ns = 0;
  std::string_view method;
  std::string_view caller;
  bool is_address = false;
  std::string_view key;
  std::string_view error;
  uint64_t time_ns = 0;
  wire::Repeated<RequestStep> steps;
  uint64_t loop_busy_ns = 0;
  std::string_view trace_id;
  static const wire::MessageTable kTable;
};

struct LoadResponse {
  const ResponseHeader* header = nullptr;
  uint64_t window_seconds = 0;
  const LoadEntry* total = nullptr;
  wire::Repeated<LoadEntry> callers;
  wire::Repeated<LoadEntry> prefixes;
  wire::Repeated<LoadGap> missing;
  bool slow = false;
  wire::Repeated<SlowRequest> slow_requests;
  static const wire::MessageTable kTable;
};

extern const wire::EnumTable kLoadRequestOrderNames;

}  // namespace quorate::api

template <>
inline constexpr const quorate::wire::EnumTable* quorate::wire::kEnumTable<quorate::api::LoadRequest::Order> =
    &quorate::api::kLoadRequestOrderNames;
