#include "server/services/watch/watch_permissions.h"

#include <vector>

#include "base/durations.h"
#include "server/rpc/service_context.h"
#include "server/services/watch/watch_extras.h"

namespace quorate::server {
namespace {

// The error with which a denial ends the whole stream. If the caller is not known any more, a client that has
// credentials reconnects with them on Unavailable, and resumes its watches.
api::RpcError stream_error_for(const api::RpcError& denial) {
  if (denial.text.starts_with(api::rpc_error(api::Error::kPermissionDenied).text) ||
      denial.text.starts_with(kUndecidedText))
    return denial;
  return {api::GrpcCode::kUnavailable, "etcdserver: authentication was enabled; watch again"};
}

}  // namespace

std::optional<int64_t> WatchPermissions::check_some(int64_t first_id) {
  constexpr size_t kWatchesAtATime = 8;
  ServiceContext& context = call_.context();
  if (!context.auth().enabled() && !call_.has_suspended_watches()) return std::nullopt;
  const api::RpcError denied = api::rpc_error(api::Error::kPermissionDenied);
  // The stream must not change while it is visited, so both are acted on afterwards.
  std::vector<int64_t> to_cancel;
  std::optional<api::RpcError> stream_denial;
  const auto check = [&](int64_t id, std::string_view key, std::string_view range_end) {
    if (suspend(id, key, range_end)) return;
    const auto denial = context.authorizer().check_read(call_, key, range_end);
    // In the middle of a response, the stream cannot send a cancellation.
    if (denial && (*denial != denied || stream_.is_busy())) stream_denial = denial;
    if (denial) to_cancel.push_back(id);
    if (end_suspension(id) && !denial) stream_.resume(id);
  };
  const std::optional<int64_t> next_id = stream_.visit(first_id, kWatchesAtATime, check);
  if (stream_denial) {
    const auto old_password = context.authorizer().check_password(call_);
    old_password ? call_.finish_for_resume(*old_password) : call_.finish(stream_error_for(*stream_denial));
  }
  for (const int64_t id : to_cancel) {
    if (!call_.ended()) stream_.revoke(id, api::to_string(denied));
  }
  return next_id;
}

// Returns whether the watch is suspended now.
bool WatchPermissions::suspend(int64_t id, std::string_view key, std::string_view range_end) {
  constexpr uint64_t kGraceNs = 5 * kSecond;
  ServiceContext& context = call_.context();
  const bool was_suspended = extras_.exists() && extras_->permissions.suspended_until_ns_.contains(id);
  if (!context.authorizer().awaits_role_edit(call_, key, range_end, was_suspended)) return false;
  if (was_suspended) return context.now_ns() < extras_->permissions.suspended_until_ns_[id];
  if (!stream_.suspend(id)) return false;
  State& state = extras_.get_or_create().permissions;
  const uint64_t until_ns = context.now_ns() + kGraceNs;
  state.suspended_until_ns_[id] = context.limits().watches_suspended_until_ns = until_ns;
  if (std::exchange(state.last_timer_ns_, until_ns) == until_ns) return true;
  context.runtime().executor->at(until_ns, [call = plugin::Ref<StreamCall>::share(&call_)] {
    if (!call->ended() && call->has_suspended_watches()) call->on_auth_change();
  });
  return true;
}

bool WatchPermissions::end_suspension(int64_t id) {
  return extras_.exists() && extras_->permissions.suspended_until_ns_.erase(id) != 0;
}

}  // namespace quorate::server
