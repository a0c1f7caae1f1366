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

struct UsageResponse {
  const ResponseHeader* header = nullptr;
  const UsageEntry* total = nullptr;
  wire::Repeated<UsageEntry> entries;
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
  bool is_older = false;
  static const wire::MessageTable kTable;
};

}  // namespace quorate::api
