// Between the history's plain values and the API's messages.
#pragma once

#include "api/messages.h"
#include "history.h"
#include "support/virtual_client.h"

namespace quorate::sim {

std::vector<Event> events_of(const api::WatchResponse& response);
std::string_view method_of(const Request& request);
void send(const Request& request, test::RemoteCall* call);
// False: what came does not decode, or does not fit the request.
bool receive(const Request& request, std::string_view message, Answer* answer, int64_t* revision);

}  // namespace quorate::sim
