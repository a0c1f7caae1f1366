// The JSON gateway: etcd's v3 API under /v3/ and /v3beta/, with the conventions of etcd 3.7. Each request
// becomes a call to a plugin::CallHandler on the client's own connection, so authorisation, limits and
// back-pressure are those of gRPC. [loop]
#pragma once

#include "gateway/router.h"
#include "quorate/runtime.h"

namespace quorate::gateway {

// `calls` must outlive the sessions that use `router`. `verifies_tokens`: authentication is enabled.
// `workers`, if not null, converts long responses beside the loop.
void add_json_api(Router* router, plugin::CallHandler* calls, const std::function<bool()>& verifies_tokens,
                  Executor* workers = nullptr);

// [thread-safe] Whether the request's reader splits the body with a JsonSplitter. Any other body is one
// message.
bool has_object_stream(const plugin::HttpRequest& head);

}  // namespace quorate::gateway
