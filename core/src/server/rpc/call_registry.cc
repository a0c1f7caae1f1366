#include "server/rpc/call_registry.h"

#include <utility>
#include <vector>

namespace quorate::server {

void CallRegistry::add(Call& call) {
  open_.push_back(call);
  if (call.deadline_ns() != 0) watch_deadline(call);
}

void CallRegistry::watch_deadline(Call& call) {
  deadlines_.insert(deadlines_.end(), call);  // nearly every new deadline is the latest
  arm();
}

void CallRegistry::on_ended() {
  if (when_empty_ && open_.empty()) std::exchange(when_empty_, nullptr)();
}

void CallRegistry::for_each(const std::function<void(Call&)>& visit) {
  std::vector<plugin::Ref<Call>> calls;
  for (Call& call : open_) calls.push_back(plugin::Ref<Call>::share(&call));
  for (const auto& call : calls) {
    if (!call->ended()) visit(*call);
  }
}

void CallRegistry::for_each_stream(const std::function<void(StreamCall&)>& visit) {
  for_each([&](Call& call) {
    if (StreamCall* stream = call.as_stream()) visit(*stream);
  });
}

void CallRegistry::finish_if(const std::function<bool(const Call&)>& matches, const api::RpcError& error) {
  for_each([&](Call& call) {
    if (matches(call)) call.finish(error);
  });
}

void CallRegistry::when_empty(Task task) {
  when_empty_ = std::move(task);
  on_ended();
}

void CallRegistry::stop() {
  executor_.cancel(std::exchange(timer_, 0));
  when_empty_ = nullptr;
}

// One timer serves all deadlines. Nearly every call ends long before its own, and re-arming for each would
// cost more than the call, so the timer may be up to 10 ms late.
void CallRegistry::arm() {
  constexpr uint64_t kSlackNs = 10'000'000;
  if (deadlines_.empty()) return;
  const uint64_t nearest = deadlines_.begin()->deadline_ns();
  if (timer_ != 0 && armed_ns_ <= nearest + kSlackNs) return;
  if (timer_ != 0) executor_.cancel(timer_);
  armed_ns_ = nearest;
  timer_ = executor_.at(nearest, [this] {
    timer_ = 0;
    const uint64_t now = executor_.clock().monotonic_ns();
    while (!deadlines_.empty() && deadlines_.begin()->deadline_ns() <= now) deadlines_.begin()->expire();
    arm();
  });
}

}  // namespace quorate::server
