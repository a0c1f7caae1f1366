#include "tools/ctl/long_call.h"

#include <future>
#include <stop_token>

namespace quorate::ctl {

client::Status call_while_alive(const Context& context, const Arguments& arguments, std::string_view method,
                                const Message& request, Message& response, bool needs_leader) {
  if (arguments.given("command-timeout")) return context.try_call(method, request, response);
  std::stop_source stop;
  auto future = std::async(std::launch::async, [&] {
    return context.try_call(method, request, response,
                            {.timeout = client::kNoTimeout, .stop = stop.get_token()});
  });
  while (future.wait_for(std::chrono::milliseconds(250)) != std::future_status::ready) {
    pb::StatusResponse ignored;
    client::Status alive = context.try_call("Maintenance/Status", pb::StatusRequest(), ignored,
                                            {.require_leader = needs_leader});
    if (alive.code != client::Code::kDeadlineExceeded && alive.code != client::Code::kUnavailable) continue;
    stop.request_stop();
    const client::Status stopped = future.get();
    alive.outcome_unknown = stopped.outcome_unknown;
    return stopped.ok() ? stopped : alive;
  }
  return future.get();
}

}  // namespace quorate::ctl
