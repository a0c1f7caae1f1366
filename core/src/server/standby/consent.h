// The last check before a promotion enters the log: is its client still waiting, and has any member seen the
// fence of another standby? A proxied call does not end with its client, and a member may have been down.
//
// [loop]
#pragma once

#include "api/messages_standby.h"
#include "server/rpc/service_context.h"

namespace quorate::server::standby {

// On the leader. `done` gets what stops the promotion, or nothing. It runs once, perhaps before this returns.
void ask_consent(ServiceContext& context, const plugin::Ref<UnaryCall>& call,
                 const api::StandbyPromoteRequest& request, UniqueFunction<void(const std::string&)> done);

// The response to peer::kConsentMethod.
plugin::Buffer consent_response(ServiceContext& context, const plugin::Buffer& request);

}  // namespace quorate::server::standby
