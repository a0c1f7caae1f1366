#include "revocation.h"

#include "api/messages.h"
#include "history.h"
#include "server/server.h"

namespace quorate::sim {

void Revocation::stop() {
  scope_.reset();
  if (watch_ && !watch_->ended) watch_->cancel();
}

void Revocation::next_user() {
  stop();
  member_ = dice_.below(rig_->size());
  last_allowed_ = INT64_MAX;
  watch_ = rig_->client().open(rig_->member(member_).client_url, api::method(api::MethodId::kWatch).path);
  watch_->token = "external" + std::to_string(++users_);
  for (size_t i = 0; i < rig_->size(); ++i) {
    for (const std::string& name : {watch_->token, std::string("never revoked")})
      rig_->member(i).auth->tokens[name] = {
          .name = name, .external = true, .groups = {"root"}, .needs_recheck = true};
  }
  watch_->on_answer = scope_.guard([this](std::string_view bytes) { on_response(bytes); });
  const api::WatchCreateRequest create{.key = "k", .range_end = "l"};
  api::WatchRequest request;
  request.set_create_request(&create);
  watch_->send(request);
  scope_.after(dice_.between(3000, 6000) * kMillisecond, [this] { next_user(); });
}

void Revocation::on_response(std::string_view bytes) {
  wire::Arena arena;
  api::WatchResponse response;
  if (wire::decode(&response, bytes, arena) != wire::DecodeError::kNone) return;
  if (response.created && !response.canceled) {
    for (size_t i = 0; i < rig_->size(); ++i) rig_->member(i).auth->tokens.erase(watch_->token);
    count_down(20);  // the verdict's second, and one more
  }
  for (const api::Event& event : response.events) {
    if (event.kv->mod_revision > last_allowed_ && violation_->empty())
      *violation_ = "a watch outlasted its revoked token (" + watch_->token + ")";
  }
}

// In steps on the member's own machine, because no deadline can be kept while that is paused.
void Revocation::count_down(int steps) {
  test::ClusterRig::Member& member = rig_->member(member_);
  if (!member.joined()) return;
  server::Server& replica = static_cast<server::Server&>(*member.node);
  if (!replica.state().auth.enabled()) return;
  if (steps != 0) {
    member.machine->at(replica.env().now_ns() + 100 * kMillisecond,
                       scope_.guard([this, steps] { count_down(steps - 1); }));
    return;
  }
  last_allowed_ = replica.state().store().revision();
  ++(*counts_)[replica.replication().member_health->must_proxy()
                   ? "auth: token revoked at a member that proxies"
                   : "auth: token revoked"];
}

}  // namespace quorate::sim
