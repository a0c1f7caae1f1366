#include "tools/ctl/long_call.h"

#include <future>
#include <stop_token>

#include "client/internal/reason.h"

namespace quorate::ctl {
namespace {

bool is_alive(const client::Status& probe) {
  return probe.code != client::Code::kDeadlineExceeded && probe.code != client::Code::kUnavailable &&
         probe.code != client::Code::kFailedPrecondition;
}

}  // namespace

client::Status call_while_alive(const Context& context, const Arguments& arguments, std::string_view method,
                                const Message& request, Message& response, bool needs_leader) {
  if (arguments.given("command-timeout")) return context.try_call(method, request, response);
  pb::StatusResponse status;
  const auto ask_status = [&] {
    return context.try_call("Maintenance/Status", pb::StatusRequest(), status,
                            {.require_leader = needs_leader});
  };
  // The call would try to log in without a limit, and a probe that waits behind it learns no cause.
  if (!context.connection()->options().user.empty()) {
    client::Status login = ask_status();
    if (!is_alive(login) || client::reason_of(login) == client::Reason::kLoginFailed) return login;
  }
  std::stop_source stop;
  auto future = std::async(std::launch::async, [&] {
    return context.try_call(method, request, response,
                            {.timeout = client::kNoTimeout, .stop = stop.get_token()});
  });
  while (future.wait_for(std::chrono::milliseconds(250)) != std::future_status::ready) {
    client::Status alive = ask_status();
    // A member that refuses Status, as it does without credentials, has not said what it is.
    const bool may_be_learner = alive.ok() ? status.islearner() : is_alive(alive);
    // A learner refuses this, as it does the call itself, so only a voter can answer.
    if (pb::LeaseTimeToLiveResponse ignored; needs_leader && may_be_learner)
      alive = context.try_call("Lease/LeaseTimeToLive", pb::LeaseTimeToLiveRequest(), ignored);
    if (is_alive(alive)) continue;
    stop.request_stop();
    const client::Status stopped = future.get();
    alive.outcome_unknown = stopped.outcome_unknown;
    return stopped.ok() ? stopped : alive;
  }
  return future.get();
}

}  // namespace quorate::ctl
