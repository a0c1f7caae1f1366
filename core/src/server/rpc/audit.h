// Writes the records of the audit log: who asked for what, from where, whether it was allowed, and how a
// write ended. They hold no values, passwords or tokens. docs/operate/audit.md lists the fields.
//
// [loop]
#pragma once

#include <optional>
#include <string_view>

#include "auth/policy.h"
#include "server/rpc/call.h"

namespace quorate::server {

// These two require backend.audits().
// `access` is what `request` was expanded into. An allowed request with many keys takes several records.
void audit_request(AuthBackend& backend, const Call& call, std::string_view request,
                   const auth::Access& access, const std::optional<api::RpcError>& denial);
void audit_login(AuthBackend& backend, const Call& call, const Principal& principal,
                 const std::optional<api::RpcError>& denial);

// Marks an admitted call as awaits_audit() if it is a write and results are recorded. One of the next two
// then writes its result, and clears the mark.
void expect_result(Call& call, const auth::Access& access);
void audit_outcome(UnaryCall& call, const Outcome& outcome);
// For a call that has ended before this member proposed it. If it was proxied, the leader records
// the result.
void audit_unproposed(UnaryCall& call, const api::RpcError& result);

}  // namespace quorate::server
