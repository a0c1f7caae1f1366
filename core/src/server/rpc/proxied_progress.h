// How far the responses had come that this member has passed on from the leader. Its own state may be behind
// them, and must then not be served as the current one (docs/adr/0040-monotonic-reads.md).
#pragma once

#include <cstdint>
#include <string_view>

#include "api/method.h"

namespace quorate::server {

struct ProxiedProgress {
  int64_t revision = 0;
  uint64_t v2_index = 0;

  // `response` may be only the beginning of one. Nothing behind its header is read.
  void advance(api::MethodId method, std::string_view response);
  bool empty() const { return revision == 0 && v2_index == 0; }
};

}  // namespace quorate::server
