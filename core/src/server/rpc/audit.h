// Writes the records of the audit log: who asked for what, from where, and whether it was allowed. They hold
// no values, passwords or tokens. docs/reference/auth.md lists the fields.
//
// [loop] REQUIRES: backend.audits().
#pragma once

#include <optional>
#include <string_view>

#include "auth/policy.h"
#include "server/rpc/call.h"

namespace quorate::server {

// `access` is what `request` was expanded into. An allowed request with many keys takes several records.
void audit_request(AuthBackend& backend, const Call& call, std::string_view request,
                   const auth::Access& access, const std::optional<api::RpcError>& denial);
void audit_login(AuthBackend& backend, const Call& call, const Principal& principal,
                 const std::optional<api::RpcError>& denial);

}  // namespace quorate::server
