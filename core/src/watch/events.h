// Changes as watchers get them. Internal to watch.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "mvcc/store.h"
#include "quorate/plugin/bytes.h"

namespace quorate::watch {

// An event as it goes into responses: the whole `events` field of a WatchResponse, encoded once. Or many of
// one revision, one field behind the other.
struct EncodedEvent {
  int64_t revision = 0;
  bool is_delete = false;
  bool awaits_previous = false;  // RecentEvents is reading its previous value
  uint16_t shared_response = 0;  // where SharedResponses looks for it
  uint32_t count = 1;            // of events
  plugin::Buffer plain;
  plugin::Buffer with_previous;  // empty until a watcher asked for it, and where it equals `plain`
};
using EventRef = std::shared_ptr<EncodedEvent>;

// WatchResponse.events (11) around an Event of type (1), kv (2) and prev_kv (3; absent if empty).
plugin::Buffer encode_event(bool is_delete, std::string_view kv, std::string_view previous);
// How long that becomes.
uint64_t encoded_event_size(bool is_delete, uint64_t kv, uint64_t previous);

// Ends history before what its changes replaced takes more than max_bytes: small changes may have replaced
// large values. Whole revisions stay, unless one alone is more.
void bound_previous(mvcc::Store::History& history, uint64_t max_bytes);

}  // namespace quorate::watch
