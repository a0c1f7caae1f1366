// Messages of the Standby service, which etcd does not have. client/proto/standby.proto describes the
// fields. The conventions: api/messages.h.
#pragma once

#include "api/messages_kv.h"

namespace quorate::api {

struct StandbyStatusRequest {
  bool check = false;
  static const wire::MessageTable kTable;
};

struct StandbyPromoteRequest {
  bool dry_run = false;
  bool ignore_clients = false;
  bool force = false;
  int64_t bump_revision = 0;
  bool ignore_fence = false;
  static const wire::MessageTable kTable;
};

struct StandbyResponse {
  const ResponseHeader* header = nullptr;
  std::string_view role;
  std::string_view cause;
  wire::Repeated<std::string_view> source_urls;
  uint64_t source_cluster_id = 0;
  int64_t source_revision = 0;
  uint64_t lag_ms = 0;
  int64_t compared_revision = 0;
  uint64_t compared_unix_seconds = 0;
  int64_t promoted_revision = 0;
  bool forced = false;
  bool source_fenced = false;
  wire::Repeated<std::string_view> blockers;
  bool has_v2_keys = false;
  wire::Repeated<std::string_view> problems;
  uint64_t source_seen_unix_seconds = 0;
  bool lacks_rights = false;
  static const wire::MessageTable kTable;
};

}  // namespace quorate::api
