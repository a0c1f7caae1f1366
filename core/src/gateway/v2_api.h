// The routes of etcd's v2 API on client listeners: /v2/keys, /v2/members, /v2/machines and /v2/stats.
// docs/reference/v2.md. [loop]
#pragma once

#include "gateway/router.h"
#include "quorate/node.h"

namespace quorate::gateway {

// `node` and `executor` must outlive all connections.
void add_v2_api(Router* router, Node* node, Executor* executor, NewSha256 new_sha256);
// In its place: a 404 that names the flag.
void add_disabled_v2_api(Router* router);

}  // namespace quorate::gateway
